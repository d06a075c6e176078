//! Tests disks that are full for some time. Nodes store records again automatically once there is free space.

use store::lossy::{Failure, LossyDisk, Power};

use super::*;

/// Waits until a node's disk rejects writes, or accepts them again.
async fn wait_for_disk_failure(node: &Node, has_failed: bool) {
    let store = wait_for_value(part(node).sync).await.stores().clone();
    let changed = timeout(HANG, async {
        while store.failure().is_some() != has_failed {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    });
    changed.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_was_full_stores_records_again_without_a_restart() {
    let cluster = TestCluster::of(1, 500).await;
    let power = Arc::new(Power::default());
    let disks = [LossyDisk::new(&power), LossyDisk::new(&power)];
    let follower_power = Arc::new(Power::default());
    let draw = &mut |_| 0;
    let follower_disk = LossyDisk::new(&follower_power);

    let mut validators = Vec::new();
    for number in 1..=4 {
        // Two of the four validators get a disk that can fail. While both disks are full, the other two are no quorum,
        // so no batch is sealed.
        let disk = disks.get(usize::from(number - 1)).map_or_else(Disk::memory, Disk::lossy);
        validators.push(TestValidator::start_on(number, &cluster, disk).await);
    }
    for validator in &validators {
        wait_until_attached(validator, 1).await;
    }

    let config =
        Config { supers: cluster.addresses(), ..Config::in_memory(Role::Follower, "full", &cluster.folder("full")) };
    let options = StartOptions {
        key: Some(NodeKey::from_seed(&[99; 32])),
        records: Some(Disk::lossy(&follower_disk)),
        ..StartOptions::default()
    };
    let full = node::start(config, options).await.unwrap();
    let follower = cluster.follower(1).await;
    wait_until_stored(&full, submit(&follower, "before").await.0).await;

    power.fail_at(1, Failure::Refusal);
    let waiting = submit(&follower, "while the disks are full").await.0;
    for validator in &validators[..2] {
        wait_for_disk_failure(validator.node(), true).await;
    }

    power.restart(&[&disks[0], &disks[1]], draw);
    for node in validators.iter().map(TestValidator::node).chain([&full, &follower]) {
        // Reads fail too until the node has opened its file again.
        wait_for_disk_failure(node, false).await;
        wait_until_stored(node, waiting).await;
    }

    // A follower whose disk is full reports the failure until it stores records again.
    follower_power.fail_at(1, Failure::Refusal);
    let missed = submit(&follower, "again").await.0;
    wait_for_disk_failure(&full, true).await;
    let status = http::get(&full, "/v1/status").await;
    assert!(status["records_failure"].as_str().unwrap().contains("the disk failed"), "{status}");
    let ready = http::get(&full, "/readyz").await;
    assert!(ready["detail"].as_str().unwrap().contains("no records are stored"), "{ready}");

    follower_power.restart(&[&follower_disk], draw);
    wait_for_disk_failure(&full, false).await;
    wait_until_stored(&full, missed).await;
    http::get(&full, "/readyz").await;
    stop_all(cluster, validators, vec![full, follower]).await;
}
