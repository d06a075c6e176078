//! A super with a cluster in memory and native policies. A member that is up gets 10 points per round. A member that is
//! down gets a strike, and two strikes lead to a ban of five rounds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::envelope::Envelope;
use api::payload::{Payload, PayloadKind};
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, Request, StatusCode};
use config::Role;
use follower::FollowerPart;
use follower::role::FollowerView;
use http_body_util::BodyExt as _;
use kernel::model::access::OperatorRole;
use kernel::model::policies::{Description, Slot};
use kernel::model::rounds::{Presence, Report};
use kernel::testing::{self, NativePolicy, PolicyUpload};
use kernel::{
    AuthMethod, ClusterEvent, Command, Digest, FeatureLevel, Ip, Join, NodeId, Operate, Operation, Rejection, Reply,
    RoundId, Settings, State,
};
use local::tasks::Tasks;
use net::announce::AnnouncedNodes;
use net::dial::Dialer;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use net::network_faults::NetworkFaults;
use prometheus_client::metrics::gauge::Gauge;
use records::RecordsPart;
use records::budget::BudgetSource;
use records::feed::SealedFeed;
use records::submit::Ingress;
use rest::access::AdminAuth;
use rest::bus::Events;
use rest::metrics::Metrics;
use rest::{App, Context, RoleApi, Routers};
use serde_json::{Value, json};
use store::Store;
use supernode::SuperPart;
use supernode::alerts::{AlertSources, Alerts};
use supernode::checks::{Checker, CheckerContext};
use supernode::connected_followers::ConnectedFollowers;
use supernode::group::{self, Disks, Group};
use supernode::metrics::SuperMetrics;
use supernode::policy_manager::PolicyManager;
use supernode::records::hub::Hub;
use supernode::rounds::main_loop::PingOrder;
use supernode::shadow::Shadows;
use test_support::openapi::check_response;
use tokio::sync::{broadcast, watch};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

/// The admin token of every rig.
pub const TOKEN: &str = "00000000000000000000000000000000000000000000000000000000000000aa";
/// The run id in the ids of events.
pub const RUN: u64 = 77;
/// The first value of [`Rig::ban_policy`].
pub const BAN_POLICY: &str = "streak:1,2,2,5";

/// A super with its API.
pub struct Rig {
    pub router: Router,
    /// The routes as served on the admin socket.
    pub socket: Router,
    /// The context of the same routes, with a response timeout of only 20 ms.
    pub app: App,
    pub part: Arc<SuperPart>,
    pub group: Group,
    pub events: Events,
    /// The ban policy of the next settlements, as a [`NativePolicy`].
    pub ban_policy: &'static str,
    notices: broadcast::Receiver<Arc<ClusterEvent>>,
    order: watch::Sender<PingOrder>,
    _tasks: Tasks,
}

/// The parts of a super's config that tests change.
pub struct RigOptions {
    pub public_addresses: bool,
    pub public_inputs: bool,
    pub history_bytes: u64,
    /// The feature level of a new cluster.
    pub level: FeatureLevel,
}

impl Default for RigOptions {
    fn default() -> Self {
        Self { public_addresses: false, public_inputs: false, history_bytes: 64 << 20, level: FeatureLevel::NEWEST }
    }
}

/// A complete response.
pub struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub text: String,
}

impl Answer {
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }

    /// The body of a response that must be a success.
    #[track_caller]
    pub fn ok(&self) -> Value {
        assert!(self.status.is_success(), "{}", self.text);
        self.json()
    }

    /// The code of an error response, after checking that the response is complete.
    pub fn code(&self) -> String {
        let problem = self.json();
        assert_eq!(self.headers["content-type"], "application/problem+json", "{}", self.text);
        assert_eq!(problem["status"], self.status.as_u16(), "{}", self.text);
        for field in ["type", "title", "detail", "code", "hint", "instance"] {
            assert!(problem[field].as_str().is_some_and(|text| !text.is_empty()), "{field}: {}", self.text);
        }
        assert!(!self.text.contains("/src/") && !self.text.contains("/tmp/"), "no internals: {}", self.text);
        problem["code"].as_str().unwrap().to_string()
    }
}

/// The key of follower number `n`.
pub fn key(n: u8) -> NodeKey {
    NodeKey::from_seed(&[n; 32])
}

/// The public key with the number `n`, as text.
pub fn id(n: u8) -> String {
    key(n).id().to_string()
}

/// One field of each row of a list.
pub fn column(rows: &Value, field: &str) -> Value {
    rows.as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

/// An envelope of the type `P`, which the keys with these numbers have signed.
pub fn sign<P: Payload>(signers: &[u8], payload: &Value) -> Envelope {
    let signed_by = |n: &u8| key(*n).envelope(P::KIND.payload_type, payload.to_string().as_bytes());
    let signatures = signers.iter().flat_map(|n| signed_by(n).signatures).collect();
    Envelope { signatures, ..signed_by(&signers[0]) }
}

impl Rig {
    pub async fn new() -> Self {
        Self::with_addresses(false).await
    }

    /// A cluster that still runs the rules of the previous release. All other rigs have the newest level.
    pub async fn during_upgrade() -> Self {
        Self::with_options(&Disks::memory(), RigOptions { level: FeatureLevel::OLDEST_LIVE, ..RigOptions::default() })
            .await
    }

    pub async fn with_addresses(public_addresses: bool) -> Self {
        Self::on(&Disks::memory(), public_addresses).await
    }

    /// Uses these disks, and creates a cluster if they have none.
    pub async fn on(disks: &Disks, public_addresses: bool) -> Self {
        Self::with_options(disks, RigOptions { public_addresses, ..RigOptions::default() }).await
    }

    pub async fn with_options(disks: &Disks, options: RigOptions) -> Self {
        let RigOptions { public_addresses, public_inputs, history_bytes, level } = options;
        let (metrics, tasks) = (participating_metrics(), Tasks::new());
        let store = Arc::new(disks.open(history_bytes).unwrap());
        let node = key(200).id();
        let create_cluster = testing::creation(node, Settings::default(), 0);
        let (group, is_created) =
            group::open_single(disks, Arc::clone(&store), create_cluster, Arc::clone(&metrics), &tasks).await.unwrap();
        let (order, order_receiver) = watch::channel(PingOrder::default());
        let events = Events::new(RUN);
        let part = super_part(node, group.clone(), store, order_receiver);
        let part = Arc::new(SuperPart { metrics, public_inputs, ..part });
        let context =
            Context { events: events.clone(), public_addresses, ..super_context("super-1", Arc::clone(&part)) };
        let (context, admin) = (Arc::new(context), AdminAuth::with_token(TOKEN));
        let Routers { tcp, grpc: _, socket } = App::new(Arc::clone(&context), admin.clone()).routers();
        let app = App { response_timeout: Duration::from_millis(20), ..App::new(context, admin) };
        let rig = Self {
            router: tcp,
            socket,
            app,
            part,
            notices: group.events(),
            group,
            events,
            order,
            ban_policy: BAN_POLICY,
            _tasks: tasks,
        };
        if is_created {
            rig.propose_all(setup(level, rig.group.now_ms())).await;
        }
        rig
    }

    /// Stages and activates a policy whose component cannot run.
    pub async fn install(&self, slot: Slot, config: &str, description: Description) {
        self.propose_all(installation(slot, config, description, self.group.now_ms())).await;
    }

    pub async fn propose(&self, command: Command) -> Reply {
        self.group.propose(command).await.unwrap().unwrap()
    }

    /// Proposes commands with one write to the log, which costs far more than a command.
    pub async fn propose_all(&self, commands: Vec<Command>) {
        for result in self.group.propose_many(commands).await {
            result.unwrap().unwrap();
        }
    }

    pub async fn raise_level(&self, level: FeatureLevel) {
        self.propose(testing::raise_level(level, self.group.now_ms())).await;
    }

    pub async fn close_payout(&self, name: &str) -> Reply {
        self.decide(self.group.read(|state| testing::close_payout(state, name, 1))).await
    }

    pub async fn decide(&self, operation: Operation) -> Reply {
        self.propose(decision(operation, self.group.now_ms())).await
    }

    /// Lets followers 1 to `count` join and enter the queue, in round 1.
    pub async fn with_followers(mut self, count: u8) -> Self {
        self.propose_all((1..=count).map(|n| Command::Join(self.join_of(n))).collect()).await;
        self.settle(&[]).await;
        self
    }

    /// Lets follower `n` ask to join. `invitation` is the digest of its secret.
    pub async fn join(&self, n: u8, invitation: Option<Digest>) -> Result<Reply, Rejection> {
        self.group.propose(Command::Join(Join { invitation, ..self.join_of(n) })).await.unwrap()
    }

    /// The request with which follower `n` joins.
    pub fn join_of(&self, n: u8) -> Join {
        join_at(n, self.group.now_ms())
    }

    /// Settles the next round: the given followers are down, all others are up.
    pub async fn settle(&mut self, down: &[u8]) -> RoundId {
        self.settle_at(down, self.group.now_ms()).await
    }

    /// Like [`Rig::settle`], at a time in ms since 1970.
    pub async fn settle_at(&mut self, down: &[u8], now_ms: u64) -> RoundId {
        self.settle_with(down, now_ms, |_, _| {}).await
    }

    /// Like [`Rig::settle_at`], with a change of the report.
    pub async fn settle_with(&mut self, down: &[u8], now_ms: u64, change: impl FnOnce(&mut Report, &State)) -> RoundId {
        let settle = self.group.read(|state| settlement(state, self.ban_policy, down, now_ms, change));
        let Reply::Settled { round } = self.propose(settle).await else { panic!("not settled") };
        let nodes = self.group.read(|state| state.members.queue.iter().rev().copied().collect());
        self.order.send_replace(PingOrder { round, nodes });
        self.publish();
        round
    }

    /// Publishes events. In a real node, a task does this.
    pub fn publish(&mut self) {
        while let Ok(notice) = self.notices.try_recv() {
            if let ClusterEvent::Checked(checked) = &*notice {
                self.part.checks.set_latest(Some(Arc::clone(checked)));
            }
            self.group.read(|state| self.events.publish_cluster_event(&notice, state));
        }
    }

    pub async fn ask(&self, request: Request<Body>) -> Answer {
        ask(&self.router, request).await
    }

    pub async fn get(&self, path: &str) -> Answer {
        self.ask(Request::get(path).body(Body::empty()).unwrap()).await
    }

    /// Reads JSON; the request must succeed.
    pub async fn read(&self, path: &str) -> Value {
        let answer = self.get(path).await;
        assert_eq!(answer.status, StatusCode::OK, "{path}: {}", answer.text);
        answer.json()
    }

    /// Sends a request with the admin token.
    pub async fn operate(&self, method: &str, path: &str, body: &Value) -> Answer {
        self.with_token(TOKEN, method, path, body).await
    }

    pub async fn with_token(&self, token: &str, method: &str, path: &str, body: &Value) -> Answer {
        let request = Request::builder().method(method).uri(path).header("authorization", format!("Bearer {token}"));
        self.ask(request.body(Body::from(body.to_string())).unwrap()).await
    }

    /// Adds a named operator, and returns its token.
    pub async fn add_operator(&self, name: &str, role: OperatorRole, valid_ms: Option<u64>) -> String {
        let token = format!("token-of-{name}");
        let digest = Digest::of(token.as_bytes());
        self.decide(Operation::AddOperator { name: name.into(), role, digest, valid_ms }).await;
        token
    }

    /// The cluster, as `id#genesis`.
    pub fn cluster(&self) -> String {
        self.group.read(|state| state.group.cluster.to_string())
    }

    /// A payload with these fields for this cluster, which is valid for ten minutes. The fields may override both.
    pub fn payload(&self, fields: &Value) -> Value {
        let mut payload = json!({ "cluster": self.cluster(), "expires_ms": self.group.now_ms() + 600_000 });
        payload.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        payload
    }

    /// Sends an envelope to the route of its type. Only a list of approvers gets the admin token.
    pub async fn submit(&self, envelope: &Envelope) -> Answer {
        let PayloadKind { method, path, .. } = PayloadKind::find(&envelope.payload_type).unwrap();
        let body = serde_json::to_value(envelope).unwrap();
        if method == "PUT" { self.operate("PUT", path, &body).await } else { self.post(path, body.to_string()).await }
    }

    /// Sends a [payload](Self::payload) that the keys with these numbers have signed.
    pub async fn send<P: Payload>(&self, signers: &[u8], fields: Value) -> Answer {
        self.submit(&sign::<P>(signers, &self.payload(&fields))).await
    }

    pub async fn post(&self, path: &str, body: impl Into<Body>) -> Answer {
        self.ask(Request::post(path).body(body.into()).unwrap()).await
    }

    /// Values that a rejected request must leave unchanged: the last log index, the sum of all balances and the last
    /// settled round.
    pub fn fingerprint(&self) -> (u64, i128, u64) {
        self.group.read(|state| (state.group.applied.0, state.sum(), state.rounds.settled.0))
    }
}

/// The commands that give a new cluster its level and its policies.
pub fn setup(level: FeatureLevel, now_ms: u64) -> Vec<Command> {
    let mut commands = vec![testing::raise_level(level, now_ms)];
    for slot in [Slot::Reward, Slot::Ban, Slot::Signing] {
        commands.extend(installation(slot, "{\"level\":3}", description(), now_ms));
    }
    commands
}

fn installation(slot: Slot, config: &str, description: Description, now_ms: u64) -> Vec<Command> {
    let upload = PolicyUpload::new(slot, slot.name().as_bytes(), description);
    let upload = PolicyUpload { config: config.into(), by: AuthMethod::File, ..upload };
    let mut commands = upload.staging(&[0], now_ms);
    commands.push(decision(upload.activation(), now_ms));
    commands
}

pub fn decision(operation: Operation, now_ms: u64) -> Command {
    Command::Operate(Operate { by: AuthMethod::Console, ..testing::decision(operation, "test", now_ms) })
}

pub fn join_at(n: u8, now_ms: u64) -> Join {
    let join = testing::join(key(n).id(), &format!("follower-{n}"), now_ms);
    Join { ip: Ip::V4([127, 0, 0, n]), port: 7_100 + u16::from(n), ..join }
}

/// The command for [`Rig::settle_with`].
pub fn settlement(
    state: &State,
    ban_policy: &str,
    down: &[u8],
    now_ms: u64,
    change: impl FnOnce(&mut Report, &State),
) -> Command {
    let down: Vec<NodeId> = down.iter().map(|n| key(*n).id()).collect();
    let mut report = testing::report(state, |node| if down.contains(node) { Presence::Down } else { Presence::Up });
    change(&mut report, state);

    let [mut ban, mut reward] = [ban_policy, "flat:10,2"].map(NativePolicy::parse);
    (ban.description, reward.description) = (description(), description());
    Command::Settle(Box::new(testing::settlement(state, report, &ban, &reward, now_ms)))
}

/// Metrics of a super that participates in rounds. This rig opens no rounds, so the metric is set by hand.
fn participating_metrics() -> Arc<SuperMetrics> {
    let metrics = SuperMetrics::new();
    metrics.open.set(1);
    Arc::new(metrics)
}

/// The context of a super's API.
pub fn super_context(name: &str, part: Arc<SuperPart>) -> Context {
    let node = part.node;
    let api = routes::create_api(part, routes::LocalValidators::default());
    Context { node, name: name.into(), ..context(Role::Super, Metrics::new(), api) }
}

pub fn super_part(node: NodeId, group: Group, store: Arc<Store>, order: watch::Receiver<PingOrder>) -> SuperPart {
    let policies = PolicyManager::new(group.clone(), Arc::clone(&store), node, policy::Engine::new().unwrap());
    let streams = ConnectedFollowers::default();
    let checker = Checker::new(CheckerContext {
        node,
        group: group.clone(),
        policies: policies.clone(),
        streams: streams.clone(),
        engine: Default::default(),
        descriptors: 1_024,
    });
    SuperPart {
        node,
        checks: checker.clone(),
        metrics: participating_metrics(),
        listed: Default::default(),
        policies: policies.clone(),
        shadows: Shadows::default(),
        warnings: watch::channel(Arc::default()).1,
        public_inputs: false,
        public_url: None,
        advertises_loopback: true,
        alerts: Alerts::new(AlertSources {
            node,
            group: group.clone(),
            store: Arc::clone(&store),
            hub: Hub::new(group.clone(), node),
            audit_reports: Default::default(),
            checker,
            policies,
            diverged: Gauge::default(),
            certificate: None,
            hooks: None,
            backup_max_age_hours: 0,
            followers: streams.clone(),
        }),
        audit_reports: Default::default(),
        hub: Hub::new(group.clone(), node),
        relay: supernode::records::relay::Relay::new(key(1), Default::default()),
        key: Arc::new(key(1)),
        group,
        store,
        streams,
        announced: AnnouncedNodes::default(),
        order,
        in_memory: true,
    }
}

/// The API of a follower.
pub fn follower(view: FollowerView) -> Router {
    let part = FollowerPart { view: watch::channel(view).1, records: no_records(), metrics: Default::default() };
    node(Role::Follower, Metrics::new(), part)
}

/// The API of a node that is not a super.
pub fn node(role: Role, metrics: Metrics, part: impl RoleApi) -> Router {
    App::new(Arc::new(context(role, metrics, Arc::new(part))), AdminAuth::none()).routers().tcp
}

fn context(role: Role, metrics: Metrics, part: Arc<dyn RoleApi>) -> Context {
    Context {
        node: key(1).id(),
        name: format!("{role}-1"),
        role,
        started: Instant::now(),
        metrics: Arc::new(metrics),
        events: Events::new(RUN),
        public_reads: true,
        public_addresses: false,
        part,
    }
}

/// The record service of a node that knows no validators yet.
pub fn no_records() -> RecordsPart {
    let dialer = Dialer { key: key(1), known: KnownPeers::in_memory(), network_faults: NetworkFaults::default() };
    // These tests forward no records, so nothing receives them.
    let (ingress, _) = Ingress::new(dialer, watch::channel(Vec::new()).1, CancellationToken::new());
    RecordsPart {
        cluster: watch::channel(None).1,
        ingress,
        sync: watch::channel(None).1,
        open_failure: watch::channel(None).1,
        budget: BudgetSource::default(),
        feed: SealedFeed::default(),
        accepts_raw: false,
        directory: watch::channel(None).1,
        has_no_validators: watch::channel(false).1,
        exclusion: watch::channel(None).1,
        keys: Arc::default(),
        accepted: Arc::default(),
    }
}

/// Sends a request and reads the response, which must match the API's description.
pub async fn ask(router: &Router, request: Request<Body>) -> Answer {
    let (method, path) = (request.method().to_string(), request.uri().path().to_owned());
    let response = router.clone().oneshot(request).await.unwrap();
    let (parts, body) = response.into_parts();
    let bytes = body.collect().await.unwrap().to_bytes();
    let text = String::from_utf8(bytes.to_vec()).unwrap();
    let media_type = parts.headers.get("content-type").map_or("", |value| value.to_str().unwrap());
    check_response(&method, &path, parts.status.as_u16(), media_type, &text);
    Answer { status: parts.status, headers: parts.headers, text }
}

/// The description of all policies of the rig.
pub fn description() -> Description {
    let reasons = vec!["missed".into(), "answered".into()];
    Description { name: "rule".into(), version: "1.0.0".into(), reasons, ..Description::default() }
}
