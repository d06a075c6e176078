//! Resolves names with the system's resolver, on a limited number of threads.
//!
//! A lookup cannot be cancelled, and may outlast many rounds. Exchanges with the same name therefore share a running
//! lookup, so that one slow name occupies one thread. No result is stored.
//!
//! Invariant: no lookup waits for another one. Only a lookup shows whether a name hangs, so each one gets an idle thread
//! or a new one.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io, thread};

use kernel::model::checks::HostReason;
use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::process::{Resource, getrlimit};
use tokio::sync::watch;

use crate::errors::is_exhaustion;

/// Most lookups at a time, and so most threads. If a fifth of 10,000 names hang, a thousand threads remain for the others.
pub(crate) const MAX_LOOKUPS: usize = 3_000;
/// The system's lookup holds a socket for each of up to three name servers, and the process needs files for other work.
const DESCRIPTORS_PER_LOOKUP: u64 = 8;
/// Most threads that wait for the next lookup. Further ones end at once.
const MAX_IDLE_THREADS: usize = 64;
/// A thread ends after this time without a lookup.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Twice what musl gives a thread. The default of 2 MiB would reserve gigabytes.
const STACK_BYTES: usize = 256 << 10;

/// The addresses of a name. The error is `NoSuchName` only if the name service has answered so.
pub type Found = Result<Vec<IpAddr>, HostReason>;
type LookUp = dyn Fn(&str) -> Found + Send + Sync;
/// `None` until the lookup ends.
pub(crate) type Answer = watch::Receiver<Option<Found>>;

/// Clones share their running lookups.
#[derive(Clone)]
pub struct Resolver {
    look_up: Arc<LookUp>,
    /// Most lookups at a time. It is a function, because a node raises its limit of open files while it starts.
    limit: fn() -> usize,
    lookups: Arc<Mutex<Lookups>>,
    /// Wakes an idle thread.
    queued: Arc<Condvar>,
}

#[derive(Default)]
struct Lookups {
    running: BTreeMap<String, Answer>,
    /// The running lookups that no thread has taken yet.
    queue: VecDeque<(String, watch::Sender<Option<Found>>)>,
    /// At least one for each running lookup.
    threads: usize,
}

impl Lookups {
    fn idle_threads(&self) -> usize {
        self.threads - self.running.len()
    }
}

impl Default for Resolver {
    fn default() -> Self {
        let system = Self::new(|name| match (name, 0).to_socket_addrs() {
            Ok(addresses) => Ok(addresses.map(|address| address.ip()).collect()),
            Err(error) if is_exhaustion(&error) => Err(HostReason::Busy),
            Err(error) if is_no_such_name(&error) => Err(HostReason::NoSuchName),
            Err(_) => Err(HostReason::Unresolved),
        });
        Self { limit: || lookups_within(getrlimit(Resource::Nofile).current), ..system }
    }
}

/// The most lookups of the system that fit a limit of open files; `None` is no limit.
pub(crate) fn lookups_within(descriptors: Option<u64>) -> usize {
    let fitting = descriptors.and_then(|descriptors| usize::try_from(descriptors / DESCRIPTORS_PER_LOOKUP).ok());
    fitting.unwrap_or(MAX_LOOKUPS).min(MAX_LOOKUPS)
}

/// Whether the name service answered that the name does not exist. The standard library drops the code of such errors.
/// So this compares the error with that for a name that is too long to exist, for which the system asks no server.
fn is_no_such_name(error: &io::Error) -> bool {
    // macOS gives the same error if it reaches no name server, which is not the member's fault.
    if cfg!(target_os = "macos") {
        return false;
    }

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
        Self { look_up: Arc::new(look_up), limit: || MAX_LOOKUPS, lookups: Arc::default(), queued: Arc::default() }
    }

    /// The addresses of a name, in the order that the system prefers.
    pub async fn resolve(&self, name: &str) -> Found {
        let mut answer = self.start(name)?;
        answer.changed().await.map_err(|_| HostReason::Unresolved)?;
        answer.borrow().clone().unwrap_or(Err(HostReason::Unresolved))
    }

    pub(crate) fn start(&self, name: &str) -> Result<Answer, HostReason> {
        let mut lookups = self.lookups.lock();
        if let Some(answer) = lookups.running.get(name) {
            return Ok(answer.clone());
        }

        if lookups.idle_threads() == 0 {
            if lookups.threads >= (self.limit)() {
                return Err(HostReason::Busy);
            }
            // On a thread of the runtime, a slow lookup would delay the end of the process.
            let thread = thread::Builder::new().name("resolver".into());
            let resolver = self.clone();
            thread.stack_size(STACK_BYTES).spawn(move || resolver.work()).map_err(|_| HostReason::Busy)?;
            lookups.threads += 1;
        }

        let (sender, answer) = watch::channel(None);
        lookups.running.insert(name.to_owned(), answer.clone());
        lookups.queue.push_back((name.to_owned(), sender));
        // A woken thread would otherwise have to wait for the lock.
        drop(lookups);
        self.queued.notify_one();
        Ok(answer)
    }

    /// Carries out lookups until this thread is no longer needed.
    fn work(&self) {
        let mut lookups = self.lookups.lock();
        loop {
            while let Some((name, sender)) = lookups.queue.pop_front() {
                let found = MutexGuard::unlocked(&mut lookups, || (self.look_up)(&name));
                lookups.running.remove(&name);
                MutexGuard::unlocked(&mut lookups, || sender.send_replace(Some(found)));
            }

            let is_spare = lookups.idle_threads() > MAX_IDLE_THREADS
                || self.queued.wait_for(&mut lookups, IDLE_TIMEOUT).timed_out();
            if is_spare && lookups.queue.is_empty() {
                lookups.threads -= 1;
                return;
            }
        }
    }
}
