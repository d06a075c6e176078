//! The folder of a lossy disk. Until the folder is synced, a power cut may undo each creation and each deletion.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use redb::StorageBackend;

use super::{Failure, LossyDisk, Mount};
use crate::disk::folder::{Access, Folder};

/// Each file is a disk of its own, with the same power supply.
#[derive(Debug, Default)]
pub(super) struct Files {
    synced: BTreeMap<u64, Arc<LossyDisk>>,
    current: BTreeMap<u64, Arc<LossyDisk>>,
}

impl Files {
    pub(super) fn copy(&self) -> Self {
        let current: BTreeMap<_, _> = self.current.iter().map(|(number, file)| (*number, file.copy())).collect();
        Self { synced: current.clone(), current }
    }

    pub(super) fn discard_unsynced(&mut self, lying: bool, draw: &mut impl FnMut(u64) -> u64) {
        let numbers: BTreeSet<u64> = self.synced.keys().chain(self.current.keys()).copied().collect();
        let mut survived = BTreeMap::new();
        for number in numbers {
            let names = if lying || draw(2) == 0 { &self.synced } else { &self.current };
            if let Some(file) = names.get(&number) {
                file.discard_unsynced(lying, draw);
                survived.insert(number, Arc::clone(file));
            }
        }
        *self = Self { synced: survived.clone(), current: survived };
    }
}

impl Folder for Mount {
    fn list(&self) -> io::Result<Vec<u64>> {
        Ok(self.lossy.inner().files.current.keys().copied().collect())
    }

    fn open(&self, number: u64, access: Access) -> io::Result<Box<dyn StorageBackend>> {
        if access == Access::Create {
            self.change(|inner, _| inner.files.current.insert(number, LossyDisk::new(&self.lossy.power)))?;
        }
        let lossy = self.lossy.inner().files.current.get(&number).cloned().ok_or(io::ErrorKind::NotFound)?;
        Ok(Box::new(Self { lossy, start: self.start }))
    }

    fn remove(&self, number: u64) -> io::Result<()> {
        let file = self.change(|inner, _| inner.files.current.remove(&number))?.ok_or(io::ErrorKind::NotFound)?;
        let blocks = file.inner().blocks.len();
        self.lossy.power.release(blocks);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.change(|inner, failure| {
            if failure != Some(Failure::LyingSync) {
                inner.files.synced = inner.files.current.clone();
            }
        })?;
        Ok(())
    }
}
