//! `pingward cluster confirm-restore`, and the text about what a restore has lost.

use api::change::{Changed, Reason};
use api::op;
use api::problem::Code;
use api::restore::{ChangeAfterBackup, ChangesAfterBackup, RestoreStatus, RestoreView, lost_history_hint};
use clap::Args;
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::values::reason;
use commands::text::{field, pluralize, sentences, short, time};
use kernel::model::restore::Subject;
use kernel::model::restore::report::EXAMPLES;
use kernel::restore::report::PREVIOUS_FOLDER;

/// What a restore can only guess without a previous data folder.
const WITHOUT_FILES: [&str; 7] = [
    "  the supers that were not kept, and all validators, named operators, invitations and join tokens",
    "may be lost too, because no files of a super showed what followed the backup:",
    "  payouts, returns and claims: the next close says how to repeat a lost payout",
    "  expulsions and key replacements: the refused keys could connect again",
    "  withdrawals of sets of validators, until a validator returns: new keys files would trust those sets again",
    "  owners, payout addresses, approvers and settings: a closed network could be open, hidden addresses public",
    "  points, new nodes, bans, classes, approved endpoints and maintenance",
];

/// A payout that was closed again lacks the points that only the other side of a fork had, and the lost payout has paid them.
const MERGE_ADVICE: &str = "the restore has merged two histories. If a payout is there twice, return neither copy. If you have \
    closed a lost payout again, and its original is still missing, close one more payout with `--until` the cut-off or time \
    of your last one, and send nothing for it. If its preview lacks an address that you have paid, the owner must first set \
    that address again";

/// List what a restore has lost, and let the cluster close payouts again
///
/// First repeat the lost changes that still matter.
///
/// The command refuses while a super that the restore has kept has not rejoined. It also refuses if the cluster has lost
/// history, as after the return of an old disk: run `pingward cluster restore --replace` first.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward cluster confirm-restore --dry-run --config super-1/node.toml
  pingward cluster confirm-restore --config super-1/node.toml")]
pub struct ConfirmRestore {
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "confirmed by hand")]
    reason: String,
    /// Only show the whole list; this also works after the confirmation
    #[arg(long)]
    dry_run: bool,
    /// Give up the kept supers that have not rejoined, with all that only their files have
    #[arg(long, conflicts_with = "dry_run")]
    force: bool,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl ConfirmRestore {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        if self.dry_run {
            return self.connection.output.show(&api.get(op::RestoreStatus).await?, status_text);
        }

        let status: RestoreStatus = api.read(op::RestoreStatus).await?;
        // The super would refuse the confirmation, so no question is asked.
        if let Some(message) = lost_history_text(&status) {
            return Err(Failure::new(message, lost_history_hint().to_string()).with_code(Code::RestoreUnconfirmed));
        }

        // The change log must not say that supers were given up if none was awaited.
        let force = self.force && !status.awaited_supers.is_empty();
        let will_be_refused = !force && !status.awaited_supers.is_empty();
        if let Some(text) = hold_text(&status, Length::Short).filter(|_| !will_be_refused) {
            self.confirm.preview(self.connection.output, &text)?;
            self.confirm.ask("Accept these losses, and allow payouts again?")?;
        }

        let message = |answer: &Changed| {
            String::from(if answer.changed == 0 { "no restore is unconfirmed" } else { "confirmed the restore" })
        };
        let call = op::ConfirmRestore.with(if force { "force=true" } else { "" });
        let body = Reason { reason: self.reason };
        self.connection.send_change(&api, call, &body, message).await
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Length {
    /// The first changes of each kind.
    Short,
    Whole,
}

/// `None` unless a validator has reported lost history.
fn lost_history_text(status: &RestoreStatus) -> Option<String> {
    let reports: Vec<String> = status.missing_rounds.iter().map(|missing| field(&missing.text())).collect();
    (!reports.is_empty()).then(|| format!("the cluster has lost history, and must be restored: {}", reports.join("; ")))
}

fn status_text(status: &RestoreStatus) -> String {
    if let Some(text) = lost_history_text(status) {
        return sentences(&format!("{text}\n{}", lost_history_hint()));
    }
    match (hold_text(status, Length::Whole), &status.confirmed) {
        (Some(text), _) => text + "the restore is not confirmed; nothing was changed\n",
        (None, Some(report)) => report_text(report, Length::Whole) + "an admin has confirmed the restore\n",
        (None, None) => "the cluster has no report of a restore\n".into(),
    }
}

/// What the confirmation accepts; `None` if no restore waits for one.
fn hold_text(status: &RestoreStatus, length: Length) -> Option<String> {
    let mut text = report_text(status.unconfirmed.as_ref()?, length);
    if !status.awaited_supers.is_empty() {
        let names = field(&status.awaited_supers);
        text += &sentences(&format!("not rejoined: {names}; a decision that only these supers know would be lost"));
    }
    Some(text)
}

/// Whether the restore has read a previous data folder. After a fork, the report has a conflict instead of a time.
pub(super) fn has_used_files(report: &RestoreView) -> bool {
    report.recovered_until_ms.is_some() || has_merged(report)
}

fn has_merged(report: &RestoreView) -> bool {
    let mut conflicts = report.lost.iter().filter(|kind| kind.kind == Subject::Conflicts);
    conflicts.any(|kind| kind.examples.iter().any(|name| name == PREVIOUS_FOLDER))
}

pub(super) fn report_text(report: &RestoreView, length: Length) -> String {
    let mut lines =
        vec![format!("the state of {} was restored at {}", time(report.backup_ms), time(report.restored_ms))];
    if !report.applied.is_empty() {
        lines.push("applied again:".into());
    }
    lines.extend(report.applied.iter().flat_map(|kind| kind_lines(kind, length)));

    lines.push("lost:".into());
    lines.extend(report.lost.iter().flat_map(|kind| kind_lines(kind, length)));
    lines.push("  the rounds after that state, with their strikes and uptime".into());
    match report.recovered_until_ms {
        Some(until_ms) => {
            lines.push(format!("  all that came after {}, where the super's files end", time(until_ms)));
        }
        None if has_used_files(report) => {
            lines.push("  all that neither that state nor the previous data folder has".into())
        }
        None => lines.extend(WITHOUT_FILES.map(String::from)),
    }

    if has_merged(report) {
        lines.push(MERGE_ADVICE.into());
    }
    if report.applied.iter().any(|kind| kind.kind == Subject::Validators) {
        lines.push("the listed validators sign again; to object to one, run `pingward validators remove NODE`".into());
    }
    if report.applied.iter().any(|kind| kind.kind == Subject::Supers) {
        lines.push("each listed super returns only after `pingward cluster rejoin` in its folder".into());
    }

    let is_cut = report.applied.iter().chain(&report.lost).any(|kind| kind.count as usize > EXAMPLES);
    if length == Length::Short && is_cut {
        lines.push(
            "`pingward cluster confirm-restore --dry-run` shows the whole list, also after the confirmation".into(),
        );
    }

    sentences(&lines.join("\n"))
}

fn kind_lines(kind: &ChangesAfterBackup, length: Length) -> Vec<String> {
    let line = |change: &ChangeAfterBackup| {
        let points = change.points.map(|points| pluralize(&points, "point", "points"));
        let facts: Vec<String> = change.detail.clone().into_iter().chain(points).collect();
        let subject = match (&change.name, length) {
            (Some(name), Length::Short) => format!("{name} ({})", short(&change.subject)),
            (Some(name), Length::Whole) => format!("{name} ({})", change.subject),
            (None, _) => change.subject.clone(),
        };
        format!("    {}", field(&if facts.is_empty() { subject } else { format!("{subject}: {}", facts.join(", ")) }))
    };

    let limit = if length == Length::Whole { usize::MAX } else { EXAMPLES };
    let mut lines: Vec<String> = kind.changes.iter().take(limit).map(line).collect();

    let more = (kind.count as usize).saturating_sub(lines.len());
    if more > 0 {
        lines.push(format!("    and {more} more"));
    }
    lines.insert(0, format!("  {} ({}):", field(&kind.kind.replace('_', " ")), kind.count));
    lines
}
