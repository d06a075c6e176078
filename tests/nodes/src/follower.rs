//! Tests a real follower against a stub super, which passes the follower's messages to the test.

use std::sync::Arc;

use config::PeerAddress;
use follower::health::{Health, HealthFailure, Output};
use follower::metrics::FollowerMetrics;
use follower::role::*;
use kernel::model::checks::Service;
use kernel::model::members::{AdmissionError, HelloRejection};
use kernel::model::policies::Slot;
use kernel::model::rounds::Presence;
use kernel::{ClusterId, Digest, Genesis, LogIndex, MemberStatus, NodeId, Points, ProtocolVersion, RoundId, Standing};
use net::cluster_time::system_time_ms;
use net::dial;
use net::joining::token::JoinToken;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use net::listen::Limits;
use net::network_faults::NetworkFaults;
use rest::bus::Events;
use supernode::mailbox::FollowerEvent;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use wire::message::{
    FollowerStatus, FromFollower, Policies, PolicyName, RefusalMessage, Role, ScheduledKind, ScheduledPolicy,
    SlotPolicies, SuperAddress, ToFollower, Welcome,
};
use wire::version;

use crate::steady_platform::SteadyPlatform;
use crate::stub_super::{CLUSTER_TIME_MS, StubSuper, in_time, ping, welcome};

struct RunningFollower {
    id: NodeId,
    faults: Arc<FollowerFaults>,
    view: watch::Receiver<FollowerView>,
    stop: CancellationToken,
    task: JoinHandle<Result<(), FollowerError>>,
}

fn settings(seed: u8, to: PeerAddress) -> FollowerSettings {
    FollowerSettings {
        key: NodeKey::from_seed(&[seed; 32]),
        known: KnownPeers::in_memory(),
        cluster: "lab".into(),
        name: "f-1".into(),
        supers: vec![to],
        connect_port: 0,
        connect_from: None,
        address: "here:1".into(),
        rest: Some("127.0.0.1:8081".into()),
        service: None,
        token_file: None,
        health: None,
        stop_at_first_failure: false,
        network_faults: NetworkFaults::default(),
        platform: Arc::new(SteadyPlatform::new()),
        events: Events::new(1),
        metrics: FollowerMetrics::default(),
        faults: Arc::default(),
    }
}

fn start(settings: FollowerSettings) -> RunningFollower {
    let id = settings.key.id();
    let faults = Arc::clone(&settings.faults);
    let (sender, view) = watch::channel(FollowerView::default());
    let stop = CancellationToken::new();
    let task = tokio::spawn(run(settings, sender, stop.clone()));
    RunningFollower { id, faults, view, stop, task }
}

impl RunningFollower {
    /// Waits until the view meets a condition.
    async fn wait_for_view(&mut self, condition: impl FnMut(&FollowerView) -> bool) -> FollowerView {
        in_time(self.view.wait_for(condition)).await.unwrap().clone()
    }
}

fn status(round: u64, standing: Standing, until: Option<u64>) -> FollowerStatus {
    let status = MemberStatus {
        node: NodeId([0; 32]),
        round: RoundId(round),
        presence: Presence::Up,
        standing,
        reason: "missed 3 in a row".into(),
        earned: Points(10),
        wallet: Points(0),
        until: until.map(RoundId),
    };
    FollowerStatus { status, until_ms: None, warning: None, checks: None, maintenance: None, state: None }
}

async fn start_stub() -> StubSuper {
    StubSuper::start(1, Limits::GRPC).await
}

#[tokio::test]
async fn a_follower_attaches_answers_and_says_goodbye() {
    let mut stub = start_stub().await;
    let settings = settings(2, stub.peer(Some(stub.key.id())));
    let time = settings.known.time().clone();
    let mut follower = start(settings);

    let attach = stub.hello().await;
    let hello = attach.hello;
    assert_eq!(
        (attach.node, hello.port),
        (follower.id, attach.source_port),
        "the follower connects from the port that it declares"
    );
    assert_eq!((hello.cluster.as_str(), hello.role, hello.version), ("lab", Role::Follower, version::OURS));
    attach.answer.send(Ok(welcome())).unwrap();

    attach.out.send(ToFollower::Ping(ping(41))).unwrap();
    let FromFollower::Pong(pong) = stub.message().await else { panic!("no pong") };
    assert_eq!((pong.round, pong.term, pong.nonce), (ping(41).round, ping(41).term, 41));
    assert_eq!((pong.version, pong.address.as_str()), (version::OURS, "here:1"));

    attach.out.send(ToFollower::Status(status(7, Standing::Good, None))).unwrap();
    let view = follower.wait_for_view(|view| view.status.is_some()).await;
    assert!(view.is_attached() && view.cluster == Some(welcome().cluster) && view.refused.is_none());
    assert_eq!(view.status.unwrap().status.node, follower.id);
    assert!(time.now_ms() >= CLUSTER_TIME_MS);

    follower.stop.cancel();
    stub.accept_goodbye(&attach.out).await;
    assert_eq!(stub.detached().await, attach.stream);
    in_time(follower.task).await.unwrap().unwrap();
    drop(attach.out);
    stub.stop_without_events().await;
}

#[tokio::test]
async fn a_goodbye_without_an_answer_is_retried_in_a_hello() {
    let mut stub = start_stub().await;
    let mut follower = start(settings(2, stub.peer(None)));
    let attach = stub.hello().await;
    attach.answer.send(Ok(Welcome { backoff_cap_ms: 15_000, ..welcome() })).unwrap();
    follower.wait_for_view(FollowerView::is_attached).await;

    follower.stop.cancel();
    assert_eq!(stub.message().await, FromFollower::Goodbye);
    drop(attach.out);
    stub.detached().await;

    let retry = stub.hello().await;
    assert_eq!(retry.hello.intent, wire::message::Intent::Leave);
    retry.out.send(ToFollower::Goodbye(wire::message::GoodbyeAnswer::Accepted)).unwrap();
    drop(retry);
    stub.detached().await;
    in_time(follower.task).await.unwrap().unwrap();
    stub.stop_without_events().await;
}

#[tokio::test]
async fn answered_pings_and_missed_rounds_are_counted_once() {
    let mut stub = start_stub().await;
    let settings = settings(2, stub.peer(None));
    let metrics = settings.metrics.clone();
    let mut follower = start(settings);
    let attached = stub.welcome().await;

    attached.out.send(ToFollower::Ping(ping(41))).unwrap();
    assert!(matches!(stub.message().await, FromFollower::Pong(_)));

    // Each attached super reports the same round.
    for (round, presence) in [(7, Presence::Down), (7, Presence::Down), (8, Presence::Down), (9, Presence::Up)] {
        let mut report = status(round, Standing::Good, None);
        report.status.presence = presence;
        attached.out.send(ToFollower::Status(report)).unwrap();
    }
    follower.wait_for_view(|view| view.status.as_ref().is_some_and(|last| last.status.round == RoundId(9))).await;
    assert_eq!((metrics.pings_answered.get(), metrics.rounds_missed.get()), (1, 2));
}

#[tokio::test]
async fn a_follower_connects_once_it_is_healthy_and_then_stays_connected() {
    let mut stub = start_stub().await;
    let failing = Health::Failing(HealthFailure::TimedOut { limit_ms: 1 });
    let (health, receiver) = watch::channel(Health::Pending);
    let service = Service::new(80, "/debian", "").ok();
    let settings =
        FollowerSettings { health: Some(receiver), service: service.clone(), ..settings(2, stub.peer(None)) };
    let metrics = settings.metrics.clone();
    let mut follower = start(settings);

    health.send_replace(failing.clone());
    follower.wait_for_view(|view| view.health.as_ref() == Some(&failing)).await;

    health.send_replace(Health::Passing(Output::parse("812")));
    let attach = stub.hello().await;
    assert_eq!(attach.hello.service, service);
    attach.answer.send(Ok(Welcome { reading_names: "temp".parse().unwrap(), ..welcome() })).unwrap();

    health.send_replace(failing);
    attach.out.send(ToFollower::Ping(ping(41))).unwrap();
    // The status follows the ping on the stream, so the ping is handled when the status shows.
    attach.out.send(ToFollower::Status(status(7, Standing::Good, None))).unwrap();
    follower.wait_for_view(|view| view.status.is_some()).await;
    assert_eq!(metrics.pings_answered.get(), 0);

    health.send_replace(Health::Passing(Output::parse("813")));
    attach.out.send(ToFollower::Ping(ping(42))).unwrap();
    let FromFollower::Pong(pong) = stub.message().await else { panic!("no pong") };
    assert_eq!((pong.nonce, pong.data), (42, 813));

    health.send_replace(Health::Passing(Output::parse(r#"{"temp":-3.5,"wind":2}"#)));
    for nonce in [43, 44] {
        attach.out.send(ToFollower::Ping(ping(nonce))).unwrap();
        let FromFollower::Pong(pong) = stub.message().await else { panic!("no pong") };
        assert_eq!((pong.data, pong.readings.iter().collect::<Vec<_>>()), (0, vec![("temp", -3_500_000)]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_has_never_been_healthy_dials_nobody_and_can_stop() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let to = PeerAddress { key: None, host: "127.0.0.1".into(), port: silent.local_addr().unwrap().port() };
    let (_health, receiver) = watch::channel(Health::Failing(HealthFailure::TimedOut { limit_ms: 1 }));
    let settings = FollowerSettings { health: Some(receiver), stop_at_first_failure: true, ..settings(2, to) };
    let follower = start(settings);

    // The listener welcomes nobody, so an attempt would have failed and ended the follower in this time.
    tokio::time::sleep(std::time::Duration::from_secs(3_600)).await;
    follower.stop.cancel();
    follower.task.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_super_with_another_key_than_the_pinned_one_is_refused() {
    let stub = start_stub().await;
    let other = NodeKey::from_seed(&[9; 32]).id();
    let follower = start(FollowerSettings { stop_at_first_failure: true, ..settings(2, stub.peer(Some(other))) });
    let error = in_time(follower.task).await.unwrap().unwrap_err().to_string();
    assert!(error.contains(&stub.key.id().to_string()) && error.contains("change cluster.supers"), "{error}");
    stub.stop_without_events().await;
}

#[tokio::test]
async fn a_follower_reports_a_peer_that_is_not_a_super_and_sends_it_no_hello() {
    let stub = StubSuper::of_another_role().await;
    let mut follower = start(settings(2, stub.peer(None)));

    let why = follower.wait_for_view(|view| view.failed.is_some()).await.failed.unwrap();
    assert!(why.contains(&format!("{} is not a super", stub.address)) && why.contains("cluster.supers"), "{why}");

    follower.stop.cancel();
    in_time(follower.task).await.unwrap().unwrap();
    stub.stop_without_events().await;
}

#[tokio::test]
async fn the_first_key_seen_at_an_address_stays_pinned() {
    let mut first = start_stub().await;
    let dir = tempfile::tempdir().unwrap();
    let peer = first.peer(None);
    let persistent_settings =
        || FollowerSettings { known: KnownPeers::open(dir.path()).unwrap(), ..settings(2, peer.clone()) };

    let mut follower = start(persistent_settings());
    let attached = first.welcome().await;
    let view = follower.wait_for_view(FollowerView::is_attached).await;
    assert_eq!(view.supers[0].key, Some(first.key.id()));

    follower.stop.cancel();
    first.accept_goodbye(&attached.out).await;
    first.detached().await;
    in_time(follower.task).await.unwrap().unwrap();
    drop(attached);
    let address = first.address;
    first.stop_without_events().await;

    // Another super at the same address, after a restart of the follower.
    let second = StubSuper::on(TcpListener::bind(address).await.unwrap(), 5, Limits::GRPC);
    let mut follower = start(persistent_settings());
    let view = follower.wait_for_view(|view| view.failed.is_some()).await;
    let why = view.failed.unwrap();
    assert!(why.contains("was seen there before") && why.contains("cluster.supers"), "{why}");
    second.stop_without_events().await;
}

#[tokio::test]
async fn the_follower_rejects_another_incarnation_of_the_cluster() {
    let mut stub = start_stub().await;
    let settings = FollowerSettings { stop_at_first_failure: true, ..settings(2, stub.peer(None)) };
    let other = ClusterId { id: "lab".into(), genesis: Genesis([8; 16]) };
    settings.known.pin_cluster(&other).unwrap();
    let follower = start(settings);

    let attach = stub.hello().await;
    assert_eq!(attach.hello.cluster, other.to_string());
    attach.answer.send(Ok(welcome())).unwrap();
    stub.detached().await;
    let error = in_time(follower.task).await.unwrap().unwrap_err().to_string();
    assert!(error.contains(&other.to_string()) && error.contains("created again on purpose"), "{error}");
}

#[tokio::test]
async fn a_follower_joins_a_restored_cluster_if_a_known_super_names_it() {
    let of = |genesis| ClusterId { id: "lab".into(), genesis: Genesis([genesis; 16]) };
    let restored =
        || HelloRejection::WrongCluster { ours: of(9).to_string(), ancestors: vec![of(7).genesis, of(8).genesis] };
    for is_known in [true, false] {
        let mut stub = start_stub().await;
        let settings = settings(2, stub.peer(is_known.then(|| stub.key.id())));
        let known = settings.known.clone();
        known.pin_cluster(&of(8)).unwrap();
        let mut follower = start(settings);

        stub.refuse(restored()).await;
        if !is_known {
            // Any super could claim this. The node stored its key only during this connection.
            let refused = follower.wait_for_view(|view| view.refused.is_some()).await.refused.unwrap();
            assert_eq!((refused.refusal.code(), known.cluster()), ("wrong_cluster", Some(of(8))));
            continue;
        }

        let again = stub.hello().await;
        assert_eq!(again.hello.cluster, of(9).to_string());
        again.answer.send(Ok(Welcome { cluster: of(9), ..welcome() })).unwrap();
        follower.wait_for_view(FollowerView::is_attached).await;
        assert_eq!(known.cluster(), Some(of(9)));
    }
}

fn welcome_with_supers(stubs: &[&StubSuper]) -> Welcome {
    let supers = stubs.iter().map(|stub| SuperAddress { key: stub.key.id(), address: stub.address.to_string() });
    Welcome { supers: supers.collect(), observers: 1, ..welcome() }
}

/// Runs a follower until `stub` has sent it a welcome, and kills it.
async fn run_until_welcome(settings: FollowerSettings, stub: &mut StubSuper, welcome: Welcome) {
    let mut follower = start(settings);
    let attach = stub.hello().await;
    attach.answer.send(Ok(welcome)).unwrap();
    follower.wait_for_view(FollowerView::is_attached).await;
    follower.task.abort();
    stub.detached().await;
}

#[tokio::test]
async fn a_restarted_follower_dials_the_supers_that_it_has_learned() {
    let mut first = start_stub().await;
    let mut added = StubSuper::start(3, Limits::GRPC).await;
    let dir = tempfile::tempdir().unwrap();
    let peer = first.peer(Some(first.key.id()));
    let from_disk = || FollowerSettings { known: KnownPeers::open(dir.path()).unwrap(), ..settings(2, peer.clone()) };
    let both = welcome_with_supers(&[&first, &added]);
    run_until_welcome(from_disk(), &mut first, both).await;
    first.stop_without_events().await;

    let _follower = start(from_disk());
    assert_eq!(added.hello().await.hello.cluster, welcome().cluster.to_string());
}

#[tokio::test]
async fn a_follower_stores_the_url_of_each_super_and_prefers_that_of_a_connected_one() {
    let mut first = start_stub().await;
    let mut second = StubSuper::start(3, Limits::GRPC).await;
    let dir = tempfile::tempdir().unwrap();
    let peer = first.peer(Some(first.key.id()));
    let from_disk = || FollowerSettings { known: KnownPeers::open(dir.path()).unwrap(), ..settings(2, peer.clone()) };
    let both = welcome_with_supers(&[&first, &second]);
    let announcing = |url: &str| Welcome { public_url: Some(url.into()), ..both.clone() };
    run_until_welcome(from_disk(), &mut first, announcing("https://first.test")).await;
    first.stop_without_events().await;

    let mut follower = start(from_disk());
    let attach = second.hello().await;
    assert_eq!(follower.view.borrow().super_url(), Some("https://first.test"));

    attach.answer.send(Ok(announcing("https://second.test"))).unwrap();
    follower.wait_for_view(|view| view.super_url() == Some("https://second.test")).await;
    assert_eq!(KnownPeers::read_only(dir.path()).super_urls().len(), 2);
}

#[tokio::test]
async fn a_super_that_was_removed_while_the_follower_was_away_cannot_take_it_to_a_restored_cluster() {
    let mut removed = start_stub().await;
    let mut live = StubSuper::start(3, Limits::GRPC).await;
    let dir = tempfile::tempdir().unwrap();
    let peer = removed.peer(Some(removed.key.id()));
    let from_disk = || FollowerSettings { known: KnownPeers::open(dir.path()).unwrap(), ..settings(2, peer.clone()) };
    let both = welcome_with_supers(&[&removed, &live]);
    run_until_welcome(from_disk(), &mut removed, both).await;

    let mut follower = start(from_disk());
    let ours = welcome().cluster;
    let restored = ClusterId { id: "lab".into(), genesis: Genesis([9; 16]) };
    removed.refuse(HelloRejection::WrongCluster { ours: restored.to_string(), ancestors: vec![ours.genesis] }).await;
    follower.wait_for_view(|view| view.failed.as_ref().is_some_and(|why| why.contains("restored a backup"))).await;

    let attach = live.hello().await;
    attach.answer.send(Ok(welcome_with_supers(&[&live]))).unwrap();
    follower.wait_for_view(FollowerView::is_attached).await;

    let known = KnownPeers::read_only(dir.path());
    known.set_configured(std::slice::from_ref(&peer));
    assert_eq!((known.cluster(), known.supers()), (Some(ours), vec![live.peer(Some(live.key.id()))]));
}

#[tokio::test]
async fn a_follower_gives_up_a_silent_stream_to_its_only_super() {
    let mut stub = start_stub().await;
    let mut follower = start(settings(2, stub.peer(None)));
    let attach = stub.hello().await;
    // The wait for a ping would take hours.
    attach.answer.send(Ok(Welcome { interval_ms: 3_600_000, ..welcome() })).unwrap();
    let why = follower.wait_for_view(|view| view.failed.is_some()).await.failed.unwrap();
    assert!(why.contains("stopped answering"), "{why}");
}

#[tokio::test]
async fn a_follower_without_pings_reconnects() {
    let mut stub = start_stub().await;
    let mut follower = start(settings(2, stub.peer(None)));
    let attach = stub.hello().await;
    attach.answer.send(Ok(Welcome { interval_ms: 100, ..welcome() })).unwrap();
    follower.wait_for_view(FollowerView::is_attached).await;

    // The stream stays open and the super answers, but no ping arrives.
    loop {
        match stub.next_event().await {
            FollowerEvent::Message { message: FromFollower::Alive, .. } => attach.out.send(ToFollower::Alive).unwrap(),
            FollowerEvent::Detached { stream, .. } => break assert_eq!(stream, attach.stream),
            FollowerEvent::Attach(_) | FollowerEvent::Message { .. } => panic!("unexpected hello or message"),
        }
    }
    stub.welcome().await;
}

#[tokio::test]
async fn a_follower_measures_how_far_its_clock_is_off() {
    let mut stub = start_stub().await;
    let mut follower = start(settings(2, stub.peer(None)));
    let attach = stub.hello().await;
    let time_ms = Some(system_time_ms() + 3 * 3_600_000);
    attach.answer.send(Ok(Welcome { time_ms, ..welcome() })).unwrap();
    let off_ms = follower.wait_for_view(|view| view.clock_off_ms.is_some()).await.clock_off_ms.unwrap();
    assert!((-3 * 3_600_000..-2 * 3_600_000).contains(&off_ms), "{off_ms}");
}

#[tokio::test]
async fn a_follower_that_stops_at_the_first_failure_reports_a_remedy() {
    let mut stub = start_stub().await;
    for refusal in [
        HelloRejection::WrongCluster { ours: welcome().cluster.to_string(), ancestors: Vec::new() },
        HelloRejection::Outdated { accept: ">=0.2".into() },
        HelloRejection::Banned { until: RoundId(7), until_ms: 1_000, reason: "missed 4 in a row".into() },
        HelloRejection::PortMismatch { declared: 1, seen: 2 },
        HelloRejection::PortTaken,
        HelloRejection::Busy { retry_ms: 1 },
        HelloRejection::Full { what: "the queue: 20000 members".into(), retry_ms: 1 },
        HelloRejection::SlowDown { retry_ms: 1 },
        HelloRejection::WrongRole,
        HelloRejection::NotAdmitted(AdmissionError::UsedInvitation),
        HelloRejection::NotAdmitted(AdmissionError::Expelled),
        HelloRejection::SameKey { from: "10.0.0.1:7".into() },
        HelloRejection::Malformed { what: "the name".into() },
    ] {
        let follower = start(FollowerSettings { stop_at_first_failure: true, ..settings(2, stub.peer(None)) });
        stub.refuse(refusal.clone()).await;
        let ended = in_time(follower.task).await.unwrap();
        let Err(FollowerError::Refused { code, cure, .. }) = ended else { panic!("{ended:?}") };
        assert!(code == refusal.code() && !cure.is_empty());
    }
}

#[tokio::test]
async fn a_waiting_follower_sends_the_invitation_for_its_cluster_and_deletes_it_once_it_has_joined() {
    let mut stub = start_stub().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("join.token");
    let supers = vec![stub.peer(Some(NodeKey::from_seed(&[9; 32]).id()))];
    let token = JoinToken {
        role: config::Role::Follower,
        cluster: welcome().cluster,
        supers,
        secret: vec![7; 24],
        expires_ms: None,
    };

    let mut foreign = token.clone();
    foreign.cluster.id = "other".into();
    std::fs::write(&file, foreign.to_string()).unwrap();
    let mut follower = start(FollowerSettings { token_file: Some(file.clone()), ..settings(2, stub.peer(None)) });
    let attach = stub.hello().await;
    assert_eq!(attach.hello.invitation, None);

    std::fs::write(&file, token.to_string()).unwrap();
    let refusal = HelloRejection::NotAdmitted(AdmissionError::NotInvited);
    attach.answer.send(Err(RefusalMessage { refusal, retry_ms: Some(1) })).unwrap();
    drop(attach.out);
    stub.detached().await;
    let attach = stub.hello().await;
    assert_eq!(attach.hello.invitation, Some(token.secret));
    attach.answer.send(Ok(welcome())).unwrap();
    follower.wait_for_view(|view| view.cluster.is_some()).await;
    assert!(!file.exists());
}

#[tokio::test]
async fn a_banned_follower_shows_the_ban_waits_and_asks_to_return() {
    let mut stub = start_stub().await;
    let mut follower = start(settings(2, stub.peer(None)));
    let attached = stub.welcome().await;
    follower.wait_for_view(FollowerView::is_attached).await;

    // By the super's clock the ban lasts another hour. It may be lifted earlier, so the follower retries when the super
    // allows.
    let why = HelloRejection::Banned {
        until: RoundId(9),
        until_ms: system_time_ms() + 3_600_000,
        reason: "missed 4 in a row".into(),
    };
    attached.out.refuse(RefusalMessage { refusal: why, retry_ms: Some(600) });
    assert_eq!(stub.detached().await, attached.stream);

    let view = follower.wait_for_view(|view| view.refused.is_some()).await;
    assert!(!view.is_attached());
    let refused = view.refused.unwrap();
    assert!(refused.explanation.what.contains("banned through round 9"), "{refused:?}");

    let back = stub.hello().await;
    back.answer.send(Ok(welcome())).unwrap();
    assert_eq!(stub.message().await, FromFollower::Return);
    assert!(follower.wait_for_view(FollowerView::is_attached).await.refused.is_none());
}

#[tokio::test]
async fn a_lost_stream_is_reopened_and_names_the_cluster_incarnation() {
    let mut stub = start_stub().await;
    let mut follower = start(settings(2, stub.peer(None)));
    let attached = stub.welcome().await;
    follower.wait_for_view(FollowerView::is_attached).await;

    drop(attached.out);
    assert_eq!(stub.detached().await, attached.stream);
    let again = stub.hello().await;
    assert_eq!(again.hello.cluster, welcome().cluster.to_string());
    again.answer.send(Ok(welcome())).unwrap();
    follower.wait_for_view(|view| view.is_attached() && view.failed.is_none()).await;
}

#[tokio::test]
async fn a_super_that_is_not_running_yet_is_dialled_until_it_is() {
    steady_time::start();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let to = PeerAddress { key: None, host: address.ip().to_string(), port: address.port() };
    let mut follower = start(settings(2, to));
    let view = follower.wait_for_view(|view| view.failed.is_some()).await;
    assert!(view.failed.unwrap().contains("check that the node runs"));

    let mut stub = StubSuper::on(TcpListener::bind(address).await.unwrap(), 1, Limits::GRPC);
    stub.welcome().await;
}

#[tokio::test]
async fn a_mute_follower_receives_pings_and_does_not_answer() {
    let mut stub = start_stub().await;
    let mut follower = start(settings(2, stub.peer(None)));
    let attached = stub.welcome().await;

    follower.faults.change(|faults| faults.mute = true);
    attached.out.send(ToFollower::Ping(ping(1))).unwrap();
    // Messages are read in order: once this report has arrived, the ping was ignored.
    attached.out.send(ToFollower::Status(status(7, Standing::Warned, None))).unwrap();
    follower.wait_for_view(|view| view.status.is_some()).await;

    follower.faults.change(|faults| faults.mute = false);
    attached.out.send(ToFollower::Ping(ping(2))).unwrap();
    assert!(matches!(stub.message().await, FromFollower::Pong(pong) if pong.nonce == 2));
}

#[tokio::test]
async fn an_offline_follower_disconnects_without_a_goodbye() {
    let mut stub = start_stub().await;
    let mut follower = start(settings(2, stub.peer(None)));
    let attached = stub.welcome().await;
    follower.wait_for_view(FollowerView::is_attached).await;

    follower.faults.change(|faults| faults.offline = true);
    assert_eq!(stub.detached().await, attached.stream);
    follower.wait_for_view(|view| !view.is_attached()).await;

    follower.faults.change(|faults| faults.offline = false);
    stub.welcome().await;
}

#[tokio::test]
async fn faults_change_the_hello_and_the_pongs() {
    let mut stub = start_stub().await;
    let settings = settings(2, stub.peer(None));
    let old = ProtocolVersion { major: 0, minor: 0 };
    settings.faults.change(|faults| {
        faults.version = Some(old);
        faults.port = Some(1);
    });
    let _follower = start(settings);

    let attach = stub.hello().await;
    assert_eq!((attach.hello.version, attach.hello.port), (old, 1));
    assert_ne!(attach.source_port, 1);

    attach.answer.send(Ok(welcome())).unwrap();
    attach.out.send(ToFollower::Ping(ping(1))).unwrap();
    assert!(matches!(stub.message().await, FromFollower::Pong(pong) if pong.version == old));
}

#[tokio::test]
async fn a_suspended_follower_asks_to_return_when_allowed() {
    let mut stub = start_stub().await;
    let mut follower = start(settings(2, stub.peer(None)));
    let attached = stub.welcome().await;

    attached.out.send(ToFollower::Status(status(7, Standing::Suspended, Some(9)))).unwrap();
    attached.out.send(ToFollower::Status(status(9, Standing::Suspended, Some(9)))).unwrap();
    assert_eq!(stub.message().await, FromFollower::Return);

    // An older report, from a slower super, changes nothing.
    attached.out.send(ToFollower::Status(status(8, Standing::Good, None))).unwrap();
    attached.out.send(ToFollower::Status(status(10, Standing::Good, None))).unwrap();
    let view = follower
        .wait_for_view(|view| view.status.as_ref().is_some_and(|own| own.status.standing == Standing::Good))
        .await;
    assert_eq!(view.status.unwrap().status.round, RoundId(10));
}

#[tokio::test]
async fn two_followers_cannot_share_a_port() {
    let mut stub = start_stub().await;
    let port = dial::free_port().unwrap();
    let _first = start(FollowerSettings { connect_port: port, ..settings(2, stub.peer(None)) });
    let attach = stub.hello().await;
    assert_eq!(attach.source_port, port);

    let second =
        start(FollowerSettings { connect_port: port, stop_at_first_failure: true, ..settings(3, stub.peer(None)) });
    let error = in_time(second.task).await.unwrap().unwrap_err().to_string();
    assert!(error.contains("set follower.connect_port to a free one"), "{error}");
}

#[tokio::test]
async fn a_follower_attaches_to_two_supers_at_once_from_one_port() {
    let mut a = start_stub().await;
    let mut b = StubSuper::start(3, Limits::GRPC).await;
    let mut c = StubSuper::start(4, Limits::GRPC).await;
    let peers = [a.peer(Some(a.key.id())), b.peer(Some(b.key.id())), c.peer(Some(c.key.id()))];
    let mut follower = start(FollowerSettings { supers: peers.to_vec(), ..settings(2, a.peer(None)) });

    let mut ports = Vec::new();
    for _ in 0..OBSERVERS {
        // The keys determine which two.
        let attach = tokio::select! {
            attach = a.hello() => attach,
            attach = b.hello() => attach,
            attach = c.hello() => attach,
        };
        ports.push(attach.source_port);
        attach.answer.send(Ok(welcome())).unwrap();
        // Keeps the stream open until the test ends.
        std::mem::forget(attach.out);
    }

    assert_eq!(ports[0], ports[1]);
    let attached = |view: &FollowerView| view.supers.iter().filter(|link| link.attached).count();
    follower.wait_for_view(|view| view.supers.len() == 3 && attached(view) == OBSERVERS).await;
}

#[tokio::test]
async fn a_policy_change_from_two_supers_is_reported_once() {
    let mut a = start_stub().await;
    let mut b = StubSuper::start(3, Limits::GRPC).await;
    let peers = [a.peer(Some(a.key.id())), b.peer(Some(b.key.id()))];
    let settings = FollowerSettings { supers: peers.to_vec(), ..settings(2, a.peer(None)) };
    let events = settings.events.clone();
    let mut follower = start(settings);

    // The policies as of a log index: the active one, and one scheduled for a round.
    let welcome_with = |as_of: u64, settled: u64, active: u8, scheduled_for: Option<(u8, u64)>| {
        let policy = |seed| PolicyName { digest: Digest([seed; 32]), name: format!("r{seed}"), version: "1".into() };
        let scheduled = scheduled_for.map(|(seed, round)| ScheduledPolicy {
            policy: Some(policy(seed)),
            round: RoundId(round),
            kind: Some(ScheduledKind::Scheduled),
        });
        let slots = vec![SlotPolicies { slot: Slot::Ban, active: Some(policy(active)), scheduled }];
        let policies = Policies { as_of: LogIndex(as_of), settled: RoundId(settled), slots };
        Welcome { policies: Some(policies), ..welcome() }
    };

    let greet = async |stub: &mut StubSuper| {
        let attach = stub.hello().await;
        attach.answer.send(Ok(welcome_with(1, 10, 1, None))).unwrap();
        attach.out
    };
    // The order of the two does not matter: the second super is dialled once the first has answered.
    let (to_a, to_b) = tokio::join!(greet(&mut a), greet(&mut b));
    let supers = [to_a, to_b];
    follower.wait_for_view(|view| view.policies.is_some() && view.supers.iter().all(|link| link.attached)).await;

    for (at, (sender, update)) in (0..).zip([
        (0, welcome_with(5, 10, 1, Some((2, 22)))),
        (1, welcome_with(5, 10, 1, Some((2, 22)))),
        (0, welcome_with(7, 10, 1, None)),
        // This super is behind.
        (1, welcome_with(6, 10, 1, Some((2, 22)))),
        (1, welcome_with(8, 11, 1, Some((3, 13)))),
        (1, welcome_with(9, 12, 3, None)),
        (0, welcome_with(9, 12, 3, None)),
    ]) {
        supers[sender].send(ToFollower::Welcome(update)).unwrap();
        // The pong arrives after the follower has handled the earlier message.
        supers[sender].send(ToFollower::Ping(ping(at))).unwrap();
        let received = if sender == 0 { a.message().await } else { b.message().await };
        assert!(matches!(received, FromFollower::Pong(pong) if pong.nonce == at));
    }

    let stored = events.stored();
    let changes: Vec<_> =
        stored.iter().map(|event| serde_json::from_str::<serde_json::Value>(event.data()).unwrap()).collect();
    let changes: Vec<_> = changes
        .iter()
        .map(|change| (&change["what"], &change["name"], &change["round"], &change["notice_ms"]))
        .collect();
    assert_eq!(
        serde_json::json!(changes),
        serde_json::json!([
            ["scheduled", "r2", 22, 12_000],
            ["cancelled", "r2", 22, null],
            ["scheduled", "r3", 13, 2_000],
            ["active", "r3", 13, null],
        ])
    );

    let view = follower.view.borrow().clone();
    let slot = view.policies.as_ref().unwrap().slot(Slot::Ban).unwrap();
    assert_eq!((slot.active.as_ref().unwrap().name.as_str(), &slot.change), ("r3", &None));
}

#[tokio::test]
async fn a_follower_leaves_a_silent_super_for_the_next_one() {
    let mut a = start_stub().await;
    let mut b = StubSuper::start(3, Limits::GRPC).await;
    let mut c = StubSuper::start(4, Limits::GRPC).await;
    let peers = [a.peer(Some(a.key.id())), b.peer(Some(b.key.id())), c.peer(Some(c.key.id()))];
    let follower = start(FollowerSettings { supers: peers.to_vec(), ..settings(2, a.peer(None)) });

    let short_rounds = Welcome { interval_ms: 400, ..welcome() };
    let mut seen = std::collections::BTreeSet::new();
    // After the first welcome no super sends anything. The follower attaches to two supers, and then replaces one by
    // the third.
    while seen.len() < 3 {
        let (at, event) = tokio::select! {
            event = a.next_event() => (0, event),
            event = b.next_event() => (1, event),
            event = c.next_event() => (2, event),
        };
        if let FollowerEvent::Attach(attach) = event {
            if seen.insert(at) {
                attach.answer.send(Ok(short_rounds.clone())).unwrap();
                std::mem::forget(attach.out);
            } else {
                std::mem::forget((attach.answer, attach.out));
            }
        }
    }

    follower.stop.cancel();
    in_time(follower.task).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_follower_without_supers_does_not_start() {
    let to = PeerAddress { key: None, host: "localhost".into(), port: 1 };
    let follower = start(FollowerSettings { supers: Vec::new(), ..settings(2, to) });
    assert!(matches!(in_time(follower.task).await.unwrap(), Err(FollowerError::NoSupers)));
}
