//! Measures what a connection receives, and tells its owner when another window fits better.
//!
//! The window is a setting of HTTP/2, which every sender obeys. It is fixed for a connection, so a new window needs a
//! new connection.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use wire::Io;

use super::{Meter, NOISE_BYTES, SAMPLE_TIME, Window};

/// A message that has taken this many windows is worth receiving again with a larger one.
const RESTART_WINDOWS: u64 = 3;

/// Why [`Download::receive`] stopped waiting for a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interruption {
    /// Nothing but keep-alives has arrived for too long.
    Idle,
    /// The window does not fit the line. Drop the connection, and connect again with this window.
    Resize(Window),
}

/// The receiving side of a paced connection. Dropping it does not affect the connection.
#[derive(Debug)]
pub struct Download {
    /// `None` if the connection is not paced.
    window: Option<Window>,
    received: watch::Receiver<Received>,
}

#[derive(Debug, Default)]
struct Received {
    meter: Meter,
    total_bytes: u64,
}

impl Download {
    /// Returns the socket to use instead of `socket`, and its measurement.
    pub(crate) fn measure(socket: impl Io, window: Window) -> (impl Io, Self) {
        let (sender, received) = watch::channel(Received::default());
        (MeasuredSocket { socket, received: sender }, Self { window: Some(window), received })
    }

    /// Stops asking for other windows. The connection keeps the one that it has.
    #[must_use]
    pub fn unpaced(self) -> Self {
        Self { window: None, ..self }
    }

    /// Waits for the next message for as long as bytes arrive: a large one takes many minutes on a slow line.
    ///
    /// # Errors
    /// [`Interruption::Idle`] after `idle` without progress. [`Interruption::Resize`] if the window is too large, or far
    /// too small for this message. A window that has shrunk grows only through [`Self::larger_window`], so every
    /// message arrives after a limited number of attempts.
    pub async fn receive<T>(&mut self, idle: Duration, message: impl Future<Output = T>) -> Result<T, Interruption> {
        let mut message = pin!(message);
        let start = Instant::now();
        let start_bytes = self.received.borrow().total_bytes;
        let mut deadline = start + idle;
        let mut progress_bytes = start_bytes;

        loop {
            let now = Instant::now();
            let total_bytes = self.received.borrow_and_update().total_bytes;
            if total_bytes - progress_bytes >= NOISE_BYTES as u64 {
                deadline = now + idle;
                progress_bytes = total_bytes;
            }
            if let Some(window) = self.window_for_restart(now - start, total_bytes - start_bytes) {
                return Err(Interruption::Resize(window));
            }

            tokio::select! {
                biased;
                message = &mut message => return Ok(message),
                Ok(()) = self.received.changed() => {}
                () = sleep_until(deadline) => return Err(Interruption::Idle),
            }
        }
    }

    /// A larger window that the line has proven. Ask after a message has been processed, and reconnect with it.
    pub fn larger_window(&mut self) -> Option<Window> {
        self.received.borrow().meter.larger_window(self.window?, Instant::now())
    }

    /// A window for which to give up a message that has taken this time and these bytes so far.
    fn window_for_restart(&self, elapsed: Duration, bytes: u64) -> Option<Window> {
        let window = self.window?;
        let now = Instant::now();
        let received = self.received.borrow();

        let is_long = elapsed >= SAMPLE_TIME && bytes >= RESTART_WINDOWS * u64::from(window.bytes);
        let larger = if is_long && !window.has_shrunk { received.meter.larger_window(window, now) } else { None };
        larger.or_else(|| received.meter.smaller_window(window, now))
    }
}

/// Counts below TLS, which would deliver a slow line's bytes in bursts of whole records.
struct MeasuredSocket<S> {
    socket: S,
    received: watch::Sender<Received>,
}

impl<S: Io> AsyncRead for MeasuredSocket<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(cx, buffer))?;
        let bytes = buffer.filled().len() - before;
        self.received.send_modify(|received| {
            received.meter.count(Instant::now(), bytes, 0);
            received.total_bytes += bytes as u64;
        });
        Poll::Ready(Ok(()))
    }
}

impl<S: Io> AsyncWrite for MeasuredSocket<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
