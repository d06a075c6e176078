//! Memory that outlives the stores on it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use redb::backends::InMemoryBackend;
use redb::{BackendError, StorageBackend};

use super::folder::{Access, Folder};

#[derive(Debug, Default)]
pub(super) struct Memory {
    database: Arc<InMemoryBackend>,
    /// Locked during each operation, so that no other store is opened in the middle of one.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// How many stores were opened on it. Only operations of the latest store succeed.
    generation: u64,
    folder: BTreeMap<u64, Arc<InMemoryBackend>>,
}

impl Memory {
    /// Opens the database for a new store.
    pub(super) fn mount(self: &Arc<Self>) -> MemoryFile {
        let mut state = self.state();
        state.generation += 1;
        let mount = MemoryMount { memory: Arc::clone(self), generation: state.generation };
        MemoryFile { mount, bytes: Arc::clone(&self.database) }
    }

    /// The folder, for the latest store.
    pub(super) fn folder(self: &Arc<Self>) -> MemoryMount {
        MemoryMount { memory: Arc::clone(self), generation: self.state().generation }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// One store's access to a memory disk.
#[derive(Clone, Debug)]
pub(super) struct MemoryMount {
    memory: Arc<Memory>,
    generation: u64,
}

impl MemoryMount {
    fn run_if_current<T, E: From<io::Error>>(
        &self,
        operation: impl FnOnce(&mut State) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut state = self.memory.state();
        if state.generation != self.generation {
            return Err(io::Error::other("another store was opened on this memory").into());
        }
        operation(&mut state)
    }
}

impl Folder for MemoryMount {
    fn list(&self) -> io::Result<Vec<u64>> {
        self.run_if_current(|state| Ok(state.folder.keys().copied().collect()))
    }

    fn open(&self, number: u64, access: Access) -> io::Result<Box<dyn StorageBackend>> {
        let bytes = self.run_if_current(|state| {
            if access == Access::Create {
                state.folder.insert(number, Arc::default());
            }
            state.folder.get(&number).cloned().ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))
        })?;
        Ok(Box::new(MemoryFile { mount: self.clone(), bytes }))
    }

    fn remove(&self, number: u64) -> io::Result<()> {
        self.run_if_current(|state| {
            state.folder.remove(&number).map(drop).ok_or_else(|| io::ErrorKind::NotFound.into())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.run_if_current(|_| Ok(()))
    }
}

#[derive(Debug)]
pub(super) struct MemoryFile {
    mount: MemoryMount,
    bytes: Arc<InMemoryBackend>,
}

impl StorageBackend for MemoryFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.mount.run_if_current(|_| self.bytes.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.mount.run_if_current(|_| self.bytes.read(offset, out))
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.mount.run_if_current(|_| self.bytes.set_len(len))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.mount.run_if_current(|_| self.bytes.sync_data())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.mount.run_if_current(|_| {
            let end = offset + data.len() as u64;
            if self.bytes.len()? < end {
                self.bytes.set_len(end)?;
            }
            self.bytes.write(offset, data)
        })
    }
}
