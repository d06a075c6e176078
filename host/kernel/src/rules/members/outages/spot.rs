//! A [spot check](crate::rules::checks::spot) begins or ends an outage at once. Only rounds confirm one.

use super::MemberRound;
use crate::model::checks::SpotCheck;
use crate::model::members::{Outage, OutageKind};
use crate::model::rounds::{Condition, Observation};
use crate::{Effects, NodeId, State};

impl State {
    /// Call this once the member has the spot check.
    pub(crate) fn note_spot_outage(&mut self, node: NodeId, spot: &SpotCheck, effects: &mut Effects) {
        let Some(member) = self.members.get(&node) else { return };
        let Some(facts) = self.spot_facts(member) else { return };

        let mut outages = member.profile.outages.as_deref().cloned().unwrap_or_default();
        if facts.condition == Condition::Up && outages.lasting.is_some() {
            outages.recover(spot.time_ms);
            outages.store_within_limit(&node, member, spot.time_ms, effects);
        } else if facts.condition == Condition::Down && outages.lasting.is_none() {
            outages.lasting = Some(Outage {
                round: self.rounds.settled.next(),
                from_ms: spot.time_ms,
                until_ms: None,
                kind: OutageKind::Down,
                cause: self.failed_check_cause(spot.result.verdict, Some(spot.policy)),
                has_never_served: self.last_served_ms(member).is_none(),
                count: 1,
                between_ms: 0,
            });
        } else {
            return;
        }

        self.store_outages(vec![(node, outages)]);
    }

    /// Whether a spot check that may be later than a round's check saw the opposite.
    pub(super) fn is_disputed_by_spot_check(&self, MemberRound { member, facts, report, .. }: MemberRound<'_>) -> bool {
        use Observation::{FailedCheck, Served};
        let Some(checks) = report.checks.as_deref() else { return false };
        let Some(seen) = self.spot_facts(member) else { return false };
        matches!((seen.observation, facts.observation), (Served, FailedCheck) | (FailedCheck, Served))
            && self.latest_spot_check(member).is_some_and(|spot| !spot.precedes(checks.base))
    }
}
