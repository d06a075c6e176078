//! Finds the members of an owner key, so that ordering a batch needs no pass over all members.
//!
//! The index follows the profiles that commands write. So the rules that add, remove or hand over members need not know it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::base::shared::Shared;
use crate::{Effects, NodeId, RowWrite, State};

/// Derived from the members' profiles.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OwnerIndex {
    /// The owner of each member that has one.
    owners: Shared<BTreeMap<NodeId, NodeId>>,
    /// Pairs of an owner and a member.
    pairs: Shared<BTreeSet<(NodeId, NodeId)>>,
}

impl OwnerIndex {
    pub(super) fn members_of(&self, owner: NodeId) -> impl Iterator<Item = &NodeId> {
        self.pairs.range((owner, NodeId([0; 32]))..=(owner, NodeId([u8::MAX; 32]))).map(|(_, node)| node)
    }

    /// Follows a row. If the row hands a member from one owner to another, returns both.
    pub(crate) fn update(&mut self, row: &RowWrite) -> Option<(NodeId, NodeId)> {
        let RowWrite::Profile(node, profile) = row else { return None };
        let new = profile.as_ref().and_then(|profile| Some(profile.owner.as_ref()?.key.as_ref()?.key));
        let old = self.owners.get(node).copied();
        if old == new {
            return None;
        }

        if let Some(old) = old {
            self.owners.remove(node);
            self.pairs.remove(&(old, *node));
        }
        if let Some(new) = new {
            self.owners.insert(*node, new);
            self.pairs.insert((new, *node));
        }
        old.zip(new)
    }
}

impl State {
    /// Updates the index after a command, and passes the counts of former owners to the new ones.
    pub(crate) fn follow_owners(&mut self, fx: &mut Effects) {
        let handovers: Vec<_> = fx.writes.iter().filter_map(|row| self.owner_index.update(row)).collect();
        for (old, new) in handovers {
            self.inherit_usage(old, new, fx);
        }
    }
}
