//! Messages between a follower and a super, as plain types. Values that [`convert`](crate::convert) returns are within
//! their limits.

use std::fmt;

use kernel::model::checks::Service;
use kernel::{Digest, Ip, Join, NodeId, ProtocolVersion, RoundId, Standing, Term};

pub use kernel::model::members::Intent;
pub use kernel::observe::rounds::walk::Pong;
pub use kernel::rules::members::goodbye::GoodbyeAnswer;
pub use kernel::rules::members::reception::RefusalMessage;
pub use kernel::rules::rounds::status::{CheckLine, FollowerStatus, OwnChecks, StateReport};
pub use kernel::rules::rounds::welcome::{
    Policies, PolicyName, ScheduledKind, ScheduledPolicy, SlotPolicies, SuperAddress, Welcome,
};

/// The role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Answers pings.
    Follower,
    /// Signs records.
    Validator,
    /// Runs the rounds.
    Super,
    /// Serves the directory.
    Bootstrap,
}

/// The follower's first message on a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// `id#genesis`, or only the id on the first contact.
    pub cluster: String,
    /// The sender's role.
    pub role: Role,
    /// Display name; the kernel checks whether it is allowed.
    pub name: String,
    pub version: ProtocolVersion,
    /// Its software version.
    pub software: String,
    /// The port from which the sender connects.
    pub port: u16,
    /// The sender's REST address, as it reports it.
    pub rest: Option<String>,
    /// The service that supers check; the kernel checks whether it is valid.
    pub service: Option<Service>,
    /// The secret of an invitation.
    pub invitation: Option<Vec<u8>>,
    pub intent: Intent,
}

impl Hello {
    /// The join that this hello asks for. `node` and `ip` come from its connection. The secret of the invitation must not
    /// enter the log, so the join has only its digest.
    pub fn join(&self, node: NodeId, ip: Ip, now_ms: u64) -> Join {
        Join {
            node,
            name: self.name.clone(),
            version: self.version,
            software: self.software.clone(),
            ip,
            port: self.port,
            rest: self.rest.clone(),
            now_ms,
            service: self.service.clone(),
            invitation: self.invitation.as_deref().map(Digest::of),
        }
    }
}

/// A ping, from a super or from a follower in its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ping {
    pub round: RoundId,
    /// The leader's term.
    pub term: Term,
    /// A random number that the super chooses.
    pub nonce: u64,
    /// The super sends its next ping within this time, ms; 0 = not reported.
    pub next_within_ms: u64,
}

/// A message from a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FromFollower {
    /// The first message, sent once.
    Hello(Hello),
    /// Answers a ping.
    Pong(Pong),
    /// The follower's own ping.
    Ping(Ping),
    /// The follower leaves the queue.
    Goodbye,
    /// The follower asks to return from a suspension or ban.
    Return,
    /// A keep-alive, sent when nothing has arrived from the super for a long time.
    Alive,
    /// An invalid message, and the reason why it is invalid.
    Malformed(Malformed),
}

/// A message from a super.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToFollower {
    /// Answers the hello.
    Welcome(Welcome),
    /// Rejects the hello, or ends a running stream with a reason. The super then closes the stream.
    Refused(RefusalMessage),
    /// Opens the follower's turn.
    Ping(Ping),
    /// Answers the follower's own ping.
    Pong {
        /// The nonce of that ping.
        nonce: u64,
    },
    /// The follower's status, after each settlement.
    Status(FollowerStatus),
    /// Answers a keep-alive.
    Alive,
    /// Answers a goodbye, or a hello that is one.
    Goodbye(GoodbyeAnswer),
}

/// Maximum number of supers in a welcome: one for each seat.
pub const SUPERS: usize = kernel::base::limits::SEATS as usize;

/// Number of a member's latest outages that its status and its explanation have.
pub const LATEST_OUTAGES: usize = 5;

/// Maximum length of a policy's name: 64 characters of two bytes. The limit is needed because the names of all slots
/// and the addresses of all supers must fit into one message.
pub const POLICY_NAME_BYTES: usize = 128;
/// Maximum length of a policy's version: 32 characters of two bytes.
pub const POLICY_VERSION_BYTES: usize = 64;

/// The time from a member's loss of good standing until its return to it. Times are ms since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incident {
    /// The worst standing in that time.
    pub standing: Standing,
    /// The reason for the last change to that standing; may be empty.
    pub reason: String,
    /// The round of that change.
    pub round: RoundId,
    /// The time of that change.
    pub time_ms: u64,
    /// Whether an operator made that change.
    pub by_operator: bool,
    pub began_ms: u64,
    /// `None` while the incident lasts.
    pub ended_ms: Option<u64>,
}

/// The reason why a message is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed(pub &'static str);

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for Malformed {}

impl From<Malformed> for tonic::Status {
    fn from(error: Malformed) -> Self {
        Self::invalid_argument(error.0)
    }
}
