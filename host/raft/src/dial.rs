//! Connects to replicas that may have moved: tries the address in the log first, then the other known addresses. The
//! connector checks the key of the other side, so a wrong address costs only time.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use kernel::base::id::NodeId;
use store::Replica;
use tokio::time::sleep;

use crate::network::{Connector, Io, Lane};

/// Time without an answer after which the next address is tried in parallel.
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(200);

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

    fn lock_addresses(&self) -> MutexGuard<'_, KnownAddresses> {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the address that a super reported, after it proved its key.
    pub(crate) fn set_reported_address(&self, key: NodeId, address: String) {
        if !address.is_empty() {
            self.lock_addresses().reported.insert(key, address);
        }
    }

    /// The address at which a super last answered, if it is not `from`.
    pub(crate) fn new_address(&self, key: &NodeId, from: &str) -> Option<String> {
        self.lock_addresses().reached.get(key).filter(|address| *address != from).cloned()
    }

    /// Connects to a replica at its listed address only.
    pub(crate) async fn dial_exact(&self, to: &Replica, lane: Lane) -> io::Result<Box<dyn Io>> {
        self.connector.connect(to, lane).await
    }

    /// Connects to a replica at any known address. If all fail, returns the first error.
    pub(crate) async fn dial(&self, to: &Replica, lane: Lane) -> io::Result<Box<dyn Io>> {
        let mut addresses = vec![to.address.clone()];
        let others =
            self.lock_addresses().reported.get(&to.key).cloned().into_iter().chain(self.connector.addresses(&to.key));
        for address in others {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        let mut remaining = addresses.into_iter();
        let mut attempts = FuturesUnordered::new();
        let mut first_error = None;
        loop {
            if let Some(address) = remaining.next() {
                let connecting = self.connector.connect(&Replica { address: address.clone(), ..to.clone() }, lane);
                attempts.push(async move { (address, connecting.await) });
            }
            tokio::select! {
                biased;
                done = attempts.next() => match done {
                    Some((address, Ok(io))) => {
                        self.lock_addresses().reached.insert(to.key, address);
                        return Ok(io);
                    }
                    Some((_, Err(error))) => {
                        first_error.get_or_insert(error);
                    }
                    None => return Err(first_error.unwrap_or_else(|| io::ErrorKind::NotConnected.into())),
                },
                () = sleep(NEXT_ADDRESS_AFTER), if remaining.len() > 0 => {}
            }
        }
    }
}
