//! Imports the records of a backup: those that its state lists as sealed, and not as given up.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use api::json::to_json;
use api::problem::Code;
use api::records::RecordRange;
use kernel::model::records::{RecordSet, SealedBatch};
use kernel::{Genesis, LogIndex};
use serde_json::{Value, json};
use store::Backup;
use store::backup_records::RecordFile;

use super::tally::{Omission, Tally};
use super::upload::Upload;
use super::{note_unconfirmed_keys, summary};
use crate::client::ApiClient;
use crate::failure::Failure;
use crate::options::output::OutputOptions;
use crate::progress::progress_bar;
use crate::records::saved::ranges::sequences_text;
use crate::restore::backup_contents::{BackupContents, backup_failure};
use crate::text::note;

/// `keys_failure` says why the node has refused `--keys`.
pub(super) async fn import(
    api: &ApiClient,
    path: &Path,
    backup: &Backup,
    keys_failure: Option<Failure>,
    output: OutputOptions,
) -> Result<(), Failure> {
    let name = path.display().to_string();
    let due = backup.record_state().map_err(|error| backup_failure(path, error))?.records_to_back_up();
    let mut places = Places::default();
    let contents = BackupContents::read(path, backup.len(), due, &mut |file, frame, batch| {
        places.add(file, frame.offset, batch);
    });
    let contents = contents.map_err(|error| backup_failure(path, error))?;
    if contents.due().is_empty() {
        return Err(Failure::new("the backup lists no sealed records", "name a later backup, or an export").at(name));
    }

    contents.doubt.iter().for_each(|doubt| note(&format!("warning: {doubt}")));

    let bar = progress_bar("records imported", contents.intact.len());
    let mut upload = Upload::new(api, bar.clone());
    let sent = places.send(&contents.intact, &mut upload).await;
    // The batches before a failed read are as good as any.
    let stop = upload.send().await.and(sent).err();
    bar.finish_and_clear();

    let result = result(&upload.tally, &contents, stop, keys_failure);
    let result = result.map_err(|failure| if failure.location.is_some() { failure } else { failure.at(name) });
    if upload.tally.accepted.is_empty() {
        return result;
    }

    // A closed output must not hide that records are left out.
    let shown = output.show(&to_json(&upload.tally.totals()), summary);
    result.and(shown)
}

/// Where the batches of a backup are.
#[derive(Default)]
struct Places(Vec<Place>);

struct Place {
    genesis: Genesis,
    seal: LogIndex,
    sequences: RangeInclusive<u64>,
    file: Arc<RecordFile>,
    offset: u64,
}

impl Places {
    fn add(&mut self, file: &RecordFile, offset: u64, batch: &SealedBatch) {
        let previous = self.0.last().map(|place| &place.file).filter(|previous| ***previous == *file);
        let file = previous.map_or_else(|| Arc::new(file.clone()), Arc::clone);
        self.0.push(Place {
            genesis: batch.genesis(),
            seal: batch.log_index,
            sequences: batch.sequences(),
            file,
            offset,
        });
    }

    /// A backup has the newest batches first. But a node links each batch to the one before it, and its streams would
    /// report a gap wherever that one arrived later.
    async fn send(mut self, intact: &RecordSet, upload: &mut Upload<'_>) -> Result<(), Failure> {
        self.0.retain(|place| intact.overlaps(place.genesis, &place.sequences));
        self.0.sort_unstable_by_key(|place| (place.genesis, place.seal));

        for Place { file, offset, .. } in self.0 {
            let Some(batch) = file.batch_at(offset).map_err(|error| backup_failure(&file.path, error))? else {
                continue;
            };
            // A backup has no lines to name.
            upload.add(0, batch).await?;
        }
        Ok(())
    }
}

/// Fails unless the node stores all due records, and lists what is left out.
fn result(
    tally: &Tally,
    contents: &BackupContents,
    stop: Option<Failure>,
    keys_failure: Option<Failure>,
) -> Result<(), Failure> {
    let due = &contents.due();
    let mut left_out = tally.left_out(&contents.intact, Omission::Unconfirmed);
    let mut causes = Vec::new();
    if !contents.lacking.is_empty() {
        left_out.push((Omission::NotInBackup, contents.lacking.clone()));
        causes = contents.causes();
    }

    let mut failure = match (stop, left_out.first()) {
        (Some(cause), _) => Failure { message: format!("the import has stopped: {}", cause.message), ..cause },
        (None, Some((why, _))) => {
            let hint = if *why == Omission::NotInBackup { contents.hint() } else { why.hint() };
            Failure::new("the import has left out records of the backup", hint).with_code(Code::NotImported)
        }
        (None, None) => {
            keys_failure.iter().for_each(note_unconfirmed_keys);
            return Ok(());
        }
    };

    for (why, records) in &left_out {
        failure.message.push_str(&format!("\n  sequences {}: {why}", sequences_text(records, due)));
    }
    causes.iter().for_each(|cause| failure.message.push_str(&format!("\n  {cause}")));
    if let Some(refusal) = keys_failure {
        failure.message.push_str(&format!("\n  --keys: {}", refusal.message));
    }

    let rows = left_out.iter().map(|(why, records)| json!({ "reason": why, "records": RecordRange::all_of(records) }));
    Err(failure.with("left_out", rows.collect::<Value>()))
}
