//! The connection that carries the messages.

use tokio::io::{AsyncRead, AsyncWrite};

/// A connection as a byte stream.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Io for T {}
