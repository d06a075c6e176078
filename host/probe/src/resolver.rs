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
pub const MAX_LOOKUPS: usize = 128;

/// The addresses of a name. The error is `NoSuchName` only if the name service has answered so.
pub type Found = Result<Vec<IpAddr>, HostReason>;
type LookUp = dyn Fn(&str) -> Found + Send + Sync;
/// Changes once, when the lookup ends.
type Answer = watch::Receiver<Found>;

/// Clones share their running lookups.
#[derive(Clone)]
pub struct Resolver {
    look_up: Arc<LookUp>,
    running: Arc<Mutex<BTreeMap<String, Answer>>>,
}

impl Default for Resolver {
    fn default() -> Self {
        Self::new(|name| match (name, 0).to_socket_addrs() {
            Ok(addresses) => Ok(addresses.map(|address| address.ip()).collect()),
            Err(error) if is_no_such_name(&error) => Err(HostReason::NoSuchName),
            Err(_) => Err(HostReason::Unresolved),
        })
    }
}

/// Whether the name service answered that the name does not exist. The standard library drops the code of such errors.
/// So this compares the error with that for a name that is too long to exist, for which the system asks no server.
fn is_no_such_name(error: &io::Error) -> bool {
    let impossible = ("x".repeat(300), 0).to_socket_addrs();
    error.raw_os_error().is_none() && impossible.is_err_and(|known| known.to_string() == error.to_string())
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resolver").finish_non_exhaustive()
    }
}

impl Resolver {
    /// A resolver that calls a blocking function instead of the system's.
    pub fn new(look_up: impl Fn(&str) -> Found + Send + Sync + 'static) -> Self {
        Self { look_up: Arc::new(look_up), running: Arc::default() }
    }

    /// The addresses of a name, in the order that the system prefers.
    pub async fn resolve(&self, name: &str) -> Found {
        let mut answer = self.start(name)?;
        answer.changed().await.map_err(|_| HostReason::Unresolved)?;
        answer.borrow().clone()
    }

    fn start(&self, name: &str) -> Result<Answer, HostReason> {
        let mut running = self.lock();
        if let Some(answer) = running.get(name) {
            return Ok(answer.clone());
        }
        if running.len() >= MAX_LOOKUPS {
            return Err(HostReason::Busy);
        }
        let (sender, answer) = watch::channel(Ok(Vec::new()));
        let (resolver, own_name) = (self.clone(), name.to_owned());
        // On a thread of the runtime, a slow lookup would delay the end of the process.
        let spawned = thread::Builder::new().name("resolver".into()).spawn(move || {
            let found = (resolver.look_up)(&own_name);
            resolver.lock().remove(&own_name);
            let _initial = sender.send_replace(found);
        });
        spawned.map_err(|_| HostReason::Busy)?;
        running.insert(name.to_owned(), answer.clone());
        Ok(answer)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Answer>> {
        self.running.lock()
    }
}
