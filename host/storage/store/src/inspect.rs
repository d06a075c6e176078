//! Checks the files of a node as its start would, but does not change or lock them.

use std::fs::{File, TryLockError};
use std::path::Path;

use kernel::replay::history_reach::{HistoryDemand, HistoryUsage};

use crate::records::OpenFiles;
use crate::{Disk, FileKind, LogFile, Store, StoreError};

/// What an intact file contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inspection {
    State {
        /// The index of the last applied log entry.
        applied: Option<u64>,
        /// Whether the state was written with a log, so that the super cannot start without that log.
        needs_log: bool,
        /// The extent of history, and what the state needs it for; `None` before the cluster is created.
        history: Option<(HistoryUsage, HistoryDemand)>,
    },
    Log {
        /// Whether the log belongs to a replica.
        is_bound: bool,
        /// The index of the last purged entry, which the state must contain.
        purged: Option<u64>,
    },
    Records,
}

/// Verifies all checksums of an existing file, and for records also those of their segments.
///
/// # Errors
/// [`StoreError::InUse`] if a node has the file open; otherwise the error with which the node would reject it.
pub fn inspect(path: &Path, kind: FileKind) -> Result<Inspection, StoreError> {
    check_unused(path)?;
    let inspection = read(&Disk::read_only(path), kind);
    // A lock would keep the node from starting. If it has started meanwhile, its writes look like damage.
    check_unused(path)?;
    inspection
}

fn read(disk: &Disk, kind: FileKind) -> Result<Inspection, StoreError> {
    match kind {
        FileKind::State => {
            let store = Store::open(disk, u64::MAX)?;
            let applied = store.last_applied()?.applied.map(|position| position.index);
            let state = store.load()?;
            let usage = store.history_usage()?;
            let history = state.is_created().then(|| (usage, HistoryDemand::of(&state)));
            Ok(Inspection::State { applied, needs_log: applied.is_some() && !store.is_without_log()?, history })
        }
        FileKind::Log => {
            let (_, head) = LogFile::open(disk)?;
            let purged = head.purged.map(|position| position.index);
            Ok(Inspection::Log { is_bound: head.identity.is_some(), purged })
        }
        FileKind::Records => OpenFiles::verify(disk).map(|()| Inspection::Records),
    }
}

/// Whether a running node has this file open.
pub fn is_in_use(path: &Path) -> bool {
    matches!(check_unused(path), Err(StoreError::InUse { .. }))
}

pub(crate) fn check_unused(path: &Path) -> Result<(), StoreError> {
    let failed = |source| StoreError::CannotOpen { path: path.to_owned(), source };
    match File::open(path).map_err(failed)?.try_lock_shared() {
        Ok(()) => Ok(()),
        Err(TryLockError::WouldBlock) => Err(StoreError::InUse { path: path.to_owned() }),
        Err(TryLockError::Error(error)) => Err(failed(error)),
    }
}
