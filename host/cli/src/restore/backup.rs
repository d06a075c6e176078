//! Writes a backup of a cluster to a file, and reports it to the cluster.

mod disk;
mod draft;
mod folder;
mod history;
mod packs;
mod records;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::op;
use api::restore::StoredBackup;
use clap::Args;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::files::{Destination, Existing, Writer, is_standard};
use commands::options::connection::ConnectionOptions;
use commands::options::source::ReadLevel;
use commands::text::{field, note, pluralize};
use jiff::Timestamp;
use kernel::restore::backup::rotation::Grade;
use serde_json::json;
use tokio::time::timeout;

use self::disk::Disk;
use self::draft::{Draft, Job};
use self::folder::{BackupFolder, may_replace};
use self::records::SavedRecords;

/// Without a limit, the report would wait for the first round of a new cluster, which can take an hour.
const REPORT_TIMEOUT: Duration = Duration::from_secs(30);

/// Write the cluster's state, settings, history and sealed records to a file
///
/// The file appears only after it is complete, on disk and verified. It contains everything except private keys, so it
/// reveals all that the cluster knows about its nodes. `pingward cluster restore` creates a cluster from it. A pipe gets
/// the bytes as they arrive, so only the exit code says that they are complete; `pingward audit FILE` verifies them.
///
/// The super fetches the records from the validators. With --keep, all backups share the folder `records`. Each run reads
/// it, and copies what is new, damaged or missing. If records cannot be fetched, or the disk has no space for them, the
/// command saves the rest, names the gap, and fails. Such a backup replaces only a previous one with a gap, and costs no
/// saved record. With --force, it otherwise goes to FILE.incomplete.
///
/// If the cluster has lost records that the folder has, as after a start from an old copy of a disk, the command
/// saves only the state, and fails until you move the folder away.
///
/// The cluster records the time for its alerts, `pingward doctor` and the metrics, except after a failure, and with
/// `--read local`, whose state may be old.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward cluster backup lab.backup
  set -o pipefail; pingward cluster backup - | gzip > lab.new && mv lab.new lab.gz
  pingward cluster backup /var/backups/lab --keep 7
  pingward cluster backup lab.backup --force --read local       works without a leader")]
pub struct Backup {
    /// The file to write, or `-` for standard output; with --keep, a folder
    #[arg(value_name = "FILE|-")]
    file: PathBuf,
    /// Replace an existing file
    #[arg(long)]
    force: bool,
    /// Add a numbered backup to the folder, and then delete all but the last N of this cluster
    #[arg(long, value_name = "N", conflicts_with = "force")]
    keep: Option<NonZeroUsize>,
    /// Leave out the sealed records
    #[arg(long)]
    no_records: bool,
    /// How fresh the answer must be; the default is `linearizable`
    #[arg(long, value_enum, value_name = "LEVEL")]
    read: Option<ReadLevel>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Backup {
    pub async fn run(self) -> Result<(), Failure> {
        let call = op::Backup.with(&self.read.map(|level| format!("read={}", level.name())).unwrap_or_default());
        if self.keep.is_some() && is_standard(&self.file) {
            return Err(Failure::usage("--keep needs a folder", "name one instead of `-`"));
        }

        let api = self.connection.operator_api()?;
        let mut folder = self.keep.map(|keep| BackupFolder::open(&self.file, keep)).transpose()?;
        let file = folder.as_ref().map_or_else(|| self.file.clone(), |folder| folder.next_file(Timestamp::now()));
        let destination = Destination::find(&file, Existing::ReplaceIf(self.force))?;
        if destination.is_terminal() {
            return Err(Failure::usage("a backup is not text", "name a file, or pipe it into another program"));
        }

        let data_dir = self.connection.selected_config()?.map(|config| config.data_dir);
        let disk = Disk::of(destination.file(), data_dir.as_deref());
        let may_be_old = matches!(self.read, Some(ReadLevel::Local));
        let has_records = !self.no_records;
        let job = Job { api: &api, call, destination: &destination, disk: &disk, has_records, may_be_old };
        let draft = Box::pin(job.write(folder.as_mut())).await.map_err(closed_pipe_fails)?;
        let Draft { writer, state, backup, mut records } = draft;

        let bytes = writer.bytes();
        let (file, remark) = commit(writer, &destination, &records)?;
        let cluster = state.group.cluster.to_string();
        let grade = records.grade();
        if grade == Grade::Complete && !may_be_old && !destination.is_device() {
            report(&api, &StoredBackup { cluster: cluster.clone() }).await;
        }
        let rotated = folder.as_mut().map_or(Ok(()), |folder| folder.rotate(&state, grade, records.packs.take()));

        let location = file.display().to_string();
        let applied = backup.as_ref().and_then(|backup| backup.applied()).map(|applied| applied.index);
        let due = state.records_to_back_up().records.without(&records.given_up).len();
        let summary = json!({
            "file": location, "bytes": bytes, "cluster": cluster, "applied": applied,
            "release": backup.as_ref().map(|backup| backup.release()),
            "records": { "saved": records.saved.len(), "copied": records.copied, "lacking": due - records.saved.len() },
        });
        let end = backup.map(|_| format!(", up to log index {}", field(&applied))).unwrap_or_default();
        let text =
            format!("wrote {location}: {bytes} bytes, cluster {cluster}{end}\n{}{remark}", records_text(&records, due));

        // A closed output must not hide a gap.
        let shown = destination.report(self.connection.output, &summary, text);
        records.result(&self.file).and(rotated).and(shown)
    }
}

/// Gives the backup its name. Returns that name, and a line that explains an unusual one.
fn commit(writer: Writer<'_>, destination: &Destination, records: &SavedRecords) -> Result<(PathBuf, String), Failure> {
    let is_protected = |older: &&Path| !records.gap.is_empty() && older.exists() && !may_replace(older, &records.gap);
    let Some(older) = destination.file().filter(is_protected) else {
        return writer.commit().map(|()| (destination.path().into(), String::new()));
    };

    let file = older.with_added_extension("incomplete");
    writer.commit_as(&file)?;
    let older = older.display();
    Ok((
        file,
        format!("the name ends in .incomplete, because this backup lacks records and must not replace {older}\n"),
    ))
}

/// `due` is the number of records that the state lists.
fn records_text(records: &SavedRecords, due: u64) -> String {
    if due == 0 {
        return String::new();
    }
    let due = pluralize(&due, "sealed record", "sealed records");
    if records.outcome.is_none() {
        return format!("it leaves out the {due}\n");
    }
    format!("it has {} of {due}; this run has copied {}\n", records.saved.len(), records.copied)
}

/// Other commands succeed if their reader has had enough, but a part of a backup is worthless.
fn closed_pipe_fails(failure: Failure) -> Failure {
    if !failure.output_closed {
        return failure;
    }
    Failure::new("the backup is incomplete, because standard output was closed", "check the program that reads it")
}

/// Renews the age of the last backup. The file is good even if that fails, so a failure is only a warning.
async fn report(api: &ApiClient, backup: &StoredBackup) {
    let why = match timeout(REPORT_TIMEOUT, api.send(op::ReportBackup, backup)).await {
        Ok(Ok(_)) => return,
        Ok(Err(failure)) => failure.message,
        Err(_) => "no answer in time".into(),
    };
    note(&format!("warning: the backup is complete, but `doctor` and the metrics may not count it: {why}"));
}
