//! Opens, writes and checkpoints the files of records: the *segments* with the batches, and the database that locates them.
//!
//! A write appends one frame to the active segment and flushes it. Its rows stay in memory until a checkpoint commits
//! them to the database. The frames since the last checkpoint are the *tail*, from which a start recovers those rows.
//!
//! Only a checkpoint changes the list of segments: a new segment is created before it, and unused ones are deleted after
//! it. Every listed segment therefore exists after any crash.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::{fmt, io};

use kernel::{Genesis, LogIndex};
use parking_lot::{Mutex, MutexGuard, RwLock};
use redb::{CompactionMode, Database, ReadableDatabase as _, TableHandle as _};

use super::change::RecordsTransaction;
use super::frame::RowChange;
use super::index::{Index, IndexKind, PerIndex};
use super::rows::{self, Tally};
use super::segments::{ActiveSegment, Segments};
use super::view::{Table, View};
use super::{Tuning, migration, reindex};
use crate::disk::begin;
use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::file_format::{self, FileFormat};
use crate::disk::tables::{RECORDS_META, SEGMENTS, U64Table};
use crate::error::{StoreError, disk_error};
use crate::{Disk, FileKind};

/// Page cache of the database, in bytes.
const CACHE_BYTES: usize = 16 << 20;
/// A checkpoint is due after this many bytes of frames, because a start reads the tail into memory.
const CHECKPOINT_BYTES: u64 = 16 << 20;
/// A segment is full at the size of all records divided by this. The oldest segment keeps its pruned batches until it
/// is deleted, so the files exceed a limit by at most that share.
const SEGMENT_DIVISOR: u64 = 16;
const MAX_SEGMENT_BYTES: u64 = 256 << 20;

pub(crate) struct OpenFiles {
    /// It has a read transaction, so it must be dropped before the database.
    view: RwLock<Arc<View>>,
    pub(crate) database: Database,
    /// The indexes for searches.
    indexes: PerIndex<Index>,
    pub(super) segments: Segments,
    writer: Mutex<Writer>,
    pub(super) tuning: Tuning,
}

struct Writer {
    active: ActiveSegment,
    /// Rows and bytes that were written since the last checkpoint.
    tail_rows: usize,
    tail_bytes: u64,
    /// Set while the files change. If it stays set, the memory may differ from them, and nothing more is written.
    is_unfinished: bool,
}

impl fmt::Debug for OpenFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenFiles").finish_non_exhaustive()
    }
}

/// Adds a segment to the list, or updates its end there.
fn register_segment(view: &mut View, segment: &ActiveSegment) -> Result<(), StoreError> {
    view.set(Table::Segments.key(segment.number), Some(&encode("segments", &segment.end)?));
    Ok(())
}

impl OpenFiles {
    /// Opens the files. If `may_create` is set, creates them on an empty disk. Do not set it to reopen them: if they are
    /// missing, for example because their disk is not mounted, new ones would lack the signed roots.
    pub(super) fn open(disk: &Disk, genesis: Genesis, tuning: Tuning, may_create: bool) -> Result<Self, StoreError> {
        disk.open(FileKind::Records, CACHE_BYTES, |database| {
            let segments = Segments::of(disk, genesis);
            match describe(&database)? {
                None if !may_create => {
                    return Err(disk_error(io::Error::other("the file is missing: is its disk mounted?")));
                }
                None => initialise(&database, &segments, Content::New(genesis))?,
                Some((_, found)) if found != genesis => {
                    return Err(StoreError::OtherCluster { found, expected: genesis });
                }
                Some((format, _)) if !format.has_search() => initialise(&database, &segments, Content::Older(format))?,
                Some(_) => {}
            }

            let open = migration::finish(Self::recover(database, segments, tuning)?, disk)?;
            reindex::cover_all(&open)?;
            Ok(open)
        })
    }

    /// Verifies the index and its segments, whatever their genesis. Changes no segment, and migrates nothing.
    pub(crate) fn verify(disk: &Disk) -> Result<(), StoreError> {
        disk.open(FileKind::Records, CACHE_BYTES, |database| {
            let Some((format, genesis)) = describe(&database)? else {
                return Ok(());
            };

            let reader = database.begin_read()?;
            for kind in IndexKind::ALL.into_iter().filter(|kind| format.has_search() || *kind == IndexKind::Digests) {
                Index::open(kind, Tuning::NODE.buffer_records, &reader)?;
            }

            if format.has_segments() {
                // A view would need all tables of the newest format.
                let mut listed = BTreeMap::new();
                each_u64_row(&reader, SEGMENTS, |number, row| {
                    listed.insert(number, decode("segments", number, row)?);
                    Ok(())
                })?;
                Segments::of(disk, genesis).verify(&listed)?;
            }
            Ok(())
        })
    }

    /// Checks the segments, and recovers the rows of their tail.
    fn recover(database: Database, segments: Segments, tuning: Tuning) -> Result<Self, StoreError> {
        let reader = database.begin_read()?;
        let indexes = PerIndex::create(|kind| Index::open(kind, tuning.buffer_records, &reader))?;
        drop(reader);

        let mut view = View::load(&database)?;
        let listed = view.segments()?;
        let tail = segments.verify(&listed)?;
        tail.rows.iter().for_each(|change| view.set(change.key, change.row.as_deref()));
        collect_entries(&indexes, &tail.rows);

        segments.remove_unlisted(&listed)?;
        let active = segments.resume(&tail)?;
        let writer = Writer { active, tail_rows: tail.rows.len(), tail_bytes: tail.bytes, is_unfinished: false };
        Ok(Self { view: RwLock::new(Arc::new(view)), database, indexes, segments, writer: Mutex::new(writer), tuning })
    }

    /// All rows after the last durable write.
    pub(crate) fn view(&self) -> Arc<View> {
        Arc::clone(&self.view.read())
    }

    pub(super) const fn index(&self, kind: IndexKind) -> &Index {
        self.indexes.get(kind)
    }

    fn publish(&self, view: View) {
        let view = Arc::new(view);
        // The old view is freed after the lock is released.
        let _old = std::mem::replace(&mut *self.view.write(), view);
    }

    fn writer(&self) -> Result<MutexGuard<'_, Writer>, StoreError> {
        let writer = self.writer.lock();
        self.segments.check_intact()?;
        if writer.is_unfinished { Err(disk_error(redb::Error::PreviousIo)) } else { Ok(writer) }
    }

    /// Writes the changes of `work` durably, all or none. Returns whether there were any, and the answer of `work`.
    pub(super) fn change<T>(
        &self,
        work: impl FnOnce(&mut RecordsTransaction<'_>) -> Result<T, StoreError>,
    ) -> Result<(bool, T), StoreError> {
        let mut writer = self.writer()?;
        let mut change = RecordsTransaction::new(View::clone(&self.view()), &self.segments, &writer.active)?;
        let answer = work(&mut change)?;
        let full_bytes = (change.tally.bytes / SEGMENT_DIVISOR).clamp(self.tuning.segment_bytes, MAX_SEGMENT_BYTES);
        let Some(prepared) = change.finish()? else {
            return Ok((false, answer));
        };

        writer.is_unfinished = true;
        writer.active.append(&prepared.frame)?;
        writer.tail_rows += prepared.rows.len();
        writer.tail_bytes += prepared.frame.len() as u64;
        // A reader that sees a batch must find its records too, so their entries come first.
        collect_entries(&self.indexes, &prepared.rows);
        self.publish(prepared.view);
        writer.is_unfinished = false;

        let is_full = writer.active.end.len >= full_bytes;
        let is_long = writer.tail_rows >= self.tuning.checkpoint_rows || writer.tail_bytes >= CHECKPOINT_BYTES;
        let is_behind = IndexKind::ALL.into_iter().any(|kind| self.index(kind).is_behind());
        if is_full || is_long || prepared.frees_segment || is_behind {
            self.checkpoint(&mut writer, is_full)?;
        }
        Ok((true, answer))
    }

    /// Makes a checkpoint, after which a new segment is the active one.
    pub(super) fn begin_segment(&self) -> Result<(), StoreError> {
        self.checkpoint(&mut *self.writer()?, true)
    }

    /// Commits the rows in memory, and deletes the segments without a batch.
    fn checkpoint(&self, writer: &mut Writer, begins_segment: bool) -> Result<(), StoreError> {
        writer.is_unfinished = true;
        let mut view = View::clone(&self.view());
        register_segment(&mut view, &writer.active)?;
        if begins_segment {
            writer.active = self.segments.create(writer.active.number + 1)?;
            register_segment(&mut view, &writer.active)?;
        }

        let mut has_unused = false;
        for number in view.segments()?.into_keys() {
            if number != writer.active.number && !view.contains(Table::SegmentUse.key(number))? {
                view.set(Table::Segments.key(number), None);
                has_unused = true;
            }
        }

        let transaction = self.segments.disk.begin(&self.database)?;
        view.store(&transaction)?;
        let progress = PerIndex::create(|kind| self.index(kind).advance(&transaction, kind.pruned_up_to(&view)?))?;
        transaction.commit()?;

        // Readers must find the written entries in their view before those leave the memory.
        self.publish(View::load(&self.database)?);
        IndexKind::ALL.into_iter().for_each(|kind| self.index(kind).commit(progress.get(kind)));
        writer.tail_rows = 0;
        writer.tail_bytes = 0;
        writer.is_unfinished = false;
        if has_unused { self.segments.remove_unlisted(&view.segments()?) } else { Ok(()) }
    }

    /// Returns the free pages of the index to the system.
    pub(super) fn compact_index(self) -> Result<Self, StoreError> {
        self.checkpoint(&mut *self.writer()?, false)?;
        let Self { view, mut database, indexes, segments, writer, tuning } = self;
        drop(view);
        database.compact(CompactionMode::Balanced)?;
        Ok(Self { view: RwLock::new(Arc::new(View::load(&database)?)), database, indexes, segments, writer, tuning })
    }
}

fn collect_entries(indexes: &PerIndex<Index>, rows: &[RowChange]) {
    for change in rows {
        if let (Some(kind), Some(row)) = (IndexKind::of_unindexed(change.key.table), &change.row) {
            indexes.get(kind).collect(change.key.number, row);
        }
    }
}

/// The format and the genesis of a file; `None` if nothing was ever written.
fn describe(database: &Database) -> Result<Option<(FileFormat, Genesis)>, StoreError> {
    let reader = database.begin_read()?;
    if reader.list_tables()?.next().is_none() {
        return Ok(None);
    }
    if !reader.list_tables()?.any(|table| table.name() == RECORDS_META.name()) {
        return Err(StoreError::damaged("records meta", "-", "this file has no records"));
    }

    let format = file_format::read(&reader)?;
    format.check_records()?;
    Ok(Some((format, rows::genesis(&reader.open_table(RECORDS_META)?)?)))
}

/// What a file has before it gets the newest format.
enum Content {
    New(Genesis),
    Older(FileFormat),
}

/// Creates the missing tables and the first segment, and writes the format.
fn initialise(database: &Database, segments: &Segments, content: Content) -> Result<(), StoreError> {
    let mut first = None;
    if !matches!(&content, Content::Older(format) if format.has_segments()) {
        segments.check_none_after(0)?;
        first = Some(segments.create(1)?);
    }

    let transaction = begin(database)?;
    View::create_tables(&transaction)?;
    file_format::set_format(&transaction, &FileFormat::new_records())?;

    let insert = |table: U64Table, key: u64, row: &[u8]| {
        transaction.open_table(table)?.insert(key, row).map(drop).map_err(disk_error)
    };
    if let Some(first) = first {
        insert(SEGMENTS, first.number, &encode("segments", &first.end)?)?;
    }
    if let Content::New(genesis) = content {
        insert(RECORDS_META, rows::GENESIS.number, &genesis.0)?;
        insert(RECORDS_META, rows::TALLY.number, &encode("records meta", &Tally::default())?)?;
    } else {
        for pass in [rows::COVERED_TO, rows::INDEXED_TO] {
            insert(RECORDS_META, pass.number, &encode("records meta", &LogIndex(0))?)?;
        }
    }
    transaction.commit().map_err(disk_error)
}
