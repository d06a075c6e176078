//! Kills each validator, and the leader four times, while records arrive.

use std::collections::BTreeMap;

use crate::kit::records::{
    TestValidator, part, start_cluster, stop_all, submit, wait_for_value, wait_until_attached, wait_until_stored,
};

#[tokio::test(flavor = "multi_thread")]
async fn kills_under_load_lose_no_sealed_record_and_seal_none_twice() {
    let (mut cluster, mut validators) = start_cluster(3, 4).await;
    let steady = cluster.follower(1).await;
    wait_until_stored(&steady, submit(&steady, "before").await.0).await;

    let mut all = Vec::new();
    for kill in 0..8 {
        for number in 0..3 {
            all.push(submit(&steady, &format!("{kill} {number}")).await);
        }
        if kill % 2 == 0 {
            let validator = &mut validators[kill / 2];
            validator.node.take().unwrap().kill().await;
            all.push(submit(&steady, &format!("{kill} while it is dead")).await);
            validator.start().await;
            wait_until_attached(validator, 3).await;
        } else {
            let (at, _) = cluster.leading().await;
            cluster.kill(at).await;
            all.push(submit(&steady, &format!("{kill} while it is dead")).await);
            cluster.start(at).await;
        }
    }

    let mut by_sequence = BTreeMap::new();
    for (digest, sequence) in &all {
        assert_eq!(by_sequence.insert(*sequence, *digest), None, "two records have one number");
        for node in validators.iter().map(TestValidator::node).chain([&steady]) {
            assert_eq!(wait_until_stored(node, *digest).await.proof.sequence(), *sequence);
        }
    }

    // A node that has stored all batches up to the last one has every record.
    let leader = cluster.leader().await;
    let ordered = leader.read(|state| state.records.counters.sequence);
    assert_eq!(ordered, all.len() as u64 + 1);
    let store = wait_for_value(part(&steady).sync).await.stores().clone();
    assert_eq!(store.totals().unwrap().records, ordered);
    stop_all(cluster, validators, vec![steady]).await;
}
