//! Commands that read a node's API and print columns or its JSON.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::Value;

use super::nodes::{connected_first, nodes_text};
use super::output::{Format, print_list_notes};
use super::resolve;
use super::source::{ApiOptions, PageOptions, ReadOptions};
use super::{export, operate};
use crate::failure::Failure;
use crate::text::{
    Columns, NONE, duration_text, field, format_duration, list, note, pairs, pluralize, print, rounds, short, time,
};

/// Maximum number of nodes that `status` lists for a super.
const STATUS_NODES: usize = 20;

/// Show one node: its role, cluster and round; for a follower also its standing, points and policies
///
/// For a super, a table of the nodes that it knows follows, with connected nodes first.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward status
  pingward status --api http://127.0.0.1:8081 --output json")]
pub struct Status {
    #[command(flatten)]
    source: ApiOptions,
}

impl Status {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.source.api()?;
        let status = api.get("/v1/status").await?;
        let output = self.source.output;
        output.print(&status, status_text)?;
        if output.output == Format::Table && field(&status, "role") == "super" {
            let (nodes, more) = connected_first(&api, "&read=local", STATUS_NODES).await?;
            print(&format!("\n{}", nodes_text(&nodes)))?;
            if more.is_some() {
                note("there are more: pingward nodes");
            }
        }
        Ok(())
    }
}

fn status_text(status: &Value) -> String {
    let mut rows = vec![
        ("node", field(status, "node")),
        ("name", field(status, "name")),
        ("role", field(status, "role")),
        ("version", field(status, "version")),
        ("cluster", field(status, "cluster")),
        ("leader", field(status, "leader")),
        ("round", field(status, "round")),
        ("suspect", field(status, "suspect")),
        ("up for", duration_text(status, "uptime_ms")),
    ];
    if field(status, "role") == "follower" {
        rows.extend([
            ("standing", field(status, "standing")),
            ("reason", field(status, "reason")),
            ("earned", field(status, "earned")),
            ("wallet", field(status, "wallet")),
            ("warning", field(status, "warning")),
            ("returns", time(status, "earliest_return")),
        ]);
        rows.extend(policy_rows(status));
        rows.push(("attached to", field(status, "connected_to")));
        if let Some(refused) = status.get("refused").filter(|refused| refused.is_object()) {
            rows.push(("refused", format!("{} [{}]", field(refused, "detail"), field(refused, "code"))));
            rows.push(("hint", field(refused, "hint")));
            rows.push(("next retry", time(status, "retry_ms")));
        }
        if field(status, "failed") != NONE {
            rows.push(("failed", field(status, "failed")));
        }
    } else if field(status, "role") == "validator" {
        rows.push(("attached to", field(status, "connected_to")));
        if field(status, "refused") != NONE {
            rows.push(("refused", field(status, "refused")));
        }
    } else if field(status, "role") == "super" {
        rows.extend([
            ("storage", field(status, "storage")),
            ("supers", answering_supers(status)),
            ("queue", pluralize(&field(status, "queue"), "member", "members")),
            ("followers", format!("{} connected", field(status, "connected"))),
            ("paused slots", field(status, "held")),
            (
                "validators",
                format!("{}, {} connected", field(status, "validators"), field(status, "validators_connected")),
            ),
            ("records", field(status, "records")),
        ]);
        if field(status, "refused_by") != NONE {
            rows.push((
                "limited",
                format!("{}: too low, so a policy's decisions are rejected", field(status, "refused_by")),
            ));
        }
        for alert in list(status, "alerts") {
            rows.push(("alert", field(alert, "summary")));
            rows.push(("hint", field(alert, "hint")));
        }
    }
    if field(status, "clock_off_ms") != NONE {
        rows.push(("clock off", format!("{} ms: set this machine's clock", field(status, "clock_off_ms"))));
    }
    if field(status, "records_kept") != NONE {
        rows.push((
            "records",
            format!(
                "{} stored, {}",
                field(status, "records_kept"),
                pluralize(&field(status, "records_bytes"), "byte", "bytes")
            ),
        ));
    }
    if field(status, "records_failure") != NONE {
        rows.push(("not stored", format!("{}: free some space on the disk", field(status, "records_failure"))));
    }
    pairs(&rows)
}

/// How many of the supers answer. If the node does not know that, only how many supers there are.
fn answering_supers(status: &Value) -> String {
    match field(status, "voters_answering") {
        unknown if unknown == NONE => field(status, "voters"),
        answering => format!("{answering} of {} answer", field(status, "voters")),
    }
}

/// The active policy of each slot, and below it the scheduled one.
fn policy_rows(status: &Value) -> Vec<(&'static str, String)> {
    let mut rows = Vec::new();
    for (name, slot) in [("reward policy", "reward"), ("ban policy", "ban"), ("signing policy", "signing")] {
        let slot = status.get("rules").and_then(|rules| rules.get(slot)).filter(|slot| slot.is_object());
        rows.push((name, slot.map_or_else(|| NONE.into(), |slot| policy_text(slot.get("active")))));
        if let Some(scheduled) = slot.and_then(|slot| slot.get("scheduled")).filter(|policy| policy.is_object()) {
            rows.push(("scheduled", scheduled_policy_text(scheduled, status)));
        }
    }
    rows
}

/// A policy's name, version and digest, or a text for a slot without a policy.
fn policy_text(policy: Option<&Value>) -> String {
    let words =
        ["name", "version", "digest"].map(|name| policy.map_or_else(|| NONE.into(), |policy| field(policy, name)));
    let words: Vec<String> = words.into_iter().filter(|word| word != NONE).collect();
    if words.is_empty() { "none, so this slot decides nothing".into() } else { words.join(" ") }
}

fn scheduled_policy_text(scheduled: &Value, status: &Value) -> String {
    let number = |value: &Value, name: &str| value.get(name).and_then(Value::as_u64);
    let notice = number(scheduled, "notice_rounds");
    // A node may receive a new policy before the latest round. The difference would then be too large, so it is limited
    // to the notice period.
    let left =
        number(scheduled, "round").zip(number(status, "round")).map(|(first, settled)| first.saturating_sub(settled));
    let left = left.map_or(notice, |left| notice.map(|notice| left.min(notice)));
    let ms = number(scheduled, "notice_ms").zip(notice).and_then(|(ms, rounds)| ms.checked_div(rounds));
    let when = match left.zip(ms) {
        Some((left, ms)) => format!(" (in {}, about {})", rounds(left), format_duration(ms.saturating_mul(left))),
        None => String::new(),
    };
    let why = match scheduled.get("kind").and_then(Value::as_str) {
        Some("returned") => ", because the active policy failed too often",
        Some("emergency") => ", in an emergency",
        _ => "",
    };
    format!("from round {} on{when}{why}: {}", field(scheduled, "round"), policy_text(Some(scheduled)))
}

/// Show the queue of followers in the order in which the last settled round pinged them
///
/// The order of the current round is secret: a node that knew its turn could be up only at that moment.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward queue --limit 1000")]
pub struct Queue {
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

impl Queue {
    pub async fn run(self) -> Result<(), Failure> {
        self.source.show(&self.page.route("/v1/followers/queue")?, queue_text).await
    }
}

fn queue_text(answer: &Value) -> String {
    let mut columns = Columns::new(&["turn", "name", "key", "standing", "address"]);
    for entry in list(answer, "queue") {
        columns.row([
            field(entry, "position"),
            field(entry, "name"),
            short(entry, "node"),
            field(entry, "standing"),
            field(entry, "address"),
        ]);
    }
    let empty = match answer.get("outdated").filter(|outdated| outdated.is_object()) {
        Some(outdated) => {
            let members = pluralize(&field(outdated, "members"), "member", "members");
            let range = field(outdated, "accept_versions");
            format!("the queue is empty: the cluster accepts only versions {range}, which excludes {members}")
        }
        None => "the queue is empty: no follower has joined yet".into(),
    };
    columns.text(&empty)
}

/// Show what each node has earned, claimed and lost to penalties
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward rewards --output json")]
pub struct Rewards {
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

impl Rewards {
    pub async fn run(self) -> Result<(), Failure> {
        self.source.show(&self.page.route("/v1/rewards")?, rewards_text).await
    }
}

fn rewards_text(answer: &Value) -> String {
    let mut columns = Columns::new(&["name", "key", "earned", "claimed", "penalties", "address"]);
    for row in list(answer, "rewards") {
        columns.row([
            field(row, "name"),
            short(row, "node"),
            field(row, "earned"),
            field(row, "claimed"),
            field(row, "penalties"),
            field(row, "address"),
        ]);
    }
    format!("{}total issued: {}\n", columns.text("no node has earned points"), field(answer, "total_issued"))
}

/// Show bans; ban a node, or lift bans
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward bans
  pingward bans add follower-3 --rounds 60 --reason \"asked to leave\"
  pingward bans lift follower-3 --reason \"back in order\"
  pingward bans lift --policy sha256:... --since 120 --reason \"the policy was wrong\""
)]
pub struct Bans {
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
    #[command(subcommand)]
    change: Option<BansChange>,
}

#[derive(Debug, Subcommand)]
enum BansChange {
    Add(operate::BanAdd),
    Lift(operate::BanLift),
}

impl Bans {
    pub async fn run(self) -> Result<(), Failure> {
        match self.change {
            Some(BansChange::Add(add)) => add.run().await,
            Some(BansChange::Lift(lift)) => lift.run().await,
            None => self.source.show(&self.page.route("/v1/bans")?, bans_text).await,
        }
    }
}

fn bans_text(answer: &Value) -> String {
    let mut columns = Columns::new(&["round", "name", "key", "until round", "active", "by", "policy", "reason"]);
    for ban in list(answer, "bans") {
        columns.row([
            field(ban, "round"),
            field(ban, "name"),
            short(ban, "node"),
            field(ban, "until_round"),
            field(ban, "active"),
            field(ban, "by"),
            short(ban, "policy"),
            field(ban, "reason"),
        ]);
    }
    columns.text("no node was banned")
}

/// Show settled rounds, or one of them; accept the loss of nodes
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward rounds
  pingward rounds 42
  pingward rounds accept --reason \"the rack is gone for good\""
)]
pub struct Rounds {
    /// Show only this round, with the reasons why it is suspect, and each policy's fuel and faults
    round: Option<u64>,
    #[command(flatten)]
    source: ReadOptions,
    /// Show at most N rounds
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: u32,
    /// Start after this round; the default is the newest rounds
    #[arg(long, value_name = "ROUND")]
    after: Option<u64>,
    /// Show the rounds before this one
    #[arg(long, value_name = "ROUND", conflicts_with = "after")]
    before: Option<u64>,
    #[command(subcommand)]
    change: Option<RoundsChange>,
}

#[derive(Debug, Subcommand)]
enum RoundsChange {
    Accept(operate::AcceptRound),
}

impl Rounds {
    pub async fn run(self) -> Result<(), Failure> {
        match (self.change, self.round) {
            (Some(RoundsChange::Accept(accept)), _) => accept.run().await,
            (None, Some(round)) => self.source.show(&format!("/v1/rounds/{round}"), round_text).await,
            (None, None) => {
                let position = |round: Option<u64>| round.map(|round| round.to_string());
                let page =
                    PageOptions { limit: self.limit, after: position(self.after), before: position(self.before) };
                self.source.show(&page.route("/v1/rounds")?, rounds_text).await
            }
        }
    }
}

fn rounds_text(answer: &Value) -> String {
    let mut columns =
        Columns::new(&["round", "time", "up", "down", "unknown", "issued", "moves", "suspect", "reward", "ban"]);
    for round in list(answer, "rounds") {
        let none = Value::Null;
        let policies = round.get("policies").unwrap_or(&none);
        columns.row([
            field(round, "round"),
            time(round, "time_ms"),
            field(round, "up"),
            field(round, "down"),
            field(round, "unknown"),
            field(round, "issued"),
            field(round, "moves"),
            if field(round, "suspect") == "yes" { field(round, "causes") } else { "no".into() },
            short(policies, "reward"),
            short(policies, "ban"),
        ]);
    }
    let beyond = field(answer, "ends_at");
    let none =
        if beyond == NONE { "no round is settled yet".into() } else { format!("the last settled round is {beyond}") };
    columns.text(&none)
}

fn round_text(round: &Value) -> String {
    let mut text = pairs(&[
        ("round", field(round, "round")),
        ("term", field(round, "term")),
        ("settled", time(round, "time_ms")),
        ("suspect", field(round, "suspect")),
        ("causes", field(round, "causes")),
        (
            "up / down / unknown",
            format!("{} / {} / {}", field(round, "up"), field(round, "down"), field(round, "unknown")),
        ),
        ("points issued", field(round, "issued")),
        ("changes of standing", field(round, "moves")),
        (
            "deferred / paused / clamped",
            format!("{} / {} / {}", field(round, "deferred"), field(round, "held"), field(round, "clamped")),
        ),
        ("settings version", field(round, "settings_version")),
        ("digest", field(round, "digest")),
    ]);
    let mut columns = Columns::new(&["slot", "policy", "called", "fuel", "fault"]);
    for part in list(round, "slots") {
        let fault = part.get("fault").filter(|fault| fault.is_object());
        columns.row([
            field(part, "slot"),
            field(part, "policy"),
            field(part, "called"),
            field(part, "fuel"),
            fault.map_or_else(|| NONE.into(), |fault| format!("{}: {}", field(fault, "kind"), field(fault, "message"))),
        ]);
    }
    text.push('\n');
    text.push_str(&columns.text("no policy was called"));
    text
}

/// Show a key's points and its ledger entries
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward accounts follower-1
  pingward accounts treasury --output json
  pingward accounts follower-1 --csv 2026.csv --from 2026-01-01 --to 2026-12-31")]
pub struct Accounts {
    /// A key of 64 hex digits, at least 8 digits of a node's key, a node's name, or `treasury`
    key: String,
    /// Write all entries to this file, for a spreadsheet program; `-` = standard output
    #[arg(long, value_name = "FILE", conflicts_with_all = ["after", "before", "limit"])]
    csv: Option<PathBuf>,
    /// Replace an existing file
    #[arg(long, requires = "csv")]
    force: bool,
    /// Show only entries since this time: a date in UTC, or a time such as 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time_text)]
    from: Option<String>,
    /// Show only entries before this time; a date includes the whole day
    #[arg(long, value_name = "TIME", value_parser = time_text)]
    to: Option<String>,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

impl Accounts {
    /// The period as parameters of a query.
    fn period(&self) -> String {
        let parameter = |name, value: &Option<String>| value.as_ref().map(|value| format!("&{name}={value}"));
        [parameter("from", &self.from), parameter("to", &self.to)].into_iter().flatten().collect()
    }

    pub async fn run(self) -> Result<(), Failure> {
        let (api, period) = (self.source.api()?, self.period());
        let key = if self.key == "treasury" { self.key } else { resolve::node(&api, &self.key).await?.to_string() };
        let entries = format!("/v1/accounts/{key}/entries");
        if let Some(file) = &self.csv {
            let route = format!("{entries}?format=csv{period}{}", self.source.parameter());
            return export::download(&api, &route, file, self.force, self.source.output()).await;
        }
        let account = match api.get(&format!("/v1/accounts/{key}")).await {
            // A removed member has no balances, but it may still have entries.
            Err(failure) if failure.code.as_deref() == Some("unknown_account") => serde_json::json!({ "key": key }),
            account => account?,
        };
        let entries = api.get(&format!("{}{period}", self.page.route(&entries)?)).await?;
        match self.source.output().output {
            Format::Json => {
                let of = |name: &str| entries.get(name).cloned().unwrap_or_default();
                let both = serde_json::json!({
                    "account": account, "entries": list(&entries, "entries"),
                    "next": of("next"), "previous": of("previous"), "since": of("since"),
                });
                print(&format!("{both:#}\n"))
            }
            Format::Table => {
                print(&account_text(&account, &entries))?;
                print_list_notes(&entries);
                Ok(())
            }
        }
    }
}

/// Checks the characters of a time, and escapes it for a URL. The node checks the rest.
fn time_text(text: &str) -> Result<String, String> {
    let is_time = !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-:.+ ".contains(&b));
    if !is_time {
        return Err("use a date such as 2026-01-31, or a time such as 2026-01-31T12:00:00Z".into());
    }
    Ok(text.trim().replace('+', "%2B").replace(' ', "T"))
}

fn account_text(account: &Value, entries: &Value) -> String {
    let mut rows = vec![("key", field(account, "key")), ("name", field(account, "name"))];
    if field(account, "balance") == NONE {
        rows.extend([
            ("earned", field(account, "earned")),
            ("wallet", field(account, "wallet")),
            ("claimed", field(account, "claimed")),
            ("penalties", field(account, "penalties")),
            ("next sequence", field(account, "next_sequence")),
        ]);
    } else {
        rows.push(("balance", field(account, "balance")));
    }
    let mut columns = Columns::new(&["round", "time", "kind", "points", "from", "to", "reason"]);
    for entry in list(entries, "entries") {
        columns.row([
            field(entry, "round"),
            time(entry, "time_ms"),
            field(entry, "kind"),
            field(entry, "points"),
            short_account(&field(entry, "from")),
            short_account(&field(entry, "to")),
            field(entry, "reason"),
        ]);
    }
    format!("{}\n{}", pairs(&rows), columns.text("no ledger entries"))
}

/// Shortens the key in `earned:<64 hex>` to 8 digits.
fn short_account(account: &str) -> String {
    account
        .split_once(':')
        .map_or_else(|| account.into(), |(kind, key)| format!("{kind}:{}", key.chars().take(8).collect::<String>()))
}

#[cfg(test)]
#[path = "read_tests.rs"]
mod tests;
