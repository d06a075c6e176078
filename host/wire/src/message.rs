//! Messages between a follower and a super, as plain types. Values that [`convert`](crate::convert) returns are within
//! their limits.

use std::fmt;

use kernel::base::id::{ClusterId, Digest, LogIndex, NodeId, ProtocolVersion, RoundId, Term};
use kernel::base::standing::Standing;
use kernel::checks::result::CheckOutcome;
use kernel::checks::service::Service;
use kernel::machine::outcome::MemberStatus;
use kernel::members::HelloRejection;
use kernel::members::owner::maintenance::Window;
use kernel::policies::decide::Slot;
use kernel::round::Presence;
pub use kernel::round::walk::Pong;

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
}

/// Why a super does not accept a follower, and when the follower may retry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusalMessage {
    /// The reason.
    pub refusal: HelloRejection,
    /// Longest pause before the follower's next attempt, ms; `None` = not reported.
    pub retry_ms: Option<u64>,
}

impl From<HelloRejection> for RefusalMessage {
    fn from(refusal: HelloRejection) -> Self {
        Self { refusal, retry_ms: None }
    }
}

/// The answer to an accepted hello.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Welcome {
    /// Name and genesis.
    pub cluster: ClusterId,
    /// The leader; `None` if there is no leader.
    pub leader: Option<NodeId>,
    /// Round interval, ms.
    pub interval_ms: u64,
    /// Ping timeout, ms.
    pub timeout_ms: u64,
    /// Version of the active settings.
    pub settings_version: u64,
    /// After a lost connection: reconnect at a random moment within this time, ms.
    pub reconnect_spread_ms: u64,
    /// Longest pause between two attempts to connect, ms.
    pub backoff_cap_ms: u64,
    /// The supers of the group, at most [`SUPERS`].
    pub supers: Vec<SuperAddress>,
    /// Number of supers that a follower connects to; 0 = not reported.
    pub observers: u32,
    /// Version of the set of validators; 0 = there never was one.
    pub validator_set_version: u64,
    /// The active and the scheduled policies; `None` = not reported.
    pub policies: Option<Policies>,
    /// The super's clock, ms since 1970; `None` = not reported.
    pub time_ms: Option<u64>,
    /// The URL of this super's REST API and console; `None` = it announces none. Check it before it becomes a link.
    pub public_url: Option<String>,
}

/// Maximum number of supers in a welcome: one for each seat.
pub const SUPERS: usize = kernel::base::limits::SEATS as usize;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SuperAddress {
    pub key: NodeId,
    /// `host:port` of its gRPC server.
    pub address: String,
}

/// The active and the scheduled policies, as a super knows them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policies {
    /// Log index of the state from which this was read. If two supers send different policies, those with the higher
    /// log index apply.
    pub as_of: LogIndex,
    /// The last settled round in that state.
    pub settled: RoundId,
    /// At most one entry per slot.
    pub slots: Vec<SlotPolicies>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotPolicies {
    pub slot: Slot,
    /// The policy that decides the next round; `None` = the slot is neutral.
    pub active: Option<PolicyName>,
    /// The scheduled change; `None` = no change is scheduled.
    pub scheduled: Option<ScheduledPolicy>,
}

/// A policy, with the name and version that its author gave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyName {
    /// Its digest, which identifies it.
    pub digest: Digest,
    /// Its name, at most [`POLICY_NAME_BYTES`].
    pub name: String,
    /// Its version, at most [`POLICY_VERSION_BYTES`].
    pub version: String,
}

/// Maximum length of a policy's name: 64 characters of two bytes. The limit is needed because the names of all slots
/// and the addresses of all supers must fit into one message.
pub const POLICY_NAME_BYTES: usize = 128;
/// Maximum length of a policy's version: 32 characters of two bytes.
pub const POLICY_VERSION_BYTES: usize = 64;

/// A policy that will become active.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledPolicy {
    /// The policy; `None` = the slot becomes neutral.
    pub policy: Option<PolicyName>,
    /// The first round that it decides.
    pub round: RoundId,
    /// Why it is scheduled; `None` if this release does not know the reason.
    pub kind: Option<ScheduledKind>,
}

/// Why another policy is scheduled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduledKind {
    /// An operator activated it, or rolled back.
    Scheduled,
    /// The host returns to the previous policy, because the active one failed too often.
    Returned,
    /// An operator's emergency change, without the usual notice period.
    Emergency,
}

impl ScheduledKind {
    /// The name that the API uses.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Scheduled => "scheduled",
            Self::Returned => "returned",
            Self::Emergency => "emergency",
        }
    }
}

/// A follower's own status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FollowerStatus {
    /// The follower's status after a settlement.
    pub status: MemberStatus,
    /// Estimated end of the follower's suspension or ban, ms since 1970; `None` if there is none, or if it has no fixed
    /// end.
    pub until_ms: Option<u64>,
    /// A warning, for example of an approaching suspension.
    pub warning: Option<String>,
    /// The checks of its service in that round; `None` while checks are off.
    pub checks: Option<OwnChecks>,
    /// Its active or next maintenance window.
    pub maintenance: Option<Window>,
}

impl FollowerStatus {
    /// Whether all is well with the follower. Of two such statuses in a row, the second has only new numbers.
    #[must_use]
    pub fn is_routine(&self) -> bool {
        let mut checks = self.checks.iter().flat_map(|checks| &checks.lines);
        (self.status.standing, self.status.presence) == (Standing::Good, Presence::Up)
            && self.warning.is_none()
            && self.maintenance.is_none()
            && checks.all(|line| line.outcome == CheckOutcome::Passed)
    }
}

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

/// The checks of a follower's service in one round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnChecks {
    /// Whether a failed check makes the follower down.
    pub is_enforced: bool,
    /// One for each super that checked, at most [`SUPERS`].
    pub lines: Vec<CheckLine>,
}

/// The result of one super's check, for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckLine {
    /// The super's name.
    pub observer: String,
    pub outcome: CheckOutcome,
    /// The reason with value and limit; may be empty.
    pub text: String,
    /// Duration of the exchange, µs; 0 = none.
    pub duration_us: u32,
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
