//! Connections to other supers over TCP and TLS 1.3. Each side checks the other's pinned key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use config::PeerAddress;
use futures_util::future::join_all;
use kernel::NodeId;
use net::connect::{CONNECT_TIMEOUT, LocalEndpoint, connect};
use net::dial::dial;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use net::network_faults::NetworkFaults;
use net::tls::ClientTls;
use parking_lot::RwLock;
use raft::{Connecting, Connector, Io, Lane, Roster};
use store::Replica;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_rustls::TlsConnector;

/// Wait between two attempts to learn a key.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest of this many round trips is the distance of a super, because a busy machine delays single ones.
const ROUND_TRIP_SAMPLES: usize = 3;

/// Opens connections to other supers, and stores the supers that the config names. Clones share that list.
#[derive(Clone)]
pub struct SuperConnector {
    /// This super's key. It is `None` only in tests, which cannot connect.
    key: Option<NodeKey>,
    network_faults: NetworkFaults,
    /// The supers of the config, each with its expected addresses.
    configured: Arc<RwLock<BTreeMap<NodeId, BTreeSet<String>>>>,
    /// The round trips of the latest connections to each super.
    round_trips: Arc<RwLock<BTreeMap<NodeId, Vec<Duration>>>>,
    /// Changes when a key is added.
    learned: watch::Sender<()>,
}

impl fmt::Debug for SuperConnector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SuperConnector").field("configured", &self.configured).finish_non_exhaustive()
    }
}

impl SuperConnector {
    /// Starts with this super's key and the supers of its config. [`SuperConnector::learn_keys`] adds the supers
    /// without a configured key.
    pub fn new(key: NodeKey, supers: &[PeerAddress], network_faults: NetworkFaults) -> Self {
        let connector = Self {
            key: Some(key),
            network_faults,
            configured: Arc::default(),
            round_trips: Arc::default(),
            learned: watch::Sender::default(),
        };
        for address in supers {
            if let Some(key) = address.key {
                connector.add_address(key, address);
            }
        }
        connector
    }

    /// Adds an address at which a super is expected.
    pub(crate) fn add_address(&self, key: NodeId, at: &PeerAddress) {
        let address = PeerAddress { key: None, ..at.clone() }.to_string();
        if self.configured.write().entry(key).or_default().insert(address) {
            self.learned.send_replace(());
        }
    }

    /// The key of each configured or learned super, with each of its addresses.
    pub(crate) fn supers(&self) -> Vec<(NodeId, String)> {
        let configured = self.configured.read();
        configured.iter().flat_map(|(key, addresses)| addresses.iter().map(|at| (*key, at.clone()))).collect()
    }

    /// Changes when another key may belong to a super.
    pub(crate) fn learned(&self) -> watch::Receiver<()> {
        self.learned.subscribe()
    }

    /// Creates a connector whose connections always fail, for a group of one super.
    #[cfg(any(test, feature = "testing"))]
    pub fn none() -> Self {
        Self {
            key: None,
            network_faults: NetworkFaults::default(),
            configured: Arc::default(),
            round_trips: Arc::default(),
            learned: watch::Sender::default(),
        }
    }

    /// Asks supers without a configured key for their key, until all have answered. The first key is pinned, and
    /// another one is rejected later. See `protocol.md#identity`.
    pub async fn learn_keys(self, known: Arc<KnownPeers>, supers: Vec<PeerAddress>) {
        let Some(key) = &self.key else { return };
        // An address that does not answer must not delay the others.
        join_all(supers.iter().map(|to| self.learn_key(key, &known, to))).await;
    }

    async fn learn_key(&self, key: &NodeKey, known: &KnownPeers, to: &PeerAddress) {
        let mut logged_errors: BTreeSet<String> = BTreeSet::new();
        loop {
            match dial(key, known, &self.network_faults, to, LocalEndpoint::ANY, CONNECT_TIMEOUT).await {
                Ok((_, presented)) => {
                    tracing::info!(address = %to, key = %presented, "learned the key of a super");
                    return self.add_address(presented, to);
                }
                Err(error) => {
                    let why = error.to_string();
                    if logged_errors.insert(why.clone()) {
                        tracing::warn!(address = %to, why, "cannot learn the key of a super yet; retrying");
                    }
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

impl Connector for SuperConnector {
    fn connect(&self, to: &Replica, _: Lane) -> Connecting {
        let key = self.key.clone();
        let network_faults = self.network_faults.clone();
        let to = to.clone();
        let round_trips = Arc::clone(&self.round_trips);
        Box::pin(async move {
            let key = key.ok_or(io::ErrorKind::NotConnected)?;
            let at = config::parse_address(&to.address).map_err(io::Error::other)?;
            let start = Instant::now();
            let socket = connect(&at.host, at.port, LocalEndpoint::ANY, CONNECT_TIMEOUT).await?;
            let connecting = start.elapsed();

            let socket = network_faults.wrap(socket, key.id(), Some(to.key));
            let tls = ClientTls::new(&key, Some(to.key)).map_err(io::Error::other)?;
            let handshake = TlsConnector::from(tls.config.clone()).connect(tls.name.clone(), socket).await;
            let stream = handshake.map_err(|error| match tls.presented_key() {
                Some(presented) if presented != to.key => {
                    io::Error::other(format!("{} presents the key {presented}, not {}", to.address, to.key))
                }
                Some(_) | None => error,
            })?;

            // Each step takes one round trip. A lookup can delay the first one, and a busy super the second.
            let round_trip = connecting.min(start.elapsed().saturating_sub(connecting));
            let mut round_trips = round_trips.write();
            let samples = round_trips.entry(to.key).or_default();
            samples.insert(0, round_trip);
            samples.truncate(ROUND_TRIP_SAMPLES);
            Ok(Box::new(stream) as Box<dyn Io>)
        })
    }

    fn addresses(&self, key: &NodeId) -> Vec<String> {
        let configured = self.configured.read();
        configured.get(key).into_iter().flatten().cloned().collect()
    }

    fn round_trip(&self, key: &NodeId) -> Option<Duration> {
        self.round_trips.read().get(key)?.iter().min().copied()
    }
}

impl Roster for SuperConnector {
    fn admits(&self, key: &NodeId) -> bool {
        self.configured.read().contains_key(key)
    }
}
