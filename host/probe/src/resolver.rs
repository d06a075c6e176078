//! Resolves names with the system's resolver, on a limited number of threads.
//!
//! A lookup cannot be cancelled, and may outlast many rounds. Exchanges with the same name therefore share a running
//! lookup, so that one slow name occupies one thread. No result is stored.

use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::{fmt, io, thread};

use kernel::checks::result::HostReason;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

/// Most lookups at a time.
pub(crate) const MAX_LOOKUPS: usize = 128;

type LookUp = dyn Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync;
/// Changes once, if the lookup succeeds.
type Answer = watch::Receiver<Vec<IpAddr>>;

#[derive(Clone)]
pub(crate) struct Resolver {
    look_up: Arc<LookUp>,
    running: Arc<Mutex<BTreeMap<String, Answer>>>,
}

impl Default for Resolver {
    fn default() -> Self {
        Self::new(|name| Ok((name, 0).to_socket_addrs()?.map(|address| address.ip()).collect()))
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resolver").finish_non_exhaustive()
    }
}

impl Resolver {
    pub(crate) fn new(look_up: impl Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync + 'static) -> Self {
        Self { look_up: Arc::new(look_up), running: Arc::default() }
    }

    /// The addresses of a name, in the order that the system prefers.
    pub(crate) async fn resolve(&self, name: &str) -> Result<Vec<IpAddr>, HostReason> {
        let mut answer = self.start(name)?;
        answer.changed().await.map_err(|_| HostReason::Unresolved)?;
        Ok(answer.borrow().clone())
    }

    fn start(&self, name: &str) -> Result<Answer, HostReason> {
        let mut running = self.lock();
        if let Some(answer) = running.get(name) {
            return Ok(answer.clone());
        }
        if running.len() >= MAX_LOOKUPS {
            return Err(HostReason::Busy);
        }
        let (sender, answer) = watch::channel(Vec::new());
        let (resolver, own_name) = (self.clone(), name.to_owned());
        // On a thread of the runtime, a slow lookup would delay the end of the process.
        let spawned = thread::Builder::new().name("resolver".into()).spawn(move || {
            let found = (resolver.look_up)(&own_name);
            resolver.lock().remove(&own_name);
            if let Ok(ips) = found {
                sender.send_replace(ips);
            }
        });
        spawned.map_err(|_| HostReason::Busy)?;
        running.insert(name.to_owned(), answer.clone());
        Ok(answer)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Answer>> {
        self.running.lock()
    }
}
