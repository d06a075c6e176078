//! Finds the members that are up and still earn nothing, so that their owners learn why.
//!
//! This is no part of the state: each super derives it from the records of the rounds that it has seen.

use std::collections::BTreeMap;

use crate::model::members::{Warning, WarningCause};
use crate::model::policies::Slot;
use crate::model::rounds::Presence;
use crate::{Digest, MemberNumber, NodeId, RoundRecord, State};

/// Rounds in a row without points that cause a warning. A single one may be chance.
const UNPAID_ROUNDS: u8 = 3;

/// The members that got no points in the last round in which they were up.
#[derive(Clone, Debug, Default)]
pub struct UnpaidMembers {
    /// The reward policy that has the texts of the reasons.
    policy: Option<Digest>,
    /// The number of such rounds in a row, and the reason code of the last one.
    streaks: BTreeMap<MemberNumber, (u8, u16)>,
}

impl UnpaidMembers {
    /// Continues with a further round. A round without a decision has no reasons, so it ends all streaks.
    pub fn after(&self, record: &RoundRecord) -> Self {
        let policy = record.slot_record(Slot::Reward).and_then(|part| part.policy);
        let rows = record.members.iter().zip(&record.presence).zip(record.points.iter().zip(&record.reasons));
        let streaks = rows.filter(|(_, (points, _))| **points <= 0).filter_map(|((number, presence), (_, reason))| {
            let before = self.streaks.get(number).copied().filter(|_| policy == self.policy);
            if Presence::from_code(*presence) != Presence::Up {
                return before.map(|before| (*number, before));
            }
            Some((*number, (before.map_or(1, |(rounds, _)| rounds.saturating_add(1)), *reason)))
        });
        Self { policy, streaks: streaks.collect() }
    }

    /// `None` also for a member that is down or excluded, because its status has that reason.
    pub fn warning(&self, state: &State, node: &NodeId) -> Option<Warning> {
        // An unclaimed member earns nothing, whatever the reward policy says.
        let member = state.members.get(node).filter(|member| !member.is_unclaimed())?;
        let (rounds, reason) = *self.streaks.get(&member.profile.number)?;
        if rounds < UNPAID_ROUNDS || member.hot.presence != Presence::Up || member.hot.standing.is_excluded() {
            return None;
        }

        let text = match state.policies.get(&self.policy?)?.description.reason_text(reason) {
            "" => "the node is up, but the reward policy gives it no points, and no reason".into(),
            reason => format!("the node is up, but the reward policy gives it no points: {reason}"),
        };
        Some(Warning::new(WarningCause::NoPoints, text))
    }
}

impl State {
    /// Whether the active reward policy has paid anybody. Until then, no text may promise points.
    pub fn pays_points(&self) -> bool {
        let usage = self.policies.usage.unwrap_or_default();
        let is_paying = |active| usage.paying_policy.map_or(usage.points > 0, |paying| paying == active);
        self.slot(Slot::Reward).row.active.is_some_and(is_paying)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{ClusterEvent, Command, Settings};

    #[test]
    fn a_member_is_warned_from_its_third_round_without_points_until_it_is_paid() {
        let mut world = World::create(Settings::default(), &["flat"]);
        world.apply(Command::Join(world.join("A")));
        world.settle(&SimulatedRound::default());

        let mut unpaid = UnpaidMembers::default();
        let mut settle = |points| {
            let mut events = world.settle(&SimulatedRound::default()).events.into_iter();
            let record = events.find_map(|event| if let ClusterEvent::Round(it) = event { Some(it) } else { None });
            unpaid = unpaid.after(&RoundRecord { points: [points].into(), reasons: [1].into(), ..*record.unwrap() });
            unpaid.warning(&world.state, &node("A")).map(|warning| warning.text)
        };

        assert_eq!([0, 0, 5, 0, 0].map(&mut settle), [const { None }; 5]);
        assert_eq!(settle(0).unwrap(), "the node is up, but the reward policy gives it no points: paid");
        assert_eq!(settle(5), None);
    }
}
