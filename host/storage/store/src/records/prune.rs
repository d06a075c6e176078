//! Deletes the oldest sealed batches, and returns their disk space.
//!
//! A segment is deleted with its last batch. Batches that would keep a mostly unused segment move to the active one:
//! pending ones whenever batches are pruned, because some are never sealed, and sealed ones at a start, or when
//! dropped bodies have left much unused space.

use std::sync::Arc;

use kernel::LogIndex;
use kernel::rules::records::retention::{Edge, Limits};

use super::Records;
use super::change::RecordsTransaction;
use super::index::IndexKind;
use super::rows::{self, End, Head, LastPruned, Location, SealedLocation, Tally};
use super::view::{ALL, Table, View};
use crate::Direction;
use crate::disk::begin;
use crate::disk::space::{DELETIONS_PER_STEP, is_worth_compacting};
use crate::error::{StoreError, disk_error};

/// Maximum number of batches that one call deletes.
const BATCHES: usize = 64;
/// Unused space is returned once it is the size of all records divided by this.
const UNUSED_DIVISOR: u64 = 4;

impl Records {
    /// Deletes the oldest sealed batches, in the order of their seals. Continues while they take more space than
    /// `keep_bytes`, or the oldest was ordered before `older_than_ms` (ms since 1970). The newest batch of the
    /// current incarnation is never deleted. One call deletes a limited number of batches and returns whether more are due. Pruned batches are not
    /// missing: [`Records::complete_to`] never decreases.
    pub fn prune(&self, keep_bytes: Option<u64>, older_than_ms: Option<u64>) -> Result<bool, StoreError> {
        self.prune_at_most(BATCHES, keep_bytes, older_than_ms)
    }

    /// Deletes all batches that [`Records::prune`] would, and compacts the files if a quarter of them is free. Returns
    /// the number of bytes by which they have shrunk.
    pub fn shrink(&mut self, keep_bytes: Option<u64>, older_than_ms: Option<u64>) -> Result<u64, StoreError> {
        let before = self.occupied_bytes()?;
        while self.prune_at_most(DELETIONS_PER_STEP, keep_bytes, older_than_ms)? {}
        if is_worth_compacting(self.occupied_bytes()?, self.read(View::tally)?.bytes) {
            self.begin_segment()?;
            self.empty_sparse_segments()?;
            let compacted = self.compact_index();
            self.store_failure(compacted)?;
        }
        Ok(before.saturating_sub(self.occupied_bytes()?))
    }

    /// The space that the index and the segments take on their disk.
    pub(crate) fn occupied_bytes(&self) -> Result<u64, StoreError> {
        Ok(self.disk.occupied_bytes() + self.files()?.segments.occupied_bytes()?)
    }

    /// The newest pruned batch; `None` if there is none, or if a release before 0.11.0 has pruned it.
    pub fn edge(&self) -> Result<Option<Edge>, StoreError> {
        self.read(|view| view.edge(&view.tally()?))
    }

    /// Accepts the pruned batches again. They then count as missing.
    pub fn forget_pruning(&self) -> Result<(), StoreError> {
        self.change(|change| change.forget_pruning())
    }

    /// Deletes the segments that only a few batches keep, if that frees much space.
    pub fn return_unused_space(&self) -> Result<(), StoreError> {
        if self.has_much_unused_space()? { self.empty_sparse_segments() } else { Ok(()) }
    }

    /// Whether the unused part of the sparse segments pays for a pass over all batches.
    fn has_much_unused_space(&self) -> Result<bool, StoreError> {
        self.read(|view| {
            let mut unused = 0;
            for (number, end) in view.segments()?.into_iter().rev().skip(1) {
                let used = view.value(Table::SegmentUse.key(number))?.unwrap_or(0);
                if is_sparse(end, used) {
                    unused += end.len - used;
                }
            }
            Ok(unused >= (view.tally()?.bytes / UNUSED_DIVISOR).max(self.tuning.segment_bytes / 2))
        })
    }

    /// Moves all batches out of sparse segments, which deletes those. Other writes go between the steps.
    fn empty_sparse_segments(&self) -> Result<(), StoreError> {
        let step_bytes = self.tuning.segment_bytes;
        let mut next = Some(0);
        while let Some(first) = next {
            next = self.change(|change| change.move_sealed(first, step_bytes))?;
        }
        self.change(|change| change.move_pending(step_bytes))
    }

    fn begin_segment(&self) -> Result<(), StoreError> {
        let _writer = self.writer.lock();
        self.store_failure(self.files().and_then(|open| open.begin_segment()))
    }

    fn compact_index(&mut self) -> Result<(), StoreError> {
        let files = self.files.get_mut();
        let open = files.take().and_then(Arc::into_inner).ok_or_else(|| disk_error(redb::Error::PreviousIo))?;

        // Otherwise only new seals delete the entries of pruned batches.
        let transaction = begin(&open.database)?;
        for kind in IndexKind::ALL {
            let pruned = kind.pruned_up_to(&open.view())?;
            let mut entries = transaction.open_table(kind.table())?;
            entries.retain(|(_, batch, _), ()| batch > pruned)?;
        }
        transaction.commit()?;

        *files = Some(Arc::new(open.compact_index()?));
        Ok(())
    }

    fn prune_at_most(
        &self,
        max_batches: usize,
        keep_bytes: Option<u64>,
        older_than_ms: Option<u64>,
    ) -> Result<bool, StoreError> {
        let limits = Limits { bytes: keep_bytes, older_than_ms, ..Limits::default() };
        let (has_more, is_emptied) = self.change(|change| {
            let newest = change.view.last_up_to(Table::Heads, u64::MAX)?.map_or(0, |(key, _)| key.number);
            let mut batches = 0;
            let mut has_more = false;
            while let Some((at, head)) = change.view.head_after(change.tally.pruned)? {
                has_more = !limits.keeps(change.tally.bytes, head.ordered_ms) && (at.0 < newest || self.is_earlier);
                if !has_more || batches >= max_batches {
                    break;
                }
                change.drop_sealed(at, &head)?;
                batches += 1;
            }
            if batches > 0 {
                change.move_pending(self.tuning.segment_bytes)?;
            }

            // Pruned batches do not count as gaps.
            change.tally.complete = change.tally.complete.max(change.tally.pruned);
            change.advance()?;
            let is_emptied = batches > 0 && change.tally.batches == 0;
            Ok((has_more && !is_emptied, is_emptied))
        })?;

        if is_emptied {
            // The active segment is never deleted, and no later write would end it.
            self.begin_segment()?;
        }
        Ok(has_more)
    }
}

/// Whether less than half of a segment is used.
const fn is_sparse(end: End, used: u64) -> bool {
    used < end.len / 2
}

impl View {
    pub(super) fn edge(&self, tally: &Tally) -> Result<Option<Edge>, StoreError> {
        let last: Option<LastPruned> = self.value(rows::LAST_PRUNED)?;
        let Some(last) = last.filter(|last| last.at == tally.pruned) else { return Ok(None) };

        // Dropping refused bodies makes the newer batches a little smaller, which is no reason to download this one.
        let total_bytes = last.edge.total_bytes.max(tally.bytes.saturating_add(last.bytes));
        Ok(Some(Edge { total_bytes, ..last.edge }))
    }
}

impl RecordsTransaction<'_> {
    pub(super) fn forget_pruning(&mut self) -> Result<(), StoreError> {
        let pruned = std::mem::take(&mut self.tally.pruned);
        if pruned == LogIndex(0) {
            return Ok(());
        }

        let deleted: u64 = self.view.value(rows::DELETED_UP_TO)?.unwrap_or(0);
        let (seal, sequence): (u64, u64) = self.view.value(rows::REFILLED_UP_TO)?.unwrap_or((0, 0));
        self.remove(rows::DELETED_UP_TO);
        self.put(rows::REFILLED_UP_TO, &(seal.max(pruned.0), sequence.max(deleted)))
    }

    fn drop_sealed(&mut self, at: LogIndex, head: &Head) -> Result<(), StoreError> {
        let key = Table::SealedLocations.key(at.0);
        let location: SealedLocation = self.view.required(key)?;
        location.parts().try_for_each(|part| self.release(part))?;
        self.remove(key);

        // `Index::advance` deletes its entries later.
        IndexKind::ALL.into_iter().for_each(|kind| self.remove(kind.unindexed_key(at, head.first_sequence)));
        self.uncover(head.sequences())?;
        self.unlist_refused_bodies(at)?;
        self.remove(Table::Heads.key(at.0));
        self.remove(Table::SealedByBatch.key(head.batch));
        self.remove(Table::Sequences.key(head.first_sequence));

        let edge = Edge { total_bytes: self.tally.bytes, ordered_ms: head.ordered_ms };
        self.put(rows::LAST_PRUNED, &LastPruned { at, bytes: head.bytes, edge })?;
        self.tally.pruned = at;
        self.tally.records = self.tally.records.saturating_sub(u64::from(head.count));
        self.tally.batches = self.tally.batches.saturating_sub(1);
        self.tally.bytes = self.tally.bytes.saturating_sub(head.bytes);
        Ok(())
    }

    /// Moves pending batches out of sparse segments, until this change has appended `max_bytes`.
    fn move_pending(&mut self, max_bytes: u64) -> Result<(), StoreError> {
        let rows = self.view.rows(Table::PendingLocations, ALL, Direction::Forward)?;
        for (key, row) in rows.collect::<Result<Vec<_>, _>>()? {
            if self.appended_bytes() >= max_bytes {
                break;
            }

            let old = key.decode(&row)?;
            let new = self.move_if_sparse(old)?;
            if new != old {
                self.put(key, &new)?;
            }
        }
        Ok(())
    }

    /// Moves some sealed batches out of sparse segments, beginning with the log index `first`. Returns the log
    /// index at which to continue.
    fn move_sealed(&mut self, first: u64, max_bytes: u64) -> Result<Option<u64>, StoreError> {
        let rows = self.view.rows(Table::SealedLocations, first..=u64::MAX, Direction::Forward)?;
        let mut next = None;
        for (key, row) in rows.take(DELETIONS_PER_STEP).collect::<Result<Vec<_>, _>>()? {
            let old: SealedLocation = key.decode(&row)?;
            let new = SealedLocation {
                batch: self.move_if_sparse(old.batch)?,
                contents: old.contents.map(|contents| self.move_if_sparse(contents)).transpose()?,
            };
            if new != old {
                self.put(key, &new)?;
            }

            next = key.number.checked_add(1);
            if self.appended_bytes() >= max_bytes {
                break;
            }
        }
        Ok(next)
    }

    /// Moves a batch to the active segment, if its own is less than half used.
    fn move_if_sparse(&mut self, location: Location) -> Result<Location, StoreError> {
        let end: Option<End> = self.view.value(Table::Segments.key(location.segment))?;
        let used: u64 = self.view.value(Table::SegmentUse.key(location.segment))?.unwrap_or(0);
        if location.segment == self.active || end.is_none_or(|end| !is_sparse(end, used)) {
            return Ok(location);
        }
        let bytes = self.read(location)?;
        self.release(location)?;
        self.append(&bytes)
    }
}
