//! A replica's log: the last snapshot, and entries on the disk and in memory.

use std::collections::VecDeque;
use std::sync::Arc;

use super::{Config, Entry, Payload, Snapshot};

/// The last snapshot, the entries after it, and some entries before it. A power failure loses the entries that are not
/// on the disk.
#[derive(Clone, Debug)]
pub struct Log {
    /// The last snapshot.
    pub snapshot: Arc<Snapshot>,
    /// Index and term of the entry before the first stored one. This index is never higher than the snapshot's.
    start: (u64, u64),
    entries: VecDeque<Entry>,
    /// Index of the last entry on the disk.
    durable: u64,
}

impl Log {
    /// An empty log after a snapshot.
    pub fn after(snapshot: Arc<Snapshot>) -> Self {
        let start = (snapshot.index, snapshot.term);
        Self { durable: start.0, start, snapshot, entries: VecDeque::new() }
    }

    /// Index of the last entry.
    pub fn last(&self) -> u64 {
        self.start.0 + self.entries.len() as u64
    }

    /// Number of stored entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether no entries are stored.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Index of the last entry on the disk.
    pub const fn durable(&self) -> u64 {
        self.durable
    }

    /// The entry at an index, if it is stored.
    pub fn get(&self, index: u64) -> Option<&Entry> {
        let at = index.checked_sub(self.start.0 + 1)?;
        self.entries.get(at as usize)
    }

    /// The term of a stored entry, or of the one before the first stored entry.
    pub fn term(&self, index: u64) -> Option<u64> {
        if index == self.start.0 {
            return Some(self.start.1);
        }
        self.get(index).map(|entry| entry.term)
    }

    /// Appends an entry in memory and returns its index.
    pub fn push(&mut self, entry: Entry) -> u64 {
        self.entries.push_back(entry);
        self.last()
    }

    /// Removes the entries after an index.
    pub fn truncate(&mut self, index: u64) {
        self.entries.truncate(index.saturating_sub(self.start.0) as usize);
        self.durable = self.durable.min(self.last());
    }

    /// Marks entries up to an index as written to the disk, if the entry at this index still has this term. Returns
    /// false if nothing has changed.
    pub fn synced(&mut self, index: u64, term: u64) -> bool {
        let is_new = self.term(index) == Some(term) && index > self.durable;
        if is_new {
            self.durable = index;
        }
        is_new
    }

    /// Removes entries that are not on the disk, as a power failure does.
    pub fn drop_unsynced(&mut self) {
        self.truncate(self.durable);
    }

    /// Stores a snapshot, and removes the entries that it includes, except for the last `keep`.
    pub fn compact(&mut self, snapshot: Arc<Snapshot>, keep: u64) {
        let until = snapshot.index.saturating_sub(keep);
        while self.start.0 < until {
            let Some(entry) = self.entries.pop_front() else { break };
            self.start = (self.start.0 + 1, entry.term);
        }
        self.snapshot = snapshot;
    }

    /// The last membership in the log, and the index of its entry.
    pub fn config(&self) -> (u64, Config) {
        for (at, entry) in self.entries.iter().enumerate().rev() {
            if let Payload::Config(config) = &*entry.payload {
                return (self.start.0 + 1 + at as u64, config.clone());
            }
        }
        self.snapshot.config.clone()
    }
}
