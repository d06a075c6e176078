//! The group of supers as JSON.

use kernel::machine::state::State;
use raft::Member;
use serde::Serialize;
use utoipa::ToSchema;

use super::{name_of, non_empty};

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

impl MemberView {
    /// All members, ordered by replica number.
    pub fn all(members: &[Member], state: &State) -> Vec<Self> {
        let is_leader_known = members.iter().any(|member| member.leader);
        let view = |member: &Member| Self {
            node: member.key.to_string(),
            name: name_of(state, &member.key).or_else(|| non_empty(&member.name)),
            address: member.address.clone(),
            replica: member.replica,
            seat: member.seat.map(|seat| seat.0),
            state: if member.voter { "voter" } else { "learner" },
            leader: is_leader_known.then_some(member.leader),
            lag: member.lag,
            reachable: member.reachable,
            silent_ms: member.since_answer.map(|silent| u64::try_from(silent.as_millis()).unwrap_or(u64::MAX)),
            problem: member.problem.clone(),
        };
        members.iter().map(view).collect()
    }
}
