//! What the API says about listed members. They run no follower, so no text may speak of pings or of starting a node.

use kernel::model::checks::{CheckColumns, CheckMode, CheckOutcome, CheckReport, CheckResult, Transport, Verdict};
use kernel::model::policies::{Description, Slot};
use kernel::model::rounds::{Bits, Excuse, ExcuseKind, Presence, fact};
use kernel::rules::members::list::key_of;
use kernel::rules::members::list::rows::{InputRow, prepare};
use kernel::{NodeId, Operation, Seat};
use serde_json::{Value, json};

use super::explain::{assert_says, causes, sentences};
use super::rig::{Rig, key};

pub(super) fn node(host: &str) -> NodeId {
    key_of("mirrors", host)
}

/// A cluster whose list has `a.org`, `b.org` and `c.org`. They are in the queue, and checks are off.
async fn with_list() -> Rig {
    let mut rig = Rig::new().await;
    sync(&rig, &["a.org", "b.org", "c.org"]).await;
    assert_says(&explain(&rig, "a.org").await, &["a.org", "It has never passed a check."]);
    assert_eq!(rig.read("/v1/followers/summary").await["text"], "0 of 3 up, 3 unknown");
    for _ in 0..2 {
        settle(&mut rig, &[]).await;
    }
    rig
}

/// Like [`with_list`], but checks are observed, and all have passed except `c.org`.
pub(super) async fn with_checked_list() -> Rig {
    let mut rig = with_list().await;
    let (reasons, transport) = (vec!["answered {number}".into()], Some(Transport::Http));
    rig.install(Slot::Check, "{}", Description { name: "web".into(), reasons, transport, ..Description::default() })
        .await;
    rig.operate("PUT", "/v1/settings", &json!({ "settings": { "checks.mode": "observe" } })).await.ok();
    for _ in 0..4 {
        settle(&mut rig, &["c.org"]).await;
    }
    rig
}

pub(super) async fn sync(rig: &Rig, hosts: &[&str]) {
    let row = |host: &&str| InputRow { url: format!("http://{host}"), id: None, labels: Vec::new() };
    let rows: Vec<InputRow> = hosts.iter().map(row).collect();
    for part in rig.group.read(|state| state.plan_sync("mirrors", prepare(&rows)).unwrap().parts()) {
        rig.decide(Operation::ChangeList(part.into())).await;
    }
}

/// Settles a round without pings, in which these hosts fail their checks.
pub(super) async fn settle(rig: &mut Rig, failing: &[&str]) {
    rig.settle_with(&[], rig.group.now_ms(), |report, state| {
        let (mode, len) = (state.check_mode(), state.members.queue.len());
        let (mut columns, mut confirmed, mut excuses) = (CheckColumns::unchecked(len), Bits::zeros(len), Vec::new());
        (report.pinged, report.answered, report.facts) = (vec![0; len], vec![0; len], vec![fact::LISTED; len]);
        report.seats[0].rtt.fill(0);
        for (at, (_, member)) in state.queued().enumerate() {
            let mut verdict = Verdict { outcome: CheckOutcome::Passed, ..Verdict::default() };
            if mode == CheckMode::Off {
                excuses.push((at, ExcuseKind::NoResult));
            } else if failing.contains(&member.profile.name.as_str()) {
                verdict = Verdict { outcome: CheckOutcome::Failed, reason: 1, value: 404 };
                report.presence[at] = Presence::Down.code();
                report.facts[at] |= fact::FAILED_CHECK;
                excuses.extend(state.last_served_ms(member).is_none().then_some((at, ExcuseKind::NeverPassed)));
            } else {
                confirmed.set(at);
            }
            columns.set(at, CheckResult { verdict, duration_us: 2_000 });
        }
        report.checks = (mode != CheckMode::Off).then(|| {
            Box::new(CheckReport {
                mode,
                policy: state.slot(Slot::Check).row.active,
                base: state.rounds.settled,
                seats: vec![(Seat(0), columns)],
                confirmed,
                fault: None,
                excused: Bits::zeros(len),
                doubted: None,
                level: state.settings.level,
            })
        });
        for (at, kind) in excuses {
            report.presence[at] = Presence::Unknown.code();
            report.set_excuse(at, Excuse { kind, until: None });
        }
    })
    .await;
}

/// The explanation of a host, after checking that neither it nor the node's details assume a follower.
async fn explain(rig: &Rig, host: &str) -> Value {
    let explanation = rig.read(&format!("/v1/nodes/{}/explain", node(host))).await;
    let detail = rig.read(&format!("/v1/nodes/{}", node(host))).await;
    assert_eq!((&detail["connected"], &detail["last_answer_ago_ms"]), (&json!(false), &Value::Null));
    assert_eq!(detail["cause"], explanation["cause"]);
    let text = sentences(&explanation).join("\n").replace("pingward", "").replace("answered 404", "");
    for word in
        [" ping", "connect", "Start", "node.toml", "doctor", "goodbye", "stays away", "only observed", "answer "]
    {
        assert!(!text.contains(word), "`{word}` in {text}");
    }
    explanation
}

async fn badge(rig: &Rig, host: &str) -> String {
    rig.get(&format!("/v1/nodes/{}/badge.svg", node(host))).await.text
}

#[tokio::test]
async fn an_explanation_names_the_list_the_missing_checks_and_the_way_to_claim() {
    let mut rig = with_list().await;
    let explanation = explain(&rig, "a.org").await;
    assert_says(
        &explanation,
        &[
            "No super checks a.org, because checks are off in this network.",
            "It is on the list \"mirrors\"",
            "Its endpoint is http://a.org.",
            "/.well-known/pingward-owner",
            &format!("the operator runs `pingward nodes verify {} --owner PUBLIC_KEY`.", node("a.org").short()),
            "The node got 0 points.",
        ],
    );
    assert!(!sentences(&explanation).concat().contains("earn"), "nobody is paid yet");
    assert_eq!(causes(&explanation), ["checks_off", "unclaimed", "unclaimed", "verify"]);
    assert_eq!(explanation["now"]["list"], json!({ "name": "mirrors", "id": "a.org", "dropped": false }));
    assert_eq!(explanation["seen"]["supers"], json!([]));

    rig.operate("PUT", "/v1/settings", &json!({ "settings": { "checks.mode": "observe" } })).await.ok();
    settle(&mut rig, &[]).await;
    let explanation = explain(&rig, "a.org").await;
    assert_says(&explanation, &["No super checks a.org, because this network has no active check."]);
    assert_eq!(causes(&explanation)[0], "checks_off");
}

#[tokio::test]
async fn a_failed_check_counts_while_checks_are_observed_and_its_advice_names_the_owner_key() {
    let mut rig = with_checked_list().await;
    let never = explain(&rig, "c.org").await;
    assert_says(&never, &["c.org failed its check: answered 404. It has never passed a check.", "correct the list"]);
    assert_says(&explain(&rig, "a.org").await, &["a.org served in round", "Its service is in the pool."]);
    assert!(badge(&rig, "a.org").await.contains("<title>a.org; up; "));

    rig.decide(Operation::VerifyOwner { node: node("a.org"), owner: key(50).id() }).await;
    settle(&mut rig, &["c.org"]).await;
    assert_says(
        &explain(&rig, "b.org").await,
        &["It earns nothing until somebody proves ownership of it.", "To earn points,"],
    );
    for _ in 0..3 {
        settle(&mut rig, &["a.org", "b.org", "c.org"]).await;
    }
    let claimed = explain(&rig, "a.org").await;
    let object = format!("pingward object --reason TEXT --owner-key FILE --node {} --api URL", node("a.org").short());
    assert_says(
        &claimed,
        &[
            "a.org is banned",
            ", it failed its check: answered 404.",
            "It is checked, but gets neither traffic nor pay",
            "go on during its ban",
            "The ban ends after round",
            "On any machine, run `pingward check http://a.org --component FILE --policy-config '{}' --timeout ",
            &object,
        ],
    );
    assert_eq!(causes(&claimed), ["failed_check", "object"]);
    assert_eq!(
        causes(&explain(&rig, "b.org").await),
        ["failed_check", "unclaimed", "unclaimed", "verify"],
        "nobody can sign"
    );
}

#[tokio::test]
async fn a_dropped_or_banned_member_has_no_fault_and_a_dropped_one_leaves_the_health() {
    let mut rig = with_checked_list().await;
    sync(&rig, &["a.org", "c.org"]).await;
    rig.decide(Operation::Ban { node: node("c.org"), rounds: 5 }).await;
    for _ in 0..2 {
        settle(&mut rig, &["c.org"]).await;
        let dropped = explain(&rig, "b.org").await;
        assert_says(&dropped, &["b.org was dropped from its list, so it is neither checked nor paid."]);
        assert_eq!((causes(&dropped), &dropped["cause"]), (vec!["dropped"], &Value::Null));
        let banned = explain(&rig, "c.org").await;
        assert_says(&banned, &["No super checks c.org during its ban."]);
        assert_eq!(causes(&banned)[0], "operator");
    }
    assert!(badge(&rig, "b.org").await.contains("<title>b.org; dropped"));
    let health = &rig.read("/v1/followers/summary").await["health"];
    let text = "The network is healthy: 1 of 1 node is up, and 1 other has not served in the last 24 hours.";
    assert_eq!((&health["text"], &health["nodes"]), (&json!(text), &json!(2)));

    sync(&rig, &["a.org", "b.org", "c.org"]).await;
    assert_says(&explain(&rig, "b.org").await, &["b.org waits for a check, and enters the queue when this round ends"]);
}
