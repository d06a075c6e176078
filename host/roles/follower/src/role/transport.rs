//! Carries a follower's stream on a direct connection.

use std::error::Error;
use std::future::poll_fn;
use std::io;
use std::ops::ControlFlow;
use std::task::{Context, Poll};

use net::cluster_time::ClusterTime;
use net::frames::{FrameConnection, FrameSource};
use tokio::sync::mpsc;
use wire::{Io, frames, pb};

#[derive(Debug, thiserror::Error)]
#[error("the connection broke: the super or the network failed")]
pub struct TransportError(#[source] io::Error);

impl TransportError {
    fn broken(cause: io::Error) -> Self {
        tracing::debug!(cause = &cause as &dyn Error, "the connection broke");
        Self(cause)
    }
}

/// The messages that wait to be sent.
struct Outbound(mpsc::Receiver<pb::FromFollower>);

impl FrameSource for Outbound {
    fn take_frames(&mut self, cx: &mut Context<'_>, bytes: &mut Vec<u8>) -> ControlFlow<()> {
        while let Poll::Ready(message) = self.0.poll_recv(cx) {
            if message.is_none() || frames::put(&pb::FollowerFrame { message }, bytes).is_err() {
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    }
}

/// An open stream.
pub struct Transport {
    /// Has no task of its own, so dropping the stream frees its port at once.
    connection: FrameConnection<Box<dyn Io>, pb::SuperFrame>,
    outbound: Outbound,
    time: ClusterTime,
}

impl Transport {
    /// Opens the stream, which sends `outbound`. The super's answer updates `time`.
    pub fn open(connection: Box<dyn Io>, outbound: mpsc::Receiver<pb::FromFollower>, time: &ClusterTime) -> Self {
        Self { connection: FrameConnection::new(connection), outbound: Outbound(outbound), time: time.clone() }
    }

    /// The next message; `None` if the super has ended the stream. Cancelling the call loses nothing.
    pub async fn message(&mut self) -> Result<Option<pb::ToFollower>, TransportError> {
        loop {
            let next = poll_fn(|cx| self.connection.poll_next(cx, &mut self.outbound)).await;
            let Some(frame) = next.map_err(TransportError::broken)? else { return Ok(None) };
            self.time.update(frame.time_ms);
            if frame.message.is_some() {
                return Ok(frame.message);
            }
        }
    }
}
