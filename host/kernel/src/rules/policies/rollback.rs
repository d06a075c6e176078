//! An operator's rollback. See `protocol.md#policy-changes`.
//!
//! It undoes one step: an activation that has not begun, or else the active policy.
//!
//! The policy that is rolled back becomes the previous one, so that an operator can activate it again.
//! From feature level 5 on, only an activation brings it back, and a second rollback does not.

use super::{IncomingMemory, Switch};
use crate::base::limits::{NOTICE_ROUNDS, ROLLED_BACK_POLICIES};
use crate::model::policies::{LastRollback, PolicyChangeKind, ScheduledActivation, Slot, SlotRow};
use crate::{
    AuthMethod, ChangeLogEntry, ChangeSubject, Decision, Digest, Effects, Feature, PolicyStep, Rejection, Reply, State,
};

mod legacy;

impl SlotRow {
    /// The rollback that made the active policy return; `None` if it became active in another way.
    pub fn completed_rollback(&self) -> Option<&LastRollback> {
        self.last_rollback.as_ref().filter(|last| (last.from, Some(last.to)) == (self.previous, self.active))
    }

    /// How a scheduled policy of this slot becomes active.
    pub fn switch_of(&self, scheduled: ScheduledActivation) -> Switch {
        if scheduled.is_rollback || self.is_requested_rollback(scheduled) {
            Switch::Rollback
        } else {
            Switch::Activation
        }
    }

    /// Whether an operator has asked for this scheduled change with a rollback.
    pub(crate) fn is_requested_rollback(&self, scheduled: ScheduledActivation) -> bool {
        self.last_rollback.as_ref().is_some_and(|last| {
            scheduled.policy == Some(last.to)
                && matches!(last.reply, Reply::From { round, .. } if round == scheduled.round)
        })
    }

    /// The policy that a rollback activates: the previous one, unless it was rolled back itself.
    pub fn rollback_target(&self) -> Option<Digest> {
        self.previous.filter(|_| self.completed_rollback().is_none())
    }

    /// Whether an operator has rolled a policy back, or cancelled its activation, and nobody has activated it since.
    pub fn was_rolled_back(&self, policy: Digest) -> bool {
        // Only the last rollback is known from before the list.
        self.rolled_back.iter().flatten().any(|known| *known == policy)
            || self.last_rollback.as_ref().is_some_and(|last| last.from == Some(policy))
    }

    pub(super) fn forget_rollback_of(&mut self, policy: Digest) {
        let mut others = self.rolled_back.take().unwrap_or_default();
        others.retain(|known| *known != policy);
        self.rolled_back = if others.is_empty() { None } else { Some(others) };
    }
}

impl State {
    /// Remembers the policy that a rollback has ended or cancelled, so that a file does not bring it back unnoticed.
    pub(crate) fn note_rolled_back(&mut self, slot: Slot, policy: Option<Digest>) {
        let Some(policy) = policy.filter(|_| self.has(Feature::GuardedPolicies)) else { return };

        let row = self.policies.row_mut(slot);
        row.forget_rollback_of(policy);
        let all = row.rolled_back.get_or_insert_default();
        all.push(policy);
        all.drain(..all.len().saturating_sub(ROLLED_BACK_POLICIES));
    }

    /// The scheduled activation that a rollback would cancel. A scheduled rollback is none, so a repeat changes nothing.
    pub fn cancellable(&self, slot: Slot) -> Option<ScheduledActivation> {
        let row = &self.slot(slot).row;
        // A repeated activation of the active policy is no step. Cancelling it would keep the policy that should go.
        let is_step = |it: &ScheduledActivation| row.switch_of(*it) == Switch::Activation && it.policy != row.active;
        row.scheduled.filter(|it| is_step(it) && self.has(Feature::OneStepRollback))
    }

    /// Drops the scheduled activation, and returns its line for the change log.
    pub(crate) fn cancel(&mut self, slot: Slot, scheduled: ScheduledActivation) -> ChangeLogEntry {
        let row = self.policies.row_mut(slot);
        row.scheduled = None;
        let active = row.active;
        self.note_unused(slot, &SlotRow { scheduled: Some(scheduled), ..SlotRow::default() });
        self.cancellation(slot, scheduled, active)
    }

    /// Reactivates the previous policy. Below feature level 9, this replaces a scheduled activation, or cancels it if
    /// there is no policy to return to.
    pub(crate) fn rollback(&mut self, slot: Slot, by: AuthMethod, effects: &mut Effects) -> Result<Reply, Rejection> {
        let row = &self.slot(slot).row;
        let scheduled = row.scheduled;
        let active = row.active;
        let Some(previous) = row.rollback_target() else { return self.roll_back_without_target(slot, by, effects) };
        self.check_approved(&previous)?;

        let round = self.rounds.settled.plus(NOTICE_ROUNDS);
        let strikes_reset = self.strikes_reset(slot, previous, Switch::Rollback);
        // A rollback is already scheduled, automatically or by an earlier request.
        let reply = match scheduled.filter(|s| s.is_rollback || s.policy == Some(previous) && s.round <= round) {
            Some(back) => {
                let is_first =
                    |reply: &&Reply| matches!(reply, Reply::From { round: first, .. } if *first == back.round);
                if let Some(first) = row.last_rollback.as_ref().map(|last| &last.reply).filter(is_first) {
                    return Ok(first.clone());
                }
                Reply::From { round: back.round, memory_empty: 0, strikes_reset }
            }
            None => {
                let handover = self.handover(slot, previous, Switch::Rollback);
                let is_restored = handover.is_some_and(|it| it.source() == IncomingMemory::Restored);
                let memory_empty = if is_restored { 0 } else { self.memory_empty(slot, previous, Switch::Rollback) };
                self.policies.row_mut(slot).forget_rollback_of(previous);
                self.schedule(slot, ScheduledActivation::activation(round, previous), Some(by), effects);
                Reply::From { round, memory_empty, strikes_reset }
            }
        };

        if self.has(Feature::FinalRollbacks) {
            let row = self.policies.row_mut(slot);
            row.last_rollback = Some(LastRollback { from: active, to: previous, reply: reply.clone() });
        }
        Ok(reply)
    }

    /// Cancels the scheduled activation. Without one, the request repeats the last rollback, or is refused.
    fn roll_back_without_target(
        &mut self,
        slot: Slot,
        by: AuthMethod,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let keeps_automatic = self.has(Feature::FinalRollbacks);
        let row = &self.slot(slot).row;
        let Some(scheduled) = row.scheduled else {
            return row.completed_rollback().map(|last| last.reply.clone()).ok_or(Rejection::NothingToRollBack);
        };

        // Cancelling an automatic rollback would keep the policy that the operator wants to end.
        if scheduled.is_rollback && keeps_automatic {
            return Ok(Reply::From { round: scheduled.round, memory_empty: 0, strikes_reset: 0 });
        }

        let line = self.cancel(slot, scheduled);
        effects.add_change(ChangeLogEntry { by: Some(by), ..line });
        Ok(Reply::From { round: self.rounds.settled.next(), memory_empty: 0, strikes_reset: 0 })
    }

    pub(crate) fn roll_back_by_operator(
        &mut self,
        slot: Slot,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let SlotRow { active, scheduled: before, .. } = self.slot(slot).row;
        if let Some(scheduled) = self.cancellable(slot) {
            decision.log(self.cancel(slot, scheduled), effects);
            self.note_rolled_back(slot, scheduled.policy);
            return Ok(Reply::Cancelled { policy: scheduled.policy, next: self.rounds.settled.next() });
        }

        let reply = self.rollback(slot, decision.by, effects)?;
        if let Reply::From { round, .. } = reply
            && let Some(scheduled) = self.slot(slot).row.scheduled
            && Some(scheduled) != before
            && scheduled.policy != active
        {
            let subject = ChangeSubject::Policy(slot, PolicyStep::Scheduled { round, emergency: false });
            decision.log(self.policy_change(subject, PolicyChangeKind::Rollback, active, scheduled.policy), effects);
            self.note_rolled_back(slot, active);
        }
        Ok(reply)
    }
}

#[cfg(test)]
mod tests;
