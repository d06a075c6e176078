//! Imports the records of a backup: those that its state lists as sealed, and not as given up.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use api::problem::Code;
use api::view::{RecordRange, to_json};
use kernel::records::record_set::RecordSet;
use kernel::{Genesis, LogIndex};
use serde_json::{Value, json};
use store::Backup;
use store::backup_records::{RecordFile, due_records};

use super::tally::{Omission, Tally};
use super::upload::Upload;
use super::{note_unconfirmed_keys, summary};
use crate::client::ApiClient;
use crate::failure::Failure;
use crate::files::is_standard;
use crate::options::output::OutputOptions;
use crate::records::saved::ranges::sequences_text;

/// Any other file is read as an export, and that reader explains why it cannot be opened. A pipe is not touched, because
/// its bytes can be read only once.
pub(super) fn is_backup(path: &Path) -> bool {
    let mut start = [0; Backup::MAGIC.len()];
    !is_standard(path)
        && path.is_file()
        && File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok()
        && start == Backup::MAGIC
}

/// `keys_failure` says why the node has refused `--keys`.
pub(super) async fn import(
    api: &ApiClient,
    path: &Path,
    keys_failure: Option<Failure>,
    output: OutputOptions,
) -> Result<(), Failure> {
    let name = path.display().to_string();
    let (due, files) = open(path).map_err(|error| unreadable(&error).at(&name))?;
    if due.is_empty() {
        return Err(Failure::new("the backup lists no sealed records", "name a later backup, or an export").at(name));
    }

    let mut upload = Upload::new(api);
    let sent = send_all(&files, &due, &mut upload).await;
    // The batches before a failed read are as good as any.
    let stop = upload.send().await.and(sent).err();

    let result = result(&upload.tally, &due, stop, keys_failure);
    let result = result.map_err(|failure| if failure.location.is_some() { failure } else { failure.at(name) });
    if upload.tally.accepted.is_empty() {
        return result;
    }

    // A closed output must not hide that records are left out.
    let shown = output.show(&to_json(&upload.tally.totals()), summary);
    result.and(shown)
}

/// The records that the backup should have, and the files to search for them.
fn open(path: &Path) -> io::Result<(RecordSet, Vec<RecordFile>)> {
    let backup = Backup::read(File::open(path)?).map_err(io::Error::other)?;
    let listed = backup.record_state().map_err(io::Error::other)?.records_to_back_up();
    Ok((due_records(path, listed)?, RecordFile::all_of(path, backup.len())?))
}

fn unreadable(error: &io::Error) -> Failure {
    let hint = "check that you may read the backup and its folder `records`, or use another backup";
    Failure::new(format!("the backup cannot be read: {error}"), hint)
}

/// Skips damaged batches. `upload` drops those that it has sent before.
async fn send_all(files: &[RecordFile], due: &RecordSet, upload: &mut Upload<'_>) -> Result<(), Failure> {
    for (_, _, file, offset) in in_order_of_seals(files, due).map_err(|error| unreadable(&error))? {
        let Some(batch) = file.batch_at(offset).map_err(|error| unreadable(&error))? else { continue };
        // A backup has no lines to name.
        upload.add(0, batch).await?;
    }
    Ok(())
}

/// The incarnation and the seal of a batch, its file, and its offset there.
type Place<'a> = (Genesis, LogIndex, &'a RecordFile, u64);

/// A backup has the newest batches first. But a node links each batch to the one before it, and its streams would report
/// a gap wherever that one arrived later.
fn in_order_of_seals<'a>(files: &'a [RecordFile], due: &RecordSet) -> io::Result<Vec<Place<'a>>> {
    let mut places = Vec::new();
    for file in files {
        for frame in file.frames()? {
            let frame = frame?;
            if !RecordSet::of(frame.genesis, frame.sequences).intersection(due).is_empty() {
                places.push((frame.genesis, frame.log_index, file, frame.offset));
            }
        }
    }

    places.sort_unstable_by_key(|(genesis, log_index, ..)| (*genesis, *log_index));
    Ok(places)
}

/// Fails unless the node stores all `due` records, and lists what is left out.
fn result(tally: &Tally, due: &RecordSet, stop: Option<Failure>, keys_failure: Option<Failure>) -> Result<(), Failure> {
    let unanswered = if stop.is_some() { Omission::Unconfirmed } else { Omission::NotInBackup };
    let left_out = tally.left_out(due, unanswered);
    let mut failure = match (stop, left_out.first()) {
        (Some(cause), _) => Failure { message: format!("the import has stopped: {}", cause.message), ..cause },
        (None, Some((why, _))) => {
            Failure::new("the import has left out records of the backup", why.hint()).with_code(Code::NotImported)
        }
        (None, None) => {
            keys_failure.iter().for_each(note_unconfirmed_keys);
            return Ok(());
        }
    };

    for (why, records) in &left_out {
        failure.message.push_str(&format!("\n  sequences {}: {why}", sequences_text(records, due)));
    }
    if let Some(refusal) = keys_failure {
        failure.message.push_str(&format!("\n  --keys: {}", refusal.message));
    }

    let rows = left_out.iter().map(|(why, records)| json!({ "reason": why, "records": RecordRange::all_of(records) }));
    Err(failure.with("left_out", rows.collect::<Value>()))
}
