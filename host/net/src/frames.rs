//! Reads and writes the frames of a direct connection, on a follower and on a super.
//!
//! A direct connection carries a follower's stream on TLS alone. HTTP/2 would add 28 KiB of buffers and two tasks to
//! each of a super's thousands of connections. It would also detect a dead peer, which keep-alives do here.

use std::io;
use std::marker::PhantomData;
use std::pin::{Pin, pin};
use std::time::Duration;

use futures_util::future::poll_immediate;
use futures_util::{Stream, StreamExt as _};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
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
/// Frames that are ready at the same time share one write, until it has this many bytes.
const WRITE_BYTES: usize = 4 << 10;

/// The receiving half of a direct connection.
#[derive(Debug)]
pub struct FrameReader<R, F> {
    io: R,
    buffer: Vec<u8>,
    opened: Instant,
    last_frame: Instant,
    keep_alives: u64,
    /// Is set again only when it fires, because that costs more than reading a frame.
    timer: Pin<Box<Sleep>>,
    frame: PhantomData<F>,
}

impl<R: AsyncRead + Unpin, F: Frame> FrameReader<R, F> {
    /// Starts the timeout for the first frame.
    pub fn new(io: R) -> Self {
        let (now, timer) = (Instant::now(), Box::pin(sleep(READ_TIMEOUT)));
        Self { io, buffer: Vec::new(), opened: now, last_frame: now, keep_alives: 0, timer, frame: PhantomData }
    }

    /// The next frame that is no keep-alive; `None` at the end of the stream. Cancelling the call loses nothing.
    ///
    /// # Errors
    /// The connection broke, or the peer was silent for too long or exceeded a limit.
    pub async fn next(&mut self) -> io::Result<Option<F>> {
        loop {
            while let Some(frame) = frames::take::<F>(&mut self.buffer).map_err(io::Error::other)? {
                self.last_frame = Instant::now();
                if frame != F::default() {
                    return Ok(Some(frame));
                }
                self.keep_alives += 1;
                if self.keep_alives > KEEP_ALIVE_BURST + self.opened.elapsed().as_secs() {
                    return Err(io::Error::other("too many keep-alives"));
                }
            }
            self.buffer.reserve(READ_BYTES);
            tokio::select! {
                biased;
                read = self.io.read_buf(&mut self.buffer) => if read? == 0 {
                    return Ok(None);
                },
                () = &mut self.timer => {
                    let deadline = self.last_frame + READ_TIMEOUT;
                    if deadline <= Instant::now() {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    self.timer.as_mut().reset(deadline);
                }
            }
        }
    }

    /// Reads until the peer ends its stream, but at most `bytes`. Closing a socket with unread data would reset the
    /// connection, and the peer could miss the last frames.
    pub async fn discard_rest(&mut self, bytes: u64) {
        let _has_ended = tokio::io::copy(&mut (&mut self.io).take(bytes), &mut tokio::io::sink()).await;
    }
}

/// Sends frames, and keep-alives between them. After the last frame, it ends this direction of the connection.
///
/// # Errors
/// The connection broke, or a frame is too long.
pub async fn write_all<F: Frame>(mut io: impl AsyncWrite + Unpin, all: impl Stream<Item = F>) -> io::Result<()> {
    let (mut all, mut timer, mut last_write) = (pin!(all.fuse()), pin!(sleep(KEEP_ALIVE)), Instant::now());
    loop {
        let mut bytes = Vec::new();
        tokio::select! {
            biased;
            next = all.next() => match next {
                Some(frame) => frames::put(&frame, &mut bytes).map_err(io::Error::other)?,
                None => break,
            },
            () = &mut timer => {
                if last_write.elapsed() < KEEP_ALIVE {
                    timer.as_mut().reset(last_write + KEEP_ALIVE);
                    continue;
                }
                frames::put(&F::default(), &mut bytes).map_err(io::Error::other)?;
            }
        }
        while bytes.len() < WRITE_BYTES
            && let Some(Some(frame)) = poll_immediate(all.next()).await
        {
            frames::put(&frame, &mut bytes).map_err(io::Error::other)?;
        }
        io.write_all(&bytes).await?;
        io.flush().await?;
        last_write = Instant::now();
    }
    io.shutdown().await
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, stream};
    use tokio::io::{DuplexStream, duplex};
    use wire::pb::SuperFrame;

    use super::*;

    fn connection() -> (DuplexStream, FrameReader<DuplexStream, SuperFrame>) {
        let (ours, theirs) = duplex(64);
        (ours, FrameReader::new(theirs))
    }

    #[tokio::test(start_paused = true)]
    async fn keep_alives_bridge_any_pause_between_frames() {
        let (io, mut reader) = connection();
        let pauses_s = [0, 0, 19, 21, 31, 86_400];
        let frame = |seconds| SuperFrame { message: None, time_ms: Some(seconds) };
        let all = stream::iter(pauses_s)
            .then(move |seconds| sleep(Duration::from_secs(seconds)).map(move |()| frame(seconds)));
        let writing = tokio::spawn(write_all(io, all));
        for seconds in pauses_s {
            assert_eq!(reader.next().await.unwrap(), Some(frame(seconds)));
        }
        assert_eq!(reader.next().await.unwrap(), None);
        writing.await.unwrap().unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_completes_no_frame_times_out() {
        let ((mut io, mut reader), began) = (connection(), Instant::now());
        let trickle = async {
            for bytes in [&[0, 0][..], &[0, 9], &[1]] {
                sleep(READ_TIMEOUT / 3).await;
                io.write_all(bytes).await.unwrap();
            }
        };
        let (read, ()) = tokio::join!(reader.next(), trickle);
        assert_eq!((read.unwrap_err().kind(), began.elapsed()), (io::ErrorKind::TimedOut, READ_TIMEOUT / 3 * 4));
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_keep_alives_ends_the_stream() {
        let (mut io, mut reader) = connection();
        io.write_all(&[0; 64]).await.unwrap();
        assert_eq!(reader.next().await.unwrap_err().to_string(), "too many keep-alives");
    }
}
