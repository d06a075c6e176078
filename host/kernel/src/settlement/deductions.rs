//! Notices that a reward policy takes points from many members at once, as it does after a mistake in a check.
//!
//! Unlike bans, deductions are never held: the contract promises a policy that negative points are subtracted.

use minicbor::{Decode, Encode};

use crate::operator::operate::Decision;
use crate::policies::interface::Slot;
use crate::settlement::guardrails;
use crate::{ChangeSubject, Digest, Effects, Feature, Points, RoundId, RoundRecord, State};

/// The rounds in which one policy took more points than it paid, from more members than the guardrails would let it ban.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LargeDeductions {
    #[n(0)]
    pub policy: Digest,
    #[n(1)]
    pub first_round: RoundId,
    #[n(2)]
    pub last_round: RoundId,
    /// The points that it took in these rounds.
    #[n(3)]
    pub points: Points,
    /// Most members that lost points in one of them.
    #[n(4)]
    pub members: u64,
}

impl State {
    /// The large deductions of the latest policy that had any, until an operator accepts them.
    pub fn large_deductions(&self) -> Option<LargeDeductions> {
        self.meta.policy_usage?.large_deductions
    }

    pub(super) fn note_deductions(&mut self, record: &RoundRecord) {
        let Some(policy) = self.slot(Slot::Reward).row.active.filter(|_| self.has(Feature::GuardedPolicies)) else {
            return;
        };

        let mut members = 0;
        let mut taken = Points::ZERO;
        for points in record.points.iter().filter(|points| **points < 0) {
            members += 1;
            taken = taken.minus(Points(*points));
        }
        if taken <= record.issued || members <= guardrails::moves_limit(record.points.len(), &self.meta.settings) {
            return;
        }

        let earlier = self.large_deductions().filter(|earlier| earlier.policy == policy);
        self.meta.policy_usage.get_or_insert_default().large_deductions = Some(LargeDeductions {
            policy,
            first_round: earlier.map_or(record.round, |earlier| earlier.first_round),
            last_round: record.round,
            points: earlier.map_or(taken, |earlier| earlier.points.plus(taken)),
            members: earlier.map_or(members, |earlier| earlier.members.max(members)),
        });
    }

    /// Ends the report of large deductions. Returns whether there was one.
    pub(super) fn accept_deductions(&mut self, decision: Decision<'_>, effects: &mut Effects) -> bool {
        let Some(accepted) = self.meta.policy_usage.as_mut().and_then(|usage| usage.large_deductions.take()) else {
            return false;
        };
        decision.log_change(ChangeSubject::Deductions, String::new(), accepted.points.to_string(), effects);
        true
    }
}

#[cfg(test)]
pub(crate) mod tests;
