//! The supers of the group.

use crate::{NodeId, State};

impl State {
    /// Whether the cluster has been created.
    pub fn is_created(&self) -> bool {
        !self.group.cluster.id.is_empty()
    }

    /// The super of a group that has only one; `None` for larger groups.
    pub fn only_super(&self) -> Option<NodeId> {
        match self.group.seats.as_slice() {
            [row] => Some(row.holder.node),
            _ => None,
        }
    }
}
