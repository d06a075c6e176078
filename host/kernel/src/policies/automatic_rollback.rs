//! Decides whether the previous policy may replace one that fails too often. See `protocol.md#policy-changes`.
//!
//! Nobody is asked before an automatic rollback, so it must be harmless. Otherwise the failing policy stays active, and
//! its faulty rounds decide nothing: an operator can compensate missing pay, but cannot take back wrong pay.

use core::fmt;

use super::{ScheduledActivation, Switch};
use crate::policies::interface::Slot;
use crate::{Digest, Effects, Feature, RowWrite, State};

/// Why no automatic rollback can replace a slot's active policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RollbackObstacle {
    /// The slot has no previous policy, or an operator has rolled it back.
    NoPrevious,
    /// See [`SlotRow::previous_has_decided`](super::SlotRow::previous_has_decided).
    Untried,
    Unapproved,
    /// The failing reward policy has paid in rounds of which the previous policy's memory knows nothing.
    OldMemory,
}

impl fmt::Display for RollbackObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoPrevious => "there is no policy to return to",
            Self::Untried => "the previous policy is not known to have decided a round",
            Self::Unapproved => "the previous policy lacks approvals",
            Self::OldMemory => "the previous policy has an old memory, and could pay credit again",
        })
    }
}

impl State {
    /// Why the active policy stays, however often it fails. `None` if an automatic rollback may replace it.
    pub fn rollback_obstacle(&self, slot: Slot) -> Option<RollbackObstacle> {
        if !self.has(Feature::SafeDefaults) {
            return None;
        }

        let row = &self.slot(slot).row;
        let Some(previous) = row.rollback_target() else { return Some(RollbackObstacle::NoPrevious) };
        if slot == Slot::Reward && self.may_pay_again(previous) {
            Some(RollbackObstacle::OldMemory)
        } else if row.previous_has_decided.is_none() {
            Some(RollbackObstacle::Untried)
        } else if self.check_approved(&previous).is_err() {
            Some(RollbackObstacle::Unapproved)
        } else {
            None
        }
    }

    fn may_pay_again(&self, previous: Digest) -> bool {
        let has_paid = self.slot(Slot::Reward).row.has_decided.is_some();
        let handover = self.handover(Slot::Reward, previous, Switch::Rollback);
        !handover.is_some_and(|handover| handover.is_current(has_paid))
    }

    /// The obstacle to an automatic rollback that is due. The failing policy has had another round since the rollback
    /// was scheduled, and may have paid in it. A rollback that an operator has also asked for is the operator's choice.
    pub(super) fn obstacle_when_due(&self, slot: Slot, due: ScheduledActivation) -> Option<RollbackObstacle> {
        let is_automatic = due.is_rollback && !self.slot(slot).row.is_requested_rollback(due);
        if is_automatic { self.rollback_obstacle(slot) } else { None }
    }

    /// Notes that the active policy has decided a round with members, and without a fault.
    pub(crate) fn note_decided_round(&mut self, slot: Slot, effects: &mut Effects) {
        let row = &self.slot(slot).row;
        if !self.has(Feature::SafeDefaults) || row.has_decided.is_some() || row.is_at_last_resort() {
            return;
        }

        let row = &mut self.slot_mut(slot).row;
        row.has_decided = Some(true);
        effects.writes.push(RowWrite::Slot(slot, Box::new(row.clone())));
    }
}

#[cfg(test)]
mod tests;
