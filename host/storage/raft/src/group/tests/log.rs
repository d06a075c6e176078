//! The log stays within its size limit.

use kernel::Command;
use openraft::async_runtime::WatchReceiver as _;

use super::*;

/// A large command. The kernel rejects it, but it is in the log.
pub(super) fn large(n: u16) -> Command {
    let Command::Join(mut join) = join(n) else { panic!("a join") };
    join.name = "n".repeat(8 << 10);
    Command::Join(join)
}

/// Waits until a log has at most `max_bytes` bytes.
async fn wait_until_small(node: &Node, max_bytes: u64) {
    let core = node.group.inner.core().unwrap();
    let mut metrics = core.raft.data_metrics();
    in_time(async {
        while core.machine.log().bytes() > max_bytes {
            metrics.changed().await.unwrap();
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_few_large_entries_do_not_fill_the_disk() {
    const MAX_BYTES: u64 = 256 << 10;
    let network = Arc::new(TestNetwork::default());
    let retention = LogRetention { max_bytes: MAX_BYTES, ..LogRetention::default() };

    let mut nodes = Vec::new();
    for n in 0..3 {
        nodes.push(
            Node::start_with(&network, &SuperSetup::new(n), n == 0, |options| options.log_retention = retention).await,
        );
    }
    add_voter(&nodes[0], &nodes[1]).await;
    add_voter(&nodes[0], &nodes[2]).await;

    let setup = nodes.pop().unwrap().kill().await;
    for n in 0..200 {
        assert!(in_time(nodes[0].group.propose(large(n))).await.unwrap().is_err());
    }
    in_time(nodes[1].group.linearizable()).await.unwrap();

    for node in &nodes {
        wait_until_small(node, MAX_BYTES).await;
        let log = node.group.inner.core().unwrap().machine.log().clone();
        assert!(log.bytes() > MAX_BYTES / 4, "{}: purging removed more than needed", log.bytes());
    }

    // A replica that needs purged entries gets a snapshot.
    let back = Node::start_with(&network, &setup, false, |options| options.log_retention = retention).await;
    in_time(nodes[0].group.propose(join(500))).await.unwrap().unwrap();
    back.wait_for_members(1).await;
    assert!(network.count(key(2), Lane::Snapshots) > 0, "it got a snapshot");
    nodes.push(back);

    for n in 200..260 {
        let _refused = in_time(nodes[0].group.propose(large(n))).await.unwrap();
    }
    let bytes = {
        wait_until_small(&nodes[0], MAX_BYTES).await;
        nodes[0].group.inner.core().unwrap().machine.log().bytes()
    };

    let setup = nodes.remove(0).kill().await;
    // The sizes that are read from the file at the next start have the same sum.
    let (_, head) = store::LogFile::open(&setup.log).unwrap();
    assert_eq!(head.sizes.iter().map(|size| u64::from(*size)).sum::<u64>(), bytes);
}

#[tokio::test(start_paused = true)]
async fn a_super_that_restarts_more_often_than_it_takes_snapshots_cleans_up() {
    let network = Arc::new(TestNetwork::default());
    let setup = SuperSetup::new(0);
    let retention = LogRetention { snapshot_entries: 100, kept_entries: 20, ..LogRetention::default() };
    for run in 0..10 {
        let node = Node::start_with(&network, &setup, true, |options| options.log_retention = retention).await;
        for n in 0..30 {
            in_time(node.group.propose(join(run * 30 + n))).await.unwrap().unwrap();
        }
        node.kill().await;
    }

    let entries = store::LogFile::open(&setup.log).unwrap().1.sizes.len();
    assert!((20..60).contains(&entries), "the log has {entries} entries");
    let stored = store::Store::open(&setup.state, 64 << 20).unwrap().load().unwrap().members.len();
    assert!(stored >= 260, "no run lasted until a checkpoint was due, and the state has {stored} members");
}
