//! Errors of the store. Each variant has its own remedy.

use std::path::PathBuf;

use kernel::{Genesis, LogIndex};

use crate::disk::damage::{Damage, FileKind};

/// Why an operation of the store failed. Each variant has its own remedy.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process, or another store in this process, has the file open. Stop it, or give this node its own
    /// `data_dir`.
    #[error("{} is in use by another process: stop it, or give this node its own data_dir", path.display())]
    InUse {
        /// The file.
        path: PathBuf,
    },
    /// The file cannot be opened or created.
    #[error("{} cannot be opened: {}", path.display(), remedy_for_open(source))]
    CannotOpen {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The file does not contain the data that was written to it.
    #[error(transparent)]
    DamagedFile(#[from] Damage),
    /// Written by a newer release. Upgrade this node; do not delete the file.
    #[error(
        "the store has format {found}, written by pingward {release}; this release reads up to format {newest}: \
         upgrade to {release} or later, and keep the file"
    )]
    TooNew {
        /// Its format.
        found: u16,
        /// The newest format that this release reads.
        newest: u16,
        /// The release that wrote it.
        release: String,
    },
    /// The file belongs to another cluster, or to another incarnation of this one. Move it away, or name another
    /// `data_dir`.
    #[error("the records belong to the cluster with genesis {found}, this node to {expected}: move the file away")]
    OtherCluster {
        /// Genesis in the file.
        found: Genesis,
        /// Genesis of the node's cluster.
        expected: Genesis,
    },
    /// The disk failed. No acknowledged data is lost, but operations fail until the store is reopened.
    #[error("a disk operation failed ({source}): no acknowledged data is lost, but the store must be reopened")]
    MustReopen {
        /// The error of the storage engine.
        source: Box<redb::Error>,
    },
    /// A row has valid checksums, but cannot be decoded or contradicts other rows.
    #[error(
        "row {key} of table `{table}` in {} cannot be read ({what}); {}",
        FileKind::of_table(table).name(), FileKind::of_table(table).remedy()
    )]
    Damaged {
        table: &'static str,
        /// The key of the row.
        key: String,
        /// Why the row cannot be read.
        what: String,
    },
    /// The log index is stored already. Do not apply its command again.
    #[error("log index {index} is stored already, the last one is {applied}")]
    AlreadyApplied {
        /// The log index that was to be stored.
        index: LogIndex,
        /// The last log index that is stored.
        applied: LogIndex,
    },
    /// The data is not a snapshot, or not one for this store. Nothing was changed. Use another snapshot.
    #[error("not a valid snapshot for this store ({what}): nothing was changed; use another snapshot")]
    NotASnapshot {
        /// Why the data is rejected.
        what: String,
    },
    /// The log index of the last entry differs from that in the rows. This is a bug in the caller. Nothing was written.
    #[error("the entries end at log index {entries}, but their rows at {rows}: nothing was written")]
    Mismatch {
        /// Log index of the last entry.
        entries: LogIndex,
        /// The last applied log index according to the rows.
        rows: LogIndex,
    },
}

impl StoreError {
    /// The error for a row that does not contain the data that was written.
    pub(crate) fn damaged(table: &'static str, key: impl std::fmt::Display, what: impl std::fmt::Display) -> Self {
        Self::Damaged { table, key: key.to_string(), what: what.to_string() }
    }
}

fn remedy_for_open(error: &std::io::Error) -> &'static str {
    // The same on Linux and macOS.
    const EMFILE: i32 = 24;
    if error.raw_os_error() == Some(EMFILE) {
        "the limit of open files is reached; raise it (LimitNOFILE= in a systemd unit, or `ulimit -Hn`)"
    } else {
        "check that the directory exists and that this user may write to it"
    }
}

macro_rules! from_engine_errors {
    ($($error:ident),+) => {
        $(impl From<redb::$error> for StoreError {
            fn from(error: redb::$error) -> Self {
                disk_error(error)
            }
        })+
    };
}

// An `io::Error` is left out, because it may come from a snapshot or a backup, which needs another remedy.
from_engine_errors!(
    Error,
    StorageError,
    TableError,
    TransactionError,
    CommitError,
    CursorError,
    CompactionError,
    SetDurabilityError
);

/// Converts an error of the storage engine, or of the files beneath it.
pub(crate) fn disk_error(error: impl Into<redb::Error>) -> StoreError {
    let error = error.into();
    if let redb::Error::Io(source) = &error
        && let Some(damage) = source.get_ref().and_then(|source| source.downcast_ref::<Damage>())
    {
        return damage.clone().into();
    }
    if let redb::Error::Corrupted(what) = &error {
        return StoreError::damaged("(pages)", "-", what);
    }
    StoreError::MustReopen { source: Box::new(error) }
}
