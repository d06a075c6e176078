//! Deletes the oldest sealed batches, and returns their disk space.
//!
//! A segment is deleted with its last batch. Batches that would keep a mostly unused segment move to the active one:
//! pending ones whenever batches are pruned, because some are never sealed, and sealed ones at a start.

use std::sync::Arc;

use kernel::LogIndex;

use super::change::Change;
use super::rows::{self, End, Head, Location, SealedLocation};
use super::view::{ALL, Table, View};
use super::{OpenFiles, Records};
use crate::Direction;
use crate::commit::begin;
use crate::error::{StoreError, disk_error};
use crate::shrink::{DELETIONS_PER_STEP, is_worth_compacting};
use crate::tables::DIGESTS;

/// Maximum number of batches that one call deletes.
const BATCHES: usize = 64;

impl Records {
    /// Deletes the oldest sealed batches, in the order of their seals. Continues while they take more space than
    /// `keep_bytes`, or the oldest was ordered before `older_than_ms` (ms since 1970). The newest batch is never
    /// deleted. One call deletes a limited number of batches and returns whether more are due. Pruned batches are not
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
            let compacted = self.compact();
            self.store_failure(compacted)?;
        }
        Ok(before.saturating_sub(self.occupied_bytes()?))
    }

    /// The space that the index and the segments take on their disk.
    pub(crate) fn occupied_bytes(&self) -> Result<u64, StoreError> {
        Ok(self.disk.occupied_bytes() + self.files()?.segments.occupied_bytes()?)
    }

    fn compact(&mut self) -> Result<(), StoreError> {
        let files = self.files.get_mut();
        let open = files.take().and_then(Arc::into_inner).ok_or_else(|| disk_error(redb::Error::PreviousIo))?;
        compact_segments(&open)?;
        // Otherwise only new seals delete the digests of pruned batches.
        let (pruned, transaction) = (open.view().tally()?.pruned, begin(&open.database)?);
        let mut digests = transaction.open_table(DIGESTS).map_err(disk_error)?;
        digests.retain(|(_, at, _), ()| at > pruned.0).map_err(disk_error)?;
        drop(digests);
        transaction.commit().map_err(disk_error)?;
        *files = Some(Arc::new(open.compact_index()?));
        Ok(())
    }

    fn prune_at_most(
        &self,
        max_batches: usize,
        keep_bytes: Option<u64>,
        older_than_ms: Option<u64>,
    ) -> Result<bool, StoreError> {
        self.change(|change| {
            let newest = change.view.last_up_to(Table::Heads, u64::MAX)?.map_or(0, |(key, _)| key.number);
            let (mut batches, mut has_more) = (0, false);
            while let Some((at, head)) = change.view.head_after(change.tally.pruned)? {
                let is_expired = keep_bytes.is_some_and(|keep| change.tally.bytes > keep)
                    || older_than_ms.is_some_and(|limit| head.ordered_ms < limit);
                has_more = at.0 < newest && is_expired;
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
            Ok(has_more)
        })
    }
}

/// Moves all batches out of sparse segments, which deletes those.
fn compact_segments(open: &OpenFiles) -> Result<(), StoreError> {
    let (step_bytes, mut next) = (open.tuning.segment_bytes, Some(0));
    open.begin_segment()?;
    while let Some(first) = next {
        next = open.change(|change| change.move_sealed(first, step_bytes))?.1;
    }
    open.change(|change| change.move_pending(step_bytes)).map(drop)
}

impl Change<'_> {
    fn drop_sealed(&mut self, at: LogIndex, head: &Head) -> Result<(), StoreError> {
        let key = Table::SealedLocations.key(at.0);
        let location: SealedLocation = self.view.value(key)?.ok_or_else(|| rows::missing(key))?;
        [location.batch].into_iter().chain(location.contents).try_for_each(|part| self.release(part))?;
        self.remove(key);
        // `Index::advance` deletes the rows of its digests later.
        self.remove(Table::Unindexed.key(at.0));
        self.remove(Table::Heads.key(at.0));
        self.remove(Table::SealedByBatch.key(head.batch));
        self.remove(Table::Sequences.key(head.first_sequence));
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
        if location.segment == self.active || end.is_none_or(|end| used >= end.len / 2) {
            return Ok(location);
        }
        let bytes = self.read(location)?;
        self.release(location)?;
        self.append(&bytes)
    }
}
