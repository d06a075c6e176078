//! Stores users' records on a validator or follower, in segment files with an index in `records.redb`.
//!
//! A validator stores a batch before it signs it: [`Records::persist_pending`] writes the records, and the row (batch,
//! attempt) → root, in one write. An attestation therefore promises that the records are stored, and the row
//! prevents the validator from signing a second root in the same attempt. Once a quorum has signed, [`Records::seal`]
//! stores the batch with its certificate under the log index of its seal; its records stay where they are. Sealed
//! batches are found by digest and by batch, and records by a [`search`]. Batches are streamed to other nodes in the
//! order of their seals, and the oldest are deleted first.
//!
//! Each sealed batch names the seal before it. The batches may arrive in any order, and [`coverage`] tracks the gaps.
//! Streams wait at [`Records::complete_to`], the last seal before the first gap that is not skipped.
//!
//! A call that changes something appends one [`frame`] to one of the [`segments`], and flushes once. The index is a
//! [`view`] in memory, which a checkpoint commits now and then: see [`open_files`].
//!
//! Invariants: when a call returns successfully, all its changes are on disk; when it fails, all or none are. A row
//! (batch, attempt) never changes its root, and is deleted only after its batch is sealed. Every list is limited.
//!
//! Not here, on purpose: checks of signatures, certificates and quorums. The caller does them before it stores a batch.
//! Log indexes are not signed, so a batch may contradict stored ones. Such a batch is reported and not stored.

mod change;
mod coverage;
mod frame;
mod index;
mod lookup;
mod migration;
mod open_files;
mod pending;
mod prune;
mod refused;
mod reindex;
pub(crate) mod rows;
mod seal;
mod search;
mod segments;
pub(crate) mod view;
mod withdrawn;

use std::sync::Arc;

use kernel::rules::records::attempts::LostAttempts;
use kernel::{Genesis, LogIndex};
use parking_lot::{Mutex, RwLock};

use crate::error::{StoreError, disk_error};
use crate::{Disk, Verification};
use segments::Segments;
use view::View;

pub(crate) use change::RecordsTransaction;
#[cfg(test)]
pub(crate) use index::digest_prefix;
pub use lookup::RecordTotals;
pub(crate) use open_files::OpenFiles;
pub use pending::{PendingBatch, SignPermission};
pub use seal::{KEEP_SIGNED_ROOTS, SealResult};
pub use search::PassedBatch;

/// Sizes that tests lower, so that rare steps happen often.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tuning {
    /// Number of records whose digests are collected in memory before they are written.
    pub(crate) buffer_records: usize,
    /// Number of written rows after which a checkpoint is due. Each write copies the rows that are in memory.
    pub(crate) checkpoint_rows: usize,
    /// The smallest size of a full segment, and the number of bytes that a step of a migration or compaction moves.
    pub(crate) segment_bytes: u64,
}

impl Tuning {
    pub(crate) const NODE: Self =
        Self { buffer_records: index::BUFFER_RECORDS, checkpoint_rows: 4_096, segment_bytes: 4 << 20 };
}

/// The open records of a node. Reads run in parallel with a write; writes run one at a time.
///
/// If the disk rejects a write, for example because it is full, or if it returns damaged data, calls fail until
/// [`Records::reopen`] succeeds. [`Records::failure`] returns the error.
#[derive(Debug)]
pub struct Records {
    disk: Disk,
    genesis: Genesis,
    tuning: Tuning,
    /// See [`Records::into_earlier`].
    is_earlier: bool,
    /// `None` after a failed attempt to reopen the files.
    files: RwLock<Option<Arc<OpenFiles>>>,
    pub(crate) failure: Mutex<WriteFailure>,
    /// Locked during a write until its failure is stored, and while the files are reopened.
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

impl Records {
    /// Opens the records of a cluster incarnation on a disk, or creates them there. Migrates an older format.
    pub fn open(disk: &Disk, genesis: Genesis) -> Result<Self, StoreError> {
        Self::open_with(disk, genesis, Tuning::NODE)
    }

    pub(crate) fn open_with(disk: &Disk, genesis: Genesis, tuning: Tuning) -> Result<Self, StoreError> {
        let open = OpenFiles::open(disk, genesis, tuning, true)?;
        Ok(Self {
            disk: disk.clone(),
            genesis,
            tuning,
            is_earlier: false,
            files: RwLock::new(Some(Arc::new(open))),
            failure: Mutex::default(),
            writer: Mutex::default(),
        })
    }

    /// Marks the records as those of an earlier incarnation. No new batch follows there, so streams wait at no gap, and
    /// pruning may delete the newest batch too.
    #[must_use]
    pub fn into_earlier(self) -> Self {
        Self { is_earlier: true, ..self }
    }

    /// The cluster incarnation that the records belong to.
    pub const fn genesis(&self) -> Genesis {
        self.genesis
    }

    /// Verifies what opening a [large file](Disk::large_file) has not read. Call this after [`Records::shrink`].
    pub fn verify_in_background(&self) -> Result<Option<Verification>, StoreError> {
        let open = self.files()?;
        let segments = Segments::of(&self.disk, self.genesis);
        let listed = open.view().segments()?;
        self.disk.verify_in_background(&open.database, move || segments.verify_rest(listed))
    }

    /// Why records cannot be stored: a file is damaged, or the disk has rejected a write and accepted none since.
    pub fn failure(&self) -> Option<String> {
        self.disk.damage().map(|damage| damage.to_string()).or_else(|| self.failure.lock().error.clone())
    }

    /// See [`Disk::is_file_gone`].
    pub fn is_file_gone(&self) -> std::io::Result<bool> {
        self.disk.is_file_gone()
    }

    /// Whether all writes fail, and reads may fail, until [`Records::reopen`] succeeds.
    pub fn must_reopen(&self) -> bool {
        self.disk.damage().is_some() || self.failure.lock().must_reopen
    }

    /// Reopens the files, and verifies all of them. All acknowledged changes are there; changes that had not
    /// finished may be there too. Does nothing unless [`Records::must_reopen`].
    pub fn reopen(&self) -> Result<(), StoreError> {
        let _writer = self.writer.lock();
        let Some(error) = self.failure().filter(|_| self.must_reopen()) else {
            return Ok(());
        };

        // Opening would create an empty file, which would then pass for the one that is gone.
        if self.is_file_gone().map_err(disk_error)? {
            return Err(disk_error(std::io::Error::other("the file was deleted or replaced: is its disk mounted?")));
        }

        // Opening the disk clears its damage, but the failure must last until the file is open.
        let rejected =
            std::mem::replace(&mut *self.failure.lock(), WriteFailure { error: Some(error), must_reopen: true });

        let set_files = |open| *self.files.write() = open;
        // Close the old handle first, because it has locked the file. Readers fail meanwhile instead of waiting.
        set_files(None);
        self.disk.forget_checksums();
        let opened = OpenFiles::open(&self.disk, self.genesis, self.tuning, false);
        set_files(Some(Arc::new(opened?)));
        *self.failure.lock() = WriteFailure { must_reopen: false, ..rejected };
        Ok(())
    }

    pub(crate) fn files(&self) -> Result<Arc<OpenFiles>, StoreError> {
        let open = self.files.read().clone();
        open.ok_or_else(|| disk_error(redb::Error::PreviousIo))
    }

    /// Stores the error if the disk rejected a write.
    fn store_failure<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if let Err(StoreError::MustReopen { source }) = &result {
            let mut failure = self.failure.lock();
            // The errors after the first one do not name the cause.
            if !failure.must_reopen && self.disk.damage().is_none() {
                *failure = WriteFailure { error: Some(source.to_string()), must_reopen: true };
            }
        }
        result
    }

    /// The attempts from which this validator abstains. `None` until they are set, even after a restart: a validator
    /// with a new file does not know what it has signed.
    pub fn lost_attempts(&self) -> Result<Option<LostAttempts>, StoreError> {
        self.read(|view| {
            let Some(last_batch) = view.value(rows::ABSTAIN)? else { return Ok(None) };
            Ok(Some(LostAttempts { last_batch, open: view.value(rows::LOST_ATTEMPTS)?.unwrap_or(None) }))
        })
    }

    /// Stores the attempts from which this validator abstains.
    pub fn set_lost_attempts(&self, lost: &LostAttempts) -> Result<(), StoreError> {
        self.change(|change| {
            change.put(rows::ABSTAIN, &lost.last_batch)?;
            change.put(rows::LOST_ATTEMPTS, &lost.open)
        })
    }

    /// Log index of the last seal before the first gap. Every batch up to this seal is stored, was pruned or was
    /// skipped. It is 0 before the first seal.
    pub fn complete_to(&self) -> Result<LogIndex, StoreError> {
        Ok(self.read(View::tally)?.complete)
    }

    /// Lets streams pass the gaps up to a log index. They stay gaps, and missing batches that still arrive are stored.
    pub fn skip_to(&self, at: LogIndex) -> Result<(), StoreError> {
        self.change(|change| {
            change.tally.complete = change.tally.complete.max(at);
            change.advance()
        })
    }

    /// Reads only the index. Never waits for a write.
    fn read<T>(&self, read: impl FnOnce(&View) -> Result<T, StoreError>) -> Result<T, StoreError> {
        let open = self.files()?;
        let view = open.view();
        read(&view)
    }

    /// Reads the index and batches. No segment is deleted meanwhile, so `read` must get its view itself.
    fn read_batches<T>(&self, read: impl FnOnce(&OpenFiles) -> Result<T, StoreError>) -> Result<T, StoreError> {
        let open = self.files()?;
        open.segments.check_intact()?;
        let _pinned = open.segments.pin();
        read(&open)
    }

    /// Writes the changes of `work` durably. If there are none, nothing is written.
    pub(crate) fn change<T>(
        &self,
        work: impl FnOnce(&mut RecordsTransaction<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let _writer = self.writer.lock();
        let (is_written, answer) = self.store_failure(self.files().and_then(|open| open.change(work)))?;
        if is_written {
            *self.failure.lock() = WriteFailure::default();
        }
        Ok(answer)
    }
}
