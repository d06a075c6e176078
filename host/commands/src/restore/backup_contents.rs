//! Finds which of its due records a backup has intact. `cluster backup`, `audit`, `cluster restore` and `record import` all
//! count with [`count_intact`], and trust no summary for that.

use std::io;
use std::path::Path;

use api::json::to_json;
use api::records::RecordRange;
use kernel::model::records::{RecordSet, SealedBatch};
use kernel::restore::backup::inventory::{DueRecords, Inventory, Outcome, Source};
use store::BackupError;
use store::backup_records::{Frame, RecordFile, Section, Summary};

use crate::failure::Failure;
use crate::progress::bytes_bar;
use crate::records::saved::ranges::sequences_text;
use crate::text::pluralize;

/// How to get the records that a stored backup lacks.
pub(crate) const LACKING_HINT: &str = "a backup from a folder needs that folder's `records` beside it, with its files \
    unpacked; the next run into the folder copies damaged records again. Otherwise use another backup";
/// Further files with faults are only counted.
const LISTED_FILES: usize = 5;

/// Gets each batch that counts, with its file and its place there.
pub type TakeBatch<'a> = dyn FnMut(&RecordFile, &Frame, &SealedBatch) + 'a;

/// A file of records after it was read.
#[derive(Debug)]
pub struct CountedFile {
    pub file: RecordFile,
    /// The batches before an error have counted.
    pub section: io::Result<Section>,
}

impl CountedFile {
    pub fn is_damaged(&self) -> bool {
        self.section.as_ref().is_ok_and(|section| section.is_damaged)
    }

    /// What is wrong with it, and its path.
    pub fn fault(&self) -> Option<String> {
        match &self.section {
            Ok(section) => section.is_damaged.then(|| format!("{} is damaged or cut off", self.file.path.display())),
            Err(error) => Some(format!("cannot read {error}")),
        }
    }
}

/// Reads every batch of the files, and adds the intact ones to the inventory. It has one batch in memory at a time.
pub fn count_intact(files: Vec<RecordFile>, inventory: &mut Inventory, take: &mut TakeBatch<'_>) -> Vec<CountedFile> {
    let section_bytes =
        |file: &RecordFile| file.path.metadata().map_or(0, |found| found.len().saturating_sub(file.start));
    let bar = bytes_bar("checking the records", files.iter().map(section_bytes).sum());

    let mut counted = Vec::new();
    for file in files {
        let before = bar.position();
        let source = if file.is_pack() { Source::Shared(counted.len()) } else { Source::Own };
        let section = file.read(&mut |frame, batch| {
            if inventory.add(&batch, source) {
                take(&file, frame, &batch);
            }
            bar.set_position(before + frame.end() - file.start);
            Ok(())
        });

        bar.set_position(before + section_bytes(&file));
        counted.push(CountedFile { file, section });
    }
    counted
}

/// One line for each file with a fault.
pub fn fault_lines(files: &[CountedFile]) -> Vec<String> {
    let mut lines: Vec<String> = files.iter().filter_map(CountedFile::fault).collect();
    let further = lines.len().saturating_sub(LISTED_FILES);
    if further > 0 {
        lines.truncate(LISTED_FILES);
        lines.push(pluralize(&further, "further file has a fault", "further files have faults"));
    }
    lines
}

/// The records of a stored backup.
#[derive(Debug)]
pub struct BackupContents {
    pub intact: RecordSet,
    /// The records that its state lists, and that no file has.
    pub lacking: RecordSet,
    /// Whether it was made without records, and so is whole without them.
    pub is_state_only: bool,
    /// Why its records cannot be trusted, even if none is lacking.
    pub doubt: Option<&'static str>,
    has_other_history: bool,
    faults: Vec<String>,
}

impl BackupContents {
    /// Reads the backup's own records, which follow `snapshot_bytes`, and then, if some are missing, the packs beside it.
    pub fn read(backup: &Path, snapshot_bytes: u64, mut due: DueRecords, take: &mut TakeBatch<'_>) -> io::Result<Self> {
        // A link such as `latest` may lead into a folder of backups.
        let path = backup.canonicalize()?;
        let is_state_only = path.metadata()?.len() == snapshot_bytes;
        let summary = Summary::read(&path)?.filter(|_| !is_state_only).unwrap_or_default();
        due.records = due.records.without(&summary.given_up);

        let mut inventory = Inventory::new(due);
        let own = (!is_state_only).then(|| RecordFile { path: path.clone(), start: snapshot_bytes });
        let mut files = count_intact(own.into_iter().collect(), &mut inventory, take);
        let is_damaged = files.iter().any(|file| file.fault().is_some());

        let mut faults = Vec::new();
        if let Some(folder) = path.parent().filter(|_| !inventory.missing().is_empty()) {
            match RecordFile::packs_of(folder) {
                Ok(packs) => files.extend(count_intact(packs, &mut inventory, take)),
                Err(error) => faults.push(format!("cannot read {error}")),
            }
        }
        faults.extend(fault_lines(&files));
        inventory.conclude(summary.outcome);

        let doubt = match summary.outcome {
            _ if is_damaged => Some("the end of the backup is damaged"),
            Some(Outcome::Uncompared | Outcome::Behind) => {
                Some("the backup may have records of another history, because its run could not compare them")
            }
            Some(_) | None => None,
        };
        Ok(Self {
            intact: inventory.intact(),
            lacking: inventory.missing().clone(),
            is_state_only,
            doubt,
            has_other_history: inventory.has_other_history(),
            faults,
        })
    }

    pub fn due(&self) -> RecordSet {
        self.intact.clone().union(&self.lacking)
    }

    /// Fails unless the backup has all that it should have.
    pub fn require_whole(&self) -> Result<(), Failure> {
        let mut failure = match self.doubt {
            _ if self.is_state_only => return Ok(()),
            _ if !self.lacking.is_empty() => Failure::new(lacking_text(&self.lacking, &self.intact), self.hint()),
            Some(doubt) => Failure::new(doubt, "use another backup, or make a new one"),
            None => return Ok(()),
        };

        self.causes().iter().for_each(|cause| failure.message.push_str(&format!("\n  {cause}")));
        Err(failure.with("gap", to_json(&RecordRange::all_of(&self.lacking))))
    }

    /// How to get the lacking records.
    pub const fn hint(&self) -> &'static str {
        if self.is_state_only {
            "this backup was made without records; use another one, or an export"
        } else if self.has_other_history {
            "use a backup from another folder; move this folder away, so that the next run begins a new one. If copies of \
             two folders were merged, separate their files in `records`"
        } else {
            LACKING_HINT
        }
    }

    /// Sentences that say why records are lacking.
    pub fn causes(&self) -> Vec<String> {
        let other = "the folder `records` has other records under the same numbers, which do not count";
        self.has_other_history.then(|| other.to_owned()).into_iter().chain(self.faults.iter().cloned()).collect()
    }
}

/// `intact` is needed to tell incarnations apart.
pub fn lacking_text(lacking: &RecordSet, intact: &RecordSet) -> String {
    let count = pluralize(&lacking.len(), "sealed record", "sealed records");
    format!("the backup lacks {count}: sequences {}", sequences_text(lacking, intact))
}

/// Explains why a path cannot be used as a backup.
pub fn backup_failure(path: &Path, error: impl Into<BackupError>) -> Failure {
    let error = error.into();
    Failure::new(error.to_string(), error.hint()).at(path.display().to_string())
}
