//! Finds sealed batches: by log index, batch, digest and sequence number.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use kernel::base::id::{Digest, IdPrefix, LogIndex};
use kernel::records::sealed_batch::SealedBatch;
use redb::{ReadTransaction, ReadableDatabase, ReadableTable};

use super::index::entry_range;
use super::{Records, rows};
use crate::error::{StoreError, disk_error};
use crate::tables::{DIGESTS, RECORDS_META, SEALED, SEALED_BY_BATCH, SEALED_HEADS, SEQUENCES};

/// Maximum number of items of a list, even if the caller requests more.
const PAGE: usize = 1_000;
/// Maximum number of digests that [`Records::digests_with`] returns.
const MAX_CANDIDATES: usize = 10;

/// The batch and position in which the record with a sequence number is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SequencePosition {
    /// The sequence number.
    pub sequence: u64,
    /// Log index of its batch's seal.
    pub at: LogIndex,
    /// Its position in the batch, from 0.
    pub position: u32,
}

/// Totals of the stored records.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct RecordTotals {
    /// Number of records in sealed batches.
    pub records: u64,
    /// Number of sealed batches.
    pub batches: u64,
    /// The space that they take in the file with their indexes, in bytes.
    pub bytes: u64,
    /// The lowest sequence number of a sealed record.
    pub first_sequence: Option<u64>,
    /// The highest sequence number of a sealed record.
    pub last_sequence: Option<u64>,
    /// Log index of the latest seal that was pruned; 0 = none.
    pub pruned_to: LogIndex,
    /// As [`Records::complete_to`].
    pub complete_to: LogIndex,
}

impl Records {
    /// Sealed batches after a log index, in the order of their seals, up to the first gap. Returns at most `max`
    /// batches, and never more than 1,000. Their total stored size is at most `max_bytes`, except if the first batch
    /// alone is larger. Pruned batches, and skipped ones that never arrived, are left out. The batch after them then
    /// names a previous seal that was not returned.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn after(&self, at: LogIndex, max_bytes: usize, max: usize) -> Result<Vec<SealedBatch>, StoreError> {
        let reader = self.open_file()?.database.begin_read().map_err(disk_error)?;
        let complete = rows::tally(&reader.open_table(RECORDS_META).map_err(disk_error)?)?.complete;
        let (mut batches, mut bytes) = (Vec::new(), 0_usize);
        if at >= complete {
            return Ok(batches);
        }
        let table = reader.open_table(SEALED).map_err(disk_error)?;
        for row in table.range(at.0 + 1..=complete.0).map_err(disk_error)?.take(max.clamp(1, PAGE)) {
            let (key, row) = row.map_err(disk_error)?;
            bytes = bytes.saturating_add(row.value().len());
            if bytes > max_bytes && !batches.is_empty() {
                break;
            }
            batches.push(rows::decode_sealed(LogIndex(key.value()), row.value())?);
        }
        Ok(batches)
    }

    /// The sealed batch whose seal has this log index.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn sealed_at(&self, at: LogIndex) -> Result<Option<SealedBatch>, StoreError> {
        sealed(&self.open_file()?.database.begin_read().map_err(disk_error)?, at)
    }

    /// The sealed batch with this number.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn by_batch(&self, batch: u64) -> Result<Option<SealedBatch>, StoreError> {
        let reader = self.open_file()?.database.begin_read().map_err(disk_error)?;
        let row = reader.open_table(SEALED_BY_BATCH).map_err(disk_error)?.get(batch).map_err(disk_error)?;
        let Some(row) = row else { return Ok(None) };
        sealed(&reader, rows::decode_log_index(batch, row.value())?)
    }

    /// The sealed batch of a record, and the record's position in it. If several batches have the record, returns the
    /// latest: supers delete the digests of expired records, so the same record may be accepted again.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn by_digest(&self, digest: &Digest) -> Result<Option<(SealedBatch, u32)>, StoreError> {
        self.latest_between(digest, digest, |found| found == *digest)
    }

    /// The digests of stored records that begin with these digits, at most 10.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn digests_with(&self, prefix: &IdPrefix) -> Result<BTreeSet<Digest>, StoreError> {
        let (digests, mut found) = (prefix.digests(), BTreeSet::new());
        self.latest_between(digests.start(), digests.end(), |digest| {
            if digests.contains(&digest) {
                found.insert(digest);
            }
            found.len() == MAX_CANDIDATES
        })?;
        Ok(found)
    }

    /// The latest record between two digests that `is_wanted` accepts.
    fn latest_between(
        &self,
        first: &Digest,
        last: &Digest,
        mut is_wanted: impl FnMut(Digest) -> bool,
    ) -> Result<Option<(SealedBatch, u32)>, StoreError> {
        let range = entry_range(first, last);
        // Search the memory first and the table second. Entries that leave the memory in between are then found in the
        // table.
        let open = self.open_file()?;
        let mut entries = open.index.find(&range);
        let reader = open.database.begin_read().map_err(disk_error)?;
        for row in reader.open_table(DIGESTS).map_err(disk_error)?.range(range).map_err(disk_error)? {
            entries.push(row.map_err(disk_error)?.0.value());
        }
        entries.sort_unstable_by_key(|(_, at, position)| Reverse((*at, *position)));
        for (_, at, position) in entries {
            let Some(batch) = sealed(&reader, LogIndex(at))? else { continue };
            let record =
                batch.records.get(position as usize).ok_or_else(|| rows::missing_record(LogIndex(at), position))?;
            if is_wanted(record.digest()) {
                return Ok(Some((batch, position)));
            }
        }
        Ok(None)
    }

    /// Positions of the sealed records after a sequence number, ascending. Returns at most `limit`, and never more than
    /// 1,000. Records of batches that are not stored are left out.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn by_sequence(&self, after: u64, limit: usize) -> Result<Vec<SequencePosition>, StoreError> {
        let limit = limit.clamp(1, PAGE);
        let table =
            self.open_file()?.database.begin_read().map_err(disk_error)?.open_table(SEQUENCES).map_err(disk_error)?;
        let mut positions = Vec::new();
        let Some(next) = after.checked_add(1) else { return Ok(positions) };
        // The first record may be in the middle of its batch.
        let first = table.range(..=next).map_err(disk_error)?.next_back();
        let first = first.transpose().map_err(disk_error)?.map_or(next, |(key, _)| key.value());
        for row in table.range(first..).map_err(disk_error)? {
            let (key, row) = row.map_err(disk_error)?;
            let (at, count) = rows::decode_sequence(key.value(), row.value())?;
            let skipped = u32::try_from(next.saturating_sub(key.value())).unwrap_or(u32::MAX);
            for position in skipped..count {
                if positions.len() == limit {
                    return Ok(positions);
                }
                positions.push(SequencePosition {
                    sequence: key.value().saturating_add(u64::from(position)),
                    at,
                    position,
                });
            }
        }
        Ok(positions)
    }

    /// Positions of the last sealed records before a sequence number, ascending. Has the same limits as
    /// [`Records::by_sequence`].
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn before_sequence(&self, before: u64, limit: usize) -> Result<Vec<SequencePosition>, StoreError> {
        let limit = limit.clamp(1, PAGE);
        let table =
            self.open_file()?.database.begin_read().map_err(disk_error)?.open_table(SEQUENCES).map_err(disk_error)?;
        let mut positions = Vec::new();
        for row in table.range(..before).map_err(disk_error)?.rev() {
            let (key, row) = row.map_err(disk_error)?;
            let (at, count) = rows::decode_sequence(key.value(), row.value())?;
            // The position may be in the middle of this batch.
            let end = u32::try_from(before.saturating_sub(key.value())).unwrap_or(u32::MAX).min(count);
            let wanted = (0..end).rev().take(limit - positions.len());
            positions.extend(wanted.map(|position| SequencePosition {
                sequence: key.value().saturating_add(u64::from(position)),
                at,
                position,
            }));
            if positions.len() == limit {
                break;
            }
        }
        positions.reverse();
        Ok(positions)
    }

    /// When the first stored record was ordered, ms since 1970; `None` if no record is stored.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn oldest_ms(&self) -> Result<Option<u64>, StoreError> {
        let reader = self.open_file()?.database.begin_read().map_err(disk_error)?;
        let sequences = reader.open_table(SEQUENCES).map_err(disk_error)?;
        let Some((key, row)) = sequences.first().map_err(disk_error)? else { return Ok(None) };
        let (at, _) = rows::decode_sequence(key.value(), row.value())?;
        let heads = reader.open_table(SEALED_HEADS).map_err(disk_error)?;
        let head = heads.get(at.0).map_err(disk_error)?;
        head.map(|row| rows::decode_head(at.0, row.value()).map(|head| head.ordered_ms)).transpose()
    }

    /// Totals of the stored records.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn totals(&self) -> Result<RecordTotals, StoreError> {
        let reader = self.open_file()?.database.begin_read().map_err(disk_error)?;
        let tally = rows::tally(&reader.open_table(RECORDS_META).map_err(disk_error)?)?;
        let table = reader.open_table(SEQUENCES).map_err(disk_error)?;
        let mut last_sequence = None;
        if let Some((key, row)) = table.last().map_err(disk_error)? {
            let (_, count) = rows::decode_sequence(key.value(), row.value())?;
            last_sequence = Some(key.value().saturating_add(u64::from(count).saturating_sub(1)));
        }
        Ok(RecordTotals {
            records: tally.records,
            batches: tally.batches,
            bytes: tally.bytes,
            first_sequence: table.first().map_err(disk_error)?.map(|(key, _)| key.value()),
            last_sequence,
            pruned_to: tally.pruned,
            complete_to: tally.complete,
        })
    }
}

fn sealed(reader: &ReadTransaction, at: LogIndex) -> Result<Option<SealedBatch>, StoreError> {
    let row = reader.open_table(SEALED).map_err(disk_error)?.get(at.0).map_err(disk_error)?;
    row.map(|row| rows::decode_sealed(at, row.value())).transpose()
}
