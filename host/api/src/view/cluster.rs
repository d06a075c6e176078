//! The group of supers as JSON.

use serde::Serialize;
use utoipa::ToSchema;

/// A super of the group. Fields that only the leader knows are null when another super answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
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
    pub state: &'static str,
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
