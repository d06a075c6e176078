//! Snapshots whose transfer takes long, or fails.

use tokio::time::sleep;

use super::*;

const SHORT_LOG: LogRetention =
    LogRetention { snapshot_entries: 40, kept_entries: 10, purged_entries: 1, max_bytes: 64 << 20 };

async fn add_members(leader: &Node, numbers: std::ops::Range<u16>) {
    for n in numbers {
        in_time(leader.group.propose(join(n))).await.unwrap().unwrap();
    }
}

/// A leader with 100 members, and a learner whose snapshot is in flight. Each direction of that connection takes 10 s.
async fn slow_transfer(retention: LogRetention) -> (Arc<TestNetwork>, Node, Node) {
    let network = Arc::new(TestNetwork::default());
    *network.snapshot_delay.lock() = Duration::from_secs(10);
    let first =
        Node::start_with(&network, &SuperSetup::new(0), true, |options| options.log_retention = retention).await;
    add_members(&first, 0..100).await;

    let late = Node::start(&network, &SuperSetup::new(1), false).await;
    let replica = in_time(first.group.add(key(1), late.setup.address())).await.unwrap();
    until(|| first.group.inner.core().unwrap().network.transfers().sent_bytes(replica).is_some()).await;
    (network, first, late)
}

/// Lets simulated time pass.
async fn until(is_done: impl Fn() -> bool) {
    in_time(async {
        while !is_done() {
            sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
}

fn log_bytes(node: &Node) -> u64 {
    node.group.inner.core().unwrap().machine.log().bytes()
}

#[tokio::test(start_paused = true)]
async fn one_slow_snapshot_is_enough_although_the_log_has_moved_on() {
    let (network, first, late) = slow_transfer(SHORT_LOG).await;
    let refusal = in_time(first.group.promote(key(1))).await.unwrap_err();
    assert!(refusal.to_string().contains("is still copying the leader's state and history"), "{refusal}");
    assert!(first.group.members().unwrap()[1].copying);

    add_members(&first, 100..300).await;
    let longest = log_bytes(&first);
    late.wait_for_members(300).await;
    assert!(log_bytes(&late) > longest / 2, "the later members came as entries, not in another snapshot");
    assert_eq!(network.count(key(1), Lane::Snapshots), 1, "the slow connection was not given up");
    until(|| log_bytes(&first) < longest / 2).await;
    until(|| !first.group.members().unwrap()[1].copying).await;
}

#[tokio::test(start_paused = true)]
async fn a_slow_receiver_does_not_let_the_log_grow_without_limit() {
    const MAX_BYTES: u64 = 64 << 10;
    let (_network, first, late) = slow_transfer(LogRetention { max_bytes: MAX_BYTES, ..SHORT_LOG }).await;
    for n in 0..100 {
        in_time(first.group.propose(log::large(n))).await.unwrap().unwrap_err();
    }

    until(|| log_bytes(&first) < 4 * MAX_BYTES).await;
    assert_eq!(late.members(), 0, "the snapshot is still in flight");
}

#[tokio::test(start_paused = true)]
async fn a_broken_transfer_is_repeated() {
    let (network, first, late) = slow_transfer(SHORT_LOG).await;
    let has_failure = || first.group.members().unwrap()[1].snapshot_failure.is_some();
    *network.snapshot_delay.lock() = Duration::ZERO;
    late.isolate();
    until(has_failure).await;

    let refusal = in_time(first.group.promote(key(1))).await.unwrap_err();
    assert!(refusal.to_string().contains("has not got the leader's snapshot"), "{refusal}");
    network.heal();

    late.wait_for_members(100).await;
    until(|| !has_failure()).await;
}
