//! Creates a cluster from a backup, or from a super's own files. See `protocol.md#restores`.
//!
//! The file is written under a temporary name and renamed once it is complete, so a folder contains the whole
//! cluster or none. The restored state has no log. The first start creates one, for a group that contains only this
//! super. What followed the backup is read from the previous data folder, if that has survived.

use std::fs::File;
use std::io;
use std::mem::take;
use std::path::{Path, PathBuf};

use api::problem::Problem;
use api::view::{RestoreStatus, RestoreView};
use config::{Config, Role, Storage};
use kernel::points::payout::Payout;
use kernel::records::validators::Validator;
use kernel::supers::restore::contents::Contents;
use kernel::{
    AuthMethod, ClusterId, Command, Entry, FeatureLevel, Genesis, LogIndex, NodeId, Operate, Restore, RoundId, State,
    Super,
};
use local::data_dir;
use local::files;
use local::files::{LOG_FILE, STATE_FILE};
use net::keys::NodeKey;
use store::{Backup, Disk, StatementLimits, StoppedSuper, Store, StoreError, checksums_file};

use crate::start::addresses::SuperAddresses;

mod error;
mod old_folders;
mod other_supers;
mod previous;
mod rejoin;

pub use error::RestoreError;
pub(crate) use old_folders::unmark_rejected;
use other_supers::{GroupState, Survey};
pub use previous::Previous;
use previous::{known_supers, own_backup, own_log, read_previous};
pub use rejoin::{RejoinError, Rejoined, rejoin};

/// The extension of the new state until it is complete.
const DRAFT: &str = "restoring";
/// Commands that are stored in one transaction.
const COMMIT_ENTRIES: usize = 1_000;

/// What the operator has chosen.
#[derive(Clone, Copy, Debug, Default)]
pub struct RestoreOptions<'a> {
    /// `None` takes the state in the data folder.
    pub backup: Option<&'a Path>,
    pub previous: Previous<'a>,
    /// Whether a cluster in the data folder moves away, instead of preventing the restore.
    pub replaces: bool,
    /// Whether the other supers may [`rejoin`].
    pub keeps_supers: bool,
    /// Whether to restore without asking if the group works.
    pub is_forced: bool,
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
        Some(file) => open_backup(file)?,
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

    let mut restored = write_cluster(config, options, &backup, founder, occupied.is_some(), now_ms)?;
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

fn write_cluster(
    config: &Config,
    options: RestoreOptions<'_>,
    backup: &Backup,
    founder: Super,
    is_occupied: bool,
    now_ms: u64,
) -> Result<Restored, RestoreError> {
    let state = config.data_dir.join(STATE_FILE);
    let file = options.backup.unwrap_or(&state);
    let mut warnings = Vec::new();
    // Otherwise this super's own log is read as a part of the previous folder.
    let logged = match (options.backup, options.previous) {
        (None, Previous::Folder(_)) => own_log(&config.data_dir, &mut warnings)?,
        _ => Vec::new(),
    };

    let mut genesis = [0; 16];
    getrandom::fill(&mut genesis).map_err(RestoreError::Random)?;

    let draft = state.with_added_extension(DRAFT);
    let failed = |source: StoreError| RestoreError::Write { draft: draft.clone(), source };
    let store = Store::open(&Disk::large_file(&draft), config.history_max_bytes).map_err(failed)?;
    let store =
        store.with_statement_limits(StatementLimits { days: config.statement_days, max_bytes: config.statement_bytes });
    let last_applied = store.restore_backup(backup).map_err(failed)?;
    if let Some(needed) = store.needed_history_limit().map_err(failed)? {
        warnings.push(format!(
            "the restored history exceeds history.max_bytes; set at least {needed} in {} before the start, which deletes the surplus",
            config.file.display()
        ));
    }

    let mut cluster = store.load().map_err(failed)?;
    for entries in logged.chunks(COMMIT_ENTRIES) {
        let writes: Vec<_> =
            entries.iter().flat_map(|entry| cluster.apply(entry.index, &entry.command).writes).collect();
        store.commit(entries, &writes).map_err(failed)?;
    }

    let mut index = last_applied.applied.map_or(0, |applied| applied.index).max(cluster.meta.applied.0);
    let node = founder.node;
    let restore = Restore { genesis: Genesis(genesis), founder, now_ms, level: FeatureLevel::NEWEST };

    let backup_contents = Contents::of(&cluster);
    let mut dropped_validators = Vec::new();
    let written = read_previous(&cluster, options.previous, &config.data_dir, &mut warnings).and_then(|surviving| {
        if surviving.is_none() {
            dropped_validators.clone_from(&cluster.validators.set);
        }

        let mut entries = Vec::new();
        let mut writes = Vec::new();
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
        let other_supers = cluster.other_supers_of(surviving.as_ref().map_or(&before, |files| &files.state));
        cluster.recover_from(&before, surviving, options.keeps_supers, rows_of, |cluster, operation| {
            let reason = "applied again after a restore".into();
            apply(
                cluster,
                Command::Operate(Operate { by: AuthMethod::Socket, reason, now_ms, operation, author: None }),
            )
        })?;

        store.commit(&entries, &writes).map_err(failed).map(|()| other_supers)
    });

    // Close the store before its file is renamed. The data is already on disk.
    drop(store);
    let discard_draft = |_: &RestoreError| {
        drop(std::fs::remove_file(&draft));
        drop(std::fs::remove_file(checksums_file(&draft)));
    };
    let other_supers = written.inspect_err(discard_draft)?;

    if matches!(options.previous, Previous::None) {
        let marked =
            old_folders::candidates(&config.data_dir).try_for_each(|folder| old_folders::mark_rejected(&folder));
        marked
            .map_err(|source| RestoreError::Move { folder: config.data_dir.clone(), source })
            .inspect_err(discard_draft)?;
    }

    let replaced = is_occupied.then(|| old_folders::move_away(&config.data_dir)).transpose();
    let replaced = replaced
        .map_err(|source| RestoreError::Move { folder: config.data_dir.clone(), source })
        .inspect_err(discard_draft)?;

    // The draft has moved with its folder.
    let draft = replaced.as_ref().map_or(draft, |old| old.join(STATE_FILE).with_added_extension(DRAFT));
    files::move_new(&draft, &state).map_err(|source| {
        if source.kind() == io::ErrorKind::AlreadyExists {
            RestoreError::Occupied { file: state.clone() }
        } else {
            RestoreError::Rename { file: state.clone(), source }
        }
    })?;
    // Without the checksums, the first start reads the whole file, which can outlast the time limit of a service.
    let _best_effort = std::fs::rename(checksums_file(&draft), checksums_file(&state));

    server::write_identity(&config.data_dir, &cluster.meta.cluster, node);
    let archived = old_folders::rotate(&config.data_dir).unwrap_or_else(|error| {
        let old = config.data_dir.with_added_extension("old");
        warnings.push(format!("cannot move {}: {error}; move it away before the next restore", old.display()));
        None
    });
    warnings.extend(old_folders::take_back_own_files(&config.data_dir).err());

    let round = cluster.meta.settled;
    let report = RestoreStatus::of(&cluster).unconfirmed;
    let contents = Contents::of(&cluster);
    Ok(Restored {
        cluster: cluster.meta.cluster,
        from: backup.cluster().clone(),
        backup: backup_contents,
        contents,
        dropped_validators,
        round,
        node,
        report,
        warnings,
        archived,
        replaced,
        other_supers,
        silent_supers: Vec::new(),
    })
}
