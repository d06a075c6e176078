//! Writes a backup of a cluster to a file, and reports it to the cluster.

mod folder;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::problem::Code;
use api::request::StoredBackup;
use clap::Args;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::files;
use commands::options::connection::ConnectionOptions;
use commands::options::source::ReadLevel;
use commands::text::{field, note};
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
/// reveals all that the cluster knows about its nodes. `pingward cluster restore` creates a cluster from it.
///
/// The cluster records the time for `pingward doctor` and the metrics, except with `--read local`, whose state may be old.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward cluster backup lab.backup
  pingward cluster backup /var/backups/lab --keep 7
  pingward cluster backup lab.backup --force --read local       works without a leader")]
pub struct Backup {
    /// The file to write; with --keep, a folder
    file: PathBuf,
    /// Replace an existing file
    #[arg(long)]
    force: bool,
    /// Add a numbered backup to the folder, and then delete all but the last N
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
        let api = self.connection.operator_api()?;
        let folder = self.keep.map(|keep| BackupFolder::open(&self.file, keep)).transpose()?;
        let file = match &folder {
            Some(folder) => folder.next_file(Timestamp::now()),
            None => self.file.clone(),
        };

        let verify = |draft: &Path| open_backup(draft).map_err(restore_failure);
        let (_, backup) = files::download(&api, &route, &file, self.force, verify).await?;
        if !matches!(self.read, Some(ReadLevel::Local)) {
            report(&api, &StoredBackup { cluster: backup.cluster().to_string() }).await;
        }
        if let Some(folder) = folder {
            folder.delete_oldest()?;
        }

        let location = file.display().to_string();
        let applied = backup.applied().map(|applied| applied.index);
        let summary = json!({
            "file": location, "bytes": backup.len(), "cluster": backup.cluster().to_string(), "applied": applied,
            "release": backup.release(),
        });
        self.connection.output.print(&summary, |_| {
            let bytes = backup.len();
            let cluster = backup.cluster();
            let applied = field(&applied);
            format!("wrote {location}: {bytes} bytes, cluster {cluster}, up to log index {applied}\n")
        })
    }
}

/// Renews the age of the last backup. The file is good even if that fails, so a failure is only a warning.
async fn report(api: &ApiClient, backup: &StoredBackup) {
    let why = match timeout(REPORT_TIMEOUT, api.send(Method::POST, "/v1/cluster/backup/report", backup)).await {
        Ok(Ok(_)) => return,
        // A cluster with supers of an earlier release records no backups.
        Ok(Err(failure)) if failure.has_code(Code::UnknownRoute) || failure.has_code(Code::Unsupported) => return,
        Ok(Err(failure)) => failure.message,
        Err(_) => "no answer in time".into(),
    };
    note(&format!("warning: the backup is complete, but `doctor` and the metrics may not count it: {why}"));
}
