//! Adds the sealed records to a backup: to its own file, or to the packs of its folder.

use std::io;
use std::path::Path;

use api::directory::Directory;
use api::json::to_json;
use api::op;
use api::records::{RecordRange, ValidatorsView};
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::files::Writer;
use commands::progress::progress_bar;
use commands::restore::backup_contents::{count_intact, lacking_text};
use commands::restore::backup_copy::{RecordSource, records_of};
use kernel::State;
use kernel::model::records::{RecordSet, SealedBatch};
use kernel::restore::backup::inventory::{DueRecords, Inventory, Outcome, Source};
use kernel::restore::backup::rotation::Grade;
use kernel::restore::backup::space::Part;
use local::files::is_disk_full;
use store::backup_records::{RecordFile, SECTION_START, Summary, write_frames};

use super::disk::{Disk, SPACE_HINT};
use super::draft::Job;
use super::folder::BackupFolder;
use super::history::{History, OTHER_HISTORY, compare};
use super::packs::{Packs, pack_failure};

const FETCH_HINT: &str = "the backup has everything else; remove the cause, and run the command again. If the validators \
                          have lost these records, `pingward record import` returns them from an older backup. If no copy \
                          is left, `pingward record accept-loss` gives them up";
const COMPARE_HINT: &str = "start or add the validators, and run the command again, without --read local. If they have \
                            lost records, first run `pingward record import` on one of them, with an older backup of \
                            this folder. If that does not help, move the folder away, and keep it";
const LOCAL_HINT: &str =
    "run the command without --read local once there is a leader. Until then, back up into a file, without --keep";
const MOVE_HINT: &str = "move the folder away, and also its copies on other machines, and run the command again. Keep the \
                         old folder, because it has the lost records. If a super runs on an old copy of its disk, also \
                         follow \"An old copy of a disk\" in the manual";

/// What a run has done about the records that its state lists.
#[derive(Default)]
pub(super) struct SavedRecords {
    /// `None` for a backup without records.
    pub outcome: Option<Outcome>,
    /// The records that the backup has.
    pub saved: RecordSet,
    /// How many of them this run has copied.
    pub copied: u64,
    pub gap: RecordSet,
    /// The records that its state still lists, but that were given up before the run could copy them.
    pub given_up: RecordSet,
    pub lacks_space: bool,
    /// `None` without a folder, or if the run has not read its records.
    pub packs: Option<Packs>,
    /// Sentences that explain the gap.
    causes: Vec<String>,
}

impl SavedRecords {
    pub(super) fn grade(&self) -> Grade {
        self.outcome.map_or(Grade::Complete, Grade::from)
    }

    /// Fails unless the backup is complete. `path` is the file or folder that the user has named.
    pub(super) fn result(&self, path: &Path) -> Result<(), Failure> {
        let lacking = lacking_text(&self.gap, &self.saved);
        let mut failure = match self.outcome {
            Some(Outcome::Complete(_)) | None => return Ok(()),
            Some(Outcome::Gap) => Failure::new(lacking, if self.lacks_space { SPACE_HINT } else { FETCH_HINT }),
            Some(Outcome::Uncompared) => {
                let doubt = "the folder's records could not be compared with the cluster's";
                let message = if self.gap.is_empty() { doubt.into() } else { format!("{lacking}\n  {doubt}") };
                Failure::new(message, COMPARE_HINT)
            }
            Some(Outcome::Behind) => Failure::new(
                "the run has saved only the state, because this super's own state lacks records that the folder has",
                LOCAL_HINT,
            ),
            Some(Outcome::OtherHistory) => {
                let message = format!("the run has saved the state and copied no records, because {OTHER_HISTORY}");
                Failure::new(message, MOVE_HINT).at(path.display().to_string())
            }
        };

        self.causes.iter().for_each(|cause| failure.message.push_str(&format!("\n  {cause}")));
        Err(failure.with("gap", to_json(&RecordRange::all_of(&self.gap))))
    }
}

/// Why a copy has ended early.
enum Stop {
    NoSpace,
    /// The packs cannot be written. The state is still worth keeping.
    Packs(io::Error),
    /// The backup's own file cannot be written.
    File(Failure),
}

/// The records of one attempt.
pub(super) struct RecordCopy<'a> {
    api: &'a ApiClient,
    disk: &'a Disk,
    state: &'a State,
    directory: Directory,
    due: DueRecords,
    inventory: Inventory,
    /// `None` without a folder.
    packs: Option<io::Result<Packs>>,
    history: History,
}

impl<'a> RecordCopy<'a> {
    /// Reads what the folder has, and finds out whether that is the cluster's history.
    pub(super) async fn begin(job: &Job<'a>, state: &'a State, folder: Option<&BackupFolder>) -> Self {
        let Job { api, disk, may_be_old, .. } = *job;
        let directory = views::directory(state, 0);
        let due = state.records_to_back_up();
        let mut inventory = Inventory::new(due.clone());
        let packs = folder.map(|folder| Packs::read(folder.path(), &mut inventory));

        let had_other_history = folder.is_some_and(BackupFolder::had_other_history);
        let has_lost_records = inventory.has_lost_records(had_other_history);
        let mut history = if inventory.has_other_history() || has_lost_records && !may_be_old {
            History::Other
        } else if has_lost_records {
            History::Behind
        } else {
            let was_complete = folder.is_some_and(|folder| folder.has_complete(&state.group.cluster, &due.records));
            let newest = inventory.batches_to_compare(was_complete);
            Box::pin(compare(RecordSource { api, directory: &directory, due: &due }, &newest)).await
        };
        // A failed comparison does not change what the previous run has found.
        if matches!(history, History::Unknown { .. } | History::Behind) && had_other_history {
            history = History::Other;
        }

        if history == History::Other {
            inventory.reject_shared();
        }
        Self { api, disk, state, directory, due, inventory, packs, history }
    }

    /// The outcome of a run that must copy no records, and delete no backup of the folder's history.
    pub(super) const fn conflict(&self) -> Option<Outcome> {
        match self.history {
            History::Other => Some(Outcome::OtherHistory),
            History::Behind => Some(Outcome::Behind),
            History::Same | History::Unknown { .. } => None,
        }
    }

    /// Whether the folder is known to have only the cluster's history.
    pub(super) fn has_same_history(&self) -> bool {
        self.history == History::Same && !matches!(self.packs, Some(Err(_)))
    }

    /// Ends an attempt whose state was not saved.
    pub(super) fn abandon(self) -> SavedRecords {
        let outcome = self.conflict().unwrap_or(Outcome::Gap);
        SavedRecords { outcome: Some(outcome), packs: self.packs.and_then(Result::ok), ..SavedRecords::default() }
    }

    /// Appends the section of records to the snapshot in `writer`. In a folder, the records go into the packs.
    pub(super) async fn save(mut self, writer: &mut Writer<'_>) -> Result<SavedRecords, Failure> {
        let start = writer.bytes();
        writer.write(SECTION_START)?;

        let missing_before = self.inventory.missing().len();
        let mut written = RecordSet::default();
        let copied = Box::pin(self.copy_missing(writer, &mut written)).await;
        let (mut causes, lacks_space) = match copied {
            Ok(causes) => (causes, false),
            Err(Stop::NoSpace) => (vec![self.disk.describe(Part::Records)], true),
            Err(Stop::Packs(error)) => (vec![pack_failure(&error).message], is_disk_full(&error)),
            Err(Stop::File(failure)) => return Err(failure),
        };

        if let History::Unknown { causes: of_comparison, .. } = &self.history {
            causes.retain(|cause| !of_comparison.contains(cause));
            causes.extend_from_slice(of_comparison);
        }

        let missing = self.inventory.missing().clone();
        let given_up = given_up_since(self.api, &missing).await.unwrap_or_else(|failure| {
            causes.push(format!("the super cannot say whether they are given up: {}", failure.message));
            RecordSet::default()
        });
        let gap = missing.clone().without(&given_up);
        let outcome = Some(match self.history {
            History::Same if gap.is_empty() => Outcome::Complete(self.inventory.fingerprint()),
            History::Same => Outcome::Gap,
            History::Unknown { .. } => Outcome::Uncompared,
            History::Other => Outcome::OtherHistory,
            History::Behind => Outcome::Behind,
        });

        let all_given_up = self.state.given_up_records().union(&given_up);
        let due = Some(self.due.records.clone());
        let summary = Summary { stored: written, given_up: all_given_up, gap: gap.clone(), outcome, due };
        writer.write(&summary.to_bytes())?;
        if let Some(draft) = writer.draft() {
            read_back(RecordFile { path: draft.into(), start }, self.due)?;
        }

        let copied = missing_before - missing.len();
        let packs = self.packs.and_then(Result::ok);
        Ok(SavedRecords { outcome, saved: self.inventory.intact(), copied, gap, given_up, lacks_space, packs, causes })
    }

    /// `written` gets the records that go into the backup's own file. Returns why the validators have left records out.
    async fn copy_missing(&mut self, writer: &mut Writer<'_>, written: &mut RecordSet) -> Result<Vec<String>, Stop> {
        let mut packs = match &mut self.packs {
            Some(Err(error)) => return Err(Stop::Packs(io::Error::new(error.kind(), error.to_string()))),
            packs => packs.as_mut().and_then(|packs| packs.as_mut().ok()),
        };

        // New records beside those of another history would hide that history from the next run.
        let missing = self.inventory.missing().clone();
        let wanted: RecordSet = match &self.history {
            History::Same => missing,
            History::Other | History::Behind => RecordSet::default(),
            History::Unknown { incarnations, .. } => {
                missing.ranges().filter(|(of, _)| !incarnations.contains(of)).collect()
            }
        };

        let bar = progress_bar("records copied", wanted.len());
        let inventory = &mut self.inventory;
        let mut store = |batches: &[SealedBatch]| {
            let frames = write_frames(batches);
            let records = records_of(batches);
            if !self.disk.take(Part::Records, frames.len()) {
                return Err(Stop::NoSpace);
            }
            bar.inc(records.len());

            if let Some(packs) = &mut packs {
                return packs.add(&records, &frames, inventory).map_err(Stop::Packs);
            }
            writer.write(&frames).map_err(Stop::File)?;
            *written = records.union(written);
            for batch in batches {
                inventory.add(batch, Source::Own);
            }
            Ok(())
        };

        let source = RecordSource { api: self.api, directory: &self.directory, due: &self.due };
        let copied = source.copy(wanted, &mut store).await;
        let finished = packs.map_or(Ok(()), |packs| packs.finish(inventory)).map_err(Stop::Packs);
        copied.and_then(|causes| finished.map(|()| causes))
    }
}

/// Fails unless the backup's own file has all that its summary says was written.
fn read_back(file: RecordFile, due: DueRecords) -> Result<(), Failure> {
    let counted = count_intact(vec![file], &mut Inventory::new(due), &mut |_, _, _| ());
    match counted.iter().find_map(|file| file.fault()) {
        Some(fault) => {
            Err(Failure::new(format!("the backup differs from what was written: {fault}"), "check the disk"))
        }
        None => Ok(()),
    }
}

/// The missing records that are no gap. Validators at their limits delete old records all the time, and the state lists
/// those up to a minute later.
async fn given_up_since(api: &ApiClient, missing: &RecordSet) -> Result<RecordSet, Failure> {
    if missing.is_empty() {
        return Ok(RecordSet::default());
    }

    let validators: ValidatorsView = api.read(op::Validators).await?;
    let ranges = validators.copies.map(|copies| copies.given_up_ranges).unwrap_or_default();
    Ok(RecordRange::to_set(&ranges).intersection(missing))
}
