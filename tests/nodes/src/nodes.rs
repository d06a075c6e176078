//! Tests whole nodes in one process, with streams over loopback, real policies, and storage in memory.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use api::events::EventKind;
use config::{Component, Config, ConfigProblem, PeerAddress, PolicySource, Role, SourceLocation};
use follower::FollowerPart;
use kernel::base::envelope::CLAIM_TYPE;
use kernel::model::policies::Slot;
use kernel::testing::PolicyUpload;
use kernel::{AuthMethod, ClusterEvent, Command, Digest, NodeId, Operation, Reply, RoundId, Settings, State};
use local::tasks::infallible;
use net::addresses::is_own_address;
use net::keys::NodeKey;
use net::network_faults::NetworkFaults;
use node::StartOptions;
use rest::bus::{Audience, Start, Update};
use serde_json::{Value, json};
use server::Node;
use supernode::SuperPart;
use supernode::group::{Disks, Group};
use supernode::policy_manager::{PolicyError, ProposalResult, ReloadResult, Scheduled};
use tempfile::TempDir;
use test_support::strikes::assert_no_strike;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::kit::cluster::TestCluster;
use super::kit::requests::{decide, propose, repeat};
use super::kit::{HANG, end, follower_key, group, rounds_of, sign, signed, start_super, until};

mod approvals;
mod checks;
mod cluster;
mod config_file;
mod http;
mod keys;
mod large_messages;
mod own_follower;
mod policies;
mod records;
mod statements;

async fn reload_config(node: &Node, config: &Config) -> Result<ReloadResult, PolicyError> {
    repeat(async || node.context().part::<SuperPart>().unwrap().apply_config(config).await).await
}

async fn swap(node: &Node, slot: Slot, source: &PolicySource) -> Result<ProposalResult, PolicyError> {
    repeat(async || node.context().part::<SuperPart>().unwrap().policies.swap(slot, source, AuthMethod::Console).await)
        .await
}

async fn operate(node: &Node, operation: Operation) -> Reply {
    decide(&group(node), operation).await.unwrap()
}

/// One super's disk and settings, which outlive its node, and a folder for the nodes' files.
struct Lab {
    dir: TempDir,
    disk: Disks,
    settings: Settings,
}

impl Lab {
    fn new() -> Self {
        let settings = rounds_of(500);
        Self { dir: tempfile::tempdir().unwrap(), disk: Disks::memory(), settings }
    }

    fn config(&self) -> Config {
        let settings = self.settings.clone();
        let keys = ["round.interval_ms", "round.ping_timeout_ms"];
        let configured_settings = keys.iter().map(|key| ((*key).to_owned(), settings.value(key).unwrap())).collect();
        Config { settings, configured_settings, ..Config::in_memory(Role::Super, "super-1", self.dir.path()) }
    }

    async fn start(&self) -> Node {
        self.start_with(self.config()).await.unwrap()
    }

    async fn start_with(&self, config: Config) -> anyhow::Result<Node> {
        start_super(config, NodeKey::from_seed(&[1; 32]), self.disk.clone()).await
    }

    async fn follower(&self, number: u8, super_1: &Node) -> Node {
        let at = super_1.grpc_address().unwrap();
        let to = PeerAddress { key: Some(super_1.context().node), host: at.ip().to_string(), port: at.port() };
        let name = format!("follower-{number}");
        let dir = self.dir.path().join(&name);
        let config = Config { supers: vec![to], ..Config::in_memory(Role::Follower, &name, &dir) };
        let key = Some(follower_key(number));
        node::start(config, StartOptions { key, ..StartOptions::default() }).await.unwrap()
    }

    async fn followers(&self, count: u8, super_1: &Node) -> Vec<Node> {
        let mut all = Vec::new();
        for number in 0..count {
            all.push(self.follower(number, super_1).await);
        }
        all
    }
}

fn earned(state: &State, node: NodeId) -> i64 {
    state.members.get(&node).unwrap().hot.earned.0
}

/// Waits until each follower has earned more than this number of points.
async fn all_earn(super_1: &Node, followers: &[Node], more_than: i64) {
    let nodes: Vec<NodeId> = followers.iter().map(|node| node.context().node).collect();
    until(super_1, "the points of all followers", |state| {
        nodes.iter().all(|node| state.members.contains_key(node) && earned(state, *node) > more_than).then_some(())
    })
    .await;
}

/// Checks that the history of a super has no strike of any follower, and that the sum of all points is zero.
async fn assert_no_strikes(supernode: &Node, followers: &[Node]) {
    for follower in followers {
        let key = follower.context().node.to_string();
        assert_no_strike(async |path: &str| http::get(supernode, path).await, &key, ..).await;
    }
    assert_eq!(group(supernode).read(State::sum), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_attach_and_are_paid_by_policies_from_the_first_round_on() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let followers = lab.followers(3, &super_1).await;
    all_earn(&super_1, &followers, 0).await;

    let context = super_1.context();
    let part = context.part::<SuperPart>().unwrap();
    let first = part.store.round(RoundId(1)).unwrap().unwrap();
    assert!(first.slots.iter().all(|slot| slot.policy.is_some()), "the first round has a policy in each slot");
    assert_no_strikes(&super_1, &followers).await;
    until(&super_1, "three streams", |_| (part.streams.count() == 3).then_some(())).await;

    let settled = group(&super_1).read(|state| state.rounds.settled);
    let mut order = part.order.clone();
    let order = timeout(HANG, order.wait_for(|order| order.round > settled)).await.unwrap().unwrap().clone();
    assert_eq!(order.nodes.len(), 3, "the order of a settled round is public");

    for follower in &followers {
        let mut view = follower.context().part::<FollowerPart>().unwrap().view.clone();
        let view = timeout(HANG, view.wait_for(|view| view.status.is_some())).await.unwrap().unwrap().clone();
        assert!(view.status.unwrap().status.earned.0 >= 0 && view.cluster.is_some());
    }

    end(followers).await;
    until(&super_1, "the goodbyes of all followers", |state| state.members.queue.is_empty().then_some(())).await;
    super_1.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_super_restarts_with_all_balances_and_without_strikes() {
    let lab = Lab::new();
    let mut config = lab.config();
    let super_1 = lab.start_with(config.clone()).await.unwrap();
    // Followers reconnect to the same address.
    config.grpc = super_1.grpc_address().unwrap();
    let followers = lab.followers(3, &super_1).await;
    all_earn(&super_1, &followers, 0).await;

    let (cluster, before, term, balances) = group(&super_1).read(|state| {
        let earned: Vec<_> = state.members.iter().map(|(node, member)| (*node, member.hot.earned)).collect();
        (state.group.cluster.clone(), state.rounds.settled, state.group.term, earned)
    });
    super_1.kill().await;

    let super_1 = lab.start_with(config).await.unwrap();
    group(&super_1).read(|state| {
        assert_eq!(state.group.cluster, cluster, "the same cluster incarnation");
        assert!(state.rounds.settled >= before);
        for (node, earned) in &balances {
            assert!(state.members[node].hot.earned >= *earned);
        }
    });

    let settled = group(&super_1).read(|state| state.rounds.settled);
    let context = super_1.context();
    until(&super_1, "four rounds after the start", |state| (state.rounds.settled >= settled.plus(4)).then_some(()))
        .await;

    // Rounds begin with the start, so `settled` may already include the interrupted one.
    let record = |round| context.part::<SuperPart>().unwrap().store.round(RoundId(round)).unwrap().unwrap();
    let reopened = (before.next().0..=settled.next().0).map(record).find(|record| record.term > term).unwrap();
    assert!(reopened.guard_result.is_suspect(), "the interrupted round is opened again and marked as suspect");
    all_earn(&super_1, &followers, balances.iter().map(|(_, earned)| earned.0).max().unwrap()).await;
    assert_no_strikes(&super_1, &followers).await;

    end(followers).await;
    super_1.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kill_during_a_burst_of_claims_loses_no_answered_claim() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let followers = lab.followers(2, &super_1).await;
    all_earn(&super_1, &followers, 5).await;

    let node = followers[0].context().node;
    let mut claims = JoinSet::new();
    let super_group = group(&super_1);
    for sequence in 1..=400_u64 {
        let group = super_group.clone();
        claims.spawn(async move {
            let claim = signed(&group, CLAIM_TYPE, json!({ "sequence": sequence, "amount": 1 }), &[&follower_key(0)]);
            (sequence, group.propose(claim).await)
        });
    }

    let mut last_paid = 0;
    let mut answered = 0;
    let mut super_1 = Some(super_1);
    while let Some(done) = claims.join_next().await {
        let (sequence, reply) = done.unwrap();
        if let Ok(reply) = reply {
            answered += 1;
            if let Ok(Reply::Claimed(claimed)) = reply {
                assert_eq!(claimed.paid.0, 1);
                last_paid = last_paid.max(sequence);
            }
            if answered == 100 {
                super_1.take().unwrap().kill().await;
            }
        }
    }
    assert!(answered >= 100 && last_paid > 0);

    let super_1 = lab.start().await;
    group(&super_1).read(|state| {
        let member = &state.members[&node];
        let last = member.profile.claim.as_ref().unwrap();
        assert!(last.sequence >= last_paid, "{} {last_paid}", last.sequence);
        assert_eq!(state.ledger.wallets[&node].balance, member.hot.claimed, "each point was paid once");
        assert_eq!(state.sum(), 0);
    });

    end(followers).await;
    super_1.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_change_applies_from_a_round_boundary() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let followers = lab.followers(3, &super_1).await;
    all_earn(&super_1, &followers, 0).await;
    let context = super_1.context();
    let part = context.part::<SuperPart>().unwrap();
    let before = group(&super_1).read(|state| state.active(Slot::Reward).unwrap().0);

    let mut config = lab.config();
    let source = PolicySource {
        component: Component::Builtin("reward-flat".into()),
        config: r#"{"points_per_round":25}"#.into(),
    };
    config.policies.insert(Slot::Reward, source);

    let reload = reload_config(&super_1, &config).await.unwrap();
    let (_, outcome) = reload.slots.iter().find(|(slot, _)| *slot == Slot::Reward).unwrap();
    let ProposalResult::Scheduled(Scheduled { policy, first_round, .. }) = outcome else { panic!("{outcome:?}") };
    assert_ne!(*policy, before);
    until(&super_1, "the round after the boundary", |state| (state.rounds.settled > *first_round).then_some(())).await;

    let decided = |round: RoundId| {
        let record = part.store.round(round).unwrap().unwrap();
        record.slots.iter().find(|slot| slot.slot == Slot::Reward).unwrap().policy.unwrap()
    };
    assert_eq!((decided(RoundId(first_round.0 - 1)), decided(*first_round)), (before, *policy));
    assert_no_strikes(&super_1, &followers).await;

    // Reloading the same file changes nothing. If the cluster has chosen another policy since, the cluster's choice
    // applies.
    let again = reload_config(&super_1, &config).await.unwrap();
    assert!(again.slots.iter().all(|(_, outcome)| matches!(outcome, ProposalResult::Unchanged { .. })), "{again:?}");

    let previous = lab.config().policies[&Slot::Reward].clone();
    assert!(matches!(swap(&super_1, Slot::Reward, &previous).await.unwrap(), ProposalResult::Scheduled(_)));
    until(&super_1, "the return to the previous policy", |state| {
        (state.active(Slot::Reward)?.0 == before).then_some(())
    })
    .await;

    let again = reload_config(&super_1, &config).await.unwrap();
    let (_, outcome) = again.slots.iter().find(|(slot, _)| *slot == Slot::Reward).unwrap();
    assert!(
        matches!(outcome, ProposalResult::OverriddenByCluster { active: Some(active), .. } if *active == before),
        "{outcome:?}"
    );

    end(followers).await;
    super_1.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_change_drops_no_stream() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let followers = lab.followers(3, &super_1).await;
    let context = super_1.context();
    let streams = &context.part::<SuperPart>().unwrap().streams;
    let opened_ms = || streams.read(|all| all.values().map(|stream| stream.since_ms).collect::<Vec<_>>());

    let store = &context.part::<SuperPart>().unwrap().store;
    let is_suspect = |round| store.round(RoundId(round)).unwrap().unwrap().guard_result.is_suspect();
    let settled = || group(&super_1).read(|state| state.rounds.settled.0);

    // Followers also reconnect after a pause of this process, which makes a round suspect. The test then tries again.
    let change_until_undisturbed = async {
        for number in 1.. {
            let from = settled().saturating_sub(2).max(1);
            let before = until(&super_1, "three streams", |_| Some(opened_ms()).filter(|all| all.len() == 3)).await;
            let outcome =
                swap(&super_1, Slot::Reward, &super::kit::config_file::source(Slot::Reward, number)).await.unwrap();
            let ProposalResult::Scheduled(Scheduled { first_round, .. }) = outcome else { panic!("{outcome:?}") };
            until(&super_1, "the round after the boundary", |state| (state.rounds.settled > first_round).then_some(()))
                .await;
            if opened_ms() == before {
                break;
            }

            let end = settled() + 2;
            until(&super_1, "the round of a pause", |state| (state.rounds.settled.0 >= end).then_some(())).await;
            assert!((from..=end).any(is_suspect), "change {number} has dropped a stream");
        }
    };
    timeout(HANG, change_until_undisturbed).await.expect("a pause has disturbed every change");

    end(followers).await;
    super_1.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_that_keeps_failing_stays_until_it_is_rolled_back() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let followers = lab.followers(2, &super_1).await;
    all_earn(&super_1, &followers, 0).await;
    let before = group(&super_1).read(|state| state.active(Slot::Reward).unwrap().0);

    // More points than a round may issue, which is a fault each time.
    let source = PolicySource {
        component: Component::Builtin("reward-flat".into()),
        config: r#"{"points_per_round":1000000}"#.into(),
    };
    let outcome = swap(&super_1, Slot::Reward, &source).await.unwrap();
    let ProposalResult::Scheduled(Scheduled { policy, first_round, .. }) = outcome else { panic!("{outcome:?}") };
    until(&super_1, "six faults", |state| (state.slot(Slot::Reward).row.faults.len() >= 6).then_some(())).await;
    assert_eq!(group(&super_1).read(|state| state.slot(Slot::Reward).row.target()), Some(policy));
    operate(&super_1, Operation::Rollback(Slot::Reward)).await;
    until(&super_1, "the rollback", |state| (state.active(Slot::Reward)?.0 == before).then_some(())).await;

    let context = super_1.context();
    let store = &context.part::<SuperPart>().unwrap().store;
    let settled = group(&super_1).read(|state| state.rounds.settled);
    let failed: Vec<RoundId> = (first_round.0..=settled.0)
        .map(RoundId)
        .filter(|round| {
            let record = store.round(*round).unwrap().unwrap();
            record.slots.iter().any(|slot| slot.policy == Some(policy) && slot.fault.is_some())
        })
        .collect();
    assert!(failed.len() >= 6, "{failed:?}");

    let earned_before = group(&super_1).read(|state| earned(state, followers[0].context().node));
    all_earn(&super_1, &followers, earned_before).await;
    assert_no_strikes(&super_1, &followers).await;

    end(followers).await;
    super_1.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_of_the_whole_process_causes_no_strikes() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let followers = lab.followers(3, &super_1).await;
    all_earn(&super_1, &followers, 0).await;
    let before = group(&super_1).read(|state| state.rounds.settled);

    // All worker threads sleep for more than two rounds, as if the process had received SIGSTOP.
    let pause = Duration::from_millis(lab.settings.interval_ms * 5 / 2);
    let pauses: Vec<_> = (0..2).map(|_| tokio::spawn(async move { std::thread::sleep(pause) })).collect();
    for pause in pauses {
        pause.await.unwrap();
    }

    until(&super_1, "rounds after the pause", |state| (state.rounds.settled >= before.plus(5)).then_some(())).await;
    assert_no_strikes(&super_1, &followers).await;

    end(followers).await;
    super_1.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_component_is_rejected_with_reasons_and_the_active_policy_stays() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let before = until(&super_1, "a round", |state| Some(state.active(Slot::Ban)?.0)).await;

    let file = lab.dir.path().join("bad.wasm");
    std::fs::write(&file, b"\0asm\x01\0\0\0").unwrap();
    let missing = lab.dir.path().join("missing.wasm");
    for component in [Component::File(file), Component::File(missing), Component::Builtin("nope".into())] {
        let source = PolicySource { component: component.clone(), config: "{}".into() };
        let outcome = swap(&super_1, Slot::Ban, &source).await.unwrap();
        let ProposalResult::Refused { findings, .. } = outcome else { panic!("{component}: {outcome:?}") };
        assert!(!findings.is_empty() && findings.iter().all(|finding| !finding.is_empty()));
    }

    let row = group(&super_1).read(|state| state.slot(Slot::Ban).row.clone());
    assert_eq!((row.active, row.scheduled), (Some(before), None));
    super_1.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_founder_with_rejected_policies_or_other_supers_creates_no_cluster() {
    let lab = Lab::new();
    let mut config = lab.config();
    let missing = Component::File(lab.dir.path().join("missing.wasm"));
    config.policies.insert(Slot::Ban, PolicySource { component: missing, config: "{}".into() });
    let error = lab.start_with(config).await.err().unwrap().to_string();
    assert!(error.contains("the ban policy") && error.contains("cannot be read"), "{error}");

    let lab = Lab::new();
    let mut config = lab.config();
    config.supers = vec![PeerAddress { key: None, host: "127.0.0.1".into(), port: 1 }];
    let waiting = lab.start_with(config).await.unwrap();
    assert!(!group(&waiting).read(State::is_created), "it waits and creates no cluster");
    waiting.stop().await.unwrap();

    let lab = Lab::new();
    let missing = Component::File(lab.dir.path().join("missing.wasm"));
    let problem = ConfigProblem {
        location: SourceLocation::File("node.toml".into()),
        message: "there is no file".into(),
        hint: "x".into(),
    };

    let mut config = Config { missing_components: vec![problem], ..lab.config() };
    config.policies.insert(Slot::Ban, PolicySource { component: missing, config: "{}".into() });
    let error = lab.start_with(config.clone()).await.err().unwrap().to_string();
    assert!(error.contains("there is no file"), "{error}");
    assert!(!lab.disk.open(1 << 20).unwrap().load().unwrap().is_created(), "no cluster was created");

    // Once the cluster exists, its policies are in the log, and a missing file does not matter.
    lab.start().await.stop().await.unwrap();
    let again = lab.start_with(config).await.unwrap();
    assert!(group(&again).read(|state| state.active(Slot::Ban).is_some()));
    again.stop().await.unwrap();
}

#[tokio::test]
async fn a_super_that_listens_on_all_addresses_recognizes_its_own_address() {
    let node = NodeKey::from_seed(&[1; 32]).id();
    let all: SocketAddr = "0.0.0.0:7001".parse().unwrap();
    // 192.0.2.0/24 is for documentation, so no machine has it.
    for (text, is_own) in [
        ("127.0.0.1:7001", true),
        ("localhost:7001", true),
        ("127.0.0.1:7002", false),
        ("192.0.2.9:7001", false),
        ("no-such-host.invalid:7001", false),
    ] {
        let (host, port) = text.split_once(':').unwrap();
        let mut address = PeerAddress { key: None, host: host.into(), port: port.parse().unwrap() };
        assert_eq!(is_own_address(&address, node, all).await, is_own, "{text}");
        address.key = Some(node);
        assert!(is_own_address(&address, node, all).await, "{text} with our key");
        address.key = Some(NodeKey::from_seed(&[2; 32]).id());
        assert!(!is_own_address(&address, node, all).await, "{text} with another's key");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_or_a_hanging_task_makes_stop_return_an_error() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    super_1.tasks().fail("a commit failed".into());
    let error = super_1.stop().await.unwrap_err().to_string();
    assert!(error.contains("a commit failed"), "{error}");

    let super_1 = Lab::new().start().await;
    super_1.tasks().spawn("stuck", infallible(std::future::pending()));
    let error = super_1.stop_within(Duration::from_millis(200)).await.unwrap_err().to_string();
    assert!(error.contains("not everything ended"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_events_are_published_and_counted() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let context = super_1.context();
    let mut cluster_events = group(&super_1).events();
    let mut events = context.events.subscribe(Start::Now, &[EventKind::Round], Audience::Operators).unwrap();

    timeout(HANG, async {
        while !matches!(*cluster_events.recv().await.unwrap(), ClusterEvent::Round(_)) {}
        assert!(matches!(events.next().await, Some(Update::Event(_))));
    })
    .await
    .unwrap();
    assert!(context.part::<SuperPart>().unwrap().metrics.rounds.get() > 0);

    let metrics = Arc::clone(&context.part::<SuperPart>().unwrap().metrics);
    super_1.stop().await.unwrap();
    assert_eq!(metrics.streams.get(), 0);
}
