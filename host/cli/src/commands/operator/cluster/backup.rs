//! Writes a backup of a cluster to a file, and reports it to the cluster.

mod folder;
mod packs;
mod records;

use std::fs::File;
use std::io::{self, BufReader, Write as _};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use api::directory::Directory;
use api::request::StoredBackup;
use clap::Args;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::files::{Destination, Existing, Writer, is_standard};
use commands::options::connection::ConnectionOptions;
use commands::options::source::ReadLevel;
use commands::text::{field, note, pluralize};
use http::Method;
use jiff::Timestamp;
use kernel::State;
use serde_json::json;
use supernode::restore::open_backup;
use tokio::time::timeout;

use self::folder::{BackupFolder, may_replace};
use self::records::SavedRecords;
use super::restore::restore_failure;

/// Without a limit, the report would wait for the first round of a new cluster, which can take an hour.
const REPORT_TIMEOUT: Duration = Duration::from_secs(30);

/// Write the cluster's state, settings, history and sealed records to a file
///
/// The file appears only after it is complete, on disk and verified. It contains everything except private keys, so it
/// reveals all that the cluster knows about its nodes. `pingward cluster restore` creates a cluster from it. A pipe gets
/// the bytes as they arrive, so only the exit code says that they are complete; `pingward audit FILE` verifies them.
///
/// The super fetches the records from the validators. With --keep, all backups share the folder `records`, and each run
/// copies only the new ones. If records cannot be fetched, or would take the disk's reserve, the command saves the rest,
/// names the gap, and fails. Such a backup replaces only a previous one with a gap, and costs no saved record.
/// With --force, it otherwise goes to FILE.incomplete.
///
/// The cluster records the time for `pingward doctor` and the metrics, except after a gap, and with `--read local`, whose
/// state may be old.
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
        let route = match self.read {
            Some(level) => format!("/v1/cluster/backup?read={}", level.name()),
            None => "/v1/cluster/backup".into(),
        };
        if self.keep.is_some() && is_standard(&self.file) {
            return Err(Failure::usage("--keep needs a folder", "name one instead of `-`"));
        }

        let api = self.connection.operator_api()?;
        let mut folder = self.keep.map(|keep| BackupFolder::open(&self.file, keep)).transpose()?;
        let mut file = match &folder {
            Some(folder) => folder.next_file(Timestamp::now()),
            None => self.file.clone(),
        };

        let destination = Destination::find(&file, Existing::ReplaceIf(self.force))?;
        if destination.is_terminal() {
            return Err(Failure::usage("a backup is not text", "name a file, or pipe it into another program"));
        }

        let mut writer = destination.begin()?;
        let (state, backup) = download_state(&api, &route, &mut writer).await.map_err(closed_pipe_fails)?;
        let records = if self.no_records {
            SavedRecords::default()
        } else {
            let saving = records::save(&api, &state, &mut writer, folder.as_ref().map(BackupFolder::path));
            Box::pin(saving).await.map_err(closed_pipe_fails)?
        };

        let bytes = writer.bytes();
        let has_gap = !records.gap.is_empty();
        let mut remark = String::new();
        match destination.file() {
            Some(older) if has_gap && older.exists() && !may_replace(older, &records.gap) => {
                file = older.with_added_extension("incomplete");
                writer.commit_as(&file)?;
                remark = format!(
                    "the name ends in .incomplete, because this backup lacks records and must not replace {}\n",
                    older.display()
                );
            }
            Some(_) | None => writer.commit()?,
        }

        let cluster = state.meta.cluster.to_string();
        if !has_gap && !matches!(self.read, Some(ReadLevel::Local)) && !destination.is_device() {
            report(&api, &StoredBackup { cluster: cluster.clone() }).await;
        }
        let rotated = folder.as_mut().map_or(Ok(()), |folder| self.rotate(folder, &state, has_gap));

        let location = file.display().to_string();
        let applied = backup.as_ref().and_then(|backup| backup.applied()).map(|applied| applied.index);
        let due = state.records_to_back_up().without(&records.given_up).len();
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
        records.result().and(rotated).and(shown)
    }

    /// Deletes old backups of this cluster, also those from before its restores, and the records that only they needed.
    fn rotate(&self, folder: &mut BackupFolder, state: &State, has_gap: bool) -> Result<(), Failure> {
        let directory = Directory::of(state, 0);
        let foreign = folder.rotate(has_gap, |file| {
            let cluster = File::open(file).ok().and_then(|file| store::Backup::cluster_of(file).ok());
            cluster.is_some_and(|cluster| directory.has_incarnation(&cluster.to_string()))
        })?;

        warn_of_foreign(&foreign);
        if self.no_records { Ok(()) } else { folder.delete_records(state.given_up_records()) }
    }
}

/// Writes the snapshot, and returns what it says about records. A file is also read back and verified.
async fn download_state(
    api: &ApiClient,
    route: &str,
    writer: &mut Writer<'_>,
) -> Result<(State, Option<store::Backup>), Failure> {
    let failed = |error: io::Error| Failure::plain(format!("cannot read the backup while it arrives: {error}"));

    // A stream cannot be read back, so a thread reads the bytes on their way.
    let (pipe, mut to_reader) = io::pipe().map_err(failed)?;
    let reading = tokio::task::spawn_blocking(move || {
        let mut pipe = BufReader::new(pipe);
        let state = store::Backup::read_record_state(&mut pipe);
        io::copy(&mut pipe, &mut io::sink()).map(|_| state)
    });

    api.download(route, &mut |piece| writer.write(piece).and_then(|()| to_reader.write_all(piece).map_err(failed)))
        .await?;
    drop(to_reader);

    let backup = writer.draft().map(open_backup).transpose().map_err(restore_failure)?;
    let state = reading.await.unwrap_or_else(|panic| Err(io::Error::other(panic))).map_err(failed)?;
    let state =
        state.map_err(|error| Failure::new(error.to_string(), "use the super's release of pingward, and retry"))?;
    Ok((state, backup))
}

/// `due` is the number of records that the state lists.
fn records_text(records: &SavedRecords, due: u64) -> String {
    if due == 0 {
        return String::new();
    }
    let due = pluralize(&due, "sealed record", "sealed records");
    format!("it has {} of {due}; this run has copied {}\n", records.saved.len(), records.copied)
}

fn warn_of_foreign(foreign: &[PathBuf]) {
    if let Some(newest) = foreign.last() {
        note(&format!(
            "warning: kept {} of another cluster, or unreadable, such as {}. If this super has lost its data, restore the \
             newest of them; otherwise move them away",
            pluralize(&foreign.len(), "backup that is", "backups that are"),
            newest.display()
        ));
    }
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
    let why = match timeout(REPORT_TIMEOUT, api.send(Method::POST, "/v1/cluster/backup/report", backup)).await {
        Ok(Ok(_)) => return,
        Ok(Err(failure)) => failure.message,
        Err(_) => "no answer in time".into(),
    };
    note(&format!("warning: the backup is complete, but `doctor` and the metrics may not count it: {why}"));
}
