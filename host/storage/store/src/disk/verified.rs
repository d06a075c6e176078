//! Verifies every page that the engine reads from a disk.
//!
//! The engine stores a checksum of each page in the page above it, but verifies them only in its check of the whole
//! file. This layer extends that guarantee. Before that check, it computes [`Checksums`] of all pages, which it updates
//! at each write, compares at each read, and passes on to the next start. The engine therefore never sees bytes other
//! than those that it has verified or written.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;
use redb::{BackendError, StorageBackend};

use super::checksums::Checksums;
use super::last_commit::LastCommit;
use crate::disk::damage::{Damage, FileKind};

/// What the store and the layer below its engine both know about an open file.
#[derive(Debug)]
pub(super) struct FileStatus {
    file: String,
    kind: FileKind,
    /// Where the checksums are saved.
    saved_checksums: Option<PathBuf>,
    /// Set if the saved checksums were used, so that most pages have not been read.
    pub(super) quick: OnceLock<()>,
    /// Set when the engine has opened the file and recovered it from a crash.
    pub(super) recovered: OnceLock<()>,
    pub(super) closed: OnceLock<()>,
    /// The first damage that was found.
    pub(super) damage: OnceLock<Damage>,
}

impl FileStatus {
    pub(super) fn new(file: String, kind: FileKind, saved_checksums: Option<PathBuf>) -> Self {
        let [quick, recovered, closed] = Default::default();
        Self { file, kind, saved_checksums, quick, recovered, closed, damage: OnceLock::new() }
    }

    /// Stores that the file is damaged. Returns the first damage that was found.
    pub(super) fn report(&self, what: String) -> Damage {
        self.report_in(self.file.clone(), what)
    }

    /// Like [`FileStatus::report`], for any file of the store.
    pub(super) fn report_in(&self, file: String, what: String) -> Damage {
        self.forget_checksums();
        self.damage.get_or_init(|| Damage { file, what, remedy: self.kind.remedy() }).clone()
    }

    /// Makes the next start verify everything first.
    pub(super) fn forget_checksums(&self) {
        let _may_be_missing = self.saved_checksums.as_ref().map(std::fs::remove_file);
    }
}

/// A disk whose reads fail if a page has changed.
#[derive(Debug)]
pub(super) struct Verified {
    disk: Box<dyn StorageBackend>,
    checksums: RwLock<Checksums>,
    last_commit: LastCommit,
    status: Arc<FileStatus>,
}

impl Verified {
    /// Reads the whole disk, unless its checksums were saved.
    pub(super) fn new(disk: Box<dyn StorageBackend>, status: Arc<FileStatus>) -> io::Result<Self> {
        let mut checksums = Checksums::new(status.saved_checksums.as_deref());
        if checksums.load(&*disk).unwrap_or(false) {
            status.quick.get_or_init(|| ());
        } else {
            checksums.compute(&*disk)?;
        }
        let last_commit = LastCommit::read(&*disk)?;
        Ok(Self { disk, checksums: RwLock::new(checksums), last_commit, status })
    }

    fn damaged(&self, what: String) -> BackendError {
        BackendError::Io(io::Error::other(self.status.report(what)))
    }
}

impl StorageBackend for Verified {
    fn len(&self) -> Result<u64, BackendError> {
        self.disk.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        match self.disk.read(offset, out) {
            Err(BackendError::Io(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return Err(self.damaged("the end of the file is missing".into()));
            }
            read => read?,
        }

        // The header has checksums of its own, and is read only while the file is opened.
        if offset == 0 {
            return Ok(());
        }
        let wrong = self.checksums.read().first_wrong(offset, out);
        match wrong {
            Some(at) => Err(self.damaged(format!("the page at byte {at} has a wrong checksum"))),
            None => Ok(()),
        }
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.disk.set_len(len)?;
        self.checksums.write().resize(len);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.disk.sync_data()?;

        // During recovery, the header can name a commit that a crash has left incomplete.
        if self.status.recovered.get().is_some() {
            self.last_commit.store(&*self.disk);
        }
        if self.status.recovered.get().is_some() || self.status.quick.get().is_some() {
            let _best_effort = self.checksums.write().save(&*self.disk);
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        if offset == 0 {
            if !self.last_commit.accepts(data) {
                return Err(self.damaged("its last commit cannot be read".into()));
            }
            return self.disk.write(offset, data);
        }

        self.disk.write(offset, data)?;
        self.checksums.write().update(offset, data);
        Ok(())
    }

    fn close(&self) -> Result<(), BackendError> {
        self.status.closed.get_or_init(|| ());
        self.disk.close()
    }
}
