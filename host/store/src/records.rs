//! Stores users' records on a validator or follower, in the file `records.redb`.
//!
//! A validator stores a batch before it signs it: [`Records::persist_pending`] writes the records, and the row (batch,
//! attempt) → root, in one transaction. An attestation therefore promises that the records are stored, and the row
//! prevents the validator from signing a second root in the same attempt. Once a quorum has signed, [`Records::seal`]
//! stores the batch with its certificate under the log index of its seal, and deletes the pending records. Sealed
//! batches are found by digest, by batch and by sequence number. They are streamed to other nodes in the order of their
//! seals, and the oldest are deleted first.
//!
//! Each sealed batch names the seal before it. The batches may arrive in any order; [`Records::complete_to`] is the
//! last seal before the first gap.
//!
//! Invariants: when a call returns successfully, all its changes are on disk; when it fails, none of them is. A row
//! (batch, attempt) never changes its root, and is deleted only after its batch is sealed. Every list is limited.
//!
//! Not here, on purpose: checks of signatures, certificates and quorums. The caller does them before it stores a batch.
//! Log indexes are not signed, so a batch may contradict stored ones. Such a batch is reported and not stored.

mod index;
mod lookup;
mod pending;
mod prune;
mod rows;
mod seal;
mod tables;

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

#[cfg(test)]
pub(crate) use index::digest_prefix;
use index::{BUFFER_RECORDS, Index};
use kernel::base::id::{Genesis, LogIndex};
pub use lookup::{RecordTotals, SequencePosition};
pub use pending::{PendingBatch, SignPermission};
use redb::{Database, ReadableDatabase, TableHandle as _};
use rows::Tally;
pub use seal::{KEEP_SIGNED_ROOTS, SealResult};
use tables::Tables;

use crate::commit::begin;
use crate::error::{StoreError, disk_error};
use crate::rows::file_format::{self, FileFormat};
use crate::tables::{ABOUT, RECORDS_META};
use crate::{Disk, FileKind};

/// Page cache in bytes. It is small, because streamed records are read only once.
const CACHE_BYTES: usize = 16 << 20;

/// An open file of records. Reads run in parallel with a write; writes run one at a time.
///
/// If the disk rejects a write, for example because it is full, or if it returns a damaged page, calls fail until
/// [`Records::reopen`] succeeds. [`Records::failure`] returns the error.
#[derive(Debug)]
pub struct Records {
    disk: Disk,
    genesis: Genesis,
    /// Number of records whose digests are collected in memory before they are written.
    buffer_records: usize,
    /// `None` after a failed attempt to reopen the file.
    open_file: RwLock<Option<Arc<OpenFile>>>,
    pub(crate) failure: Mutex<WriteFailure>,
    /// Locked during a write, until the index in memory is updated.
    writer: Mutex<()>,
}

/// The last write that the disk has rejected.
#[derive(Debug, Default)]
pub(crate) struct WriteFailure {
    /// The disk's error; `None` once a later write has succeeded. A file opens on a full disk too, so that proves
    /// nothing.
    pub(crate) error: Option<String>,
    pub(crate) must_reopen: bool,
}

/// The open file with its index.
#[derive(Debug)]
pub(crate) struct OpenFile {
    pub(crate) database: Database,
    index: Index,
}

impl Records {
    /// Opens the records of a cluster incarnation on a disk, or creates a file there. Reads the whole file.
    ///
    /// # Errors
    /// [`StoreError`]: each variant names the remedy; [`StoreError::OtherCluster`] for the records of another genesis.
    pub fn open(disk: &Disk, genesis: Genesis) -> Result<Self, StoreError> {
        Self::open_with_buffer(disk, genesis, BUFFER_RECORDS)
    }

    /// As [`Records::open`], but collects the digests of `buffer_records` records before writing them.
    pub(crate) fn open_with_buffer(disk: &Disk, genesis: Genesis, buffer_records: usize) -> Result<Self, StoreError> {
        let open = OpenFile::open(disk, genesis, buffer_records, true)?;
        Ok(Self {
            disk: disk.clone(),
            genesis,
            buffer_records,
            open_file: RwLock::new(Some(Arc::new(open))),
            failure: Mutex::default(),
            writer: Mutex::default(),
        })
    }

    /// Why records cannot be stored: the file is damaged, or the disk has rejected a write and accepted none since.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.disk.damage().map(|damage| damage.to_string()).or_else(|| self.lock_failure().error.clone())
    }

    /// Whether all writes and most reads fail until [`Records::reopen`] succeeds.
    #[must_use]
    pub fn must_reopen(&self) -> bool {
        self.disk.damage().is_some() || self.lock_failure().must_reopen
    }

    fn lock_failure(&self) -> MutexGuard<'_, WriteFailure> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reopens and verifies the file, as a new process would. All acknowledged changes are there; changes that had not
    /// finished may be there too. Does nothing unless [`Records::must_reopen`].
    ///
    /// # Errors
    /// As [`Records::open`]. Retry later if the disk still fails, or a read is still running ([`StoreError::InUse`]).
    pub fn reopen(&self) -> Result<(), StoreError> {
        let _writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(error) = self.failure().filter(|_| self.must_reopen()) else { return Ok(()) };
        // Opening the disk clears its damage, but the failure must last until the file is open.
        let rejected =
            std::mem::replace(&mut *self.lock_failure(), WriteFailure { error: Some(error), must_reopen: true });
        let set_open_file = |open| *self.open_file.write().unwrap_or_else(PoisonError::into_inner) = open;
        // Close the old handle first, because it has locked the file. Readers fail meanwhile instead of waiting.
        set_open_file(None);
        let opened = OpenFile::open(&self.disk, self.genesis, self.buffer_records, false);
        set_open_file(Some(Arc::new(opened?)));
        *self.lock_failure() = WriteFailure { must_reopen: false, ..rejected };
        Ok(())
    }

    pub(crate) fn open_file(&self) -> Result<Arc<OpenFile>, StoreError> {
        let open = self.open_file.read().unwrap_or_else(PoisonError::into_inner).clone();
        open.ok_or_else(|| disk_error(redb::Error::PreviousIo))
    }

    /// Stores the error if the disk rejected a write.
    fn store_failure<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if let Err(StoreError::MustReopen { source }) = &result {
            let mut failure = self.lock_failure();
            // The errors after the first one do not name the cause.
            if !failure.must_reopen && self.disk.damage().is_none() {
                *failure = WriteFailure { error: Some(source.to_string()), must_reopen: true };
            }
        }
        result
    }

    /// Whether the file is new, and [`Records::set_abstain_to`] was not called yet. A validator that lost its file does
    /// not know what it has signed, so it must call that method before it signs. Until then, the result stays `true`,
    /// even after a restart.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn is_fresh(&self) -> Result<bool, StoreError> {
        Ok(self.abstain_row()?.is_none())
    }

    /// The last batch that this validator must not sign: it abstains from all batches up to and including this one. 0
    /// if it may sign all batches.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn abstain_to(&self) -> Result<u64, StoreError> {
        Ok(self.abstain_row()?.unwrap_or(0))
    }

    /// Makes this validator abstain from all batches up to and including `batch`, because it may have signed them and
    /// lost the rows about them. A lower number than the stored one changes nothing.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn set_abstain_to(&self, batch: u64) -> Result<(), StoreError> {
        self.change(|tables, _, _| {
            let batch = rows::abstain(&tables.meta)?.unwrap_or(0).max(batch);
            rows::set_abstain(&mut tables.meta, batch)?;
            Ok((true, ()))
        })
    }

    fn abstain_row(&self) -> Result<Option<u64>, StoreError> {
        rows::abstain(
            &self
                .open_file()?
                .database
                .begin_read()
                .map_err(disk_error)?
                .open_table(RECORDS_META)
                .map_err(disk_error)?,
        )
    }

    /// Log index of the last seal before the first gap. Every batch up to this seal is stored, was pruned or was
    /// skipped. It is 0 before the first seal.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn complete_to(&self) -> Result<LogIndex, StoreError> {
        Ok(self.tally()?.complete)
    }

    /// Skips gaps up to a log index, because no node has the missing batches any more, or because they are not needed.
    /// Stored batches remain, and missing ones that still arrive are stored.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn skip_to(&self, at: LogIndex) -> Result<(), StoreError> {
        self.change(|tables, tally, _| {
            let is_behind = tally.complete < at;
            if is_behind {
                tally.complete = at;
                tables.advance(tally)?;
            }
            Ok((is_behind, ()))
        })
    }

    fn tally(&self) -> Result<Tally, StoreError> {
        rows::tally(
            &self
                .open_file()?
                .database
                .begin_read()
                .map_err(disk_error)?
                .open_table(RECORDS_META)
                .map_err(disk_error)?,
        )
    }

    /// Runs `work` in one durable transaction. `work` returns whether it changed anything. If not, nothing is written.
    fn change<T>(
        &self,
        work: impl FnOnce(&mut Tables<'_>, &mut Tally, &Index) -> Result<(bool, T), StoreError>,
    ) -> Result<T, StoreError> {
        let _writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        let (is_written, answer) = self.store_failure(self.open_file().and_then(|open| open.change(work)))?;
        if is_written {
            *self.lock_failure() = WriteFailure::default();
        }
        Ok(answer)
    }
}

impl OpenFile {
    /// Returns whether anything was written, and the answer of `work`.
    fn change<T>(
        &self,
        work: impl FnOnce(&mut Tables<'_>, &mut Tally, &Index) -> Result<(bool, T), StoreError>,
    ) -> Result<(bool, T), StoreError> {
        let transaction = begin(&self.database)?;
        let (changed, mut changes, answer) = {
            let mut tables = Tables::open(&transaction)?;
            let before = rows::tally(&tables.meta)?;
            let mut tally = before.clone();
            let (changed, answer) = work(&mut tables, &mut tally, &self.index)?;
            if tally != before {
                rows::set_tally(&mut tables.meta, &tally)?;
            }
            (changed || tally != before, tables.changes, answer)
        };
        if changed {
            self.index.collect(&mut changes);
            transaction.commit().map_err(disk_error)?;
            self.index.commit(&changes);
        } else {
            transaction.abort().map_err(disk_error)?;
        }
        Ok((changed, answer))
    }

    /// Opens the file. If `may_create` is set, creates it on an empty disk. Do not set it to reopen a file: if the file
    /// is missing, for example because its disk is not mounted, a new one would lack the signed roots.
    fn open(disk: &Disk, genesis: Genesis, buffer_records: usize, may_create: bool) -> Result<Self, StoreError> {
        disk.open(FileKind::Records, CACHE_BYTES, |database| {
            Self::of_database(database, genesis, buffer_records, may_create)
        })
    }

    fn of_database(
        database: Database,
        genesis: Genesis,
        buffer_records: usize,
        may_create: bool,
    ) -> Result<Self, StoreError> {
        let reader = database.begin_read().map_err(disk_error)?;
        if reader.list_tables().map_err(disk_error)?.next().is_none() {
            if !may_create {
                return Err(disk_error(io::Error::other("the file is missing: is its disk mounted?")));
            }
            initialise(&database, genesis)?;
            let index = Index::open(buffer_records, &database.begin_read().map_err(disk_error)?)?;
            return Ok(Self { database, index });
        }
        if !reader.list_tables().map_err(disk_error)?.any(|table| table.name() == RECORDS_META.name()) {
            return Err(StoreError::damaged("records meta", "-", "this file has no records"));
        }
        file_format::read(&reader)?.check_records()?;
        let found = rows::genesis(&reader.open_table(RECORDS_META).map_err(disk_error)?)?;
        if found != genesis {
            return Err(StoreError::OtherCluster { found, expected: genesis });
        }
        let index = Index::open(buffer_records, &reader)?;
        Ok(Self { database, index })
    }
}

/// The first transaction: creates every table, so that readers never miss one, and writes the format and the genesis.
fn initialise(database: &Database, genesis: Genesis) -> Result<(), StoreError> {
    let transaction = begin(database)?;
    transaction.open_table(ABOUT).map_err(disk_error)?;
    file_format::set_format(&transaction, &FileFormat::new_records())?;
    {
        let mut tables = Tables::open(&transaction)?;
        rows::set_genesis(&mut tables.meta, genesis)?;
        rows::set_tally(&mut tables.meta, &Tally::default())?;
    }
    transaction.commit().map_err(disk_error)
}
