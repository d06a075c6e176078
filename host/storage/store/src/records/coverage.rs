//! Tracks which sealed records are stored, as ranges of sequence numbers.
//!
//! A record has two positions. Its *sequence number* is signed, so nodes compare these numbers to find what they lack.
//! Its *seal* is the log entry that made its batch final, and the store keeps batches by that log index. The two orders
//! can differ, because a batch can be sealed before an earlier one.

use std::ops::RangeInclusive;

use kernel::LogIndex;
use kernel::base::limits::{OPEN_BATCHES, RECORD_RANGES};
use kernel::model::records::RecordSet;
use kernel::rules::records::copies::Holdings;

use super::change::RecordsTransaction;
use super::view::{ALL, Table};
use super::{Records, rows};
use crate::Direction;
use crate::error::StoreError;

impl Records {
    /// The records that are stored, and those that were deleted. Beyond [`RECORD_RANGES`], the oldest ranges are left out.
    pub fn holdings(&self) -> Result<Holdings, StoreError> {
        self.read(|view| {
            let mut stored = RecordSet::default();
            for row in view.rows(Table::StoredRanges, ALL, Direction::Backward)?.take(RECORD_RANGES) {
                let (key, row) = row?;
                stored.insert(self.genesis, key.number..=key.decode(&row)?);
            }

            let deleted = RecordSet::of(self.genesis, 1..=view.value(rows::DELETED_UP_TO)?.unwrap_or(0));
            let deleted = deleted.without(&stored);

            // The records of validator sets that an admin has withdrawn stay on the disk, but count as no copies.
            let sets = view.withdrawn_sets()?;
            let withdrawn = sets.records().intersection(&stored);
            let stored = stored.without(&withdrawn);
            let withdrawn = if sets.is_complete() { Some(withdrawn) } else { None };
            Ok(Holdings { stored, deleted, as_of: view.tally()?.complete, withdrawn })
        })
    }

    /// Log index of the seal of the last stored record before a sequence number; 0 = none.
    pub fn seal_before_sequence(&self, sequence: u64) -> Result<LogIndex, StoreError> {
        self.read(|view| match view.last_up_to(Table::Sequences, sequence.saturating_sub(1))? {
            Some((key, row)) => Ok(rows::decode_sequence(key.number, &row)?.0),
            None => Ok(LogIndex(0)),
        })
    }

    /// Looks at the stored records from this sequence number on. Returns the log index of their earliest seal and their
    /// lowest number; `None` if there are none.
    pub fn first_seal_from(&self, sequence: u64) -> Result<Option<(LogIndex, u64)>, StoreError> {
        self.read(|view| {
            let from = view.last_up_to(Table::Sequences, sequence)?.map_or(sequence, |(key, _)| key.number);
            let mut found = None;
            // Validators sign only the oldest unsealed batches, so the earliest seal is among these first rows.
            for row in view.rows(Table::Sequences, from..=u64::MAX, Direction::Forward)?.take(OPEN_BATCHES + 1) {
                let (key, row) = row?;
                let (seal, count) = rows::decode_sequence(key.number, &row)?;
                if key.number.saturating_add(count.into()) > sequence {
                    let (earliest, _) = found.get_or_insert((seal, key.number.max(sequence)));
                    *earliest = seal.min(*earliest);
                }
            }
            Ok(found)
        })
    }

    /// Log index of the last stored seal before this one; 0 = none.
    pub fn seal_before(&self, at: LogIndex) -> Result<LogIndex, StoreError> {
        let row = self.read(|view| view.last_up_to(Table::Heads, at.0.saturating_sub(1)))?;
        Ok(LogIndex(row.map_or(0, |(key, _)| key.number)))
    }

    /// Log index of the newest stored seal; 0 = none.
    pub fn newest_seal(&self) -> Result<LogIndex, StoreError> {
        self.seal_before(LogIndex(u64::MAX))
    }
}

impl RecordsTransaction<'_> {
    /// Adds the numbers of a stored batch, and joins them with adjacent ranges. A repeated call changes nothing.
    pub(super) fn cover(&mut self, sequences: RangeInclusive<u64>) -> Result<(), StoreError> {
        let (mut first, mut last) = sequences.into_inner();
        while let Some(range) = self.take_range(first.saturating_sub(1)..=last.saturating_add(1))? {
            first = first.min(*range.start());
            last = last.max(*range.end());
        }
        self.put(Table::StoredRanges.key(first), &last)
    }

    /// Notes that a batch is deleted by the node's limits, or is not stored because of them.
    pub(super) fn uncover(&mut self, sequences: RangeInclusive<u64>) -> Result<(), StoreError> {
        let first = *sequences.start();
        let last = *sequences.end();
        if let Some(range) = self.take_range(sequences)? {
            if *range.start() < first {
                self.put(Table::StoredRanges.key(*range.start()), &(first - 1))?;
            }
            if *range.end() > last {
                self.put(Table::StoredRanges.key(last + 1), range.end())?;
            }
        }

        if self.view.value(rows::DELETED_UP_TO)?.unwrap_or(0) < last {
            self.put(rows::DELETED_UP_TO, &last)?;
        }
        Ok(())
    }

    /// Removes and returns the last stored range that has one of these sequence numbers.
    fn take_range(&mut self, sequences: RangeInclusive<u64>) -> Result<Option<RangeInclusive<u64>>, StoreError> {
        let Some((key, row)) = self.view.last_up_to(Table::StoredRanges, *sequences.end())? else { return Ok(None) };
        let last: u64 = key.decode(&row)?;
        if last < *sequences.start() {
            return Ok(None);
        }
        self.remove(key);
        Ok(Some(key.number..=last))
    }
}
