//! A running replica of the real Raft, with its store.

use std::collections::BTreeMap;
use std::sync::Arc;

use kernel::model::points::PayoutRow;
use kernel::{Command, LogIndex, NodeId, State};
use raft::Group;
use store::{Store, StoreError};

use crate::raft::Id;

/// A real replica.
#[derive(Debug)]
pub(crate) struct Replica {
    key: NodeId,
    store: Arc<Store>,
    /// `None` until the replica is open.
    group: Option<Group>,
}

impl Replica {
    pub(super) const fn new(key: NodeId, store: Arc<Store>) -> Self {
        Self { key, store, group: None }
    }

    pub(super) fn store(&self) -> &Store {
        &self.store
    }

    pub(super) fn opened(&mut self, group: Group) {
        self.group = Some(group);
    }

    pub(super) const fn group(&self) -> Option<&Group> {
        self.group.as_ref()
    }

    pub(super) fn into_group(self) -> Option<Group> {
        self.group
    }

    /// Its term; 0 until the replica is open.
    pub(crate) fn term(&self) -> u64 {
        self.group.as_ref().map_or(0, |group| group.leadership().borrow().term.0)
    }

    pub(crate) fn leads(&self) -> bool {
        self.leader() == Some(self.key)
    }

    fn leader(&self) -> Option<NodeId> {
        self.group.as_ref().and_then(|group| group.leadership().borrow().leader)
    }

    /// The time that it would write into a command.
    pub(crate) fn now_ms(&self) -> Option<u64> {
        self.group.as_ref().map(Group::now_ms)
    }

    /// The leader, if known.
    pub(crate) fn leader_of(&self, by_key: &BTreeMap<NodeId, Id>) -> Option<Id> {
        by_key.get(&self.leader()?).copied()
    }

    pub(crate) fn votes(&self) -> bool {
        self.group.as_ref().is_some_and(Group::is_voter)
    }

    /// The applied command at an index; `None` if the entry is not a command.
    pub(super) fn entry(&self, index: u64) -> Result<Option<Command>, StoreError> {
        self.store.entry(LogIndex(index))
    }

    /// All stored rows of a payout.
    pub(crate) fn payout_rows(&self, number: u32) -> Result<Vec<PayoutRow>, StoreError> {
        self.store.all_payout_rows(number)
    }

    /// The applied index on its disk.
    pub(super) fn applied(&self) -> Result<u64, StoreError> {
        Ok(self.store.last_applied()?.applied.map_or(0, |place| place.index))
    }

    /// Reads its state in memory; `None` until the replica is open.
    pub(super) fn read<T>(&self, f: impl FnOnce(&State) -> T) -> Option<T> {
        self.group.as_ref().map(|group| group.read(f))
    }
}
