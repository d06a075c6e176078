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

#[tokio::test(start_paused = true)]
async fn supers_on_different_continents_elect_a_leader_and_keep_it() {
    let round_trip = Duration::from_millis(400);
    assert_eq!(crate::Timing::default().heartbeat_needed_for(round_trip), None);

    let (network, mut nodes) = rig::group_with_default_timing(3).await;
    let first = nodes.remove(leader(&nodes).await);
    network.set_delay(nodes[0].key(), round_trip / 2);

    let first_term = first.group.leadership().borrow().term;
    first.group.kill().await;
    let mut leadership = nodes[0].group.leadership();
    in_time(leadership.wait_for(|now| now.term > first_term && now.leader.is_some())).await.unwrap();
    in_time(nodes[0].group.propose(join(0))).await.unwrap().unwrap();

    let term = leadership.borrow().term;
    for number in 1..20 {
        tokio::time::sleep(Duration::from_secs(1)).await;
        in_time(nodes[usize::from(number % 2_u16)].group.propose(join(number))).await.unwrap().unwrap();
    }
    assert_eq!(leadership.borrow().term, term);
}

#[tokio::test(start_paused = true)]
async fn one_slow_handshake_does_not_keep_a_super_distant() {
    let (network, nodes) = group(3).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    network.round_trips.lock().insert((nodes[0].key(), nodes[1].key()), Duration::from_millis(858));
    assert!(nodes[0].group.distant_member().is_some());

    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(nodes[0].group.distant_member(), None);
}

#[tokio::test(start_paused = true)]
async fn restarted_supers_take_a_dead_one_neither_for_reachable_nor_for_near() {
    let (network, nodes) = group(3).await;
    let mut setups = Vec::new();
    for node in nodes {
        setups.push(node.kill().await);
    }
    let dead = setups.pop().unwrap().key();
    let (first, second) =
        tokio::join!(Node::start(&network, &setups[0], false), Node::start(&network, &setups[1], false));

    let is_reachable = |node: &Node| node.group.members().unwrap().iter().find(|it| it.key == dead)?.reachable;
    for _ in 0..200 {
        assert!(is_reachable(&first) != Some(true) && is_reachable(&second) != Some(true));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!([is_reachable(&first), is_reachable(&second)], [Some(false); 2]);

    for other in [second.key(), dead] {
        assert!(!first.group.has_measured_voters());
        network.round_trips.lock().insert((first.key(), other), Duration::from_millis(1));
    }
    assert!(first.group.has_measured_voters());
}
