//! Leaders whose heartbeats arrive, but whose answers come too late.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_answered_too_late_transfers_leadership() {
    let (network, nodes) = group(3).await;
    let slow = leader(&nodes).await;
    let term = nodes[slow].group.leadership().borrow().term;
    // The round trip is longer than the lease and shorter than any election timeout. Without a transfer, the
    // others would follow this leader for ever.
    network.set_delay(nodes[slow].key(), Duration::from_millis(170));
    let other = (slow + 1) % 3;
    let mut leadership = nodes[other].group.leadership();
    let next = in_time(leadership.wait_for(|now| now.term > term && now.leader.is_some())).await.unwrap().leader;
    assert_ne!(next, Some(nodes[slow].key()));
    in_time(nodes[other].group.propose(join(7))).await.unwrap().unwrap();
    // The slow super follows, and the commands that it forwards are applied.
    in_time(nodes[slow].wait_for_members(1)).await;
    in_time(nodes[slow].group.propose(join(8))).await.unwrap().unwrap();
    let stable_term = nodes[other].group.leadership().borrow().term;
    tokio::time::sleep(Duration::from_secs(test_support::seeds(10, 60, 60))).await;
    assert_eq!(
        nodes[other].group.leadership().borrow().term,
        stable_term,
        "a leader that gets its answers in time remains leader"
    );
}
