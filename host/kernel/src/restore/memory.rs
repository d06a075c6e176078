//! Brings the reward slot's memories to the moment from which a restore takes the points.
//!
//! A reward policy can store credit, and pay it later. With newer points and the backup's memory, it would pay that credit
//! again. So the memories of the surviving files replace those of the backup, the present one and all saved ones.
//!
//! The backup's policy stays active. If the files had another one, the memories change hands as in a rollback.
//!
//! Invariant: the active policy goes on with the present memory of the files, or the report names a memory as lost.

use std::collections::BTreeSet;

use crate::base::limits::BLOCK_MEMBERS;
use crate::model::policies::{Memory, MemoryPlace, PresentRow, Slot, SlotState};
use crate::model::restore::memory::name_of;
use crate::model::restore::{Difference, MemoryBlock, MemoryLayouts, Recovery, Subject};
use crate::rules::policies::{IncomingMemory, Switch};
use crate::{Effects, Feature, RowWrite, State};

/// The steps that give `now` the reward memories of `later`, and the losses. Both states must have their final members.
pub(super) fn plan(now: &State, backup: &State, later: &State) -> (Vec<Recovery>, Vec<Difference>) {
    let all_names: BTreeSet<String> = [now, later].into_iter().flat_map(State::reward_memory_names).collect();
    if all_names.is_empty() {
        return (Vec::new(), Vec::new());
    }

    // After a fork, the points of both sides count. Only the policy knows its bytes, so no restore can add up two memories.
    if !later.includes(backup) {
        return (Vec::new(), losses(all_names));
    }

    let mut lost = BTreeSet::new();
    let mut files = later.clone();
    let source = files.return_to_policy_of(now);

    // A saved memory may be the original of a copy whose credit was paid, and a missing one may have been deleted.
    // Without a common root, the points are not only those of the files.
    if source != IncomingMemory::TakenOver || !later.shares_root_with(backup) {
        lost.extend(now.present_layout(Slot::Reward).as_ref().and_then(name_of));
    }

    let mut layouts = MemoryLayouts::of(&files);
    let surplus = layouts.make_room(now.slot(Slot::Reward));
    lost.extend(surplus.iter().filter_map(|row| name_of(&row.layout)));
    layouts.rewind_to(now.meta.settled);

    (steps(now, &files, layouts), losses(lost))
}

fn losses(names: BTreeSet<String>) -> Vec<Difference> {
    names.into_iter().map(|name| Difference::lost(Subject::RewardMemory, name, "")).collect()
}

/// Empty if `now` already has these memories, as after a restore of the newest files.
fn steps(now: &State, files: &State, layouts: MemoryLayouts) -> Vec<Recovery> {
    let from = files.slot(Slot::Reward);
    let mut restored = SlotState { memory: renumbered(&from.memory, files, now), ..SlotState::default() };
    for (place, memory) in &from.saved {
        if layouts.saved.iter().any(|row| row.place == *place) {
            restored.saved.insert(*place, renumbered(memory, files, now));
        }
    }

    let own = now.slot(Slot::Reward);
    if layouts == MemoryLayouts::of(now) && restored.memory == own.memory && restored.saved == own.saved {
        return Vec::new();
    }

    let mut steps = Vec::from([Recovery::MemoryLayouts(layouts.into())]);
    for (place, memory) in [(MemoryPlace::PRESENT, restored.memory)].into_iter().chain(restored.saved) {
        for (block, bytes) in memory.blocks {
            steps.push(Recovery::MemoryBlock(MemoryBlock { place, block, bytes }));
        }
    }
    steps
}

/// A memory of `files`, with each row at its member's number in `now`. A member that joined after the backup has another one.
fn renumbered(memory: &Memory, files: &State, now: &State) -> Memory {
    let mut moved = Memory::new(memory.row_bytes);
    let mut row = Vec::with_capacity(memory.row_bytes);
    for (node, member) in now.members.iter() {
        let Some(then) = files.members.get(node) else { continue };
        row.clear();
        memory.read(then.profile.number, &mut row);
        moved.store(member.profile.number, &row);
    }
    moved
}

impl MemoryLayouts {
    fn of(state: &State) -> Self {
        // A slot has no row for the present memory if its policy became active below feature level 13.
        let slot = state.slot(Slot::Reward);
        let implied = || state.present_layout(Slot::Reward).map(|layout| PresentRow { layout, earlier_update: None });
        Self { present: slot.row.present.clone().or_else(implied), saved: slot.saved_rows() }
    }
}

impl State {
    /// The reward slot's memories, including a present one that is all zeros: its credit may have been paid.
    fn reward_memory_names(&self) -> Vec<String> {
        let saved = self.slot(Slot::Reward).saved_rows().into_iter().map(|row| row.layout);
        let layouts = self.present_layout(Slot::Reward).into_iter().chain(saved);
        layouts.filter_map(|layout| name_of(&layout)).collect()
    }

    /// Arranges the reward memories of this copy of the files for the policy of `now`. Returns the memory that it gets.
    fn return_to_policy_of(&mut self, now: &Self) -> IncomingMemory {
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
    pub(super) fn recover_memory_layouts(&mut self, layouts: &MemoryLayouts, effects: &mut Effects) -> bool {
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
    pub(super) fn recover_memory_block(&mut self, step: &MemoryBlock, effects: &mut Effects) -> bool {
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

#[cfg(test)]
mod tests;
