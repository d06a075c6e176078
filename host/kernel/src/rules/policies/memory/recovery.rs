//! How a restore replaces the reward slot's memories.

use super::handover::{IncomingMemory, Switch};
use crate::base::limits::BLOCK_MEMBERS;
use crate::model::policies::{Memory, MemoryPlace, Slot};
use crate::model::restore::{MemoryBlock, MemoryLayouts};
use crate::{Feature, State};

impl State {
    /// Arranges the reward memories of this copy of the files for the policy of `now`. Returns the memory that it gets.
    pub(crate) fn return_to_policy_of(&mut self, now: &Self) -> IncomingMemory {
        // Nothing of the copy is stored.
        let level_before = self.settings.set_level(now.settings.level);
        self.upgrade_memory(level_before);

        let policy = now.slot(Slot::Reward).row.active;
        if self.slot(Slot::Reward).row.active == policy {
            return IncomingMemory::TakenOver;
        }

        let source = self.hand_over_memory(Slot::Reward, now.schema_of(policy), Switch::Rollback);
        self.policies.row_mut(Slot::Reward).active = policy;
        source
    }

    /// Replaces the reward slot's memories with empty ones. Returns false if the active policy cannot use the present one.
    pub(crate) fn recover_memory_layouts(&mut self, layouts: &MemoryLayouts) -> bool {
        let slot = Slot::Reward;
        let schema = self.schema_of(self.slot(slot).row.active);
        let fits = match &layouts.present {
            Some(present) => schema.is_some_and(|schema| present.layout.contains(&schema)),
            None => schema.is_none(),
        };
        if !fits || !self.has(Feature::SharedMemory) {
            return false;
        }

        let state = self.policies.slot_mut(slot);
        state.memory = Memory::new(layouts.present.as_ref().map_or(0, |present| present.layout.bytes() as usize));
        state.saved.clear();
        // These memories have seen rounds of which the slot knows nothing, so the previous policy's one may be old.
        state.row.previous_has_decided = None;
        state.row.only_saved = None;
        state.row.present.clone_from(&layouts.present);
        state.row.saved = if layouts.saved.is_empty() { None } else { Some(layouts.saved.clone()) };
        true
    }

    /// Returns false unless the block fits the layout of its place.
    pub(crate) fn recover_memory_block(&mut self, step: &MemoryBlock) -> bool {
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

        self.policies.recover_memory_block(slot, place, block, bytes);
        true
    }
}
