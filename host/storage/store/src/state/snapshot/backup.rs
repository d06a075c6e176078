//! A snapshot in a file that people keep. [Records](crate::backup_records) may follow it there.

use std::fmt::Debug;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use kernel::ClusterId;
use kernel::base::hasher::Hasher;

use super::{
    FORMAT, HEAD_MAX, Head, MAGIC, TABLES, not_a_snapshot, read_bytes, read_head_bytes, read_rows, unknown_table,
};
use crate::Store;
use crate::error::StoreError;
use crate::state::rows::last_applied::{LastApplied, LogPosition};
use crate::state::spool::{Spool, SpoolReader};

const DIGEST_BYTES: usize = 32;

/// Why a path cannot be used as a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("the backup cannot be read: {0}")]
    Unreadable(#[from] io::Error),
    #[error("this is a folder, and not a backup")]
    Folder,
    /// A backup is read several times.
    #[error("this is a pipe or a device, and a backup must be a file")]
    NotAFile,
    #[error("this file does not begin like a backup")]
    NotABackup,
    /// The text is the first problem that was found.
    #[error("this is not a complete backup: {0}")]
    Incomplete(String),
}

impl BackupError {
    pub const fn hint(&self) -> &'static str {
        match self {
            Self::Unreadable(_) => "check the path and its permissions",
            Self::Folder => "name one of its files `*.backup`; the newest has the highest number",
            Self::NotAFile => "save or unpack it into a file first, as in `zcat lab.gz > lab.backup`",
            Self::NotABackup => {
                "if it is compressed or encrypted, unpack it into a file first, as in `zcat lab.gz > lab.backup`; \
                 otherwise name a file that `pingward cluster backup` has written"
            }
            Self::Incomplete(_) => "copy it again, or use another backup",
        }
    }
}

impl From<StoreError> for BackupError {
    fn from(error: StoreError) -> Self {
        Self::Incomplete(if let StoreError::NotASnapshot { what } = error { what } else { error.to_string() })
    }
}

/// A pass over a backup's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupStep {
    Checking,
    Restoring,
}

/// Learns how far a pass has come. `()` ignores that.
pub trait BackupProgress: Debug + Sync {
    fn report(&self, step: BackupStep, read_bytes: u64, all_bytes: u64);
}

impl BackupProgress for () {
    fn report(&self, _: BackupStep, _: u64, _: u64) {}
}

/// A snapshot that was read completely, and whose digest matches.
#[derive(Debug)]
pub struct Backup {
    pub(super) spool: Spool,
    head: Head,
}

impl Backup {
    /// The first bytes of every backup.
    pub const MAGIC: &'static [u8] = MAGIC;

    /// Like [`Self::read`], for a path that a user has named. Its first bytes decide whether more is read.
    pub fn open(path: &Path, progress: &dyn BackupProgress) -> Result<Self, BackupError> {
        // Opening a named pipe would wait for its writer.
        match path.metadata()? {
            found if found.is_dir() => return Err(BackupError::Folder),
            found if !found.is_file() => return Err(BackupError::NotAFile),
            _ => {}
        }

        let spool = Spool::of_file(File::open(path)?)?;
        if !MAGIC.starts_with(&spool.read(0, MAGIC.len())?) {
            return Err(BackupError::NotABackup);
        }
        Ok(Self::check(spool, progress)?)
    }

    /// Reads and checks the whole snapshot, but not the records that may follow it.
    ///
    /// # Errors
    /// [`StoreError::NotASnapshot`]: the file is not a snapshot, is incomplete, or was created by a newer release.
    pub fn read(file: File) -> Result<Self, StoreError> {
        Self::of_spool(Spool::of_file(file).map_err(not_a_snapshot)?)
    }

    /// Like [`Self::read`], for a snapshot of a store.
    pub fn of_spool(spool: Spool) -> Result<Self, StoreError> {
        Self::check(spool, &())
    }

    /// The cluster that a file names. Only its head is read; `None` if that is damaged. The format of a
    /// newer release is an error.
    pub fn cluster_of(path: &Path) -> io::Result<Option<ClusterId>> {
        let start = Spool::of_file(File::open(path)?)?.read(0, 2 * HEAD_MAX)?;
        let head = read_head_bytes(&mut start.as_slice()).ok().and_then(|bytes| minicbor::decode::<Head>(&bytes).ok());
        match head {
            Some(head) if head.format > FORMAT && numbers(&head.release) > numbers(env!("CARGO_PKG_VERSION")) => {
                Err(io::ErrorKind::Unsupported.into())
            }
            head => Ok(head.map(|head| head.cluster)),
        }
    }

    /// Only the rows show where the snapshot ends, so they are parsed while their digest is computed.
    fn check(spool: Spool, progress: &dyn BackupProgress) -> Result<Self, StoreError> {
        let report = |position: u64| progress.report(BackupStep::Checking, position, spool.len());
        let mut hashing = HashingReader { from: SpoolReader::reporting(&spool, &report), digest: Hasher::default() };
        let head = read_rows(&mut hashing, &mut |table, _, _| {
            if table < TABLES.len() { Ok(()) } else { Err(unknown_table()) }
        })?;

        let HashingReader { mut from, digest } = hashing;
        if read_bytes(&mut from, DIGEST_BYTES, DIGEST_BYTES)? != digest.finish().0 {
            return Err(not_a_snapshot("digest mismatch"));
        }
        if head.cluster.id.is_empty() {
            return Err(not_a_snapshot("it was created before its super had a cluster"));
        }

        spool.end_at(from.position());
        Ok(Self { spool, head })
    }

    /// The cluster whose state the backup contains.
    pub const fn cluster(&self) -> &ClusterId {
        &self.head.cluster
    }

    /// The release that created it.
    pub fn release(&self) -> &str {
        &self.head.release
    }

    /// Position of the last log entry that was applied to the state in the backup.
    pub const fn applied(&self) -> Option<LogPosition> {
        self.head.last_applied.applied
    }

    /// The group of supers at that position.
    pub const fn members(&self) -> &crate::Membership {
        &self.head.last_applied.membership
    }

    /// Its size in bytes, without any records.
    pub fn len(&self) -> u64 {
        self.spool.len()
    }

    /// Always `false`, because every backup has a head.
    pub fn is_empty(&self) -> bool {
        self.spool.is_empty()
    }
}

impl Store {
    /// Restores a backup into this store, which must be empty. The store then has the state of the backup's cluster,
    /// and no log. The caller must then commit an entry that starts a new incarnation of the cluster, with
    /// [`Store::commit`].
    pub fn restore_backup(&self, backup: &Backup, progress: &dyn BackupProgress) -> Result<LastApplied, StoreError> {
        if self.last_applied()? != LastApplied::default() || !self.cluster()?.id.is_empty() {
            return Err(not_a_snapshot("this store is not empty"));
        }

        let report = |position: u64| progress.report(BackupStep::Restoring, position, backup.len());
        self.replace(&mut SpoolReader::reporting(&backup.spool, &report), backup.head.clone())
    }
}

/// The parts of a release's name, for a comparison.
fn numbers(release: &str) -> Vec<u64> {
    release.split(['.', '-']).map_while(|part| part.parse().ok()).collect()
}

struct HashingReader<'a> {
    from: SpoolReader<'a>,
    digest: Hasher,
}

impl Read for HashingReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let len = self.from.read(out)?;
        self.digest.update(out.get(..len).unwrap_or_default());
        Ok(len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_release_can_have_a_newer_format() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let cluster = kernel::testing::cluster_id();
        for (release, is_newer) in [("0.9.0", false), (env!("CARGO_PKG_VERSION"), false), ("99.0.0", true)] {
            let head = kernel::base::cbor::to_bytes(&Head {
                format: FORMAT + 2,
                release: release.into(),
                cluster: cluster.clone(),
                last_applied: LastApplied::default(),
                history: Default::default(),
            });
            std::fs::write(&file, [MAGIC, &(head.len() as u32).to_be_bytes(), &head].concat()).unwrap();
            assert_eq!(Backup::cluster_of(file.path()).ok(), (!is_newer).then(|| Some(cluster.clone())), "{release}");
        }
    }
}
