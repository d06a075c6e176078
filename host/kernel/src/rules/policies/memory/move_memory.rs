//! Moves the bytes of a slot's memories as a [`Handover`] says.

use super::handover::{Handover, Source};
use crate::State;
use crate::model::policies::{LastUpdate, Layout, Memory, MemoryPlace, PresentRow, SavedRow, Slot};

/// Size of the strikes at the end of each row of the ban slot's saved memory, bytes. They are little endian.
pub(crate) const STRIKES_BYTES: usize = 2;

/// One of a slot's memories before a change, with its bytes in the saved form.
struct Stored {
    source: Source,
    row: SavedRow,
    bytes: Memory,
}

impl State {
    /// Gives the next policy its memory, and saves the present one.
    pub(crate) fn move_memory(&mut self, slot: Slot, handover: &Handover) {
        let mut all = self.take_memories(slot, handover);
        self.start_present_memory(slot, handover, &all);

        let is_deleted = |source: Source| handover.deleted.iter().any(|at| source == Source::Saved(*at));
        all.retain(|stored| handover.stays_saved(stored.source) && !is_deleted(stored.source));
        if handover.saves_replaced_fields
            && let Some((source, fit)) = &handover.taken
            && let Some(stored) = all.iter_mut().find(|stored| stored.source == *source)
        {
            // The first bytes and the strikes have moved. A second copy of them could be paid again.
            stored.bytes.keep_only(fit.kept_bytes as usize..stored.row.layout.bytes() as usize);
            stored.row.waiting_from = Some(fit.kept_bytes);
        }

        let state = self.policies.slot_mut(slot);
        state.row.only_saved = None;
        state.row.saved = None;
        for Stored { row, bytes, .. } in all {
            state.saved.insert(row.place, bytes);
            state.row.saved.get_or_insert_default().push(row);
        }
    }

    /// Removes the saved memories from a slot. Returns them after the present one, which gets a free place.
    fn take_memories(&mut self, slot: Slot, handover: &Handover) -> Vec<Stored> {
        let saved_rows = self.slot(slot).saved_rows();
        let mut all = Vec::new();
        if let Some(present) = &handover.before.present {
            let mut place = MemoryPlace::FIRST_SAVED;
            while saved_rows.iter().any(|row| row.place == place) {
                place.0 += 1;
            }
            let layout = present.layout.clone();
            let row = SavedRow { place, layout, updated: self.present_update(slot), waiting_from: None };
            all.push(Stored { source: Source::Present, row, bytes: self.memory_with_strikes(slot) });
        }

        let mut saved = core::mem::take(&mut self.policies.slot_mut(slot).saved);
        for (at, row) in saved_rows.into_iter().enumerate() {
            // Memory that is all zeros has only its row.
            let bytes = saved.remove(&row.place).unwrap_or_else(|| Memory::new(0));
            all.push(Stored { source: Source::Saved(at), row, bytes });
        }
        all
    }

    fn start_present_memory(&mut self, slot: Slot, handover: &Handover, all: &[Stored]) {
        let find = |source: Source| all.iter().find(|stored| stored.source == source);
        let taken = handover.taken.as_ref().and_then(|(source, fit)| Some((find(*source)?, fit)));
        let Some((stored, fit)) = taken else {
            let layout = handover.incoming.clone().map(Layout::from);
            let bytes = layout.as_ref().map_or(0, Layout::bytes);
            self.load_memory(slot, &Memory::default(), 0, bytes as usize);
            let earlier_update = Some(LastUpdate::default());
            self.policies.row_mut(slot).present = layout.map(|layout| PresentRow { layout, earlier_update });
            return;
        };

        let waiting = handover.waiting_fields.and_then(|at| find(Source::Saved(at)));
        let layout = waiting.map_or(&fit.layout, |waiting| &waiting.row.layout).clone();
        let stored_bytes = stored.row.layout.bytes() as usize;
        self.load_memory(slot, &stored.bytes, stored_bytes, fit.kept_bytes as usize);

        let state = self.policies.slot_mut(slot);
        state.memory = state.memory.followed_by(waiting.map(|waiting| &waiting.bytes), layout.bytes() as usize);
        state.row.present = Some(PresentRow { layout, earlier_update: Some(stored.row.updated) });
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

    /// Makes memory in the saved form the present one. Its rows have `source_bytes` before the strikes, and are cut or
    /// padded with zeros to `bytes`.
    pub(crate) fn load_memory(&mut self, slot: Slot, source: &Memory, source_bytes: usize, bytes: usize) {
        let mut memory = Memory::new(bytes);
        let mut row = Vec::new();
        let mut all_strikes = Vec::with_capacity(self.members.len());
        for member in self.members.values() {
            let number = member.profile.number;
            row.clear();
            source.read(number, &mut row);

            // Memory that was saved at feature level 0 has no strikes.
            let strikes = match row.get(source_bytes..) {
                Some([low, high]) => u16::from_le_bytes([*low, *high]),
                _ => 0,
            };
            all_strikes.push(strikes);

            row.truncate(source_bytes);
            row.resize(bytes, 0);
            memory.store(number, &row);
        }
        self.policies.slot_mut(slot).memory = memory;
        if slot == Slot::Ban {
            self.members.replace_strikes(all_strikes);
        }
    }
}
