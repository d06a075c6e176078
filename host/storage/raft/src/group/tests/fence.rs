//! The raise of an old feature level, and the supers of old releases.

use kernel::{Entry, FeatureLevel, LogIndex, State, testing};
use store::Store;

use super::*;
use crate::fence::NEW_RELEASE;

const UNNAMED: FeatureLevel = FeatureLevel(0);
const BELOW_LIVE: FeatureLevel = FeatureLevel(FeatureLevel::OLDEST_LIVE.0 - 1);

/// The disks of a single super, with a cluster at this level.
fn stored_at(level: FeatureLevel) -> SuperSetup {
    let setup = SuperSetup::new(0);
    let options = group_options(&setup, rig::connector(&Arc::default(), &setup), true);
    let commands = [testing::create(options.create_cluster), testing::raise_level(level, 0), join(1)];

    let mut state = State::default();
    for (command, index) in commands.into_iter().zip((1..).map(LogIndex)) {
        let outcome = state.apply(index, &command);
        Store::commit(&options.store, &[Entry { index, command }], &outcome.writes).unwrap();
    }
    setup
}

fn level(node: &Node) -> FeatureLevel {
    node.group.read(|state| state.settings.level)
}

/// Whether a replica refuses a known super that names no level, and sends its own messages past old releases.
async fn is_fenced(network: &Arc<TestNetwork>, node: &Node) -> bool {
    let route = rig::route(7, node.group.replica().unwrap(), UNNAMED);
    let refusal = rig::request_vote(network, 7, node, route).await.err().map(|status| status.message().to_owned());

    let own = node.group.inner.core().unwrap().route(7);
    assert_eq!(refusal.as_deref(), (own.to != 7).then_some(NEW_RELEASE));
    refusal.is_some()
}

#[tokio::test(start_paused = true)]
async fn a_leader_raises_a_new_or_an_old_cluster_before_it_is_ready() {
    for setup in [SuperSetup::new(0), stored_at(FeatureLevel(0)), stored_at(BELOW_LIVE)] {
        let options = group_options(&setup, rig::connector(&Arc::default(), &setup), true);
        let group = in_time(Group::open(options)).await.unwrap();
        assert!(group.leadership().borrow().ready);
        assert_eq!(group.read(|state| state.settings.level), FeatureLevel::OLDEST_LIVE);
    }
}

#[tokio::test(start_paused = true)]
async fn the_fence_outlasts_the_raise_and_a_restart_and_reaches_a_new_super() {
    let network = Arc::<TestNetwork>::default();
    let first = Node::start(&network, &stored_at(BELOW_LIVE), true).await;
    let first = Node::start(&network, &first.kill().await, true).await;
    assert_eq!(level(&first), FeatureLevel::OLDEST_LIVE);
    assert!(is_fenced(&network, &first).await);

    let second = Node::start(&network, &SuperSetup::new(1), false).await;
    add_voter(&first, &second).await;
    second.wait_for_members(1).await;
    let second = Node::start(&network, &second.stop().await, false).await;
    assert_eq!(level(&second), FeatureLevel::OLDEST_LIVE);
    assert!(is_fenced(&network, &second).await);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_of_the_previous_release_refuses_no_super_until_its_level_rises() {
    let network = Arc::<TestNetwork>::default();
    let first = Node::start(&network, &stored_at(FeatureLevel::OLDEST_LIVE), true).await;
    let second = Node::start(&network, &SuperSetup::new(1), false).await;
    add_voter(&first, &second).await;
    assert_eq!(level(&first), FeatureLevel::OLDEST_LIVE);
    assert!(!is_fenced(&network, &second).await, "it was empty, and has passed through the old levels");
    assert!(!is_fenced(&network, &first).await);

    let nodes = [first, second];
    let raise = testing::raise_level(FeatureLevel::NEWEST, nodes[0].group.now_ms());
    let leading = &nodes[leader(&nodes).await];
    in_time(leading.group.propose(raise)).await.unwrap().unwrap();
    in_time(leading.group.linearizable()).await.unwrap();
    assert!(is_fenced(&network, leading).await);
}

#[tokio::test(start_paused = true)]
async fn a_replica_below_the_oldest_live_level_names_no_leader_and_makes_no_change() {
    let network = Arc::<TestNetwork>::default();
    let first = Node::start(&network, &SuperSetup::new(0), true).await;
    let second = Node::start(&network, &SuperSetup::new(1), false).await;
    add_voter(&first, &second).await;

    let core = second.group.inner.core().unwrap();
    core.machine.damage_state(|state| state.settings.for_test().level = BELOW_LIVE);
    core.introducer.fence.forget_level();
    assert!(matches!(in_time(second.group.propose(join(1))).await, Err(GroupError::NoLeader)));
    assert_eq!((second.group.leadership().borrow().leader, first.members()), (None, 0));
}

#[test]
fn the_refusal_of_an_old_release_is_recognised() {
    let refusal = |to| tonic::Status::failed_precondition(format!("this is replica 2, not {to}"));
    assert!(crate::fence::is_from_old_release(&refusal(u64::MAX)));
    assert!(!crate::fence::is_from_old_release(&refusal(3)));
}
