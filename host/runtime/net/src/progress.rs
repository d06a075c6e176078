//! The one rule by which the REST API and its client wait for a transfer: time limits measure silence, not size.
//!
//! A peer has an [`Allowance`] of time. Waiting for the peer uses it up, and each transferred byte adds to it. So a
//! transfer at 8 kbit/s may take any time, while one that stalls or trickles ends.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// How long a body or an answer may stall from its start. A TLS record arrives as a whole, after 17 s at 8 kbit/s.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a client to get to one message behind a full connection, such as an item of a stream. The listener
/// closes a stalled connection much earlier, unless a proxy shares it among its clients.
pub const UNREAD_TIMEOUT: Duration = Duration::from_secs(600);
/// This is 4 kbit/s, which leaves a line of 8 kbit/s room for headers and for lost packets.
const TIME_PER_BYTE: Duration = Duration::from_millis(2);
/// The most time that a peer can save. Buffers hide the progress of a slow reader for up to about 128 KiB.
const MAX_SAVED: Duration = Duration::from_secs(150);
/// The longest stall of a peer that has saved all the time that it can.
pub(crate) const LONGEST_STALL: Duration = STALL_TIMEOUT.saturating_add(MAX_SAVED);

/// The time for which a peer may still make no progress.
#[derive(Clone, Copy, Debug)]
pub struct Allowance {
    initial: Duration,
    /// The time that was left at `waiting_since`.
    left: Duration,
    waiting_since: Option<Instant>,
}

impl Allowance {
    /// An allowance that is not being used up yet.
    pub const fn new(initial: Duration) -> Self {
        Self { initial, left: initial, waiting_since: None }
    }

    /// An allowance that is being used up from now on.
    pub fn running(initial: Duration) -> Self {
        Self { waiting_since: Some(Instant::now()), ..Self::new(initial) }
    }

    pub fn left(&self) -> Duration {
        self.left.saturating_sub(self.waiting_since.map_or(Duration::ZERO, |since| since.elapsed()))
    }

    /// When the allowance ends; `None` while nothing waits for the peer.
    pub fn deadline(&self) -> Option<Instant> {
        self.waiting_since.map(|since| since + self.left)
    }

    /// Starts or stops to use up the allowance.
    pub fn set_waiting(&mut self, is_waiting: bool) {
        self.left = self.left();
        self.waiting_since = is_waiting.then(Instant::now);
    }

    /// Adds the time for transferred bytes.
    pub fn earn(&mut self, bytes: usize) {
        self.earn_up_to(bytes, MAX_SAVED);
    }

    /// Like [`Self::earn`], with another limit for the saved time.
    pub fn earn_up_to(&mut self, bytes: usize, max_saved: Duration) {
        self.set_waiting(self.waiting_since.is_some());
        let earned = TIME_PER_BYTE * u32::try_from(bytes).unwrap_or(u32::MAX);
        self.left = (self.left + earned).min(self.initial + max_saved);
    }

    /// Restores the initial time for the next transfer. Saved time stays, because buffers may still hold its bytes.
    pub fn renew(&mut self) {
        self.set_waiting(false);
        self.left = self.left.max(self.initial);
    }
}

/// Makes writes to a socket follow the progress of its line. Linux would otherwise take megabytes at once, and then
/// nothing until a third of them is sent.
pub fn limit_unsent(socket: &TcpStream) {
    #[cfg(target_os = "linux")]
    if let Err(error) = socket2::SockRef::from(socket).set_tcp_notsent_lowat(32 << 10) {
        tracing::debug!(%error, "cannot limit the unsent bytes of a socket");
    }
    #[cfg(not(target_os = "linux"))]
    let _ = socket;
}

/// The result of a read or a write on a [`Metered`] connection.
#[derive(Clone, Copy, Debug)]
pub enum Transfer {
    Received(usize),
    Sent(usize),
    /// The connection takes no bytes until the peer has read earlier ones.
    Blocked,
}

/// A connection that reports its progress.
#[derive(Debug)]
pub struct Metered<I, R> {
    io: I,
    report: R,
}

impl<I, R: Fn(Transfer)> Metered<I, R> {
    pub const fn new(io: I, report: R) -> Self {
        Self { io, report }
    }

    fn report_write(&self, wrote: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        match wrote {
            Poll::Ready(Ok(bytes)) => (self.report)(Transfer::Sent(bytes)),
            Poll::Ready(Err(_)) => {}
            Poll::Pending => (self.report)(Transfer::Blocked),
        }
        wrote
    }
}

impl<I: AsyncRead + Unpin, R: Fn(Transfer) + Unpin> AsyncRead for Metered<I, R> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let filled = buf.filled().len();
        ready!(Pin::new(&mut self.io).poll_read(cx, buf))?;
        (self.report)(Transfer::Received(buf.filled().len() - filled));
        Poll::Ready(Ok(()))
    }
}

impl<I: AsyncWrite + Unpin, R: Fn(Transfer) + Unpin> AsyncWrite for Metered<I, R> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let wrote = Pin::new(&mut self.io).poll_write(cx, buf);
        self.report_write(wrote)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let wrote = Pin::new(&mut self.io).poll_write_vectored(cx, bufs);
        self.report_write(wrote)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    // Flushing a socket does nothing, so its success does not mean that the peer reads.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
