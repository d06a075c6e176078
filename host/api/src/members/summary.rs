//! Counts over all members as JSON.

use std::collections::BTreeMap;

use kernel::model::rounds::ConditionCounts;
use kernel::{NodeId, RoundRecord};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::NodeState;
use crate::status::NetworkHealth;
use crate::typed::Typed;

/// Counts over all members.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct MemberSummary {
    /// Number of members by standing, including those outside of the queue. `banned` has the bans in force; a member
    /// whose ban is over counts under `probation`.
    pub standings: BTreeMap<String, u64>,
    /// Like `standings`, but `retired` and `expelled` members count under these two words.
    pub shown_standings: BTreeMap<String, u64>,
    /// Up to 100 members whose suspension or ban waits for an operator.
    pub held: Vec<HeldMember>,
    /// The number of all such members.
    pub held_total: usize,
    /// Number of members by their `state`; each ban in force counts as `banned`. States without a member are left out.
    #[schema(value_type = BTreeMap<String, u64>)]
    pub states: BTreeMap<NodeState, u64>,
    /// The members by the presence that policies get. An excused failure is `unknown` here, so show `states` to people.
    pub counts: MemberCounts,
    /// `states` as one line for people, such as `5 of 12 up, 6 down (4 banned), 1 retired`.
    pub text: String,
    /// The verdict that follows from the members that have served lately, and from the pool.
    pub health: NetworkHealth,
    /// Whether the active reward policy has ever asked for points. Otherwise, promise none.
    pub pays: bool,
}

impl MemberSummary {
    /// The value of the field `text`.
    pub fn states_text(&self) -> String {
        let total: u64 = self.states.values().sum();
        let mut parts = Vec::new();
        for heading in NodeState::ALL {
            let states = self.states.iter().filter(|(state, _)| state.counts_as() == heading);
            let sum: u64 = states.clone().map(|(_, count)| count).sum();
            let special = states.filter(|(state, _)| **state != heading);
            let special: Vec<String> = special.map(|(state, count)| format!("{count} {state}")).collect();
            let detail = if special.is_empty() { String::new() } else { format!(" ({})", special.join(", ")) };

            if heading == NodeState::Up {
                parts.push(format!("{sum} of {total} up{detail}"));
            } else if sum > 0 {
                parts.push(format!("{sum} {heading}{detail}"));
            }
        }

        parts.join(", ")
    }
}

/// The members of a round by what they did, without retired, expelled and dropped ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeCounts {
    /// They served, with or without traffic.
    pub up: u64,
    /// They did not serve. This includes those that were excused, banned, absent or outdated.
    pub down: u64,
    /// They did not serve as far as the supers saw, but the supers may be the cause.
    pub doubtful: u64,
    /// They did not serve during declared maintenance.
    pub maintenance: u64,
    /// There was no result for them.
    pub unknown: u64,
}

impl NodeCounts {
    /// Counts the members of one round.
    pub fn of(record: &RoundRecord) -> Self {
        let mut counts = Self::default();
        counts.add_round(record);
        counts
    }

    /// Adds the members of a round. Below feature level 8, its record has only those that had served lately.
    pub fn add_round(&mut self, record: &RoundRecord) {
        let all = record.facts.as_ref().and_then(|facts| facts.all);
        let ConditionCounts { up, down, out, doubtful, maintenance, unobserved } =
            all.unwrap_or_else(|| record.network_conditions());
        self.up += up;
        self.down += down + out;
        self.doubtful += doubtful;
        self.maintenance += maintenance;
        self.unknown += unobserved;
    }
}

/// Such as `up 5, down 1, unknown 0`. Doubt and maintenance are named only if they occur.
impl std::fmt::Display for NodeCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "up {}, down {}", self.up, self.down)?;
        for (state, count) in [(NodeState::Doubtful, self.doubtful), (NodeState::Maintenance, self.maintenance)] {
            if count > 0 {
                write!(f, ", {state} {count}")?;
            }
        }
        write!(f, ", unknown {}", self.unknown)
    }
}

/// A member whose suspension or ban waits for an operator.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HeldMember {
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// Number of strikes.
    pub strikes: u16,
}

impl HeldMember {
    const NAMED: usize = 5;

    /// The names of the first few of `total` members, such as `a, b, c, d, e and 7 more`.
    pub fn names(held: &[Self], total: usize) -> String {
        let first = held.iter().take(Self::NAMED);
        let names: Vec<String> =
            first.map(|it| it.name.clone().unwrap_or_else(|| it.node.chars().take(8).collect())).collect();
        match total.saturating_sub(names.len()) {
            0 => names.join(", "),
            more => format!("{} and {more} more", names.join(", ")),
        }
    }
}

/// Each member counts once, so the other fields add up to `total`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberCounts {
    /// All members.
    pub total: u64,
    /// In the queue, and up in the last settled round.
    pub up: u64,
    /// In the queue, and down in the last settled round.
    pub down: u64,
    /// In the queue, and excused in the last settled round; or not observed yet.
    pub unknown: u64,
    /// Their ban is in force.
    pub banned: u64,
    /// Retired by the owner, whatever their standing is.
    pub retired: u64,
    /// Expelled by an operator.
    pub expelled: u64,
    /// Out of the queue because of their protocol version.
    pub outdated: u64,
    /// Out of the queue for another reason, usually a goodbye or the removal from a list.
    pub left: u64,
}
