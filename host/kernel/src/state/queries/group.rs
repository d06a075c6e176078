//! The supers of the group.

use crate::{NodeId, State};

impl State {
    /// The super of a group that has only one; `None` for larger groups.
    pub fn only_super(&self) -> Option<NodeId> {
        match self.meta.seats.as_slice() {
            [row] => Some(row.holder.node),
            _ => None,
        }
    }
}
