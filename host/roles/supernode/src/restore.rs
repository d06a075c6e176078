//! Creates a cluster from a backup, in a data folder that contains no cluster. See `protocol.md#identity`.
//!
//! The file is written under a temporary name and renamed once it is complete, so a folder contains the whole
//! cluster or none. The restored state has no log. The first start creates one, for a group that contains only this
//! super. What followed the backup is read from the previous data folder, if that has survived.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::mem::take;
use std::path::{Path, PathBuf};

use api::problem::{Problem, ProblemView};
use api::view::{RestoreStatus, RestoreView};
use config::{Config, Role, Storage};
use kernel::points::payout::Payout;
use kernel::supers::restore::plan::SurvivingFiles;
use kernel::{
    AuthMethod, ClusterId, Command, Entry, FeatureLevel, Genesis, LogIndex, NodeId, Operate, Restore, RoundId, State,
    Super,
};
use net::files::{LOG_FILE, STATE_FILE};
use net::keys::{KeyError, NodeKey};
use net::{files, keys};
use store::{Backup, Disk, StatementLimits, StoppedSuper, Store, StoreError};

mod old_folders;

/// Commands that are stored in one transaction.
const COMMIT_ENTRIES: usize = 1_000;

/// The data folder from which decisions that followed the backup are applied again.
#[derive(Clone, Copy, Debug)]
pub enum Previous<'a> {
    /// The config's folder with `.old` after its name. The restore continues if that cannot be used.
    Beside,
    /// The restore fails if this folder cannot be used.
    Folder(&'a Path),
    None,
}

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
    pub report: Option<RestoreView>,
    /// Why files of the previous data folder were not used or not moved.
    pub warnings: Vec<String>,
    /// The new path of the old data folder that an earlier restore had left.
    pub archived: Option<PathBuf>,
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
    /// The previous data folder cannot be read, or has no later state of the backup's cluster.
    #[error("the previous data folder cannot be used: {why}")]
    Previous {
        /// Its state file.
        file: PathBuf,
        why: String,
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
            | Self::Previous { file, .. }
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
            Self::Occupied { file } => format!(
                "name another node.data_dir in the config, and add --previous {}, so that payouts and other decisions \
                 after the backup are applied again",
                file.parent().unwrap_or(file).display()
            ),
            Self::Previous { .. } => "name the data folder of another stopped super, or use --no-previous".into(),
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
pub fn restore(config: &Config, file: &Path, previous: Previous<'_>, now_ms: u64) -> Result<Restored, RestoreError> {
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

    let draft = state.with_added_extension("restoring");
    let failed = |source: StoreError| RestoreError::Write { draft: draft.clone(), source };
    let store = Store::open(&Disk::file(&draft), config.history_max_bytes).map_err(failed)?;
    let store =
        store.with_statement_limits(StatementLimits { days: config.statement_days, max_bytes: config.statement_bytes });
    let last_applied = store.restore_backup(&backup).map_err(failed)?;
    let mut cluster = store.load().map_err(failed)?;
    let mut index = last_applied.applied.map_or(0, |applied| applied.index).max(cluster.meta.applied.0);
    let founder = Super { node: key.id(), name: config.name.clone(), address: config.grpc.to_string() };
    let restore = Restore { genesis: Genesis(genesis), founder, now_ms, level: FeatureLevel::NEWEST };
    let mut warnings = Vec::new();
    let written = read_previous(&cluster, previous, &config.data_dir, &mut warnings).and_then(|surviving| {
        let (mut entries, mut writes) = (Vec::new(), Vec::new());
        let mut apply = |cluster: &mut State, command: Command| {
            index += 1;
            let outcome = cluster.apply(LogIndex(index), &command);
            outcome.reply.map_err(|rejection| RestoreError::Refused {
                config: config.file.clone(),
                problem: Box::new(Problem::from(rejection).view(None)),
            })?;
            if entries.len() >= COMMIT_ENTRIES {
                store.commit(&take(&mut entries), &take(&mut writes)).map_err(failed)?;
            }
            writes.extend(outcome.writes);
            entries.push(Entry { index: LogIndex(index), command });
            Ok::<(), RestoreError>(())
        };
        let before = cluster.clone();
        apply(&mut cluster, Command::Restore(Box::new(restore)))?;
        let rows_of = |payout: &Payout| {
            store.all_payout_rows(payout.number).map_err(|source| RestoreError::Read { file: file.into(), source })
        };
        cluster.recover_from(&before, surviving, rows_of, |cluster, operation| {
            let reason = "applied again after a restore".into();
            apply(
                cluster,
                Command::Operate(Operate { by: AuthMethod::Socket, reason, now_ms, operation, author: None }),
            )
        })?;
        store.commit(&entries, &writes).map_err(failed)
    });
    // Close the store before its file is renamed. The data is already on disk.
    drop(store);
    if let Err(error) = written {
        let _best_effort = std::fs::remove_file(&draft);
        return Err(error);
    }
    files::move_new(&draft, &state).map_err(|source| {
        if source.kind() == io::ErrorKind::AlreadyExists {
            RestoreError::Occupied { file: state.clone() }
        } else {
            RestoreError::Rename { file: state.clone(), source }
        }
    })?;
    server::write_identity(&config.data_dir, &cluster.meta.cluster, key.id());
    let archived = old_folders::rotate(&config.data_dir).unwrap_or_else(|error| {
        let old = config.data_dir.with_added_extension("old");
        warnings.push(format!("cannot move {}: {error}; move it away before the next restore", old.display()));
        None
    });
    let (round, report) = (cluster.meta.settled, RestoreStatus::of(&cluster).unconfirmed);
    Ok(Restored { cluster: cluster.meta.cluster, from, round, node: key.id(), report, warnings, archived })
}

/// `None` without a usable previous folder.
fn read_previous(
    backup: &State,
    previous: Previous<'_>,
    data_dir: &Path,
    warnings: &mut Vec<String>,
) -> Result<Option<SurvivingFiles>, RestoreError> {
    match previous {
        Previous::None => Ok(None),
        Previous::Folder(folder) => {
            if let Some(nested) = old_folders::nested_in(folder, data_dir) {
                warnings.push(format!("{} may be newer than the given folder, and was not used", nested.display()));
            }
            let failed = |why| RestoreError::Previous { file: folder.join(STATE_FILE), why };
            read_folder(backup, folder, warnings).map(Some).map_err(failed)
        }
        Previous::Beside => {
            for folder in old_folders::candidates(data_dir) {
                match read_folder(backup, &folder, warnings) {
                    Ok(surviving) => return Ok(Some(surviving)),
                    Err(why) => warnings.push(format!("{} was not used: {why}", folder.display())),
                }
            }
            Ok(None)
        }
    }
}

/// The error says why the folder cannot be used.
fn read_folder(backup: &State, folder: &Path, warnings: &mut Vec<String>) -> Result<SurvivingFiles, String> {
    let mut later = StoppedSuper::read(&folder.join(STATE_FILE)).map_err(|error| error.to_string())?;
    let log = folder.join(LOG_FILE);
    if let Err(error) = later.apply_log(&log) {
        warnings.push(format!("{} was not used, so the last changes may be missing: {error}", log.display()));
    }
    if !later.state.complements(backup) {
        return Err(format!("its state of {} is not a later one than the backup's", later.state.meta.cluster));
    }
    let mut payout_rows = BTreeMap::new();
    for (number, payout) in later.state.payouts.iter().filter(|(_, it)| backup.same_payout(it).is_none()) {
        payout_rows.insert(*number, later.payout_rows(payout).map_err(|error| error.to_string())?);
    }
    Ok(SurvivingFiles { state: later.state.clone(), payout_rows })
}
