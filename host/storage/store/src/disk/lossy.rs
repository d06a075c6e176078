//! For tests: disks that fail on purpose. Until a sync, every write may be lost or torn. After a power cut the disk has
//! all synced data, and a random part of the sectors that were written since. Disks with the same [`Power`] fail at the
//! same instant, and share their free space.

mod folder;

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use folder::Files;
use parking_lot::{Condvar, Mutex, MutexGuard};
use redb::{BackendError, StorageBackend};

const SECTOR: usize = 512;
/// The unit in which a file takes space, in bytes.
const BLOCK: u64 = 4_096;

/// How disks fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The machine loses power.
    PowerCut,
    /// The disk rejects operations, but the machine keeps running: unsynced data is not lost.
    Refusal,
    /// The machine loses power, and synced data is lost too: a planted fault that every test must detect.
    LyingSync,
}

/// The power supply that the disks of one machine share.
#[derive(Debug, Default)]
pub struct Power {
    supply: Mutex<Supply>,
    thawed: Condvar,
}

#[derive(Debug, Default)]
struct Supply {
    operations: u64,
    /// The number of the operation that fails first, and how the disks fail.
    planned_failure: Option<(u64, Failure)>,
    failed: bool,
    /// Whether operations that change a disk wait for [`Power::thaw`].
    frozen: bool,
    /// Number of restarts of the machine. Operations on mounts from before the last restart fail.
    starts: u64,
    /// `None`: the disks never fill up.
    free_bytes: Option<u64>,
}

/// A disk that can fail: a file, and a folder with more files.
#[derive(Debug)]
pub struct LossyDisk {
    power: Arc<Power>,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    synced: Vec<u8>,
    current: Vec<u8>,
    pending: Vec<Pending>,
    /// The blocks that were written. As in a sparse file, the others take no space.
    blocks: BTreeSet<u64>,
    files: Files,
}

#[derive(Debug)]
enum Pending {
    Len(u64),
    Bytes(u64, Vec<u8>),
}

/// One store's access to the disk.
#[derive(Debug)]
pub(crate) struct Mount {
    lossy: Arc<LossyDisk>,
    start: u64,
}

impl Power {
    fn supply(&self) -> MutexGuard<'_, Supply> {
        self.supply.lock()
    }

    /// Makes all operations that change a disk fail, beginning with the `at`-th one from now.
    pub fn fail_at(&self, at: u64, failure: Failure) {
        let mut supply = self.supply();
        supply.planned_failure = Some((supply.operations + at, failure));
    }

    /// Sets the free space of the disks. A write that needs more stores the bytes that fit, and fails.
    pub fn set_free_bytes(&self, free_bytes: Option<u64>) {
        self.supply().free_bytes = free_bytes;
    }

    /// Takes the space of a block; `false` if the disks are full.
    fn allocate_block(&self) -> bool {
        let mut supply = self.supply();
        let Some(free) = &mut supply.free_bytes else { return true };
        free.checked_sub(BLOCK).map(|left| *free = left).is_some()
    }

    fn release(&self, blocks: usize) {
        let mut supply = self.supply();
        supply.free_bytes = supply.free_bytes.map(|free| free + blocks as u64 * BLOCK);
    }

    /// Operations that change a disk do not return until [`Power::thaw`].
    pub fn freeze(&self) {
        self.supply().frozen = true;
    }

    /// Lets waiting operations continue.
    pub fn thaw(&self) {
        self.supply().frozen = false;
        self.thawed.notify_all();
    }

    fn wait_for_thaw(&self) {
        self.thawed.wait_while(&mut self.supply(), |supply| supply.frozen);
    }

    /// Number of operations so far that changed a disk.
    pub fn operations(&self) -> u64 {
        self.supply().operations
    }

    /// Whether an operation has failed since the last start.
    pub fn has_failed(&self) -> bool {
        self.supply().failed
    }

    /// Restarts the machine. Each disk then has only the data that survived the failure. `draw` returns random numbers
    /// below its argument.
    pub fn restart(&self, disks: &[&LossyDisk], draw: &mut impl FnMut(u64) -> u64) {
        let mut supply = self.supply();
        match supply.planned_failure {
            Some((_, Failure::PowerCut)) => disks.iter().for_each(|disk| disk.discard_unsynced(false, draw)),
            Some((_, Failure::LyingSync)) => disks.iter().for_each(|disk| disk.discard_unsynced(true, draw)),
            Some((_, Failure::Refusal)) | None => {}
        }

        supply.starts += 1;
        supply.planned_failure = None;
        supply.failed = false;
    }

    /// Counts an operation that changes a disk. Rejects it if the disks have failed, or if the machine was restarted
    /// after the disk was mounted. Otherwise returns how the disks are going to fail, if a failure is planned.
    fn count_operation(&self, start: u64) -> io::Result<Option<Failure>> {
        let mut supply = self.supply();
        if supply.starts != start {
            return Err(io::Error::other("the machine was restarted"));
        }

        supply.operations += 1;
        if supply.planned_failure.is_some_and(|(at, _)| supply.operations >= at) {
            supply.failed = true;
            return Err(io::Error::other("the disk failed"));
        }
        Ok(supply.planned_failure.map(|(_, failure)| failure))
    }
}

impl LossyDisk {
    /// An empty disk.
    pub fn new(power: &Arc<Power>) -> Arc<Self> {
        Arc::new(Self { power: Arc::clone(power), inner: Mutex::default() })
    }

    /// Another disk with the current data of this one, as if its file were copied while it is in use.
    pub fn copy(&self) -> Arc<Self> {
        let original = self.inner();
        let bytes = original.current.clone();
        let blocks = original.blocks.clone();
        let files = original.files.copy();
        let inner = Inner { synced: bytes.clone(), current: bytes, pending: Vec::new(), blocks, files };
        Arc::new(Self { power: Arc::clone(&self.power), inner: Mutex::new(inner) })
    }

    /// Flips bits of one byte, as a failing disk does. `choose` gets the data, and returns the offset and the bits.
    pub fn damage(&self, choose: impl FnOnce(&[u8]) -> (usize, u8)) {
        let inner = &mut *self.inner();
        let (offset, bits) = choose(&inner.current);
        for byte in [inner.current.get_mut(offset), inner.synced.get_mut(offset)].into_iter().flatten() {
            *byte ^= bits;
        }
    }

    /// The space that the file takes, without the folder.
    pub(crate) fn occupied_bytes(&self) -> u64 {
        self.inner().blocks.len() as u64 * BLOCK
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    pub(crate) fn mount(self: &Arc<Self>) -> Mount {
        Mount { lossy: Arc::clone(self), start: self.power.supply().starts }
    }

    fn discard_unsynced(&self, lying: bool, draw: &mut impl FnMut(u64) -> u64) {
        let mut inner = self.inner();
        let mut survived = std::mem::take(&mut inner.synced);
        for pending in std::mem::take(&mut inner.pending) {
            if !lying {
                apply_partially(&mut survived, pending, draw);
            }
        }

        inner.current.clone_from(&survived);
        inner.synced = survived;
        inner.files.discard_unsynced(lying, draw);
    }
}

fn apply_partially(bytes: &mut Vec<u8>, pending: Pending, draw: &mut impl FnMut(u64) -> u64) {
    match pending {
        Pending::Len(len) => {
            if draw(2) == 0 {
                set_len(bytes, len as usize);
            }
        }
        Pending::Bytes(offset, data) => {
            // A third of the writes survive completely, a third partially, and a third not at all.
            let extent = draw(3);
            for (at, sector) in data.chunks(SECTOR).enumerate() {
                if extent == 0 || extent == 1 && draw(2) == 0 {
                    put(bytes, offset as usize + at * SECTOR, sector);
                }
            }
        }
    }
}

/// `Vec::resize` writes single bytes in a build without optimisation, which would take much of the tests' time.
fn set_len(bytes: &mut Vec<u8>, len: usize) {
    bytes.truncate(len);
    bytes.extend_from_slice(&vec![0; len - bytes.len()]);
}

fn put(bytes: &mut Vec<u8>, offset: usize, data: &[u8]) {
    let end = offset + data.len();
    if bytes.len() < end {
        set_len(bytes, end);
    }
    if let Some(to) = bytes.get_mut(offset..end) {
        to.copy_from_slice(data);
    }
}

impl Mount {
    fn change<T>(&self, operation: impl FnOnce(&mut Inner, Option<Failure>) -> T) -> Result<T, BackendError> {
        self.lossy.power.wait_for_thaw();
        let mut inner = self.lossy.inner();
        let failure = self.lossy.power.count_operation(self.start)?;
        Ok(operation(&mut inner, failure))
    }
}

impl StorageBackend for Mount {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.lossy.inner().current.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let inner = self.lossy.inner();
        let offset = offset as usize;
        let from = inner.current.get(offset..offset + out.len());
        out.copy_from_slice(from.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))?);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.change(|inner, _| {
            set_len(&mut inner.current, len as usize);
            inner.pending.push(Pending::Len(len));
            self.lossy.power.release(inner.blocks.split_off(&len.div_ceil(BLOCK)).len());
        })
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.change(|inner, failure| {
            // With this fault, syncs succeed but store nothing. After the power cut, the disk has only the data that
            // was synced before `Power::fail_at` was called.
            if failure != Some(Failure::LyingSync) {
                // Copy only the changes: copying the whole disk at each sync would take most of a simulation's time.
                for pending in std::mem::take(&mut inner.pending) {
                    match pending {
                        Pending::Len(len) => set_len(&mut inner.synced, len as usize),
                        Pending::Bytes(offset, data) => put(&mut inner.synced, offset as usize, &data),
                    }
                }
            }
        })
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.change(|inner, _| {
            let mut end = offset + data.len() as u64;
            for block in offset / BLOCK..end.div_ceil(BLOCK) {
                if !inner.blocks.contains(&block) && !self.lossy.power.allocate_block() {
                    end = offset.max(block * BLOCK);
                    break;
                }
                inner.blocks.insert(block);
            }

            let fitting = data.get(..(end - offset) as usize).unwrap_or_default();
            put(&mut inner.current, offset as usize, fitting);
            inner.pending.push(Pending::Bytes(offset, fitting.to_vec()));
            if fitting.len() < data.len() { Err(BackendError::Io(io::ErrorKind::StorageFull.into())) } else { Ok(()) }
        })?
    }
}
