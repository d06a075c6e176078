//! The messages that the gRPC server puts into the super's mailbox.
//!
//! Invariant: each [`AttachRequest`] is followed by exactly one [`FollowerEvent::Detached`] of the same stream, even if
//! the super refused the follower. This event is the last one of its stream. If the mailbox is full, the streams wait.

use std::net::IpAddr;
use std::time::Instant;

use kernel::base::id::NodeId;
use kernel::round::{OpenRound, SignedPartialReport};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use wire::message::{FromFollower, Hello, RefusalMessage, ToFollower, Welcome};

/// Identifies a stream of this process; never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u64);

/// An event on a follower's stream.
#[derive(Debug)]
pub enum FollowerEvent {
    /// A hello arrived on a new stream.
    Attach(Box<AttachRequest>),
    /// A message arrived on a stream that the super has accepted with a welcome.
    Message {
        stream: StreamId,
        /// The follower's key.
        node: NodeId,
        /// When the bytes were read from the socket.
        at: Instant,
        message: FromFollower,
    },
    /// The stream has ended.
    Detached {
        stream: StreamId,
        /// The follower's key.
        node: NodeId,
    },
}

/// A message from another super about rounds.
#[derive(Debug)]
pub enum RoundMessage {
    /// The leader opens a round.
    Open {
        /// The super that sent it.
        from: NodeId,
        /// The round.
        open: OpenRound,
    },
    /// A super sent its partial report.
    Report {
        /// The signed report, not yet checked.
        signed: Box<SignedPartialReport>,
        /// Receives whether the report was accepted. If not, the super sends it again.
        accepted: oneshot::Sender<bool>,
    },
}

/// A stream that waits for the answer to its hello.
#[derive(Debug)]
pub struct AttachRequest {
    pub stream: StreamId,
    /// The follower's key, from TLS.
    pub node: NodeId,
    pub hello: Hello,
    /// The follower's IP address.
    pub ip: IpAddr,
    /// The source port that this super sees.
    pub source_port: u16,
    /// Sends messages to the follower. Messages that are sent before `answer` arrive after the welcome.
    pub out: FollowerSender,
    /// Sends the welcome or the refusal. If that fails, the stream has ended.
    pub answer: oneshot::Sender<Result<Welcome, RefusalMessage>>,
}

/// Sends messages to a follower. The stream ends when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct FollowerSender {
    // Boxed, because a channel allocates space for several messages of the largest size, and most are small.
    to: mpsc::Sender<Box<ToFollower>>,
    overflowed: CancellationToken,
}

/// The stream has ended, or it was closed because its node does not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamClosed;

impl FollowerSender {
    /// Creates a channel for `capacity` messages. Returns its sender, its receiver, and a token that is cancelled when
    /// a message does not fit into the channel.
    #[must_use]
    pub fn new(capacity: usize) -> (Self, mpsc::Receiver<Box<ToFollower>>, CancellationToken) {
        let (to, from) = mpsc::channel(capacity);
        let overflowed = CancellationToken::new();
        (Self { to, overflowed: overflowed.clone() }, from, overflowed)
    }

    /// Sends a message without waiting. If the channel is full, the node does not read its messages, and its stream is
    /// closed.
    ///
    /// # Errors
    /// [`StreamClosed`]: drop the sender, because no further message will arrive.
    pub fn send(&self, message: ToFollower) -> Result<(), StreamClosed> {
        self.to.try_send(Box::new(message)).map_err(|error| {
            if matches!(error, mpsc::error::TrySendError::Full(_)) {
                self.overflowed.cancel();
            }
            StreamClosed
        })
    }

    /// Sends a refusal, which also ends the stream.
    pub fn refuse(self, rejection: impl Into<RefusalMessage>) {
        let _gone = self.send(ToFollower::Refused(rejection.into()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_channel_closes_its_stream() {
        let (out, _from, overflowed) = FollowerSender::new(1);
        assert_eq!(out.send(ToFollower::Pong { nonce: 1 }), Ok(()));
        assert!(!overflowed.is_cancelled());
        assert_eq!(out.send(ToFollower::Pong { nonce: 2 }), Err(StreamClosed));
        assert!(overflowed.is_cancelled());
    }
}
