//! Restores a cluster from a backup.

pub(crate) mod backup;
pub(crate) mod confirm;
mod missing_files;
mod records;

use std::path::{Path, PathBuf};

use api::text::shell_word;
use clap::Args;
use commands::failure::Failure;
use commands::options::output::OutputOptions;
use commands::progress::BackupBar;
use commands::setup::start_command;
use commands::text::{field, note, pluralize, write_note};
use kernel::model::records::Validator;
use kernel::restore::contents::Contents;
use net::cluster_time::system_time_ms;
use serde_json::{Value, json};
use supernode::restore::{self, Previous, RestoreError, RestoreOptions};

use self::confirm::{Length, has_used_files, report_text};
use self::missing_files::MissingFiles;
use self::records::BackupRecords;

/// Create a new cluster from a backup, or from this super's own files
///
/// Stop all supers first, and run this on the one whose files are newest; `pingward doctor` shows where they end. Points,
/// wallets, standings, settings, policies and history are restored. The cluster gets a new genesis: payloads that were
/// signed for the old one are not valid in it. Followers and validators that know this super's key reconnect
/// automatically, and no node is judged before it has reconnected.
///
/// The command refuses while a super that it knows has a leader. If only one super has lost its data, replace that super.
/// It also refuses to give up a payout of the data folder or of data.old, unless you add --no-previous.
///
/// If the previous data folder has survived, its validators return, and what followed the backup is applied again or
/// listed as lost. Named operators, invitations and join tokens are not restored. The cluster closes no payout until an
/// admin runs `pingward cluster confirm-restore`.
///
/// The command names the files that the config needs and this machine lacks, and the sealed records that the backup lacks.
/// If the validators have lost their records too, `pingward record import FILE` on one of them brings those back.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward cluster restore lab.backup --replace --config super-1/node.toml
  pingward cluster restore --replace --keep-supers      after the loss of the majority")]
pub struct Restore {
    /// The backup file; without it, the state in the data folder is restored
    #[arg(required_unless_present = "replace")]
    file: Option<PathBuf>,
    /// Replace the cluster in the data folder, and keep that folder as data.old
    #[arg(long)]
    replace: bool,
    /// Let the other supers return with `pingward cluster rejoin`; leave this out if a key may be stolen
    #[arg(long)]
    keep_supers: bool,
    /// The config of the super that will run the new cluster
    #[arg(long, value_name = "FILE", default_value = "node.toml")]
    config: PathBuf,
    /// The previous data folder of any stopped super; the default is the config's, or that with `.old` after its name
    #[arg(long, value_name = "DIR")]
    previous: Option<PathBuf>,
    /// Apply nothing again, not even payouts, to undo a mistake or a theft; later restores skip that folder too
    #[arg(long, conflicts_with = "previous", requires = "file")]
    no_previous: bool,
    /// Restore although the group works, as for a rehearsal; on a super of that group, this stops the others for good
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    output: OutputOptions,
}

impl Restore {
    pub async fn run(self) -> Result<(), Failure> {
        let config = config::load(&self.config, &config::environment())?;
        let previous = match self.previous.as_deref() {
            Some(folder) => Previous::Folder(folder),
            None if self.no_previous => Previous::None,
            None => Previous::Beside,
        };
        // The restore creates a key if there is none.
        let missing = MissingFiles::of(&config);

        let bar = BackupBar::default();
        let options = RestoreOptions {
            backup: self.file.as_deref(),
            previous,
            replaces: self.replace,
            keeps_supers: self.keep_supers,
            is_forced: self.force,
            progress: Some(&bar),
        };
        let restored = Box::pin(restore::restore(&config, options, system_time_ms())).await.map_err(restore_failure)?;
        drop(bar);

        restored.warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
        if let Some(folder) = &restored.archived {
            note(&format!("moved the old data folder of an earlier restore to {}", folder.display()));
        }
        if let Some(folder) = &restored.replaced {
            note(&format!("moved the data folder to {}", folder.display()));
        }

        let report = &restored.report;
        write_note(&report.as_ref().map(|report| report_text(report, Length::Short)).unwrap_or_default());
        if !self.no_previous && report.as_ref().is_some_and(|report| !has_used_files(report)) {
            note("if any super still has its data folder, remove the new one, and restore again with --previous DIR");
        }

        let additions: Vec<String> =
            restored.dropped_validators.iter().map(|it| add_command(it, &self.config)).collect();
        if !additions.is_empty() {
            note("the validators of the backup were dropped; after the start, add those that you still trust:");
            additions.iter().for_each(|command| note(&format!("  {command}")));
            note(
                "for each one that is lost, run `pingward token create validator`, and `pingward join TOKEN` on its machine",
            );
        }

        let others: Vec<String> = restored.other_supers.iter().map(|other| field(&other.display_name())).collect();
        if !self.no_previous && !others.is_empty() {
            note(&format!(
                "warning: {} may know more, such as a payout. `pingward doctor` shows there where the files end; if that \
                 is later, leave this super stopped, and restore on that one. Supers that still run stop for good when \
                 they find one of their group restored",
                others.join(", ")
            ));
        }
        let silent: Vec<String> = restored.silent_supers.iter().map(field).collect();
        if !silent.is_empty() {
            note(&format!(
                "warning: {} did not answer. Make sure that they are stopped or lost: behind a broken link, they may be \
                 working and paying without this super",
                silent.join(", ")
            ));
        }
        if restored.contents.is_empty() {
            note(
                "warning: the restored cluster has no members, points or payouts. A super creates such a cluster on an \
                 empty disk; if you expected more, do not start this super, and restore an older backup",
            );
        }
        missing.warn();
        note("the cluster closes no payout until an admin runs `pingward cluster confirm-restore`");

        let records = self
            .file
            .as_deref()
            .map(|file| BackupRecords::find(file, restored.snapshot_bytes, restored.records.clone()));

        let validator = |it: &Validator| json!({ "node": it.node.to_string(), "name": it.name, "address": it.address });
        let dropped: Vec<Value> = restored.dropped_validators.iter().map(validator).collect();
        let summary = json!({
            "cluster": restored.cluster.to_string(), "from": restored.from.to_string(), "round": restored.round.0,
            "node": restored.node.to_string(), "data_dir": config.data_dir.display().to_string(), "report": report,
            "other_supers": others, "silent_supers": silent, "dropped_validators": dropped,
            "backup": contents_json(restored.backup), "contents": contents_json(restored.contents),
            "records": records.as_ref().map(BackupRecords::to_json), "missing_files": missing.to_json(),
        });
        self.output.print(&summary, |_| {
            format!(
                "restored {}, as it was after round {}, as the new cluster {}\n{}{}\nnext, start this super:\n  {}\n",
                restored.from,
                restored.round.0,
                restored.cluster,
                contents_text(restored.backup, restored.contents),
                records.as_ref().map(BackupRecords::text).unwrap_or_default(),
                start_command(&self.config)
            )
        })
    }
}

fn contents_json(Contents { members, points, payouts }: Contents) -> Value {
    json!({ "members": members, "points": points.0, "payouts": payouts })
}

fn contents_text(backup: Contents, restored: Contents) -> String {
    let totals = |Contents { members, points, payouts }: Contents| {
        let members = pluralize(&members, "member", "members");
        let points = pluralize(&points.0, "issued point", "issued points");
        format!("{members}, {points} and {}", pluralize(&payouts, "payout", "payouts"))
    };

    let mut text = format!("that state has {}\n", totals(backup));
    if restored != backup {
        text += &format!("with the changes that were applied again, the cluster has {}\n", totals(restored));
    }
    text
}

/// The command that adds a validator again.
fn add_command(Validator { node, name, address, .. }: &Validator, config: &Path) -> String {
    let name = if name.is_empty() { String::new() } else { format!(" --name {name}") };
    let config = shell_word(&config.display().to_string());
    format!("pingward validators add {node}@{}{name} --config {config}", shell_word(address))
}

fn restore_failure(error: RestoreError) -> Failure {
    let location = error.file().map(|file| file.display().to_string());
    let is_usage_error = matches!(error, RestoreError::Role { .. } | RestoreError::Memory { .. });
    Failure { location, hint: error.hint(), is_usage_error, ..Failure::plain(error.to_string()) }
}

#[cfg(test)]
mod tests;
