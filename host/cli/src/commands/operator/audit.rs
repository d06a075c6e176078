//! Audits a cluster's history, from a backup file or from a running super.

use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use commands::block_on;
use commands::client::printable;
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::source::ReadLevel;
use commands::text::{pairs, pluralize, write_note, write_progress};
use kernel::replay::audit::Totals;
use net::files;
use node::audit::{AuditError, AuditResult, audit};
use serde_json::{Value, json};
use store::{Backup, Disk, Store, StoreError};
use supernode::restore::open_backup;

use super::restore::restore_failure;

/// Derive every balance and standing again from the history
///
/// The audit starts from the oldest stored state. For each round it verifies the supers' signed reports, merges them,
/// evaluates the guard, runs the policies, and compares the results with the stored ones. It also verifies the
/// signatures of claims, transfers, owners' requests and approvals. It runs on this machine. Without FILE, it first
/// downloads a backup from the super. Exit code 0 means that there is no difference.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward audit lab.backup                      offline, on the file of `pingward cluster backup`
  pingward audit --config super-1/node.toml      on the data of a running super")]
pub struct Audit {
    /// A backup file
    #[arg(conflicts_with_all = ["config", "api", "token_file", "read"])]
    file: Option<PathBuf>,
    /// How fresh the downloaded backup must be; the default is `linearizable`
    #[arg(long, value_enum, value_name = "LEVEL")]
    read: Option<ReadLevel>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Audit {
    pub fn run(self) -> Result<(), Failure> {
        let backup = match &self.file {
            Some(file) => open_backup(file).map_err(restore_failure)?,
            None => block_on(self.download())?,
        };
        let store = temporary(|path| Store::open(&Disk::file(path), u64::MAX))?.1.map_err(store_failed)?;
        store.restore_backup(&backup).map_err(store_failed)?;
        drop(backup);

        let engine = crate::commands::author::component::create_engine()?;

        let is_terminal = std::io::stderr().is_terminal();
        let mut shown = None;
        let result = audit(&store, engine, &mut |done, all| {
            let percent = done.saturating_mul(100) / all.max(1);
            if is_terminal && shown.replace(percent) != Some(percent) {
                write_progress(&format!("auditing {}: {percent} %", pluralize(&all, "round", "rounds")));
            }
        });
        if shown.is_some() {
            write_note("\n");
        }

        let result = result.map_err(|error| match error {
            AuditError::Store(error) => store_failed(error),
            AuditError::NoStart => Failure::new(error.to_string(), COMPARE_HINT),
            AuditError::Stopped(stop) => Failure::new(stop.to_string(), "upgrade pingward on this machine"),
        })?;

        let (name, verdict) = verdict(&result);
        let printed = self.connection.output.print(&to_json(&result, name), |_| text(&result, name));
        // A closed pipe must not turn a difference into exit code 0.
        verdict.and(printed)
    }

    async fn download(&self) -> Result<Backup, Failure> {
        let level = self.read.unwrap_or(ReadLevel::Linearizable).name();
        let api = self.connection.operator_api()?;
        let (mut file, ()) = temporary(|_| ())?;

        let route = format!("/v1/cluster/backup?read={level}");
        api.download(&route, &mut |piece| file.write_all(piece).map_err(temporary_failed)).await?;
        Backup::read(file).map_err(store_failed)
    }
}

const COMPARE_HINT: &str = "audit the backup of another super: if it is the same there, the leader was wrong or history \
                            was changed; if not, replace this super";

/// Creates a private file, lets `open` use its path, and removes the path. The space is freed however the process ends.
fn temporary<T>(open: impl FnOnce(&Path) -> T) -> Result<(std::fs::File, T), Failure> {
    let (path, file) = files::create_draft(&std::env::temp_dir().join("pingward-audit")).map_err(temporary_failed)?;
    let opened = open(&path);
    std::fs::remove_file(path).map_err(temporary_failed)?;
    Ok((file, opened))
}

fn temporary_failed(error: impl std::fmt::Display) -> Failure {
    let hint = "set TMPDIR to a folder with free space for three times the backup's size";
    Failure::new(format!("cannot use a temporary file: {error}"), hint).at(std::env::temp_dir().display().to_string())
}

fn store_failed(error: StoreError) -> Failure {
    if let StoreError::Damaged { table, key, what } = &error {
        let message = format!("the data is damaged: row {key} of table `{table}` cannot be read ({what})");
        Failure::new(printable(&message), "audit the backup of another super; if it is intact, replace this super")
    } else if let StoreError::MustReopen { source } = &error {
        temporary_failed(source)
    } else {
        Failure::plain(error.to_string())
    }
}

/// The name of the result, and the failure for exit code 1.
fn verdict(result: &AuditResult) -> (&'static str, Result<(), Failure>) {
    if let Some(difference) = &result.difference {
        (
            "different",
            Err(Failure::new(format!("the audit found a difference in round {}", difference.round), COMPARE_HINT)),
        )
    } else if let Some(skipped) = &result.first_skipped {
        let message = format!("no difference, but the audit is incomplete: {}", printable(skipped));
        ("incomplete", Err(Failure::new(message, "audit an earlier backup, or use the release that ran the policy")))
    } else if result.totals.rounds == 0 {
        let hint = "wait for more rounds; history.max_bytes must be large enough for more than 256 of them";
        ("incomplete", Err(Failure::new("history has no round that can be audited", hint)))
    } else {
        ("confirmed", Ok(()))
    }
}

fn to_json(result: &AuditResult, verdict: &str) -> Value {
    let totals = result.totals;
    let difference = result.difference.as_ref().map(|found| {
        json!({
            "round": found.round.0, "log_index": found.index.0, "node": found.node.map(|node| node.to_string()),
            "name": result.name, "subject": found.subject, "recorded": found.recorded, "derived": found.derived,
        })
    });

    json!({
        "result": verdict, "difference": difference, "cluster": result.cluster.to_string(),
        "trusted_round": api::view::nonzero_round(result.trusted_until), "last_round": result.last_round.0,
        "rounds": totals.rounds, "commands": totals.commands, "operator_commands": totals.operator_commands,
        "reports": totals.reports, "missing_reports": totals.missing_reports, "policy_calls": totals.policy_calls,
        "faults": totals.faults, "skipped_rounds": totals.skipped_rounds, "statements": totals.statements,
        "unchecked_claims": totals.claims, "unchecked_transfers": totals.transfers,
        "unchecked_owner_requests": totals.owner_requests, "signed_requests": totals.signed_requests,
        "forgeries": totals.forgeries, "payouts": totals.payouts, "restores": totals.restores,
        "members": result.members, "wallets": result.wallets,
    })
}

fn text(result: &AuditResult, verdict: &str) -> String {
    let totals = result.totals;
    let start = match result.trusted_until.0 {
        0 => "the creation of the cluster".into(),
        round => format!("the state after round {round}, which is trusted: earlier history is deleted"),
    };

    let mut rows = vec![
        ("cluster", printable(&result.cluster.to_string())),
        ("start", start),
        ("rounds", format!("{} derived again; history ends with round {}", totals.rounds, result.last_round)),
        ("commands", format!("{} applied, {} of them changes by operators", totals.commands, totals.operator_commands)),
    ];
    rows.extend(author_rows(&totals));
    rows.extend([
        ("signed reports", format!("{} verified, {} missing", totals.reports, totals.missing_reports)),
        ("policy calls", format!("{} repeated, {} recorded as faults", totals.policy_calls, totals.faults)),
        ("statements", format!("{} confirmed", totals.statements)),
    ]);

    if totals.payouts > 0 {
        rows.push(("payouts", format!("{} closed again, and compared with their stored rows", totals.payouts)));
    }
    if totals.restores > 0 {
        rows.push(("restores", format!("{}; what a restore applies again has no signatures", totals.restores)));
    }
    if totals.skipped_rounds > 0 {
        rows.push(("skipped", format!("a policy in {}", pluralize(&totals.skipped_rounds, "round", "rounds"))));
    }

    let Some(found) = &result.difference else {
        let members = pluralize(&result.members, "node", "nodes");
        let wallets = pluralize(&result.wallets, "wallet", "wallets");
        rows.push(("result", format!("{verdict}: no difference for {members} and {wallets}")));
        return pairs(&rows);
    };

    rows.push(("first difference", format!("round {}, log index {}", found.round, found.index)));
    let name = result.name.as_ref().map(|name| format!(" ({})", printable(name))).unwrap_or_default();
    rows.extend(found.node.map(|node| ("node", format!("{node}{name}"))));
    let values = [("value", &found.subject), ("recorded", &found.recorded), ("derived", &found.derived)];
    rows.extend(values.map(|(label, text)| (label, printable(text))));
    pairs(&rows)
}

/// What the audit knows about the authors of signed requests.
fn author_rows(totals: &Totals) -> Vec<(&'static str, String)> {
    let mut rows = vec![("signed requests", format!("{} verified", totals.signed_requests))];
    if [totals.claims, totals.transfers, totals.owner_requests] != [0; 3] {
        let claims = pluralize(&totals.claims, "claim", "claims");
        let transfers = pluralize(&totals.transfers, "transfer", "transfers");
        let requests = pluralize(&totals.owner_requests, "owner's request", "owners' requests");
        let text = format!("the authors of {claims}, {transfers} and {requests} from before feature level 5");
        rows.push(("not checked", text));
    }

    let forgeries = match totals.forgeries {
        0 => "none".into(),
        count => format!("{count} refused, without effect; `pingward changes` names the super that proposed them"),
    };
    rows.push(("forgeries", forgeries));
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::check;

    #[test]
    fn verified_unchecked_and_forged_requests_are_counted_apart() {
        let honest = Totals { signed_requests: 7, ..Totals::default() };
        check(&pairs(&author_rows(&honest)), "signed requests  7 verified\nforgeries        none\n");
        check(
            &pairs(&author_rows(&Totals { claims: 2, owner_requests: 1, forgeries: 3, ..honest })),
            "
signed requests  7 verified
not checked      the authors of 2 claims, 0 transfers and 1 owner's request from before feature level 5
forgeries        3 refused, without effect; `pingward changes` names the super that proposed them
",
        );
    }
}
