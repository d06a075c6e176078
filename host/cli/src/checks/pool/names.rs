//! Resolves the names of a mirror list again and again. A super dials a member's address, and never resolves the name
//! that the member declares, so that name can lead anywhere.
//!
//! Each name has its own task, so a slow one delays no other.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use kernel::model::checks::HostReason;
use probe::{Found, Resolver};
use tokio::sync::{Semaphore, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

/// Most lookups at a time. All names are due together, and a name server drops a larger burst.
const MAX_LOOKUPS: usize = 128;
/// Time between two lookups of a name.
const REFRESH: Duration = Duration::from_secs(60);
/// A name has no address after this many failed lookups during which other names were answered. The name servers of a
/// lapsed domain often fail instead of denying it.
const LONE_FAILURES: u32 = 5;

/// What the name service has said.
#[derive(Debug, Default)]
pub struct Answers {
    names: BTreeMap<String, Lookups>,
    /// Number of answers for all names. It stands still during an outage of the resolver.
    count: u64,
}

/// The finished lookups of one name.
#[derive(Debug, Default)]
struct Lookups {
    /// The last answer, which failures do not replace; `None` until there is one.
    addresses: Option<Vec<IpAddr>>,
    /// [`Answers::count`] after the last lookup.
    last_count: u64,
    lone_failures: u32,
}

impl Answers {
    /// Empty if the name does not exist, and `None` if the name service has not said.
    pub fn addresses(&self, name: &str) -> Option<&[IpAddr]> {
        self.names.get(name)?.addresses.as_deref()
    }

    /// Stores the result of a lookup. Returns whether it is the first for this name, or changes its addresses.
    pub fn record(&mut self, name: &str, found: Found) -> bool {
        let is_first = !self.names.contains_key(name);
        let lookups = self.names.entry(name.to_owned()).or_default();
        let before = lookups.addresses.clone();

        if found.is_ok() || found == Err(HostReason::NoSuchName) {
            let mut addresses: Vec<IpAddr> = found.iter().flatten().map(IpAddr::to_canonical).collect();
            addresses.sort_unstable();
            lookups.addresses = Some(addresses);
            lookups.lone_failures = 0;
            self.count += 1;
        } else if self.count > lookups.last_count {
            lookups.lone_failures = lookups.lone_failures.saturating_add(1);
            if lookups.lone_failures >= LONE_FAILURES {
                lookups.addresses = Some(Vec::new());
            }
        }

        lookups.last_count = self.count;
        is_first || lookups.addresses != before
    }
}

/// The names that are being resolved.
pub struct Names {
    resolver: Resolver,
    /// The lookups beyond [`MAX_LOOKUPS`] wait here.
    permits: Arc<Semaphore>,
    answers: watch::Sender<Answers>,
    tasks: JoinSet<()>,
    followed: BTreeMap<String, AbortHandle>,
}

impl Names {
    pub fn new(resolver: Resolver) -> Self {
        Self {
            resolver,
            permits: Arc::new(Semaphore::new(MAX_LOOKUPS)),
            answers: watch::Sender::new(Answers::default()),
            tasks: JoinSet::new(),
            followed: BTreeMap::new(),
        }
    }

    pub fn answers(&self) -> watch::Receiver<Answers> {
        self.answers.subscribe()
    }

    /// Resolves these names from now on, and no others. Waits at most `patience` for the first lookups of new ones.
    pub async fn follow(&mut self, wanted: BTreeSet<String>, patience: Duration) {
        for (_, task) in self.followed.iter().filter(|(name, _)| !wanted.contains(*name)) {
            task.abort();
        }
        self.followed.retain(|name, _| wanted.contains(name));
        while self.tasks.try_join_next().is_some() {}
        self.answers.send_if_modified(|answers| {
            answers.names.retain(|name, _| wanted.contains(name));
            false
        });

        let new: Vec<String> = wanted.into_iter().filter(|name| !self.followed.contains_key(name)).collect();
        for name in &new {
            let task = refresh(name.clone(), self.resolver.clone(), Arc::clone(&self.permits), self.answers.clone());
            self.followed.insert(name.clone(), self.tasks.spawn(task));
        }

        let mut answers = self.answers();
        let all_tried = answers.wait_for(|answers| new.iter().all(|name| answers.names.contains_key(name)));
        let _some_are_slow = timeout(patience, all_tried).await;
    }

    /// Takes the names without an answer as having no address, unless the resolver has answered none at all. A single
    /// run cannot wait for repeated failures.
    pub fn give_up(&self) {
        self.answers.send_modify(|answers| {
            if answers.count == 0 {
                return;
            }
            for name in self.followed.keys() {
                answers.names.entry(name.clone()).or_default().addresses.get_or_insert_default();
            }
        });
    }
}

async fn refresh(name: String, resolver: Resolver, permits: Arc<Semaphore>, answers: watch::Sender<Answers>) {
    loop {
        let permit = permits.acquire().await;
        let found = resolver.resolve(&name).await;
        drop(permit);
        answers.send_if_modified(|answers| answers.record(&name, found));
        sleep(REFRESH).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use parking_lot::Mutex;

    use super::*;

    const ADDRESS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));

    #[test]
    fn an_answer_outlasts_an_outage_of_the_resolver_but_not_failures_of_its_name_alone() {
        let mut answers = Answers::default();
        for name in ["a.test", "b.test"] {
            assert!(answers.record(name, Ok(vec![ADDRESS])));
        }

        for _ in 0..100 {
            for name in ["a.test", "b.test"] {
                assert!(!answers.record(name, Err(HostReason::Unresolved)));
            }
        }
        assert_eq!(answers.addresses("a.test"), Some(&[ADDRESS][..]));

        for _ in 0..LONE_FAILURES {
            answers.record("b.test", Ok(vec![ADDRESS]));
            answers.record("a.test", Err(HostReason::Unresolved));
        }
        assert_eq!(answers.addresses("a.test"), Some(&[][..]));

        assert!(answers.record("b.test", Err(HostReason::NoSuchName)));
        assert_eq!(answers.addresses("b.test"), Some(&[][..]));
    }

    #[tokio::test]
    async fn a_slow_name_delays_only_itself() {
        let (release, released) = mpsc::channel::<()>();
        let released = Mutex::new(released);
        let mut names = Names::new(Resolver::new(move |name| {
            if name == "a-slow.test" {
                let _closed = released.lock().recv();
            }
            Ok(vec![ADDRESS])
        }));

        names.follow(["a-slow.test", "b.test"].map(String::from).into(), Duration::ZERO).await;
        let mut answers = names.answers();
        answers.wait_for(|answers| answers.addresses("b.test").is_some()).await.unwrap();
        assert_eq!(answers.borrow().addresses("a-slow.test"), None);

        names.give_up();
        assert_eq!(answers.borrow().addresses("a-slow.test"), Some(&[][..]));

        drop(release);
        answers.wait_for(|answers| answers.addresses("a-slow.test") == Some(&[ADDRESS][..])).await.unwrap();
    }
}
