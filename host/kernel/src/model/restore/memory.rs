//! Policy memory in the steps of a recovery.

use core::cmp::Reverse;
use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::report::{Difference, Subject};
use crate::RoundId;
use crate::model::policies::memory::memories::KEPT_MEMORIES;
use crate::model::policies::{LastUpdate, Layout, MemoryPlace, PresentRow, SavedRow, SlotState};

/// The memories of the reward slot, without their bytes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MemoryLayouts {
    /// `None` if the slot is neutral.
    #[n(0)]
    pub present: Option<PresentRow>,
    /// The one that was saved last comes first.
    #[n(1)]
    pub saved: Vec<SavedRow>,
}

impl MemoryLayouts {
    /// The lines of the report for the step.
    pub(crate) fn differences(&self) -> Vec<Difference> {
        let layouts = self.present.iter().map(|row| &row.layout).chain(self.saved.iter().map(|row| &row.layout));
        layouts.filter_map(name_of).map(|name| Difference::applied(Subject::RewardMemory, name, "")).collect()
    }

    /// Removes and returns the oldest saved memories, if the rollbacks that can follow in `slot` need their room.
    pub(crate) fn make_room(&mut self, slot: &SlotState) -> Vec<SavedRow> {
        // The slot had room for those rollbacks with its own memories.
        let room = KEPT_MEMORIES.max(slot.saved_rows().len());
        let mut by_age = self.saved.clone();
        by_age.sort_by_key(|row| Reverse(row.updated.round));

        let surplus: Vec<SavedRow> = by_age.into_iter().skip(room).collect();
        self.saved.retain(|row| !surplus.contains(row));
        surplus
    }

    /// Moves the last updates back to `settled` or before, in the same order. Rounds continue from the backup, so a
    /// saved memory would otherwise look newer than one that the restored cluster updates.
    pub(crate) fn rewind_to(&mut self, settled: RoundId) {
        let present = self.present.iter_mut().filter_map(|row| row.earlier_update.as_mut());
        let updates: Vec<&mut LastUpdate> = present.chain(self.saved.iter_mut().map(|row| &mut row.updated)).collect();
        let rounds: BTreeSet<RoundId> = updates.iter().map(|update| update.round).collect();

        for update in updates {
            let newer = rounds.iter().filter(|round| **round > update.round).count();
            let latest = RoundId(settled.0.saturating_sub(newer as u64));
            update.round = update.round.min(latest);
        }
    }
}

/// The rows of 256 members in one memory. Each block has its own step, so no command grows with the number of members.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MemoryBlock {
    #[n(0)]
    pub place: MemoryPlace,
    /// By the members' numbers in the restored cluster.
    #[n(1)]
    pub block: u32,
    #[cbor(n(2), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
}

/// The name of a memory in the report; `None` if it has no bytes.
pub(crate) fn name_of(layout: &Layout) -> Option<String> {
    let schema = &layout.newest;
    if schema.bytes == 0 {
        return None;
    }
    Some(if schema.name().is_empty() { schema.component.to_string() } else { schema.name().into() })
}
