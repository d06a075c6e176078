//! Tests the alerts of a group.

use api::status::Alert;
use supernode::SuperPart;

use super::*;

/// Waits until a super has an alert that meets a condition, whatever others a busy machine causes.
pub(super) async fn wait_for_alert(node: &Node, condition: impl Fn(&Alert) -> bool) -> Alert {
    let context = node.context();
    let alerts = &context.part::<SuperPart>().unwrap().alerts;
    let found = timeout(HANG, async {
        loop {
            if let Some(alert) = alerts.firing().into_iter().find(&condition) {
                return alert;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    found.await.unwrap_or_else(|_| panic!("the expected alert is not among {:?}", alerts.firing()))
}

/// Waits until a super has exactly these alerts, apart from those that a busy machine causes.
pub(super) async fn wait_for_alerts(node: &Node, wanted: &[&str]) {
    let context = node.context();
    let alerts = &context.part::<SuperPart>().unwrap().alerts;

    let mut codes = Vec::new();
    let expected = timeout(HANG, async {
        loop {
            codes = alerts.firing().iter().map(|alert| alert.code.clone()).collect::<Vec<_>>();
            // On a busy machine the supers are late in every round, and a policy can miss its deadline.
            let is_from_load = |code: &str| ["rounds_suspect", "super_overloaded", "policy_failing"].contains(&code);
            codes.retain(|code| !is_from_load(code) || wanted.contains(&&**code));
            if codes == wanted {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });

    if expected.await.is_err() {
        panic!("the alerts are {codes:?}, expected {wanted:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_super_causes_an_alert_until_it_is_back() {
    let mut cluster = TestCluster::of(3, 500).await;
    let (leader, _) = cluster.leading().await;
    let dead = (leader + 1) % 3;
    cluster.kill(dead).await;
    wait_for_alerts(cluster.supers[leader].node(), &["super_silent"]).await;
    cluster.start(dead).await;
    wait_for_alerts(cluster.supers[leader].node(), &[]).await;
    cluster.stop().await;
}
