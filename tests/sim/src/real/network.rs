//! The network between real replicas. A connection has a byte stream in each direction. Data arrives with a delay and
//! in order. Lost data is retransmitted, and during a cut it waits until the cut ends. When a process ends, its
//! connections break. When a machine is down, its peers get no answer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use kernel::NodeId;
use kernel::base::random::{Random, mix};
use parking_lot::{Mutex, MutexGuard};
use raft::{Caller, Connecting, Connector, Io, Lane, RaftServer};
use store::Replica;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use tonic::codegen::Service as _;

use super::connection::{Connection, Endpoint};
use crate::net::NetworkQuality;
use crate::raft::Id;
use crate::random::Draw as _;
use crate::{MS, Micros};

/// Delay of the first retransmission. It doubles with each further one.
const RETRANSMISSION_US: Micros = 200 * MS;
/// HTTP/2 flow control window of streams and connections, as in the program.
const WINDOW_BYTES: u32 = 4 << 20;

/// The network. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct RealNetwork {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    inner: Mutex<Inner>,
    /// Notified when a cut has ended or a process has started.
    healed: Notify,
}

#[derive(Debug)]
pub(super) struct Inner {
    random: Random,
    quality: NetworkQuality,
    /// The least delay between two supers.
    distance_us: Micros,
    /// Number of current faults that cut a connection, by sender and receiver.
    cuts: BTreeMap<(Id, Id), u32>,
    /// Servers by address.
    servers: BTreeMap<String, ServerEntry>,
    /// Addresses of machines that are down and do not answer.
    silent: BTreeSet<String>,
    pub(super) connections: BTreeMap<u64, Connection>,
    connection_count: u64,
    /// A hash of the order and sizes of all sent pieces.
    pub(super) digest: u64,
    pub(super) bytes: u64,
}

#[derive(Clone)]
struct ServerEntry {
    id: Id,
    key: NodeId,
    server: RaftServer,
}

impl fmt::Debug for ServerEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerEntry").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Inner {
    pub(super) fn is_cut(&self, from: Id, to: Id) -> bool {
        self.cuts.get(&(from, to)).is_some_and(|cuts| *cuts > 0)
    }

    /// A random delay for a piece.
    pub(super) fn delay(&mut self) -> Duration {
        let quality = self.quality;
        let mut delay_us = self.distance_us + 200 + self.random.below(2 * MS) + self.random.below(quality.delay_us);
        let mut retry_us = RETRANSMISSION_US;
        while retry_us < 8 * RETRANSMISSION_US && self.random.chance_bp(quality.lost_bp) {
            delay_us += retry_us;
            retry_us *= 2;
        }
        Duration::from_micros(delay_us)
    }

    /// Adds a sent piece to the digest.
    pub(super) fn record_traffic(&mut self, connection: u64, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        self.digest = mix(self.digest ^ connection ^ (bytes.len() as u64) << 32);
    }
}

impl RealNetwork {
    pub(crate) fn new(seed: u64) -> Self {
        let inner = Inner {
            random: Random::new(mix(seed ^ 0x7769_7265)),
            quality: NetworkQuality::default(),
            distance_us: 0,
            cuts: BTreeMap::new(),
            servers: BTreeMap::new(),
            silent: BTreeSet::new(),
            connections: BTreeMap::new(),
            connection_count: 0,
            digest: 0,
            bytes: 0,
        };
        Self { shared: Arc::new(Shared { inner: Mutex::new(inner), healed: Notify::new() }) }
    }

    pub(super) fn inner(&self) -> MutexGuard<'_, Inner> {
        self.shared.inner.lock()
    }

    /// A hash of all traffic.
    pub(crate) fn digest(&self) -> u64 {
        let inner = self.inner();
        mix(inner.digest ^ inner.bytes)
    }

    pub(crate) fn set_quality(&self, quality: NetworkQuality) {
        self.inner().quality = quality;
    }

    /// Adds this delay to everything that is sent.
    pub(crate) fn set_distance(&self, one_way_us: Micros) {
        self.inner().distance_us = one_way_us;
    }

    /// Cuts the connections between pairs of supers, or ends this cut if `cut` is false.
    pub(crate) fn cut(&self, pairs: &BTreeSet<(Id, Id)>, cut: bool) {
        let mut inner = self.inner();
        for pair in pairs {
            let cuts = inner.cuts.entry(*pair).or_default();
            *cuts = if cut { *cuts + 1 } else { cuts.saturating_sub(1) };
        }
        if !cut {
            inner.connections.values_mut().for_each(Connection::wake);
            drop(inner);
            self.shared.healed.notify_waiters();
        }
    }

    /// Starts the server of a process. Breaks remaining connections of the previous process.
    pub(crate) fn start_server(&self, id: Id, key: NodeId, address: &str, server: RaftServer) {
        let mut inner = self.inner();
        for connection in inner.connections.values_mut().filter(|connection| connection.is_of(id)) {
            connection.break_off();
        }
        inner.silent.remove(address);
        inner.servers.insert(address.to_owned(), ServerEntry { id, key, server });
        drop(inner);
        self.shared.healed.notify_waiters();
    }

    /// Stops the server of a process. Reachable peers notice it at once, unless the machine is down too.
    pub(crate) fn stop_server(&self, id: Id, address: &str, is_machine_down: bool) {
        let mut inner = self.inner();
        inner.servers.remove(address);
        if is_machine_down {
            inner.silent.insert(address.to_owned());
        }
        let cuts = inner.cuts.clone();
        let is_cut = |from, to| cuts.get(&(from, to)).is_some_and(|cuts| *cuts > 0);
        for connection in inner.connections.values_mut().filter(|connection| connection.is_of(id)) {
            connection.end(id, !is_machine_down && !is_cut(id, connection.other(id)));
        }
    }

    /// The connector that a machine's replica uses.
    pub(crate) fn connector(&self, id: Id, key: NodeId) -> Arc<dyn Connector> {
        Arc::new(MachineConnector { id, key, network: self.clone() })
    }

    async fn connect(self, from: Id, key: NodeId, to: Replica) -> io::Result<Box<dyn Io>> {
        let request = self.inner().delay();
        let response = self.inner().delay();
        // The handshake of TLS takes a second round trip.
        let handshake = Duration::from_micros(2 * self.inner().distance_us);
        sleep(request + response + handshake).await;
        loop {
            let healed = self.shared.healed.notified();
            {
                let mut inner = self.inner();
                let server = inner.servers.get(&to.address).cloned();
                match server {
                    Some(entry) if inner.is_cut(from, entry.id) || inner.is_cut(entry.id, from) => {}
                    Some(entry) if entry.key == to.key => {
                        inner.connection_count += 1;
                        let number = inner.connection_count;
                        inner.connections.insert(number, Connection::new([from, entry.id], Instant::now()));
                        drop(inner);
                        let ours = Endpoint::new(self.clone(), number, 0);
                        serve(Endpoint::new(self.clone(), number, 1), entry.server, Caller(key));
                        return Ok(Box::new(ours));
                    }
                    None if inner.silent.contains(&to.address) => {}
                    Some(_) | None => return Err(io::ErrorKind::ConnectionRefused.into()),
                }
            }
            healed.await;
        }
    }
}

/// Serves a connection with the same settings as the program.
fn serve(endpoint: Endpoint, server: RaftServer, caller: Caller) {
    let service = service_fn(move |mut request: hyper::Request<Incoming>| {
        request.extensions_mut().insert(caller);
        let mut server = server.clone();
        async move { server.call(request).await }
    });
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        // The date header would contain the real time.
        .auto_date_header(false)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .serve_connection(TokioIo::new(endpoint), service);
    tokio::spawn(async move {
        let _ended = connection.await;
    });
}

/// Connects a machine's replica to its peers.
#[derive(Debug)]
struct MachineConnector {
    id: Id,
    key: NodeId,
    network: RealNetwork,
}

impl Connector for MachineConnector {
    fn connect(&self, to: &Replica, _lane: Lane) -> Connecting {
        Box::pin(self.network.clone().connect(self.id, self.key, to.clone()))
    }
}
