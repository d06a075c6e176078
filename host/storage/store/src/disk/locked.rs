//! A file that one store has locked as a whole.
//!
//! Every release takes this lock, and `inspect` tests it. The engine's own locks cover only ranges of bytes, and taking
//! them would release this one. So this backend offers the engine no locks.

use std::fs::{File, TryLockError};

use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};

#[derive(Debug)]
pub(super) struct LockedFile {
    backend: FileBackend,
    /// A second handle of the same open file, which shares its lock.
    lock: File,
}

impl LockedFile {
    pub(super) fn new(file: File) -> Result<Self, TryLockError> {
        file.try_lock()?;
        let lock = file.try_clone().map_err(TryLockError::Error)?;
        Ok(Self { backend: FileBackend::new(file), lock })
    }
}

impl StorageBackend for LockedFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.backend.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.backend.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.backend.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.backend.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.backend.write(offset, data)
    }

    /// A reader can outlive the database, and keeps the file open.
    fn close(&self) -> Result<(), BackendError> {
        Ok(self.lock.unlock()?)
    }
}
