//! Replaces the active policy.

use super::limits::raised_limits;
use super::{IncomingMemory, Switch};
use crate::model::policies::{MemorySchema, ScheduledActivation, Slot, SlotRow};
use crate::{ChangeLogEntry, ClusterEvent, Effects, Feature, PolicyEventKind, RoundId, State};

impl State {
    /// Cancels a change that is due, but no longer allowed. The approvers may have changed since it was scheduled, or
    /// an automatic rollback may have got an obstacle.
    pub(crate) fn cancel_forbidden_change(&mut self, slot: Slot, next: RoundId, effects: &mut Effects) {
        let Some(due) = self.slot(slot).row.scheduled.filter(|scheduled| scheduled.round <= next) else { return };
        let reason = if due.policy.is_some_and(|policy| self.check_approved(&policy).is_err()) {
            "it lacks approvals".into()
        } else if let Some(obstacle) = self.obstacle_when_due(slot, due) {
            obstacle.to_string()
        } else {
            return;
        };

        let becomes_neutral = due.is_rollback && !self.has(Feature::SafeDefaults);
        let row = self.policies.row_mut(slot);
        row.scheduled = becomes_neutral.then_some(ScheduledActivation { policy: None, ..due });
        if due.is_rollback && !becomes_neutral {
            row.note_cancelled_rollback();
        }
        let instead = row.target();

        effects.add_change(ChangeLogEntry { reason, ..self.cancellation(slot, due, instead) });
        self.note_unused(slot, &SlotRow { scheduled: Some(due), ..SlotRow::default() });
        self.settings.reopen_file_edit(slot, due.policy);
    }

    /// Activates the scheduled policy if it is due. `next`: the round after the last settled one.
    pub(crate) fn activate_scheduled(&mut self, slot: Slot, next: RoundId, effects: &mut Effects) {
        let Some(scheduled) = self.slot(slot).row.scheduled.filter(|s| s.round <= next) else { return };
        let before = self.slot(slot).row.clone();
        let is_another_policy = before.active != scheduled.policy;

        if !self.has(Feature::MemoryBySchema) {
            self.legacy_move_memory(slot, scheduled);
        } else if is_another_policy && !self.has(Feature::SharedMemory) {
            self.move_memory_with_one_saved(slot, scheduled.policy);
        } else if is_another_policy && Slot::OF_ROUNDS.contains(&slot) {
            self.hand_over_memory(slot, self.schema_of(scheduled.policy), before.switch_of(scheduled));
        }
        if is_another_policy {
            self.forget_decisions(slot);
        }
        if slot == Slot::Ban {
            self.end_hold();
        }
        self.switch_row(slot, scheduled);

        self.policies.slot_mut(slot).drop_empty_memories();
        self.note_unused(slot, &before);

        let kind = if scheduled.policy.is_some() { PolicyEventKind::Active } else { PolicyEventKind::Neutral };
        effects.events.push(ClusterEvent::Policy {
            slot,
            policy: scheduled.policy,
            kind,
            round: next,
            detail: String::new(),
        });
    }

    /// Arranges a slot's memories for a policy with this schema, and returns the one that it gets. `None` is the neutral slot.
    pub(crate) fn hand_over_memory(
        &mut self,
        slot: Slot,
        incoming: Option<MemorySchema>,
        switch: Switch,
    ) -> IncomingMemory {
        let handover = self.memories(slot).plan(incoming, switch);
        self.move_memory(slot, &handover);
        handover.source()
    }

    /// Drops what the replaced policy has asked for: its fuel, and its deferred bans or the number of members that its pay
    /// was for.
    fn forget_decisions(&mut self, slot: Slot) {
        if slot == Slot::Ban {
            self.members.drop_pending_bans();
        }
        if self.policies.usage.is_none() {
            return;
        }

        let usage = self.policies.usage_mut();
        if let Some(high_fuel) = usage.high_fuel_mut(slot) {
            *high_fuel = None;
        }
        if slot == Slot::Reward {
            usage.most_members = None;
        }
    }

    /// Names the new policy in the slot's row, and starts its count of faults at 0.
    fn switch_row(&mut self, slot: Slot, scheduled: ScheduledActivation) {
        let raised = if self.has(Feature::LoweredLimits) { raised_limits(None, &self.settings.active) } else { None };
        let row = self.policies.row_mut(slot);

        // A policy that has failed must not return through the next rollback.
        if scheduled.is_rollback {
            row.previous = None;
            row.has_decided = row.previous_has_decided.take();
        } else if row.active != scheduled.policy {
            row.previous = row.active;
            row.previous_has_decided = row.has_decided.take();
        }
        if !scheduled.is_rollback {
            row.failures = None;
        }

        row.active = scheduled.policy;
        row.scheduled = None;
        row.last_rollback = row.completed_rollback().cloned();
        // A policy that becomes active needs no shadow run.
        row.shadow.take_if(|shadow| Some(shadow.policy) == scheduled.policy);

        row.faults_in_a_row = None;
        row.faults.clear();
        row.deadline_faults = 0;
        row.deadline_leaders = None;
        row.limiting_setting = None;
        row.raised_limits = raised;
    }

    /// Ends the hold of the ban slot.
    pub(crate) fn end_hold(&mut self) {
        self.policies.set_hold(false);
        self.members.end_holds();
    }
}
