//! A group of three keeps working through failures.

use super::*;

#[tokio::test(start_paused = true)]
async fn commands_on_any_super_reach_all() {
    let (network, nodes) = group(3).await;
    for (n, node) in (0..).zip(&nodes) {
        assert_eq!(in_time(node.group.propose(join(n))).await.unwrap(), Ok(Reply::Joined { new: true }));
    }

    let answers = in_time(nodes[2].group.propose_many((0..50).map(join).collect())).await;
    assert!(answers.iter().all(|answer| matches!(answer, Ok(Ok(Reply::Joined { .. })))), "{answers:?}");
    for node in &nodes {
        node.wait_for_members(50).await;
    }

    // The timestamp is the leader's, not that of the super that forwarded the command.
    let stamp = nodes[0].group.read(|state| state.clock.stamp_ms);
    assert!(stamp > 1_000_000_000_000, "{stamp}");
    // A heartbeat never waits behind entries.
    assert!(network.count(key(1), Lane::Heartbeats) > 0 && network.count(key(1), Lane::Appends) > 0);
}

#[tokio::test(start_paused = true)]
async fn commands_that_only_the_leader_may_propose_are_not_forwarded() {
    let (_network, nodes) = group(2).await;
    let start_term = kernel::StartTerm { term: kernel::Term(99), leader: key(1), now_ms: 1 };
    let answer =
        tokio::time::timeout(Duration::from_secs(60), nodes[1].group.propose(kernel::Command::StartTerm(start_term)));
    assert_eq!(answer.await.unwrap(), Err(GroupError::NoLeader));
    assert!(nodes[0].group.read(|state| state.group.term.0) < 99);
}

#[tokio::test(start_paused = true)]
async fn killing_the_leader_loses_no_acknowledged_command() {
    let (network, mut nodes) = group(3).await;
    for n in 0..20 {
        in_time(nodes[0].group.propose(join(n))).await.unwrap().unwrap();
    }

    let before = *nodes[0].group.leadership().borrow();
    let setup = nodes.remove(0).kill().await;
    // A command that is proposed meanwhile waits until there is a leader.
    let during = in_time(nodes[0].group.propose(join(20))).await;
    assert!(matches!(during, Ok(Ok(_)) | Err(GroupError::Unknown)), "{during:?}");

    let at = leader(&nodes).await;
    let now = *nodes[at].group.leadership().borrow();
    assert!(now.term > before.term, "{before:?} {now:?}");
    in_time(nodes[at].group.propose(join(21))).await.unwrap().unwrap();
    in_time(nodes[1 - at].group.propose(join(20))).await.unwrap().unwrap();
    for node in &nodes {
        node.wait_for_members(22).await;
    }

    // The killed leader returns as a follower, and receives the entries that it missed.
    let back = Node::start(&network, &setup, false).await;
    back.wait_for_members(22).await;
    let states: Vec<_> =
        nodes.iter().chain([&back]).map(|node| node.group.read(|state| state.members.clone())).collect();
    assert!(states.windows(2).all(|pair| pair[0] == pair[1]));
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_cut_off_commits_nothing_and_answers_no_linearizable_read() {
    let (network, nodes) = group(3).await;
    in_time(nodes[0].group.propose(join(0))).await.unwrap().unwrap();

    nodes[0].isolate();
    let lost = tokio::spawn({
        let group = nodes[0].group.clone();
        async move { group.propose(join(1)).await }
    });
    assert_eq!(in_time(nodes[0].group.linearizable()).await, Err(GroupError::NoLeader));
    // Local reads work, and return old data.
    assert_eq!(nodes[0].members(), 1);

    let rest = &nodes[1..];
    let at = leader(rest).await;
    in_time(rest[at].group.propose(join(2))).await.unwrap().unwrap();
    let unknown = in_time(lost).await.unwrap();
    assert!(matches!(unknown, Err(GroupError::Unknown | GroupError::NoLeader)), "{unknown:?}");

    network.heal();
    nodes[0].wait_for_members(2).await;
    let mut leadership = nodes[0].group.leadership();
    in_time(leadership.wait_for(|now| !now.ready && now.leader.is_some())).await.unwrap();

    // A linearizable read on a follower sees what the leader acknowledged before it.
    in_time(rest[at].group.propose(join(3))).await.unwrap().unwrap();
    in_time(nodes[0].group.linearizable()).await.unwrap();
    assert_eq!(nodes[0].members(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_read_neither_joins_an_earlier_one_nor_waits_for_its_failed_leader() {
    let (network, nodes) = group(3).await;
    let slow = &nodes[2];
    let start_read = || {
        let group = slow.group.clone();
        tokio::spawn(async move { group.linearizable().await })
    };

    network.set_delay(slow.key(), Duration::from_millis(10));
    for ms in 0..25 {
        let earlier = start_read();
        tokio::time::sleep(Duration::from_millis(ms.into())).await;
        in_time(nodes[0].group.propose(join(ms))).await.unwrap().unwrap();
        in_time(slow.group.linearizable()).await.unwrap();
        assert_eq!(slow.members(), usize::from(ms) + 1);
        earlier.await.unwrap().unwrap();
    }

    nodes[0].isolate();
    let _at_the_failed_leader = start_read();
    let at = leader(&nodes[1..]).await;
    in_time(nodes[1 + at].group.propose(join(25))).await.unwrap().unwrap();
    tokio::time::timeout(Duration::from_secs(1), slow.group.linearizable()).await.unwrap().unwrap();
    assert_eq!(slow.members(), 26);
}

#[tokio::test(start_paused = true)]
async fn requests_wait_for_a_silent_leader_only_until_the_election() {
    let (network, nodes) = group(3).await;
    let group = &nodes[1].group;
    in_time(group.propose(join(0))).await.unwrap().unwrap();

    network.set_delay(nodes[0].key(), Duration::from_secs(60));
    let elected = async {
        leader(&nodes[1..]).await;
        tokio::time::Instant::now()
    };
    let (read, written, elected) =
        tokio::join!(in_time(group.linearizable()), in_time(group.propose(join(1))), elected);

    assert!(elected.elapsed() < Duration::from_millis(500), "{:?}", elected.elapsed());
    read.unwrap();
    assert_eq!(written, Err(GroupError::Unknown), "the silent leader may have the command");
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_stops_transfers_leadership() {
    let (network, mut nodes) = group(3).await;
    in_time(nodes[0].group.propose(join(0))).await.unwrap().unwrap();

    let began = tokio::time::Instant::now();
    let setup = nodes.remove(0).stop().await;
    let at = leader(&nodes).await;
    let took = began.elapsed();
    assert!(took < Duration::from_millis(100), "no election timeout was needed: {took:?}");

    in_time(nodes[at].group.propose(join(1))).await.unwrap().unwrap();
    let back = Node::start(&network, &setup, false).await;
    back.wait_for_members(2).await;
}

#[tokio::test(start_paused = true)]
async fn a_super_that_was_away_for_long_gets_a_snapshot() {
    let network = Arc::new(TestNetwork::default());
    let short_log =
        LogRetention { snapshot_entries: 40, kept_entries: 10, purged_entries: 1, ..LogRetention::default() };
    let mut nodes = Vec::new();
    for n in 0..3 {
        nodes.push(
            Node::start_with(&network, &SuperSetup::new(n), n == 0, |options| options.log_retention = short_log).await,
        );
    }
    add_voter(&nodes[0], &nodes[1]).await;
    add_voter(&nodes[0], &nodes[2]).await;

    let setup = nodes.pop().unwrap().kill().await;
    for n in 0..100 {
        in_time(nodes[0].group.propose(join(n))).await.unwrap().unwrap();
    }

    let back = Node::start_with(&network, &setup, false, |options| options.log_retention = short_log).await;
    back.wait_for_members(100).await;
    assert!(network.count(key(2), Lane::Snapshots) > 0, "it got a snapshot");
    in_time(back.group.propose(join(100))).await.unwrap().unwrap();
    back.wait_for_members(101).await;
}
