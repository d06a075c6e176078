//! The indexes of sealed records: by digest, by author and by body.
//!
//! Keys are random. If each were written on arrival, each would rewrite a different page, which is many times the size
//! of a record. Entries are therefore collected in memory and written in sorted order, some at every checkpoint, so
//! that one page gets many of them. Until then, the index's table of unindexed batches has their keys, so that a
//! restart can load them.
//!
//! Invariant: every stored sealed record is found, either in memory or in the index's table.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use kernel::model::records::SealedBatch;
use kernel::{Digest, LogIndex, NodeId};
use parking_lot::Mutex;
use redb::{ReadTransaction, ReadableTable, WriteTransaction};

use super::rows;
use super::view::{ALL, Key, Table, View};
use crate::Direction;
use crate::disk::tables::{self, IndexTable};
use crate::error::StoreError;

/// Number of records whose entries are collected before they are written. While they are written, half as many more are
/// collected. All of them take about 5 MB for each index. In a table of up to ten million rows, each page gets several of them.
pub(crate) const BUFFER_RECORDS: usize = 65_536;
/// Number of collected entries that are written to the table for each record that is sealed. It is more than one, so
/// that a buffer is written before the next one is full.
const WRITES_PER_RECORD: usize = 2;
/// Number of rows of the table that are checked for each record that is sealed, to delete those of pruned batches.
const CHECKS_PER_RECORD: usize = 16;
/// Number of batches that a checkpoint may remove from the unindexed ones, in addition to two for each new batch.
const MAX_FINISHED: usize = 64;
/// A checkpoint is due after a buffer's records divided by this, because its time grows with their number.
const CHECKPOINT_DIVISOR: usize = 8;

/// The key of a record that an index leaves out.
const NO_KEY: u64 = 0;

/// The first eight bytes of a key, a number of the record's batch, and the record's position in the batch. Two keys may
/// have the same first bytes, so a lookup compares whole keys.
pub(crate) type IndexEntry = (u64, u64, u32);

const LAST: IndexEntry = (u64::MAX, u64::MAX, u32::MAX);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IndexKind {
    /// A batch's number in its entries is the log index of its seal.
    Digests,
    /// Here and for bodies, it is the first sequence number, so that the entries of one key are in the order of a list.
    Authors,
    Bodies,
}

impl IndexKind {
    pub(super) const ALL: [Self; 3] = [Self::Digests, Self::Authors, Self::Bodies];

    pub(super) const fn table(self) -> IndexTable {
        match self {
            Self::Digests => tables::DIGESTS,
            Self::Authors => tables::AUTHORS,
            Self::Bodies => tables::BODIES,
        }
    }

    const fn unindexed(self) -> (Table, tables::U64Table) {
        match self {
            Self::Digests => (Table::Unindexed, tables::UNINDEXED),
            Self::Authors => (Table::UnindexedAuthors, tables::UNINDEXED_AUTHORS),
            Self::Bodies => (Table::UnindexedBodies, tables::UNINDEXED_BODIES),
        }
    }

    /// The index whose unindexed batches a table has.
    pub(super) fn of_unindexed(table: Table) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.unindexed().0 == table)
    }

    /// Where the [row](Self::row) of a batch waits for its entries to be written.
    pub(super) fn unindexed_key(self, at: LogIndex, first_sequence: u64) -> Key {
        self.unindexed().0.key(if self == Self::Digests { at.0 } else { first_sequence })
    }

    /// The keys of a batch's records, in order.
    pub(crate) fn row(self, batch: &SealedBatch) -> Vec<u8> {
        let keys = batch.records.iter().zip(&batch.verdicts).map(|(record, verdict)| match self {
            Self::Digests => digest_prefix(&record.digest()),
            Self::Authors => author_key(&record.author()),
            Self::Bodies => record.body_digest(verdict).as_ref().map_or(NO_KEY, digest_prefix),
        });
        keys.flat_map(u64::to_be_bytes).collect()
    }

    /// Batches with a number up to this one may have been pruned and stored again.
    fn refilled_up_to(self, reader: &ReadTransaction) -> Result<u64, StoreError> {
        let meta = reader.open_table(tables::RECORDS_META)?;
        let Some(row) = meta.get(rows::REFILLED_UP_TO.number)? else { return Ok(0) };
        let (seal, sequence): (u64, u64) = rows::REFILLED_UP_TO.decode(row.value())?;
        Ok(if self == Self::Digests { seal } else { sequence })
    }

    /// No stored batch has a number up to this one.
    pub(super) fn pruned_up_to(self, view: &View) -> Result<u64, StoreError> {
        let pruned = view.tally()?.pruned.0;
        if self == Self::Digests || pruned == 0 {
            return Ok(pruned);
        }
        Ok(view.first(Table::Sequences, ALL)?.map_or(u64::MAX, |(first, _)| first.number.saturating_sub(1)))
    }
}

/// One value for each index.
#[derive(Debug)]
pub(super) struct PerIndex<T>([T; 3]);

impl<T> PerIndex<T> {
    pub(super) fn create(create: impl FnMut(IndexKind) -> Result<T, StoreError>) -> Result<Self, StoreError> {
        let [digests, authors, bodies] = IndexKind::ALL.map(create);
        Ok(Self([digests?, authors?, bodies?]))
    }

    pub(super) const fn get(&self, kind: IndexKind) -> &T {
        let [digests, authors, bodies] = &self.0;
        match kind {
            IndexKind::Digests => digests,
            IndexKind::Authors => authors,
            IndexKind::Bodies => bodies,
        }
    }
}

/// The entries of one index that are collected in memory.
#[derive(Debug)]
pub(crate) struct Index {
    kind: IndexKind,
    buffer_records: usize,
    buffers: Mutex<IndexBuffers>,
}

#[derive(Debug, Default)]
struct IndexBuffers {
    collected: IndexBuffer,
    /// The entries that are being written, lowest first.
    writing: IndexBuffer,
    /// Batches whose entries are all written, but which are still listed as unindexed.
    finished: BTreeSet<u64>,
    /// The last row that was checked for pruned batches; `None` before the first seal of this process run.
    checked_up_to: Option<IndexEntry>,
    /// The numbers of batches and records that were sealed since the last checkpoint.
    new_batches: usize,
    new_records: usize,
}

#[derive(Debug, Default)]
struct IndexBuffer {
    entries: BTreeSet<IndexEntry>,
    batches: BTreeSet<u64>,
}

/// The changes that a checkpoint makes to the index.
#[derive(Debug, Default)]
pub(crate) struct IndexChanges {
    written: Option<IndexEntry>,
    finished: Vec<u64>,
    checked_up_to: Option<IndexEntry>,
}

/// The first eight bytes of a digest, by which entries are sorted.
pub(crate) fn digest_prefix(digest: &Digest) -> u64 {
    digest.0.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// The key of an author, which is never [`NO_KEY`].
pub(super) fn author_key(author: &NodeId) -> u64 {
    digest_prefix(&Digest(author.0)) | 1
}

fn entries(batch: u64, keys: &[[u8; 8]]) -> Vec<IndexEntry> {
    let entries = keys.iter().zip(0..).map(|(key, position)| (u64::from_be_bytes(*key), batch, position));
    entries.filter(|(key, ..)| *key != NO_KEY).collect()
}

/// The entries of one batch that the table lacks.
fn unwritten(
    mut entries: Vec<IndexEntry>,
    table: &impl ReadableTable<IndexEntry, ()>,
    is_refilled: bool,
) -> Result<Vec<IndexEntry>, StoreError> {
    // Pruning leaves arbitrary entries of a batch behind, so each one must be looked up.
    if is_refilled {
        let mut unwritten = Vec::new();
        for entry in entries {
            if table.get(entry)?.is_none() {
                unwritten.push(entry);
            }
        }
        return Ok(unwritten);
    }

    // The lowest are written first, so a search spares most reads of a large table.
    entries.sort_unstable();
    let mut count = 0_usize;
    let mut most = entries.len();
    while count < most
        && let Some(entry) = entries.get(count.midpoint(most))
    {
        match table.get(entry)? {
            Some(_) => count = count.midpoint(most) + 1,
            None => most = count.midpoint(most),
        }
    }
    Ok(entries.split_off(count))
}

/// The range of entries that has all digests from `first` to `last`. It can have others with the same first eight bytes.
pub(crate) fn entry_range(first: &Digest, last: &Digest) -> RangeInclusive<IndexEntry> {
    (digest_prefix(first), 0, 0)..=(digest_prefix(last), u64::MAX, u32::MAX)
}

impl Index {
    /// Loads the entries that are not yet in the index's table. `buffer_records`: see [`BUFFER_RECORDS`].
    pub(crate) fn open(kind: IndexKind, buffer_records: usize, reader: &ReadTransaction) -> Result<Self, StoreError> {
        let mut buffers = IndexBuffers::default();
        let written = reader.open_table(kind.table())?;
        let refilled_up_to = kind.refilled_up_to(reader)?;

        // The number of records in the collected batches, including those whose entries are written.
        let mut records = 0;
        for row in reader.open_table(kind.unindexed().1)?.iter()? {
            let (at, row) = row?;
            let at = at.value();
            let (prefixes, rest) = row.value().as_chunks::<8>();
            if !rest.is_empty() {
                return Err(StoreError::damaged(kind.unindexed().0.name(), at, "it has the wrong length"));
            }

            // Skip entries that an earlier process run has written. Otherwise, a node that restarts often would always
            // write the same ones, and would never finish.
            let unwritten = unwritten(entries(at, prefixes), &written, at <= refilled_up_to)?;
            if unwritten.is_empty() {
                buffers.finished.insert(at);
                continue;
            }

            buffers.collected.entries.extend(unwritten);
            buffers.collected.batches.insert(at);
            records += prefixes.len();
            // Continue with the oldest batches alone, as the earlier run did. If newer entries joined them at each
            // start, the highest ones would never be written, and their batches would stay unindexed.
            if records >= buffer_records && buffers.writing.entries.is_empty() {
                buffers.writing = std::mem::take(&mut buffers.collected);
            }
        }
        Ok(Self { kind, buffer_records, buffers: Mutex::new(buffers) })
    }

    /// Collected entries with the same first eight bytes as a digest.
    pub(crate) fn find(&self, range: &RangeInclusive<IndexEntry>) -> Vec<IndexEntry> {
        let buffers = self.buffers.lock();
        let of = |buffer: &IndexBuffer| buffer.entries.range(range.clone()).copied().collect::<Vec<_>>();
        [of(&buffers.collected), of(&buffers.writing)].concat()
    }

    /// The first collected entry in a range, from one of its ends.
    pub(super) fn first(&self, range: &RangeInclusive<IndexEntry>, direction: Direction) -> Option<IndexEntry> {
        let buffers = self.buffers.lock();
        let of = |buffer: &IndexBuffer| direction.order(buffer.entries.range(range.clone())).next().copied();
        let both = of(&buffers.collected).into_iter().chain(of(&buffers.writing));
        if direction == Direction::Forward { both.min() } else { both.max() }
    }

    /// Adds the entries of a sealed batch, from its [row](IndexKind::row).
    pub(crate) fn collect(&self, at: u64, row: &[u8]) {
        let entries = entries(at, row.as_chunks::<8>().0);
        let mut buffers = self.buffers.lock();
        // After a start, the checks begin at the key of a new record. It is random, so that short process runs do
        // not always check the same rows.
        buffers.checked_up_to = buffers.checked_up_to.or(entries.first().copied());
        buffers.new_batches += 1;
        buffers.new_records += entries.len();

        // A batch that was pruned can return. It must then stay unindexed until its entries are written again.
        buffers.finished.remove(&at);
        buffers.writing.batches.remove(&at);
        buffers.collected.entries.extend(entries);
        buffers.collected.batches.insert(at);
    }

    /// Whether enough records were sealed for a checkpoint.
    pub(crate) fn is_behind(&self) -> bool {
        self.buffers.lock().new_records > self.buffer_records / CHECKPOINT_DIVISOR
    }

    /// Writes some collected entries and deletes some rows of pruned batches, in proportion to the batches and records
    /// that were sealed since the last checkpoint.
    pub(crate) fn advance(&self, transaction: &WriteTransaction, pruned: u64) -> Result<IndexChanges, StoreError> {
        let buffers = self.buffers.lock();
        let batches = buffers.new_batches;
        let records = buffers.new_records;
        let checked_up_to = buffers.checked_up_to;
        let to_write: Vec<IndexEntry> =
            buffers.writing.entries.iter().take(records * WRITES_PER_RECORD).copied().collect();
        let finished: Vec<u64> = buffers.finished.iter().take(batches * 2 + MAX_FINISHED).copied().collect();
        drop(buffers);

        let mut changes = IndexChanges { written: to_write.last().copied(), finished, checked_up_to };
        let mut table = transaction.open_table(self.kind.table())?;
        for entry in to_write.into_iter().filter(|(_, at, _)| *at > pruned) {
            table.insert(entry, ())?;
        }

        let mut unindexed = transaction.open_table(self.kind.unindexed().1)?;
        for at in &changes.finished {
            unindexed.remove(at)?;
        }

        if pruned > 0 && records > 0 {
            let from = checked_up_to.filter(|from| *from < LAST).unwrap_or_default();
            let mut rows = table.range(from..)?.skip(records * CHECKS_PER_RECORD);
            let to = rows.next().transpose()?.map_or(LAST, |(key, _)| key.value());
            drop(rows);
            table.retain_in(from..=to, |(_, at, _), ()| at > pruned)?;
            changes.checked_up_to = Some(to);
        }
        Ok(changes)
    }

    /// Updates the index after a checkpoint is committed.
    pub(crate) fn commit(&self, changes: &IndexChanges) {
        let mut buffers = self.buffers.lock();
        buffers.checked_up_to = changes.checked_up_to;
        buffers.new_batches = 0;
        buffers.new_records = 0;
        for at in &changes.finished {
            buffers.finished.remove(at);
        }

        if let Some(last) = changes.written {
            buffers.writing.entries = buffers.writing.entries.split_off(&last);
            buffers.writing.entries.remove(&last);
        }
        if buffers.writing.entries.is_empty() {
            let batches = std::mem::take(&mut buffers.writing.batches);
            buffers.finished.extend(batches);
        }

        buffers.start_writing(self.buffer_records);
    }
}

impl IndexBuffers {
    /// Starts to write the collected entries, if there are enough of them and the earlier ones are written.
    fn start_writing(&mut self, buffer_records: usize) {
        // A batch of refused records has no entry for a body, but must not stay listed for ever.
        let collected = self.collected.entries.len().max(self.collected.batches.len());
        if self.writing.entries.is_empty() && collected >= buffer_records {
            self.writing = std::mem::take(&mut self.collected);
        }
    }
}
