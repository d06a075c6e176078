//! The part of the log that is in memory: its bounds, and its latest entries.
//!
//! Invariants: entries from `first_cached` on are read from memory only; earlier ones are on disk. An entry that is not
//! on disk yet is never dropped from memory.

use std::collections::VecDeque;
use std::io;

use store::{LogHead, LogPosition, Vote};

use crate::types::{RaftEntry, place};

/// Maximum number of entries in memory, besides those that are not on disk yet. Replicas that are almost up to date get
/// their entries from there, without a read of the disk.
const CACHED_ENTRIES: usize = 4_096;
/// Maximum size of these entries, bytes.
const CACHED_BYTES: usize = 32 << 20;

/// The bounds of the log, and its latest entries.
#[derive(Debug)]
pub(super) struct Tail {
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogPosition>,
    pub(super) purged: Option<LogPosition>,
    pub(super) last: Option<LogPosition>,
    /// Increases when entries are removed. A read of the file that was in progress is then repeated.
    pub(super) removals: u64,
    /// Index of the first entry in the log.
    first: u64,
    /// Index of the first entry in memory.
    first_cached: u64,
    /// Entries before this index are on the disk.
    flushed_end: u64,
    /// The entries in memory, each with its size in bytes.
    entries: VecDeque<(RaftEntry, usize)>,
    /// Size of the entries in memory, bytes.
    bytes: usize,
    /// Size of each entry in the log, in memory or not, bytes.
    sizes: VecDeque<u32>,
    /// The sum of `sizes`.
    total_bytes: u64,
}

/// The part of a range that is in memory, and which indexes are in the file.
#[derive(Debug)]
pub(super) struct FoundEntries {
    /// [`Tail::removals`] at that moment.
    pub(super) removals: u64,
    /// The first index to read from the file, and the index after the last one.
    pub(super) in_file: (u64, u64),
    pub(super) in_memory: Vec<RaftEntry>,
}

fn next_index(place: Option<LogPosition>) -> u64 {
    place.map_or(0, |place| place.index.saturating_add(1))
}

impl Tail {
    pub(super) fn new(head: &LogHead) -> Self {
        let end = next_index(head.last);
        Self {
            vote: head.vote,
            committed: head.committed,
            purged: head.purged,
            last: head.last,
            removals: 0,
            first: head.first.unwrap_or(end),
            first_cached: end,
            flushed_end: end,
            entries: VecDeque::new(),
            bytes: 0,
            sizes: head.sizes.clone().into(),
            total_bytes: head.sizes.iter().map(|size| u64::from(*size)).sum(),
        }
    }

    /// The term of this replica's vote and, if it leads in that term, its last index on disk. Otherwise the index is 0,
    /// because a follower's entries can still be truncated.
    pub(super) fn durable_position(&self, own_id: Option<u64>) -> LogPosition {
        let vote = self.vote.unwrap_or_default();
        let leads = vote.committed && Some(vote.replica) == own_id;
        LogPosition { term: vote.term, index: if leads { self.flushed_end.saturating_sub(1) } else { 0 } }
    }

    /// Size of all entries in the log, bytes.
    pub(super) const fn total_bytes(&self) -> u64 {
        self.total_bytes
    }

    /// Size of `count` entries from an index on, bytes.
    pub(super) fn bytes_from(&self, first: u64, count: usize) -> u64 {
        let skip = usize::try_from(first.saturating_sub(self.first)).unwrap_or(usize::MAX);
        self.sizes.iter().skip(skip).take(count).map(|size| u64::from(*size)).sum()
    }

    /// Index of the last entry to purge so that the rest has at most `bytes` bytes; `None` if nothing has to be purged.
    pub(super) fn last_to_purge(&self, bytes: u64) -> Option<u64> {
        let mut excess = self.total_bytes.checked_sub(bytes).filter(|over| *over > 0)?;
        let to_purge = self.sizes.iter().take_while(|size| {
            let is_purged = excess > 0;
            excess = excess.saturating_sub(u64::from(**size));
            is_purged
        });
        (self.first + to_purge.count() as u64).checked_sub(1)
    }

    /// Appends an entry with its size in bytes.
    pub(super) fn push(&mut self, entry: RaftEntry, bytes: usize) -> io::Result<()> {
        let at = place(&entry.log_id);
        if self.last.is_some() && at.index != next_index(self.last) {
            let message = format!("entry {} would leave a gap in the log, which ends at {:?}", at.index, self.last);
            return Err(io::Error::other(message));
        }

        if self.last.is_none() {
            (self.first, self.first_cached, self.flushed_end) = (at.index, at.index, at.index);
        }
        self.last = Some(at);
        self.entries.push_back((entry, bytes));
        self.bytes += bytes;

        let size = u32::try_from(bytes).unwrap_or(u32::MAX);
        self.sizes.push_back(size);
        self.total_bytes += u64::from(size);
        Ok(())
    }

    /// Records that entries up to this one are on disk, if the log still has it.
    pub(super) fn mark_flushed(&mut self, to: LogPosition) {
        let is_current = self.entry(to.index).is_some_and(|(entry, _)| place(&entry.log_id) == to);
        if is_current {
            self.flushed_end = self.flushed_end.max(to.index.saturating_add(1));
        }
        while (self.entries.len() > CACHED_ENTRIES || self.bytes > CACHED_BYTES) && self.first_cached < self.flushed_end
        {
            self.pop();
        }
    }

    fn entry(&self, index: u64) -> Option<&(RaftEntry, usize)> {
        self.entries.get(usize::try_from(index.checked_sub(self.first_cached)?).ok()?)
    }

    fn pop(&mut self) {
        if let Some((_, bytes)) = self.entries.pop_front() {
            self.bytes -= bytes;
            self.first_cached += 1;
        }
    }

    /// Whether nothing has to be written for this entry: it is on disk, or it was removed from the log.
    pub(super) fn is_flushed(&self, at: LogPosition) -> bool {
        at.index < self.flushed_end || self.entry(at.index).is_none_or(|(entry, _)| place(&entry.log_id) != at)
    }

    /// The committed entries after an index that are in memory, at most `max`. Stops after the entry with which they
    /// reach `max_bytes`.
    pub(super) fn committed_after(&self, index: u64, max: usize, max_bytes: usize) -> Vec<RaftEntry> {
        let first = index.saturating_add(1);
        let end = next_index(self.committed).min(first.saturating_add(max as u64));
        if first < self.first_cached {
            return Vec::new();
        }
        self.find(first, end, max_bytes).in_memory
    }

    /// Whether truncating after `last` would remove an entry before the index `end`.
    pub(super) fn would_remove_before(&self, last: Option<LogPosition>, end: u64) -> bool {
        next_index(last).max(self.first) < end.min(next_index(self.last))
    }

    /// Removes all entries after this one.
    pub(super) fn truncate(&mut self, last: Option<LogPosition>) {
        let end = next_index(last);
        if end >= next_index(self.last) {
            return;
        }

        while self.entries.len() as u64 > end.saturating_sub(self.first_cached) {
            if let Some((_, bytes)) = self.entries.pop_back() {
                self.bytes -= bytes;
            }
        }
        while self.sizes.len() as u64 > end.saturating_sub(self.first) {
            self.total_bytes -= u64::from(self.sizes.pop_back().unwrap_or(0));
        }

        self.first_cached = self.first_cached.min(end);
        self.flushed_end = self.flushed_end.min(end);
        self.last = last.or(self.purged);
        self.removals += 1;
    }

    /// Removes all entries up to this one.
    pub(super) fn purge(&mut self, to: LogPosition) {
        let end = to.index.saturating_add(1);
        while self.first_cached < end && !self.entries.is_empty() {
            self.pop();
        }
        while self.first < end {
            let Some(size) = self.sizes.pop_front() else { break };
            self.total_bytes -= u64::from(size);
            self.first += 1;
        }

        self.first_cached = self.first_cached.max(end);
        self.flushed_end = self.flushed_end.max(end);
        self.first = end;
        self.purged = Some(to);
        if self.last.is_none_or(|last| last.index <= to.index) {
            self.last = Some(to);
        }
        self.removals += 1;
    }

    /// Finds existing entries from `first` up to but not including `end`. The entries from memory
    /// end with the one that reaches `max_bytes`.
    pub(super) fn find(&self, first: u64, end: u64, max_bytes: usize) -> FoundEntries {
        let end = end.min(next_index(self.last));
        let first = first.max(self.first).min(end);
        let middle = self.first_cached.clamp(first, end);

        let mut bytes = 0;
        let skip = usize::try_from(middle.saturating_sub(self.first_cached)).unwrap_or(usize::MAX);
        let wanted = usize::try_from(end.saturating_sub(middle)).unwrap_or(usize::MAX);
        let entries = self.entries.iter().skip(skip).take(wanted);
        let in_memory = entries.take_while(|(_, size)| {
            let fits = bytes < max_bytes;
            bytes += size;
            fits
        });
        let in_memory = in_memory.map(|(entry, _)| entry.clone()).collect();
        FoundEntries { removals: self.removals, in_file: (first, middle), in_memory }
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;
    use crate::types::raft_place;

    const fn at(index: u64) -> LogPosition {
        LogPosition { term: 1, index }
    }

    fn entry(index: u64) -> RaftEntry {
        RaftEntry { log_id: raft_place(at(index)), payload: EntryPayload::Blank }
    }

    fn tail(first: u64, sizes: &[u32]) -> Tail {
        let last = (first + sizes.len() as u64).checked_sub(1).map(at);
        let purged = first.checked_sub(1).map(at);
        Tail::new(&LogHead { purged, last, first: Some(first), sizes: sizes.to_vec(), ..LogHead::default() })
    }

    #[test]
    fn the_size_is_the_sum_of_the_remaining_entries() {
        let mut tail = tail(5, &[10, 20, 30]);
        assert_eq!(tail.total_bytes(), 60);
        for (bytes, last) in [(60, None), (59, Some(5)), (50, Some(5)), (49, Some(6)), (30, Some(6)), (0, Some(7))] {
            assert_eq!(tail.last_to_purge(bytes), last, "{bytes}");
        }

        tail.push(entry(8), 40).unwrap();
        assert_eq!(tail.total_bytes(), 100);
        tail.purge(at(5));
        assert_eq!((tail.total_bytes(), tail.last_to_purge(70)), (90, Some(6)));
        tail.truncate(Some(at(6)));
        assert_eq!((tail.total_bytes(), tail.last_to_purge(0)), (20, Some(6)));

        // An installed snapshot can end far after the last entry of the log.
        tail.purge(at(90));
        assert_eq!((tail.total_bytes(), tail.last_to_purge(0)), (0, None));
        tail.push(entry(91), 7).unwrap();
        assert_eq!((tail.total_bytes(), tail.last_to_purge(0)), (7, Some(91)));
        tail.truncate(None);
        assert_eq!(tail.total_bytes(), 0);
    }
}
