//! Finds sealed batches: by log index, batch, digest and sequence number.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use kernel::records::sealed_batch::SealedBatch;
use kernel::{Digest, IdPrefix, LogIndex};

use super::Records;
use super::index::entry_range;
use super::rows::{self, Head, SealedLocation};
use super::segments::Segments;
use super::view::{ALL, Table, View};
use crate::Direction;
use crate::error::StoreError;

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
    /// The space that they take on the disk with their indexes, in bytes.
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
    pub fn after(&self, at: LogIndex, max_bytes: usize, max: usize) -> Result<Vec<SealedBatch>, StoreError> {
        self.read_batches(|open| {
            let view = open.view();
            let complete = view.tally()?.complete;
            let (mut batches, mut bytes) = (Vec::new(), 0);
            if at >= complete {
                return Ok(batches);
            }
            let locations = view.rows(Table::SealedLocations, at.0 + 1..=complete.0, Direction::Forward)?;
            for row in locations.take(max.clamp(1, PAGE)) {
                let (key, row) = row?;
                let location: SealedLocation = key.decode(&row)?;
                bytes += location.bytes();
                if bytes > max_bytes as u64 && !batches.is_empty() {
                    break;
                }
                batches.push(read_sealed(&open.segments, LogIndex(key.number), location)?);
            }
            Ok(batches)
        })
    }

    /// The sealed batch whose seal has this log index.
    pub fn sealed_at(&self, at: LogIndex) -> Result<Option<SealedBatch>, StoreError> {
        self.read_batches(|open| sealed(&open.segments, &open.view(), at))
    }

    /// The sealed batch with this number.
    pub fn by_batch(&self, batch: u64) -> Result<Option<SealedBatch>, StoreError> {
        self.read_batches(|open| {
            let view = open.view();
            let Some(row) = view.get(Table::SealedByBatch.key(batch))? else {
                return Ok(None);
            };
            sealed(&open.segments, &view, rows::decode_log_index(batch, &row)?)
        })
    }

    /// The sealed batch of a record, and the record's position in it. If several batches have the record, returns the
    /// latest: supers delete the digests of expired records, so the same record may be accepted again.
    pub fn by_digest(&self, digest: &Digest) -> Result<Option<(SealedBatch, u32)>, StoreError> {
        self.latest_between(digest, digest, |found| found == *digest)
    }

    /// The digests of stored records that begin with these digits, at most 10.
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
        self.read_batches(|open| {
            // Search the memory first and the table second. Entries that leave the memory in between are then found in
            // the table.
            let mut entries = open.index.find(&range);
            let view = open.view();
            entries.extend(view.digests(range)?);
            entries.sort_unstable_by_key(|(_, at, position)| Reverse((*at, *position)));
            for (_, at, position) in entries {
                let Some(batch) = sealed(&open.segments, &view, LogIndex(at))? else {
                    continue;
                };
                let record =
                    batch.records.get(position as usize).ok_or_else(|| rows::missing_record(LogIndex(at), position))?;
                if is_wanted(record.digest()) {
                    return Ok(Some((batch, position)));
                }
            }
            Ok(None)
        })
    }

    /// Positions of the sealed records after a sequence number, ascending. Returns at most `limit`, and never more than
    /// 1,000. Records of batches that are not stored are left out.
    pub fn by_sequence(&self, after: u64, limit: usize) -> Result<Vec<SequencePosition>, StoreError> {
        let limit = limit.clamp(1, PAGE);
        let mut positions = Vec::new();
        let Some(next) = after.checked_add(1) else {
            return Ok(positions);
        };
        self.read(|view| {
            // The first record may be in the middle of its batch.
            let first = view.last_up_to(Table::Sequences, next)?.map_or(next, |(key, _)| key.number);
            for row in view.rows(Table::Sequences, first..=u64::MAX, Direction::Forward)? {
                let (key, row) = row?;
                let (at, count) = rows::decode_sequence(key.number, &row)?;
                let skipped = u32::try_from(next.saturating_sub(key.number)).unwrap_or(u32::MAX);
                let wanted = (skipped..count).take(limit - positions.len());
                positions.extend(wanted.map(|position| SequencePosition::in_batch(key.number, at, position)));
                if positions.len() == limit {
                    break;
                }
            }
            Ok(positions)
        })
    }

    /// Positions of the last sealed records before a sequence number, ascending. Has the same limits as
    /// [`Records::by_sequence`].
    pub fn before_sequence(&self, before: u64, limit: usize) -> Result<Vec<SequencePosition>, StoreError> {
        let limit = limit.clamp(1, PAGE);
        let mut positions = Vec::new();
        let Some(last) = before.checked_sub(1) else {
            return Ok(positions);
        };
        self.read(|view| {
            for row in view.rows(Table::Sequences, 0..=last, Direction::Backward)? {
                let (key, row) = row?;
                let (at, count) = rows::decode_sequence(key.number, &row)?;
                // The position may be in the middle of this batch.
                let end = u32::try_from(before.saturating_sub(key.number)).unwrap_or(u32::MAX).min(count);
                let wanted = (0..end).rev().take(limit - positions.len());
                positions.extend(wanted.map(|position| SequencePosition::in_batch(key.number, at, position)));
                if positions.len() == limit {
                    break;
                }
            }
            positions.reverse();
            Ok(positions)
        })
    }

    /// When the first stored record was ordered, ms since 1970; `None` if no record is stored.
    pub fn oldest_ms(&self) -> Result<Option<u64>, StoreError> {
        self.read(|view| {
            let Some((key, row)) = view.first(Table::Sequences, ALL)? else {
                return Ok(None);
            };
            let (at, _) = rows::decode_sequence(key.number, &row)?;
            Ok(view.value::<Head>(Table::Heads.key(at.0))?.map(|head| head.ordered_ms))
        })
    }

    /// Totals of the stored records.
    pub fn totals(&self) -> Result<RecordTotals, StoreError> {
        self.read(|view| {
            let tally = view.tally()?;
            let mut last_sequence = None;
            if let Some((key, row)) = view.last_up_to(Table::Sequences, u64::MAX)? {
                let (_, count) = rows::decode_sequence(key.number, &row)?;
                last_sequence = Some(key.number.saturating_add(u64::from(count).saturating_sub(1)));
            }
            Ok(RecordTotals {
                records: tally.records,
                batches: tally.batches,
                bytes: tally.bytes,
                first_sequence: view.first(Table::Sequences, ALL)?.map(|(key, _)| key.number),
                last_sequence,
                pruned_to: tally.pruned,
                complete_to: tally.complete,
            })
        })
    }
}

impl SequencePosition {
    fn in_batch(first_sequence: u64, at: LogIndex, position: u32) -> Self {
        Self { sequence: first_sequence.saturating_add(u64::from(position)), at, position }
    }
}

fn sealed(segments: &Segments, view: &View, at: LogIndex) -> Result<Option<SealedBatch>, StoreError> {
    view.value(Table::SealedLocations.key(at.0))?.map(|location| read_sealed(segments, at, location)).transpose()
}

fn read_sealed(segments: &Segments, at: LogIndex, location: SealedLocation) -> Result<SealedBatch, StoreError> {
    let mut batch = rows::decode_sealed(at, &segments.read(location.batch)?)?;
    if let Some(contents) = location.contents {
        let contents = rows::decode_contents(batch.number(), &segments.read(contents)?)?;
        batch.records = contents.records.into_iter().map(|submitted| submitted.record).collect();
    }
    Ok(batch)
}
