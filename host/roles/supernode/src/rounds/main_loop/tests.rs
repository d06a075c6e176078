//! Tests a super's main loop alone. The tests send the messages that followers and other supers would send.

use std::future::poll_fn;

use futures_util::FutureExt as _;
use kernel::model::members::{AdmissionError, HelloRejection, Intent, Terms};
use kernel::model::policies::{Description, Slot};
use kernel::model::rounds::Presence;
use kernel::testing::{self, PolicyUpload};
use kernel::{Digest, FeatureLevel, Operation, ProtocolVersion, SettingChange, Settings, Term};
use net::listen::Limits;
use policy::Engine;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::oneshot;
use tokio::time::timeout;
use wire::message::{
    FromFollower, GoodbyeAnswer, Hello, Ping, Policies as SentPolicies, RefusalMessage, Role, ScheduledKind,
    SlotPolicies, ToFollower, Welcome,
};

use super::*;
use crate::checks::{self, CheckerContext};
use crate::group::{self, Disks};
use crate::mailbox::{FollowerSender, Outbox, StreamId};

/// A test that waits longer than this hangs.
const HANG_TIMEOUT: Duration = Duration::from_secs(60);
const FOLLOWER: NodeId = NodeId([9; 32]);

struct Rig {
    group: Group,
    mailbox: mpsc::Sender<FollowerEvent>,
    tasks: Tasks,
    _other_supers: mpsc::Sender<RoundMessage>,
}

/// Starts a super with rounds of an hour, so that only the test writes to the log.
async fn rig() -> (Rig, Supernode) {
    rig_with_rounds(3_600_000).await
}

async fn rig_with_rounds(interval_ms: u64) -> (Rig, Supernode) {
    rig_at_level(FeatureLevel::NEWEST, interval_ms).await
}

async fn rig_at_level(level: FeatureLevel, interval_ms: u64) -> (Rig, Supernode) {
    let key = Arc::new(NodeKey::from_seed(&[1; 32]));
    let tasks = Tasks::new();
    let metrics = Arc::new(SuperMetrics::new());
    let create_cluster = testing::creation(key.id(), Settings { interval_ms, ..Settings::default() }, 0);
    let disks = Disks::memory();
    let store = Arc::new(disks.open(1 << 20).unwrap());
    let (group, _) =
        group::open_single(&disks, Arc::clone(&store), create_cluster, Arc::clone(&metrics), &tasks).await.unwrap();
    group.propose(testing::raise_level(level, group.now_ms())).await.unwrap().unwrap();

    let (mailbox_sender, mailbox) = mpsc::channel(4 * MAX_MESSAGES_PER_TICK);
    let (other_supers, super_messages) = mpsc::channel(1);
    let policies = PolicyManager::new(group.clone(), store, key.id(), Engine::new().unwrap());
    let streams = ConnectedFollowers::default();
    let checker = Checker::new(CheckerContext {
        node: key.id(),
        group: group.clone(),
        policies: policies.clone(),
        streams: streams.clone(),
        engine: checks::Engine::default(),
        descriptors: 0,
    });

    let supernode = Supernode::new(SupernodeContext {
        warnings: watch::channel(Arc::default()).1,
        peers: Peers::new(group.clone(), Arc::new(group::SuperConnector::none())),
        policies,
        checker,
        hub: Hub::new(group.clone(), key.id()),
        key,
        group: group.clone(),
        streams,
        refused_members: RefusedMembers::default(),
        link_watch: LinkWatch::default(),
        load_watch: LoadWatch::default(),
        events: Events::new(1),
        order: watch::channel(PingOrder::default()).0,
        gate: Gate::new(Limits::GRPC, Counter::default()),
        max_followers: 100,
        metrics,
        mailbox,
        super_messages,
        public_url: None,
        advertises_loopback: true,
        tasks: tasks.clone(),
    });
    (Rig { group, mailbox: mailbox_sender, tasks, _other_supers: other_supers }, supernode)
}

struct Client {
    attach: Box<AttachRequest>,
    welcome: oneshot::Receiver<Result<Welcome, RefusalMessage>>,
    from: Outbox,
}

async fn receive(from: &mut Outbox) -> ToFollower {
    wire::convert::read_super_message(from.next().await.unwrap(), FOLLOWER).unwrap()
}

/// A hello on a new stream.
fn hello(stream: u64) -> Client {
    let (out, from) = FollowerSender::new();
    let (answer, welcome) = oneshot::channel();
    let attach = AttachRequest {
        stream: StreamId(stream),
        node: FOLLOWER,
        hello: Hello {
            cluster: "lab".into(),
            role: Role::Follower,
            name: "f".into(),
            version: ProtocolVersion::OURS,
            software: String::new(),
            port: 7101,
            rest: None,
            service: None,
            invitation: None,
            intent: Intent::First,
        },
        ip: [127, 0, 0, 1].into(),
        source_port: 7101,
        out,
        answer,
    };
    Client { attach: Box::new(attach), welcome, from }
}

impl Rig {
    /// Runs the loop until its first, empty round is settled. The next one is an hour away.
    async fn run(&self, supernode: Supernode) {
        self.tasks.spawn("loop", supernode.run());
        let settled = timeout(HANG_TIMEOUT, async {
            // At an earlier feature level, the command that raises it follows the settlement.
            let is_done = || {
                let (level, index) = self.group.read(|state| (state.settings.level, state.group.applied));
                let applied = *self.group.applied().borrow();
                level == FeatureLevel::NEWEST && applied.index == index && applied.settled > RoundId(0)
            };
            while !is_done() {
                // A message from an unknown stream wakes the loop up, so that it checks the round again.
                self.send(77, FromFollower::Return).await;
                tokio::task::yield_now().await;
            }
        });
        settled.await.unwrap();
    }

    async fn send(&self, stream: u64, message: FromFollower) {
        let event = FollowerEvent::Message { stream: StreamId(stream), node: FOLLOWER, at: Instant::now(), message };
        self.mailbox.send(event).await.unwrap();
    }

    /// Sends a hello and waits for the welcome.
    async fn attach(&self, stream: u64) -> Outbox {
        let Client { attach, welcome, from } = hello(stream);
        self.mailbox.send(FollowerEvent::Attach(attach)).await.unwrap();
        timeout(HANG_TIMEOUT, welcome).await.unwrap().unwrap().unwrap();
        from
    }

    /// Sends the hello of a key with an invitation, and returns the refusal.
    async fn refusal(&self, key: u8, invitation: Option<&[u8]>) -> Option<HelloRejection> {
        let Client { mut attach, welcome, from: _open } = hello(key.into());
        (attach.node, attach.hello.invitation) = (NodeId([key; 32]), invitation.map(Vec::from));
        (attach.hello.port, attach.source_port) = (key.into(), key.into());
        self.mailbox.send(FollowerEvent::Attach(attach)).await.unwrap();
        timeout(HANG_TIMEOUT, welcome).await.unwrap().unwrap().err().map(|message| message.refusal)
    }

    /// Commits a command.
    async fn propose(&self, command: Command) -> Reply {
        self.group.propose(command).await.unwrap().unwrap()
    }

    async fn operate(&self, operation: Operation) -> Reply {
        self.propose(testing::operate(operation, "test", self.group.now_ms())).await
    }

    /// Stages a ban policy that is ready but not active.
    async fn stage_policy(&self) -> Digest {
        let description = Description { name: "lenient".into(), version: "0.2.0".into(), ..Description::default() };
        let upload = PolicyUpload::new(Slot::Ban, b"no component, but nobody runs it", description);
        for command in upload.staging(&[0], self.group.now_ms()) {
            self.propose(command).await;
        }
        upload.digest()
    }

    /// Waits until the stream to the follower is closed.
    async fn wait_until_closed(&self, mut from: Outbox) {
        timeout(HANG_TIMEOUT, async { while from.next().await.is_some() {} }).await.unwrap();
    }

    async fn end(self) {
        self.tasks.kill();
        self.group.stopped().cancelled().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_first_goodbye_of_a_stream_reaches_the_log() {
    let (rig, supernode) = rig().await;
    rig.run(supernode).await;
    let from = rig.attach(1).await;
    let joined = rig.group.applied().borrow().index;

    for _ in 0..=kernel::base::limits::UNSOLICITED_MESSAGES + 1 {
        rig.send(1, FromFollower::Goodbye).await;
    }
    rig.wait_until_closed(from).await;

    // Wait until the only goodbye is applied.
    let mut applied = rig.group.applied();
    timeout(HANG_TIMEOUT, applied.wait_for(|applied| applied.index.0 > joined.0)).await.unwrap().unwrap();
    assert!(rig.group.read(|state| !state.can_leave(&FOLLOWER)));

    // The node is back on a new stream and has joined again, so one goodbye counts again.
    let from = rig.attach(2).await;
    let back = rig.group.applied().borrow().index;
    for _ in 0..=kernel::base::limits::UNSOLICITED_MESSAGES + 1 {
        rig.send(2, FromFollower::Goodbye).await;
    }
    rig.wait_until_closed(from).await;
    timeout(HANG_TIMEOUT, applied.wait_for(|applied| applied.index.0 > back.0)).await.unwrap().unwrap();
    assert_eq!((back.0, applied.borrow().index.0), (joined.0 + 2, joined.0 + 3));
    rig.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_goodbye_is_answered_and_its_retry_does_not_join_again() {
    let (rig, supernode) = rig().await;
    rig.run(supernode).await;
    let mut from = rig.attach(1).await;
    rig.send(1, FromFollower::Goodbye).await;
    let accepted = ToFollower::Goodbye(GoodbyeAnswer::Accepted);
    while timeout(HANG_TIMEOUT, receive(&mut from)).await.unwrap() != accepted {}
    let left = rig.group.read(|state| state.group.applied);

    let Client { mut attach, mut from, .. } = hello(2);
    attach.hello.intent = Intent::Leave;
    rig.mailbox.send(FollowerEvent::Attach(attach)).await.unwrap();
    assert_eq!(timeout(HANG_TIMEOUT, receive(&mut from)).await.unwrap(), accepted);
    assert_eq!(rig.group.read(|state| (state.group.applied, state.can_leave(&FOLLOWER))), (left, false));
    rig.end().await;
}

#[tokio::test]
async fn a_node_that_a_lagging_super_does_not_know_yet_is_not_refused() {
    let (rig, mut supernode) = rig().await;
    let close = SettingChange { key: "cluster.admission".into(), value: "invited".into() };
    rig.operate(Operation::ChangeSettings(vec![close])).await;

    let Client { mut attach, welcome, from: _open } = hello(1);
    attach.hello.invitation = Some(b"secret".into());
    supernode.handle_hello(attach);

    let terms = Terms::default();
    rig.operate(Operation::Invite { digest: Digest::of(b"secret"), valid_ms: 3_600_000, uses: 1, terms }).await;
    rig.run(supernode).await;

    let answer = timeout(HANG_TIMEOUT, welcome).await.unwrap().unwrap();
    assert!(answer.is_ok(), "{answer:?}");
    rig.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn too_many_unsolicited_messages_close_the_stream() {
    let (rig, supernode) = rig().await;
    rig.run(supernode).await;
    let again = hello(0).attach.hello;
    let ping = Ping { round: RoundId(1), term: Term(1), nonce: 7, next_within_ms: 0 };
    let kinds = [FromFollower::Return, FromFollower::Hello(again), FromFollower::Ping(ping)];

    for (stream, message) in (1..).zip(kinds) {
        let from = rig.attach(stream).await;
        let before = rig.group.applied().borrow().index;
        for _ in 0..=kernel::base::limits::UNSOLICITED_MESSAGES + 1 {
            rig.send(stream, message.clone()).await;
        }
        rig.wait_until_closed(from).await;
        assert_eq!(rig.group.applied().borrow().index, before, "{message:?}");
    }

    rig.end().await;
}

#[tokio::test]
async fn a_full_mailbox_does_not_starve_results() {
    let (rig, mut supernode) = rig().await;
    let Client { attach, welcome, .. } = hello(1);
    supernode.followers.begin_join(FOLLOWER, StreamId(1));
    let reply = Ok(Ok(Reply::Done));
    assert!(supernode.results_tx.try_send(TaskResult::Joined { attach, reply }).is_ok());

    // A flood, followed by the end of the waiting stream. A loop that reads all messages first would not answer the
    // hello.
    for _ in 0..3 * MAX_MESSAGES_PER_TICK {
        rig.send(77, FromFollower::Return).await;
    }
    rig.mailbox.send(FollowerEvent::Detached { stream: StreamId(1), node: FOLLOWER }).await.unwrap();

    rig.tasks.spawn("loop", supernode.run());
    assert!(timeout(HANG_TIMEOUT, welcome).await.unwrap().is_ok_and(|welcome| welcome.is_ok()));
    rig.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_raises_the_level_after_a_round_with_reports_of_all_supers() {
    let (rig, supernode) = rig_at_level(FeatureLevel::OLDEST_LIVE, 3_600_000).await;
    let level = || rig.group.read(|state| state.settings.level);
    assert_eq!(level(), FeatureLevel::OLDEST_LIVE);

    rig.run(supernode).await;
    assert_eq!(level(), FeatureLevel::NEWEST);
    rig.end().await;
}

/// Returns the ban slot of the next welcome on a stream, and skips other messages.
async fn next_policies(from: &mut Outbox) -> (SentPolicies, SlotPolicies) {
    let welcome = async {
        loop {
            if let ToFollower::Welcome(welcome) = receive(from).await {
                return welcome.policies.unwrap();
            }
        }
    };
    let policies = timeout(HANG_TIMEOUT, welcome).await.unwrap();
    let slot = policies.slots.iter().find(|slot| slot.slot == Slot::Ban).unwrap().clone();
    (policies, slot)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_change_is_sent_at_once_and_not_only_after_a_settlement() {
    let (rig, supernode) = rig().await;
    rig.run(supernode).await;
    let policy = rig.stage_policy().await;
    let mut from = rig.attach(1).await;

    // The next settlement is an hour away.
    let slot = Slot::Ban;
    let round = Some(RoundId(20));
    rig.operate(Operation::Activate { slot, policy, round }).await;

    let (policies, slot) = next_policies(&mut from).await;
    assert_eq!((policies.settled, slot.active), (RoundId(1), None));
    let scheduled = slot.scheduled.unwrap();
    assert_eq!((scheduled.round, scheduled.kind), (RoundId(20), Some(ScheduledKind::Scheduled)));
    let name = scheduled.policy.unwrap();
    assert_eq!((name.digest, name.name.as_str(), name.version.as_str()), (policy, "lenient", "0.2.0"));

    rig.operate(Operation::Rollback(Slot::Ban)).await;
    let (after_rollback, slot) = next_policies(&mut from).await;
    assert_eq!(slot.scheduled, None, "the announced change was cancelled");
    assert!(after_rollback.as_of > policies.as_of, "the log index orders two changes in one round");

    // A follower that attaches later gets the change with its welcome.
    let round = Some(RoundId(30));
    rig.operate(Operation::Activate { slot: Slot::Ban, policy, round }).await;
    let Client { attach, welcome, .. } = hello(2);
    rig.mailbox.send(FollowerEvent::Attach(attach)).await.unwrap();
    let welcome = timeout(HANG_TIMEOUT, welcome).await.unwrap().unwrap().unwrap();
    let slots = welcome.policies.unwrap().slots;
    let scheduled_rounds = slots.into_iter().filter_map(|slot| slot.scheduled).map(|scheduled| Some(scheduled.round));
    assert_eq!(scheduled_rounds.collect::<Vec<_>>(), [round]);
    rig.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_network_admits_an_invited_key_and_logs_nothing_for_strangers() {
    let (rig, supernode) = rig().await;
    rig.run(supernode).await;
    let close = SettingChange { key: "cluster.admission".into(), value: "invited".into() };
    rig.operate(Operation::ChangeSettings(vec![close])).await;
    let terms = Terms { class: 7, ..Terms::default() };
    rig.operate(Operation::Invite { digest: Digest::of(b"secret"), valid_ms: 3_600_000, uses: 1, terms }).await;

    assert_eq!(rig.refusal(20, Some(b"secret")).await, None);
    assert_eq!(rig.group.read(|state| state.members[&NodeId([20; 32])].profile.class), 7);

    let before = rig.group.read(|state| state.group.applied);
    for (invitation, error) in [
        (None, AdmissionError::NotInvited),
        (Some(&b"guess"[..]), AdmissionError::UnknownInvitation),
        (Some(b"secret"), AdmissionError::UsedInvitation),
    ] {
        assert_eq!(rig.refusal(21, invitation).await, Some(HelloRejection::NotAdmitted(error)));
    }
    assert_eq!(rig.refusal(20, None).await, None, "a member needs no invitation");
    assert_eq!(rig.group.read(|state| state.group.applied), before);
    rig.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expelled_follower_is_disconnected_at_once_with_the_reason() {
    let (rig, supernode) = rig().await;
    rig.run(supernode).await;
    let mut from = rig.attach(1).await;

    rig.operate(Operation::Expel(FOLLOWER)).await;
    let refused = async {
        loop {
            if let ToFollower::Refused(message) = receive(&mut from).await {
                return message;
            }
        }
    };

    let message = timeout(HANG_TIMEOUT, refused).await.unwrap();
    assert_eq!(message.refusal, HelloRejection::NotAdmitted(AdmissionError::Expelled));
    assert_eq!(message.retry_ms, Some(kernel::base::limits::REFUSED_WAIT_MS));

    rig.wait_until_closed(from).await;
    assert_eq!(rig.refusal(FOLLOWER.0[0], None).await, Some(message.refusal));
    rig.end().await;
}

#[tokio::test]
async fn a_full_super_refuses_further_followers_as_busy_and_lets_its_own_reconnect() {
    let (rig, mut supernode) = rig().await;
    supernode.reception.max_followers = 1;
    rig.run(supernode).await;

    let _first = rig.attach(1).await;
    assert!(matches!(rig.refusal(20, None).await, Some(HelloRejection::Busy { .. })));
    assert_eq!(rig.group.read(|state| state.members.len()), 1);

    let _second = rig.attach(2).await;
    rig.mailbox.send(FollowerEvent::Detached { stream: StreamId(2), node: FOLLOWER }).await.unwrap();
    assert_eq!(rig.refusal(21, None).await, None);
    rig.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ping_is_void_if_the_task_of_its_stream_does_not_run() {
    let (rig, supernode) = rig_with_rounds(500).await;
    rig.run(supernode).await;

    // After a late round, the super closes its streams and may refuse new ones. The follower then reconnects.
    let mut streams = 0;
    let mut connect = async |has_lag: bool| loop {
        streams += 1;
        let Client { attach, welcome, from } = hello(streams);
        if has_lag {
            // The stream's task waits for its first ping, and never runs again.
            let lag = Arc::clone(attach.out.lag());
            assert!(lag.measure(pin!(poll_fn(|cx| from.poll_closed(cx)))).now_or_never().is_none());
        }

        rig.mailbox.send(FollowerEvent::Attach(attach)).await.unwrap();
        if let Ok(Ok(_)) = welcome.await {
            return from;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    };

    let mut from = timeout(HANG_TIMEOUT, connect(true)).await.unwrap();
    let mut applied = rig.group.applied();
    let presence = || rig.group.read(|state| state.members[&FOLLOWER].hot.presence);
    let mut pings = 0;
    while pings < 3 {
        let Some(message) = timeout(HANG_TIMEOUT, from.next()).await.unwrap() else {
            from = timeout(HANG_TIMEOUT, connect(true)).await.unwrap();
            continue;
        };
        if let ToFollower::Ping(ping) = wire::convert::read_super_message(message, FOLLOWER).unwrap() {
            timeout(HANG_TIMEOUT, applied.wait_for(|applied| applied.settled >= ping.round)).await.unwrap().unwrap();
            assert_eq!(presence(), Presence::Unknown);
            pings += 1;
        }
    }

    // The same silence counts on a stream without lag.
    let counts_as_down = async {
        let mut silent = connect(false).await;
        while presence() != Presence::Down {
            tokio::select! {
                changed = applied.changed() => changed.unwrap(),
                _ = poll_fn(|cx| silent.poll_closed(cx)) => silent = connect(false).await,
            }
        }
    };
    timeout(2 * HANG_TIMEOUT, counts_as_down).await.unwrap();
    rig.end().await;
}

#[tokio::test]
async fn the_time_before_the_loop_runs_is_no_lag() {
    let (rig, mut supernode) = rig_with_rounds(10_000).await;
    supernode.started = supernode.started.checked_sub(HANG_TIMEOUT).unwrap();
    let metrics = Arc::clone(&supernode.metrics);
    rig.run(supernode).await;
    assert!(u128::from(metrics.loop_lag_ms.get().unsigned_abs()) < HANG_TIMEOUT.as_millis());
}
