//! The threads on which checks run.
//!
//! They belong to a runtime of their own, so that handshakes and replies never queue before a ping. The runtime
//! starts with the first check. Components run on its threads for blocking work.

use std::io;
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use compiler::policy_log::log;
use kernel::model::checks::{PartialChecks, Reply, Request, Seed, exchange};
use kernel::model::policies::{Fault, Policy, Slot};
use kernel::model::rounds::OpenRound;
use kernel::observe::checks::filter::Filter;
use kernel::observe::checks::target::Targets;
use kernel::observe::checks::walk::CheckWalk;
use kernel::observe::rounds::link::Doubts;
use kernel::observe::rounds::observer::RoundChecks;
use kernel::{RoundId, Term};
use local::separate_runtime::SeparateRuntime;
use net::cluster_time::system_time_ms;
use parking_lot::Mutex;
use probe::Prober;
use prometheus_client::metrics::gauge::Gauge;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

use super::driver::Driver;
use super::elapsed_us;
use crate::connected_followers::ConnectedFollowers;
use crate::policy_manager::STACK_BYTES;

/// Carries out checks.
#[derive(Default)]
pub struct Engine {
    runtime: Mutex<Option<SeparateRuntime>>,
    pub(super) prober: Prober,
    /// The open exchanges of all rounds.
    in_flight: Gauge,
}

/// The checks of one round.
pub struct Job {
    pub walk: CheckWalk,
    /// Zero of the walk's clock.
    pub zero: Instant,
    /// `None` if the component is not compiled here.
    pub component: Option<Arc<dyn Policy>>,
    pub streams: ConnectedFollowers,
    /// The engine adds the addresses of this machine.
    pub filter: Filter,
    /// Most exchanges at a time, together with those of other rounds.
    pub concurrency: usize,
    pub is_clock_off: Arc<dyn Fn() -> bool + Send + Sync>,
    /// See [`State::check_offsets_ms`](kernel::State::check_offsets_ms). The time can jump during a round.
    pub clock_offsets_ms: Arc<dyn Fn() -> Vec<i64> + Send + Sync>,
    /// Is notified when the walk is over.
    pub ended: Arc<Notify>,
}

impl Engine {
    /// `in_flight` counts the open exchanges.
    pub fn new(in_flight: Gauge) -> Self {
        Self {
            runtime: Mutex::default(),
            prober: Prober::with_authorities(net::authorities::read_for_checks),
            in_flight,
        }
    }

    pub(super) fn reload_authorities(&self) {
        self.prober.reload_authorities();
    }

    /// Starts the checks of a round, and returns at once.
    pub fn start(&self, job: Job) -> RunningChecks {
        let streams = job.streams.clone();
        let end_us = job.walk.end_us();
        let (walk, driver) = Driver::new(job, self.prober.clone(), self.in_flight.clone());
        let task = self.spawn(driver.run());
        let task =
            task.inspect_err(|error| tracing::warn!(%error, "cannot start the checks of a round; they are void"));
        RunningChecks { walk, streams, deadline_us: end_us, _task: task.ok() }
    }

    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> io::Result<AbortOnDropHandle<T>> {
        Ok(AbortOnDropHandle::new(self.handle()?.spawn(work)))
    }

    fn handle(&self) -> io::Result<Handle> {
        let mut runtime = self.runtime.lock();
        if let Some(runtime) = &*runtime {
            return Ok(runtime.handle().clone());
        }
        // Half of the cores stay free for the pings.
        Ok(runtime.insert(SeparateRuntime::start("checks", 2, Some(STACK_BYTES))?).handle().clone())
    }
}

/// The checks of a round while they run. Dropping this cancels them.
pub struct RunningChecks {
    walk: SharedWalk,
    streams: ConnectedFollowers,
    pub(super) deadline_us: u64,
    _task: Option<AbortOnDropHandle<()>>,
}

impl RoundChecks for RunningChecks {
    fn deadline_us(&self) -> u64 {
        self.deadline_us
    }

    fn is_complete(&self, now_us: u64) -> bool {
        self.walk.with(|walk| walk.is_over(now_us))
    }
}

impl RunningChecks {
    /// Whether there is no reason to wait any longer.
    pub fn is_over(&self) -> bool {
        self.walk.now_us() >= self.deadline_us || self.walk.is_over()
    }

    /// Ends the checks at once. Those without a result are void, whatever their task is doing.
    pub fn finish(self) -> PartialChecks {
        self.finish_with_doubts().0
    }

    pub(crate) fn finish_with_doubts(self) -> (PartialChecks, Doubts) {
        let now_us = self.walk.now_us();
        // The task may still run for a moment. It finds a walk without members, which is over.
        let walk = self.walk.with(|walk| {
            let open = OpenRound { round: RoundId(0), term: Term(0), base: RoundId(0) };
            let empty = CheckWalk::new(walk.plan().clone(), &open, Arc::default(), Targets::default(), [0; 16], now_us);
            std::mem::replace(walk, empty)
        });
        walk.finish_with_doubts(now_us, |node| self.streams.is_connected(node))
    }
}

/// A walk that its task changes and the main loop finishes. No lock is held during I/O or a call of the component.
#[derive(Clone)]
pub(super) struct SharedWalk {
    walk: Arc<Mutex<CheckWalk>>,
    zero: Instant,
}

impl SharedWalk {
    pub(super) fn new(walk: CheckWalk, zero: Instant) -> Self {
        Self { walk: Arc::new(Mutex::new(walk)), zero }
    }

    pub(super) fn with<T>(&self, change: impl FnOnce(&mut CheckWalk) -> T) -> T {
        change(&mut self.walk.lock())
    }

    pub(super) fn now_us(&self) -> u64 {
        elapsed_us(self.zero)
    }

    pub(super) fn instant(&self, at_us: u64) -> Instant {
        self.zero + Duration::from_micros(at_us)
    }

    pub(super) fn is_over(&self) -> bool {
        let now_us = self.now_us();
        self.with(|walk| walk.is_over(now_us))
    }
}

/// A component with its config. Its calls block the thread.
#[derive(Clone)]
pub(super) struct Component {
    pub(super) policy: Arc<dyn Policy>,
    pub(super) config: Arc<str>,
}

impl Component {
    pub(super) fn prepare(&self, seeds: &[Seed]) -> Result<Vec<Request>, Fault> {
        let run = exchange::prepare(&*self.policy, &self.config, system_time_ms(), seeds);
        run.log.iter().for_each(|line| log(Slot::Check, line));
        run.result
    }

    pub(super) fn grade(
        &self,
        replies: &[Reply],
        offsets_ms: &[i64],
        has_time: impl FnMut() -> bool,
    ) -> exchange::Grades {
        let mut graded = exchange::grade_each(&*self.policy, &self.config, replies, has_time);
        exchange::void_failures_by_clock(&*self.policy, &self.config, replies, &mut graded.verdicts, offsets_ms);
        graded.log.iter().for_each(|line| log(Slot::Check, line));
        graded
    }
}

/// Adds the current addresses of this machine to a filter.
pub(super) fn with_own_addresses(mut filter: Filter) -> Filter {
    static WARNING: Once = Once::new();
    match net::addresses::interface_ips() {
        Ok(ips) => filter.own.extend(ips),
        Err(error) => WARNING.call_once(|| {
            tracing::warn!(%error, "cannot read the addresses of this machine; checks may dial its public ones");
        }),
    }
    filter
}
