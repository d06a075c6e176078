//! Shows and withdraws the earlier sets of validators.

use api::change::Changed;
use api::directory::{Directory, SetName, SetStatus, TenureView, parse_genesis};
use api::json::to_json;
use api::op;
use api::operation::Call;
use api::records::SetsBody;
use clap::Args;
use kernel::NodeId;
use kernel::model::records::validators::least_quorum;
use kernel::model::records::{Span, Tenure};
use serde::Serialize;
use trust::KnownSet;

use super::saved::keys::open_keys;
use crate::client::ApiClient;
use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::connection::ConnectionOptions;
use crate::options::values::reason;
use crate::text::{Columns, pluralize, time};

const LIST_HINT: &str = "`pingward validators sets` lists them";
pub(super) const NEW_KEYS_ADVICE: &str =
    "give the new output of `pingward validators keys` to everybody who verifies records";

/// One set, for programs.
#[derive(Clone, Debug, Serialize)]
pub(super) struct SetView {
    /// The name that `validators withdraw` takes.
    set: String,
    status: SetStatus,
    /// The number of its published keys.
    size: usize,
    tenure: Option<TenureView>,
    withdrawn_ms: Option<u64>,
    /// The end of its incarnation.
    end_ms: Option<u64>,
    reopened: bool,
}

impl SetView {
    pub(super) fn of(set: &KnownSet<'_>) -> Self {
        Self {
            set: set.name.to_string(),
            status: set.status,
            size: set.entry.keys.len(),
            tenure: set.tenure.map(Into::into),
            withdrawn_ms: set.entry.withdrawn_ms,
            end_ms: set.end_ms,
            reopened: set.is_reopened,
        }
    }
}

/// Reads the directory of a super that has seen all earlier changes.
pub(super) async fn read_directory(api: &ApiClient) -> Result<Directory, Failure> {
    let envelope = api.get(op::Directory).await?.to_string();
    open_keys(&envelope).map(|(directory, _)| directory).map_err(Failure::plain)
}

/// Show all sets of validators, and what each has sealed
///
/// Adding or removing a validator ends the present set, and starts a new one. An ended set counts only for its tenure:
/// the records, statements and times that it has sealed. A set from before a restore has that incarnation's genesis in
/// its name, and proves no time after that incarnation's end.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward validators sets")]
pub struct ListSets {
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl ListSets {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let directory: Directory = self.connection.api()?.read(op::ValidatorKeys).await?;
        let sets: Vec<KnownSet<'_>> = trust::known_sets(&directory).collect();

        let views: Vec<SetView> = sets.iter().map(SetView::of).collect();
        self.connection.output.print(&serde_json::json!({ "sets": to_json(&views) }), |_| sets_text(&sets))
    }
}

pub(super) fn sets_text(sets: &[KnownSet<'_>]) -> String {
    let mut columns = Columns::new(&["set", "state", "keys", "tenure"]);
    for set in sets {
        let state = match set.status {
            _ if set.is_withdrawn() => "withdrawn",
            _ if set.is_reopened => "reopened",
            SetStatus::Present => "present",
            SetStatus::Open => "open",
            SetStatus::Ended => "ended",
        };
        columns.row([set.name.to_string(), state.into(), set.entry.keys.len().to_string(), tenure_text(set)]);
    }
    columns.whole_text("the cluster has never had validators")
}

pub(super) fn tenure_text(set: &KnownSet<'_>) -> String {
    let limits = limits_text(set);
    match set.end_ms.filter(|end_ms| set.tenure.is_none_or(|it| it.times_ms.is_some_and(|times| times.last > *end_ms)))
    {
        Some(end_ms) => format!("{limits}; no time after {}", time(end_ms)),
        None => limits,
    }
}

fn limits_text(set: &KnownSet<'_>) -> String {
    match (set.tenure, set.status) {
        (None | Some(Tenure::UNLIMITED), _) if set.end_ms.is_some() => "any record and statement".into(),
        (_, SetStatus::Present) => "not ended".into(),
        (_, SetStatus::Open) => "no end: it may have signed after the backup of a restore".into(),
        (None | Some(Tenure::UNLIMITED), SetStatus::Ended) => "unknown, without any limit".into(),
        (Some(tenure), _) if tenure.is_empty() => "it has sealed nothing".into(),
        (Some(tenure), _) if tenure.is_unknown => format!("unknown, at most {}", proofs_text(&tenure)),
        (Some(tenure @ Tenure { times_ms: Some(times), .. }), _) => {
            format!("{}, from {} to {}", proofs_text(&tenure), time(times.first), time(times.last))
        }
        (Some(tenure), _) => proofs_text(&tenure),
    }
}

fn proofs_text(tenure: &Tenure) -> String {
    let records = tenure.records.map(|span| span_text("record", span));
    let statements = tenure.rounds.map(|span| format!("statements of {}", span_text("round", span)));
    records.into_iter().chain(statements).collect::<Vec<_>>().join(" and ")
}

fn span_text(noun: &str, span: Span) -> String {
    match span {
        Span { last: u64::MAX, .. } => format!("any {noun}"),
        Span { first, last } if first == last => format!("{noun} {first}"),
        Span { first, last } => format!("{noun}s {first} to {last}"),
    }
}

/// Stop trusting earlier sets of validators, or undo that
///
/// Withdraw a set whose keys you no longer trust, such as a trial set of one, or a set that a thief has added. All its
/// records and statements become invalid, also the real ones. Nodes keep those records, but no longer send or export them.
///
/// Afterwards, give the new output of `pingward validators keys` to everybody who verifies records.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward validators withdraw 1 --reason 'only a trial'
  pingward validators withdraw 1 --undo --reason 'it has signed real records'")]
pub struct WithdrawSets {
    /// The sets, as `pingward validators sets` names them
    #[arg(value_name = "SET", required = true)]
    sets: Vec<SetName>,
    /// Trust these sets again, within their tenures
    #[arg(long)]
    undo: bool,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    reason: String,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl WithdrawSets {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let directory = read_directory(&api).await?;
        let sets = self.sets.iter().map(|name| earlier_set(&directory, *name)).collect::<Result<Vec<_>, _>>()?;

        self.confirm.preview(self.connection.output, &sets_text(&sets))?;
        if sets.iter().any(|set| set.is_withdrawn() == self.undo) {
            self.confirm.ask(if self.undo {
                "Trust these sets again? Their keys can then prove anything within these tenures."
            } else {
                "Withdraw these sets? All records and statements that they have signed become invalid."
            })?;
        }

        let call = if self.undo { Call::from(op::ReinstateSets) } else { op::WithdrawSets.into() };
        let body = SetsBody { sets: self.sets.iter().map(ToString::to_string).collect(), reason: self.reason };
        let answer = api.send(call, &body).await?;
        self.connection.output.show(&answer, |answer: &Changed| result_text(answer.changed, self.undo))
    }
}

pub(super) fn find_set(directory: &Directory, name: SetName) -> Result<KnownSet<'_>, Failure> {
    let current = parse_genesis(&directory.cluster);
    let name = SetName { genesis: name.genesis.filter(|genesis| Some(*genesis) != current), ..name };
    let set = trust::known_sets(directory).find(|set| set.name == name);
    set.ok_or_else(|| Failure::new(format!("there is no set {name} of validators"), LIST_HINT))
}

fn earlier_set(directory: &Directory, name: SetName) -> Result<KnownSet<'_>, Failure> {
    let set = find_set(directory, name)?;
    if set.status == SetStatus::Present {
        return Err(Failure::new(
            format!("the set {} is the present one, which is never withdrawn", set.name),
            "to withdraw it, first end it with `pingward validators add` or `pingward validators remove`",
        ));
    }
    Ok(set)
}

fn result_text(count: u64, undo: bool) -> String {
    let sets = pluralize(&count, "set", "sets");
    match (count, undo) {
        (0, false) => "nothing changed: these sets are withdrawn already\n".into(),
        (0, true) => "nothing changed: these sets are not withdrawn\n".into(),
        (_, false) => format!("withdrew {sets}; {NEW_KEYS_ADVICE}\n"),
        (_, true) => format!("undid the withdrawal of {sets}; {NEW_KEYS_ADVICE}\n"),
    }
}

/// A warning about the earlier sets in which a removed validator alone is a quorum; `None` if there are none.
pub(super) fn lone_signer_warning(directory: &Directory, removed: NodeId) -> Option<String> {
    let key = removed.to_string();
    let mut sets: Vec<KnownSet<'_>> = trust::known_sets(directory).collect();
    sets.retain(|set| set.entry.keys.contains(&key) && least_quorum(set.entry.keys.len()) == 1);
    if sets.is_empty() {
        return None;
    }

    let lines: String = sets.iter().map(|set| format!("\n  set {}: {}", set.name, tenure_text(set))).collect();
    Some(format!(
        "warning: this key alone can still forge proofs within the tenure of these sets:{lines}\n\
         hint: if it may be stolen, run `{}`",
        withdraw_command(&sets)
    ))
}

/// The command that withdraws these sets.
pub(crate) fn withdraw_command(sets: &[KnownSet<'_>]) -> String {
    let names: Vec<String> = sets.iter().map(|set| set.name.to_string()).collect();
    format!("pingward validators withdraw {} --reason TEXT", names.join(" "))
}
