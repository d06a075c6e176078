//! The index of the records at one instant: the tables of the last checkpoint, and the rows that have changed since.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use kernel::LogIndex;
use minicbor::{Decode, Encode};
use redb::{Database, ReadOnlyTable, ReadableDatabase as _, ReadableTable as _, WriteTransaction};

use super::index::{IndexEntry, IndexKind, PerIndex};
use super::rows::{self, End, Head, Tally};
use crate::Direction;
use crate::disk::encoding::{decode, hex};
use crate::disk::tables;
use crate::error::{StoreError, disk_error};

/// A table whose rows change with each batch. The numbers are stored in frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum Table {
    #[n(0)]
    Meta,
    #[n(1)]
    Heads,
    #[n(2)]
    SealedByBatch,
    #[n(3)]
    Sequences,
    #[n(4)]
    ExpiringRoots,
    #[n(5)]
    Unindexed,
    #[n(6)]
    SealedLocations,
    #[n(7)]
    PendingLocations,
    #[n(8)]
    Segments,
    #[n(9)]
    SegmentUse,
    #[n(11)]
    UnindexedAuthors,
    #[n(12)]
    UnindexedBodies,
    #[n(13)]
    StoredRanges,
    #[n(14)]
    TimeRewinds,
    #[n(15)]
    RefusedBodies,
    #[n(10)]
    Signed,
}

/// The tables whose keys are numbers, in the order of [`Table`], with their names in errors.
const NUMBERED: [(tables::U64Table, &str); Table::Signed as usize] = [
    (tables::RECORDS_META, "records meta"),
    (tables::SEALED_HEADS, "sealed heads"),
    (tables::SEALED_BY_BATCH, "sealed of"),
    (tables::SEQUENCES, "sequences"),
    (tables::EXPIRING_ROOTS, "spent"),
    (tables::UNINDEXED, "not indexed"),
    (tables::SEALED_LOCATIONS, "sealed locations"),
    (tables::PENDING_LOCATIONS, "pending locations"),
    (tables::SEGMENTS, "segments"),
    (tables::SEGMENT_USE, "segment use"),
    (tables::UNINDEXED_AUTHORS, "authors not indexed"),
    (tables::UNINDEXED_BODIES, "body digests not indexed"),
    (tables::STORED_RANGES, "stored ranges"),
    (tables::TIME_REWINDS, "time rewinds"),
    (tables::REFUSED_BODIES, "refused bodies"),
];

pub(super) const ALL: RangeInclusive<u64> = 0..=u64::MAX;

impl Table {
    pub(crate) const fn key(self, number: u64) -> Key {
        Key { table: self, number, attempt: 0 }
    }

    pub(super) fn name(self) -> &'static str {
        NUMBERED.get(self as usize).map_or("signed", |(_, name)| name)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct Key {
    #[n(0)]
    pub(crate) table: Table,
    #[n(1)]
    pub(crate) number: u64,
    /// 0, except in [`Table::Signed`].
    #[n(2)]
    pub(crate) attempt: u32,
}

impl Key {
    pub(super) fn decode<T: for<'b> Decode<'b, ()>>(self, row: &[u8]) -> Result<T, StoreError> {
        decode(self.table.name(), self.number, row)
    }

    fn signed_bytes(self) -> [u8; 12] {
        rows::signed_key(self.number, self.attempt)
    }
}

pub(super) type Row = Arc<[u8]>;
type KeyedRow = Result<(Key, Row), StoreError>;

/// A write changes a clone, which replaces the readers' view once the write is durable.
#[derive(Clone)]
pub(crate) struct View {
    checkpoint: Arc<Checkpoint>,
    /// `None`: the row is deleted.
    changed: BTreeMap<Key, Option<Row>>,
}

struct Checkpoint {
    numbered: Vec<ReadOnlyTable<u64, &'static [u8]>>,
    signed: ReadOnlyTable<&'static [u8], &'static [u8]>,
    indexes: PerIndex<ReadOnlyTable<IndexEntry, ()>>,
}

impl View {
    /// Creates the missing tables, so that readers never miss one.
    pub(super) fn create_tables(transaction: &WriteTransaction) -> Result<(), StoreError> {
        for (table, _) in NUMBERED {
            transaction.open_table(table)?;
        }
        transaction.open_table(tables::SIGNED)?;
        for kind in IndexKind::ALL {
            transaction.open_table(kind.table())?;
        }
        Ok(())
    }

    /// The view of the last commit. The database cannot be compacted while a view exists.
    pub(super) fn load(database: &Database) -> Result<Self, StoreError> {
        let reader = database.begin_read()?;
        let numbered = NUMBERED.iter().map(|(table, _)| reader.open_table(*table).map_err(disk_error));
        let checkpoint = Checkpoint {
            numbered: numbered.collect::<Result<_, _>>()?,
            signed: reader.open_table(tables::SIGNED)?,
            indexes: PerIndex::create(|kind| reader.open_table(kind.table()).map_err(disk_error))?,
        };
        Ok(Self { checkpoint: Arc::new(checkpoint), changed: BTreeMap::new() })
    }

    /// Writes the changed rows to their tables.
    pub(super) fn store(&self, transaction: &WriteTransaction) -> Result<(), StoreError> {
        let numbered = NUMBERED.iter().map(|(table, _)| transaction.open_table(*table).map_err(disk_error));
        let mut numbered = numbered.collect::<Result<Vec<_>, _>>()?;
        let mut signed = transaction.open_table(tables::SIGNED)?;

        for (key, row) in &self.changed {
            let written = match (numbered.get_mut(key.table as usize), row.as_deref()) {
                (Some(table), Some(row)) => table.insert(key.number, row).map(drop),
                (Some(table), None) => table.remove(key.number).map(drop),
                (None, Some(row)) => signed.insert(key.signed_bytes().as_slice(), row).map(drop),
                (None, None) => signed.remove(key.signed_bytes().as_slice()).map(drop),
            };
            written?;
        }
        Ok(())
    }

    /// Sets a row, or deletes it.
    pub(super) fn set(&mut self, key: Key, row: Option<&[u8]>) {
        self.changed.insert(key, row.map(Row::from));
    }

    pub(super) fn get(&self, key: Key) -> Result<Option<Row>, StoreError> {
        if let Some(row) = self.changed.get(&key) {
            return Ok(row.clone());
        }
        let row = match self.checkpoint.numbered.get(key.table as usize) {
            Some(table) => table.get(key.number),
            None => self.checkpoint.signed.get(key.signed_bytes().as_slice()),
        };
        Ok(row?.map(|row| row.value().into()))
    }

    pub(super) fn contains(&self, key: Key) -> Result<bool, StoreError> {
        Ok(self.get(key)?.is_some())
    }

    /// A decoded row.
    pub(super) fn value<T: for<'b> Decode<'b, ()>>(&self, key: Key) -> Result<Option<T>, StoreError> {
        self.get(key)?.map(|row| key.decode(&row)).transpose()
    }

    /// A decoded row that must exist.
    pub(super) fn required<T: for<'b> Decode<'b, ()>>(&self, key: Key) -> Result<T, StoreError> {
        self.value(key)?.ok_or_else(|| rows::missing(key))
    }

    /// The rows with these numbers. The range must not be empty.
    pub(crate) fn rows(
        &self,
        table: Table,
        numbers: RangeInclusive<u64>,
        direction: Direction,
    ) -> Result<impl Iterator<Item = KeyedRow>, StoreError> {
        let first = table.key(*numbers.start());
        let last = Key { attempt: u32::MAX, ..table.key(*numbers.end()) };
        let mut stored = direction.order(self.stored_rows(first, last)?).peekable();
        let mut changed = direction.order(self.changed.range(first..=last)).peekable();

        Ok(std::iter::from_fn(move || {
            loop {
                let order = match (stored.peek(), changed.peek()) {
                    (None, None) => return None,
                    (Some(Ok((old, _))), Some(&(new, _))) if direction == Direction::Backward => new.cmp(old),
                    (Some(Ok((old, _))), Some(&(new, _))) => old.cmp(new),
                    (Some(_), _) => Ordering::Less,
                    (None, Some(_)) => Ordering::Greater,
                };

                match order {
                    Ordering::Less => return stored.next(),
                    Ordering::Equal => drop(stored.next()),
                    Ordering::Greater => {}
                }
                if let Some((key, Some(row))) = changed.next() {
                    return Some(Ok((*key, Arc::clone(row))));
                }
            }
        }))
    }

    fn stored_rows(
        &self,
        first: Key,
        last: Key,
    ) -> Result<Box<dyn DoubleEndedIterator<Item = KeyedRow> + '_>, StoreError> {
        let table = first.table;
        if let Some(stored) = self.checkpoint.numbered.get(table as usize) {
            return Ok(Box::new(stored.range(first.number..=last.number)?.map(move |row| {
                let (key, row) = row?;
                Ok((table.key(key.value()), Row::from(row.value())))
            })));
        }

        let first = first.signed_bytes();
        let last = last.signed_bytes();
        let stored = self.checkpoint.signed.range(first.as_slice()..=last.as_slice())?;
        Ok(Box::new(stored.map(move |row| {
            let (key, row) = row?;
            let wrong = || StoreError::damaged(table.name(), hex(key.value()), "its key has the wrong length");
            let (number, attempt) = rows::decode_pair(key.value()).ok_or_else(wrong)?;
            Ok((Key { table, number, attempt }, Row::from(row.value())))
        })))
    }

    /// The first of the rows with these numbers.
    pub(super) fn first(&self, table: Table, numbers: RangeInclusive<u64>) -> Result<Option<(Key, Row)>, StoreError> {
        self.rows(table, numbers, Direction::Forward)?.next().transpose()
    }

    /// The last row whose number is at most `number`.
    pub(super) fn last_up_to(&self, table: Table, number: u64) -> Result<Option<(Key, Row)>, StoreError> {
        self.rows(table, 0..=number, Direction::Backward)?.next().transpose()
    }

    /// The written entries of digests in a range. They change only at a checkpoint.
    pub(super) fn digests(&self, range: RangeInclusive<IndexEntry>) -> Result<Vec<IndexEntry>, StoreError> {
        let rows = self.checkpoint.indexes.get(IndexKind::Digests).range(range)?;
        rows.map(|row| Ok(row?.0.value())).collect()
    }

    /// The first written entry of an index in a range, from one of its ends.
    pub(super) fn first_entry(
        &self,
        kind: IndexKind,
        range: RangeInclusive<IndexEntry>,
        direction: Direction,
    ) -> Result<Option<IndexEntry>, StoreError> {
        let rows = self.checkpoint.indexes.get(kind).range(range)?;
        direction.order(rows).next().map(|row| Ok(row?.0.value())).transpose()
    }

    pub(super) fn tally(&self) -> Result<Tally, StoreError> {
        self.required(rows::TALLY)
    }

    /// The first seal after a log index.
    pub(super) fn head_after(&self, at: LogIndex) -> Result<Option<(LogIndex, Head)>, StoreError> {
        let Some(first) = at.0.checked_add(1) else {
            return Ok(None);
        };
        let row = self.first(Table::Heads, first..=u64::MAX)?;
        row.map(|(key, row)| Ok((LogIndex(key.number), key.decode(&row)?))).transpose()
    }

    /// The segments, each with its end at the last checkpoint. The last one is the active segment.
    pub(super) fn segments(&self) -> Result<BTreeMap<u64, End>, StoreError> {
        let rows = self.rows(Table::Segments, ALL, Direction::Forward)?;
        rows.map(|row| row.and_then(|(key, row)| Ok((key.number, key.decode(&row)?)))).collect()
    }
}
