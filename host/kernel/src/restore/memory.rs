//! Brings the reward slot's memories to the moment from which a restore takes the points.
//!
//! A reward policy can store credit, and pay it later. With newer points and the backup's memory, it would pay that credit
//! again. So the memories of the surviving files replace those of the backup, the present one and all saved ones.
//!
//! The backup's policy stays active. If the files had another one, the memories move between the policies as in a rollback.
//!
//! Invariant: the active policy goes on with the present memory of the files, or the report names a memory as lost.

use std::collections::BTreeSet;

use crate::State;
use crate::model::policies::{Memory, MemoryPlace, PresentRow, Slot, SlotState};
use crate::model::restore::memory::name_of;
use crate::model::restore::{Difference, MemoryBlock, MemoryLayouts, Recovery, Subject};
use crate::rules::policies::IncomingMemory;

/// The steps that give `now` the reward memories of `later`, and the losses.
///
/// `now` is the restored state, `backup` the state in the backup, and `later` the one in the surviving files. `now` and
/// `later` must have their final members.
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
    layouts.rewind_to(now.rounds.settled);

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
}

#[cfg(test)]
mod tests;
