//! The group of supers as JSON.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A super of the group. Fields that only the leader knows are null when another super answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberView {
    /// The super's public key, 64 hex digits.
    pub node: String,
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
    pub node: String,
    /// Its replica number.
    pub replica: u64,
    /// Number of voters that can fail while the group still works; null if it is not known yet.
    pub failure_tolerance: Option<u64>,
}

/// The permission for one node to join.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PermitView {
    /// SHA-256 of the secret in the join token.
    pub digest: String,
    /// `super` or `validator`.
    pub role: Cow<'static, str>,
    /// The end of its validity, ms since 1970.
    pub expires_ms: u64,
    /// Public key of the node that has used it; null if it is unused.
    pub used_by: Option<String>,
}

/// All permits that have not expired, at most 100.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Permits {
    /// The permits, the oldest first.
    pub permits: Vec<PermitView>,
}
