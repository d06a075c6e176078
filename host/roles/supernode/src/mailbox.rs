//! The messages that the gRPC server puts into the super's mailbox.
//!
//! Invariant: each [`AttachRequest`] is followed by exactly one [`FollowerEvent::Detached`] of the same stream, even if
//! the super refused the follower. This event is the last one of its stream. If the mailbox is full, the streams wait.

mod lag_meter;
mod outbox;

use std::net::IpAddr;
use std::time::Instant;

use kernel::NodeId;
use kernel::model::rounds::{OpenRound, SignedPartialReport};
use tokio::sync::oneshot;
use wire::message::{FromFollower, Hello, RefusalMessage, Welcome};

pub use lag_meter::LagMeter;
pub use outbox::{FollowerSender, Outbox, StreamClosed};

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
        node: NodeId,
        /// When the bytes were read from the socket.
        at: Instant,
        message: FromFollower,
    },
    /// The stream has ended.
    Detached { stream: StreamId, node: NodeId },
}

/// A message from another super about rounds.
#[derive(Debug)]
pub enum RoundMessage {
    /// The leader opens a round.
    Open {
        /// The super that sent it.
        from: NodeId,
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
