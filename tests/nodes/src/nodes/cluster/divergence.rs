//! Tests a group in which the state of one super is wrong.

use ::http::{Request, StatusCode};
use axum::body::Body;
use kernel::FeatureLevel;
use kernel::base::envelope::TRANSFER_TYPE;
use kernel::model::points::Wallet;
use raft::{Exclusion, GroupError};
use rest::access::AdminAuth;
use tower::ServiceExt as _;

use super::alerts::{wait_for_alert, wait_for_alerts};
use super::*;

const TOKEN: &str = "00000000000000000000000000000000000000000000000000000000000000aa";

/// Three supers that compare their states.
async fn three_supers() -> TestCluster {
    let cluster = TestCluster::of(3, 500).await;
    until(&cluster.leader().await, |state| state.settings.level == FeatureLevel::NEWEST).await;
    cluster.rounds(2).await;
    cluster
}

/// Gives a super a wallet that the others lack.
fn damage(cluster: &TestCluster, at: usize) -> Group {
    let wrong = group(cluster.supers[at].node());
    let wallet = Wallet {
        balance: kernel::Points(20_000),
        empty_since_ms: None,
        transfer: None,
        retired_ms: None,
        status: None,
        former: None,
    };
    wrong.damage_state(|state| {
        state.ledger.for_test().wallets.insert(follower_key(0).id(), wallet);
    });
    wrong
}

/// A transfer that only the wrong state accepts.
fn transfer(group: &Group) -> Command {
    let payload = json!({ "sequence": 1, "to": follower_key(1).id().to_string(), "amount": 500 });
    signed(group, TRANSFER_TYPE, payload, &[&follower_key(0)])
}

async fn get(node: &Node, route: &str) -> (StatusCode, String) {
    let router = rest::App::new(node.context(), AdminAuth::with_token(TOKEN)).router();
    let request = Request::get(route).header("authorization", format!("Bearer {TOKEN}"));
    let response = router.oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
    let status = response.status();
    let bytes = axum::body::to_bytes(response.into_body(), 64 << 20).await.unwrap();
    (status, String::from_utf8_lossy(&bytes).into_owned())
}

async fn assert_excluded(node: &Node) {
    let wrong = group(node);
    let why = timeout(HANG, wrong.wait_until_excluded()).await.unwrap();
    assert!(matches!(why, Exclusion::WrongState { .. }), "{why}");
    assert_eq!(wrong.propose(transfer(&wrong)).await, Err(GroupError::Excluded));
    for route in ["/readyz", "/v1/nodes", "/v1/cluster/backup", "/v1/cluster/backup?read=local"] {
        assert_eq!(get(node, route).await.0, StatusCode::SERVICE_UNAVAILABLE, "{route}");
    }

    // An excluded super cannot see the end of its earlier alerts, so it keeps them.
    wait_for_alert(node, |alert| alert.code == "state_diverged" && alert.summary.contains("is excluded")).await;
    for route in ["/readyz", "/v1/status"] {
        let (_, text) = get(node, route).await;
        assert!(text.contains("Replace a super"), "{route}: {text}");
    }
    assert!(!wrong.leadership().borrow().ready);
}

/// Checks that the other supers settle rounds, and name the wrong one.
async fn assert_others_continue(cluster: &TestCluster, wrong: usize) {
    for (_, right) in cluster.supers.iter().enumerate().filter(|(at, _)| *at != wrong) {
        let group = group(right.node());
        let settled = group.read(|state| state.rounds.settled.0);
        until(&group, |state| state.rounds.settled.0 >= settled + 2).await;
        let advice = format!("replace super-{}", wrong + 1);
        wait_for_alert(right.node(), |alert| alert.hint.contains(&advice)).await;
        wait_for_alerts(right.node(), &["state_diverged"]).await;
        assert_eq!(group.exclusion(), None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_super_stays_excluded_until_it_is_replaced() {
    let mut cluster = three_supers().await;
    let wrong = if cluster.leading().await.0 == 2 { 1 } else { 2 };
    damage(&cluster, wrong);
    assert_excluded(cluster.supers[wrong].node()).await;
    assert_others_continue(&cluster, wrong).await;

    cluster.kill(wrong).await;
    cluster.start(wrong).await;
    assert_excluded(cluster.supers[wrong].node()).await;

    cluster.remove(wrong).await;
    cluster.kill(wrong).await;
    cluster.supers[wrong].disks = Disks::memory();
    cluster.supers[wrong].config.supers = cluster.addresses();
    cluster.start(wrong).await;
    cluster.add(wrong).await;

    cluster.rounds(4).await;
    for node in cluster.supers() {
        wait_for_alerts(node, &[]).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rounds_resume_if_the_wrong_super_is_the_leader() {
    let cluster = three_supers().await;
    let (wrong, _) = cluster.leading().await;
    damage(&cluster, wrong);
    assert_excluded(cluster.supers[wrong].node()).await;
    assert_others_continue(&cluster, wrong).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_supers_that_differ_exclude_nobody_until_the_third_returns() {
    let mut cluster = three_supers().await;
    let (wrong, _) = cluster.leading().await;
    let away = (wrong + 1) % 3;
    let right = (wrong + 2) % 3;
    cluster.kill(away).await;
    damage(&cluster, wrong);

    let disputed = timeout(HANG, async {
        loop {
            let leader = cluster.leader().await;
            if leader.is_disputed() {
                return leader;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    let leader = disputed.await.unwrap();

    let answer = leader.propose(transfer(&leader)).await;
    assert!(!matches!(answer, Ok(Ok(_))), "the transfer was acknowledged: {answer:?}");
    for at in [wrong, right] {
        assert_eq!(group(cluster.supers[at].node()).exclusion(), None);
    }

    cluster.start(away).await;
    assert_excluded(cluster.supers[wrong].node()).await;
    assert_others_continue(&cluster, wrong).await;
    cluster.stop().await;
}
