//! TCP connections that read a limited number of bytes, and the exchange of plain bytes on a connection.

use std::io;
use std::io::{ErrorKind, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use kernel::model::checks::{HostReason, Reply, Request, Verdict};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf, Take};
use tokio::net::{TcpSocket, TcpStream};

use crate::errors::{dial_verdict, local_reason, stream_reason};
use crate::http1;
use crate::stopwatch::Stopwatch;

/// A connection with or without TLS.
pub(crate) trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

/// Most bytes that a reply may need on the wire, without TLS. This ends whatever the libraries skip without a limit, such
/// as interim responses, padding of chunks, and session tickets.
pub(crate) fn max_bytes(request: &Request) -> u64 {
    2 * (http1::HEAD_BYTES as u64 + u64::from(request.reply_bytes))
}

/// A connection on which reading beyond a limit is an error of the kind `InvalidData`.
pub(crate) struct LimitedStream(Take<TcpStream>);

pub(crate) async fn connect(address: SocketAddr, max_bytes: u64, has_tls: bool) -> Result<LimitedStream, Verdict> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    let socket = socket.map_err(|error| local_reason(&error))?;
    // The connection ends with a reset. After a normal close, its port would be in TIME_WAIT for a minute.
    socket.set_zero_linger().map_err(|_| HostReason::Busy)?;
    if has_tls {
        // Otherwise the request would wait for the acknowledgement of the last message of the handshake.
        socket.set_nodelay(true).map_err(|_| HostReason::Busy)?;
    }

    let stream = socket.connect(address).await.map_err(|error| dial_verdict(&error, address))?;
    Ok(LimitedStream(stream.take(max_bytes)))
}

/// Sends the request's bytes, and reads until `reply_bytes`, `reply_end` or the end of the connection.
pub(crate) async fn exchange(mut connection: Box<dyn Connection>, request: &Request) -> Result<Reply, HostReason> {
    let failed = |error| stream_reason(&error, HostReason::Tls);
    let limit = request.reply_bytes as usize;
    let end = request.reply_end.as_slice();

    let stopwatch = Stopwatch::start();
    connection.write_all(&request.body).await.map_err(failed)?;
    connection.flush().await.map_err(failed)?;

    let mut connection = connection.take(limit as u64);
    let mut body = Vec::new();
    while body.len() < limit {
        // The end may begin in bytes that were read earlier.
        let searched = (body.len() + 1).saturating_sub(end.len());
        body.reserve((limit - body.len()).min(4_096));
        let length = match connection.read_buf(&mut body).await {
            // Many servers close a TLS connection without announcing it.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => 0,
            result => result.map_err(failed)?,
        };

        if body.is_empty() {
            return Err(HostReason::Closed);
        }
        if let Some(at) = body.get(searched..).and_then(|unsearched| find(unsearched, end)) {
            body.truncate(searched + at + end.len());
            break;
        }
        if length == 0 {
            break;
        }
    }

    Ok(Reply { truncated: body.len() == limit, body, ..stopwatch.stop() })
}

fn find(bytes: &[u8], end: &[u8]) -> Option<usize> {
    if end.is_empty() { None } else { bytes.windows(end.len()).position(|window| window == end) }
}

impl LimitedStream {
    fn tcp(self: Pin<&mut Self>) -> Pin<&mut TcpStream> {
        Pin::new(self.get_mut().0.get_mut())
    }
}

impl AsyncRead for LimitedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.0.limit() == 0 {
            return Poll::Ready(Err(ErrorKind::InvalidData.into()));
        }
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for LimitedStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.tcp().poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.tcp().poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.get_ref().is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.tcp().poll_flush(cx)
    }

    /// Does nothing, because dropping the stream resets it. A shutdown would put its port into TIME_WAIT.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
