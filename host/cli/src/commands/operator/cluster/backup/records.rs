//! Adds the sealed records to a backup: to its own file, or to the packs of its folder.

use std::io;
use std::ops::ControlFlow;
use std::path::Path;

use api::directory::Directory;
use api::view::{RecordRange, ValidatorsView, to_json};
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::files::{Writer, write_failure};
use commands::records::backup_copy::{copy, records_of};
use commands::records::saved::ranges::sequences_text;
use commands::text::pluralize;
use kernel::State;
use kernel::records::budget::reserve_bytes;
use kernel::records::record_set::RecordSet;
use kernel::records::sealed_batch::SealedBatch;
use local::disk_space::Space;
use store::backup_records::{RecordFile, SECTION_START, Summary, write_frames};

use super::packs::Packs;

/// What a run has done about the records that its state lists.
#[derive(Debug, Default)]
pub(super) struct SavedRecords {
    /// The records that the backup has.
    pub saved: RecordSet,
    /// How many of them this run has copied.
    pub copied: u64,
    pub gap: RecordSet,
    /// The records that its state still lists, but that were given up before the run could copy them.
    pub given_up: RecordSet,
    /// Sentences that explain the gap.
    causes: Vec<String>,
}

impl SavedRecords {
    /// Fails if there is a gap.
    pub(super) fn result(&self) -> Result<(), Failure> {
        if self.gap.is_empty() {
            return Ok(());
        }

        let count = pluralize(&self.gap.len(), "sealed record", "sealed records");
        let mut message = format!("the backup lacks {count}: sequences {}", sequences_text(&self.gap, &self.saved));
        for cause in &self.causes {
            message.push_str(&format!("\n  {cause}"));
        }

        let hint = "the backup has everything else; remove the cause, and run the command again. During an \
                    upgrade, add --no-records. If no copy is left, `pingward record accept-loss` gives these records up";
        Err(Failure::new(message, hint).with("gap", to_json(&RecordRange::all_of(&self.gap))))
    }
}

/// Appends the section of records to the snapshot in `writer`. With a `folder`, the records go into its packs.
pub(super) async fn save(
    api: &ApiClient,
    state: &State,
    writer: &mut Writer<'_>,
    folder: Option<&Path>,
) -> Result<SavedRecords, Failure> {
    if state.sealed_records().is_empty() {
        return Ok(SavedRecords::default());
    }

    let due = state.records_to_back_up();
    let directory = Directory::of(state, 0);
    let start = writer.bytes();
    writer.write(SECTION_START)?;

    let mut copies = Copies::default();
    match folder {
        None => copies.append_to_file(api, &directory, &due, writer).await?,
        // The state is worth keeping even if the packs cannot be written.
        Some(folder) => {
            if let Err(failure) = copies.add_to_packs(api, &directory, &due, folder).await {
                copies.causes.push(failure.message);
            }
        }
    }

    let Copies { before, after, mut causes } = copies;
    let missing = due.clone().without(&after);
    let given_up = given_up_since(api, &missing).await.unwrap_or_else(|failure| {
        causes.push(format!("the super cannot say whether they are given up: {}", failure.message));
        RecordSet::default()
    });
    let gap = missing.clone().without(&given_up);

    let stored = if folder.is_some() { RecordSet::default() } else { after };
    let summary = Summary { stored, given_up: state.given_up_records().union(&given_up), gap: gap.clone() };
    writer.write(&summary.to_bytes())?;
    if let Some(draft) = writer.draft() {
        RecordFile { path: draft.into(), start }.verify().map_err(|error| write_failure(draft, &error))?;
    }

    let saved = due.without(&missing);
    Ok(SavedRecords { copied: saved.clone().without(&before).len(), saved, gap, given_up, causes })
}

/// The missing records that are no gap. Validators at their limits delete old records all the time, and the state lists
/// those up to a minute later.
async fn given_up_since(api: &ApiClient, missing: &RecordSet) -> Result<RecordSet, Failure> {
    if missing.is_empty() {
        return Ok(RecordSet::default());
    }

    let validators: ValidatorsView = api.read("/v1/validators").await?;
    let ranges = validators.copies.map(|copies| copies.given_up_ranges).unwrap_or_default();
    Ok(RecordRange::to_set(&ranges).intersection(missing))
}

/// The records that the destination has before and after a run.
#[derive(Default)]
struct Copies {
    before: RecordSet,
    after: RecordSet,
    causes: Vec<String>,
}

impl Copies {
    async fn append_to_file(
        &mut self,
        api: &ApiClient,
        directory: &Directory,
        due: &RecordSet,
        writer: &mut Writer<'_>,
    ) -> Result<(), Failure> {
        let mut written = RecordSet::default();
        self.causes = copy(api, directory, due.clone(), &mut |batches: &[SealedBatch]| {
            let frames = write_frames(batches);
            if let Some(cause) = writer.draft().and_then(|draft| lack_of_space(Space::of(draft), frames.len())) {
                return Ok(ControlFlow::Break(cause));
            }

            writer.write(&frames)?;
            written = records_of(batches).union(&written);
            Ok(ControlFlow::Continue(()))
        })
        .await?;

        self.after = written;
        Ok(())
    }

    async fn add_to_packs(
        &mut self,
        api: &ApiClient,
        directory: &Directory,
        due: &RecordSet,
        folder: &Path,
    ) -> Result<(), Failure> {
        let mut packs = Packs::open(folder).map_err(pack_failure)?;
        self.before = packs.stored();

        let wanted = due.clone().without(&self.before);
        let copied = copy(api, directory, wanted, &mut |batches: &[SealedBatch]| {
            let frames = write_frames(batches);
            if let Some(cause) = lack_of_space(Space::of(folder), frames.len()) {
                return Ok(ControlFlow::Break(cause));
            }
            packs.add(batches, &frames).map(ControlFlow::Continue).map_err(pack_failure)
        })
        .await;

        let finished = packs.finish().map_err(pack_failure);
        self.after = packs.stored();
        self.causes = copied?;
        finished
    }
}

pub(super) fn pack_failure(error: io::Error) -> Failure {
    let message = format!("the folder `records` cannot be used: {error}");
    Failure::new(message, "check its owner, its mode and the free disk space")
}

/// Why the disk must not get this many more bytes. A super on the same disk needs the reserve.
fn lack_of_space(space: io::Result<Space>, bytes: usize) -> Option<String> {
    let Space { free_bytes, size_bytes } = match space {
        Ok(space) => space,
        Err(error) => return Some(format!("the free disk space cannot be read: {error}")),
    };

    let reserve = reserve_bytes(size_bytes);
    if free_bytes >= reserve.saturating_add(bytes as u64) {
        return None;
    }
    Some(format!("the disk has {} MiB free, and records leave a reserve of {} MiB", free_bytes >> 20, reserve >> 20))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_do_not_take_the_reserve() {
        let disk = || Ok(Space { free_bytes: 101 << 20, size_bytes: 400 << 20 });
        assert_eq!(lack_of_space(disk(), 1 << 20), None);
        assert_eq!(
            lack_of_space(disk(), (1 << 20) + 1).unwrap(),
            "the disk has 101 MiB free, and records leave a reserve of 100 MiB"
        );
    }
}
