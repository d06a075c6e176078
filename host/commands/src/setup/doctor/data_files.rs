//! Verifies the files with a node's state, log and records, without changing them.

use std::path::Path;

use api::rounds::HistoryReach;
use config::{Config, Role, Storage};
use kernel::replay::history_reach::Reach;
use local::files::DAMAGED_EXTENSION;
use store::{FileKind, Inspection, StoppedSuper, StoreError, inspect};

use super::{Finding, history};
use crate::text::time;

const CHECK: &str = "files";

pub(super) fn check(config: &Config) -> Vec<Finding> {
    match (config.storage, config.role) {
        (Storage::Memory, _) | (_, Role::Bootstrap) => Vec::new(),
        (Storage::Disk, Role::Super) => check_super(&config.data_dir, config.history_max_bytes),
        (Storage::Disk, Role::Follower | Role::Validator) => check_records(&config.data_dir),
    }
}

fn check_super(folder: &Path, history_max_bytes: u64) -> Vec<Finding> {
    let files = [FileKind::State, FileKind::Log].map(|kind| (kind, verify(&folder.join(kind.name()), kind)));
    let lost = match &files {
        [(_, Some((_, None))), _] | [_, (_, Some((_, None)))] => None,
        [(_, state), (_, log)] => {
            let contents = |file: &Option<(Finding, Option<Inspection>)>| file.as_ref().and_then(|file| file.1);
            lost_file(contents(state), contents(log))
        }
    };

    let reach = files.iter().find_map(|(_, file)| match file.as_ref()?.1? {
        Inspection::State { history: Some((usage, demand)), .. } => {
            Some(HistoryReach::from(&Reach::of(&usage, &demand, history_max_bytes, false)))
        }
        Inspection::State { history: None, .. } | Inspection::Log { .. } | Inspection::Records => None,
    });

    let intact = files.into_iter().filter(|(kind, _)| Some(*kind) != lost).filter_map(|(_, file)| Some(file?.0));
    let lost = lost.map(|kind| {
        let detail = format!("{} is missing, or older than the other file", folder.join(kind.name()).display());
        Finding::problem(CHECK, detail, format!("put the current file back, or {}", kind.remedy()))
    });
    intact.chain(lost).chain(end_of_stopped(folder)).chain(reach.iter().flat_map(history::check)).collect()
}

/// `None` for a super that runs, or that has no group to be compared with.
fn end_of_stopped(folder: &Path) -> Option<Finding> {
    let mut stopped = StoppedSuper::read(&folder.join(FileKind::State.name())).ok()?;
    // Without its log, a restore too gets only the stored state.
    let _reported_above = stopped.apply_log(&folder.join(FileKind::Log.name()));
    let state = &stopped.state;
    (state.group.seats.len() > 1).then(|| end_of_files(state.rounds.settled.0, state.clock.stamp_ms))
}

/// What an operator compares between the supers before a restore. Two changes can fall into one second.
pub(super) fn end_of_files(round: u64, time_ms: u64) -> Finding {
    let time = time(time_ms).replace('Z', &format!(".{:03}Z", time_ms % 1_000));
    Finding::ok(CHECK, format!("this super's files end at {time}, after round {round}"))
}

/// The file without which the other one cannot be used. An argument is `None` if its file does not exist.
fn lost_file(state: Option<Inspection>, log: Option<Inspection>) -> Option<FileKind> {
    let (applied, needs_log) = if let Some(Inspection::State { applied, needs_log, .. }) = state {
        (applied, needs_log)
    } else {
        (None, false)
    };
    let (is_bound, purged) =
        if let Some(Inspection::Log { is_bound, purged }) = log { (is_bound, purged) } else { (false, None) };

    if purged > applied {
        Some(FileKind::State)
    } else if needs_log && !is_bound {
        Some(FileKind::Log)
    } else {
        None
    }
}

fn check_records(folder: &Path) -> Vec<Finding> {
    let mut findings =
        Vec::from_iter(verify(&folder.join(FileKind::Records.name()), FileKind::Records).map(|file| file.0));

    let mut paths: Vec<_> =
        std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    for damaged in paths.iter().filter(|path| path.extension().is_some_and(|extension| extension == DAMAGED_EXTENSION))
    {
        let detail = format!("the node has moved damaged records to {}", damaged.display());
        let hint = "check the disk; delete them when the node has its records again";
        findings.push(Finding::warning(CHECK, detail, hint));
    }
    findings
}

/// The finding for a file, and its contents if they can be read; `None` if the file does not exist.
fn verify(path: &Path, kind: FileKind) -> Option<(Finding, Option<Inspection>)> {
    if !path.exists() {
        return None;
    }

    let inspection = inspect(path, kind);
    let file = path.display();
    let finding = match &inspection {
        Ok(_) => Finding::ok(CHECK, format!("{file} is intact")),
        Err(StoreError::InUse { .. }) => {
            Finding::ok(CHECK, format!("{file} is in use; the node verifies it at its start and at every read"))
        }
        Err(StoreError::DamagedFile(damage)) => {
            let hint = match kind {
                FileKind::State | FileKind::Log => damage.remedy,
                FileKind::Records => {
                    "check the disk; at its start, the node moves the files aside and fetches the records again. If no \
                     validator has them, `pingward record import FILE` returns them from a backup"
                }
            };
            Finding::problem(CHECK, format!("{} is damaged ({})", damage.file, damage.what), hint)
        }
        Err(error) => Finding { hint: None, ..Finding::problem(CHECK, format!("{file}: {error}"), "") },
    };
    Some((finding, inspection.ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_the_other_one_needs_is_reported() {
        let state = |applied, needs_log| Some(Inspection::State { applied: Some(applied), needs_log, history: None });
        let log = |purged| Some(Inspection::Log { is_bound: true, purged });
        assert_eq!(lost_file(None, None), None);
        assert_eq!(lost_file(state(9, false), None), None, "a restored state has no log yet");
        assert_eq!(lost_file(state(9, true), None), Some(FileKind::Log));
        assert_eq!(lost_file(state(9, true), log(Some(9))), None);
        assert_eq!(lost_file(state(8, true), log(Some(9))), Some(FileKind::State));
        assert_eq!(lost_file(None, log(None)), None, "the whole log is applied again");
    }
}
