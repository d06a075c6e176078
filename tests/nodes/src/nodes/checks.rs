//! Tests checks with whole nodes, the builtin HTTP check, and services on loopback.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};

use kernel::SettingChange;
use kernel::model::checks::{CheckOutcome, HostReason, Request, Seed, Service};
use kernel::model::policies::{Call, Description, Evaluation, Fault, FaultKind, Judgement, Policy, Reward};
use kernel::model::rounds::Presence;
use kernel::observe::checks::filter::{Filter, Network};
use net::joining::client::{SetupClient, SetupError};
use net::known_peers::KnownPeers;
use server::Replica as _;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use wire::message::FollowerStatus;

use super::statements::{Auditing, backup};
use super::*;

/// The status of a service that reads requests and never answers.
const HANGS: u16 = 0;

/// An HTTP service.
pub(super) struct Mirror {
    service: Service,
    status: Arc<AtomicU16>,
    connections: Arc<AtomicUsize>,
}

impl Mirror {
    pub(super) async fn start(status: u16) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let service = Service::new(listener.local_addr().unwrap().port(), "/debian", "").unwrap();
        let mirror = Self { service, status: Arc::new(status.into()), connections: Arc::default() };

        let status = Arc::clone(&mirror.status);
        let connections = Arc::clone(&mirror.connections);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                connections.fetch_add(1, Ordering::SeqCst);
                let status = status.load(Ordering::SeqCst);
                let mut lines = BufReader::new(socket).lines();
                tokio::spawn(async move {
                    while let Ok(Some(line)) = lines.next_line().await {
                        if line.is_empty() && status != HANGS {
                            let reply = format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n");
                            let _closed = lines.get_mut().write_all(reply.as_bytes()).await;
                        }
                    }
                });
            }
        });
        mirror
    }
}

pub(super) fn loopback() -> Filter {
    Filter { networks: vec![Network { address: Ipv4Addr::LOCALHOST.into(), prefix: 32 }], ..Filter::default() }
}

pub(super) fn check_http(path: &str) -> PolicySource {
    PolicySource { component: Component::Builtin("check-http".into()), config: format!(r#"{{"path":"{path}"}}"#) }
}

/// The config of a founder with checks. Its ban policy leaves a slow machine enough time.
fn founder(lab: &Lab, mode: &str) -> Config {
    let mut config = lab.config();
    for (key, value) in [("checks.mode", mode), ("checks.timeout_ms", "250")] {
        config.settings.set(key, value).unwrap();
        config.configured_settings.push((key.into(), value.into()));
    }
    config.policies.insert(Slot::Check, check_http("/lastsync"));
    config.policies.get_mut(&Slot::Ban).unwrap().config = r#"{"ban":300,"suspend":8,"warn":2}"#.into();
    config
}

fn key(number: u8) -> NodeKey {
    NodeKey::from_seed(&[100 + number; 32])
}

fn address(node: &Node) -> PeerAddress {
    let at = node.grpc_address().unwrap();
    PeerAddress { key: Some(node.context().node), host: at.ip().to_string(), port: at.port() }
}

pub(super) async fn follower(dir: &Path, number: u8, supers: Vec<PeerAddress>, mirror: Option<&Mirror>) -> Node {
    let name = format!("follower-{number}");
    let service = mirror.map(|mirror| mirror.service.clone());
    let config = Config { supers, service, ..Config::in_memory(Role::Follower, &name, &dir.join(&name)) };
    node::start(config, StartOptions { key: Some(key(number)), ..StartOptions::default() }).await.unwrap()
}

pub(super) async fn set(group: &Group, key: &str, value: &str) {
    let operation = Operation::ChangeSettings(vec![SettingChange { key: key.into(), value: value.into() }]);
    decide(group, operation).await.unwrap();
}

/// Waits until a follower has a status that meets a condition.
pub(super) async fn status(follower: &Node, condition: impl Fn(&FollowerStatus) -> bool) -> FollowerStatus {
    let mut view = follower.context().part::<FollowerPart>().unwrap().view.clone();
    let last = view.clone();
    let found = timeout(HANG, view.wait_for(|view| view.status.as_ref().is_some_and(&condition))).await;
    found.unwrap_or_else(|_| panic!("{:?}", last.borrow().status)).unwrap().status.clone().unwrap()
}

async fn result(follower: &Node, outcome: CheckOutcome, text: &str) -> FollowerStatus {
    status(follower, |status| {
        let mut lines = status.checks.iter().flat_map(|checks| &checks.lines);
        lines.any(|line| (&*line.observer, line.outcome, &*line.text) == ("super-1", outcome, text))
    })
    .await
}

pub(super) fn pool(state: &State) -> Vec<NodeId> {
    state.pool().iter().map(|entry| *entry.node).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn observed_checks_reach_followers_and_the_pool_once_their_network_is_allowed() {
    let lab = Lab::new();
    let config = founder(&lab, "observe");
    let super_1 = lab.start_with(config.clone()).await.unwrap();
    let mirrors = [Mirror::start(200).await, Mirror::start(404).await, Mirror::start(HANGS).await];
    let mut followers = Vec::new();
    for (number, mirror) in (0..).zip(mirrors.iter().map(Some).chain([None])) {
        followers.push(follower(lab.dir.path(), number, vec![address(&super_1)], mirror).await);
    }

    let text = |reason: HostReason, value| reason.with(value).text(&[]);
    result(&followers[0], CheckOutcome::Unknown, &text(HostReason::AddressNotAllowed, 0)).await;

    let context = super_1.context();
    let part = context.part::<SuperPart>().unwrap();
    let names_the_cure =
        || part.alerts.health().alerts().iter().any(|alert| alert.hint.contains("checks.allow_networks"));
    let mut applied = part.group.applied();
    let alerted = async {
        while !names_the_cure() {
            applied.changed().await.unwrap();
        }
    };
    timeout(HANG, alerted).await.unwrap();
    assert!(mirrors.iter().all(|mirror| mirror.connections.load(Ordering::SeqCst) == 0));

    part.reload(&Config { check_filter: loopback(), ..config }).await;
    let passed = result(&followers[0], CheckOutcome::Passed, "answered 200").await;
    assert!(!passed.checks.unwrap().is_enforced);
    result(&followers[1], CheckOutcome::Failed, "answered 404").await;
    result(&followers[2], CheckOutcome::Failed, &text(HostReason::Timeout, 250_000)).await;
    result(&followers[3], CheckOutcome::Failed, &text(HostReason::NoService, 0)).await;

    until(&super_1, "the pool", |state| (pool(state) == [key(0).id()]).then_some(())).await;
    let earned_so_far = part.group.read(|state| state.members.values().map(|member| member.hot.earned.0).max());
    all_earn(&super_1, &followers, earned_so_far.unwrap()).await;

    set(&part.group, "checks.mode", "off").await;
    status(&followers[0], |status| status.checks.is_none()).await;
    until(&super_1, "the end of the results", |_| part.checks.latest().is_none().then_some(())).await;
    end(followers).await;
    super_1.stop().await.unwrap();
}

/// A component that traps when it prepares requests.
struct Faulty(Description);

impl Policy for Faulty {
    fn description(&self) -> &Description {
        &self.0
    }

    fn reward(&self, _: &Call<'_>) -> Evaluation<Reward> {
        unreachable!()
    }

    fn judge(&self, _: &Call<'_>) -> Evaluation<Judgement> {
        unreachable!()
    }

    fn prepare_checks(&self, _: &str, _: u64, _: &[Seed]) -> Evaluation<Vec<Request>> {
        Evaluation::native(Err(Fault::new(FaultKind::Trap, "trapped")))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn enforced_checks_decide_who_is_paid_survive_a_faulty_component_and_pass_the_audit() {
    let lab = Lab::new();
    let super_1 = lab.start_with(Config { check_filter: loopback(), ..founder(&lab, "enforce") }).await.unwrap();
    let mirrors = [Mirror::start(200).await, Mirror::start(503).await];
    let mut followers = Vec::new();
    for (number, mirror) in (0..).zip(&mirrors) {
        followers.push(follower(lab.dir.path(), number, vec![address(&super_1)], Some(mirror)).await);
    }

    let broken = key(1).id();
    let is_down = |state: &State| (state.members.get(&broken)?.hot.presence == Presence::Down).then_some(());
    until(&super_1, "a failed check", is_down).await;
    assert!(result(&followers[1], CheckOutcome::Failed, "answered 503").await.checks.unwrap().is_enforced);
    status(&followers[1], |status| status.warning.as_ref().is_some_and(|warning| warning.text.contains("checks")))
        .await;
    all_earn(&super_1, &followers[..1], 0).await;
    assert_eq!(group(&super_1).read(|state| earned(state, broken)), 0);

    mirrors[1].status.store(200, Ordering::SeqCst);
    until(&super_1, "the repaired service", |state| (pool(state).len() == 2).then_some(())).await;

    let context = super_1.context();
    let part = context.part::<SuperPart>().unwrap();
    let (before, row) =
        part.group.read(|state| state.active(Slot::Check).map(|(policy, row)| (policy, row.clone()))).unwrap();
    let source = check_http("/other");
    let faulty = Digest::of_policy(row.component, Digest::of(source.config.as_bytes()));
    part.checks.set_stand_in(faulty, Arc::new(Faulty(row.description)));

    let outcome = swap(&super_1, Slot::Check, &source).await.unwrap();
    let ProposalResult::Scheduled(Scheduled { first_round, .. }) = outcome else { panic!("{outcome:?}") };
    result(&followers[0], CheckOutcome::Unknown, "the check component failed").await;

    until(&super_1, "six faults", |state| (state.slot(Slot::Check).row.faults.len() >= 6).then_some(())).await;
    assert_eq!(part.group.read(|state| state.slot(Slot::Check).row.target()), Some(faulty));
    operate(&super_1, Operation::Rollback(Slot::Check)).await;
    until(&super_1, "the rollback", |state| (state.active(Slot::Check)?.0 == before).then_some(())).await;
    all_earn(&super_1, &followers, part.group.read(|state| earned(state, key(0).id()))).await;

    let backup = backup(&super_1);
    end(followers).await;
    super_1.stop().await.unwrap();
    let audit = Auditing::new().backup(&backup).unwrap();
    assert!(audit.difference.is_none() && audit.first_skipped.is_none() && audit.last_round > first_round, "{audit:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_without_checks_takes_them_from_its_file_and_members_can_ask_for_a_trial() {
    // The time limit of a check is a part of the round, so long rounds leave a slow machine enough time.
    let mut lab = Lab::new();
    lab.settings.interval_ms = 3_600_000;
    let super_1 = lab.start().await;
    let mirror = Mirror::start(404).await;
    let member = follower(lab.dir.path(), 0, vec![address(&super_1)], None).await;
    until(&super_1, "the member", |state| state.members.get(&key(0).id()).map(drop)).await;

    let ask = async |super_1: &Node, number, service: &Service| {
        let key = key(number);
        let known = KnownPeers::in_memory();
        let to = address(super_1);
        let mut client = repeat(async || SetupClient::connect(&key, &known, &to, 0).await).await?;
        client.check_service(Some(service)).await
    };
    assert_eq!(ask(&super_1, 0, &mirror.service).await.unwrap().result, None);
    member.kill().await;
    super_1.stop().await.unwrap();

    let mut config = lab.config();
    config.policies.insert(Slot::Check, check_http("/"));
    let super_1 = lab.start_with(config.clone()).await.unwrap();
    set(&group(&super_1), "round.interval_ms", &rounds_of(500).interval_ms.to_string()).await;
    until(&super_1, "the component", |state| state.active(Slot::Check).map(drop)).await;
    set(&group(&super_1), "round.interval_ms", "3600000").await;
    until(&super_1, "long rounds", |state| (state.settings.active.interval_ms == 3_600_000).then_some(())).await;

    let refused = ask(&super_1, 0, &mirror.service).await.unwrap();
    assert_eq!((&*refused.mode, refused.reason), ("off", HostReason::AddressNotAllowed.code().into()));

    super_1.context().part::<SuperPart>().unwrap().checks.configure(&Config { check_filter: loopback(), ..config });
    let answer = ask(&super_1, 0, &mirror.service).await.unwrap();
    assert_eq!(answer.endpoint, format!("http://127.0.0.1:{}/debian", mirror.service.port));
    assert_eq!(answer.result.unwrap().text, "answered 404");

    assert!(matches!(ask(&super_1, 1, &mirror.service).await, Err(SetupError::Refused(_))), "not a member");
    let invalid = Service { path: "/../admin".into(), ..mirror.service.clone() };
    assert!(ask(&super_1, 0, &invalid).await.unwrap_err().to_string().starts_with("the service is invalid: the path"));
    assert_eq!(mirror.connections.load(Ordering::SeqCst), 1);
    assert!(group(&super_1).read(|state| state.members[&key(0).id()].profile.service.is_none()));
    super_1.stop().await.unwrap();
}
