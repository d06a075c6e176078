//! The changes of what policies remember about members.

use std::collections::BTreeSet;

use super::Policies;
use crate::MemberNumber;
use crate::base::limits::BLOCK_MEMBERS;
use crate::model::policies::{Memory, MemoryPlace, Slot, SlotState};
use crate::state::Part;

impl Part<Policies> {
    /// A slot with all its memories. This copies them, to find the changed blocks later.
    pub(crate) fn slot_mut(&mut self, slot: Slot) -> &mut SlotState {
        self.row_mut(slot);
        if !self.changes.0.memories_before.contains_key(&slot) {
            let before = self.slot(slot).clone();
            self.0.changes.0.memories_before.insert(slot, before);
        }
        self.0.unmarked_slot(slot)
    }

    /// Applies a policy's change of its memory: for each member, the XOR with the first bytes of its row.
    pub(crate) fn change_memory<'a>(&mut self, slot: Slot, changes: impl Iterator<Item = (MemberNumber, &'a [u8])>) {
        let memory = &mut self.0.unmarked_slot(slot).memory;
        let row_bytes = memory.row_bytes;
        let mut changes = changes.peekable();
        let mut blocks = BTreeSet::new();

        // Neighbours in one block share its lookup.
        while let Some(block) = changes.peek().map(|(number, _)| number.0 / BLOCK_MEMBERS) {
            let bytes = memory.block_mut(block);
            while let Some((number, xor)) = changes.next_if(|(number, _)| number.0 / BLOCK_MEMBERS == block) {
                let row = bytes.get_mut((number.0 % BLOCK_MEMBERS) as usize * row_bytes..).unwrap_or_default();
                row.iter_mut().zip(xor).for_each(|(byte, xor)| *byte ^= xor);
            }
            blocks.insert(block);
        }

        // The handover to another policy depends on whether the memory is empty.
        blocks.iter().for_each(|block| memory.drop_if_zero(*block));
        self.0.changes.0.memory_blocks.extend(blocks.into_iter().map(|block| (slot, MemoryPlace::PRESENT, block)));
    }

    /// Clears a member's whole row in one memory, including the fields that wait for another version.
    pub(crate) fn clear_memory(&mut self, slot: Slot, place: MemoryPlace, number: MemberNumber) {
        let state = self.0.unmarked_slot(slot);
        let memory = if place == MemoryPlace::PRESENT { Some(&mut state.memory) } else { state.saved.get_mut(&place) };
        let Some(memory) = memory else { return };
        if !memory.clear(number) {
            return;
        }

        let block = number.0 / BLOCK_MEMBERS;
        memory.drop_if_zero(block);
        state.drop_empty_memories();
        self.0.changes.0.memory_blocks.insert((slot, place, block));
    }

    /// Clears a member's rows in the present memory and in all saved ones.
    pub(crate) fn clear_memories(&mut self, slot: Slot, number: MemberNumber) {
        for place in self.slot(slot).places() {
            self.clear_memory(slot, place, number);
        }
    }

    /// Stores a block that a restore has found in a later state.
    pub(crate) fn recover_memory_block(&mut self, slot: Slot, place: MemoryPlace, block: u32, bytes: Vec<u8>) {
        let state = self.0.unmarked_slot(slot);
        let memory = match place {
            MemoryPlace::PRESENT => &mut state.memory,
            _ => state.saved.entry(place).or_insert_with(|| Memory::new(bytes.len() / BLOCK_MEMBERS as usize)),
        };
        memory.blocks.insert(block, bytes);
        self.0.changes.0.memory_blocks.insert((slot, place, block));
    }
}

impl SlotState {
    pub(crate) fn places(&self) -> Vec<MemoryPlace> {
        [MemoryPlace::PRESENT].into_iter().chain(self.saved.keys().copied()).collect()
    }

    /// The blocks that only one of both slots has, or that differ.
    pub(super) fn changed_blocks<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = (MemoryPlace, u32)> + 'a {
        let all = self.blocks().chain(before.blocks());
        all.filter(|(place, block)| self.block(*place, *block) != before.block(*place, *block))
    }

    fn blocks(&self) -> impl Iterator<Item = (MemoryPlace, u32)> {
        let memories = [(&MemoryPlace::PRESENT, &self.memory)].into_iter().chain(&self.saved);
        memories.flat_map(|(place, memory)| memory.blocks.keys().map(|block| (*place, *block)))
    }

    pub(super) fn block(&self, place: MemoryPlace, block: u32) -> Option<&Vec<u8>> {
        self.memory_at(place)?.blocks.get(&block)
    }
}
