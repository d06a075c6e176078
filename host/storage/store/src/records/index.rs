//! Finds sealed records by their digests.
//!
//! Digests are random. If each were written on arrival, each would rewrite a different page, which is many times the
//! size of a record. Digests are therefore collected in memory and written in sorted order, some at every checkpoint,
//! so that one page gets many of them. Until then, the table `UNINDEXED` has them by batch, so that a restart can load
//! them.
//!
//! Invariant: every stored sealed record is found, either in memory or in the table `DIGESTS`.

use std::collections::{BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use kernel::records::sealed_batch::SealedBatch;
use kernel::{Digest, LogIndex};
use parking_lot::Mutex;
use redb::{ReadTransaction, ReadableTable, WriteTransaction};

use crate::error::{StoreError, disk_error};
use crate::tables::{DIGESTS, UNINDEXED};

/// Number of records whose digests are collected before they are written. While they are written, half as many more are
/// collected. All of them take about 5 MB. In a table of up to ten million rows, each page gets several of them.
pub(crate) const BUFFER_RECORDS: usize = 65_536;
/// Number of collected digests that are written to the table for each record that is sealed. It is more than one, so
/// that a buffer is written before the next one is full.
const WRITES_PER_RECORD: usize = 2;
/// Number of rows of the table that are checked for each record that is sealed, to delete those of pruned batches.
const CHECKS_PER_RECORD: usize = 16;
/// Number of batches that a checkpoint may remove from `UNINDEXED`, in addition to two for each new batch.
const MAX_FINISHED: usize = 64;
/// A checkpoint is due after a buffer's records divided by this, because its time grows with their number.
const CHECKPOINT_DIVISOR: usize = 8;

/// The first eight bytes of a digest, the log index of its batch's seal, and its position in the batch. Two digests may
/// have the same first bytes, so a lookup compares whole digests.
pub(crate) type DigestEntry = (u64, u64, u32);

const LAST: DigestEntry = (u64::MAX, u64::MAX, u32::MAX);

/// The digests that are collected in memory.
#[derive(Debug)]
pub(crate) struct Index {
    buffer_records: usize,
    buffers: Mutex<IndexBuffers>,
}

#[derive(Debug, Default)]
struct IndexBuffers {
    collected: IndexBuffer,
    /// The entries that are being written, lowest first.
    writing: IndexBuffer,
    /// Batches whose digests are all written, but which are still in `UNINDEXED`.
    finished: VecDeque<LogIndex>,
    /// The last row that was checked for pruned batches; `None` before the first seal of this process run.
    checked_up_to: Option<DigestEntry>,
    /// The numbers of batches and records that were sealed since the last checkpoint.
    new_batches: usize,
    new_records: usize,
}

#[derive(Debug, Default)]
struct IndexBuffer {
    entries: BTreeSet<DigestEntry>,
    batches: Vec<LogIndex>,
}

/// The changes that a checkpoint makes to the index.
#[derive(Debug, Default)]
pub(crate) struct IndexChanges {
    written: Option<DigestEntry>,
    finished: usize,
    checked_up_to: Option<DigestEntry>,
}

/// The first eight bytes of a digest, by which entries are sorted.
pub(crate) fn digest_prefix(digest: &Digest) -> u64 {
    digest.0.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

fn entries(at: LogIndex, prefixes: impl Iterator<Item = u64>) -> Vec<DigestEntry> {
    prefixes.zip(0..).map(|(prefix, position)| (prefix, at.0, position)).collect()
}

/// The row of a sealed batch in `UNINDEXED`.
pub(crate) fn unindexed_row(batch: &SealedBatch) -> Vec<u8> {
    batch.records.iter().flat_map(|record| digest_prefix(&record.digest()).to_be_bytes()).collect()
}

/// The range of entries that has all digests from `first` to `last`. It can have others with the same first eight bytes.
pub(crate) fn entry_range(first: &Digest, last: &Digest) -> RangeInclusive<DigestEntry> {
    (digest_prefix(first), 0, 0)..=(digest_prefix(last), u64::MAX, u32::MAX)
}

impl Index {
    /// Loads the digests that are not yet in `DIGESTS`. `buffer_records`: see [`BUFFER_RECORDS`].
    pub(crate) fn open(buffer_records: usize, reader: &ReadTransaction) -> Result<Self, StoreError> {
        let mut buffers = IndexBuffers::default();
        let written = reader.open_table(DIGESTS).map_err(disk_error)?;
        // The number of records in the collected batches, including those whose digests are written.
        let mut records = 0;
        for row in reader.open_table(UNINDEXED).map_err(disk_error)?.iter().map_err(disk_error)? {
            let (at, row) = row.map_err(disk_error)?;
            let at = LogIndex(at.value());
            let (prefixes, rest) = row.value().as_chunks::<8>();
            if !rest.is_empty() {
                return Err(StoreError::damaged("not indexed", at, "it has the wrong length"));
            }
            // Skip digests that an earlier process run has written. Otherwise, a node that restarts often would always
            // write the same ones, and would never finish.
            let mut unwritten = entries(at, prefixes.iter().copied().map(u64::from_be_bytes));
            unwritten.sort_unstable();
            // The lowest are written first, so a search spares most reads of a large table.
            let (mut count, mut most) = (0_usize, unwritten.len());
            while let Some(entry) = unwritten.get(count.midpoint(most)).filter(|_| count < most) {
                match written.get(entry).map_err(disk_error)? {
                    Some(_) => count = count.midpoint(most) + 1,
                    None => most = count.midpoint(most),
                }
            }
            unwritten.drain(..count);
            if unwritten.is_empty() {
                buffers.finished.push_back(at);
                continue;
            }
            buffers.collected.entries.extend(unwritten);
            buffers.collected.batches.push(at);
            records += prefixes.len();
            // Continue with the oldest batches alone, as the earlier run did. If newer digests joined them at each
            // start, the highest digests would never be written, and their batches would stay in `UNINDEXED`.
            if records >= buffer_records && buffers.writing.entries.is_empty() {
                buffers.writing = std::mem::take(&mut buffers.collected);
            }
        }
        Ok(Self { buffer_records, buffers: Mutex::new(buffers) })
    }

    /// Collected entries with the same first eight bytes as a digest.
    pub(crate) fn find(&self, range: &RangeInclusive<DigestEntry>) -> Vec<DigestEntry> {
        let buffers = self.buffers.lock();
        let of = |buffer: &IndexBuffer| buffer.entries.range(range.clone()).copied().collect::<Vec<_>>();
        [of(&buffers.collected), of(&buffers.writing)].concat()
    }

    /// Adds the digests of a sealed batch, from its [row](unindexed_row).
    pub(crate) fn collect(&self, at: LogIndex, row: &[u8]) {
        let entries = entries(at, row.as_chunks::<8>().0.iter().copied().map(u64::from_be_bytes));
        let mut buffers = self.buffers.lock();
        // After a start, the checks begin at the digest of a new record. It is random, so that short process runs do
        // not always check the same rows.
        buffers.checked_up_to = buffers.checked_up_to.or(entries.first().copied());
        buffers.new_batches += 1;
        buffers.new_records += entries.len();
        buffers.collected.entries.extend(entries);
        buffers.collected.batches.push(at);
    }

    /// Whether enough records were sealed for a checkpoint.
    pub(crate) fn is_behind(&self) -> bool {
        self.buffers.lock().new_records > self.buffer_records / CHECKPOINT_DIVISOR
    }

    /// Writes some collected entries and deletes some rows of pruned batches, in proportion to the batches and records
    /// that were sealed since the last checkpoint.
    pub(crate) fn advance(&self, transaction: &WriteTransaction, pruned: LogIndex) -> Result<IndexChanges, StoreError> {
        let buffers = self.buffers.lock();
        let (batches, records, checked_up_to) = (buffers.new_batches, buffers.new_records, buffers.checked_up_to);
        let to_write: Vec<DigestEntry> =
            buffers.writing.entries.iter().take(records * WRITES_PER_RECORD).copied().collect();
        let finished: Vec<LogIndex> = buffers.finished.iter().take(batches * 2 + MAX_FINISHED).copied().collect();
        drop(buffers);
        let mut changes = IndexChanges { written: to_write.last().copied(), finished: finished.len(), checked_up_to };
        let mut digests = transaction.open_table(DIGESTS).map_err(disk_error)?;
        for entry in to_write.into_iter().filter(|(_, at, _)| *at > pruned.0) {
            digests.insert(entry, ()).map_err(disk_error)?;
        }
        let mut unindexed = transaction.open_table(UNINDEXED).map_err(disk_error)?;
        for at in finished {
            unindexed.remove(at.0).map_err(disk_error)?;
        }
        if pruned > LogIndex(0) && records > 0 {
            let from = checked_up_to.filter(|from| *from < LAST).unwrap_or_default();
            let mut rows = digests.range(from..).map_err(disk_error)?.skip(records * CHECKS_PER_RECORD);
            let to = rows.next().transpose().map_err(disk_error)?.map_or(LAST, |(key, _)| key.value());
            drop(rows);
            digests.retain_in(from..=to, |(_, at, _), ()| at > pruned.0).map_err(disk_error)?;
            changes.checked_up_to = Some(to);
        }
        Ok(changes)
    }

    /// Updates the index after a checkpoint is committed.
    pub(crate) fn commit(&self, changes: &IndexChanges) {
        let mut buffers = self.buffers.lock();
        (buffers.checked_up_to, buffers.new_batches, buffers.new_records) = (changes.checked_up_to, 0, 0);
        buffers.finished.drain(..changes.finished);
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
        if self.writing.entries.is_empty() && self.collected.entries.len() >= buffer_records {
            self.writing = std::mem::take(&mut self.collected);
        }
    }
}
