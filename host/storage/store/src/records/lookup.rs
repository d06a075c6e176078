//! Finds sealed batches: by log index, batch, digest and range of sequence numbers.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use kernel::model::records::SealedBatch;
use kernel::{Digest, IdPrefix, LogIndex};

use super::Records;
use super::index::{IndexKind, entry_range};
use super::rows::{self, SealedLocation};
use super::segments::Segments;
use super::view::{ALL, Table, View};
use crate::Direction;
use crate::error::StoreError;

/// Maximum number of items of a list, even if the caller requests more.
const PAGE: usize = 1_000;
/// Maximum number of digests that [`Records::digests_with`] returns.
const MAX_CANDIDATES: usize = 10;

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
    /// Sealed batches after a log index, in the order of their seals, up to [`Records::complete_to`]. Returns at most `max`
    /// batches, and never more than 1,000. Their total stored size is at most `max_bytes`, except if the first batch
    /// alone is larger. Pruned batches, and skipped ones that never arrived, are left out. The batch after them then
    /// names a previous seal that was not returned.
    pub fn after(&self, at: LogIndex, max_bytes: usize, max: usize) -> Result<Vec<SealedBatch>, StoreError> {
        self.read_batches(|open| {
            let view = open.view();
            let complete = if self.is_earlier { LogIndex(u64::MAX) } else { view.tally()?.complete };
            if at >= complete {
                return Ok(Vec::new());
            }

            let rows = view.rows(Table::SealedLocations, at.0 + 1..=complete.0, Direction::Forward)?;
            let seals = rows.map(|row| row.map(|(key, _)| LogIndex(key.number)));
            read_page(&open.segments, &view, seals, (max_bytes, max))
        })
    }

    /// The sealed batches whose first records have these sequence numbers, the highest first. The range must not be
    /// empty. Has the limits of [`Records::after`].
    pub fn newest_within(
        &self,
        sequences: RangeInclusive<u64>,
        max_bytes: usize,
        max: usize,
    ) -> Result<Vec<SealedBatch>, StoreError> {
        self.read_batches(|open| {
            let view = open.view();
            let rows = view.rows(Table::Sequences, sequences, Direction::Backward)?;
            let seals = rows.map(|row| row.and_then(|(key, row)| Ok(rows::decode_sequence(key.number, &row)?.0)));
            read_page(&open.segments, &view, seals, (max_bytes, max))
        })
    }

    /// The sealed batch whose seal has this log index.
    pub fn sealed_at(&self, at: LogIndex) -> Result<Option<SealedBatch>, StoreError> {
        self.read_batches(|open| sealed(&open.segments, &open.view(), at))
    }

    /// Whether the sealed batch with this number is stored.
    pub fn has_batch(&self, batch: u64) -> Result<bool, StoreError> {
        self.read(|view| view.contains(Table::SealedByBatch.key(batch)))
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
        let digests = prefix.digests();
        let mut found = BTreeSet::new();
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
            let mut entries = open.index(IndexKind::Digests).find(&range);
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

    /// When the first stored record was ordered, ms since 1970; `None` if no record is stored.
    pub fn oldest_ms(&self) -> Result<Option<u64>, StoreError> {
        self.read(|view| {
            let first = view.first(Table::Sequences, ALL)?;
            first.map(|row| view.head_of(row).map(|head| head.ordered_ms)).transpose()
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

pub(super) fn sealed(segments: &Segments, view: &View, at: LogIndex) -> Result<Option<SealedBatch>, StoreError> {
    let location: Option<SealedLocation> = view.value(Table::SealedLocations.key(at.0))?;
    location.map(|location| location.read(at, |part| segments.read(part))).transpose()
}

/// Reads the batches with these log indexes, within the limits of [`Records::after`].
fn read_page(
    segments: &Segments,
    view: &View,
    seals: impl Iterator<Item = Result<LogIndex, StoreError>>,
    (max_bytes, max): (usize, usize),
) -> Result<Vec<SealedBatch>, StoreError> {
    let mut batches = Vec::new();
    let mut bytes = 0;
    for at in seals.take(max.clamp(1, PAGE)) {
        let at = at?;
        let location: SealedLocation = view.required(Table::SealedLocations.key(at.0))?;
        bytes += location.bytes();
        if bytes > max_bytes as u64 && !batches.is_empty() {
            break;
        }
        batches.push(location.read(at, |part| segments.read(part))?);
    }
    Ok(batches)
}
