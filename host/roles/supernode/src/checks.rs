//! A super's checks of the members' services. The rules are in [`kernel::observe::checks`].
//!
//! A pong shows only that a follower runs. A *check* shows that the member's service works, for example by fetching a
//! file. The check policy, a WebAssembly *component*, builds the request and grades the reply. It has no network
//! access, so the super sends the request for it.
//!
//! The main loop starts the checks of a round with its walk, and adds their results to its partial report. The `engine`
//! carries them out on its own threads. A member or an admin can ask for a [`trial`], which changes nothing.
//! A [`spot`] check changes the pool between rounds. [`problems`] has the alerts.
//!
//! Invariant: nothing here makes the main loop wait for a service or for a component.

mod candidate;
mod changed_files;
mod driver;
mod engine;
pub(crate) mod facts;
pub mod problems;
mod rate_limit;
pub(crate) mod secret;
pub mod spot;
pub mod trial;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use config::Config;
use kernel::model::checks::{CheckMode, CheckResult, CheckedRound};
use kernel::model::policies::Policy;
use kernel::model::rounds::OpenRound;
use kernel::observe::checks::filter::Filter;
use kernel::observe::checks::target::Targets;
use kernel::observe::checks::walk::{CONCURRENT_CHECKS, CheckPlan, CheckWalk};
use kernel::{Digest, NodeId, Seat, State};
use parking_lot::Mutex;
use store::{Store, StoreError};
use tokio::sync::Notify;
use wire::message::{CheckLine, OwnChecks};

use self::rate_limit::RateLimit;
use crate::connected_followers::ConnectedFollowers;
use crate::group::Group;
use crate::policy_manager::PolicyManager;
use crate::round_keys::RoundKeys;

pub use engine::{Engine, Job, RunningChecks};

/// Concurrent checks that are allowed even if followers use all connections. They use the node's reserve of open files.
const MIN_CONCURRENT_CHECKS: usize = 32;

/// Starts the checks of one super, and stores the latest results of the cluster. Clones share both.
#[derive(Clone)]
pub struct Checker {
    inner: Arc<Inner>,
}

struct Inner {
    context: CheckerContext,
    filter: Mutex<Filter>,
    latest: Mutex<Option<Arc<CheckedRound>>>,
    ended: Arc<Notify>,
    spot_limit: Mutex<RateLimit>,
    /// The code that a test runs in place of a component.
    #[cfg(feature = "testing")]
    stand_in: Mutex<Option<(Digest, Arc<dyn Policy>)>>,
}

/// The parts of a super that its checks use.
pub struct CheckerContext {
    /// This super's key.
    pub node: NodeId,
    pub group: Group,
    pub policies: PolicyManager,
    pub streams: ConnectedFollowers,
    pub engine: Engine,
    /// Open files that the connections of nodes and the checks share.
    pub descriptors: usize,
}

impl Checker {
    /// Starts with the default filter.
    pub fn new(context: CheckerContext) -> Self {
        let inner = Inner {
            context,
            filter: Mutex::default(),
            latest: Mutex::default(),
            ended: Arc::default(),
            spot_limit: Mutex::new(RateLimit::new(Instant::now())),
            #[cfg(feature = "testing")]
            stand_in: Mutex::default(),
        };
        let inner = Arc::new(inner);
        inner.context.policies.set_checker(Arc::new(candidate::WeakChecker(Arc::downgrade(&inner))));
        Self { inner }
    }

    /// Takes the secret, the network's name and the filter from a config. Returns whether the filter changed.
    pub fn configure(&self, config: &Config) -> bool {
        self.load_secret(config);
        self.inner.context.engine.prober.set_network(&config.cluster_id, config.public_url.as_deref());
        let mut filter = config.check_filter.clone();
        // Behind a router, the public address of this machine is on none of its interfaces.
        filter.own.extend(config.advertise.as_ref().and_then(|address| address.host.parse::<IpAddr>().ok()));
        std::mem::replace(&mut *self.inner.filter.lock(), filter.clone()) != filter
    }

    /// Makes the next check over TLS read the certificate authorities again.
    pub fn reload_authorities(&self) {
        self.inner.context.engine.reload_authorities();
    }

    /// The checks of the last settled round; `None` if it had none, and while checks are off.
    pub fn latest(&self) -> Option<Arc<CheckedRound>> {
        self.inner.latest.lock().clone()
    }

    pub fn set_latest(&self, checked: Option<Arc<CheckedRound>>) {
        *self.inner.latest.lock() = checked;
    }

    /// Reads the checks of the last settled round from history, so that a restart hides no result. Blocks the thread.
    pub(crate) fn load_latest(&self, store: &Store) -> Result<(), StoreError> {
        let group = &self.inner.context.group;
        let (round, mode) = group.read(|state| (state.rounds.settled, state.check_mode()));
        if mode == CheckMode::Off {
            return Ok(());
        }

        let Some((record, settle)) = store.round(round)?.zip(store.settlement(round)?) else { return Ok(()) };
        let Some((keys, checks)) = RoundKeys::read(group, store, &record)?.zip(settle.report.checks) else {
            return Ok(());
        };

        let queue = keys.sorted.into();
        let is_suspect = record.guard_result.is_suspect();
        self.set_latest(Some(Arc::new(CheckedRound { round, queue, is_suspect, checks: *checks })));
        Ok(())
    }

    /// Is notified whenever the checks of a round have all their results.
    pub(crate) fn ended(&self) -> Arc<Notify> {
        Arc::clone(&self.inner.ended)
    }

    /// Starts the checks of a walk. `zero` is that of the caller's clock, and `connections` is the number of open
    /// connections of nodes.
    pub(crate) fn start(
        &self,
        plan: CheckPlan,
        open: &OpenRound,
        queue: &Arc<[NodeId]>,
        secret: [u8; 16],
        zero: Instant,
        connections: usize,
    ) -> RunningChecks {
        let context = &self.inner.context;
        let targets = context.group.read(|state| {
            let targets = Targets::of(state, queue);
            match state.group.seats.iter().find(|row| row.holder.node == context.node) {
                Some(row) => targets.with_certificates(state, queue, row.seat),
                None => targets,
            }
        });
        let walk = CheckWalk::new(plan, open, Arc::clone(queue), targets, secret, elapsed_us(zero));
        context.engine.start(self.job(walk, zero, connections))
    }

    fn job(&self, walk: CheckWalk, zero: Instant, connections: usize) -> Job {
        let context = &self.inner.context;
        let component = context.group.read(|state| self.component(state, &walk.plan().policy));
        let group = context.group.clone();
        let reader = context.group.clone();

        Job {
            walk,
            zero,
            component,
            streams: context.streams.clone(),
            filter: self.filter(),
            concurrency: concurrency(context.descriptors, connections),
            is_clock_off: Arc::new(move || group.stamp().off_ms.is_some()),
            clock_offsets_ms: Arc::new(move || reader.read(State::check_offsets_ms)),
            ended: self.ended(),
        }
    }

    /// Simulates a defect of a component that its admission did not find.
    #[cfg(feature = "testing")]
    pub fn set_stand_in(&self, policy: Digest, stand_in: Arc<dyn Policy>) {
        *self.inner.stand_in.lock() = Some((policy, stand_in));
    }

    fn filter(&self) -> Filter {
        self.inner.filter.lock().clone()
    }

    /// The compiled component with the cluster's limits; `None` if it cannot run here.
    fn component(&self, state: &State, policy: &Digest) -> Option<Arc<dyn Policy>> {
        #[cfg(feature = "testing")]
        if let Some((_, stand_in)) = self.inner.stand_in.lock().clone().filter(|(replaced, _)| replaced == policy) {
            return Some(stand_in);
        }
        let policies = &self.inner.context.policies;
        Some(Arc::new(policies.prepared(state, policy, policy::Purpose::Live)?))
    }
}

/// The limit of concurrent checks. They take only half of the unused descriptors, so that more followers can connect.
fn concurrency(descriptors: usize, connections: usize) -> usize {
    (descriptors.saturating_sub(connections) / 2).clamp(MIN_CONCURRENT_CHECKS, CONCURRENT_CHECKS)
}

/// The checks of one member in the last settled round, for its status; `None` while checks are off.
pub(crate) fn own_checks(state: &State, latest: Option<&CheckedRound>, node: &NodeId) -> Option<OwnChecks> {
    let Some(checked) = latest.filter(|checked| checked.round == state.rounds.settled) else {
        let mode = Some(state.check_mode()).filter(|mode| *mode != CheckMode::Off)?;
        return Some(OwnChecks { is_enforced: mode == CheckMode::Enforce, lines: Vec::new() });
    };

    let policy = checked.checks.policy.and_then(|policy| state.policies.get(&policy));
    let reasons = policy.map_or(&[][..], |row| &row.description.reasons);
    let lines = checked.queue.binary_search(node).into_iter().flat_map(|at| {
        // A member with only one address knows it.
        let is_usual = |ip| state.members.get(node).is_some_and(|member| member.profile.is_endpoint_at(ip));
        let names_addresses = checked.checks.addresses(at).any(|(_, ip)| !is_usual(ip));
        checked.checks.by_seat(at).map(move |(seat, result)| {
            let line = check_line(super_name(state, seat), result, reasons);
            let tried = checked.checks.address_of(seat, at).filter(|_| names_addresses);
            CheckLine { tried, ..line }
        })
    });

    Some(OwnChecks { is_enforced: checked.checks.mode == CheckMode::Enforce, lines: lines.collect() })
}

fn check_line(observer: String, result: CheckResult, reasons: &[String]) -> CheckLine {
    let CheckResult { verdict, duration_us } = result;
    CheckLine {
        observer,
        outcome: verdict.outcome,
        reason: verdict.reason,
        text: verdict.text(reasons),
        tried: None,
        duration_us,
    }
}

fn super_name(state: &State, seat: Seat) -> String {
    let row = state.group.seats.iter().find(|row| row.seat == seat);
    row.map_or_else(|| format!("seat {}", seat.0), |row| row.holder.display_name())
}

fn elapsed_us(zero: Instant) -> u64 {
    u64::try_from(zero.elapsed().as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
