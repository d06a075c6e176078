use std::sync::Arc;
use std::time::Duration;

use api::events::{EventKind, Events};
use api::notify::condition::{Condition, is_new_warning};
use api::notify::*;
use api::view::{Alert, MoveView, NodeDetail, NodeView, RoundSummary};
use follower::role::messages::explain_rejection;
use follower::role::{FollowerView, RejectionInfo};
use kernel::base::id::NodeId;
use kernel::members::HelloRejection;
use net::keys::NodeKey;
use serde_json::{Value, json};
use supernode::notify::Reporter;
use tokio::sync::{mpsc, watch};

fn node() -> NodeId {
    NodeKey::from_seed(&[1; 32]).id()
}

fn sink() -> (Sink, mpsc::Receiver<Notification>) {
    let (sender, receiver) = mpsc::channel(100);
    (Arc::new(move |notification| sender.try_send(notification).unwrap()), receiver)
}

fn kinds(receiver: &mut mpsc::Receiver<Notification>) -> Vec<Kind> {
    std::iter::from_fn(|| receiver.try_recv().ok()).map(|notification| notification.kind).collect()
}

#[test]
fn only_the_leader_reports_events_and_a_series_of_suspect_rounds_is_one_alert() {
    let events = Events::new(1);
    events.publish(
        EventKind::Standing,
        5,
        MoveView { node: node().to_string(), to: "banned".into(), ..MoveView::default() },
    );
    events.publish(EventKind::Suspect, 6, json!({}));
    events.publish(EventKind::Round, 7, RoundSummary { suspect: true, ..RoundSummary::default() });
    events.publish(EventKind::Suspect, 8, json!({}));
    events.publish(EventKind::Round, 9, RoundSummary::default());
    let (sink, mut received) = sink();
    for leads in [false, true, false] {
        let mut reporter = Reporter::new("super".into(), Arc::clone(&sink));
        events.stored().iter().for_each(|event| reporter.report_event(event, leads));
    }
    assert_eq!(kinds(&mut received), [Kind::Banned, Kind::Alert, Kind::Resolved]);
}

#[test]
fn a_lost_majority_is_reported_without_a_leader() {
    let (sink, mut received) = sink();
    let mut reporter = Reporter::new("super".into(), sink);
    let mut report = |codes: &[&'static str], leads| {
        reporter.report_alerts(codes.iter().map(|code| Alert::new(code, "", "")).collect(), leads);
        kinds(&mut received)
    };
    assert_eq!(report(&["super_silent"], false), []);
    assert_eq!(report(&["super_silent", "no_majority"], false), [Kind::Alert]);
    assert_eq!(report(&["super_silent"], true), [Kind::Resolved, Kind::Alert]);
    assert_eq!(report(&["super_silent"], true), []);
}

#[test]
fn a_silent_node_is_reported_once_unless_it_is_in_maintenance_or_retired() {
    let mut condition = Condition::default();
    let mut update = |name: &str, value: Value| {
        let view = NodeView { standing: Some("good".into()), last_answer_ago_ms: Some(90_000), ..NodeView::default() };
        let mut detail = json!(NodeDetail { node: view, ..NodeDetail::default() });
        detail[name] = value;
        let next = condition.updated(&serde_json::from_value(detail).unwrap(), Duration::from_secs(60)).unwrap();
        let changes = next.changes_since(&condition, Subject { node: node(), name: None, time_ms: 1 });
        condition = next;
        changes.iter().map(|notification| notification.kind).collect::<Vec<_>>()
    };
    assert_eq!(update("last_answer_ago_ms", json!(59_000)), []);
    assert_eq!(update("maintenance", json!({ "start_ms": 0, "end_ms": 9, "status": "active" })), []);
    assert_eq!(update("maintenance", Value::Null), [Kind::Offline]);
    assert_eq!(update("last_answer_ago_ms", json!(120_000)), []);
    assert_eq!(update("standing", json!("banned")), [Kind::Banned]);
    assert_eq!(update("presence", json!("up")), [Kind::Online, Kind::Recovered]);
    assert_eq!(update("retired", json!(true)), [Kind::Retired]);
    assert_eq!(update("retired", json!(true)), []);
}

#[test]
fn a_countdown_is_one_warning() {
    let first = "1 miss; if it stays away it is banned in about 1 min 10 s";
    assert!(is_new_warning(first, None));
    assert!(!is_new_warning("3 misses; if it stays away it is banned in about 500 ms", Some(first)));
    assert!(is_new_warning(&format!("update the node; {first}"), Some("update the node")));
}

#[tokio::test(start_paused = true)]
async fn a_follower_reports_that_it_has_no_super_and_that_it_is_banned() {
    let (sink, mut received) = sink();
    let (views, view) = watch::channel(FollowerView { failed: Some("no route".into()), ..FollowerView::default() });
    let running = tokio::spawn(follower::notify::run(node(), "attic".into(), view, sink));
    assert_eq!(received.recv().await.unwrap().text, "attic (8a88e3dd) is offline: no route");
    let refusal = HelloRejection::Banned { until: kernel::base::id::RoundId(9), until_ms: 0, reason: "missed".into() };
    let refused = RejectionInfo { explanation: explain_rejection(&refusal, ""), refusal, retry_ms: 0 };
    views.send_modify(|view| view.refused = Some(refused));
    drop(views);
    running.await.unwrap();
    assert_eq!(kinds(&mut received), [Kind::Online, Kind::Banned]);
}
