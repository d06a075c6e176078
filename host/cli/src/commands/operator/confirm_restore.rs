//! `pingward cluster confirm-restore`, and the text about what a restore has lost.

use api::request::Reason;
use api::view::{Changed, ChangesAfterBackup, RestoreStatus, RestoreView};
use clap::Args;
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::values::reason;
use commands::text::{field, sentences, time};
use http::Method;
use kernel::supers::restore::report::Subject;

/// List what a restore may have lost, and let the cluster close payouts again
///
/// First repeat the lost changes that still matter. A payout that is lost would be paid a second time.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward cluster confirm-restore --config super-1/node.toml")]
pub struct ConfirmRestore {
    /// Reason, stored in the change log
    #[arg(long, value_parser = reason, default_value = "confirmed by hand")]
    reason: String,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl ConfirmRestore {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let status: RestoreStatus = api.read("/v1/cluster/restore").await?;
        if let Some(report) = &status.unconfirmed {
            self.confirm.preview(self.connection.output, &report_text(report))?;
            self.confirm.ask("Accept these losses, and allow payouts again?")?;
        }
        let message = |answer: &Changed| {
            String::from(if answer.changed == 0 { "no restore is unconfirmed" } else { "confirmed the restore" })
        };
        let body = Reason { reason: self.reason };
        self.connection.send_change(&api, (Method::POST, "/v1/cluster/restore/confirm"), &body, message).await
    }
}

pub(super) fn report_text(report: &RestoreView) -> String {
    let line = |changes: &ChangesAfterBackup| {
        let more = if changes.count as usize > changes.examples.len() { ", …" } else { "" };
        let (kind, examples) = (changes.kind.replace('_', " "), changes.examples.join(", "));
        format!("  {} ({}): {}{more}", field(&kind), changes.count, field(&examples))
    };
    let mut lines =
        vec![format!("the backup is of {}, the restore of {}", time(report.backup_ms), time(report.restored_ms))];
    lines.extend((!report.applied.is_empty()).then(|| "applied again:".into()));
    lines.extend(report.applied.iter().map(line));
    lines.push("lost:".into());
    lines.push("  points, claims, transfers, standings and records since the backup".into());
    lines.push("  changes of classes, approved endpoints and maintenance since the backup".into());
    lines.extend(report.lost.iter().map(line));
    lines.push("  all other supers, validators, named operators, invitations and join tokens".into());
    lines.push(match report.recovered_until_ms {
        Some(until_ms) => {
            format!("may be lost too, if they came after {}, where the super's files end:", time(until_ms))
        }
        None => "may be lost too, because no files of a super showed what followed the backup:".into(),
    });
    let unknown = [
        "  payouts and returns: the next payout would pay the points of a lost one again",
        "  expulsions and key replacements: the refused keys would be members again",
        "  owners, payout addresses, approvers and settings: a closed network could be open, hidden addresses public",
    ];
    lines.extend(unknown.map(String::from));
    let has = |list: &[ChangesAfterBackup], kind: Subject| list.iter().any(|changes| changes.kind == kind.name());
    if has(&report.lost, Subject::Compensations) && has(&report.applied, Subject::Payouts) {
        lines.push("do not repeat a compensation that one of these payouts has paid".into());
    }
    sentences(&lines.join("\n"))
}
