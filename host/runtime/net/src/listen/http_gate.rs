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

use super::calls::SHARED_CALLS;
use super::log_overload;
use super::proxy::TrustedProxies;
use crate::share::{Client, Share, Shared};

/// TLS handshakes that begin at once. All requests wait for their processor time.
const HANDSHAKES: usize = 8;

/// Limits of a listener for HTTP.
#[derive(Clone, Copy, Debug)]
pub struct HttpLimits {
    /// Open connections.
    pub connections: usize,
    /// Timeout for a client's turn to begin its TLS handshake.
    pub handshake_timeout: Duration,
    /// Timeout for the TLS handshake, and again for the head of the first request. [Progress](crate::progress) extends
    /// it.
    pub first_request_timeout: Duration,
    /// Timeout for the next request. Clients and proxies reuse a connection for up to a minute. If the node closed it
    /// earlier, a request that was just being sent would be lost.
    pub idle_timeout: Duration,
}

impl HttpLimits {
    pub const REST: Self = Self {
        connections: 1_000,
        handshake_timeout: Duration::from_secs(5),
        first_request_timeout: Duration::from_secs(5),
        idle_timeout: Duration::from_secs(75),
    };
}

/// The connections of one listener.
#[derive(Debug)]
pub struct HttpGate {
    limits: HttpLimits,
    pub(super) proxies: TrustedProxies,
    connections: Shared,
    handshakes: Shared,
    calls: Shared,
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
        let calls = Shared::new("calls over HTTP/2", SHARED_CALLS);
        Arc::new(Self { limits, proxies, connections, handshakes, calls, rejected, exhausted: AtomicU64::new(0) })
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

    /// Accepts one of the [calls](super::calls) that all connections share.
    pub(super) fn admit_call(&self, from: IpAddr, must_close: &CancellationToken) -> Option<Share> {
        self.calls.take(self.client(from), 1, must_close)
    }

    /// Whether the open connections must get their turn before the next one is accepted.
    ///
    /// A proxy opens a connection for each request of a flood. If they were accepted faster than refused, none would be
    /// left for the proxy's other clients. The same holds if connections were displaced faster than they close.
    pub(super) fn is_crowded(&self, from: IpAddr) -> bool {
        self.connections.leaving() > self.limits.connections / 16
            || self.proxies.contains(from) && self.connections.used() > self.limits.connections / 2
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

    /// The limits of a connection from this address. Proxies open spare connections, which are idle from the start.
    pub(super) fn limits_for(&self, from: IpAddr) -> HttpLimits {
        if !self.proxies.contains(from) {
            return self.limits;
        }
        HttpLimits { first_request_timeout: self.limits.idle_timeout, ..self.limits }
    }
}
