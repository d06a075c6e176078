//! Verifies every page that the engine reads from a disk.
//!
//! The engine stores a checksum of each page in the page above it, but verifies them only while it opens the file. This
//! layer extends that guarantee for as long as the file is open. Before the engine's check, it computes a checksum of
//! every page, which it updates at each write and compares at each read. The engine therefore never sees bytes other
//! than those that it has verified or written. The checksums are only in memory, so the file's format does not change.

use std::io;
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use redb::{BackendError, StorageBackend};

use super::last_commit::LastCommit;
use crate::damage::{Damage, FileKind};

/// The engine reads and writes whole pages, except for the header in the first one.
pub(super) const PAGE_BYTES: usize = 4_096;
/// Bytes per read while the checksums are computed. Reading in order also fills the system's cache, so that the
/// engine's check does not wait for the disk at every page.
const SCAN_BYTES: usize = 256 * PAGE_BYTES;

/// What the store and the layer below its engine both know about an open file.
#[derive(Debug)]
pub(super) struct FileStatus {
    file: String,
    kind: FileKind,
    /// Set when the engine has verified the file and recovered it from a crash.
    pub(super) recovered: OnceLock<()>,
    /// The first damage that was found.
    pub(super) damage: OnceLock<Damage>,
}

impl FileStatus {
    pub(super) const fn new(file: String, kind: FileKind) -> Self {
        Self { file, kind, recovered: OnceLock::new(), damage: OnceLock::new() }
    }

    /// Stores that the file is damaged. Returns the first damage that was found.
    pub(super) fn report(&self, what: String) -> Damage {
        self.damage.get_or_init(|| Damage { file: self.file.clone(), what, remedy: self.kind.remedy() }).clone()
    }
}

/// A disk whose reads fail if a page has changed.
#[derive(Debug)]
pub(super) struct Verified {
    disk: Box<dyn StorageBackend>,
    /// The CRC-32 of each page: 1 MiB for a file of 1 GiB.
    checksums: Mutex<Vec<u32>>,
    last_commit: LastCommit,
    status: Arc<FileStatus>,
}

impl Verified {
    /// Reads the whole disk.
    pub(super) fn new(disk: Box<dyn StorageBackend>, status: Arc<FileStatus>) -> io::Result<Self> {
        let (len, mut checksums, mut piece) = (disk.len()?, Vec::new(), vec![0; SCAN_BYTES]);
        for offset in (0..len).step_by(SCAN_BYTES) {
            piece.truncate(usize::try_from(len - offset).unwrap_or(SCAN_BYTES));
            disk.read(offset, &mut piece)?;
            checksums.extend(piece.chunks(PAGE_BYTES).map(crc32fast::hash));
        }
        let last_commit = LastCommit::read(&*disk)?;
        Ok(Self { disk, checksums: Mutex::new(checksums), last_commit, status })
    }

    fn damaged(&self, what: String) -> io::Error {
        io::Error::other(self.status.report(what))
    }
}

fn page_at(offset: u64) -> usize {
    usize::try_from(offset / PAGE_BYTES as u64).unwrap_or(usize::MAX)
}

impl StorageBackend for Verified {
    fn len(&self) -> io::Result<u64> {
        self.disk.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        match self.disk.read(offset, out) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return Err(self.damaged("the end of the file is missing".into()));
            }
            read => read?,
        }
        // The header has checksums of its own, and is read only while the file is opened.
        if offset == 0 {
            return Ok(());
        }
        for (page, bytes) in (page_at(offset)..).zip(out.chunks(PAGE_BYTES)) {
            let found = crc32fast::hash(bytes);
            if self.checksums.lock().get(page) != Some(&found) {
                return Err(self.damaged(format!("the page at byte {} has a wrong checksum", page * PAGE_BYTES)));
            }
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.set_len(len)?;
        self.checksums.lock().resize(page_at(len), crc32fast::hash(&[0; PAGE_BYTES]));
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.sync_data()?;
        // During recovery, the header can name a commit that a crash has left incomplete.
        if self.status.recovered.get().is_some() {
            self.last_commit.store(&*self.disk);
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        if offset == 0 {
            if !self.last_commit.accepts(data) {
                return Err(self.damaged("its last commit cannot be read".into()));
            }
            return self.disk.write(offset, data);
        }
        self.disk.write(offset, data)?;
        for (page, bytes) in (page_at(offset)..).zip(data.chunks(PAGE_BYTES)) {
            let written = crc32fast::hash(bytes);
            if let Some(checksum) = self.checksums.lock().get_mut(page) {
                *checksum = written;
            }
        }
        Ok(())
    }

    fn close(&self) -> io::Result<()> {
        self.disk.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.disk.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.disk.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.disk.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.disk.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.disk.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.disk.query_lock_range(start, end)
    }
}
