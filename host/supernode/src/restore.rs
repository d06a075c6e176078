//! Creates a cluster from a backup, in a data folder that contains no cluster. See `protocol.md#identity`.
//!
//! The file is written under a temporary name and renamed once it is complete, so a folder contains the whole
//! cluster or none. The restored state has no log. The first start creates one, for a group that contains only this
//! super.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use api::problem::{Problem, ProblemView};
use config::{Config, Role, Storage};
use kernel::{ClusterId, Command, Entry, FeatureLevel, Genesis, LogIndex, NodeId, Restore, RoundId, Super};
use net::files::{LOG_FILE, STATE_FILE};
use net::keys::{KeyError, NodeKey};
use net::{files, keys};
use store::{Backup, Disk, StatementLimits, Store, StoreError};

/// A cluster that was created from a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// Its name and new genesis.
    pub cluster: ClusterId,
    /// The cluster of the backup.
    pub from: ClusterId,
    /// The last settled round; rounds continue after it.
    pub round: RoundId,
    /// The only super of the new group.
    pub node: NodeId,
}

/// Why a restore failed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The backup cannot be read.
    #[error("the backup cannot be read: {source}")]
    Unreadable {
        /// The backup.
        file: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The file is not a backup, or only a part of one.
    #[error("this is not a complete backup: {what}")]
    Incomplete {
        file: PathBuf,
        /// The first problem that was found.
        what: String,
    },
    /// Only a super stores a cluster.
    #[error("the config is not for a super")]
    Role {
        /// The config file.
        config: PathBuf,
    },
    /// The config stores the state only in memory.
    #[error("the config has node.storage = \"memory\", so the restored cluster would not be stored")]
    Memory {
        /// The config file.
        config: PathBuf,
    },
    /// The backup is of a cluster with another name.
    #[error("the backup is of {backup}, but the config has cluster.id = \"{id}\"")]
    Cluster {
        /// The config file.
        config: PathBuf,
        backup: ClusterId,
        /// The id in the config.
        id: String,
    },
    /// The data folder contains a cluster.
    #[error("the data folder already contains a cluster; nothing was restored")]
    Occupied {
        /// The cluster's file.
        file: PathBuf,
    },
    /// The node's key or data folder cannot be used.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The system has no random bytes for the new genesis.
    #[error("cannot get random bytes from the system: {0}")]
    Random(getrandom::Error),
    /// The store cannot read the backup.
    #[error("{source}")]
    Read {
        /// The backup.
        file: PathBuf,
        source: StoreError,
    },
    /// Writing the new cluster failed.
    #[error("{source}")]
    Write {
        /// The incomplete file.
        draft: PathBuf,
        source: StoreError,
    },
    /// The restored state rejects the command that starts its new incarnation.
    #[error("{}", problem.detail)]
    Refused {
        /// The config file.
        config: PathBuf,
        /// Why the state rejects it.
        problem: Box<ProblemView>,
    },
    /// The complete file cannot be renamed.
    #[error("{} cannot be created: {source}", file.display())]
    Rename {
        /// The new name.
        file: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
}

impl RestoreError {
    /// The file to which the error refers.
    pub fn file(&self) -> Option<&Path> {
        match self {
            Self::Unreadable { file, .. }
            | Self::Incomplete { file, .. }
            | Self::Occupied { file }
            | Self::Read { file, .. }
            | Self::Write { draft: file, .. } => Some(file),
            Self::Role { config }
            | Self::Memory { config }
            | Self::Cluster { config, .. }
            | Self::Refused { config, .. } => Some(config),
            Self::Key(_) | Self::Random(_) | Self::Rename { .. } => None,
        }
    }

    /// How to fix the problem.
    pub fn hint(&self) -> Option<String> {
        Some(match self {
            Self::Unreadable { .. } => "check the path and its permissions".into(),
            Self::Incomplete { .. } => "copy it again, or use another backup".into(),
            Self::Role { .. } => "pass the config of a super with --config FILE".into(),
            Self::Memory { .. } => "set node.storage = \"disk\"".into(),
            Self::Cluster { backup, .. } => format!("set cluster.id = \"{}\"", backup.id),
            Self::Occupied { .. } => "name another node.data_dir in the config".into(),
            Self::Write { draft, .. } => format!("check the disk; remove {} before you try again", draft.display()),
            Self::Refused { problem, .. } => problem.hint.clone(),
            Self::Rename { .. } => "check the folder and the disk".into(),
            Self::Key(_) | Self::Random(_) | Self::Read { .. } => return None,
        })
    }
}

/// Reads a whole backup.
///
/// # Errors
/// When the file is not a backup, or not a complete one.
pub fn open_backup(file: &Path) -> Result<Backup, RestoreError> {
    let backup_file = File::open(file).map_err(|source| RestoreError::Unreadable { file: file.into(), source })?;
    Backup::read(backup_file).map_err(|source| {
        if let StoreError::NotASnapshot { what } = source {
            RestoreError::Incomplete { file: file.into(), what }
        } else {
            RestoreError::Read { file: file.into(), source }
        }
    })
}

/// Creates a cluster from a backup, for the super of this config.
pub fn restore(config: &Config, file: &Path, now_ms: u64) -> Result<Restored, RestoreError> {
    if config.role != Role::Super {
        return Err(RestoreError::Role { config: config.file.clone() });
    }
    if config.storage == Storage::Memory {
        return Err(RestoreError::Memory { config: config.file.clone() });
    }
    let backup = open_backup(file)?;
    let from = backup.cluster().clone();
    if from.id != config.cluster_id {
        let id = config.cluster_id.clone();
        return Err(RestoreError::Cluster { config: config.file.clone(), backup: from, id });
    }
    keys::create_data_dir(&config.data_dir)?;
    let (state, log) = (config.data_dir.join(STATE_FILE), config.data_dir.join(LOG_FILE));
    if let Some(file) = [&state, &log].into_iter().find(|path| path.exists()) {
        return Err(RestoreError::Occupied { file: file.clone() });
    }
    let (key, _) = NodeKey::load_or_create(&config.key_file)?;
    let mut genesis = [0; 16];
    getrandom::fill(&mut genesis).map_err(RestoreError::Random)?;

    let draft = temporary_path(&state);
    let failed = |source: StoreError| RestoreError::Write { draft: draft.clone(), source };
    let store = Store::open(&Disk::file(&draft), config.history_max_bytes).map_err(failed)?;
    let store =
        store.with_statement_limits(StatementLimits { days: config.statement_days, max_bytes: config.statement_bytes });
    let last_applied = store.restore_backup(&backup).map_err(failed)?;
    let mut cluster = store.load().map_err(failed)?;
    let index = LogIndex(last_applied.applied.map_or(0, |applied| applied.index).max(cluster.meta.applied.0) + 1);
    let founder = Super { node: key.id(), name: config.name.clone(), address: config.grpc.to_string() };
    let command =
        Command::Restore(Box::new(Restore { genesis: Genesis(genesis), founder, now_ms, level: FeatureLevel::NEWEST }));
    let outcome = cluster.apply(index, &command);
    if let Err(reject) = outcome.reply {
        drop(store);
        let _best_effort = std::fs::remove_file(&draft);
        let problem = Box::new(Problem::from(reject).view(None));
        return Err(RestoreError::Refused { config: config.file.clone(), problem });
    }
    store.commit(&[Entry { index, command }], &outcome.writes).map_err(failed)?;
    // Close the store before its file is renamed. The data is already on disk.
    drop(store);
    files::move_new(&draft, &state).map_err(|source| {
        if source.kind() == io::ErrorKind::AlreadyExists {
            RestoreError::Occupied { file: state.clone() }
        } else {
            RestoreError::Rename { file: state.clone(), source }
        }
    })?;
    Ok(Restored { cluster: cluster.meta.cluster.clone(), from, round: cluster.meta.settled, node: key.id() })
}

fn temporary_path(state: &Path) -> PathBuf {
    let mut name = state.file_name().unwrap_or_default().to_owned();
    name.push(".restoring");
    state.with_file_name(name)
}
