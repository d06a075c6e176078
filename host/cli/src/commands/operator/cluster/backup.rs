//! Writes a backup of a cluster to a file, and reports it to the cluster.

mod folder;

use std::fs::File;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::directory::Directory;
use api::request::StoredBackup;
use clap::Args;
use commands::client::{ApiClient, SigningContext};
use commands::failure::Failure;
use commands::files::{Destination, Existing, is_standard};
use commands::options::connection::ConnectionOptions;
use commands::options::source::ReadLevel;
use commands::text::{field, note, pluralize};
use folder::BackupFolder;
use http::Method;
use jiff::Timestamp;
use serde_json::json;
use supernode::restore::open_backup;
use tokio::time::timeout;

use super::restore::restore_failure;

/// Without a limit, the report would wait for the first round of a new cluster, which can take an hour.
const REPORT_TIMEOUT: Duration = Duration::from_secs(30);

/// Write the cluster's state, settings and history to a file
///
/// The file appears only after it is complete, on disk and verified. It contains everything except private keys, so it
/// reveals all that the cluster knows about its nodes. `pingward cluster restore` creates a cluster from it. A pipe gets
/// the bytes as they arrive, so only the exit code says that they are complete; `pingward audit FILE` verifies them.
///
/// The cluster records the time for `pingward doctor` and the metrics, except with `--read local`, whose state may be old.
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
        let folder = self.keep.map(|keep| BackupFolder::open(&self.file, keep)).transpose()?;
        let file = match &folder {
            Some(folder) => folder.next_file(Timestamp::now()),
            None => self.file.clone(),
        };

        let destination = Destination::find(&file, Existing::ReplaceIf(self.force))?;
        if destination.is_terminal() {
            return Err(Failure::usage("a backup is not text", "name a file, or pipe it into another program"));
        }

        let verify = |draft: &Path| open_backup(draft).map_err(restore_failure);
        let (bytes, backup) = destination.download(&api, &route, verify).await.map_err(closed_pipe_fails)?;
        let cluster = match &backup {
            Some(backup) => backup.cluster().to_string(),
            None => SigningContext::fetch(&api).await?.cluster.to_string(),
        };

        if !matches!(self.read, Some(ReadLevel::Local)) && !destination.is_device() {
            report(&api, &StoredBackup { cluster: cluster.clone() }).await;
        }
        if let Some(folder) = folder {
            rotate(folder, &api).await?;
        }

        let location = file.display().to_string();
        let applied = backup.as_ref().and_then(|backup| backup.applied()).map(|applied| applied.index);
        let summary = json!({
            "file": location, "bytes": bytes, "cluster": cluster, "applied": applied,
            "release": backup.as_ref().map(|backup| backup.release()),
        });
        let end = backup.map(|_| format!(", up to log index {}", field(&applied))).unwrap_or_default();
        destination.report(
            self.connection.output,
            &summary,
            format!("wrote {location}: {bytes} bytes, cluster {cluster}{end}\n"),
        )
    }
}

/// Deletes old backups of this cluster, also those from before its restores.
async fn rotate(folder: BackupFolder, api: &ApiClient) -> Result<(), Failure> {
    let directory = api.read::<Directory>("/v1/validators/keys").await?;
    let is_own = |file: &Path| {
        let cluster = File::open(file).ok().and_then(|file| store::Backup::cluster_of(file).ok());
        cluster.is_some_and(|cluster| directory.has_incarnation(&cluster.to_string()))
    };

    let foreign = folder.delete_oldest(is_own)?;
    if let Some(newest) = foreign.last() {
        note(&format!(
            "warning: kept {} of another cluster, or unreadable, such as {}. If this super has lost its data, restore the \
             newest of them; otherwise move them away",
            pluralize(&foreign.len(), "backup that is", "backups that are"),
            newest.display()
        ));
    }
    Ok(())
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
