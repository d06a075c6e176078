//! The stored descriptions of a slot's present and saved memories.

use minicbor::{Decode, Encode};

use super::Memory;
use super::layout::Layout;
use crate::RoundId;
use crate::model::policies::SlotState;

/// Most memories that stay saved after an activation, beside the strikes of a replaced policy that stores nothing else.
pub const KEPT_MEMORIES: usize = 3;

/// Where the bytes of a memory are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub struct MemoryPlace(#[n(0)] pub u8);

impl MemoryPlace {
    pub const PRESENT: Self = Self(0);

    /// Below feature level 13, a slot has only this place for saved memory.
    pub const FIRST_SAVED: Self = Self(1);
}

/// The last round in which a policy decided with a memory. A round with a fault updates nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct LastUpdate {
    /// 0 if there was none, or if an earlier release saved the memory.
    #[n(0)]
    pub round: RoundId,
    /// When the round was settled, ms since 1970; `None` if that is not known.
    #[n(1)]
    pub time_ms: Option<u64>,
}

/// What a slot's row stores about the present memory.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PresentRow {
    #[n(0)]
    pub layout: Layout,
    /// `None` once the active policy has decided a round, so that further rounds need not write the row.
    #[n(1)]
    pub earlier_update: Option<LastUpdate>,
}

/// What a slot's row stores about a saved memory.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SavedRow {
    #[n(0)]
    pub place: MemoryPlace,
    #[n(1)]
    pub layout: Layout,
    #[n(2)]
    pub updated: LastUpdate,
    /// See [`SavedMemory::waiting_from`](crate::rules::policies::memory::memories::SavedMemory::waiting_from).
    #[n(3)]
    pub waiting_from: Option<u32>,
}

impl SlotState {
    pub fn memory_at(&self, place: MemoryPlace) -> Option<&Memory> {
        if place == MemoryPlace::PRESENT { Some(&self.memory) } else { self.saved.get(&place) }
    }

    /// The rows of the saved memories, in the order of [`Memories::saved`](crate::rules::policies::memory::memories::Memories::saved). Memory that is all zeros is left out, unless it
    /// [matters](Layout::keeps_zeros).
    pub(crate) fn saved_rows(&self) -> Vec<SavedRow> {
        let has_bytes = |row: &SavedRow| self.saved.contains_key(&row.place);
        let only_saved = self.row.only_saved.clone().map(SavedRow::from).filter(has_bytes);
        let rows = self.row.saved.iter().flatten().filter(|row| has_bytes(row) || row.layout.keeps_zeros());
        rows.cloned().chain(only_saved).collect()
    }

    /// A state that is loaded from rows has only the saved memories with blocks.
    pub(crate) fn drop_empty_memories(&mut self) {
        self.saved.retain(|_, memory| !memory.blocks.is_empty());
    }
}
