//! Deletes the oldest sealed batches, and returns their disk space.

use std::sync::{Arc, PoisonError};

use kernel::base::id::LogIndex;
use redb::ReadableTable;

use super::rows::{Head, Tally};
use super::{Records, Tables};
use crate::error::{StoreError, disk_error};
use crate::shrink::{DELETIONS_PER_STEP, compact_if_sparse, is_sparse};

/// Maximum number of batches that one call deletes.
const BATCHES: usize = 64;

impl Records {
    /// Deletes the oldest sealed batches, in the order of their seals. Continues while they take more space than
    /// `keep_bytes`, or the oldest was ordered before `older_than_ms` (ms since 1970). The newest batch is never
    /// deleted. One call deletes a limited number of batches and returns whether more are due. Pruned batches are not
    /// missing: [`Records::complete_to`] never decreases.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn prune(&self, keep_bytes: Option<u64>, older_than_ms: Option<u64>) -> Result<bool, StoreError> {
        self.prune_at_most(BATCHES, keep_bytes, older_than_ms)
    }

    /// Deletes all batches that [`Records::prune`] would, and compacts the file if a quarter of it is free. Returns the
    /// number of bytes by which the file has shrunk.
    ///
    /// # Errors
    /// [`StoreError::Damaged`], [`StoreError::DamagedFile`] or [`StoreError::MustReopen`].
    pub fn shrink(&mut self, keep_bytes: Option<u64>, older_than_ms: Option<u64>) -> Result<u64, StoreError> {
        while self.prune_at_most(DELETIONS_PER_STEP, keep_bytes, older_than_ms)? {}
        if !is_sparse(&self.disk, self.tally()?.bytes) {
            return Ok(0);
        }
        // Otherwise only new seals delete the digests of pruned batches.
        self.change(|tables, tally, _| {
            tables.digests.retain(|(_, at, _), ()| at > tally.pruned.0).map_err(disk_error)?;
            Ok((true, ()))
        })?;
        let open = self.open_file.get_mut().unwrap_or_else(PoisonError::into_inner).as_mut().and_then(Arc::get_mut);
        let freed = open.map_or(Ok(0), |open| compact_if_sparse(&mut open.database, &self.disk));
        self.store_failure(freed)
    }

    fn prune_at_most(
        &self,
        max_batches: usize,
        keep_bytes: Option<u64>,
        older_than_ms: Option<u64>,
    ) -> Result<bool, StoreError> {
        self.change(|tables, tally, _| {
            let newest = tables.heads.last().map_err(disk_error)?.map_or(0, |(key, _)| key.value());
            let mut batches = 0;
            while let Some((at, head)) = tables.head_after(LogIndex(0))? {
                let is_expired = keep_bytes.is_some_and(|keep| tally.bytes > keep)
                    || older_than_ms.is_some_and(|limit| head.ordered_ms < limit);
                if at.0 >= newest || !is_expired {
                    break;
                }
                if batches >= max_batches {
                    tables.skip_pruned(tally)?;
                    return Ok((true, true));
                }
                tables.drop_sealed(at, &head, tally)?;
                batches += 1;
            }
            tables.skip_pruned(tally)?;
            Ok((batches > 0, false))
        })
    }
}

impl Tables<'_> {
    /// Advances [`Tally::complete`] past the pruned batches, because they do not count as gaps.
    fn skip_pruned(&self, tally: &mut Tally) -> Result<(), StoreError> {
        tally.complete = tally.complete.max(tally.pruned);
        self.advance(tally)
    }

    fn drop_sealed(&mut self, at: LogIndex, head: &Head, tally: &mut Tally) -> Result<(), StoreError> {
        // `Tables::advance_index` deletes the rows of its digests later.
        self.unindexed.remove(at.0).map_err(disk_error)?;
        self.sealed.remove(at.0).map_err(disk_error)?;
        self.heads.remove(at.0).map_err(disk_error)?;
        self.sealed_by_batch.remove(head.batch).map_err(disk_error)?;
        self.sequences.remove(head.first_sequence).map_err(disk_error)?;
        tally.pruned = at;
        tally.records = tally.records.saturating_sub(u64::from(head.count));
        tally.batches = tally.batches.saturating_sub(1);
        tally.bytes = tally.bytes.saturating_sub(head.bytes);
        Ok(())
    }
}
