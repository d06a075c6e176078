//! Memory before [`Feature::MemoryBySchema`]: the saved memory belongs to the previous policy.
//!
//! Only that policy gets it back, and every other change deletes it. At feature level 0, strikes are no part of the memory.

use super::handover::{Handover, Source};
use super::memories::{Memories, SavedMemory};
use super::move_memory::STRIKES_BYTES;
use crate::model::policies::memory::layout::{Fit, FitKind};
use crate::model::policies::memory::legacy::OnlySavedRow;
use crate::model::policies::{Memory, MemoryPlace, MemorySchema, ScheduledActivation, Slot, SlotState};
use crate::{Digest, Feature, FeatureLevel, RoundId, State};

pub(crate) mod one_saved;

impl State {
    /// Notes the schema of each saved memory. Call this when the feature level has risen from `from`.
    pub(crate) fn upgrade_memory(&mut self, from: FeatureLevel) {
        if from.has(Feature::MemoryBySchema) || !self.has(Feature::MemoryBySchema) {
            return;
        }
        for slot in Slot::ALL {
            if let Some(saved) = self.memory_of_previous(slot) {
                let row = self.policies.row_mut(slot);
                row.only_saved = Some(OnlySavedRow { schema: saved.layout.newest, saved_ms: None });
            }
        }
    }

    pub(crate) fn legacy_handover(&self, slot: Slot, policy: Digest, incoming: MemorySchema) -> Handover {
        let mut before = Memories { saved: self.memory_of_previous(slot).into_iter().collect(), ..self.memories(slot) };
        if let Some(present) = before.present.as_mut().filter(|_| !self.has(Feature::StrikesPerPolicy)) {
            present.members_with_strikes = 0;
        }

        let source = if before.present.as_ref().is_some_and(|present| self.inherits(&present.schema, &incoming)) {
            Some(Source::Present)
        } else if !before.saved.is_empty() && self.restores_memory(slot, Some(policy), incoming.bytes as usize) {
            Some(Source::Saved(0))
        } else {
            None
        };

        let mut deleted = Vec::new();
        if !before.saved.is_empty() && source != Some(Source::Saved(0)) && self.slot(slot).row.active != Some(policy) {
            deleted.push(0);
        }
        let fit = Fit { kind: FitKind::Shares, kept_bytes: incoming.bytes, layout: incoming.clone().into() };
        Handover { taken: source.map(|source| (source, fit)), deleted, ..Handover::of(before, Some(incoming)) }
    }

    pub(crate) fn legacy_strikes_reset(&self, slot: Slot, policy: Digest) -> u64 {
        if slot != Slot::Ban || !self.has(Feature::StrikesPerPolicy) || self.would_inherit(slot, Some(policy)) {
            return 0;
        }
        self.members.values().filter(|member| member.hot.strikes > 0).count() as u64
    }

    pub(crate) fn legacy_move_memory(&mut self, slot: Slot, scheduled: ScheduledActivation) {
        let from = self.slot(slot).row.active;
        if from != scheduled.policy {
            let bytes = self.schema_of(scheduled.policy).map_or(0, |schema| schema.bytes as usize);
            let restores = self.restores_memory(slot, scheduled.policy, bytes);

            if self.would_inherit(slot, scheduled.policy) {
                self.policies.slot_mut(slot).saved.clear();
            } else if slot == Slot::Ban && self.has(Feature::StrikesPerPolicy) {
                let outgoing = if from.is_some() { self.memory_with_strikes(slot) } else { Memory::default() };
                let saved = self.policies.slot_mut(slot).replace_only_saved(outgoing);
                self.load_memory(slot, &if restores { saved } else { Memory::default() }, bytes, bytes);
            } else {
                let state = self.policies.slot_mut(slot);
                let next = if restores { state.only_saved() } else { Memory::new(bytes) };
                let outgoing = core::mem::replace(&mut state.memory, next);
                state.replace_only_saved(outgoing);
            }
        }

        if scheduled.is_rollback {
            self.policies.slot_mut(slot).saved.clear();
        }
    }

    /// The memories that a lift of the policy's bans clears, below feature level 13.
    pub(crate) fn legacy_lifted_places(&self, policy: Digest) -> Vec<MemoryPlace> {
        let (present, saved) = if self.has(Feature::MemoryBySchema) {
            self.lifted_memories_with_one_saved(policy)
        } else {
            self.lifted_memories_by_policy(policy)
        };
        let places = [(MemoryPlace::PRESENT, present), (MemoryPlace::FIRST_SAVED, saved)];
        places.into_iter().filter(|(_, is_lifted)| *is_lifted).map(|(place, _)| place).collect()
    }

    /// Whether a lift of the policy's bans clears the present memory, and the saved one.
    fn lifted_memories_by_policy(&self, policy: Digest) -> (bool, bool) {
        let SlotState { row, saved, .. } = self.slot(Slot::Ban);
        let is_active = row.active == Some(policy);
        let is_previous = row.previous == Some(policy);
        let are_separate = match (self.schema_of(row.active), self.schema_of(row.previous)) {
            (Some(active), Some(previous)) => !self.inherits(&active, &previous),
            _ => !saved.is_empty(),
        };
        (is_active || !(is_previous && are_separate), is_previous || !(is_active && are_separate))
    }

    fn memory_of_previous(&self, slot: Slot) -> Option<SavedMemory> {
        let state = self.slot(slot);
        let schema = self.schema_of(state.row.previous).filter(|_| !state.saved.is_empty())?;
        Some(SavedMemory { layout: schema.into(), updated_round: RoundId(0), age_ms: None, waiting_from: None })
    }

    /// From feature level 1 on, two policies without a named schema share memory only if they have the same component.
    fn inherits(&self, old: &MemorySchema, new: &MemorySchema) -> bool {
        let is_same_kind = !new.declaration.is_empty() || old.component == new.component;
        let is_same_schema = old.bytes == new.bytes && old.declaration == new.declaration;
        is_same_schema && (is_same_kind || !self.has(Feature::StrikesPerPolicy))
    }

    fn would_inherit(&self, slot: Slot, policy: Option<Digest>) -> bool {
        match (self.schema_of(self.slot(slot).row.active), self.schema_of(policy)) {
            (Some(old), Some(new)) => self.inherits(&old, &new),
            _ => false,
        }
    }

    /// Whether the saved memory belongs to `policy`, which has `bytes` for each member.
    fn restores_memory(&self, slot: Slot, policy: Option<Digest>, bytes: usize) -> bool {
        let SlotState { row, saved, .. } = self.slot(slot);
        let row_bytes = saved.get(&MemoryPlace::FIRST_SAVED).map_or(0, |memory| memory.row_bytes);
        // Memory that was saved at feature level 0 has no strikes.
        let has_strikes = slot == Slot::Ban && self.has(Feature::StrikesPerPolicy);
        let fits = row_bytes == bytes || (has_strikes && row_bytes == bytes + STRIKES_BYTES);
        policy.is_some() && row.previous == policy && fits
    }
}
