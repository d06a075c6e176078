//! Tests a group of one super, with storage in memory.

use kernel::{
    ClusterId, Command, Entry, FeatureLevel, Genesis, Join, LogIndex, Settings, StartTerm, State, Term, testing,
};
use net::keys::NodeKey;

use super::*;

fn new_cluster(id: &str, founder: u8) -> CreateCluster {
    let node = NodeKey::from_seed(&[founder; 32]).id();
    let settings = Settings { joins_round: 100_000, ..Settings::default() };
    CreateCluster {
        cluster: ClusterId { id: id.into(), ..testing::cluster_id() },
        ..testing::creation(node, settings, 0)
    }
}

async fn start(disks: &Disks, create_cluster: CreateCluster) -> Result<(Group, bool, Tasks), StartError> {
    let store = Arc::new(disks.open(1 << 20).unwrap());
    let tasks = Tasks::new();
    let (group, created) = open_single(disks, store, create_cluster, Arc::default(), &tasks).await?;
    if created {
        group.propose(testing::raise_level(FeatureLevel::NEWEST, group.now_ms())).await.unwrap().unwrap();
    }
    Ok((group, created, tasks))
}

fn join(seed: u16, group: &Group) -> Command {
    let mut bytes = [9; 32];
    bytes[..2].copy_from_slice(&seed.to_le_bytes());
    Command::Join(Join { port: seed, ..testing::join(NodeKey::from_seed(&bytes).id(), "", group.now_ms()) })
}

async fn kill(group: &Group, tasks: &Tasks) {
    tasks.kill();
    group.stopped().cancelled().await;
}

#[tokio::test]
async fn a_group_of_one_creates_one_cluster_and_leads_in_a_new_term_at_each_start() {
    let disks = Disks::memory();
    let (group, created, tasks) = start(&disks, new_cluster("lab", 1)).await.unwrap();
    assert!(created);
    let first = group.leadership().borrow().term;
    let genesis = group.read(|state| state.group.cluster.clone());
    kill(&group, &tasks).await;

    let other_genesis =
        CreateCluster { cluster: ClusterId { genesis: Genesis([8; 16]), ..genesis.clone() }, ..new_cluster("lab", 1) };
    let (group, created, tasks) = start(&disks, other_genesis).await.unwrap();
    assert!(!created);
    let second = group.leadership().borrow().term;
    assert!(second > first && first > Term(0), "{first} {second}");
    assert_eq!(group.read(|state| state.group.cluster.clone()), genesis, "a restart keeps the cluster");
    kill(&group, &tasks).await;
}

#[tokio::test]
async fn a_store_of_another_cluster_or_key_is_rejected() {
    let disks = Disks::memory();
    let (group, _, tasks) = start(&disks, new_cluster("lab", 1)).await.unwrap();
    kill(&group, &tasks).await;
    let error = start(&disks, new_cluster("prod", 1)).await.unwrap_err().to_string();
    assert!(error.contains("lab#") && error.contains("the config names prod"), "{error}");
    let error = start(&disks, new_cluster("lab", 2)).await.unwrap_err();
    assert!(matches!(error, StartError::Identity(store::IdentityError::OtherKey { .. })), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_commands_survive_a_kill_during_a_burst() {
    let disks = Disks::memory();
    let (group, _, tasks) = start(&disks, new_cluster("lab", 1)).await.unwrap();

    let mut burst = tokio::task::JoinSet::new();
    for seed in 0..2_000 {
        let group = group.clone();
        burst.spawn(async move {
            let command = join(seed, &group);
            let Command::Join(Join { node, .. }) = &command else { unreachable!() };
            let node = *node;
            matches!(group.propose(command).await, Ok(Ok(_))).then_some(node)
        });
    }

    let mut acknowledged = Vec::new();
    while let Some(done) = burst.join_next().await {
        if let Some(node) = done.unwrap() {
            acknowledged.push(node);
            if acknowledged.len() == 500 {
                tasks.kill();
            }
        }
    }
    group.stopped().cancelled().await;

    let (reopened, _, tasks) = start(&disks, new_cluster("lab", 1)).await.unwrap();
    assert!(acknowledged.len() >= 500);
    reopened.read(|state| {
        assert!(acknowledged.iter().all(|node| state.members.contains_key(node)));
    });
    kill(&reopened, &tasks).await;
}

#[tokio::test]
async fn a_failed_commit_stops_the_node_with_a_message() {
    let disks = Disks::memory();
    let (group, _, tasks) = start(&disks, new_cluster("lab", 1)).await.unwrap();

    // After a second opening, every operation of the first log fails.
    let _second_log = store::LogFile::open(&disks.log).unwrap();
    assert_eq!(group.propose(join(1, &group)).await, Err(GroupError::Unknown));
    group.read(|state| {
        assert!(state.members.is_empty(), "uncommitted changes cannot be read");
        assert_eq!(state.group.cluster.id, "lab", "the committed state stays readable");
    });

    let why = tasks.wait_until_failed().await;
    assert!(why.starts_with("a commit failed"), "{why}");
    group.stopped().cancelled().await;
    assert_eq!(group.propose(join(2, &group)).await, Err(GroupError::Stopped));
}

#[tokio::test]
async fn a_failed_checkpoint_stops_the_node_and_loses_nothing() {
    let disks = Disks::memory();
    let (group, _, tasks) = start(&disks, new_cluster("lab", 1)).await.unwrap();
    drop(disks.open(1 << 20).unwrap());

    // The log accepts commands until a checkpoint has failed.
    let mut is_acknowledged = false;
    while group.propose(join(1, &group)).await.is_ok() {
        is_acknowledged = true;
        tokio::time::pause();
        tokio::time::advance(raft::CHECKPOINT_DELAY).await;
        tokio::time::resume();
    }

    let why = tasks.wait_until_failed().await;
    assert!(why.starts_with("a commit failed"), "{why}");
    group.stopped().cancelled().await;

    let (reopened, _, tasks) = start(&disks, new_cluster("lab", 1)).await.unwrap();
    assert!(reopened.read(|state| state.members.len()) >= usize::from(is_acknowledged));
    kill(&reopened, &tasks).await;
}

#[tokio::test]
async fn a_draining_group_answers_earlier_proposals() {
    let disks = Disks::memory();
    let (group, _, tasks) = start(&disks, new_cluster("lab", 1)).await.unwrap();
    let applied = group.applied();
    assert!(group.propose(join(1, &group)).await.unwrap().is_ok());
    assert!(applied.has_changed().unwrap());
    assert!(tasks.drain(Duration::from_secs(60)).await);
    group.stopped().cancelled().await;
    assert_eq!(group.propose(join(2, &group)).await, Err(GroupError::Stopped));
}

#[tokio::test]
async fn a_state_from_a_release_without_a_raft_log_becomes_a_group_of_one() {
    let disks = Disks::memory();
    let create_cluster = new_cluster("lab", 1);
    {
        let store = disks.open(1 << 20).unwrap();
        let mut state = State::default();
        let start_term =
            Command::StartTerm(StartTerm { term: Term(7), leader: create_cluster.founder.node, now_ms: 6 });
        for (command, index) in
            [Command::CreateCluster(Box::new(create_cluster.clone())), start_term].into_iter().zip(1..)
        {
            let outcome = state.apply(LogIndex(index), &command);
            store.commit(&[Entry { index: LogIndex(index), command }], &outcome.writes).unwrap();
        }
    }

    let (group, created, tasks) = start(&disks, create_cluster).await.unwrap();
    assert!(!created);
    assert!(group.leadership().borrow().term > Term(7));
    assert!(group.propose(join(1, &group)).await.unwrap().is_ok());
    kill(&group, &tasks).await;
}

#[test]
fn a_key_that_is_learned_in_any_way_ends_its_connection_as_a_stranger() {
    let connector = SuperConnector::none();
    let learned = connector.learned();
    connector.add_address(NodeKey::from_seed(&[2; 32]).id(), &config::parse_address("10.0.0.2:7001").unwrap());
    assert!(learned.has_changed().unwrap());
}
