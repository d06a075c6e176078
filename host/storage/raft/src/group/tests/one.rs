//! A group of one.

use kernel::{CreateCluster, Entry, LogIndex, Settings, Super, Term, testing};

use super::*;

#[tokio::test(start_paused = true)]
async fn a_founder_leads_at_once_and_again_in_a_later_term_after_a_restart() {
    let network = Arc::new(TestNetwork::default());
    let node = Node::start(&network, &SuperSetup::new(0), true).await;
    let first = *node.group.leadership().borrow();
    assert!(first.ready && first.leader == Some(key(0)), "{first:?}");
    assert_eq!(node.group.read(|state| state.group.leader), Some(key(0)));
    assert_eq!(in_time(node.group.propose(join(1))).await.unwrap(), Ok(Reply::Joined { new: true }));
    assert_eq!(node.members(), 1);

    let setup = node.kill().await;
    let node = Node::start(&network, &setup, false).await;
    let again = *node.group.leadership().borrow();
    assert!(again.ready && again.term > first.term, "{first:?} {again:?}");
    assert_eq!(node.members(), 1);
    assert_eq!(node.group.replica(), Some(0));
}

#[tokio::test(start_paused = true)]
async fn many_commands_are_answered_in_their_order() {
    let network = Arc::new(TestNetwork::default());
    let node = Node::start(&network, &SuperSetup::new(0), true).await;
    let mut commands: Vec<_> = (0..100).map(join).collect();
    commands.push(join(0));

    let answers = in_time(node.group.propose_many(commands)).await;
    let new = answers.iter().filter(|answer| **answer == Ok(Ok(Reply::Joined { new: true }))).count();
    assert_eq!((new, answers.len()), (100, 101));
    assert_eq!(answers.last(), Some(&Ok(Ok(Reply::Joined { new: false }))));

    let index = in_time(node.group.linearizable()).await.unwrap();
    assert!(index >= node.group.read(|state| state.group.applied));
}

#[tokio::test(start_paused = true)]
async fn an_empty_super_that_may_not_create_a_cluster_waits_for_an_offer() {
    let network = Arc::new(TestNetwork::default());
    let node = Node::start(&network, &SuperSetup::new(3), false).await;
    assert_eq!(node.group.propose(join(1)).await, Err(GroupError::NotInGroup));
    assert_eq!(node.group.linearizable().await, Err(GroupError::NotInGroup));
    assert_eq!((node.group.replica(), node.group.members()), (None, Err(GroupError::NotInGroup)));
    let joined = tokio::time::timeout(Duration::from_secs(5), node.group.wait_until_joined()).await;
    assert!(joined.is_err(), "it was not added");
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn files_of_another_cluster_or_key_are_refused() {
    let network = Arc::new(TestNetwork::default());
    let setup = Node::start(&network, &SuperSetup::new(0), true).await.stop().await;
    let connector = || Arc::new(rig::TestConnector { me: key(0), network: Arc::clone(&network) });

    let mut other = group_options(&setup, connector(), true);
    other.create_cluster.cluster.id = "field".into();
    assert!(matches!(Group::open(other).await, Err(StartError::Identity(store::IdentityError::OtherCluster { .. }))));

    let mut other = group_options(&setup, connector(), true);
    other.key = key(1);
    let error = Group::open(other).await.unwrap_err();
    let StartError::Identity(store::IdentityError::OtherKey { found, ours }) = error else { panic!("{error}") };
    assert_eq!((found, ours), (key(0), key(1)));
}

#[tokio::test(start_paused = true)]
async fn commands_after_the_stop_are_rejected() {
    let network = Arc::new(TestNetwork::default());
    let node = Node::start(&network, &SuperSetup::new(0), true).await;
    let group = node.group.clone();
    node.stop().await;
    assert!(group.stopped().is_cancelled());
    assert_eq!(group.propose(join(1)).await, Err(GroupError::Stopped));
    assert!(!group.leadership().borrow().ready);
}

#[tokio::test(start_paused = true)]
async fn commands_that_wait_when_the_core_stops_are_all_answered() {
    let mut stopped = 0;
    // The core stops at a different moment each time; sometimes commands are waiting.
    for steps in 0..20 {
        let network = Arc::new(TestNetwork::default());
        let node = Node::start(&network, &SuperSetup::new(0), true).await;
        let group = node.group.clone();
        let proposing = tokio::spawn(async move { group.propose_many((0..50).map(join).collect()).await });
        for _ in 0..steps {
            tokio::task::yield_now().await;
        }
        node.kill().await;

        let answers = in_time(proposing).await.expect("no panic");
        assert_eq!(answers.len(), 50);
        stopped += answers.iter().filter(|answer| answer.is_err()).count();
    }

    assert!(stopped > 0, "no command was waiting when the core stopped");
}

#[tokio::test(start_paused = true)]
async fn a_state_of_a_release_without_a_log_is_continued() {
    let setup = SuperSetup::new(0);
    {
        let store = store::Store::open(&setup.state, 64 << 20).unwrap();
        let mut state = kernel::State::default();
        let founder = Super { node: key(0), name: "super-0".into(), address: setup.address() };
        let creation = CreateCluster { founder, ..testing::creation(key(0), Settings::default(), 5) };
        let commands = [testing::create(creation), testing::start_term(7, key(0), 6), join(0), join(1)];
        for (command, index) in commands.into_iter().zip(1..) {
            let outcome = state.apply(LogIndex(index), &command);
            store.commit(&[Entry { index: LogIndex(index), command }], &outcome.writes).unwrap();
        }
    }

    let network = Arc::new(TestNetwork::default());
    let node = Node::start(&network, &setup, false).await;
    let leadership = *node.group.leadership().borrow();
    assert!(leadership.ready && leadership.term > Term(7), "{leadership:?}");
    assert_eq!((node.members(), node.group.replica()), (2, Some(0)));
    in_time(node.group.propose(join(2))).await.unwrap().unwrap();

    // The group can grow like any other.
    let second = Node::start(&network, &SuperSetup::new(1), false).await;
    add_voter(&node, &second).await;
    second.wait_for_members(3).await;
}

/// Appends a membership entry to a closed log, as if it was never applied.
fn append_membership(setup: &SuperSetup, voters: Vec<Vec<u64>>, others: &[u8]) {
    let (log, head) = store::LogFile::open(&setup.log).unwrap();
    let last = head.last.unwrap();
    let replica = |n: u8| store::Replica { key: key(n), address: SuperSetup::new(n).address(), name: String::new() };
    let replicas = [(0, replica(0))].into_iter().chain(others.iter().map(|n| (u64::from(*n), replica(*n)))).collect();
    let place = store::LogPosition { term: last.term, index: last.index + 1 };
    let entry = store::LogEntry { place, payload: store::Payload::Membership(store::Membership { voters, replicas }) };
    let change = store::LogChange::Append(vec![(place.index, entry.to_bytes().unwrap())]);
    log.write(&[change], None, Some(place)).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_founder_waits_for_voters_that_only_its_log_names() {
    for voters in [vec![vec![0], vec![0, 1, 2]], vec![vec![0, 1, 2]]] {
        let network = Arc::new(TestNetwork::default());
        let setup = Node::start(&network, &SuperSetup::new(0), true).await.kill().await;
        append_membership(&setup, voters, &[1, 2]);

        let began = tokio::time::Instant::now();
        let node = Node::start(&network, &setup, true).await;
        assert!(
            began.elapsed() < Duration::from_secs(1),
            "opening the group waited for the others: {:?}",
            began.elapsed()
        );

        let mut leadership = node.group.leadership();
        let leads = tokio::time::timeout(Duration::from_secs(60), leadership.wait_for(|now| now.ready));
        assert!(leads.await.is_err(), "the other voters do not run");
        node.kill().await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_only_voter_leads_at_once_whether_learners_answer_or_not() {
    let network = Arc::new(TestNetwork::default());
    let setup = Node::start(&network, &SuperSetup::new(0), true).await.kill().await;
    append_membership(&setup, vec![vec![0]], &[1]);
    let node = Node::start(&network, &setup, false).await;
    assert!(node.group.leadership().borrow().ready, "a learner is not waited for");
    in_time(node.group.propose(join(0))).await.unwrap().unwrap();

    let setup = node.kill().await;
    let node = Node::start(&network, &setup, false).await;
    assert!(node.group.leadership().borrow().ready, "a learner that is in the state is not waited for");
}

#[tokio::test(start_paused = true)]
async fn the_cluster_time_is_current_after_a_crash_and_a_long_downtime() {
    #[derive(Debug)]
    struct StoppedClock(u64);
    impl crate::WallClock for StoppedClock {
        fn now_ms(&self) -> u64 {
            self.0
        }
    }

    let setup = SuperSetup::new(0);
    for (day, now_ms) in [(0, 1_700_000_000_000), (1, 1_700_086_400_000)] {
        let options = group_options(&setup, rig::connector(&Arc::default(), &setup), true);
        let group = rig::open_group(options, Arc::new(StoppedClock(now_ms))).await;
        assert_eq!(group.now_ms(), now_ms);

        // These commands are in the log, but in no checkpoint.
        for number in 0..3 {
            group.propose(join(3 * day + number)).await.unwrap().unwrap();
        }
        group.kill().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_few_commands_wait_for_their_checkpoint_until_its_delay_has_passed() {
    let node = Node::start(&Arc::default(), &SuperSetup::new(0), true).await;
    let store = node.group.inner.core().unwrap().machine.store();
    tokio::time::sleep(2 * crate::CHECKPOINT_DELAY).await;

    for number in 0..3 {
        node.group.propose(join(number)).await.unwrap().unwrap();
        tokio::time::sleep(crate::CHECKPOINT_DELAY / 4).await;
        assert!(store.needs_checkpoint(u64::MAX), "after command {number}");
    }

    tokio::time::sleep(crate::CHECKPOINT_DELAY / 2).await;
    assert!(!store.needs_checkpoint(u64::MAX));
}
