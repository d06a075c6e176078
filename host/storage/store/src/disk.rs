//! The disk of a store: a file, or memory that outlives the store.
//!
//! All files are opened here, so that no damaged byte reaches a store. The engine verifies all pages once, [`verified`]
//! does so for every later read, and [`last_commit`] detects a lost commit. With saved [`checksums`], later starts read
//! only what they need. The records also have a [`folder`] of segments, which verify themselves.

pub(crate) mod append;
mod checksums;
pub(crate) mod damage;
pub(crate) mod encoding;
pub(crate) mod file_format;
pub(crate) mod folder;
pub(crate) mod last_commit;
mod locked;
#[cfg(any(test, feature = "lossy"))]
pub mod lossy;
mod memory;
mod overlay;
pub(crate) mod space;
pub(crate) mod tables;
mod verified;

use std::fs::{File, OpenOptions, TryLockError};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::{fmt, io, thread};

use folder::{Directory, Folder};
use kernel::Genesis;
use locked::LockedFile;
use memory::Memory;
use overlay::Overlay;
use parking_lot::Mutex;
use redb::{Database, Durability, ReadableDatabase as _, ReadableTableMetadata as _, StorageBackend, WriteTransaction};
use verified::{FileStatus, Verified};

use crate::disk::damage::{Damage, FileKind};
use crate::error::{StoreError, disk_error};

/// Length of the magic bytes by which the engine recognises its files.
const MAGIC_BYTES: usize = 9;
/// Maximum length of the header, which begins with the magic bytes. When the engine creates a file, it writes first the
/// rest of the header, then the magic bytes, then any other data.
const HEADER_BYTES: usize = 512;
/// A file whose creation was interrupted is at most this large, in bytes.
const UNFINISHED_MAX: u64 = 16 << 20;
/// The unit in which the system reports the blocks of a file.
const BLOCK_BYTES: u64 = 512;

/// The thread that verifies what a start has not read. Nobody has to wait for it.
pub type Verification = JoinHandle<Result<(), StoreError>>;

/// The disk of a store. Clones are the same disk.
#[derive(Clone, Debug)]
pub struct Disk {
    medium: Medium,
    /// Where the checksums of the pages are saved for the next start.
    saved_checksums: Option<PathBuf>,
    /// The status of the file that was opened last.
    status: Arc<Mutex<Option<Arc<FileStatus>>>>,
    /// The device and the inode of that file.
    opened: Arc<Mutex<Option<(u64, u64)>>>,
}

#[derive(Clone, Debug)]
enum Medium {
    File(PathBuf),
    /// A file that is never changed.
    ReadOnly(PathBuf),
    Memory(Arc<Memory>),
    #[cfg(any(test, feature = "lossy"))]
    Lossy(Arc<lossy::LossyDisk>),
}

impl fmt::Display for Disk {
    /// The folder of the file, or `memory`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.medium {
            Medium::File(path) | Medium::ReadOnly(path) => path.parent().unwrap_or(path).display().fmt(f),
            Medium::Memory(_) => f.write_str("memory"),
            #[cfg(any(test, feature = "lossy"))]
            Medium::Lossy(_) => f.write_str("memory"),
        }
    }
}

/// The file in which the checksums of a file's pages are saved.
pub fn checksums_file(path: &Path) -> PathBuf {
    path.with_extension("checksums")
}

impl Disk {
    fn new(medium: Medium) -> Self {
        Self { medium, saved_checksums: None, status: Arc::default(), opened: Arc::default() }
    }

    /// A file. It is created when the store is first opened, and only its owner can read it.
    pub fn file(path: impl Into<PathBuf>) -> Self {
        Self::new(Medium::File(path.into()))
    }

    /// Like [`Disk::file`], for a file that grows large. Its checksums are saved beside it, so that it opens without
    /// being read. Its store then verifies the rest with `verify_in_background`.
    pub fn large_file(path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        Self { saved_checksums: Some(checksums_file(&path)), ..Self::file(path) }
    }

    /// An existing file, whose changes stay in memory.
    pub(crate) fn read_only(path: &Path) -> Self {
        Self::new(Medium::ReadOnly(path.to_owned()))
    }

    /// Memory. It exists as long as a clone of this disk, so a store can be reopened on it. Opening a second store
    /// simulates a `kill -9` of the first: every later operation of the first store fails.
    pub fn memory() -> Self {
        Self::new(Medium::Memory(Arc::new(Memory::default())))
    }

    /// A disk for tests, which can lose power.
    #[cfg(any(test, feature = "lossy"))]
    pub fn lossy(lossy: &Arc<lossy::LossyDisk>) -> Self {
        Self::new(Medium::Lossy(lossy.clone()))
    }

    /// The damage that was found since the file was last opened. All further reads from the disk and all writes fail
    /// then, although their errors may not name the cause.
    pub fn damage(&self) -> Option<Damage> {
        self.status.lock().as_ref()?.damage.get().cloned()
    }

    /// Whether the file that was opened last has been deleted, moved or replaced. Writes to it still succeed, but the
    /// next start will not find them. This asks the file system, so it can block.
    pub fn is_file_gone(&self) -> io::Result<bool> {
        let (Some(path), Some(opened)) = (self.path(), *self.opened.lock()) else { return Ok(false) };
        match path.metadata() {
            Ok(now) => Ok((now.dev(), now.ino()) != opened),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Stores that a segment is damaged. Returns the first damage that was found.
    pub(crate) fn report_segment(&self, path: &Path, what: String) -> Damage {
        let file = path.display().to_string();
        match self.status.lock().as_ref() {
            Some(status) => status.report_in(file, what),
            None => Damage { file, what, remedy: FileKind::Records.remedy() },
        }
    }

    /// Whether the file is open, and was opened without being read.
    pub(crate) fn is_quick(&self) -> bool {
        self.status.lock().as_ref().is_some_and(|status| status.quick.get().is_some() && status.closed.get().is_none())
    }

    /// Makes the next [`Disk::open`] verify everything first.
    pub(crate) fn forget_checksums(&self) {
        self.status.lock().iter().for_each(|status| status.forget_checksums());
    }

    /// Begins a durable transaction. In a large file it also stores which pages are free, because the engine would
    /// otherwise read all pages after a crash.
    pub(crate) fn begin(&self, database: &Database) -> Result<WriteTransaction, StoreError> {
        let mut transaction = begin(database)?;
        transaction.set_quick_repair(self.saved_checksums.is_some());
        Ok(transaction)
    }

    /// If the file was opened without being read, starts a thread that reads all used pages and then calls `more`. It
    /// ends early if the database is closed. [`Disk::damage`] has what it finds.
    pub(crate) fn verify_in_background(
        &self,
        database: &Database,
        more: impl FnOnce() -> Result<(), StoreError> + Send + 'static,
    ) -> Result<Option<Verification>, StoreError> {
        if !self.is_quick() {
            return Ok(None);
        }

        let reader = database.begin_read()?;
        let verify = move || {
            for table in reader.list_tables()? {
                reader.open_untyped_table(table)?.stats()?;
            }
            drop(reader);
            more()
        };
        thread::Builder::new().name("verify".into()).spawn(verify).map(Some).map_err(disk_error)
    }

    /// The folder with the segments of a cluster incarnation. Open the database first: its lock covers the folder too.
    pub(crate) fn folder(&self, genesis: Genesis) -> Box<dyn Folder> {
        match &self.medium {
            Medium::File(path) | Medium::ReadOnly(path) => Box::new(Directory(segments_folder(path, genesis))),
            Medium::Memory(memory) => Box::new(memory.folder()),
            #[cfg(any(test, feature = "lossy"))]
            Medium::Lossy(lossy) => Box::new(lossy.mount()),
        }
    }

    /// The space that the file takes on its disk, in bytes; 0 if it is unknown, or in memory.
    pub(crate) fn occupied_bytes(&self) -> u64 {
        match &self.medium {
            // The engine doubles the length of a full file, but the new part takes no space until it is written.
            Medium::File(path) => path.metadata().map_or(0, |file| file.len().min(file.blocks() * BLOCK_BYTES)),
            Medium::ReadOnly(_) | Medium::Memory(_) => 0,
            #[cfg(any(test, feature = "lossy"))]
            Medium::Lossy(lossy) => lossy.occupied_bytes(),
        }
    }

    /// Opens the database on this disk, and passes it to `load`. Without saved checksums, first verifies all its pages.
    /// Damage that the engine or `load` finds is returned as [`StoreError::DamagedFile`].
    pub(crate) fn open<T>(
        &self,
        kind: FileKind,
        cache_bytes: usize,
        load: impl FnOnce(Database) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let path = self.path().unwrap_or(Path::new(kind.name()));
        let attempt = || {
            let status = Arc::new(FileStatus::new(path.display().to_string(), kind, self.saved_checksums.clone()));
            *self.status.lock() = Some(Arc::clone(&status));
            (self.open_database(&status, cache_bytes), status)
        };

        let (database, status) = match attempt() {
            // The damage may be in the list of free pages, which the engine's check builds again.
            (Err(StoreError::DamagedFile(_)), status) if status.quick.get().is_some() => attempt(),
            opened => opened,
        };

        database.and_then(load).map_err(|error| {
            if let StoreError::Damaged { table, key, what } = &error {
                return status.report(format!("row {key} of table `{table}` cannot be read: {what}")).into();
            }
            error
        })
    }

    fn open_database(&self, status: &Arc<FileStatus>, cache_bytes: usize) -> Result<Database, StoreError> {
        let backend = self.mount()?;
        reset_unfinished(&*backend).map_err(disk_error)?;
        let backend = Verified::new(backend, Arc::clone(status)).map_err(disk_error)?;
        let mut builder = Database::builder();
        builder.set_cache_size(cache_bytes).set_check_integrity_on_open(status.quick.get().is_none());
        let database = builder.create_with_backend(backend).map_err(|error| open_error(status, error.into()))?;
        status.recovered.get_or_init(|| ());
        Ok(database)
    }

    fn path(&self) -> Option<&Path> {
        if let Medium::File(path) | Medium::ReadOnly(path) = &self.medium { Some(path) } else { None }
    }

    fn mount(&self) -> Result<Box<dyn StorageBackend>, StoreError> {
        let failed = |path: &Path, source| StoreError::CannotOpen { path: path.to_owned(), source };
        match &self.medium {
            Medium::File(path) => {
                let file = open_or_create(path).map_err(|error| failed(path, error))?;
                let metadata = file.metadata().map_err(|error| failed(path, error))?;
                match LockedFile::new(file) {
                    Ok(file) => {
                        *self.opened.lock() = Some((metadata.dev(), metadata.ino()));
                        Ok(Box::new(file))
                    }
                    Err(TryLockError::WouldBlock) => Err(StoreError::InUse { path: path.clone() }),
                    Err(TryLockError::Error(error)) => Err(failed(path, error)),
                }
            }
            Medium::ReadOnly(path) => {
                Ok(Box::new(File::open(path).and_then(Overlay::new).map_err(|error| failed(path, error))?))
            }
            Medium::Memory(memory) => Ok(Box::new(memory.mount())),
            #[cfg(any(test, feature = "lossy"))]
            Medium::Lossy(lossy) => Ok(Box::new(lossy.mount())),
        }
    }
}

/// The folder with the segments of a cluster incarnation, beside the file with their index. Its name does not depend on
/// that of the index, so one rename archives the records.
pub fn segments_folder(index: &Path, genesis: Genesis) -> PathBuf {
    index.with_file_name(format!("records-{genesis}.segments"))
}

/// Empties a disk on which the engine was stopped while it created its file. If the magic bytes are still zero, nothing
/// was ever stored. Without this step, the engine would take the unfinished file for that of another program and always
/// reject it.
fn reset_unfinished(backend: &dyn StorageBackend) -> io::Result<()> {
    let len = backend.len()?;
    if len == 0 || len > UNFINISHED_MAX {
        return Ok(());
    }

    let len = usize::try_from(len).unwrap_or(usize::MAX);
    let mut magic = vec![0; len.min(MAGIC_BYTES)];
    backend.read(0, &mut magic)?;
    if magic.iter().any(|byte| *byte != 0) {
        return Ok(());
    }

    let mut rest = vec![0; len.saturating_sub(HEADER_BYTES)];
    if !rest.is_empty() {
        backend.read(HEADER_BYTES as u64, &mut rest)?;
    }
    if rest.iter().all(|byte| *byte == 0) {
        backend.set_len(0)?;
        backend.sync_data()?;
    }
    Ok(())
}

/// Opens or creates the file. For a new file, also flushes the directory: otherwise the whole file could be missing
/// after a power cut.
fn open_or_create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true);
    match options.open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        opened => return opened,
    }

    options.create(true).truncate(false);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let file = options.open(path)?;
    sync_parent(path)?;
    Ok(file)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(parent)?.sync_all()
}

fn open_error(status: &FileStatus, error: redb::Error) -> StoreError {
    if let redb::Error::Corrupted(what) = &error {
        return status.report(format!("its check failed: {what}")).into();
    }
    // No release has written one of the engine's older formats.
    if matches!(error, redb::Error::UpgradeRequired(_))
        || matches!(&error, redb::Error::Io(source) if source.kind() == io::ErrorKind::InvalidData)
    {
        return status.report("its header is not that of a pingward store".into()).into();
    }
    disk_error(error)
}

/// Begins a transaction that is durable once it is committed. The commit has two phases: after a crash, a half-written
/// transaction is never accepted, even if stored bytes were chosen to forge a checksum.
pub(crate) fn begin(database: &Database) -> Result<WriteTransaction, StoreError> {
    let mut transaction = database.begin_write()?;
    transaction.set_durability(Durability::Immediate)?;
    transaction.set_two_phase_commit(true);
    Ok(transaction)
}
