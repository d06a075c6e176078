//! Finds sealed records by sequence number, author, body and time.
//!
//! Each condition can name the nearest sequence number that it may accept. The search jumps there until all agree, so
//! it reads only the batches with a result.
//!
//! Times need no index, because they grow with the sequence numbers. They fall only where the cluster's time was set
//! back, and the table of time rewinds has those places.

use std::ops::{ControlFlow, RangeInclusive};

use kernel::model::records::SealedBatch;
use kernel::rules::records::filter::RecordFilter;
use kernel::{LogIndex, NodeId};

use super::change::RecordsTransaction;
use super::index::{IndexKind, author_key, digest_prefix};
use super::lookup::sealed;
use super::rows::{self, Head};
use super::view::{ALL, Key, Row, Table, View};
use super::{OpenFiles, Records};
use crate::error::StoreError;
use crate::{Direction, Seek};

/// Maximum number of seals that [`Records::seals_without`] returns.
const MAX_SEALS: usize = 1_000;

/// A sealed batch that was not read.
#[derive(Clone, Debug)]
pub struct PassedBatch {
    /// Log index of its seal.
    pub sealed_at: LogIndex,
    /// Log index of the previous seal.
    pub previous: LogIndex,
    /// The sequence numbers of its records.
    pub sequences: RangeInclusive<u64>,
}

/// Where a record is stored.
#[derive(Clone, Copy)]
struct Place {
    /// Log index of its batch's seal.
    at: LogIndex,
    first_sequence: u64,
    position: u32,
}

impl Place {
    fn sequence(self) -> u64 {
        self.first_sequence.saturating_add(self.position.into())
    }
}

enum Condition {
    /// The record has this key in an index.
    Key(IndexKind, u64),
    /// Its sequence number is in one of these ascending ranges.
    Within(Vec<RangeInclusive<u64>>),
}

impl Records {
    /// Visits the stored records that match, each with its batch and its position there. Begins next to the sequence
    /// number of `seek`, and goes on in its direction until `visit` breaks.
    ///
    /// Author and body find all records only once [`Records::index_more`] has returned `false`.
    pub fn search(
        &self,
        filter: &RecordFilter,
        seek: Seek<u64>,
        visit: &mut dyn FnMut(&SealedBatch, u32) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        let direction = seek.direction();
        let step = |sequence: u64| match direction {
            Direction::Forward => sequence.checked_add(1),
            Direction::Backward => sequence.checked_sub(1),
        };

        self.read_batches(|open| {
            let view = open.view();
            let conditions = conditions(&view, filter)?;
            let mut next = step(*seek.key());
            let mut batch = None::<SealedBatch>;
            'records: while let Some(from) = next
                && let Some(place) = view.nearest_stored(from, direction)?
            {
                for condition in &conditions {
                    next = condition.nearest(open, place, direction)?;
                    if next != Some(place.sequence()) {
                        continue 'records;
                    }
                }

                next = step(place.sequence());
                if batch.as_ref().is_none_or(|batch| batch.log_index != place.at) {
                    batch = sealed(&open.segments, &view, place.at)?;
                }

                let missing = || rows::missing_record(place.at, place.position);
                let batch = batch.as_ref().ok_or_else(missing)?;
                let index = place.position as usize;
                let (record, verdict) = batch.records.get(index).zip(batch.verdicts.get(index)).ok_or_else(missing)?;
                // The indexes have only the first bytes of each key.
                if filter.matches(record, verdict, batch.ordered_ms) && visit(batch, place.position).is_break() {
                    break;
                }
            }
            Ok(())
        })
    }

    /// The next seals after a log index, for as long as their batches have no record of an author. No batch is read.
    /// The list can end earlier, also before its first item.
    pub fn seals_without(&self, author: &NodeId, after: LogIndex) -> Result<Vec<PassedBatch>, StoreError> {
        let condition = Condition::Key(IndexKind::Authors, author_key(author));

        self.read_batches(|open| {
            let view = open.view();
            if view.contains(rows::INDEXED_TO)? {
                return Ok(Vec::new());
            }
            let complete = if self.is_earlier { LogIndex(u64::MAX) } else { view.tally()?.complete };

            let mut seals = Vec::new();
            let mut last = after;
            while seals.len() < MAX_SEALS
                && let Some((at, head)) = view.head_after(last)?.filter(|(at, _)| *at <= complete)
            {
                let first = Place { at, first_sequence: head.first_sequence, position: 0 };
                let nearest = condition.nearest(open, first, Direction::Forward)?;
                if nearest.is_some_and(|sequence| head.sequences().contains(&sequence)) {
                    break;
                }
                seals.push(PassedBatch { sealed_at: at, previous: head.previous, sequences: head.sequences() });
                last = at;
            }

            // A batch that was pruned meanwhile may have lost its entries in the index.
            let pruned = open.view().tally()?.pruned;
            Ok(if seals.first().is_some_and(|batch| batch.sealed_at <= pruned) { Vec::new() } else { seals })
        })
    }
}

fn conditions(view: &View, filter: &RecordFilter) -> Result<Vec<Condition>, StoreError> {
    let mut conditions = Vec::new();
    if filter.from_ms.is_some() || filter.to_ms.is_some() {
        let from_ms = filter.from_ms.unwrap_or(0);
        let to_ms = filter.to_ms.unwrap_or(u64::MAX);
        conditions.push(Condition::Within(view.ordered_between(from_ms, to_ms)?));
    }
    conditions.extend(filter.body.map(|body| Condition::Key(IndexKind::Bodies, digest_prefix(&body))));
    conditions.extend(filter.author.map(|author| Condition::Key(IndexKind::Authors, author_key(&author))));
    Ok(conditions)
}

impl Condition {
    /// The first sequence number that may meet the condition, from this record on.
    fn nearest(&self, open: &OpenFiles, from: Place, direction: Direction) -> Result<Option<u64>, StoreError> {
        let sequence = from.sequence();
        let is_forward = direction == Direction::Forward;
        match self {
            Self::Within(ranges) if is_forward => {
                Ok(ranges.iter().find(|range| *range.end() >= sequence).map(|range| sequence.max(*range.start())))
            }
            Self::Within(ranges) => {
                Ok(ranges.iter().rfind(|range| *range.start() <= sequence).map(|range| sequence.min(*range.end())))
            }
            &Self::Key(kind, key) => {
                let here = (key, from.first_sequence, from.position);
                let range = if is_forward { here..=(key, u64::MAX, u32::MAX) } else { (key, 0, 0)..=here };
                // Memory comes first, and then the newest view, because a checkpoint moves entries to the table.
                let collected = open.index(kind).first(&range, direction);
                let written = open.view().first_entry(kind, range, direction)?;

                let entries = collected.into_iter().chain(written);
                let nearest = if is_forward { entries.min() } else { entries.max() };
                Ok(nearest.map(|(_, first_sequence, position)| first_sequence.saturating_add(position.into())))
            }
        }
    }
}

impl View {
    /// The stored record with this sequence number, or else the next one in a direction.
    fn nearest_stored(&self, sequence: u64, direction: Direction) -> Result<Option<Place>, StoreError> {
        if let Some((key, row)) = self.last_up_to(Table::Sequences, sequence)? {
            let (at, count) = rows::decode_sequence(key.number, &row)?;
            let position = u32::try_from(sequence - key.number).unwrap_or(u32::MAX);
            if position < count || direction == Direction::Backward {
                let position = position.min(count.saturating_sub(1));
                return Ok(Some(Place { at, first_sequence: key.number, position }));
            }
        }

        if direction == Direction::Backward {
            return Ok(None);
        }
        let Some((key, row)) = self.first(Table::Sequences, sequence..=u64::MAX)? else { return Ok(None) };
        Ok(Some(Place { at: rows::decode_sequence(key.number, &row)?.0, first_sequence: key.number, position: 0 }))
    }

    /// The ranges of sequence numbers that were ordered from one time up to, but not including, another.
    fn ordered_between(&self, from_ms: u64, to_ms: u64) -> Result<Vec<RangeInclusive<u64>>, StoreError> {
        let Some((last, row)) = self.last_up_to(Table::Sequences, u64::MAX)? else { return Ok(Vec::new()) };
        let end = last.number.saturating_add(rows::decode_sequence(last.number, &row)?.1.into());
        let rewinds = self.rows(Table::TimeRewinds, ALL, Direction::Forward)?.map(|row| row.map(|(key, _)| key.number));

        let mut ranges = Vec::new();
        let mut start = 0;
        for end in rewinds.chain([Ok(end)]) {
            let end = end?;
            let first = self.first_since(from_ms, start, end)?;
            let after = self.first_since(to_ms, start, end)?;
            if first < after {
                ranges.push(first..=after - 1);
            }
            start = end;
        }
        Ok(ranges)
    }

    /// The first sequence number from `start` on that was ordered at this time or later, or else `end`. No time may
    /// fall before `end`.
    fn first_since(&self, time_ms: u64, mut start: u64, end: u64) -> Result<u64, StoreError> {
        let mut found = end;
        let mut limit = end;
        while start < limit {
            let middle = start.midpoint(limit);
            match self.first(Table::Sequences, middle..=limit - 1)?.map(|row| self.head_of(row)).transpose()? {
                Some(head) if head.ordered_ms < time_ms => start = head.first_sequence.saturating_add(1),
                Some(head) => (found, limit) = (head.first_sequence, middle),
                None => limit = middle,
            }
        }
        Ok(found)
    }

    /// The head of the batch that a row of [`Table::Sequences`] names.
    pub(super) fn head_of(&self, (key, row): (Key, Row)) -> Result<Head, StoreError> {
        let (at, _) = rows::decode_sequence(key.number, &row)?;
        self.required(Table::Heads.key(at.0))
    }
}

impl RecordsTransaction<'_> {
    /// Notes where the time falls between a stored batch and its neighbours.
    pub(super) fn note_rewinds(&mut self, head: &Head) -> Result<(), StoreError> {
        let view = &self.view;
        let before = view.last_up_to(Table::Sequences, head.first_sequence.saturating_sub(1))?;
        let after = view.first(Table::Sequences, head.first_sequence.saturating_add(1)..=u64::MAX)?;
        let before = before.map(|row| view.head_of(row)).transpose()?;
        let after = after.map(|row| view.head_of(row)).transpose()?;

        if before.is_some_and(|before| before.ordered_ms > head.ordered_ms) {
            self.insert(Table::TimeRewinds.key(head.first_sequence), &[]);
        }
        if let Some(after) = after.filter(|after| after.ordered_ms < head.ordered_ms) {
            self.insert(Table::TimeRewinds.key(after.first_sequence), &[]);
        }
        Ok(())
    }
}
