//! Limits what a connection has sent without an acknowledgement.
//!
//! TCP keeps each byte in the socket's send buffer until the peer acknowledges it. So the size of that buffer is the
//! window, and it can change while the connection is open.

use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use wire::Io;

use super::{Meter, Window};

/// A window takes this many writes. With fewer segments in flight, the peer would delay its acknowledgements.
const WRITES_PER_WINDOW: usize = 4;
/// Linux appends a write to the last unsent segment, up to 64 KiB, without checking the buffer's size. `MSG_EOR` ends
/// the segment.
#[cfg(target_os = "linux")]
const SEND_FLAGS: libc::c_int = libc::MSG_EOR | libc::MSG_NOSIGNAL;
#[cfg(not(target_os = "linux"))]
const SEND_FLAGS: libc::c_int = 0;

/// The sending side of a paced connection. Clones share it.
#[derive(Clone, Debug)]
pub struct Upload(Arc<Mutex<Sent>>);

#[derive(Debug)]
struct Sent {
    window: Window,
    last_write: Instant,
}

impl Upload {
    /// Returns the socket to use instead of `socket`, and its progress.
    pub(crate) fn limit(socket: TcpStream) -> (impl Io, Self) {
        let window = Window::SMALLEST;
        set_send_buffer(&socket, window);
        let upload = Self(Arc::new(Mutex::new(Sent { window, last_write: Instant::now() })));
        (LimitedSocket { socket, meter: Meter::default(), is_full: false, upload: upload.clone() }, upload)
    }

    /// The current window.
    pub fn window(&self) -> Window {
        self.0.lock().window
    }

    /// Waits for the answer to a request for as long as the connection sends. `None` after `idle` without a write.
    pub async fn answer<T>(&self, idle: Duration, answer: impl Future<Output = T>) -> Option<T> {
        let mut answer = pin!(answer);
        let mut deadline = Instant::now() + idle;
        while Instant::now() < deadline {
            if let Ok(answer) = timeout_at(deadline, &mut answer).await {
                return Some(answer);
            }
            deadline = self.0.lock().last_write + idle;
        }
        None
    }
}

fn set_send_buffer(socket: &TcpStream, window: Window) {
    // Linux doubles the value, and charges about 1 KiB of bookkeeping for each write.
    let bytes =
        if cfg!(target_os = "linux") { (window.bytes() + (WRITES_PER_WINDOW << 10)) / 2 } else { window.bytes() };
    if let Err(error) = SockRef::from(socket).set_send_buffer_size(bytes) {
        tracing::debug!(%error, bytes, "cannot set the size of a send buffer");
    }
}

struct LimitedSocket {
    socket: TcpStream,
    meter: Meter,
    /// Whether the send buffer has refused the last write.
    is_full: bool,
    upload: Upload,
}

impl LimitedSocket {
    fn count(&mut self, bytes: usize) {
        let now = Instant::now();
        let mut sent = self.upload.0.lock();
        let window = sent.window;
        sent.last_write = now;

        // A full buffer takes only as many bytes as the line has carried. Any other may be empty.
        let was_full = std::mem::take(&mut self.is_full);
        let buffer_space = if was_full { 0 } else { window.bytes() + window.bytes() / WRITES_PER_WINDOW };
        self.meter.count(now, bytes, buffer_space);

        if let Some(resized) = self.meter.larger_window(window, now).or_else(|| self.meter.smaller_window(window, now))
        {
            set_send_buffer(&self.socket, resized);
            sent.window = resized;
            self.meter = Meter::default();
        }
    }
}

impl AsyncWrite for LimitedSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let part = bytes.get(..self.upload.window().bytes() / WRITES_PER_WINDOW).unwrap_or(bytes);
        loop {
            ready!(self.socket.poll_write_ready(cx))?;
            let send = || SockRef::from(&self.socket).send_with_flags(part, SEND_FLAGS);
            match self.socket.try_io(Interest::WRITABLE, send) {
                Ok(written) => {
                    self.count(written);
                    return Poll::Ready(Ok(written));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.is_full = true,
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

impl AsyncRead for LimitedSocket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buffer)
    }
}
