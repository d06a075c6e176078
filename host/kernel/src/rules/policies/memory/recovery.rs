//! How a restore replaces the reward slot's memories.

use super::handover::{IncomingMemory, Switch};
use crate::base::limits::BLOCK_MEMBERS;
use crate::model::policies::{Memory, MemoryPlace, Slot};
use crate::model::restore::{MemoryBlock, MemoryLayouts};
use crate::{Effects, Feature, RowWrite, State};

impl State {
    /// Arranges the reward memories of this copy of the files for the policy of `now`. Returns the memory that it gets.
    pub(crate) fn return_to_policy_of(&mut self, now: &Self) -> IncomingMemory {
        // Nothing of the copy is stored.
        let effects = &mut Effects::default();
        let level_before = core::mem::replace(&mut self.meta.level, now.meta.level);
        self.upgrade_memory(level_before, effects);

        let policy = now.slot(Slot::Reward).row.active;
        if self.slot(Slot::Reward).row.active == policy {
            return IncomingMemory::TakenOver;
        }

        let source = self.hand_over_memory(Slot::Reward, now.schema_of(policy), Switch::Rollback, effects);
        self.slot_mut(Slot::Reward).row.active = policy;
        source
    }

    /// Replaces the reward slot's memories with empty ones. Returns false if the active policy cannot use the present one.
    pub(crate) fn recover_memory_layouts(&mut self, layouts: &MemoryLayouts, effects: &mut Effects) -> bool {
        let slot = Slot::Reward;
        let schema = self.schema_of(self.slot(slot).row.active);
        let fits = match &layouts.present {
            Some(present) => schema.is_some_and(|schema| present.layout.contains(&schema)),
            None => schema.is_none(),
        };
        if !fits || !self.has(Feature::SharedMemory) {
            return false;
        }

        let state = self.slot_mut(slot);
        let present = (MemoryPlace::PRESENT, core::mem::take(&mut state.memory));
        for (place, memory) in [present].into_iter().chain(core::mem::take(&mut state.saved)) {
            effects.cleared_blocks.extend(memory.blocks.keys().map(|block| (slot, place, *block)));
        }

        state.memory.row_bytes = layouts.present.as_ref().map_or(0, |present| present.layout.bytes() as usize);
        // These memories have seen rounds of which the slot knows nothing, so the previous policy's one may be old.
        state.row.previous_has_decided = None;
        state.row.only_saved = None;
        state.row.present.clone_from(&layouts.present);
        state.row.saved = if layouts.saved.is_empty() { None } else { Some(layouts.saved.clone()) };
        effects.writes.push(RowWrite::Slot(slot, state.row.clone().into()));
        true
    }

    /// Returns false unless the block fits the layout of its place.
    pub(crate) fn recover_memory_block(&mut self, step: &MemoryBlock, effects: &mut Effects) -> bool {
        let slot = Slot::Reward;
        let MemoryBlock { place, block, bytes } = step.clone();
        let layout = if place == MemoryPlace::PRESENT {
            self.present_layout(slot)
        } else {
            let mut saved = self.slot(slot).row.saved.iter().flatten();
            saved.find(|row| row.place == place).map(|row| row.layout.clone())
        };
        let Some(layout) = layout else { return false };

        let row_bytes = layout.bytes() as usize;
        let has_its_size = bytes.len() == row_bytes * BLOCK_MEMBERS as usize;
        let is_zero = bytes.iter().all(|byte| *byte == 0);
        if !has_its_size || is_zero || !self.has(Feature::SharedMemory) {
            return false;
        }

        let state = self.slot_mut(slot);
        let memory = match place {
            MemoryPlace::PRESENT => &mut state.memory,
            _ => state.saved.entry(place).or_insert_with(|| Memory::new(row_bytes)),
        };
        memory.blocks.insert(block, bytes.clone());
        effects.writes.push(RowWrite::Memory { slot, place, block, bytes: Some(bytes) });
        true
    }
}
