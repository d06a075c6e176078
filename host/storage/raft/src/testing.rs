//! A group in one process: replicas connected by pipes that can be cut, on disks that outlive them.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test that is set up wrongly may panic"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use kernel::{ClusterId, Command, CreateCluster, FeatureLevel, NodeId, Settings, Super, testing};
use parking_lot::Mutex;
use store::{Disk, Replica, SpoolLocation, Store};
use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, ReadBuf, ReadHalf, WriteHalf, duplex,
};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use wire::pb;

use crate::{BlockingMode, Caller, Connecting, Connector, Group, GroupOptions, Io, Lane, LogRetention, Roster, Timing};

/// Small enough that a benchmark deletes old history, as a cluster does that has run for long.
const HISTORY_BYTES: u64 = 64 << 20;

/// A test that waits longer than this has failed.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(120);

pub async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TEST_TIMEOUT, future).await.expect("in time")
}

/// A usable key for each number.
pub fn key(n: u8) -> NodeId {
    // Not every byte string is a valid key, so this tries several.
    (0..=255).find_map(|last| NodeId::checked([[n; 31].as_slice(), &[last]].concat().try_into().ok()?).ok()).unwrap()
}

pub fn cluster() -> ClusterId {
    testing::cluster_id()
}

/// A usable key for each member.
pub fn member(n: u16) -> NodeId {
    let [a, b] = n.to_be_bytes();
    let bytes = |last: u8| [[9, a, b].as_slice(), &[5; 28], &[last]].concat();
    (0..=255).find_map(|last| NodeId::checked(bytes(last).try_into().ok()?).ok()).unwrap()
}

/// The command with which that member joins.
pub fn join(n: u16) -> Command {
    Command::Join(testing::join(member(n), &format!("node-{n}"), 1))
}

/// The network between replicas: pipes that can be cut and delayed.
#[derive(Debug, Default)]
pub struct TestNetwork {
    listeners: Mutex<BTreeMap<String, (NodeId, mpsc::Sender<TestConnection>)>>,
    cut: Mutex<BTreeSet<(NodeId, NodeId)>>,
    connections: Mutex<Vec<(NodeId, NodeId, Lane, CancellationToken)>>,
    delay: Mutex<Option<(NodeId, Duration)>>,
    /// What the latest connection from one replica to another has measured. The next one deletes it.
    pub round_trips: Mutex<BTreeMap<(NodeId, NodeId), Duration>>,
    /// Delays only the connections for snapshots.
    pub snapshot_delay: Mutex<Duration>,
    /// Replaces the short timeouts of these tests.
    timing: Option<Timing>,
    /// Addresses that the config files of all supers name.
    pub configured: Mutex<BTreeMap<NodeId, String>>,
}

impl TestNetwork {
    /// Breaks all connections between these two, and prevents new ones.
    pub fn cut(&self, a: NodeId, b: NodeId) {
        self.cut.lock().extend([(a, b), (b, a)]);
        self.connections.lock().retain(|(from, to, _, closed)| {
            let between = (*from, *to) == (a, b) || (*from, *to) == (b, a);
            if between {
                closed.cancel();
            }
            !between
        });
    }

    /// Delays everything that this replica sends and receives, on open connections and on new ones.
    pub fn set_delay(&self, node: NodeId, delay: Duration) {
        *self.delay.lock() = Some((node, delay));
    }

    fn delay(&self, a: NodeId, b: NodeId, lane: Lane) -> Duration {
        let snapshot_delay = *self.snapshot_delay.lock();
        if lane == Lane::Snapshots && !snapshot_delay.is_zero() {
            return snapshot_delay;
        }
        self.delay.lock().filter(|(node, _)| [a, b].contains(node)).map_or(Duration::ZERO, |(_, delay)| delay)
    }

    pub fn heal(&self) {
        self.cut.lock().clear();
    }

    /// Number of connections made to a replica for this purpose, without those that were cut.
    pub fn count(&self, to: NodeId, purpose: Lane) -> usize {
        self.connections.lock().iter().filter(|(_, at, lane, _)| *at == to && *lane == purpose).count()
    }
}

/// Carries bytes in one direction, delayed if configured, until either end closes. Then the other direction closes too.
async fn copy_bytes(
    mut from: ReadHalf<DuplexStream>,
    mut to: WriteHalf<DuplexStream>,
    network: Arc<TestNetwork>,
    (a, b, lane): (NodeId, NodeId, Lane),
    closed: CancellationToken,
) {
    let _ends = closed.clone().drop_guard();
    let (sender, mut pieces) = mpsc::channel::<(Instant, Vec<u8>)>(1_024);

    let read = async {
        let mut buffer = vec![0; 16 << 10];
        while let Ok(count @ 1..) = from.read(&mut buffer).await {
            let due = Instant::now() + network.delay(a, b, lane);
            if sender.send((due, buffer[..count].to_vec())).await.is_err() {
                break;
            }
        }
        drop(sender);
    };

    let write = async {
        while let Some((due, piece)) = pieces.recv().await {
            sleep_until(due).await;
            if to.write_all(&piece).await.is_err() {
                break;
            }
        }
    };

    tokio::select! {
        () = closed.cancelled() => {}
        ((), ()) = async { tokio::join!(read, write) } => {}
    }
}

/// Connects one replica to the others.
#[derive(Clone, Debug)]
pub struct TestConnector {
    pub me: NodeId,
    pub network: Arc<TestNetwork>,
}

impl Connector for TestConnector {
    fn connect(&self, to: &Replica, lane: Lane) -> Connecting {
        let me = self.me;
        let network = Arc::clone(&self.network);
        let to = to.clone();
        Box::pin(async move {
            if network.cut.lock().contains(&(me, to.key)) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let listener = network.listeners.lock().get(&to.address).cloned();
            let Some((_, sender)) = listener.filter(|(key, _)| *key == to.key) else {
                return Err(io::ErrorKind::ConnectionRefused.into());
            };

            network.round_trips.lock().remove(&(me, to.key));
            let (ours, a) = duplex(64 << 10);
            let (b, theirs) = duplex(64 << 10);
            let closed = CancellationToken::new();
            network.connections.lock().push((me, to.key, lane, closed.clone()));

            let (from_a, to_a) = tokio::io::split(a);
            let (from_b, to_b) = tokio::io::split(b);
            for (from, into) in [(from_a, to_b), (from_b, to_a)] {
                let copying = copy_bytes(from, into, Arc::clone(&network), (me, to.key, lane), closed.clone());
                tokio::spawn(copying);
            }

            let connection = TestConnection { caller: Caller(me), io: Box::new(theirs) };
            sender.send(connection).await.map_err(|_| io::Error::from(io::ErrorKind::ConnectionRefused))?;
            Ok(Box::new(ours) as Box<dyn Io>)
        })
    }

    fn addresses(&self, key: &NodeId) -> Vec<String> {
        self.network.configured.lock().get(key).cloned().into_iter().collect()
    }

    fn round_trip(&self, key: &NodeId) -> Option<Duration> {
        self.network.round_trips.lock().get(&(self.me, *key)).copied()
    }
}

/// The server's end of a connection.
pub struct TestConnection {
    pub caller: Caller,
    pub io: Box<dyn Io>,
}

impl Connected for TestConnection {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller
    }
}

impl AsyncRead for TestConnection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, to)
    }
}

impl AsyncWrite for TestConnection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, from: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, from)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

/// The supers in a node's config.
#[derive(Clone, Debug, Default)]
pub struct KnownSupers(pub BTreeSet<NodeId>);

impl Roster for KnownSupers {
    fn admits(&self, key: &NodeId) -> bool {
        self.0.contains(key)
    }
}

/// The number, the address and the disks of a super. They remain when it stops.
#[derive(Clone, Debug)]
pub struct SuperSetup {
    pub n: u8,
    /// The host at which it is reached.
    pub host: String,
    pub log: Disk,
    pub state: Disk,
}

impl SuperSetup {
    pub fn new(n: u8) -> Self {
        Self { n, host: format!("super-{n}:7001"), log: Disk::memory(), state: Disk::memory() }
    }

    pub fn key(&self) -> NodeId {
        key(self.n)
    }

    pub fn address(&self) -> String {
        self.host.clone()
    }
}

/// Less simulated time passes with these timeouts than with the default ones.
const SHORT_TIMING: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_millis(450),
    election_max: Duration::from_millis(600),
};

pub fn group_options(setup: &SuperSetup, connector: Arc<dyn Connector>, may_create_cluster: bool) -> GroupOptions {
    let founder = Super { node: setup.key(), name: format!("super-{}", setup.n), address: setup.address() };
    GroupOptions {
        key: setup.key(),
        address: setup.address(),
        log: setup.log.clone(),
        store: Arc::new(Store::open(&setup.state, HISTORY_BYTES).unwrap()),
        spool_location: SpoolLocation::memory(),
        connector,
        roster: Arc::new(KnownSupers((0..8).map(key).collect())),
        timing: SHORT_TIMING,
        log_retention: LogRetention::default(),
        blocking: BlockingMode::Inline,
        watcher: Arc::new(()),
        create_cluster: CreateCluster { founder, ..testing::creation(setup.key(), Settings::default(), 0) },
        may_create_cluster,
    }
}

/// Opens a replica. A cluster that it creates starts at the newest feature level.
pub async fn open_group(options: GroupOptions, clock: Arc<dyn crate::WallClock>) -> Group {
    let is_empty = !options.store.load().unwrap().is_created();
    let group = in_time(Group::open_with_clock(options, clock)).await.unwrap();
    if is_empty && group.leadership().borrow().ready {
        in_time(group.propose(testing::raise_level(FeatureLevel::NEWEST, group.now_ms()))).await.unwrap().unwrap();
    }
    group
}

/// A running super.
pub struct Node {
    pub setup: SuperSetup,
    pub group: Group,
    network: Arc<TestNetwork>,
    serving: tokio::task::JoinHandle<()>,
}

impl Node {
    pub async fn start(network: &Arc<TestNetwork>, setup: &SuperSetup, may_create_cluster: bool) -> Self {
        Self::start_with(network, setup, may_create_cluster, |_| {}).await
    }

    pub async fn start_with(
        network: &Arc<TestNetwork>,
        setup: &SuperSetup,
        may_create_cluster: bool,
        change: impl FnOnce(&mut GroupOptions),
    ) -> Self {
        Self::start_with_clock(network, setup, may_create_cluster, change, Arc::new(crate::time::SystemClock)).await
    }

    pub async fn start_with_clock(
        network: &Arc<TestNetwork>,
        setup: &SuperSetup,
        may_create_cluster: bool,
        change: impl FnOnce(&mut GroupOptions),
        clock: Arc<dyn crate::WallClock>,
    ) -> Self {
        let mut options = group_options(setup, connector(network, setup), may_create_cluster);
        options.timing = network.timing.unwrap_or(options.timing);
        change(&mut options);
        let group = open_group(options, clock).await;

        let (listener, pipes) = mpsc::channel(64);
        network.listeners.lock().insert(setup.address(), (setup.key(), listener));
        let incoming = ReceiverStream::new(pipes);
        let incoming = tokio_stream::StreamExt::map(incoming, Ok::<_, io::Error>);
        let server = Server::builder().add_service(group.server()).serve_with_incoming(incoming);
        let serving = tokio::spawn(async move {
            let _ended = server.await;
        });

        Self { setup: setup.clone(), group, network: Arc::clone(network), serving }
    }

    pub fn key(&self) -> NodeId {
        self.setup.key()
    }

    /// Cuts all its connections, and prevents new ones.
    pub fn isolate(&self) {
        (0..8).map(key).filter(|other| *other != self.key()).for_each(|other| self.network.cut(self.key(), other));
    }

    fn disconnect(&self) {
        self.network.listeners.lock().remove(&self.setup.address());
        self.network.connections.lock().retain(|(from, to, _, closed)| {
            let ours = *from == self.key() || *to == self.key();
            if ours {
                closed.cancel();
            }
            !ours
        });
        self.serving.abort();
    }

    /// Stops as after `kill -9`.
    pub async fn kill(self) -> SuperSetup {
        self.disconnect();
        in_time(self.group.kill()).await;
        self.setup.clone()
    }

    /// Stops gracefully.
    pub async fn stop(self) -> SuperSetup {
        in_time(self.group.stop(Duration::from_secs(10))).await;
        self.disconnect();
        self.setup.clone()
    }

    pub fn members(&self) -> usize {
        self.group.read(|state| state.members.len())
    }

    /// Waits until its state has this number of members.
    pub async fn wait_for_members(&self, members: usize) {
        let mut applied = self.group.applied();
        in_time(async {
            while self.members() < members {
                applied.changed().await.unwrap();
            }
        })
        .await;
        assert_eq!(self.members(), members);
    }
}

/// A group with this number of voters, the first of which leads.
pub async fn group(voters: u8) -> (Arc<TestNetwork>, Vec<Node>) {
    group_on(Arc::default(), voters).await
}

pub async fn group_with_default_timing(voters: u8) -> (Arc<TestNetwork>, Vec<Node>) {
    group_on(Arc::new(TestNetwork { timing: Some(Timing::default()), ..TestNetwork::default() }), voters).await
}

async fn group_on(network: Arc<TestNetwork>, voters: u8) -> (Arc<TestNetwork>, Vec<Node>) {
    let mut nodes = vec![Node::start(&network, &SuperSetup::new(0), true).await];
    for n in 1..voters {
        let node = Node::start(&network, &SuperSetup::new(n), false).await;
        add_voter(&nodes[0], &node).await;
        nodes.push(node);
    }
    (network, nodes)
}

/// Adds and promotes a super.
pub async fn add_voter(leader: &Node, node: &Node) {
    in_time(leader.group.add(node.key(), node.setup.address())).await.unwrap();
    in_time(node.group.wait_until_joined()).await.unwrap();
    promote(leader, node.key()).await;
}

/// Promotes a super as soon as it has caught up.
pub async fn promote(leader: &Node, key: NodeId) {
    use crate::RefusalCode::{NotCaughtUp, Quorum, Unreachable};
    in_time(async {
        loop {
            match leader.group.promote(key).await {
                Ok(_) => return,
                Err(crate::ChangeError::Refused { code: NotCaughtUp | Unreachable | Quorum, .. }) => {
                    // The super is still receiving entries that it lacks. Sleeping gives it time: simulated time
                    // advances only when no other task can run.
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                Err(error) => panic!("{error}"),
            }
        }
    })
    .await;
}

/// Waits until one of these supers leads, and returns its position.
pub async fn leader(nodes: &[Node]) -> usize {
    in_time(async {
        let mut watches: Vec<_> = nodes.iter().map(|node| node.group.leadership()).collect();
        loop {
            if let Some(at) = watches.iter_mut().position(|watch| watch.borrow_and_update().ready) {
                return at;
            }
            let changes = watches.iter_mut().map(|watch| Box::pin(watch.changed()));
            let _ = futures_util::future::select_all(changes).await;
        }
    })
    .await
}

pub fn connector(network: &Arc<TestNetwork>, setup: &SuperSetup) -> Arc<dyn Connector> {
    Arc::new(TestConnector { me: setup.key(), network: Arc::clone(network) })
}

/// The route of a sender that names this level, and is not fenced.
pub fn route(from: u64, to: u64, level: FeatureLevel) -> pb::Route {
    let incarnation = u64::from_be_bytes(*cluster().genesis.0.first_chunk().unwrap());
    pb::Route { from, to, incarnation, level: level.0, fenced_to: None }
}

/// Sends a vote request with the key of the super `by`, and returns whether the vote was granted.
pub async fn request_vote(
    network: &Arc<TestNetwork>,
    by: u8,
    of: &Node,
    route: pb::Route,
) -> Result<bool, tonic::Status> {
    let replica = Replica { key: of.key(), address: of.setup.address(), name: String::new() };
    let channel = crate::connect(connector(network, &SuperSetup::new(by)), &replica, Lane::Calls);

    let vote = Some(pb::LeaderVote { term: 99, replica: route.from, committed: false });
    let introduction = Some(pb::Introduction { address: SuperSetup::new(by).address(), ..Default::default() });
    let request = pb::VoteRequest { route: Some(route), vote, hand_over: true, introduction, last: None };
    let answer = in_time(pb::raft_client::RaftClient::new(channel).vote(request)).await;
    answer.map(|answer| answer.into_inner().granted)
}
