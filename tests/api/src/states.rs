//! Puts a node into each state, and compares all the places that show it.

use ::notify::reading::Reading;
use api::members::{NodeDetail, NodeState, StateView};
use api::payload::{MaintenancePayload, RetirementPayload};
use axum::body::Body;
use axum::http::Request;
use commands::members::nodes::{node_text, nodes_text};
use commands::status::status_text;
use follower::role::messages::explain_rejection;
use follower::role::{FollowerView, KnownSuper, RejectionInfo};
use kernel::model::checks::{CheckOutcome, Verdict};
use kernel::observe::rounds::guard;
use kernel::{Command, Leave, NodeId, Operation, ProtocolVersion, ReportOutdated};
use serde_json::{Value, from_value, json};
use wire::convert::{read_super_message, write_super_message};
use wire::message::{FollowerStatus, ToFollower};

use super::checks::NOT_FOUND;
use super::listed_texts as listed;
use super::rig::{Rig, RigOptions, ask, column, follower, key};

/// The source of the console's table of tones.
const CONSOLE: &str = include_str!("../../../host/runtime/rest/assets/console/lib/states.js");

/// A cluster with a node in this state, the node, and the beginning of its cause.
async fn put_into(state: NodeState) -> (Rig, NodeId, &'static str) {
    let (mut rig, node) = match state {
        NodeState::Suspended | NodeState::Dropped => (listed::with_checked_list().await, listed::node("a.org")),
        NodeState::Doubtful | NodeState::Maintenance => (Rig::new().await.with_followers(12).await, key(1).id()),
        _ => (Rig::with_services("enforce", RigOptions::default()).await, key(1).id()),
    };
    let now_ms = rig.group.now_ms();
    let cause = match state {
        NodeState::Up => "",
        NodeState::NoTraffic => {
            for _ in 0..2 {
                rig.settle_checks(&[(1, NOT_FOUND)]).await;
                rig.settle_checks(&[]).await;
            }
            "has failed repeatedly"
        }
        NodeState::Suspended => {
            rig.ban_policy = "strikes:0,0,9";
            listed::settle(&mut rig, &[]).await;
            "works, but was suspended"
        }
        NodeState::Down => {
            rig.settle_checks(&[(1, NOT_FOUND)]).await;
            "failed its check: answered 404"
        }
        NodeState::Doubtful => {
            rig.settle(&[]).await;
            let (down, now_ms) = (Vec::from_iter(1..=9), rig.group.now_ms());
            rig.settle_with(&down, now_ms, |report, state| report.guard_result = guard::evaluate(report, state)).await;
            "was not connected"
        }
        NodeState::Maintenance => {
            rig.settle(&[]).await;
            let window = json!({ "sequence": 1, "start_ms": now_ms + 300_000, "duration_ms": 600_000 });
            rig.send::<MaintenancePayload>(&[1], window).await.ok();
            rig.settle_at(&[1], now_ms + 330_000).await;
            "is in maintenance"
        }
        NodeState::Absent => {
            rig.propose(Command::Leave(Leave { node, now_ms })).await;
            settle_twice(&mut rig).await;
            "was stopped"
        }
        NodeState::Banned => {
            rig.decide(Operation::Ban { node, rounds: 100 }).await;
            settle_twice(&mut rig).await;
            "was banned by an operator: test"
        }
        NodeState::Outdated => {
            let version = ProtocolVersion { major: 99, minor: 0 };
            rig.propose(Command::ReportOutdated(ReportOutdated { node, version, now_ms })).await;
            settle_twice(&mut rig).await;
            "runs a release"
        }
        NodeState::Retired => {
            rig.send::<RetirementPayload>(&[1], json!({ "sequence": 1 })).await.ok();
            "was retired by its owner"
        }
        NodeState::Expelled => {
            rig.decide(Operation::Expel(node)).await;
            "was expelled by an operator: test"
        }
        NodeState::Dropped => {
            listed::sync(&rig, &["b.org", "c.org"]).await;
            "was dropped from its list"
        }
        NodeState::Unknown => {
            rig.settle_checks(&[(1, Verdict { outcome: CheckOutcome::Unknown, ..NOT_FOUND })]).await;
            "could not be checked"
        }
    };
    (rig, node, cause)
}

/// A member leaves the queue with the first round, and misses the second.
async fn settle_twice(rig: &mut Rig) {
    for _ in 0..2 {
        rig.settle_checks(&[]).await;
    }
}

fn state_in(json: &Value) -> StateView {
    from_value(json.clone()).unwrap()
}

fn state_among(rows: &Value, node: NodeId) -> Option<StateView> {
    rows.as_array().unwrap().iter().find(|row| row["node"] == node.to_string()).map(state_in)
}

/// The value of a row in the terminal.
fn row<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix("  ")?.trim()))
}

/// What a follower knows after its super's message; `None` if the super sends it none.
fn follower_view(rig: &Rig, node: NodeId) -> Option<FollowerView> {
    let checked = rig.part.checks.latest();
    let report = rig.group.read(|state| views::state_report(&node, checked.as_deref(), state)).unwrap();
    let mut view = FollowerView::default();
    match rig.group.read(|state| state.follower_status(&node)) {
        Ok(status) => {
            let sent = write_super_message(ToFollower::Status(FollowerStatus { state: Some(report.into()), ..status }));
            let Ok(ToFollower::Status(received)) = read_super_message(sent, node) else { panic!("no status") };
            view.status = Some(received);
            view.supers.push(KnownSuper { address: "a:1".into(), key: None, attached: true });
        }
        Err(refusal) => {
            let refusal = refusal?;
            view.refused = Some(RejectionInfo { explanation: explain_rejection(&refusal), refusal, retry_ms: 0 });
            assert_eq!(view.state().state, StateView::from(&report).state, "the refusal alone gives the word");
            view.asked_state = StateView::from(&report);
        }
    }
    Some(view)
}

#[tokio::test]
async fn all_places_show_the_same_state() {
    let tones = CONSOLE.split_once("const STATE_TONES = {").unwrap().1.split_once("};").unwrap().0;
    for state in NodeState::ALL {
        let (rig, node, cause) = Box::pin(put_into(state)).await;
        let (word, code) = (state.name(), state.code());
        let json = rig.read(&format!("/v1/nodes/{node}")).await;
        assert_eq!(json["state"], code);
        let detail: NodeDetail = from_value(json).unwrap();
        let view = &detail.node.state;
        assert!(view.state_cause.as_deref().unwrap_or_default().starts_with(cause), "{view:?}");
        assert_eq!(view.state_cause.is_none(), state == NodeState::Up, "{view:?}");
        assert!(view.state_since_ms.is_some(), "{view:?}");

        let list = rig.read(&format!("/v1/nodes?state={code}")).await["nodes"].take();
        assert_eq!(state_among(&list, node).as_ref(), Some(view), "the list");
        assert_eq!(&state_in(&rig.read(&format!("/v1/nodes/{node}/explain")).await["now"]), view, "explain");
        let has_outage = matches!(state.counts_as(), NodeState::Down | NodeState::Doubtful | NodeState::Maintenance);
        assert_eq!(detail.outage.is_some(), has_outage, "{word}");
        let page = rig.read("/v1/page/nodes").await;
        assert_eq!(state_among(&page["not_up"], node).as_ref(), has_outage.then_some(view), "the first page");
        for (filter, is_selected) in [("not_up", has_outage), ("down", state == NodeState::Down)] {
            let selected = rig.read(&format!("/v1/nodes?state={filter}")).await;
            assert_eq!(state_among(&selected["nodes"], node).is_some(), is_selected, "{word} among {filter}");
        }
        let badge = rig.get(&format!("/v1/nodes/{node}/badge.svg")).await.text;
        assert!(badge.contains(&format!(">{word}</text>")), "{word}: {badge}");
        assert!(tones.contains(&format!(" {code}: ")), "the console has no tone for `{word}`");

        let of_super = rig.group.read(|cluster| Reading::of_member(&node, &cluster.members[&node], cluster));
        for reading in [of_super, Reading::of_detail(node, &detail)] {
            assert_eq!(json!(reading)["state"], code, "notifications");
        }

        let count = list.as_array().unwrap().len();
        let summary = rig.read("/v1/followers/summary").await;
        assert!(summary["states"][&code] == count && summary["text"].as_str().unwrap().contains(word), "{summary}");
        let series = format!("pingward_nodes{{state=\"{code}\",counts_as=\"{}\"}} {count}\n", state.counts_as());
        assert!(rig.get("/metrics").await.text.contains(&series), "{series}");

        let table = nodes_text(std::slice::from_ref(&detail.node));
        assert!(table.contains(&format!("  {word}  ")) && table.contains(cause), "{table}");
        let text = node_text(&detail, None);
        assert_eq!(row(&text, "state"), Some(word));
        assert!(text.contains(cause) && row(&text, "since").is_some(), "{text}");

        let Some(own) = follower_view(&rig, node) else {
            assert_eq!(state, NodeState::Absent, "only a node that stays away gets no message");
            continue;
        };
        let status = ask(&follower(own), Request::get("/v1/status").body(Body::empty()).unwrap()).await.json();
        assert_eq!(&state_in(&status), view, "the follower");
        assert_eq!(row(&status_text(&from_value(status).unwrap()), "state"), Some(word));
    }
}

#[tokio::test]
async fn a_follower_does_not_show_the_state_from_before_a_lost_connection() {
    let (rig, node, _) = Box::pin(put_into(NodeState::Up)).await;
    let up = follower_view(&rig, node).unwrap();
    for view in [FollowerView { supers: Vec::new(), ..up.clone() }, FollowerView { is_status_old: true, ..up }] {
        assert_eq!(view.state().state, Some(NodeState::Unknown));
    }
}

#[tokio::test]
async fn neither_a_restart_nor_a_ban_hides_a_failure() {
    let (mut rig, _, cause) = Box::pin(put_into(NodeState::Down)).await;
    rig.part.checks.set_latest(None);
    let down = rig.read("/v1/nodes/follower-1").await;
    assert_eq!(json!([down["state_cause"], down["outage_confirmed"]]), json!([cause, false]));
    assert_eq!(down["state_since_ms"], down["outage"]["from_ms"]);

    for _ in 0..3 {
        rig.settle_checks(&[(1, NOT_FOUND)]).await;
    }
    let banned = rig.read("/v1/nodes/follower-1").await;
    assert_eq!(
        json!([banned["state"], banned["state_cause"], banned["outage_confirmed"]]),
        json!(["banned", cause, true])
    );
    assert_eq!(banned["state_since_ms"], rig.read("/v1/bans").await["bans"][0]["time_ms"]);
    for (path, field) in [("/v1/rounds?limit=4", "rounds"), ("/v1/rounds/series?limit=4", "buckets")] {
        assert_eq!(column(&column(&rig.read(path).await[field], "nodes"), "down"), json!([1, 1, 1, 1]), "{path}");
    }
    assert!(rig.get("/metrics").await.text.contains("pingward_network_health{state=\"degraded\"} 1\n"));
}

#[tokio::test]
async fn a_node_with_an_open_outage_never_reads_unknown() {
    let (mut rig, node, cause) = Box::pin(put_into(NodeState::Down)).await;
    let is_down = async |rig: &Rig, moment: &str| {
        let detail = rig.read(&format!("/v1/nodes/{node}")).await;
        assert_eq!(json!([detail["state"], detail["condition"]]), json!(["down", "down"]), "{moment}");
        assert!(detail["state_cause"].as_str().unwrap().starts_with(cause), "{moment}: {detail}");
        assert!(state_among(&rig.read("/v1/nodes?state=not_up").await["nodes"], node).is_some(), "{moment}");
        assert!(state_among(&rig.read("/v1/page/nodes").await["not_up"], node).is_some(), "{moment}");

        let metrics = rig.get("/metrics").await.text;
        assert!(metrics.contains("pingward_network_health{state=\"degraded\"} 1\n"), "{moment}");
        assert!(metrics.contains("pingward_nodes{state=\"down\",counts_as=\"down\"} 1\n"), "{moment}");
    };

    rig.settle_checks(&[(1, Verdict { outcome: CheckOutcome::Unknown, ..NOT_FOUND })]).await;
    is_down(&rig, "after a void check").await;

    rig.decide(Operation::Ban { node, rounds: 2 }).await;
    for _ in 0..2 {
        rig.settle_checks(&[(1, NOT_FOUND)]).await;
    }
    rig.join(1, None).await.unwrap();
    is_down(&rig, "when it returns from its ban").await;
    rig.settle_checks(&[]).await;
    is_down(&rig, "before its first round").await;

    rig.settle_checks(&[]).await;
    assert_eq!(rig.read(&format!("/v1/nodes/{node}")).await["condition"], "up");
}

#[tokio::test]
async fn a_row_that_never_passed_counts_as_down_and_has_its_url() {
    let rig = listed::with_checked_list().await;
    assert_eq!(rig.read("/v1/followers/summary").await["text"], "2 of 3 up, 1 down");
    let round = rig.read("/v1/rounds?limit=1").await["rounds"][0].take();
    assert_eq!(json!([round["nodes"]["down"], round["down"], round["unknown"]]), json!([1, 0, 1]));
    let nodes = rig.read("/v1/nodes?state=down").await["nodes"].take();
    assert_eq!(column(&nodes, "name"), json!(["c.org"]));
    assert!(nodes[0]["url"].as_str().unwrap().starts_with("http://c.org"), "{nodes}");
    assert_eq!(rig.get("/v1/nodes?state=good").await.code(), "bad_query");
}
