//! Disks that stop answering or fail.

use store::Disk;
use store::lossy::{LossyDisk, Power};

use super::*;
use crate::BlockingMode;

/// Writes run on threads of their own, because a write that waits for the disk blocks its thread.
#[tokio::test]
async fn a_leader_whose_disk_does_not_answer_steps_down() {
    steady_time::start();
    let network = Arc::new(TestNetwork::default());
    let power = Arc::new(Power::default());
    let setup = SuperSetup {
        log: Disk::lossy(&LossyDisk::new(&power)),
        state: Disk::lossy(&LossyDisk::new(&power)),
        ..SuperSetup::new(0)
    };

    let on_threads = |options: &mut crate::GroupOptions| options.blocking = BlockingMode::OnThreads;
    let first = Node::start_with(&network, &setup, true, on_threads).await;
    let mut others = Vec::new();
    for n in [1, 2] {
        let node = Node::start_with(&network, &SuperSetup::new(n), false, on_threads).await;
        add_voter(&first, &node).await;
        others.push(node);
    }

    let mut leadership = first.group.leadership();
    in_time(leadership.wait_for(|now| now.ready)).await.unwrap();
    power.freeze();
    let proposing = tokio::spawn({
        let group = first.group.clone();
        async move { group.propose(join(0)).await }
    });

    let at = leader(&others).await;
    in_time(others[at].group.propose(join(1))).await.unwrap().unwrap();
    in_time(leadership.wait_for(|now| now.leader.is_none())).await.unwrap();

    power.thaw();
    in_time(leadership.wait_for(|now| now.leader == Some(others[at].key()))).await.unwrap();
    let _unknown = proposing.await.unwrap();
    for node in others.iter().chain([&first]) {
        node.wait_for_members(2).await;
    }
}

#[tokio::test]
async fn commands_and_heartbeats_continue_while_a_checkpoint_waits_for_the_disk() {
    steady_time::start();
    let network = Arc::new(TestNetwork::default());
    let power = Arc::new(Power::default());
    let setup = SuperSetup { state: Disk::lossy(&LossyDisk::new(&power)), ..SuperSetup::new(0) };
    let options = |options: &mut crate::GroupOptions| {
        options.blocking = BlockingMode::OnThreads;
        options.timing = crate::Timing::from_heartbeat(Duration::from_millis(200));
    };

    let first = Node::start_with(&network, &setup, true, options).await;
    let second = Node::start_with(&network, &SuperSetup::new(1), false, options).await;
    add_voter(&first, &second).await;

    power.freeze();
    in_time(first.group.propose(join(0))).await.unwrap().unwrap();
    let machine = &first.group.inner.core().unwrap().machine;
    let checkpoint = tokio::spawn({
        let machine = machine.clone();
        async move { machine.checkpoint().await }
    });

    // A linearizable read needs a heartbeat that both supers take part in.
    while machine.writes().1 == 0 {
        in_time(second.group.linearizable()).await.unwrap();
    }
    let answer = first.group.propose(join(1)).await;
    let read = second.group.linearizable().await;
    power.thaw();

    assert!(matches!((&answer, &read), (Ok(Ok(_)), Ok(_))), "{answer:?}, {read:?}");
    second.wait_for_members(2).await;
    in_time(checkpoint).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_command_that_the_leader_cannot_store_has_an_unknown_outcome() {
    let (_network, nodes) = group(3).await;
    // After a second opening, every operation of the first log fails.
    let _second_log = store::LogFile::open(&nodes[0].setup.log).unwrap();
    let answers = in_time(nodes[0].group.propose_many((0..3).map(join).collect())).await;
    assert_eq!(answers.len(), 3);
    // The other two supers are a majority, so they can commit the commands without the leader's disk.
    assert!(answers.iter().all(|answer| matches!(answer, Ok(Ok(_)) | Err(GroupError::Unknown))), "{answers:?}");
}

#[tokio::test(start_paused = true)]
async fn a_super_that_cannot_store_a_snapshot_fails() {
    let network = Arc::new(TestNetwork::default());
    let short_log =
        LogRetention { snapshot_entries: 40, kept_entries: 10, purged_entries: 1, ..LogRetention::default() };
    let first =
        Node::start_with(&network, &SuperSetup::new(0), true, |options| options.log_retention = short_log).await;
    for n in 0..300 {
        in_time(first.group.propose(join(n))).await.unwrap().unwrap();
    }

    let folder = tempfile::tempdir().unwrap();
    let missing = store::SpoolLocation::folder(folder.path().join("missing"));
    let late = Node::start_with(&network, &SuperSetup::new(1), false, |options| options.spool_location = missing).await;
    in_time(first.group.add(key(1), late.setup.address())).await.unwrap();
    let why = in_time(late.group.wait_until_failed()).await.to_string();
    assert!(why.starts_with("the leader's snapshot cannot be written: No such file"), "{why}");
}
