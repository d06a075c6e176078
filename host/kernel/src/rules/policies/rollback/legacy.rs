//! Automatic rollbacks before [`Feature::GuardedPolicies`]: the previous policy replaces one that fails too often.
//!
//! Nobody is asked, so from [`Feature::SafeDefaults`] on, a rollback needs to seem harmless. Otherwise the failing policy
//! stays active. For the rule before that, see [`last_resort`].

use core::fmt;

use crate::base::limits::NOTICE_ROUNDS;
use crate::model::policies::{PolicyChangeKind, ScheduledActivation, Slot};
use crate::rules::policies::memory::handover::Switch;
use crate::{ChangeLogEntry, ChangeSubject, Digest, Effects, Feature, PolicyStep, RoundId, State};

mod last_resort;

/// Why no automatic rollback can replace a slot's active policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RollbackObstacle {
    /// The slot has no previous policy, or an operator has rolled it back.
    NoPrevious,
    /// See [`SlotRow::previous_has_decided`](crate::model::policies::SlotRow::previous_has_decided).
    Untried,
    Unapproved,
    /// The failing reward policy has paid in rounds of which the previous policy's memory knows nothing.
    OldMemory,
    /// The cluster has reached the level that ends automatic rollbacks.
    NeedsOperator,
}

impl fmt::Display for RollbackObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoPrevious => "there is no policy to return to",
            Self::Untried => "the previous policy is not known to have decided a round",
            Self::Unapproved => "the previous policy lacks approvals",
            Self::OldMemory => "the previous policy has an old memory, and could pay credit again",
            Self::NeedsOperator => "only an operator rolls a policy back",
        })
    }
}

impl State {
    /// Whether the fault in `round` leads to a rollback; the count of faults then starts again. Adds an obstacle to the
    /// fault's `detail`.
    pub(crate) fn legacy_begin_rollback(&mut self, slot: Slot, round: RoundId, detail: &mut String) -> bool {
        if self.has(Feature::GuardedPolicies) {
            return false;
        }

        // A scheduled automatic rollback stays, and so does an operator's activation that replaces the policy in time.
        let row = &self.slot(slot).row;
        let is_replaced = row.scheduled.is_some_and(|it| it.is_rollback || it.round <= round.plus(NOTICE_ROUNDS));
        if is_replaced || !row.has_failed_too_often(self.settings.active.return_faults) {
            return false;
        }

        let Some(obstacle) = self.rollback_obstacle(slot) else {
            self.policies.row_mut(slot).faults.clear();
            return true;
        };
        if row.limiting_setting.is_none() {
            *detail = format!("{detail}; the policy stays active, because {obstacle}");
        }
        false
    }

    pub(crate) fn legacy_schedule_rollback(
        &mut self,
        slot: Slot,
        round: RoundId,
        reason: String,
        effects: &mut Effects,
    ) {
        let row = &self.slot(slot).row;
        let target =
            if self.has(Feature::SafeDefaults) { row.rollback_target() } else { self.legacy_rollback_target(slot) };
        let from = round.plus(NOTICE_ROUNDS);

        let subject = ChangeSubject::Policy(slot, PolicyStep::Returned(from));
        let change = self.policy_change(subject, PolicyChangeKind::AutomaticRollback, row.active, target);
        effects.add_change(ChangeLogEntry { reason, ..change });
        let rollback = ScheduledActivation { policy: target, round: from, is_rollback: true, emergency: false };
        self.schedule(slot, rollback, None, effects);
    }

    /// Why the active policy stays, however often it fails. `None` if an automatic rollback may replace it.
    fn rollback_obstacle(&self, slot: Slot) -> Option<RollbackObstacle> {
        if self.has(Feature::GuardedPolicies) {
            return Some(RollbackObstacle::NeedsOperator);
        }
        if !self.has(Feature::SafeDefaults) {
            return None;
        }

        let row = &self.slot(slot).row;
        let Some(previous) = row.rollback_target() else { return Some(RollbackObstacle::NoPrevious) };
        if slot == Slot::Reward && self.has_old_memory(previous) {
            Some(RollbackObstacle::OldMemory)
        } else if row.previous_has_decided.is_none() {
            Some(RollbackObstacle::Untried)
        } else if self.check_approved(&previous).is_err() {
            Some(RollbackObstacle::Unapproved)
        } else {
            None
        }
    }

    fn has_old_memory(&self, previous: Digest) -> bool {
        let has_paid = self.slot(Slot::Reward).row.has_decided.is_some();
        let handover = self.handover(Slot::Reward, previous, Switch::Rollback);
        !handover.is_some_and(|handover| handover.is_current(has_paid))
    }

    /// The obstacle to an automatic rollback that is due. The failing policy has had another round since the rollback
    /// was scheduled, and may have paid in it. A rollback that an operator has also asked for is the operator's choice.
    pub(crate) fn obstacle_when_due(&self, slot: Slot, due: ScheduledActivation) -> Option<RollbackObstacle> {
        let is_automatic = due.is_rollback && !self.slot(slot).row.is_requested_rollback(due);
        if is_automatic { self.rollback_obstacle(slot) } else { None }
    }
}

#[cfg(test)]
mod tests;
