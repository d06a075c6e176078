//! Reads and writes the frames of a direct connection, on a follower and on a super.
//!
//! A direct connection carries a follower's stream on TLS alone. HTTP/2 would add 28 KiB of buffers and two tasks to
//! each of a super's thousands of connections. It would also detect a dead peer, which keep-alives do here.

use std::io;
use std::marker::PhantomData;
use std::ops::ControlFlow;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::time::{Instant, Sleep, sleep};
use wire::frames::{self, Frame};

/// After this time without another frame, a node sends a keep-alive.
const KEEP_ALIVE: Duration = Duration::from_secs(20);
/// A connection is broken if no frame arrives for this time.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of keep-alives that a peer may send beyond one per second. They cost time, but no other limit counts them.
const KEEP_ALIVE_BURST: u64 = 16;
/// Free space in the buffer before a read, bytes. The frames of a round fit into it.
const READ_BYTES: usize = 128;

/// The encoded frames that wait to be sent. Frames that wait at the same time share one write.
pub trait FrameSource {
    /// Moves the waiting frames to `bytes`, which is empty. Returns `Break` if no more frames will follow.
    fn take_frames(&mut self, cx: &mut Context<'_>, bytes: &mut Vec<u8>) -> ControlFlow<()>;
}

/// The state of the sending direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sending {
    Open,
    /// The source has ended, but its last frames are not written yet.
    Ending,
    Ended,
}

/// A direct connection that receives frames of type `F`. It sends only while its owner waits for a frame, so it needs
/// no task of its own.
#[derive(Debug)]
pub struct FrameConnection<Io, F> {
    io: Io,
    received: Vec<u8>,
    unsent: Vec<u8>,
    sending: Sending,
    opened: Instant,
    last_frame: Instant,
    last_write: Instant,
    keep_alives: u64,
    /// Fires for the next keep-alive or the read timeout, whichever is first.
    timer: Pin<Box<Sleep>>,
    frame: PhantomData<F>,
}

impl<Io: AsyncRead + AsyncWrite + Unpin, F: Frame> FrameConnection<Io, F> {
    /// Starts the timeout for the first frame.
    pub fn new(io: Io) -> Self {
        let now = Instant::now();
        Self {
            io,
            received: Vec::new(),
            unsent: Vec::new(),
            sending: Sending::Open,
            opened: now,
            last_frame: now,
            last_write: now,
            keep_alives: 0,
            timer: Box::pin(sleep(KEEP_ALIVE)),
            frame: PhantomData,
        }
    }

    /// Queues a frame ahead of those that wait in the source.
    pub fn put(&mut self, frame: &impl Frame) -> Result<(), frames::TooLong> {
        frames::put(frame, &mut self.unsent)
    }

    /// Sends the frames of `source`, and keep-alives between them. Returns the next received frame that is no
    /// keep-alive, or `None` at the end of the peer's stream.
    ///
    /// # Errors
    /// The connection broke, or the peer was silent for too long or exceeded a limit.
    pub fn poll_next(&mut self, cx: &mut Context<'_>, source: &mut impl FrameSource) -> Poll<io::Result<Option<F>>> {
        loop {
            let _has_ended = self.poll_send(cx, source);
            if let Poll::Ready(next) = self.poll_read(cx) {
                return Poll::Ready(next);
            }

            let timeout = self.last_frame + READ_TIMEOUT;
            let due = timeout.min(self.last_write + KEEP_ALIVE);
            if self.timer.deadline() != due {
                self.timer.as_mut().reset(due);
            }
            ready!(self.timer.as_mut().poll(cx));
            if due == timeout {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }

            self.last_write = Instant::now();
            if self.sending == Sending::Open && self.unsent.is_empty() {
                self.put(&F::default()).map_err(io::Error::other)?;
            }
        }
    }

    /// Sends the frames of `source`, and ends this direction of the connection after the last one. A failed write ends
    /// it too, without an error: the peer's last frames may still wait to be read, and reading then reports the failure.
    pub fn poll_send(&mut self, cx: &mut Context<'_>, source: &mut impl FrameSource) -> Poll<()> {
        if self.sending != Sending::Ended {
            let _has_failed = ready!(self.poll_write(cx, source));
            self.sending = Sending::Ended;
        }
        Poll::Ready(())
    }

    /// Reads until the peer ends its stream, but at most `bytes`. Closing a socket with unread data would reset the
    /// connection, and the peer could miss the last frames.
    pub async fn discard_rest(&mut self, bytes: u64) {
        let _has_ended = tokio::io::copy(&mut (&mut self.io).take(bytes), &mut tokio::io::sink()).await;
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, source: &mut impl FrameSource) -> Poll<io::Result<()>> {
        loop {
            while !self.unsent.is_empty() {
                match ready!(Pin::new(&mut self.io).poll_write(cx, &self.unsent))? {
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    written => self.unsent = self.unsent.split_off(written),
                }
                self.last_write = Instant::now();
            }
            ready!(Pin::new(&mut self.io).poll_flush(cx))?;

            if self.sending == Sending::Ending {
                return Pin::new(&mut self.io).poll_shutdown(cx);
            }
            match source.take_frames(cx, &mut self.unsent) {
                ControlFlow::Break(()) => self.sending = Sending::Ending,
                ControlFlow::Continue(()) if self.unsent.is_empty() => return Poll::Pending,
                ControlFlow::Continue(()) => {}
            }
        }
    }

    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Option<F>>> {
        loop {
            while let Some(frame) = frames::take::<F>(&mut self.received).map_err(io::Error::other)? {
                self.last_frame = Instant::now();
                if frame != F::default() {
                    return Poll::Ready(Ok(Some(frame)));
                }
                self.keep_alives += 1;
                if self.keep_alives > KEEP_ALIVE_BURST + self.opened.elapsed().as_secs() {
                    return Poll::Ready(Err(io::Error::other("too many keep-alives")));
                }
            }

            self.received.reserve(READ_BYTES);
            if ready!(pin!(self.io.read_buf(&mut self.received)).poll(cx))? == 0 {
                return Poll::Ready(Ok(None));
            }
        }
    }
}

/// A source without frames.
#[cfg(any(test, feature = "testing"))]
#[derive(Debug)]
pub struct NoFrames;

#[cfg(any(test, feature = "testing"))]
impl FrameSource for NoFrames {
    fn take_frames(&mut self, _: &mut Context<'_>, _: &mut Vec<u8>) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::io::{AsyncWriteExt as _, DuplexStream, duplex};
    use tokio::time::timeout;
    use wire::pb::SuperFrame;

    use super::*;

    type Connection = FrameConnection<DuplexStream, SuperFrame>;

    fn connection() -> (DuplexStream, Connection) {
        let (ours, theirs) = duplex(64);
        (ours, FrameConnection::new(theirs))
    }

    async fn next(connection: &mut Connection) -> io::Result<Option<SuperFrame>> {
        poll_fn(|cx| connection.poll_next(cx, &mut NoFrames)).await
    }

    fn frame(number: u64) -> SuperFrame {
        SuperFrame { message: None, time_ms: Some(number) }
    }

    /// A source that ends with these frames.
    struct LastFrames(Vec<SuperFrame>);

    impl FrameSource for LastFrames {
        fn take_frames(&mut self, _: &mut Context<'_>, bytes: &mut Vec<u8>) -> ControlFlow<()> {
            self.0.iter().for_each(|frame| frames::put(frame, bytes).unwrap());
            ControlFlow::Break(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn keep_alives_bridge_any_pause_between_frames() {
        let (io, mut reader) = connection();
        let pauses_s = [0, 0, 19, 21, 31, 86_400];
        let writing = tokio::spawn(async move {
            let mut writer = Connection::new(io);
            for seconds in pauses_s {
                assert!(timeout(Duration::from_secs(seconds), next(&mut writer)).await.is_err());
                writer.put(&frame(seconds)).unwrap();
            }
            poll_fn(|cx| writer.poll_send(cx, &mut LastFrames(Vec::new()))).await;
        });

        for seconds in pauses_s {
            assert_eq!(next(&mut reader).await.unwrap(), Some(frame(seconds)));
        }
        assert_eq!(next(&mut reader).await.unwrap(), None);
        writing.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_frames_arrive_although_they_need_many_writes() {
        let (io, mut reader) = connection();
        let mut writer = Connection::new(io);
        let mut source = LastFrames((0..100).map(frame).collect());
        tokio::spawn(poll_fn(move |cx| writer.poll_send(cx, &mut source)));

        for number in 0..100 {
            assert_eq!(next(&mut reader).await.unwrap(), Some(frame(number)));
        }
        assert_eq!(next(&mut reader).await.unwrap(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_completes_no_frame_times_out() {
        let (mut io, mut reader) = connection();
        let began = Instant::now();
        let trickle = async {
            for bytes in [&[0, 0][..], &[0, 9], &[1]] {
                sleep(READ_TIMEOUT / 3).await;
                io.write_all(bytes).await.unwrap();
            }
        };

        let (read, ()) = tokio::join!(next(&mut reader), trickle);
        assert_eq!((read.unwrap_err().kind(), began.elapsed()), (io::ErrorKind::TimedOut, READ_TIMEOUT / 3 * 4));
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_keep_alives_ends_the_stream() {
        let (mut io, mut reader) = connection();
        io.write_all(&[0; 64]).await.unwrap();
        assert_eq!(next(&mut reader).await.unwrap_err().to_string(), "too many keep-alives");
    }
}
