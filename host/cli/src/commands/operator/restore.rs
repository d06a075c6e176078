//! Restores a cluster from a backup.

use std::path::PathBuf;

use clap::Args;
use commands::failure::Failure;
use commands::options::output::OutputOptions;
use commands::text::{note, write_note};
use net::cluster_time::system_time_ms;
use serde_json::json;
use supernode::restore;
use supernode::restore::{Previous, RestoreError};

use super::confirm_restore::{Length, report_text};

/// Create a new cluster from a backup, on a super with an empty data folder
///
/// Points, wallets, standings, settings, policies and history are restored. The cluster gets a new genesis: payloads
/// that were signed for the old one are not valid in it. Followers and validators that know this super's key reconnect
/// automatically, and no node is judged before it has reconnected. At first, the cluster has only this super. Start it
/// with `pingward run`, then add the validators again with `pingward validators add`.
///
/// If the previous data folder has survived, what followed the backup is applied again or listed as lost. Named operators,
/// invitations and join tokens are not restored. The cluster closes no payout until an admin runs
/// `pingward cluster confirm-restore`.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward cluster restore lab.backup --config super-1/node.toml")]
pub struct Restore {
    /// The backup file
    file: PathBuf,
    /// The config of the super that will run the new cluster
    #[arg(long, value_name = "FILE", default_value = "node.toml")]
    config: PathBuf,
    /// The previous data folder of any stopped super; the default is the config's with `.old` after its name
    #[arg(long, value_name = "DIR")]
    previous: Option<PathBuf>,
    /// Apply nothing again, because the previous data folder is wrong or a thief had access to it
    #[arg(long, conflicts_with = "previous")]
    no_previous: bool,
    #[command(flatten)]
    output: OutputOptions,
}

impl Restore {
    pub fn run(self) -> Result<(), Failure> {
        let config = config::load(&self.config, &config::environment())?;
        let default = if self.no_previous { Previous::None } else { Previous::Beside };
        let previous = self.previous.as_deref().map_or(default, Previous::Folder);
        let restored = restore::restore(&config, &self.file, previous, system_time_ms()).map_err(restore_failure)?;
        restored.warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
        if let Some(folder) = &restored.archived {
            note(&format!("moved the old data folder of an earlier restore to {}", folder.display()));
        }
        let report = &restored.report;
        write_note(&report.as_ref().map(|report| report_text(report, Length::Short)).unwrap_or_default());
        if !self.no_previous && report.as_ref().is_some_and(|report| report.recovered_until_ms.is_none()) {
            note("if any super still has its data folder, remove the new one, and restore again with --previous DIR");
        }
        note("the cluster closes no payout until an admin runs `pingward cluster confirm-restore`");
        let summary = json!({
            "cluster": restored.cluster.to_string(), "from": restored.from.to_string(), "round": restored.round.0,
            "node": restored.node.to_string(), "data_dir": config.data_dir.display().to_string(), "report": report,
        });
        self.output.print(&summary, |_| {
            format!(
                "restored {}, as it was after round {}, as the new cluster {}; start this super: pingward run --config \
                 {}\n",
                restored.from,
                restored.round.0,
                restored.cluster,
                self.config.display()
            )
        })
    }
}

pub fn restore_failure(error: RestoreError) -> Failure {
    let location = error.file().map(|file| file.display().to_string());
    let is_usage_error = matches!(error, RestoreError::Role { .. } | RestoreError::Memory { .. });
    Failure { location, hint: error.hint(), is_usage_error, ..Failure::plain(error.to_string()) }
}

#[cfg(test)]
mod tests;
