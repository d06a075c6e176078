//! `status`: shows one node.

use clap::Args;
use serde_json::Value;

use super::nodes::{connected_first, nodes_text};
use crate::failure::Failure;
use crate::options::output::Format;
use crate::options::source::ApiOptions;
use crate::text::{NONE, duration_text, field, format_duration, list, note, pairs, pluralize, print, rounds, time};
use crate::{block_on, renaming};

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
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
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
            rows.push(("hint", renaming::hint(&field(refused, "hint"))));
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::text::testing::{KEY, check};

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
suspect         no
up for          1 min 5 s
standing        warned
reason          missed 1
earned          60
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
scheduled       from round 22 on (in 12 rounds, about 2 min 0 s), because the active policy failed too often: none, so this slot decides nothing
ban policy      -
signing policy  -",
    );
    }

    #[test]
    fn a_rejected_follower_shows_the_reason_and_the_next_retry() {
        let refused = json!({ "code": "banned", "detail": "banned until round 11", "hint": "wait" });
        let status = json!({ "role": "follower", "refused": refused, "retry_ms": 1_764_064_502_123_u64 });
        let text = status_text(&status);
        assert!(text.contains("refused         banned until round 11 [banned]\nhint            wait\n"), "{text}");
        assert!(text.contains("next retry      2025-11-25 09:55:02Z\n"), "{text}");
    }
}
