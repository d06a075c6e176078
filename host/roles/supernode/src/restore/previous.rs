//! Reads what followed a backup from the previous data folder.

use std::collections::BTreeMap;
use std::path::Path;

use config::PeerAddress;
use kernel::model::records::SetId;
use kernel::restore::plan::SurvivingFiles;
use kernel::{Entry, State};
use local::files::{LOG_FILE, STATE_FILE};
use store::{Backup, Exclusion, SpoolLocation, StoppedSuper};

use super::{RestoreError, old_folders, other_supers};

/// The data folder from which decisions that followed the backup are applied again.
#[derive(Clone, Copy, Debug, Default)]
pub enum Previous<'a> {
    /// The config's folder, or that with `.old` after its name, unless it was rejected. The restore continues if neither can be
    /// used, unless one has a payout that would be lost.
    #[default]
    Beside,
    /// The restore fails if this folder cannot be used.
    Folder(&'a Path),
    /// The operator rejects these folders, also for later restores.
    None,
}

/// What a data folder has beyond the backup.
pub(super) struct FolderContents<T> {
    pub(super) contents: T,
    /// See [`StoppedSuper::open_sets`].
    pub(super) open_sets: Vec<SetId>,
}

/// The stored state of a data folder, as a backup. The rest of its log follows with [`read_previous`].
pub(super) fn own_backup(data_dir: &Path) -> Result<Backup, RestoreError> {
    let file = data_dir.join(STATE_FILE);
    let failed = |why: String| RestoreError::OwnState { file: file.clone(), why };
    let mut own = StoppedSuper::read(&file).map_err(|error| failed(error.to_string()))?;
    // An unreadable log is reported later, as a warning.
    if own.apply_log(&data_dir.join(LOG_FILE)).is_ok() && matches!(own.exclusion, Some(Exclusion::WrongState { .. })) {
        return Err(failed("it differs from that of the other supers".into()));
    }
    own.backup(&SpoolLocation::folder(data_dir)).map_err(|error| failed(error.to_string()))
}

/// The commands of a data folder that [`own_backup`] lacks.
pub(super) fn own_log(data_dir: &Path, warnings: &mut Vec<String>) -> Result<FolderContents<Vec<Entry>>, RestoreError> {
    let failed = |why| RestoreError::OwnState { file: data_dir.join(STATE_FILE), why };
    let files = read_files(data_dir, warnings).map_err(failed)?;
    Ok(FolderContents { contents: files.logged, open_sets: files.open_sets })
}

/// The supers in all data folders, also in those from which nothing is recovered.
pub(super) fn known_supers(previous: Previous<'_>, data_dir: &Path) -> Vec<PeerAddress> {
    let mut folders: Vec<_> = old_folders::candidates(data_dir).collect();
    if let Previous::Folder(folder) = previous {
        folders.push(folder.into());
    }

    // `read_previous` reports the problems of the folders that the restore needs.
    let readable = folders.iter().filter_map(|folder| read_files(folder, &mut Vec::new()).ok());
    readable.flat_map(|files| other_supers::of_state(&files.state)).collect()
}

/// `None` without a usable previous folder.
pub(super) fn read_previous(
    backup: &State,
    previous: Previous<'_>,
    data_dir: &Path,
    warnings: &mut Vec<String>,
) -> Result<Option<FolderContents<SurvivingFiles>>, RestoreError> {
    match previous {
        Previous::None => {
            let mut rejected = Vec::new();
            for folder in old_folders::candidates(data_dir) {
                match read_files(&folder, warnings) {
                    Ok(files) => rejected.push(files.state),
                    // The operator may reject the folder for this very reason.
                    Err(why) => warnings.push(format!("cannot list the undone payouts of {}: {why}", folder.display())),
                }
            }
            warn_about_rejection(backup, &rejected, warnings);
            Ok(None)
        }
        Previous::Folder(folder) => {
            if let Some(nested) = old_folders::nested_in(folder, data_dir) {
                warnings.push(format!("{} may be newer than the given folder, and was not used", nested.display()));
            }
            if old_folders::is_rejected(folder) {
                warnings.push(format!("an operator has rejected {} before, and its changes return", folder.display()));
            }
            let failed = |why| RestoreError::Previous { file: folder.join(STATE_FILE), why };
            read_folder(backup, folder, warnings).map(Some).map_err(failed)
        }
        Previous::Beside => {
            for folder in old_folders::candidates(data_dir) {
                if old_folders::is_rejected(&folder) {
                    warnings.push(format!("{} was not used, because an operator has rejected it", folder.display()));
                    continue;
                }
                match read_folder(backup, &folder, warnings) {
                    // `check_payouts_are_kept` names the payouts, and the operator decides whether to merge them.
                    Ok(surviving) if surviving.contents.state.has_paid_beside(backup) => {}
                    Ok(surviving) => return Ok(Some(surviving)),
                    Err(why) => warnings.push(format!("{} was not used: {why}", folder.display())),
                }
            }
            Ok(None)
        }
    }
}

/// Fails if the restored cluster lacks a payout of a data folder that the operator has not rejected, now or earlier.
pub(super) fn check_payouts_are_kept(
    cluster: &State,
    previous: Previous<'_>,
    data_dir: &Path,
) -> Result<(), RestoreError> {
    if matches!(previous, Previous::None) {
        return Ok(());
    }

    let kept = cluster.payout_fingerprints();
    for folder in old_folders::candidates(data_dir).filter(|folder| !old_folders::is_rejected(folder)) {
        // A damaged folder is a common reason for a restore. `read_previous` reports it if the restore needs it.
        let Ok(files) = read_files(&folder, &mut Vec::new()) else { continue };
        let names: Vec<String> = files.state.payouts_outside(&kept).map(|payout| payout.name.clone()).collect();
        if !names.is_empty() {
            return Err(RestoreError::LostPayouts { folder, names });
        }
    }
    Ok(())
}

/// Says what an operator may overlook when rejecting these states, of which the first is the newest.
fn warn_about_rejection(backup: &State, rejected: &[State], warnings: &mut Vec<String>) {
    let Some(newest) = rejected.first() else { return };
    let incarnations = |state: &State| [state.ancestors(), &[state.group.cluster.genesis]].concat();
    let of_backup = incarnations(backup);

    // After the restore of a wrong file, the cluster's own state is in the folder before.
    let is_related = |state: &&State| incarnations(state).iter().any(|genesis| of_backup.contains(genesis));
    let Some(related) = rejected.iter().find(is_related) else {
        return warnings.push(format!(
            "the backup is of another cluster than the data folder, which has {}; if it is the wrong file, do not start \
             this super, and restore the right one",
            newest.group.cluster
        ));
    };
    if !is_related(&newest) {
        warnings.push(format!("this replaces {} with the cluster of an older data folder", newest.group.cluster));
    }

    let kept = backup.payout_fingerprints();
    let names: Vec<&str> = related.payouts_outside(&kept).map(|payout| payout.name.as_str()).collect();
    if !names.is_empty() {
        warnings.push(format!("these payouts are undone: {}", names.join(", ")));
    }
}

fn read_files(folder: &Path, warnings: &mut Vec<String>) -> Result<StoppedSuper, String> {
    let mut files = StoppedSuper::read(&folder.join(STATE_FILE)).map_err(|error| error.to_string())?;
    let log = folder.join(LOG_FILE);
    if let Err(error) = files.apply_log(&log) {
        warnings.push(format!("{} was not used, so the last changes may be missing: {error}", log.display()));
    }
    Ok(files)
}

/// The error says why the folder cannot be used.
fn read_folder(
    backup: &State,
    folder: &Path,
    warnings: &mut Vec<String>,
) -> Result<FolderContents<SurvivingFiles>, String> {
    let later = read_files(folder, warnings)?;
    if !later.state.complements(backup) {
        return Err(format!("its state of {} is not a later one than the backup's", later.state.group.cluster));
    }

    let mut payout_rows = BTreeMap::new();
    for payout in later.state.payouts_outside(&backup.payout_fingerprints()) {
        payout_rows.insert(payout.number, later.payout_rows(payout).map_err(|error| error.to_string())?);
    }
    Ok(FolderContents { contents: SurvivingFiles { state: later.state, payout_rows }, open_sets: later.open_sets })
}
