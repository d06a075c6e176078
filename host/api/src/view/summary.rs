//! Counts over all members as JSON.

use std::collections::BTreeMap;

use kernel::members::admission::AdmissionError;
use kernel::members::{Member, QueueState};
use kernel::round::Presence;
use kernel::{NodeId, Standing, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::NetworkHealth;

/// Counts over all members.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct MemberSummary {
    /// Number of members by standing, including those outside of the queue.
    pub standings: BTreeMap<String, u64>,
    /// Like `standings`, but `retired` and `expelled` members count under these two words.
    #[serde(default)]
    #[schema(required = true)]
    pub shown_standings: BTreeMap<String, u64>,
    /// Up to 100 members whose suspension or ban was held last; empty if no moves wait for an operator.
    pub held: Vec<HeldMember>,
    /// The members by what they are doing.
    #[serde(default)]
    #[schema(required = true)]
    pub counts: MemberCounts,
    /// `counts` as one line for people, such as `5 of 12 up, 6 banned, 1 retired`.
    #[serde(default)]
    #[schema(required = true)]
    pub text: String,
    /// The verdict that follows from the members that have served lately, and from the pool.
    #[serde(default)]
    #[schema(required = true)]
    pub health: NetworkHealth,
}

/// A member whose suspension or ban waits for an operator.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HeldMember {
    /// The member's public key.
    pub node: String,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// Number of strikes.
    pub strikes: u16,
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
    /// Banned, even if the last round of the ban is over.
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

impl MemberCounts {
    /// Counts a member, and returns its word in `shown_standings`.
    pub fn add(&mut self, node: &NodeId, member: &Member, state: &State) -> &'static str {
        self.total += 1;
        if state.check_key(node) == Err(AdmissionError::Expelled) {
            self.expelled += 1;
            return "expelled";
        }
        if member.retirement().is_some() {
            self.retired += 1;
            return "retired";
        }
        let count = if member.hot.standing == Standing::Banned {
            &mut self.banned
        } else {
            match (member.hot.queue_state, member.hot.presence) {
                (QueueState::Out, _) if state.enters_from_list(node, member) => &mut self.unknown,
                (QueueState::Out, _) => &mut self.left,
                (QueueState::OutOutdated, _) => &mut self.outdated,
                (QueueState::Entering, _) | (_, Presence::Unknown) => &mut self.unknown,
                (_, Presence::Up) => &mut self.up,
                (_, Presence::Down) => &mut self.down,
            }
        };
        *count += 1;
        member.hot.standing.name()
    }

    /// The counts besides `total` and `up` that are not 0, with their names.
    fn others(&self) -> impl Iterator<Item = (u64, &'static str)> + use<> {
        let others = [
            (self.down, "down"),
            (self.unknown, "unknown"),
            (self.banned, "banned"),
            (self.retired, "retired"),
            (self.expelled, "expelled"),
            (self.outdated, "outdated"),
            (self.left, "absent"),
        ];
        others.into_iter().filter(|(count, _)| *count > 0)
    }

    /// The counts that are not 0, as one line.
    pub fn text(&self) -> String {
        let others = self.others().map(|(count, word)| format!("{count} {word}"));
        std::iter::once(format!("{} of {} up", self.up, self.total)).chain(others).collect::<Vec<_>>().join(", ")
    }
}
