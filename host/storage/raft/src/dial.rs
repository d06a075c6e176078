//! Connects to replicas that may have moved: tries the address in the log first, then the other known addresses. The
//! connector checks the key of the other side, so a wrong address costs only time.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use kernel::NodeId;
use parking_lot::Mutex;
use store::Replica;
use wire::stagger::first_success;

use crate::network::{Connector, Io, Lane};

/// Connects to replicas. Clones share the known addresses.
#[derive(Clone, Debug)]
pub(crate) struct Dialer {
    connector: Arc<dyn Connector>,
    addresses: Arc<Mutex<KnownAddresses>>,
}

#[derive(Debug, Default)]
struct KnownAddresses {
    /// The address that each super reported.
    reported: BTreeMap<NodeId, String>,
    /// The address at which each super last answered.
    reached: BTreeMap<NodeId, String>,
}

impl Dialer {
    pub(crate) fn new(connector: Arc<dyn Connector>) -> Self {
        Self { connector, addresses: Arc::default() }
    }

    /// Records the address that a super reported, after it proved its key.
    pub(crate) fn set_reported_address(&self, key: NodeId, address: String) {
        if !address.is_empty() {
            self.addresses.lock().reported.insert(key, address);
        }
    }

    /// The address at which a super last answered, if it is not `from`.
    pub(crate) fn new_address(&self, key: &NodeId, from: &str) -> Option<String> {
        self.addresses.lock().reached.get(key).filter(|address| *address != from).cloned()
    }

    pub(crate) fn round_trip(&self, key: &NodeId) -> Option<Duration> {
        self.connector.round_trip(key)
    }

    /// Connects to a replica at its listed address only.
    pub(crate) async fn dial_exact(&self, to: &Replica, lane: Lane) -> io::Result<Box<dyn Io>> {
        self.connector.connect(to, lane).await
    }

    /// Connects to a replica at any known address. If all fail, returns the first error.
    pub(crate) async fn dial(&self, to: &Replica, lane: Lane) -> io::Result<Box<dyn Io>> {
        let mut addresses = vec![to.address.clone()];
        let others =
            self.addresses.lock().reported.get(&to.key).cloned().into_iter().chain(self.connector.addresses(&to.key));
        for address in others {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }

        let attempt = |address: String| async move {
            let io = self.connector.connect(&Replica { address: address.clone(), ..to.clone() }, lane).await?;
            Ok::<_, io::Error>((address, io))
        };
        let (address, io) = first_success(addresses.into_iter().map(attempt).collect())
            .await
            .map_err(|errors| errors.into_iter().next().unwrap_or_else(|| io::ErrorKind::NotConnected.into()))?;

        self.addresses.lock().reached.insert(to.key, address);
        Ok(io)
    }
}
