//! Supers whose disk was replaced by an older copy.

use std::sync::Arc;

use store::lossy::{LossyDisk, Power};
use store::{Disk, Exclusion};

use super::*;
use crate::group::Inner;
use crate::testing::cluster;

/// Disks that can be copied while they are in use.
struct CopyableDisks {
    log: Arc<LossyDisk>,
    state: Arc<LossyDisk>,
}

impl CopyableDisks {
    fn new() -> Self {
        let power = Arc::new(Power::default());
        Self { log: LossyDisk::new(&power), state: LossyDisk::new(&power) }
    }

    fn copy(&self) -> Self {
        Self { log: self.log.copy(), state: self.state.copy() }
    }

    fn setup(&self, n: u8) -> SuperSetup {
        SuperSetup { log: Disk::lossy(&self.log), state: Disk::lossy(&self.state), ..SuperSetup::new(n) }
    }
}

/// A group of three, the third on disks that can be copied.
async fn group_with_copyable_disks() -> (Arc<TestNetwork>, Vec<Node>, CopyableDisks) {
    let (network, mut nodes) = group(2).await;
    let disks = CopyableDisks::new();
    let third = Node::start(&network, &disks.setup(2), false).await;
    add_voter(&nodes[0], &third).await;
    nodes.push(third);
    in_time(nodes[0].group.propose(join(0))).await.unwrap().unwrap();
    nodes[2].wait_for_members(1).await;
    (network, nodes, disks)
}

#[tokio::test(start_paused = true)]
async fn a_super_with_an_older_copy_of_its_disk_is_excluded_and_reports_the_reason() {
    let (network, mut nodes, disks) = group_with_copyable_disks().await;
    nodes[2].group.inner.core().unwrap().machine.checkpoint().await.unwrap();
    let copy = disks.copy();
    for n in 1..5 {
        in_time(nodes[0].group.propose(join(n))).await.unwrap().unwrap();
    }
    nodes[2].wait_for_members(5).await;

    nodes.pop().unwrap().kill().await;
    let restored = Node::start(&network, &copy.setup(2), false).await;
    let why = in_time(restored.group.wait_until_excluded()).await;
    let Exclusion::Incomplete { acknowledged, last } = why else { panic!("{why:?}") };
    assert!(acknowledged > last, "{acknowledged} {last}");
    assert_eq!(in_time(restored.group.propose(join(9))).await, Err(GroupError::Excluded));
    assert_eq!(restored.members(), 1, "its state is still the restored one");

    // The others keep working, and report why the restored super is excluded.
    in_time(nodes[0].group.propose(join(5))).await.unwrap().unwrap();
    let at = leader(&nodes).await;
    in_time(async {
        while nodes[at].group.members().unwrap()[2].problem.is_none() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    })
    .await;
    let problem = nodes[at].group.members().unwrap()[2].problem.clone().unwrap();
    assert!(
        problem.contains(&format!("acknowledged entry {acknowledged} of the log and has only {last}")),
        "{problem}"
    );

    // The exclusion survives a restart.
    restored.kill().await;
    let again = Node::start(&network, &copy.setup(2), false).await;
    assert_eq!(again.group.exclusion(), Some(Exclusion::Incomplete { acknowledged, last }));
}

#[tokio::test(start_paused = true)]
async fn an_older_copy_cannot_elect_a_leader_that_lacks_acknowledged_commands() {
    let (network, mut nodes, disks) = group_with_copyable_disks().await;
    let copy = disks.copy();

    // The first super has slightly more than the copy, and is down when the next command is acknowledged.
    in_time(nodes[0].group.propose(join(1))).await.unwrap().unwrap();
    in_time(nodes[0].group.propose(join(2))).await.unwrap().unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let first = nodes.remove(0).stop().await;
    in_time(nodes[0].group.propose(join(3))).await.unwrap().unwrap();
    nodes[1].wait_for_members(4).await;

    let second = nodes.remove(0).kill().await;
    nodes.remove(0).kill().await;
    let first = Node::start(&network, &first, false).await;
    let restored = Node::start(&network, &copy.setup(2), false).await;
    in_time(restored.group.wait_until_excluded()).await;
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!(first.group.leadership().borrow().leader, None, "one of three has no majority");

    let second = Node::start(&network, &second, false).await;
    for node in [&first, &second] {
        node.wait_for_members(4).await;
    }
    in_time(first.group.propose(join(4))).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_super_whose_entries_a_majority_has_lost_is_excluded_and_keeps_them() {
    // The majority's log becomes shorter or longer than the one that it has lost.
    for later_joins in [1, 10] {
        let (network, mut nodes, disks) = group_with_copyable_disks().await;
        let lagging = nodes.remove(0).stop().await;
        in_time(nodes[0].group.propose(join(1))).await.unwrap().unwrap();
        nodes[1].wait_for_members(2).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let copy = disks.copy();

        for n in 2..6 {
            in_time(nodes[0].group.propose(join(n))).await.unwrap().unwrap();
        }
        nodes[0].wait_for_members(6).await;
        nodes.pop().unwrap().kill().await;
        let complete = nodes.remove(0).stop().await;

        // Only the super that is down knows of the loss.
        let majority =
            [Node::start(&network, &lagging, false).await, Node::start(&network, &copy.setup(2), false).await];
        if leader(&majority).await == 1 {
            promote_to_leader(&majority[1], &majority[0]).await;
        }
        for n in 0..later_joins {
            in_time(majority[0].group.propose(join(100 + n))).await.unwrap().unwrap();
        }

        let returned = Node::start(&network, &complete, false).await;
        tokio::select! {
            why = in_time(returned.group.wait_until_excluded()) => {
                assert!(matches!(why, Exclusion::Diverged { .. }), "{why:?}");
            }
            why = returned.group.wait_until_failed() => panic!("{why}"),
        }
        assert_eq!(returned.members(), 6);
    }
}

/// Retries, because a transfer needs a target that has caught up.
async fn promote_to_leader(leader: &Node, target: &Node) {
    in_time(async {
        while leader.group.transfer_leadership(Some(target.key())).await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn calls_during_an_exclusion_do_not_say_that_the_node_is_stopping() {
    let (_network, nodes) = group(3).await;
    nodes[2].isolate();

    let (group, by) = (&nodes[2].group, nodes[0].key());
    let exclude = async {
        tokio::time::sleep(Duration::from_millis(10)).await;
        group.exclude_as_replaced(by, cluster());
    };
    let (proposed, read, ()) = tokio::join!(group.propose(join(1)), Inner::linearizable(&group.inner), exclude);
    assert!(matches!(proposed, Err(GroupError::Excluded | GroupError::Unknown)), "{proposed:?}");
    assert_eq!(read, Err(GroupError::Excluded));
}

#[tokio::test(start_paused = true)]
async fn a_crash_is_not_mistaken_for_an_older_copy() {
    let (network, mut nodes) = group(3).await;
    let mut members = 0;
    for attempt in 0..12 {
        let at = leader(&nodes).await;
        for _ in 0..3 {
            in_time(nodes[at].group.propose(join(members))).await.unwrap().unwrap();
            members += 1;
        }

        // This is sometimes the leader, whose last entries the others may truncate.
        let setup = nodes.remove((at + attempt) % 3).kill().await;
        if attempt % 4 == 3 {
            let setups = [nodes.remove(0).kill().await, nodes.remove(0).kill().await];
            for setup in setups {
                nodes.push(Node::start(&network, &setup, false).await);
            }
        }
        nodes.push(Node::start(&network, &setup, false).await);

        for node in &nodes {
            node.wait_for_members(usize::from(members)).await;
            assert_eq!(node.group.exclusion(), None, "attempt {attempt}");
        }
    }
}
