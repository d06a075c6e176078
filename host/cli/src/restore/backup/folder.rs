//! A folder with a limited number of backups, named like `000012-20270131T020000Z.backup`. The number gives their
//! order, so that a wrong clock cannot make a new backup look old. Files with other names are never deleted, nor are
//! the backups of another cluster. The backups share their sealed records, which are in [`Packs`].

use std::fs::{File, TryLockError};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::{fs, io};

use api::directory::Directory;
use commands::failure::Failure;
use commands::progress::BackupBar;
use commands::text::{note, pluralize};
use jiff::Timestamp;
use jiff::civil::DateTime;
use kernel::model::records::RecordSet;
use kernel::restore::backup::inventory::Outcome;
use kernel::restore::backup::rotation::{Grade, replaced, surplus};
use kernel::{ClusterId, State};
use local::files::is_disk_full;
use store::backup_records::Summary;
use store::{Backup, BackupError};

use super::packs::{Packs, delete_drafts, pack_failure};
use super::records::SavedRecords;

const TIME_AND_SUFFIX: &str = "%Y%m%dT%H%M%SZ.backup";

pub(super) struct BackupFolder {
    path: PathBuf,
    keep: NonZeroUsize,
    /// The backups from before this run, oldest first.
    earlier: Vec<EarlierBackup>,
    _lock: File,
}

struct EarlierBackup {
    number: u64,
    file: PathBuf,
    bytes: u64,
    /// `Ok(None)` if its head is damaged, so that nobody can restore it.
    cluster: io::Result<Option<ClusterId>>,
    summary: Summary,
    /// `false` until [`Self::check`] has found otherwise.
    is_damaged: bool,
}

impl EarlierBackup {
    fn read(number: u64, file: PathBuf) -> Self {
        let cluster = Backup::cluster_of(&file);
        let bytes = file.metadata().map_or(0, |found| found.len());
        Self { number, bytes, cluster, summary: summary_of(&file), is_damaged: false, file }
    }

    /// Whether it is of this cluster, also from before a restore. A file with a damaged head counts, because it would
    /// otherwise take the space of a backup for good.
    fn is_own(&self, directory: &Directory) -> bool {
        let is_named = |cluster: &ClusterId| directory.has_incarnation(&cluster.to_string());
        self.cluster.as_ref().is_ok_and(|cluster| cluster.as_ref().is_none_or(is_named))
    }

    fn grade(&self) -> Grade {
        if self.is_damaged { Grade::Incomplete } else { self.summary.grade() }
    }

    /// Reads the whole file, and warns if it is damaged.
    fn check(&mut self) {
        let fault = match Backup::open(&self.file, &BackupBar::default()) {
            Ok(backup) if backup.len() < self.bytes && matches!(Summary::read(&self.file), Ok(None)) => {
                "its end is damaged".into()
            }
            Err(error @ (BackupError::NotABackup | BackupError::Incomplete(_))) => error.to_string(),
            Ok(_) | Err(_) => return,
        };
        self.is_damaged = true;
        note(&format!("warning: {}: {fault}; it is deleted before any sound backup", self.file.display()));
    }
}

/// A rule of [`kernel::restore::backup::rotation`].
type Rule = fn(&[Grade], Grade, NonZeroUsize) -> Vec<usize>;

impl BackupFolder {
    /// Creates and locks the folder, and deletes the drafts of runs that were killed.
    pub(super) fn open(path: &Path, keep: NonZeroUsize) -> Result<Self, Failure> {
        let failed = |error: io::Error| {
            Failure::new(
                format!("the folder cannot be used: {error}"),
                "with --keep, name a folder that you may write to",
            )
            .at(path.display().to_string())
        };

        fs::create_dir_all(path).map_err(failed)?;
        let lock = File::open(path).map_err(failed)?;
        // Some network file systems cannot lock a folder. At worst, one of two simultaneous runs then fails.
        if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            let failure = Failure::new("another backup is being written to this folder", "wait until it has ended");
            return Err(failure.at(path.display().to_string()));
        }

        let mut earlier = Vec::new();
        for entry in fs::read_dir(path).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let Ok(name) = entry.file_name().into_string() else { continue };
            if let Some(number) = number_of(&name) {
                earlier.push(EarlierBackup::read(number, entry.path()));
            } else if drafted_name(&name).and_then(number_of).is_some() {
                delete(&entry.path())?;
            }
        }
        earlier.sort_by(|one, next| (one.number, &one.file).cmp(&(next.number, &next.file)));

        // The state is worth saving even if the packs cannot be used.
        if let Err(error) = delete_drafts(path)
            && !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
        {
            note(&format!(
                "warning: cannot tidy the folder `records` in {}: {error}; check its owner and mode",
                path.display()
            ));
        }

        Ok(Self { path: path.into(), keep, earlier, _lock: lock })
    }

    pub(super) fn next_file(&self, now: Timestamp) -> PathBuf {
        let number = self.earlier.last().map_or(1, |last| last.number.saturating_add(1));
        self.path.join(format!("{number:06}-{}", now.strftime(TIME_AND_SUFFIX)))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether a run since the cluster's last restore has found the folder complete. That run must have listed all `due`
    /// records of earlier incarnations, because an import can add to those.
    pub(super) fn has_complete(&self, cluster: &ClusterId, due: &RecordSet) -> bool {
        let of_earlier = due.clone().without(&due.within(cluster.genesis));
        self.earlier.iter().any(|backup| {
            matches!(&backup.cluster, Ok(Some(named)) if named == cluster)
                && matches!(backup.summary.outcome, Some(Outcome::Complete(_)))
                && backup.summary.due.as_ref().is_some_and(|listed| of_earlier.clone().without(listed).is_empty())
        })
    }

    /// Whether the previous run has found another history.
    pub(super) fn had_other_history(&self) -> bool {
        self.earlier.last().is_some_and(|backup| backup.summary.outcome == Some(Outcome::OtherHistory))
    }

    /// Exempts the backups with records from this run's deletions. They may be the last ones of another history.
    pub(super) fn spare_backups_with_records(&mut self) {
        let before = self.earlier.len();
        self.earlier.retain(|backup| matches!(Summary::read(&backup.file), Ok(None)));
        if self.earlier.len() < before {
            let count = pluralize(&(before - self.earlier.len()), "backup", "backups");
            note(&format!("warning: kept {count} with records, until a run can compare the folder with the cluster"));
        }
    }

    /// Deletes what the next file replaces, so call this once that file is on disk. `packs` are those that its run has read.
    pub(super) fn rotate(&mut self, state: &State, grade: Grade, packs: Option<Packs>) -> Result<(), Failure> {
        let directory = views::directory(state, 0);
        if grade == Grade::Complete && !self.select(replaced, &directory, grade).is_empty() {
            self.check_own(&directory);
        }
        self.delete_backups(&self.select(replaced, &directory, grade))?;
        self.warn_of_foreign(&directory);

        let Some(packs) = packs.filter(|_| grade == Grade::Complete) else { return Ok(()) };
        packs.tidy(&self.given_up_by_all(state.given_up_records())).map_err(|error| pack_failure(&error))
    }

    /// Whether [`Self::make_space`] has anything to delete for a run with this result.
    pub(super) fn can_make_space(&self, state: &State, records: &SavedRecords) -> bool {
        let has_damage = records.packs.as_ref().is_some_and(Packs::has_damage);
        !self.surplus_for(state, records).is_empty() || has_damage && records.grade() != Grade::OtherHistory
    }

    /// Deletes the backups beyond the limit, and damaged bytes. The backups stay if they have fewer than `needed_bytes`,
    /// because one of them may have the newest state.
    pub(super) fn make_space(
        &mut self,
        state: &State,
        records: SavedRecords,
        needed_bytes: u64,
    ) -> Result<(), Failure> {
        let is_own_history = records.grade() != Grade::OtherHistory;
        if is_own_history {
            self.check_own(&views::directory(state, 0));
        }

        let files = self.surplus_for(state, &records);
        let chosen = self.earlier.iter().filter(|backup| files.contains(&backup.file));
        if chosen.map(|backup| backup.bytes).sum::<u64>() >= needed_bytes {
            self.delete_backups(&files)?;
        }

        // A pack for which there is still no space keeps its damage, and the next attempt reports the full disk.
        let packs = records.packs.filter(|_| is_own_history);
        match packs.map(|packs| packs.tidy(&RecordSet::default())) {
            Some(Err(error)) if !is_disk_full(&error) => Err(pack_failure(&error)),
            Some(_) | None => Ok(()),
        }
    }

    /// Reads the backups before some of them go, so that no sound one is deleted while a damaged one stays.
    fn check_own(&mut self, directory: &Directory) {
        let unknown = self.earlier.iter_mut().filter(|backup| backup.is_own(directory) && !backup.is_damaged);
        unknown.for_each(EarlierBackup::check);
    }

    fn surplus_for(&self, state: &State, records: &SavedRecords) -> Vec<PathBuf> {
        self.select(surplus, &views::directory(state, 0), records.grade())
    }

    /// Applies a rule to the cluster's own backups.
    fn select(&self, rule: Rule, directory: &Directory, new: Grade) -> Vec<PathBuf> {
        let own: Vec<&EarlierBackup> = self.earlier.iter().filter(|backup| backup.is_own(directory)).collect();
        let grades: Vec<Grade> = own.iter().map(|backup| backup.grade()).collect();
        rule(&grades, new, self.keep).into_iter().filter_map(|position| Some(own.get(position)?.file.clone())).collect()
    }

    fn delete_backups(&mut self, files: &[PathBuf]) -> Result<(), Failure> {
        for file in files {
            delete(file)?;
            self.earlier.retain(|kept| kept.file != *file);
        }
        Ok(())
    }

    /// The records that the new backup lists as `given_up`, and each kept one too.
    fn given_up_by_all(&self, given_up: RecordSet) -> RecordSet {
        self.earlier.iter().fold(given_up, |all, backup| all.intersection(&backup.summary.given_up))
    }

    fn warn_of_foreign(&self, directory: &Directory) {
        let foreign: Vec<&EarlierBackup> = self.earlier.iter().filter(|backup| !backup.is_own(directory)).collect();
        if let Some(newest) = foreign.last() {
            note(&format!(
                "warning: kept {} of another cluster, of a newer release, or unreadable, such as {}. If this super has lost \
                 its data, restore the newest of them; otherwise move them away",
                pluralize(&foreign.len(), "backup that is", "backups that are"),
                newest.file.display()
            ));
        }
    }
}

/// Whether a backup with this gap may replace a single file. That file may have the last copy of the missing records.
pub(super) fn may_replace(file: &Path, gap: &RecordSet) -> bool {
    let older = summary_of(file);
    !older.gap.is_empty() && older.stored.intersection(gap).is_empty()
}

/// A file without a readable summary has no gap, and gives nothing up. Neither answer causes a deletion.
fn summary_of(file: &Path) -> Summary {
    Summary::read(file).ok().flatten().unwrap_or_default()
}

fn number_of(name: &str) -> Option<u64> {
    let (number, rest) = name.split_once('-')?;
    DateTime::strptime(TIME_AND_SUFFIX, rest).ok()?;
    number.parse().ok()
}

/// The name of the file for which [`local::files::create_draft`] has made a draft with this name.
pub(super) fn drafted_name(draft: &str) -> Option<&str> {
    let (name, suffix) = draft.rsplit_once('.')?;
    (suffix.len() == 16 && suffix.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(name)
}

fn delete(file: &Path) -> Result<(), Failure> {
    fs::remove_file(file).map_err(|error| {
        Failure::new(format!("an old backup cannot be deleted: {error}"), "check the owner and mode of its folder")
            .at(file.display().to_string())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_backups_and_foreign_files_stay_whatever_the_clock_says() {
        let dir = tempfile::tempdir().unwrap();
        let names = [
            "000001-20990101T000000Z.backup",
            "000001-20990101T000000Z.backup.gpg",
            "000002-20270101T000000Z.backup",
            "2027-01.backup",
        ];
        for name in names {
            fs::write(dir.path().join(name), "").unwrap();
        }
        local::files::create_draft(&dir.path().join("000003-20270102T000000Z.backup")).unwrap();

        let open = || BackupFolder::open(dir.path(), NonZeroUsize::new(2).unwrap());
        let mut folder = open().unwrap();
        assert!(open().is_err_and(|failure| failure.message.starts_with("another backup")));
        assert!(dir.path().join(names[0]).exists(), "the download can still fail");

        fs::write(folder.next_file(Timestamp::UNIX_EPOCH), "").unwrap();
        folder.rotate(&State::default(), Grade::Complete, None).unwrap();
        let mut left: Vec<_> = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, [names[1], names[2], "000003-19700101T000000Z.backup", names[3]]);
    }

    #[test]
    fn a_comparison_lasts_until_an_import_adds_records_of_an_earlier_incarnation() {
        let dir = tempfile::tempdir().unwrap();
        let cluster = kernel::testing::cluster_id();
        let due = |earlier: u64, present: u64| {
            RecordSet::from_iter([(kernel::Genesis([1; 16]), 1..=earlier), (cluster.genesis, 1..=present)])
        };

        let mut folder = BackupFolder::open(dir.path(), NonZeroUsize::MIN).unwrap();
        let outcome = Some(Outcome::Complete(kernel::Digest([0; 32])));
        let summary = Summary { outcome, due: Some(due(1, 1)), ..Summary::default() };
        let file = dir.path().join("none");
        folder.earlier.push(EarlierBackup {
            cluster: Ok(Some(cluster.clone())),
            summary,
            ..EarlierBackup::read(1, file)
        });
        assert_eq!([due(1, 9), due(2, 1)].map(|due| folder.has_complete(&cluster, &due)), [true, false]);
    }

    #[test]
    fn a_gap_replaces_no_file_that_is_complete_or_has_the_missing_records() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("lab.backup");
        let records = |first: u64, last: u64| RecordSet::of(kernel::Genesis([1; 16]), first..=last);

        let complete = Summary { stored: records(2, 8), ..Summary::default() };
        fs::write(&file, complete.to_bytes()).unwrap();
        assert!(!may_replace(&file, &records(9, 9)));

        fs::write(&file, Summary { gap: records(1, 1), ..complete }.to_bytes()).unwrap();
        assert!(may_replace(&file, &records(1, 1)));
        assert!(!may_replace(&file, &records(1, 9)));
    }

    #[test]
    fn records_stay_until_every_kept_backup_has_given_them_up() {
        let dir = tempfile::tempdir().unwrap();
        let first = |last: u64| RecordSet::of(kernel::Genesis([1; 16]), 1..=last);

        let mut unwanted = Vec::new();
        for given_up in [0, 3, 5, 5] {
            let mut folder = BackupFolder::open(dir.path(), NonZeroUsize::new(2).unwrap()).unwrap();
            let summary = Summary { given_up: first(given_up), ..Summary::default() };
            fs::write(folder.next_file(Timestamp::UNIX_EPOCH), summary.to_bytes()).unwrap();
            folder.rotate(&State::default(), Grade::Complete, None).unwrap();
            unwanted.push(folder.given_up_by_all(summary.given_up).len());
        }
        assert_eq!(unwanted, [0, 0, 3, 5]);
    }
}
