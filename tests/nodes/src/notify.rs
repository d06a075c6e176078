use std::time::Duration;

use ::notify::condition::Condition;
use ::notify::*;
use api::members::{NodeDetail, NodeView};
use follower::role::messages::explain_rejection;
use follower::role::{FollowerView, KnownSuper, RejectionInfo};
use kernel::model::members::{HelloRejection, Warning, WarningCause};
use kernel::model::rounds::Presence;
use kernel::{MemberStatus, NodeId, Points, RoundId, Standing};
use net::keys::NodeKey;
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use wire::message::FollowerStatus;

fn node() -> NodeId {
    NodeKey::from_seed(&[1; 32]).id()
}

fn sink() -> (Sink, mpsc::Receiver<Notification>) {
    let (sender, receiver) = mpsc::channel(100);
    // The tests of the crate `notify` cover the kinds about outages.
    let receive = move |one: Notification| {
        if ![Kind::Down, Kind::Up].contains(&one.kind) {
            sender.try_send(one).unwrap();
        }
    };
    (Sink::new(receive), receiver)
}

fn kinds(receiver: &mut mpsc::Receiver<Notification>) -> Vec<Kind> {
    std::iter::from_fn(|| receiver.try_recv().ok()).map(|notification| notification.kind).collect()
}

#[test]
fn a_silent_node_is_reported_once_unless_it_is_in_maintenance_or_retired() {
    let mut condition = Condition::default();
    let mut update = |name: &str, value: Value| {
        let view =
            NodeView { standing: Some(Standing::Good.into()), last_answer_ago_ms: Some(90_000), ..NodeView::default() };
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

fn unreachable() -> FollowerView {
    FollowerView { failed: Some("no route".into()), ..FollowerView::default() }
}

fn banned() -> FollowerView {
    let refusal = HelloRejection::Banned { until: RoundId(9), until_ms: 0, reason: "missed".into() };
    let refused = RejectionInfo { explanation: explain_rejection(&refusal), refusal, retry_ms: 0 };
    FollowerView { refused: Some(refused), ..FollowerView::default() }
}

fn attached(standing: Standing, warning: Option<&str>) -> FollowerView {
    let status = MemberStatus {
        node: node(),
        round: RoundId(1),
        presence: Presence::Up,
        standing,
        reason: String::new(),
        earned: Points::ZERO,
        wallet: Points::ZERO,
        until: None,
    };

    FollowerView {
        supers: vec![KnownSuper { address: "super:1".into(), key: None, attached: true }],
        status: Some(FollowerStatus {
            status,
            until_ms: None,
            warning: warning.map(|text| Warning::new(WarningCause::Ban, text.into())),
            checks: None,
            maintenance: None,
            state: None,
        }),
        ..FollowerView::default()
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_reports_each_kind() {
    let (sink, mut received) = sink();
    let (views, view) = watch::channel(unreachable());
    let _running = tokio::spawn(follower::notify::run(node(), "attic".into(), None, view, sink));
    let start = Instant::now();
    assert_eq!(received.recv().await.unwrap().text, "attic (8a88e3dd) is offline: no route");
    assert_eq!(start.elapsed().as_secs(), 60);

    for (view, kind) in [
        (attached(Standing::Good, None), Kind::Online),
        (attached(Standing::Good, Some("1 of 5 misses")), Kind::Warning),
        (attached(Standing::Good, None), Kind::Cleared),
        (attached(Standing::Warned, None), Kind::Warned),
        (attached(Standing::Suspended, None), Kind::Suspended),
        (banned(), Kind::Banned),
        // The supers are gone when the ban ends.
        (FollowerView { failed: Some("no route".into()), ..banned() }, Kind::Offline),
        (banned(), Kind::Online),
        (attached(Standing::Probation, None), Kind::Recovered),
    ] {
        views.send_replace(view);
        let next = tokio::time::timeout(Duration::from_secs(61), received.recv()).await;
        assert_eq!(next.unwrap().unwrap().kind, kind);
    }
    assert_eq!(kinds(&mut received), []);
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_restarts_repeats_nothing_and_reports_the_end_of_its_problems() {
    let folder = tempfile::tempdir().unwrap();
    let (sink, mut received) = sink();
    let mut run_for_two_minutes = async |view| {
        let file = folder.path().join("notified.json");
        let (views, view) = watch::channel(view);
        let running = tokio::spawn(follower::notify::run(node(), "attic".into(), Some(file), view, sink.clone()));
        tokio::time::sleep(Duration::from_secs(120)).await;
        drop(views);
        running.await.unwrap();
        kinds(&mut received)
    };

    assert_eq!(run_for_two_minutes(banned()).await, [Kind::Banned]);
    assert_eq!(run_for_two_minutes(banned()).await, []);
    assert_eq!(run_for_two_minutes(unreachable()).await, [Kind::Offline]);
    assert_eq!(run_for_two_minutes(unreachable()).await, []);
    assert_eq!(run_for_two_minutes(attached(Standing::Good, None)).await, [Kind::Online, Kind::Recovered]);
}
