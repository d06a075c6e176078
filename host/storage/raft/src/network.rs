//! Connections to the other replicas, which a [`Connector`] makes, and openraft's calls over them.
//!
//! Appends, heartbeats, snapshots and other calls each have their own connection, so that a snapshot never delays a
//! heartbeat. Every call has a deadline. An unreachable replica is an error and never an answer: otherwise a replica
//! that is cut off could take missing answers for votes.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use hyper_util::rt::TokioIo;
use kernel::NodeId;
use openraft::RaftNetworkFactory;
use parking_lot::Mutex;
use store::Replica;
use tokio::time::{Instant, timeout_at};
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint};
use tower::{Service, service_fn};
pub use wire::Io;
use wire::pb::raft_client::RaftClient;
use wire::pb::{ReadClockRequest, Route};
use wire::raft::MESSAGE_BYTES;

use crate::blocking::BlockingMode;
use crate::dial::Dialer;
use crate::divergence::SharedCheck;
use crate::introduce::Introducer;
use crate::types::Types;

mod append;
mod calls;
mod rivals;
mod snapshot;
mod transfers;

pub(crate) use calls::{CallError, Calls};
use rivals::Rivals;
use transfers::{ShownFailure, Transfers};

/// Maximum number of received bytes in flight, in each stream and in each connection. The server sets its own limit for
/// the other direction.
const WINDOW_BYTES: u32 = 4 << 20;
/// Time limit for connecting, with the handshake.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);
/// Idle time after which a keep-alive ping checks a connection.
const KEEP_ALIVE: Duration = Duration::from_secs(2);
/// Time for the answer to that ping.
const KEEP_ALIVE_ANSWER: Duration = Duration::from_secs(2);
/// The same for snapshots. The ping waits behind a full window of pieces, and a broken transfer starts from the beginning.
const SNAPSHOT_KEEP_ALIVE_ANSWER: Duration = Duration::from_secs(30);
/// Maximum number of calls that wait for a connection.
const WAITING: usize = 64;
/// Maximum number of stored connections. It is enough for all lanes to all replicas, even during a membership change.
/// Above it, all are dropped and opened again when needed.
const CHANNELS: usize = 128;

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Entries and votes.
    Appends,
    Heartbeats,
    /// Snapshots of the state.
    Snapshots,
    /// All other calls.
    Calls,
    /// Messages about rounds. They are not part of the log, but supers connect for them in the same way.
    Rounds,
}

/// A connection that is being made.
pub type Connecting = Pin<Box<dyn Future<Output = io::Result<Box<dyn Io>>> + Send>>;

/// Makes connections to replicas, and authenticates the replicas by their key. This crate does not check keys itself.
pub trait Connector: fmt::Debug + Send + Sync + 'static {
    /// Connects to a replica. Fails unless the other side proves that it has the replica's key.
    fn connect(&self, to: &Replica, lane: Lane) -> Connecting;

    /// Other addresses at which the super with this key may be reached, such as those in the config.
    fn addresses(&self, _key: &NodeId) -> Vec<String> {
        Vec::new()
    }

    /// The round trip to the super with this key, as measured by the latest connections.
    fn round_trip(&self, _key: &NodeId) -> Option<Duration> {
        None
    }
}

/// All connections of one replica.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    dialer: Dialer,
    introducer: Arc<Introducer>,
    state_check: Arc<SharedCheck>,
    blocking: BlockingMode,
    channels: Mutex<BTreeMap<(u64, Lane), (Replica, Channel)>>,
    addresses: ReplicaAddresses,
    rivals: Rivals,
    transfers: Transfers,
}

/// The replicas with their current addresses, by replica id. openraft keeps a client for a leader's whole term, and the
/// replica may move during that time.
type ReplicaAddresses = Arc<Mutex<BTreeMap<u64, Replica>>>;

impl Network {
    pub(crate) fn new(
        introducer: Arc<Introducer>,
        state_check: Arc<SharedCheck>,
        dialer: Dialer,
        blocking: BlockingMode,
    ) -> Self {
        let channels = Mutex::default();
        let addresses = ReplicaAddresses::default();
        let rivals = Rivals::default();
        let transfers = Transfers::default();
        let inner = Inner { dialer, introducer, state_check, blocking, channels, addresses, rivals, transfers };
        Self { inner: Arc::new(inner) }
    }

    pub(crate) fn transfers(&self) -> &Transfers {
        &self.inner.transfers
    }

    pub(crate) fn rivals(&self) -> &Rivals {
        &self.inner.rivals
    }

    /// Makes a call without effect on the connections for votes and heartbeats, which opens them or finds them broken.
    pub(crate) async fn keep_open(&self, to: u64, replica: &Replica, deadline: Instant) {
        let call = async |lane| {
            let Peer { route, mut client, .. } = self.peer(to, replica, lane);
            let _may_be_down = timeout_at(deadline, client.read_clock(ReadClockRequest { route: Some(route) })).await;
        };
        tokio::join!(call(Lane::Appends), call(Lane::Heartbeats));
    }

    /// Sets the addresses of the replicas for later connections.
    pub(crate) fn set_addresses(&self, replicas: BTreeMap<u64, Replica>) {
        *self.inner.addresses.lock() = replicas;
    }

    /// The connection to a replica. It is opened at its first use, and opened again after a failure.
    fn channel(&self, to: u64, replica: &Replica, lane: Lane) -> Channel {
        let mut channels = self.inner.channels.lock();
        if let Some((known, channel)) = channels.get(&(to, lane))
            && (&known.key, &known.address) == (&replica.key, &replica.address)
        {
            return channel.clone();
        }

        if channels.len() >= CHANNELS {
            channels.clear();
        }
        let channel = lazy_channel(self.inner.dialer.clone(), Arc::clone(&self.inner.addresses), to, replica, lane);
        channels.insert((to, lane), (replica.clone(), channel.clone()));
        channel
    }

    fn peer(&self, to: u64, replica: &Replica, lane: Lane) -> Peer {
        let client = client(self.channel(to, replica, lane));
        let introducer = Arc::clone(&self.inner.introducer);
        let route = introducer.route(to);
        let state_check = Arc::clone(&self.inner.state_check);
        let rivals = self.inner.rivals.clone();

        Peer {
            id: to,
            route,
            key: replica.key,
            client,
            blocking: self.inner.blocking,
            introducer,
            state_check,
            rivals,
            transfers: self.inner.transfers.clone(),
            failed_snapshots: 0,
            snapshot_failure: None,
        }
    }
}

/// A connection to a replica. It is opened at its first use, and opened again after a failure.
pub fn connect(connector: Arc<dyn Connector>, to: &Replica, lane: Lane) -> Channel {
    lazy_channel(Dialer::new(connector), ReplicaAddresses::default(), 0, to, lane)
}

fn lazy_channel(dialer: Dialer, addresses: ReplicaAddresses, id: u64, to: &Replica, lane: Lane) -> Channel {
    let to = to.clone();
    let dial = move || -> Connecting {
        let current = addresses.lock().get(&id).cloned();
        let to = current.filter(|current| current.key == to.key).unwrap_or_else(|| to.clone());
        let dialer = dialer.clone();
        Box::pin(async move { dialer.dial(&to, lane).await })
    };

    let mut endpoint = endpoint();
    if lane == Lane::Snapshots {
        endpoint = endpoint.keep_alive_timeout(SNAPSHOT_KEEP_ALIVE_ANSWER);
    }
    endpoint.buffer_size(WAITING).connect_with_connector_lazy(tonic_connector(Box::new(dial)))
}

fn endpoint() -> Endpoint {
    Endpoint::from_static("http://pingward.node")
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE_ANSWER)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
}

type Connection = TokioIo<Box<dyn Io>>;

/// Connects with `dial`, within the time limit. tonic's client is compiled for each type of connector, so all channels
/// use this one.
fn tonic_connector(
    mut dial: Box<dyn FnMut() -> Connecting + Send>,
) -> impl Service<Uri, Response = Connection, Error = io::Error, Future = BoxFuture<'static, io::Result<Connection>>> {
    service_fn(move |_: Uri| -> BoxFuture<'static, _> {
        let connecting = dial();
        Box::pin(async move {
            let connected = tokio::time::timeout(CONNECT_WITHIN, connecting).await;
            connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())).map(TokioIo::new)
        })
    })
}

fn client(channel: Channel) -> RaftClient<Channel> {
    RaftClient::new(channel).max_decoding_message_size(MESSAGE_BYTES).max_encoding_message_size(MESSAGE_BYTES)
}

/// The client for one replica over one lane.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    id: u64,
    route: Route,
    key: NodeId,
    client: RaftClient<Channel>,
    blocking: BlockingMode,
    introducer: Arc<Introducer>,
    state_check: Arc<SharedCheck>,
    rivals: Rivals,
    transfers: Transfers,
    /// openraft uses one client for all attempts to send a snapshot.
    failed_snapshots: u32,
    snapshot_failure: Option<Arc<ShownFailure>>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &Replica) -> Peer {
        self.peer(target, node, Lane::Appends)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Replica) -> Peer {
        self.peer(target, node, Lane::Heartbeats)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Replica) -> Peer {
        self.peer(target, node, Lane::Snapshots)
    }
}
