//! Replaces the active policy, and moves the memory as the [handover](super::handover) says.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::handover::{IncomingMemory, SavedMemoryRow};
use super::{Memory, ScheduledActivation};
use crate::policies::decide::Slot;
use crate::settlement::guardrails;
use crate::{ClusterEvent, Digest, Effects, Feature, PolicyEventKind, RoundId, RowWrite, State};

/// Size of the strikes at the end of each row of the ban slot's saved memory, bytes. They are little endian.
pub(crate) const STRIKES_BYTES: usize = 2;

impl State {
    /// Activates the scheduled policy if it is due. `next`: the round after the last settled one.
    pub(crate) fn activate_scheduled(&mut self, slot: Slot, next: RoundId, fx: &mut Effects) {
        let Some(scheduled) = self.slot(slot).row.scheduled.filter(|s| s.round <= next) else { return };
        let before = self.slot(slot).clone();
        let is_another_policy = before.row.active != scheduled.policy;

        if !self.has(Feature::MemoryBySchema) {
            self.legacy_move_memory(slot, scheduled, fx);
        } else if is_another_policy {
            self.move_memory(slot, scheduled.policy, fx);
        }
        if is_another_policy {
            self.forget_decisions(slot, fx);
        }
        if slot == Slot::Ban {
            self.end_hold(fx);
        }
        self.switch_row(slot, scheduled);

        // A state that is loaded from rows knows the row size of saved memory only from its blocks. Without blocks, the
        // size must therefore be 0 here as well.
        let state = self.slot_mut(slot);
        if state.saved_memory.blocks.is_empty() {
            state.saved_memory = Memory::default();
        }

        write_changes(slot, false, &before.memory, &state.memory, fx);
        write_changes(slot, true, &before.saved_memory, &state.saved_memory, fx);
        fx.writes.push(RowWrite::Slot(slot, Box::new(state.row.clone())));
        self.note_unused(slot, &before.row, fx);

        let kind = if scheduled.policy.is_some() { PolicyEventKind::Active } else { PolicyEventKind::Neutral };
        fx.events.push(ClusterEvent::Policy {
            slot,
            policy: scheduled.policy,
            kind,
            round: next,
            detail: String::new(),
        });
    }

    /// Gives the next policy its memory, and saves the present one. `policy` is `None` if the slot becomes neutral.
    fn move_memory(&mut self, slot: Slot, policy: Option<Digest>, fx: &mut Effects) {
        let memories = self.memories(slot);
        let schema = self.schema_of(policy);
        let handover = schema.clone().map(|schema| memories.handover(schema));

        // Both places then have the same form, so either can be the source.
        let present = self.memory_with_strikes(slot);
        let saved = self.slot(slot).saved_memory.clone();
        let zeros = Memory::default();
        let (source, source_bytes) = match (handover.as_ref().map(|it| it.source), &memories.saved) {
            (Some(IncomingMemory::TakenOver), _) => (&present, self.slot(slot).memory.row_bytes),
            (Some(IncomingMemory::Restored), Some(it)) => (&saved, it.schema.bytes as usize),
            _ => (&zeros, 0),
        };
        let bytes = schema.as_ref().map_or(0, |schema| schema.bytes as usize);
        self.load_memory(slot, source, source_bytes, bytes, fx);

        let saves_present = memories.saves_present(schema.as_ref());
        let saved_ms = Some(self.meta.settled_ms);
        let state = self.slot_mut(slot);
        if saves_present {
            state.row.saved = memories.present.map(|present| SavedMemoryRow { schema: present.schema, saved_ms });
            state.saved_memory = present;
        } else if handover.is_some_and(|handover| handover.replaces_saved) {
            state.row.saved = None;
            state.saved_memory = Memory::default();
        }
    }

    /// The present memory as it is saved: in the ban slot, each row ends with the member's strikes.
    pub(crate) fn memory_with_strikes(&self, slot: Slot) -> Memory {
        let memory = &self.slot(slot).memory;
        if slot != Slot::Ban {
            return memory.clone();
        }

        let mut with_strikes = Memory::new(memory.row_bytes + STRIKES_BYTES);
        let mut row = Vec::with_capacity(with_strikes.row_bytes);
        for member in self.members.values() {
            row.clear();
            memory.read(member.profile.number, &mut row);
            row.extend(member.hot.strikes.to_le_bytes());
            with_strikes.store(member.profile.number, &row);
        }
        with_strikes
    }

    /// Makes memory in the saved form the present one. Its rows have `source_bytes` before the strikes, and are padded with
    /// zeros to `bytes`.
    pub(crate) fn load_memory(
        &mut self,
        slot: Slot,
        source: &Memory,
        source_bytes: usize,
        bytes: usize,
        fx: &mut Effects,
    ) {
        let mut memory = Memory::new(bytes);
        let mut row = Vec::new();
        for member in self.members.values_mut() {
            let number = member.profile.number;
            row.clear();
            source.read(number, &mut row);

            // Memory that was saved at feature level 0 has no strikes.
            let strikes = match row.get(source_bytes..) {
                Some([low, high]) => u16::from_le_bytes([*low, *high]),
                _ => 0,
            };
            if slot == Slot::Ban && member.hot.strikes != strikes {
                member.hot.strikes = strikes;
                fx.store_hot(number);
            }

            row.truncate(source_bytes);
            row.resize(bytes, 0);
            memory.store(number, &row);
        }
        self.slot_mut(slot).memory = memory;
    }

    /// Drops what the replaced policy has asked for: its deferred bans, or the number of members that its pay was for.
    fn forget_decisions(&mut self, slot: Slot, fx: &mut Effects) {
        if slot == Slot::Ban {
            for member in self.members.values_mut().filter(|member| member.hot.pending_ban.is_some()) {
                member.hot.pending_ban = None;
                fx.store_hot(member.profile.number);
            }
        }
        if slot == Slot::Reward
            && let Some(usage) = &mut self.meta.policy_usage
        {
            usage.most_members = None;
        }
    }

    /// Names the new policy in the slot's row, and starts its count of faults at 0.
    fn switch_row(&mut self, slot: Slot, scheduled: ScheduledActivation) {
        let raised =
            if self.has(Feature::LoweredLimits) { guardrails::raised_limits(None, &self.meta.settings) } else { None };
        let row = &mut self.slot_mut(slot).row;

        // A policy that has failed must not return through the next rollback.
        if scheduled.is_rollback {
            row.previous = None;
        } else if row.active != scheduled.policy {
            row.previous = row.active;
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
}

/// Stores the blocks in which a memory has changed.
fn write_changes(slot: Slot, saved: bool, old: &Memory, new: &Memory, fx: &mut Effects) {
    let removed = old.blocks.keys().filter(|block| !new.blocks.contains_key(block)).map(|block| (*block, None));
    let changed = new.blocks.iter().filter(|(block, bytes)| old.blocks.get(block) != Some(bytes));
    let changed = changed.map(|(block, bytes)| (*block, Some(bytes.clone())));
    fx.writes.extend(removed.chain(changed).map(|(block, bytes)| RowWrite::Memory { slot, saved, block, bytes }));
}
