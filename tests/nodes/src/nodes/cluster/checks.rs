//! Tests checks in a group.

use kernel::model::checks::CheckOutcome;
use wire::message::FollowerStatus;

use super::super::checks::{Mirror, check_http, follower, loopback, pool, set, status};
use super::*;

fn passes(status: &FollowerStatus) -> usize {
    status.checks.iter().flat_map(|checks| &checks.lines).filter(|line| line.outcome == CheckOutcome::Passed).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn checks_continue_with_a_new_leader_and_on_a_restarted_super() {
    let mut cluster = TestCluster::of(3, 1_000).await;
    for supernode in &mut cluster.supers {
        supernode.config.check_filter = loopback();
        supernode.node().context().part::<SuperPart>().unwrap().checks.configure(&supernode.config);
    }

    let (old, leader) = cluster.leading().await;
    swap(cluster.supers[old].node(), Slot::Check, &check_http("/")).await.unwrap();
    for (key, value) in [("round.observers", "3"), ("checks.timeout_ms", "500"), ("checks.mode", "enforce")] {
        set(&leader, key, value).await;
    }

    let mirror = Mirror::start(200).await;
    let member = follower(cluster.dir.path(), 0, cluster.addresses(), Some(&mirror)).await;
    status(&member, |status| passes(status) == 3).await;

    let (old, leader) = cluster.leading().await;
    cluster.kill(old).await;
    let settled = leader.read(|state| state.rounds.settled);
    status(&member, |status| status.status.round > settled.plus(1) && passes(status) == 2).await;

    cluster.start(old).await;
    status(&member, |status| passes(status) == 3).await;
    until(&group(cluster.supers[old].node()), |state| pool(state) == [member.context().node]).await;
    member.kill().await;
    cluster.stop().await;
}
