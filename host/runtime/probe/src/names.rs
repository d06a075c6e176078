//! The last answer for each name, with which checks go on while lookups are slow. It replaces no lookup, because the
//! system's resolver does not tell how long an answer is valid.
//!
//! Invariant: every lookup that ends replaces the last answer, also if it fails, or if no check waits for it any more.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kernel::model::checks::HostReason;
use kernel::observe::checks::visit::is_usable;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::Timing;
use crate::resolver::{Answer, Found, Resolver};

/// A first lookup has failed after this time. glibc asks its third name server after at most 10 s.
pub(crate) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// Most stored names. Redirects can bring new ones without end.
const MAX_NAMES: usize = 1 << 16;

pub(crate) struct Resolved {
    /// Has at least one address.
    pub found: Found,
    /// Whether the lookup ended while the check waited for it.
    pub is_new: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Names(Arc<Mutex<BTreeMap<String, Name>>>);

#[derive(Clone, Debug)]
struct Name {
    /// The latest lookup, which may still run.
    lookup: Answer,
    began: Instant,
    /// The answer of the lookup before it.
    earlier: Option<Found>,
}

impl Name {
    /// `None` while the lookup runs. Whether a failure is this machine's fault shows only in other names.
    fn answer(&self) -> Option<Found> {
        let mut ips = match self.lookup.borrow().clone()? {
            Ok(ips) => ips,
            Err(HostReason::Unresolved) => Vec::new(),
            Err(reason) => return Some(Err(reason)),
        };
        ips.retain(is_usable);
        Some(if ips.is_empty() { Err(HostReason::NoAddress) } else { Ok(ips) })
    }
}

impl Names {
    pub(crate) async fn resolve(&self, resolver: &Resolver, name: &str, timing: Timing) -> Resolved {
        let stored = self.0.lock().get(name).cloned();
        let answer = stored.as_ref().and_then(Name::answer);
        let mut running = match (stored, answer) {
            (Some(stored), None) => stored,
            (_, earlier) => match resolver.start(name) {
                Ok(lookup) => self.store(name, Name { lookup, began: Instant::now(), earlier }),
                Err(reason) => return Resolved { found: Err(reason), is_new: false },
            },
        };

        let wait = match running.earlier {
            Some(Ok(_)) => timing.lookup_wait.min(timing.fall_back_after),
            Some(Err(_)) | None => timing.lookup_wait,
        };
        let _has_ended = timeout(wait, running.lookup.wait_for(Option::is_some)).await.is_ok();
        if let Some(found) = running.answer() {
            return Resolved { found, is_new: true };
        }

        let reason =
            if running.began.elapsed() < LOOKUP_TIMEOUT { HostReason::Unresolved } else { HostReason::NoAddress };
        Resolved { found: running.earlier.unwrap_or(Err(reason)), is_new: false }
    }

    fn store(&self, name: &str, entry: Name) -> Name {
        let mut names = self.0.lock();
        if names.len() >= MAX_NAMES {
            let mut times: Vec<Instant> = names.values().map(|stored| stored.began).collect();
            let median = *times.select_nth_unstable(MAX_NAMES / 2).1;
            names.retain(|_, stored| stored.began > median);
        }
        names.insert(name.to_owned(), entry.clone());
        entry
    }
}
