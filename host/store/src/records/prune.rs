//! Deletes the oldest sealed batches.

use kernel::base::id::LogIndex;
use redb::ReadableTable;

use super::rows::{Head, Tally};
use super::{Records, Tables};
use crate::error::{StoreError, disk_error};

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
        self.change(|tables, tally, _| {
            let newest = tables.heads.last().map_err(disk_error)?.map_or(0, |(key, _)| key.value());
            let mut batches = 0;
            while let Some((at, head)) = tables.head_after(LogIndex(0))? {
                let is_expired = keep_bytes.is_some_and(|keep| tally.bytes > keep)
                    || older_than_ms.is_some_and(|limit| head.ordered_ms < limit);
                if at.0 >= newest || !is_expired {
                    break;
                }
                if batches >= BATCHES {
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
