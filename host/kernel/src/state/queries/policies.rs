//! The active policy of a slot.

use crate::model::policies::{Layout, PolicyRow, Slot, SlotState};
use crate::{Digest, State};

impl State {
    pub fn slot(&self, slot: Slot) -> &SlotState {
        self.policies.slot(slot)
    }

    /// The policy that decides the round after the last settled one.
    pub fn active(&self, slot: Slot) -> Option<(Digest, &PolicyRow)> {
        let digest = self.slot(slot).row.active?;
        self.policies.get(&digest).map(|row| (digest, row))
    }

    /// The layout of the bytes that the slot's policy keeps for each member; `None` if the slot has no policy.
    pub(crate) fn present_layout(&self, slot: Slot) -> Option<Layout> {
        match &self.slot(slot).row.present {
            Some(present) => Some(present.layout.clone()),
            None => self.active(slot).map(|(_, row)| row.schema().into()),
        }
    }
}
