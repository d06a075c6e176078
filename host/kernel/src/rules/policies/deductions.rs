//! Notices that a reward policy takes points from many members at once, as it does after a mistake in a check.
//!
//! Unlike bans, deductions are never held: the contract promises a policy that negative points are subtracted.

use super::limits::moves_limit;
use crate::base::limits::DEDUCTING_POLICIES;
use crate::model::policies::Slot;
use crate::model::rounds::LargeDeductions;
use crate::{ChangeSubject, Decision, Effects, Feature, Points, RoundRecord, State};

impl State {
    /// The large deductions that no operator has accepted yet, for each policy.
    pub fn large_deductions(&self) -> &[LargeDeductions] {
        self.slot(Slot::Reward).row.large_deductions.as_deref().unwrap_or_default()
    }

    pub(crate) fn note_deductions(&mut self, record: &RoundRecord) {
        let Some(policy) = self.slot(Slot::Reward).row.active.filter(|_| self.has(Feature::GuardedPolicies)) else {
            return;
        };

        let mut members = 0;
        let mut taken = Points::ZERO;
        for points in record.points.iter().filter(|points| **points < 0) {
            members += 1;
            taken = taken.minus(Points(*points));
        }
        if taken <= record.issued || members <= moves_limit(record.points.len(), &self.settings.active) {
            return;
        }

        let row = self.policies.row_mut(Slot::Reward);
        let all = row.large_deductions.get_or_insert_default();
        let round = record.round;
        match all.iter_mut().find(|earlier| earlier.policy == policy) {
            Some(earlier) => {
                earlier.last_round = round;
                earlier.points = earlier.points.plus(taken);
                earlier.members = earlier.members.max(members);
            }
            None => all.push(LargeDeductions { policy, first_round: round, last_round: round, points: taken, members }),
        }
        all.drain(..all.len().saturating_sub(DEDUCTING_POLICIES));
    }

    /// Ends the reports of large deductions. Returns whether there were any.
    pub(super) fn accept_deductions(&mut self, decision: Decision<'_>, effects: &mut Effects) -> bool {
        let row = self.policies.row_mut(Slot::Reward);
        let Some(accepted) = row.large_deductions.take() else { return false };

        let points = accepted.iter().fold(Points::ZERO, |sum, report| sum.plus(report.points));
        decision.log_change(ChangeSubject::Deductions, String::new(), points.to_string(), effects);
        true
    }
}

#[cfg(test)]
pub(crate) mod tests;
