//! The messages that wait to be sent to one follower.
//!
//! They wait as encoded frames. An empty outbox then has no buffer, and a direct connection writes it as it is.

use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures_util::Stream;
use net::frames::FrameSource;
use parking_lot::{Mutex, MutexGuard};
use wire::message::{RefusalMessage, ToFollower};
use wire::{convert, frames, pb};

use super::LagMeter;

/// If this many bytes wait, the follower does not read. Eight messages of the largest size fit.
const MAX_BYTES: usize = 32 << 10;
/// A routine status and a ping fit into this many bytes.
const USUAL_BYTES: usize = 80;

/// Sends messages to a follower. The stream ends when this is dropped.
#[derive(Debug)]
pub struct FollowerSender {
    outbox: Outbox,
    lag: Arc<LagMeter>,
}

/// The stream has ended, or it was closed because its node does not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamClosed;

/// The receiving end of a [`FollowerSender`]: a [`FrameSource`] for a direct connection, and a [`Stream`] for gRPC.
/// Clones share the messages.
#[derive(Clone, Debug, Default)]
pub struct Outbox(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    frames: Vec<u8>,
    is_closed: bool,
    has_overflowed: bool,
    /// The task in [`Outbox::poll_closed`], which also writes to a direct connection.
    session: Option<Waker>,
    /// The task that polls the [`Stream`].
    grpc: Option<Waker>,
}

impl FollowerSender {
    /// Creates a sender with its outbox.
    pub fn new() -> (Self, Outbox) {
        let outbox = Outbox::default();
        (Self { outbox: outbox.clone(), lag: Arc::default() }, outbox)
    }

    /// Sends a message without waiting. If the outbox is full, the node does not read, and its stream is closed.
    ///
    /// # Errors
    /// [`StreamClosed`]: drop the sender, because no further message will arrive.
    pub fn send(&self, message: ToFollower) -> Result<(), StreamClosed> {
        self.put(message, true)
    }

    /// Like [`Self::send`], but the message may wait for the next write. A direct connection writes at least as often
    /// as its keep-alives are due. A gRPC call has none, so there the message does not wait.
    pub fn send_with_next(&self, message: ToFollower) -> Result<(), StreamClosed> {
        self.put(message, false)
    }

    /// Sends a refusal, which also ends the stream.
    pub fn refuse(self, rejection: impl Into<RefusalMessage>) {
        let _gone = self.send(ToFollower::Refused(rejection.into()));
    }

    /// The lag of the stream's task.
    pub const fn lag(&self) -> &Arc<LagMeter> {
        &self.lag
    }

    fn put(&self, message: ToFollower, is_urgent: bool) -> Result<(), StreamClosed> {
        let frame = pb::SuperFrame { message: Some(convert::write_super_message(message)), time_ms: None };
        let mut state = self.outbox.lock();
        if state.is_closed {
            return Err(StreamClosed);
        }

        if state.frames.is_empty() {
            state.frames.reserve(USUAL_BYTES);
        }
        state.has_overflowed = state.frames.len() >= MAX_BYTES;
        if state.has_overflowed || frames::put(&frame, &mut state.frames).is_err() {
            drop(state);
            self.outbox.close();
            return Err(StreamClosed);
        }

        wake(state, is_urgent);
        Ok(())
    }
}

impl Drop for FollowerSender {
    fn drop(&mut self) {
        self.outbox.close();
    }
}

impl Outbox {
    /// Accepts no more messages. Those that wait can still be taken.
    pub fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        wake(state, true);
    }

    /// Waits until the outbox is closed. The task is also woken when frames must be written.
    pub fn poll_closed(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        if state.is_closed {
            return Poll::Ready(());
        }
        state.session = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Whether the outbox was closed because the follower does not read.
    pub fn has_overflowed(&self) -> bool {
        self.lock().has_overflowed
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

fn wake(mut state: MutexGuard<'_, State>, is_urgent: bool) {
    let tasks = [state.session.take_if(|_| is_urgent), state.grpc.take()];
    drop(state);
    tasks.into_iter().flatten().for_each(Waker::wake);
}

impl FrameSource for Outbox {
    fn take_frames(&mut self, _: &mut Context<'_>, bytes: &mut Vec<u8>) -> ControlFlow<()> {
        let mut state = self.lock();
        *bytes = std::mem::take(&mut state.frames);
        if state.is_closed { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

impl Stream for Outbox {
    type Item = pb::ToFollower;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let mut state = self.lock();
        match frames::take::<pb::SuperFrame>(&mut state.frames) {
            Ok(Some(frame)) => Poll::Ready(frame.message),
            Ok(None) if !state.is_closed => {
                state.grpc = Some(cx.waker().clone());
                Poll::Pending
            }
            Ok(None) | Err(_) => Poll::Ready(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::task::Wake;

    use futures_util::StreamExt as _;

    use super::*;

    #[derive(Default)]
    struct WakeUps(AtomicU32);

    impl Wake for WakeUps {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn a_full_outbox_closes_its_stream() {
        let (out, outbox) = FollowerSender::new();
        let sent = (0..MAX_BYTES).take_while(|_| out.send(ToFollower::Pong { nonce: 1 }).is_ok()).count();
        assert!((1_000..MAX_BYTES).contains(&sent), "{sent}");
        assert!(outbox.has_overflowed() && outbox.poll_closed(&Context::from_waker(Waker::noop())).is_ready());
    }

    #[test]
    fn a_message_that_may_wait_shares_the_next_write_of_a_direct_connection() {
        let (out, mut outbox) = FollowerSender::new();
        let wake_ups = Arc::new(WakeUps::default());
        let waker = Waker::from(Arc::clone(&wake_ups));
        let mut cx = Context::from_waker(&waker);
        assert!(outbox.poll_closed(&cx).is_pending());

        out.send_with_next(ToFollower::Alive).unwrap();
        assert_eq!(wake_ups.0.load(Ordering::Relaxed), 0);
        out.send(ToFollower::Pong { nonce: 1 }).unwrap();
        assert_eq!(wake_ups.0.load(Ordering::Relaxed), 1);

        let mut bytes = Vec::new();
        assert!(outbox.take_frames(&mut cx, &mut bytes).is_continue());
        let written = std::iter::from_fn(|| frames::take::<pb::SuperFrame>(&mut bytes).unwrap()?.message);
        let sent = [ToFollower::Alive, ToFollower::Pong { nonce: 1 }].map(convert::write_super_message);
        assert_eq!(written.collect::<Vec<_>>(), sent);
    }

    #[test]
    fn no_message_waits_in_a_grpc_call() {
        let (out, mut outbox) = FollowerSender::new();
        let wake_ups = Arc::new(WakeUps::default());
        let waker = Waker::from(Arc::clone(&wake_ups));
        assert!(outbox.poll_next_unpin(&mut Context::from_waker(&waker)).is_pending());
        out.send_with_next(ToFollower::Alive).unwrap();
        assert_eq!(wake_ups.0.load(Ordering::Relaxed), 1);
    }
}
