//! Creates a cluster from a backup, or from a super's own files. See `protocol.md#restores`.
//!
//! This file checks that a restore may begin, and `steps` writes the cluster. The restored state has no log. The first
//! start creates one, for a group that contains only this super. What followed the backup is read from the previous
//! data folder, if that has survived.

use std::path::{Path, PathBuf};

use api::restore::RestoreView;
use config::{Config, Role, Storage};
use kernel::model::records::Validator;
use kernel::restore::backup::inventory::DueRecords;
use kernel::restore::contents::Contents;
use kernel::{ClusterId, NodeId, RoundId, Super};
use local::data_dir;
use local::files::{LOG_FILE, STATE_FILE};
use net::keys::NodeKey;
use store::{Backup, BackupProgress, StoppedSuper};

use crate::addresses::SuperAddresses;
use other_supers::{GroupState, Survey};
use previous::{known_supers, own_backup};
use steps::Restoration;

mod draft;
mod error;
mod old_folders;
mod other_supers;
mod previous;
mod rejoin;
mod steps;

pub use error::RestoreError;
pub(crate) use old_folders::unmark_rejected;
pub use previous::Previous;
pub use rejoin::{RejoinError, Rejoined, rejoin};

/// What the operator has chosen.
#[derive(Clone, Copy, Debug, Default)]
pub struct RestoreOptions<'a> {
    /// `None` takes the state in the data folder.
    pub backup: Option<&'a Path>,
    pub previous: Previous<'a>,
    /// Whether a cluster in the data folder moves away, instead of preventing the restore.
    pub replaces: bool,
    /// Whether the other supers may [`rejoin()`].
    pub keeps_supers: bool,
    /// Whether to restore without asking if the group works.
    pub is_forced: bool,
    pub progress: Option<&'a dyn BackupProgress>,
}

/// A cluster that was created from a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// Its name and new genesis.
    pub cluster: ClusterId,
    /// The cluster of the backup.
    pub from: ClusterId,
    /// What the backup has.
    pub backup: Contents,
    /// The sealed records that the backup's state lists. They are not restored, because supers store none.
    pub records: DueRecords,
    /// Where those records begin, if the backup's file has them.
    pub snapshot_bytes: u64,
    /// What the new cluster has, with the changes that were applied again.
    pub contents: Contents,
    /// The validators of the backup, if no previous data folder showed whether they were removed since.
    pub dropped_validators: Vec<Validator>,
    /// The last settled round; rounds continue after it.
    pub round: RoundId,
    /// The only super of the new group.
    pub node: NodeId,
    pub report: Option<RestoreView>,
    /// Why files of the previous data folder were not used or not moved, and whether history exceeds its limit.
    pub warnings: Vec<String>,
    /// The new path of the old data folder that an earlier restore had left.
    pub archived: Option<PathBuf>,
    /// The new path of the data folder that this restore has replaced.
    pub replaced: Option<PathBuf>,
    /// The rest of the group. The files of these supers may be newer than all that the restore has read.
    pub other_supers: Vec<Super>,
    /// The supers that did not answer, and may be working behind a broken link. Empty if the restore was forced.
    pub silent_supers: Vec<String>,
}

/// Creates a cluster from a backup, for the super of this config.
pub async fn restore(config: &Config, options: RestoreOptions<'_>, now_ms: u64) -> Result<Restored, RestoreError> {
    if config.role != Role::Super {
        return Err(RestoreError::Role { config: config.file.clone() });
    }
    if config.storage == Storage::Memory {
        return Err(RestoreError::Memory { config: config.file.clone() });
    }

    let state = config.data_dir.join(STATE_FILE);
    let log = config.data_dir.join(LOG_FILE);
    if options.replaces && store::is_in_use(&state) {
        return Err(RestoreError::Running { file: state });
    }

    let backup = match options.backup {
        Some(file) => Backup::open(file, options.progress.unwrap_or(&()))
            .map_err(|source| RestoreError::Backup { file: file.into(), source })?,
        None => own_backup(&config.data_dir)?,
    };
    let from = backup.cluster().clone();
    if from.id != config.cluster_id {
        let id = config.cluster_id.clone();
        return Err(RestoreError::Cluster { config: config.file.clone(), backup: from, id });
    }

    let survey = match options.is_forced {
        false => Some(Box::pin(check_group_is_down(config, &backup, options.previous)).await?),
        true => None,
    };

    // A start that finds its disk lost leaves an empty state, and advises this command.
    if !log.exists() {
        StoppedSuper::remove_if_empty(&state).map_err(|source| RestoreError::Rename { file: state.clone(), source })?;
    }
    let occupied = [&state, &log].into_iter().find(|path| path.exists());
    if let Some(file) = occupied.filter(|_| !options.replaces) {
        return Err(RestoreError::Occupied { file: file.clone() });
    }

    data_dir::create_data_dir(&config.data_dir)?;
    let (key, _) = NodeKey::load_or_create(&config.key_file)?;
    let address = SuperAddresses::of(config, key.id(), config.grpc).await.address;
    let founder = Super { node: key.id(), name: config.name.clone(), address };

    let is_occupied = occupied.is_some();
    let restoration = Restoration { config, options, founder, is_occupied, now_ms, warnings: Vec::new() };
    let mut restored = restoration.run(&backup)?;
    if let Some(survey) = survey {
        restored.silent_supers = survey.silent(restored.node, &restored.other_supers);
    }
    Ok(restored)
}

/// Fails if a known super has a leader, because its group would stop once it reaches the restored super. Writes nothing.
async fn check_group_is_down(config: &Config, backup: &Backup, previous: Previous<'_>) -> Result<Survey, RestoreError> {
    // This super's own key is asked too: the command may run on another machine, with a copy of that key.
    let mut supers = config.supers.clone();
    supers.extend(known_supers(previous, &config.data_dir));
    supers.extend(backup.members().replicas.iter().filter_map(|(_, it)| other_supers::pinned(it.key, &it.address)));

    let key = if config::paths::may_exist(&config.key_file) {
        NodeKey::load(&config.key_file)?
    } else {
        NodeKey::generate()?
    };
    match other_supers::ask_all(config, &key, backup.cluster(), supers).await {
        GroupState::Works { address, cluster } => Err(RestoreError::GroupWorks { address, cluster }),
        GroupState::Down(survey) => Ok(survey),
    }
}
