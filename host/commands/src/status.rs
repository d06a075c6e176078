//! `status`: shows one node.

pub mod events;
mod network;
pub mod notify;

use api::op;
use api::policies::{ComingRule, RulesView, SlotRules};
use api::records::RecordFeeView;
use api::status::{Alert, ClusterAlerts, GroupStatus, OwnStatus, Refusals, RefusedNode, tolerated_failures};
use api::typed::Typed;
use clap::Args;
use kernel::rules::records::budget::Budget;
use kernel::rules::rounds::welcome::ScheduledKind;

use super::checks;
use crate::client::decode;
use crate::failure::Failure;
use crate::members::state;
use crate::options::connection::ConnectionOptions;
use crate::options::output::Format;
use crate::records::budget;
use crate::text::{
    NONE, duration_text, field, fits_screen, format_duration, pairs, pluralize, rounds, sentence, short, time,
};
use crate::{block_on, renaming};
use network::Network;

/// The rows that a short terminal leaves out, in this order.
const ROUTINE_ROWS: [&str; 12] = [
    "queue",
    "up for",
    "history",
    "role",
    "cluster",
    "version",
    "followers",
    "public URL",
    "node",
    "pool",
    "round",
    "leader",
];

/// A super that starts needs this time to find its leader, catch up, and see that a problem lasts.
const FIRST_ALERTS_MS: u64 = 15_000;

const EMPTY_SUPER_HINT: &str = "its log says what it waits for. If it has lost its data, the log has the commands that add it \
                                again, to be run on another super";

/// Show how a running node is doing
///
/// For a super, this begins with the health of the network and the nodes that are not up, and ends with the alerts of all supers.
/// For a follower, it has the state, outages, points and policies. `pingward nodes` lists the nodes of the network.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward status
  pingward status --api http://127.0.0.1:8081 --output json")]
pub struct Status {
    #[command(flatten)]
    source: ConnectionOptions,
}

impl Status {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let api = self.source.node_api()?;
        let status = api.get(op::Status).await?;
        let output = self.source.output;
        if output.output == Format::Table && knows_network(&decode(&status)?) {
            let Network { opening, pay } = Network::read(&api).await;
            return output.show(&status, |status| fitted_text(&opening, status_rows(status, &pay), fits_screen));
        }
        output.show(&status, status_text)
    }
}

pub fn status_text(status: &api::status::Status) -> String {
    pairs(&status_rows(status, &[]))
}

/// Leaves out routine rows while they would push the opening, which says who is not working, off the screen.
fn fitted_text(opening: &str, mut rows: Rows, fits: impl Fn(&str) -> bool) -> String {
    let mut text = format!("{opening}{}", pairs(&rows));
    let remark = sentence("(some rows are not shown; enlarge the window, or add `| cat`)", 1);

    for routine in ROUTINE_ROWS {
        if fits(&text) {
            break;
        }
        rows.retain(|(name, _)| *name != routine);
        text = format!("{opening}{}{remark}", pairs(&rows));
    }
    text
}

fn status_rows(status: &api::status::Status, pay: &[(&'static str, String)]) -> Rows {
    let mut rows = vec![
        ("node", field(&status.node)),
        ("name", field(&status.name)),
        ("role", field(&status.role)),
        ("version", field(&status.version)),
        ("cluster", field(&status.cluster)),
        ("leader", leader_text(status)),
        ("round", field(&status.round)),
    ];
    if status.suspect == Some(true) {
        rows.push(("suspect", field(&status.suspect)));
    }
    rows.push(("up for", duration_text(status.uptime_ms)));
    rows.extend_from_slice(pay);
    rows.extend(status.record_fee.and_then(RecordFeeView::text).map(|fee| ("record fee", fee)));

    rows.extend(status.own.iter().flat_map(|own| follower_rows(own, status.round)));
    if let Some(validator) = &status.validator {
        rows.push(("attached to", field(&validator.connected_to)));
        rows.extend(validator.refused.clone().map(|why| ("refused", why)));
        rows.push(("checked round", field(&validator.checked_round)));
        rows.push(("signing policy", field(&validator.signing_policy.as_ref().map(ToString::to_string))));
        rows.extend(alert_rows(&validator.alerts));
    }
    match &status.group {
        Some(group) if !knows_network(status) => {
            rows.push(("waiting", "this super is empty, and belongs to no cluster yet".into()));
            rows.push(("hint", EMPTY_SUPER_HINT.into()));
            rows.extend(alert_rows(&group.alerts));
        }
        Some(group) => {
            rows.extend(super_rows(group));
            if status.uptime_ms < FIRST_ALERTS_MS {
                rows.push(("view", "this super has just started, so alerts may still be missing".into()));
            }
        }
        None => {}
    }

    let clock_off_ms = status.group.as_ref().and_then(|group| group.clock_off_ms);
    if let Some(ms) = clock_off_ms.or_else(|| status.own.as_ref()?.clock_off_ms) {
        let sign = if ms < 0 { "-" } else { "" };
        let off = duration_text(ms.unsigned_abs());
        rows.push(("clock off", format!("{sign}{off}: `pingward doctor` shows which clock is wrong")));
    }

    if let Some(records) = &status.kept {
        let bytes = pluralize(&field(&records.records_bytes), "byte", "bytes");
        rows.extend(records.records_kept.map(|count| ("records", format!("{count} stored, {bytes}"))));
        if let Some(bytes) = records.records_budget_bytes {
            rows.push(("budget", budget::describe(Budget { bytes, reserve_bytes: records.records_reserve_bytes })));
        }
        if let Some(failure) = &records.records_budget_failure {
            rows.push(("budget", format!("cannot measure the disk: {}; check the data folder", field(failure))));
        }
        if let Some(failure) = &records.records_failure {
            rows.push(("not stored", format!("{failure}. Check the disk and its free space")));
        }
        rows.extend(records.records_incomplete.as_ref().map(|why| ("incomplete", field(why))));
        rows.extend(records.records_refusal.as_ref().map(|why| ("no new records", field(why))));
    }

    rows
}

/// Only a super does, and not while it is empty: its zeros would mislead.
const fn knows_network(status: &api::status::Status) -> bool {
    status.group.is_some() && status.cluster.is_some()
}

fn leader_text(status: &api::status::Status) -> String {
    if status.leader.as_ref() != Some(&status.node) {
        return short(&status.leader);
    }

    // Raft lets a leader keep its role until it learns of another one.
    match &status.group {
        Some(GroupStatus { voters, voters_answering: Some(answering), .. }) if *answering <= *voters / 2 => {
            "none: this super has lost its majority".into()
        }
        _ => "this super".into(),
    }
}

type Rows = Vec<(&'static str, String)>;

/// `settled` is the last settled round that the follower knows.
fn follower_rows(own: &OwnStatus, settled: Option<u64>) -> Rows {
    let has_served = !own.outages.iter().any(|outage| outage.never_served && outage.until_ms.is_none());
    let is_hidden = |standing| own.state.state.is_some_and(|state| state.hides_standing(standing, has_served));

    let mut rows = state::rows(&own.state);
    rows.extend(own.state.state_cure.as_ref().map(|cure| ("cure", field(cure))));
    rows.extend([
        ("standing", field(&own.standing.clone().filter(|standing| !is_hidden(standing.known())))),
        ("reason", field(&own.reason)),
        ("balance", field(&own.earned)),
        ("wallet", field(&own.wallet)),
        ("warning", field(&own.warning)),
        ("returns", time(own.earliest_return)),
    ]);

    for (at, outage) in own.outages.iter().enumerate() {
        rows.push((if at == 0 { "outages" } else { "" }, field(&outage.text())));
    }
    rows.extend(own.maintenance.as_ref().map(|window| {
        ("maintenance", format!("{} from {} to {}", field(&window.status), time(window.start_ms), time(window.end_ms)))
    }));

    rows.extend(own.health.iter().flat_map(checks::health_rows));
    rows.extend(own.service.as_ref().map(|service| ("service", checks::service_text(service))));
    rows.extend(own.checks.iter().flat_map(|own| checks::result_rows(own, false)));
    rows.extend(policy_rows(own.rules.as_ref(), settled));

    rows.push(("attached to", field(&own.connected_to)));
    rows.extend(own.super_url.as_ref().map(|url| ("super URL", field(url))));
    if let Some(refused) = &own.refused {
        rows.push(("refused", format!("{} [{}]", refused.detail, refused.code)));
        rows.push(("hint", renaming::hint(&refused.hint)));
        rows.push(("next retry", time(own.retry_ms)));
    }
    rows.extend(own.failed.clone().map(|why| ("failed", why)));
    rows
}

fn super_rows(group: &GroupStatus) -> Rows {
    let voters = group.voters;
    let mut supers = match group.voters_answering {
        Some(count) => format!("{count} of {voters} answer"),
        None => voters.to_string(),
    };
    if voters > 0 && group.voters_answering.is_some_and(|answering| answering <= voters / 2) {
        supers += "; that is no majority";
    } else if voters > 0 && tolerated_failures(voters, group.voters_answering) == 0 {
        supers += "; tolerates no failure";
    }
    if group.voters_outside_rounds > 0 {
        supers += &format!("; {} no part in rounds", pluralize(&group.voters_outside_rounds, "takes", "take"));
    }

    let mut rows = vec![
        ("supers", supers),
        ("queue", pluralize(&group.queue, "node", "nodes")),
        ("followers", format!("{} connected to this super", group.connected)),
    ];

    if group.storage != "disk" {
        rows.push(("storage", field(&group.storage)));
    }
    if !group.held.is_empty() {
        rows.push(("paused slots", field(&group.held)));
    }
    if group.validators > 0 {
        rows.push((
            "validators",
            format!("{}, {} connected to this super", group.validators, group.validators_connected),
        ));
    }
    rows.push(("records", field(&group.records)));

    if let Some(history) = &group.history {
        rows.push(("history", history.text()));
        // A limit that is too low is listed with the alerts once it has lasted for some seconds.
        let is_alert = |warning: &&Alert| group.alerts.iter().any(|alert| alert.code == warning.code);
        if let Some(warning) = history.warning.as_ref().filter(|warning| !is_alert(warning)) {
            rows.extend([("warning", warning.summary.clone()), ("hint", warning.hint.clone())]);
        }
    }

    rows.extend(group.public_url.as_ref().map(|url| ("public URL", field(url))));
    if group.closed {
        let admitted = if group.admits_loopback { "invited nodes, and any on loopback" } else { "only invited nodes" };
        rows.push(("admission", admitted.into()));
    }

    for forgery in &group.forgeries {
        let count = pluralize(&forgery.count, "request", "requests");
        let by = field(&forgery.name);
        let latest = format!("{} at {}", field(&forgery.kind), time(forgery.time_ms));
        rows.push((
            "forged",
            format!("{count} from the super {by} ({}), without effect; latest: {latest}", short(&forgery.node)),
        ));
    }

    if let Some(Refusals { count, nodes }) = &group.refusals {
        for (at, RefusedNode { node, name, refusal, .. }) in nodes.iter().enumerate() {
            let text = format!("{} ({}): {}", field(name), short(node), field(&refusal.reason));
            rows.push((if at == 0 { "refused" } else { "" }, text));
        }
        if *count > nodes.len() {
            rows.push(("", format!("and {} more", count - nodes.len())));
        }
    }

    rows.extend(group.service_checks.iter().flat_map(checks::cluster_rows));
    if !group.refused_by.is_empty() {
        rows.push(("limited", format!("{}: too low, so a policy's decisions are rejected", field(&group.refused_by))));
    }
    rows.extend(cluster_alert_rows(&group.cluster_alerts, voters > 1));
    rows
}

fn cluster_alert_rows(all: &ClusterAlerts, is_group: bool) -> Rows {
    let mut rows = Rows::new();
    for alert in &all.alerts {
        let source = if is_group { format!("on {}: ", alert.supers.join(", ")) } else { String::new() };
        rows.extend([("alert", format!("{source}{}", alert.summary)), ("hint", alert.hint.clone())]);
    }

    if all.omitted > 0 {
        rows.push(("alert", format!("and {} more; `pingward doctor` on a super lists all its own", all.omitted)));
    }
    let unheard = all.unheard.join(", ");
    if all.own_view_only {
        rows.push(("view", format!("only that of this super, which has no word of {unheard}")));
    } else if !unheard.is_empty() {
        rows.push(("view", format!("without the alerts of {unheard}, of which there is no word")));
    }
    rows
}

fn alert_rows(alerts: &[Alert]) -> impl Iterator<Item = (&'static str, String)> {
    alerts.iter().flat_map(|alert| [("alert", alert.summary.clone()), ("hint", alert.hint.clone())])
}

/// The active policy of each slot, and below it the scheduled one.
fn policy_rows(rules: Option<&RulesView>, settled: Option<u64>) -> Rows {
    let slots = rules.map_or([None; 3], |rules| [&rules.reward, &rules.ban, &rules.signing].map(Option::as_ref));
    // Most clusters leave the slot `check` empty.
    let check =
        rules.and_then(|rules| rules.check.as_ref()).filter(|slot| slot.active.is_some() || slot.scheduled.is_some());
    let slots = slots.into_iter().chain(check.map(Some));

    let mut rows = Vec::new();
    for (name, slot) in ["reward policy", "ban policy", "signing policy", "check policy"].into_iter().zip(slots) {
        let Some(SlotRules { active, scheduled }) = slot else {
            rows.push((name, NONE.into()));
            continue;
        };

        let words = active
            .as_ref()
            .map(|policy| [policy.name.as_deref(), policy.version.as_deref(), Some(policy.digest.as_str())]);
        rows.push((name, policy_text(words.unwrap_or_default())));
        rows.extend(scheduled.as_ref().map(|scheduled| ("scheduled", scheduled_policy_text(scheduled, settled))));
    }
    rows
}

/// A policy's name, version and digest, or a text for a slot without a policy.
fn policy_text(words: [Option<&str>; 3]) -> String {
    let words: Vec<&str> = words.into_iter().flatten().collect();
    if words.is_empty() { "none, so this slot decides nothing".into() } else { words.join(" ") }
}

fn scheduled_policy_text(scheduled: &ComingRule, settled: Option<u64>) -> String {
    let ComingRule { digest, name, version, round, notice_rounds, notice_ms, kind } = scheduled;
    // A node may receive a new policy before the latest round. The difference would then be too large, so it is limited
    // to the notice period.
    let left = settled.map_or(*notice_rounds, |settled| round.saturating_sub(settled).min(*notice_rounds));
    let when = match notice_ms.checked_div(*notice_rounds) {
        Some(ms) => format!(" (in {}, about {})", rounds(left), format_duration(ms.saturating_mul(left))),
        None => String::new(),
    };

    let why = match kind.as_ref().and_then(Typed::known) {
        Some(ScheduledKind::Returned) => ", because the active policy failed too often",
        Some(ScheduledKind::Emergency) => ", in an emergency",
        _ => "",
    };

    format!(
        "from round {round} on{when}{why}: {}",
        policy_text([name.as_deref(), version.as_deref(), digest.as_deref()])
    )
}

#[cfg(test)]
mod tests {
    use api::problem::{Code, Problem};
    use serde_json::{Value, json};

    use super::*;
    use crate::text::testing::{KEY, check};

    /// The text of a follower's status with these fields.
    fn status_text(fields: &Value) -> String {
        let mut status =
            json!(api::status::Status { own: Some(OwnStatus::default()), ..api::status::Status::default() });
        status.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        super::status_text(&decode(&status).unwrap())
    }

    #[test]
    fn a_super_that_has_just_started_does_not_seem_free_of_alerts() {
        let mut status = api::status::Status {
            group: Some(GroupStatus::default()),
            cluster: Some("lab#00".into()),
            ..Default::default()
        };
        for (uptime_ms, has_remark) in [(8_000, true), (FIRST_ALERTS_MS, false)] {
            status.uptime_ms = uptime_ms;
            assert_eq!(super::status_text(&status).contains("alerts may still be missing"), has_remark);
        }
    }

    #[test]
    fn a_followers_status_shows_standing_and_points() {
        let status = json!({
            "node": KEY, "name": "follower-1", "role": "follower", "version": "0.1.0", "cluster": "lab#00", "leader": null,
            "round": 7, "suspect": false, "uptime_ms": 65_000, "standing": "warned", "reason": "missed 1", "earned": 60, "wallet": 0,
            "warning": null, "earliest_return": null, "connected_to": ["127.0.0.1:7001"], "refused": null, "retry_ms": null,
            "failed": null,
        });
        check(
            &status_text(&status),
            "
node            8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c
name            follower-1
role            follower
version         0.1.0
cluster         lab#00
leader          -
round           7
up for          1 min 5 s
standing        warned
reason          missed 1
balance         60
wallet          0
warning         -
returns         -
reward policy   -
ban policy      -
signing policy  -
attached to     127.0.0.1:7001
",
        );
    }

    #[test]
    fn a_followers_status_shows_active_and_scheduled_policies() {
        let policy = |name: &str| json!({ "digest": format!("sha256:{name}"), "name": name, "version": "1" });
        let scheduled = |name: Option<&str>, kind: &str| {
            let digest = name.map(|name| format!("sha256:{name}"));
            json!({ "digest": digest, "name": name, "version": name.map(|_| "2"), "round": 22, "notice_rounds": 12,
                "notice_ms": 120_000, "kind": kind })
        };
        let check = |round: Option<u64>, rules: Value, expected: &str| {
            let text = status_text(&json!({ "role": "follower", "round": round, "rules": rules }));
            let rows: Vec<&str> = text
                .lines()
                .skip_while(|row| !row.starts_with("reward policy"))
                .take_while(|row| !row.starts_with("attached to"))
                .collect();
            assert_eq!(rows.join("\n"), expected.trim(), "\n{text}");
        };

        check(
            Some(15),
            json!({ "reward": { "active": policy("flat"), "scheduled": null },
                "ban": { "active": policy("strikes"), "scheduled": scheduled(Some("lenient"), "scheduled") },
                "signing": { "active": policy("basic"), "scheduled": null } }),
            "
reward policy   flat 1 sha256:flat
ban policy      strikes 1 sha256:strikes
scheduled       from round 22 on (in 7 rounds, about 1 min 10 s): lenient 2 sha256:lenient
signing policy  basic 1 sha256:basic",
        );

        check(
        None,
        json!({ "reward": { "active": null, "scheduled": scheduled(None, "returned") }, "ban": null }),
        "
reward policy   none, so this slot decides nothing
scheduled       from round 22 on (in 12 rounds, about 2 min), because the active policy failed too often: none, so this slot decides nothing
ban policy      -
signing policy  -",
    );
    }

    #[test]
    fn a_short_terminal_loses_only_routine_rows() {
        let first_words = |max_lines: usize| {
            let rows = ["node", "up for", "queue", "alert"].map(|name| (name, String::from("1")));
            let text = fitted_text("Down.\n", rows.to_vec(), |text| text.lines().count() <= max_lines);
            let words: Vec<&str> = text.lines().filter_map(|line| line.split(' ').next()).collect();
            words.join(" ")
        };

        assert_eq!(first_words(5), "Down. node up queue alert");
        assert_eq!(first_words(4), "Down. node alert (some");
        assert_eq!(first_words(0), "Down. alert (some");
    }

    #[test]
    fn a_super_without_a_majority_is_not_called_the_leader() {
        let text = |answering: usize| {
            let group = GroupStatus { voters: 3, voters_answering: Some(answering), ..GroupStatus::default() };
            let mut status = api::status::Status { group: Some(group), ..api::status::Status::default() };
            status.leader = Some(status.node.clone());
            leader_text(&status)
        };

        assert_eq!(text(2), "this super");
        assert_eq!(text(1), "none: this super has lost its majority");
    }

    #[test]
    fn a_rejected_follower_shows_the_reason_and_the_next_retry() {
        let refused = Problem::new(Code::Banned, "banned until round 11").hint("wait").view(None);
        let status = json!({ "role": "follower", "refused": refused, "retry_ms": 1_764_064_502_123_u64 });
        let text = status_text(&status);
        assert!(text.contains("refused         banned until round 11 [banned]\nhint            wait\n"), "{text}");
        assert!(text.contains("next retry      2025-11-25 09:55:02Z\n"), "{text}");
    }
}
