//! x

use crate::model::policies::Slot;
use crate::{Effects, State};

impl State {
    /// Ends the hold of the ban slot. The caller stores the slot's row.
    pub(crate) fn end_hold(&mut self, effects: &mut Effects) {
        self.slot_mut(Slot::Ban).row.has_held_moves = false;
        for member in self.members.values_mut().filter(|member| member.hot.is_held) {
            member.hot.is_held = false;
            effects.store_hot(member.profile.number);
        }
    }
}
