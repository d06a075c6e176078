//! `record import`: sends the records of a backup or an export to a node, which checks and stores them.

mod backup;
mod batches;
mod input;
mod sets;
mod tally;
#[cfg(test)]
mod tests;
mod upload;

use std::path::{Path, PathBuf};

use api::json::to_json;
use api::op;
use api::problem::Code;
use api::records::{ImportedRecords, RecordRange};
use clap::Args;
use kernel::model::records::RecordSet;
use serde_json::{Value, json};

use super::saved::file::{SavedFile, SavedRecord};
use super::saved::keys::read_signed_keys;
use super::saved::ranges::sequences_text;
use crate::client::{ApiClient, is_outcome_unknown};
use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::connection::ConnectionOptions;
use crate::progress::ProgressBar;
use crate::text::{note, pluralize};
use batches::Batches;
use input::Input;
use tally::{Omission, Tally};
use upload::Upload;

const HINT: &str = "use the output of `pingward record watch --after 0 --once --output json`";

/// Store the records of a backup or an export on a validator or follower
///
/// FILE is a backup of the cluster, as a plain file; one from a folder of backups needs the folder `records` beside it. A
/// cluster that was restored from that backup needs no --keys.
///
/// FILE can also be the output of `pingward record watch --output json` from any node, also from before a restore. The node checks
/// each certificate, and stores the records that it lacks. The other nodes copy them from a validator, so import them
/// there. The command continues past damage, lists what it has left out, and then fails. Running it again is safe.
///
/// --config and --api select that validator or follower, not a super. The command needs the rights of its operator.
///
/// The supers accept --keys if they know the super that has signed that file. If not, an admin vouches for the file by
/// running the command without FILE on a super. Wrong keys can make forged records valid. The command names each set of
/// validators that it changes. If the file has other keys for a known set, it shows both, and on a super asks which count;
/// --yes chooses those of the file.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward record import lab.backup --config validator-1/node.toml
  pingward record watch --once --json --api http://10.0.0.7:8080 > all.new && mv all.new records.jsonl
  pingward record import records.jsonl --keys keys.json --config validator-1/node.toml
  pingward record import --keys keys.json --config super-1/node.toml")]
pub struct Import {
    /// The backup or the export; `-` reads an export from standard input
    #[arg(value_name = "FILE|-", required_unless_present = "keys")]
    file: Option<PathBuf>,
    /// The output of `pingward validators keys` that was saved with the export, for validators that a restored backup lacks
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Import {
    pub(super) async fn run(self) -> Result<(), Failure> {
        match &self.file {
            Some(file) => Box::pin(self.import_records(file)).await.map_err(explain_wrong_role),
            None => {
                let keys = self.keys.as_ref().expect("clap requires FILE or --keys");
                sets::vouch_for_keys(keys, self.confirm, &self.connection).await
            }
        }
    }

    async fn import_records(&self, path: &Path) -> Result<(), Failure> {
        let input = Input::open(path)?;
        let api = self.connection.node_operator_api()?;
        let keys_failure = match &self.keys {
            Some(keys) => send_keys(&api, keys).await?,
            None => None,
        };

        let (mut file, bar) = match input {
            Input::Export(file, bar) => (*file, bar),
            Input::Backup(found) => {
                return Box::pin(backup::import(&api, path, &found, keys_failure, self.connection.output)).await;
            }
        };

        let mut batches = Batches::default();
        let mut upload = Upload::new(&api, ProgressBar::hidden());
        let read = read_into(&mut file, &mut batches, &mut upload).await;
        // The batches before a failed read are as good as any.
        let ended = upload.send().await.and(read);
        bar.finish_and_clear();

        let stop = ended.err().map(|failure| (upload.unconfirmed_line.unwrap_or(file.line()), failure));
        let outcome = Outcome { file, read: batches.read, tally: upload.tally, keys_failure, stop };
        let result = outcome.result();
        if let (Ok(()), Some(failure)) = (&result, &outcome.keys_failure) {
            note_unconfirmed_keys(failure);
        }
        if outcome.tally.accepted.is_empty() {
            return result;
        }

        // A closed output must not hide that records are left out.
        let shown = self.connection.output.show(&to_json(&outcome.tally.totals()), summary);
        result.and(shown)
    }
}

/// A super refuses the first request, so a list of the records that are left out would only hide the cause.
fn explain_wrong_role(failure: Failure) -> Failure {
    if !failure.has_code(Code::AskANode) {
        return failure;
    }
    Failure {
        message: "this node is a super, and supers store no records; nothing was imported".into(),
        hint: Some(
            "copy the file to a validator's machine, and run the command there with --config of that validator".into(),
        ),
        ..failure
    }
}

/// Returns why the node has refused the keys. The records of the known sets can still be imported then.
async fn send_keys(api: &ApiClient, keys: &Path) -> Result<Option<Failure>, Failure> {
    let envelope = read_signed_keys(keys)?;
    match api.send(op::ImportKeys, &envelope).await {
        Ok(answer) => sets::note_changed_sets(&answer).map(|()| None),
        Err(failure) if failure.has_code(Code::NotImported) => Ok(Some(failure)),
        Err(failure) => Err(failure),
    }
}

async fn read_into(file: &mut SavedFile, batches: &mut Batches, upload: &mut Upload<'_>) -> Result<(), Failure> {
    while let Some(value) = file.next_value()? {
        if let Err(why) = SavedRecord::parse(value).and_then(|saved| batches.add(&saved, file.line())) {
            file.reject(Failure::plain(why));
        }
        if let Some((line, batch)) = batches.whole.take() {
            upload.add(line, batch).await?;
        }
    }
    Ok(())
}

/// How an import has ended.
struct Outcome {
    file: SavedFile,
    /// The records of the intact lines.
    read: RecordSet,
    tally: Tally,
    keys_failure: Option<Failure>,
    /// If the import has not reached the end: the first line that may be missing, and the cause.
    stop: Option<(u64, Failure)>,
}

impl Outcome {
    /// Fails unless the node stores the whole file, and lists what is left out.
    fn result(&self) -> Result<(), Failure> {
        let unanswered = if self.stop.is_some() { Omission::Unconfirmed } else { Omission::IncompleteBatch };
        let left_out = self.tally.left_out(&self.read, unanswered);
        let is_beyond_limits = self.tally.totals().beyond_limits > 0;
        if self.stop.is_none() && left_out.is_empty() && self.file.first_fault().is_none() && !is_beyond_limits {
            return if self.read.is_empty() { Err(self.file.no_records()) } else { Ok(()) };
        }

        let mut failure = match &self.stop {
            Some((line, cause)) => stopped(*line, cause.clone()),
            None => Failure::new("the import has left out parts of the file", self.hint(&left_out))
                .with_code(Code::NotImported)
                .at(&self.file.name),
        };
        for line in self.list(&left_out) {
            failure.message.push_str(&format!("\n  {line}"));
        }

        let rows =
            left_out.iter().map(|(why, records)| json!({ "reason": why, "records": RecordRange::all_of(records) }));
        Err(self.file.with_faults(failure).with("left_out", rows.collect::<Value>()))
    }

    fn list(&self, left_out: &[(Omission, RecordSet)]) -> Vec<String> {
        let mut lines = self.file.fault_lines();
        for (why, records) in left_out {
            lines.push(format!("sequences {}: {why}", sequences_text(records, &self.read)));
        }

        if let Some(failure) = &self.keys_failure {
            lines.push(format!("--keys: {}", failure.message));
        }
        lines
    }

    fn hint(&self, left_out: &[(Omission, RecordSet)]) -> &str {
        if let Some(Failure { hint: Some(hint), .. }) = &self.keys_failure {
            return hint;
        }

        match left_out.first() {
            _ if self.read.is_empty() => HINT,
            _ if self.tally.totals().beyond_limits > 0 => Omission::BeyondLimits.hint(),
            Some((why, _)) => why.hint(),
            None => {
                "all other records are stored; if `pingward validators list` shows records without a copy, import another export"
            }
        }
    }
}

fn note_unconfirmed_keys(failure: &Failure) {
    note(&format!("note: all records are stored, although --keys was not confirmed: {}", failure.message));
}

fn stopped(line: u64, mut cause: Failure) -> Failure {
    cause.message = format!("the import has stopped, and may lack everything from line {line} on: {}", cause.message);
    if is_outcome_unknown(&cause) {
        cause.hint = Some(format!("check the node, then {}", Omission::Unconfirmed.hint()));
    }
    cause.with("stopped_at_line", line)
}

fn summary(total: &ImportedRecords) -> String {
    let mut text = format!("imported {}", pluralize(&total.imported, "record", "records"));
    if total.already_stored > 0 {
        text.push_str(&format!("; the node had {} already", total.already_stored));
    }
    if total.beyond_limits > 0 {
        let count = pluralize(&total.beyond_limits, "record is", "records are");
        text.push_str(&format!("; {count} beyond its records.keep_bytes or records.keep_days"));
    }
    text + "\n"
}
