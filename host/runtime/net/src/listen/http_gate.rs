//! Decides which connections the REST listener accepts, and how long they may be silent.
//!
//! Addresses [share](crate::share) the connections. A trusted proxy carries the requests of many clients, so it uses
//! the reserve, where no direct client can displace it.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use tokio_util::sync::CancellationToken;

use super::log_overload;
use super::proxy::TrustedProxies;
use crate::share::{Client, Share, Shared};

/// Time without a request after which the connection of a trusted proxy is closed. Proxies reuse connections, and keep
/// them open for up to a minute. If the node closed them earlier, a request that was just being sent would be lost.
const PROXY_IDLE_TIMEOUT: Duration = Duration::from_secs(75);

/// TLS handshakes that begin at once. All requests wait for their processor time.
const HANDSHAKES: usize = 8;

/// Limits of a listener for HTTP.
#[derive(Clone, Copy, Debug)]
pub struct HttpLimits {
    /// Open connections.
    pub connections: usize,
    /// Timeout for the TLS handshake.
    pub handshake_timeout: Duration,
    /// Timeout for the first bytes of a connection and for the head of a request. A client is also disconnected after
    /// this time without a request.
    pub first_bytes_timeout: Duration,
    /// A client that reads nothing for this time, although data is waiting, is disconnected. This includes clients of
    /// event streams.
    pub write_timeout: Duration,
}

impl HttpLimits {
    pub const REST: Self = Self {
        connections: 1_000,
        handshake_timeout: Duration::from_secs(5),
        first_bytes_timeout: Duration::from_secs(5),
        write_timeout: Duration::from_secs(20),
    };
}

/// The connections of one listener.
#[derive(Debug)]
pub struct HttpGate {
    limits: HttpLimits,
    pub(super) proxies: TrustedProxies,
    connections: Shared,
    handshakes: Shared,
    /// Connections that were rejected, displaced or silent, for `/metrics`.
    rejected: Counter,
    /// How often the process had no descriptor for a connection.
    exhausted: AtomicU64,
}

impl HttpGate {
    /// Starts without connections.
    pub fn new(proxies: TrustedProxies, limits: HttpLimits, rejected: Counter) -> Arc<Self> {
        let connections = Shared::new("connections", limits.connections);
        let handshakes = Shared::new("TLS handshakes", HANDSHAKES);
        Arc::new(Self { limits, proxies, connections, handshakes, rejected, exhausted: AtomicU64::new(0) })
    }

    /// The number of open connections.
    pub fn open_connections(&self) -> usize {
        self.connections.used()
    }

    /// Accepts a connection, which must be closed when `must_close` is cancelled.
    pub(super) fn admit(&self, from: IpAddr, must_close: &CancellationToken) -> Option<Share> {
        let share = self.connections.take(self.client(from), 1, must_close);
        if share.is_none() {
            self.count_rejected();
        }
        share
    }

    /// Whether this is a trusted proxy, and connections are scarce. A proxy opens one for each request of a flood. If
    /// they were accepted faster than refused, none would be left for the proxy's other clients.
    pub(super) fn is_crowded_proxy(&self, from: IpAddr) -> bool {
        self.proxies.contains(from) && self.connections.used() > self.limits.connections / 2
    }

    /// Waits until a client may begin its TLS handshake; `None` if its turn does not come in time.
    pub(super) async fn wait_for_handshake(&self, from: IpAddr) -> Option<Share> {
        self.handshakes.wait(self.client(from), self.limits.handshake_timeout).await
    }

    fn client(&self, from: IpAddr) -> Client {
        Client::new(Some(from), self.proxies.contains(from))
    }

    pub(super) fn count_rejected(&self) {
        self.rejected.inc();
    }

    pub(super) fn count_exhausted(&self) {
        self.count_rejected();
        log_overload(&self.exhausted, "descriptors");
    }

    /// The limits of a connection from this address.
    pub(super) fn limits_for(&self, from: IpAddr) -> HttpLimits {
        if !self.proxies.contains(from) {
            return self.limits;
        }
        HttpLimits { first_bytes_timeout: self.limits.first_bytes_timeout.max(PROXY_IDLE_TIMEOUT), ..self.limits }
    }
}
