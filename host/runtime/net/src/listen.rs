//! The accept loop for REST clients ([`http`]) and for nodes (gRPC over TLS).
//!
//! A connection costs memory and a file descriptor before its peer is known, so it passes a gate. The [`Gate`] for nodes
//! has four limits: all connections, connections per address, concurrent handshakes, and a deadline for the first
//! bytes. Unlike the gate for clients ([`http_gate`]), it never closes one connection to make room for another,
//! because a follower would miss its ping.
//!
//! Invariant: dropping the loop's future ends all its connections.

pub mod bodies;
mod calls;
pub mod capacity;
pub mod certificate;
pub mod hosts;
pub mod http;
pub mod http2_limits;
pub mod http_gate;
pub mod proxy;

mod activity;
mod half_close;
mod handshakes;
mod https;

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use handshakes::{HandshakeQueue, HandshakeSlot};

/// Pause after `accept` failed for lack of descriptors or memory. Other connections can close meanwhile. The pause is
/// short, so that waiting clients hardly notice it.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(50);
/// Descriptors that are reserved for files, databases, other listeners and outgoing connections.
const OWN_DESCRIPTORS: u64 = 256;
/// A listener accepts this many connections even with few descriptors, so that an operator can find the cause.
const MIN_CONNECTIONS: usize = 16;
/// A limit of open files that macOS accepts. It calls its maximum unlimited, but may refuse that value.
const MACOS_OPEN_MAX: u64 = 10_240;
/// Number of connections that are accepted above the limit if they come from addresses of supers. It is enough for all
/// Raft connections of all other supers.
const RESERVED: usize = 64;
/// Number of remembered addresses of supers.
const MAX_SUPER_NETWORKS: usize = 32;
/// A connection that does not finish within this time after a stop is closed.
pub const CLOSE_WITHIN: Duration = Duration::from_secs(5);

/// Limits of a listener for nodes.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Open connections.
    pub connections: usize,
    /// Open connections of one IPv4 address or IPv6 /64. Loopback is exempt, because it is this machine itself, and so
    /// are the addresses of supers.
    pub per_address: usize,
    /// TLS handshakes that begin at once. Each costs about 0.4 ms of CPU time, for which all other work waits.
    pub handshakes: usize,
    /// Timeout for a free handshake slot, and again for the handshake itself.
    pub handshake_timeout: Duration,
    /// Timeout for the first bytes of a connection, and for its first gRPC call.
    pub first_bytes_timeout: Duration,
}

impl Limits {
    /// Many nodes share an address behind one router or in one data centre. A super takes its number of connections
    /// from its [`capacity`].
    pub const GRPC: Self = Self {
        connections: 20_000,
        per_address: 256,
        handshakes: 8,
        handshake_timeout: Duration::from_secs(5),
        first_bytes_timeout: Duration::from_secs(5),
    };

    /// Lowers the limit of connections to the number of `descriptors` that the process may open, minus `others`,
    /// the number reserved for other listeners.
    #[must_use]
    pub fn capped_to(self, descriptors: u64, others: usize) -> Self {
        let available = descriptors.saturating_sub(OWN_DESCRIPTORS).saturating_sub(others as u64);
        let available = usize::try_from(available).unwrap_or(usize::MAX);
        Self { connections: self.connections.min(available).max(MIN_CONNECTIONS), ..self }
    }
}

/// Raises the limit of open files to what the system allows, and returns it.
pub fn raise_descriptor_limit() -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raise_to = |limit| setrlimit(Resource::Nofile, Rlimit { current: limit, maximum });
    if raise_to(maximum).is_err() && current.is_some_and(|current| current < MACOS_OPEN_MAX) {
        // If the limit cannot be raised, the old one applies.
        let _raised = raise_to(Some(MACOS_OPEN_MAX));
    }

    getrlimit(Resource::Nofile).current.or(current).unwrap_or(u64::MAX)
}

/// Decides which connections a listener for nodes accepts.
#[derive(Debug)]
pub struct Gate {
    limits: Limits,
    open: Mutex<OpenConnections>,
    handshakes: HandshakeQueue,
    /// Connections that were rejected or sent nothing, for `/metrics`.
    rejected: Counter,
    overloaded: AtomicU64,
}

#[derive(Debug, Default)]
struct OpenConnections {
    total: usize,
    by_network: BTreeMap<IpAddr, usize>,
    /// The addresses from which supers connected, the newest last.
    super_networks: VecDeque<IpAddr>,
}

impl Gate {
    /// Starts without connections.
    pub fn new(limits: Limits, rejected: Counter) -> Arc<Self> {
        let handshakes = HandshakeQueue::new(limits.handshakes);
        Arc::new(Self { limits, open: Mutex::default(), handshakes, rejected, overloaded: AtomicU64::new(0) })
    }

    pub const fn limits(&self) -> Limits {
        self.limits
    }

    /// The number of open connections.
    pub fn open_connections(&self) -> usize {
        self.open.lock().total
    }

    /// Connections rejected since the start because the process was at capacity. Rejections of a single address at its
    /// own limit do not count.
    pub fn overloaded(&self) -> u64 {
        self.overloaded.load(Ordering::Relaxed)
    }

    /// Accepts a connection, which counts as open until its permit is dropped. `None` if a limit is reached.
    fn admit(self: &Arc<Self>, from: IpAddr) -> Option<Permit> {
        let mut open = self.open.lock();
        let is_super = open.super_networks.contains(&network(from));
        let reserve = if is_super { RESERVED } else { 0 };
        if open.total >= self.limits.connections + reserve {
            drop(open);
            self.count_overloaded("connections");
            return None;
        }

        let is_exempt = is_super || from.to_canonical().is_loopback();
        let network = (!is_exempt).then(|| network(from));
        if let Some(network) = network {
            let count = open.by_network.entry(network).or_default();
            if *count >= self.limits.per_address {
                self.rejected.inc();
                return None;
            }
            *count += 1;
        }

        open.total += 1;
        Some(Permit { gate: Arc::clone(self), network })
    }

    /// Remembers the address of a super that has proven its key. Connections from there are accepted even if others
    /// have reached the limit.
    pub fn add_super_address(&self, from: IpAddr) {
        let from = network(from);
        let mut open = self.open.lock();
        if !open.super_networks.contains(&from) {
            open.super_networks.push_back(from);
            while open.super_networks.len() > MAX_SUPER_NETWORKS {
                open.super_networks.pop_front();
            }
        }
    }

    /// Takes a handshake slot for a client that has sent its first bytes; `None` if no slot became free in time, or if
    /// the client has left.
    pub async fn acquire_handshake(&self, socket: &TcpStream) -> Option<HandshakeSlot<'_>> {
        let slot = tokio::select! {
            biased;
            slot = timeout(self.limits.handshake_timeout, self.handshakes.acquire()) => slot.ok(),
            // A follower that gives up resets its connection.
            _ = socket.ready(Interest::ERROR) => None,
        };
        if slot.is_none() {
            self.count_overloaded("handshakes");
            return None;
        }

        // The unread bytes keep the socket ready, so this does not wait.
        if socket.ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
            return slot;
        }

        self.count_rejected();
        None
    }

    /// Counts a connection that the node closed because the client sent nothing valid in time, or did not read.
    pub fn count_rejected(&self) {
        self.rejected.inc();
    }

    fn count_overloaded(&self, limit: &'static str) {
        self.rejected.inc();
        log_overload(&self.overloaded, limit);
    }
}

/// Counts a connection that was rejected at a limit. It logs only at powers of two, so that a flood cannot fill the log.
fn log_overload(count: &AtomicU64, limit: &'static str) {
    let rejected = count.fetch_add(1, Ordering::Relaxed) + 1;
    if rejected.is_power_of_two() {
        tracing::warn!(what = limit, turned_away = rejected, "rejecting connections: limit reached");
    }
}

/// Counts one open connection until it is dropped.
#[derive(Debug)]
struct Permit {
    gate: Arc<Gate>,
    /// The network that it counts for; `None` if that has no limit.
    network: Option<IpAddr>,
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut open = self.gate.open.lock();
        open.total = open.total.saturating_sub(1);

        if let Some(network) = self.network
            && let Some(count) = open.by_network.get_mut(&network)
        {
            *count = count.saturating_sub(1);
            if *count == 0 {
                open.by_network.remove(&network);
            }
        }
    }
}

/// The network to which the limit per address applies. For IPv6 that is the /64, because one client usually has a whole
/// /64.
pub fn network(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        v4 @ IpAddr::V4(_) => v4,
        IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & !u128::from(u64::MAX))),
    }
}

/// Accepts the connections of nodes that pass the gate until `stop`. Then waits up to [`CLOSE_WITHIN`] for the open
/// ones and closes the rest. `serve` runs in a separate task for each connection, and should end soon after `stop`.
pub async fn accept<F>(
    listener: TcpListener,
    gate: Arc<Gate>,
    stop: CancellationToken,
    serve: impl Fn(TcpStream, SocketAddr) -> F,
) where
    F: Future<Output = ()> + Send + 'static,
{
    let shared_gate = Arc::clone(&gate);
    let admit = move |socket, from: SocketAddr| {
        let permit = shared_gate.admit(from.ip())?;
        // Without the box, the task would have room for this large future twice.
        let serving = Box::pin(serve(socket, from));
        Some(async move {
            serving.await;
            drop(permit);
        })
    };
    accept_all(listener, stop, admit, |_| false, move || gate.count_overloaded("descriptors")).await;
}

/// The loop of both kinds of listener. `admit` returns the task of a connection, or `None` to close the connection.
/// After a connection from an address that `is_crowded`, the open connections get their turn before the next one.
async fn accept_all<F>(
    listener: TcpListener,
    stop: CancellationToken,
    admit: impl Fn(TcpStream, SocketAddr) -> Option<F>,
    is_crowded: impl Fn(IpAddr) -> bool,
    report_exhausted: impl Fn(),
) where
    F: Future<Output = ()> + Send + 'static,
{
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => break,
            Some(ended) = connections.join_next() => log_panic(ended),
            accepted = listener.accept() => match accepted {
                Ok((socket, from)) => {
                    // Send small messages at once, because the peer waits for each of them.
                    let _best_effort = socket.set_nodelay(true);
                    if let Some(serving) = admit(socket, from) {
                        connections.spawn(serving);
                    }
                    if is_crowded(from.ip()) {
                        tokio::task::yield_now().await;
                    }
                }
                Err(error) if is_exhausted(&error) => {
                    report_exhausted();
                    sleep(EXHAUSTED_PAUSE).await;
                }
                // This error concerns only the connection that was being accepted, which is closed already.
                Err(error) => tracing::debug!(%error, "cannot accept a connection"),
            },
        }
    }

    drop(listener);
    let remaining = async {
        while let Some(ended) = connections.join_next().await {
            log_panic(ended);
        }
    };
    let _is_closed = timeout(CLOSE_WITHIN, remaining).await;
}

fn log_panic(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended
        && error.is_panic()
    {
        tracing::error!(%error, "a connection's task panicked");
    }
}

fn is_exhausted(error: &io::Error) -> bool {
    use rustix::io::Errno;
    [Errno::MFILE, Errno::NFILE, Errno::NOBUFS, Errno::NOMEM]
        .iter()
        .any(|errno| error.raw_os_error() == Some(errno.raw_os_error()))
}

/// Waits for the client's first byte, and returns whether it arrived in time. Later bytes have their own deadlines.
pub async fn first_byte(socket: &TcpStream, within: Duration) -> bool {
    matches!(timeout(within, socket.peek(&mut [0; 1])).await, Ok(Ok(1)))
}

#[cfg(test)]
mod tests;
