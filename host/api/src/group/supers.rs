//! The group of supers as JSON.

use std::borrow::Cow;

use kernel::NodeId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::typed::Typed;

/// A super of the group. Fields that only the leader knows are null when another super answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberView {
    /// The super's public key, 64 hex digits.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if the super has none.
    pub name: Option<String>,
    /// gRPC address, `host:port`.
    pub address: String,
    /// Replica number. A super that lost its disk returns with a new one.
    pub replica: u64,
    /// Seat number, 0 to 7; null for a learner.
    pub seat: Option<u8>,
    /// `voter` or `learner`.
    pub state: Cow<'static, str>,
    /// Whether this super is the leader; null if no leader is known.
    pub leader: Option<bool>,
    /// Number of log entries that it has not received yet.
    pub lag: Option<u64>,
    /// Whether it answered the leader recently.
    pub reachable: Option<bool>,
    /// Time since its last answer to the leader, ms; without a leader, since its last message to this super.
    pub silent_ms: Option<u64>,
    /// Why it cannot participate in the group; null if no problem is known.
    pub problem: Option<String>,
    /// Why the leader's last snapshot did not reach it; null unless the leader waits to send the next one.
    pub snapshot_failure: Option<String>,
    /// Whether it takes part in rounds. It does not after a start, while it compiles the active policies; other supers see
    /// that with the next round. Null for a learner.
    pub in_rounds: Option<bool>,
}

/// The group of supers.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Members {
    /// The supers, ordered by replica number.
    pub members: Vec<MemberView>,
}

/// A completed change of the group.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MemberChanged {
    /// Public key of the super.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Its replica number.
    pub replica: u64,
    /// Number of voters that can fail while the group still works; null if it is not known yet.
    pub failure_tolerance: Option<u64>,
}

/// A super to add to the group.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddBody {
    /// Public key of the super, 64 hex digits.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// gRPC address at which the other supers reach it, `host:port`.
    pub address: String,
}

/// The reason for a removal.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveBody {
    /// Reason for the change log and the removed super, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// Summary of the replicated state.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Agreed {
    /// The last log index that this super has applied.
    pub applied: u64,
    /// The last settled round; null before the first.
    pub round: Option<u64>,
    /// SHA-256 of the state at that log index. If two supers with the same `applied` have different digests, one of
    /// them is broken.
    pub digest: String,
}
