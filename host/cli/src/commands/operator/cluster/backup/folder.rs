//! A folder with a limited number of backups, named like `000012-20270131T020000Z.backup`. The number gives their
//! order, so that a wrong clock cannot make a new backup look old. Files with other names are never deleted, nor are
//! the backups of another cluster. The backups share their sealed records, which are in [`Packs`].

use std::fs::{self, File, TryLockError};
use std::io;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use commands::failure::Failure;
use jiff::Timestamp;
use jiff::civil::DateTime;
use kernel::records::record_set::RecordSet;
use kernel::supers::backup::rotation::replaced;
use store::backup_records::Summary;

use super::packs::Packs;
use super::records::pack_failure;

const TIME_AND_SUFFIX: &str = "%Y%m%dT%H%M%SZ.backup";

pub(super) struct BackupFolder {
    path: PathBuf,
    keep: NonZeroUsize,
    /// The backups from before this run with their numbers, oldest first.
    earlier: Vec<(u64, PathBuf)>,
    _lock: File,
}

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
                earlier.push((number, entry.path()));
            } else if drafted_name(&name).and_then(number_of).is_some() {
                delete(&entry.path())?;
            }
        }
        earlier.sort();

        Ok(Self { path: path.into(), keep, earlier, _lock: lock })
    }

    pub(super) fn next_file(&self, now: Timestamp) -> PathBuf {
        let number = self.earlier.last().map_or(1, |(number, _)| number.saturating_add(1));
        self.path.join(format!("{number:06}-{}", now.strftime(TIME_AND_SUFFIX)))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Deletes the backups that the next file replaces, so call this once that file is complete. Returns the files that
    /// stay because they are not the cluster's own.
    pub(super) fn rotate(&mut self, has_gap: bool, is_own: impl Fn(&Path) -> bool) -> Result<Vec<PathBuf>, Failure> {
        let (own, foreign): (Vec<_>, Vec<_>) =
            self.earlier.iter().map(|(_, file)| file.clone()).partition(|file| is_own(file));
        let gaps: Vec<bool> = own.iter().map(|file| !summary_of(file).gap.is_empty()).collect();

        for file in replaced(&gaps, has_gap, self.keep).into_iter().filter_map(|position| own.get(position)) {
            delete(file)?;
            self.earlier.retain(|(_, kept)| kept != file);
        }
        Ok(foreign)
    }

    /// Deletes the records that the new backup lists as `given_up`, and that each kept one lists so too.
    pub(super) fn delete_records(&self, given_up: RecordSet) -> Result<(), Failure> {
        let unwanted = self.given_up_by_all(given_up);
        if unwanted.is_empty() {
            return Ok(());
        }
        Packs::open(&self.path).and_then(|packs| packs.delete(&unwanted)).map_err(pack_failure)
    }

    fn given_up_by_all(&self, given_up: RecordSet) -> RecordSet {
        self.earlier.iter().fold(given_up, |all, (_, file)| all.intersection(&summary_of(file).given_up))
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
        assert!(folder.rotate(false, |_| true).unwrap().is_empty());
        let mut left: Vec<_> = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, [names[1], names[2], "000003-19700101T000000Z.backup", names[3]]);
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
            folder.rotate(false, |_| true).unwrap();
            unwanted.push(folder.given_up_by_all(summary.given_up).len());
        }
        assert_eq!(unwanted, [0, 0, 3, 5]);
    }
}
