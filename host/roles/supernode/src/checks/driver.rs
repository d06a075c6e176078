//! The task that carries out the checks of one round: it prepares requests, starts exchanges, and has replies graded.
//!
//! A call of a component costs much more than one request or verdict, so both are made in batches.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use kernel::model::checks::exchange::{BATCH_BYTES, BATCH_CHECKS};
use kernel::model::checks::{Conclusion, Endpoint, Host, HostReason, Request, Seed, Transport, Verdict};
use kernel::model::policies::Fault;
use kernel::observe::checks::filter::Filter;
use kernel::observe::checks::visit::{Visit, conclude};
use kernel::observe::checks::walk::{Control, DueCheck, TOLERATED_LAG_DIVISOR};
use kernel::observe::rounds::link::AttemptId;
use probe::{Prober, Timing};
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::Notify;
use tokio::task::{JoinSet, spawn_blocking};
use tokio_util::sync::CancellationToken;

use super::engine::{Component, Job, SharedWalk, with_own_addresses};
use crate::connected_followers::ConnectedFollowers;

/// Checks that are due within this time start together, which saves wake-ups, µs. At most half of the lag that
/// the walk tolerates.
const TICK_US: u64 = 4_000;
/// How long a reply waits for others to share its batch, µs. At most 1/16 of the timeout.
const BATCH_WAIT_US: u64 = 50_000;
/// Most bytes of the replies that wait for the component. Further checks are void.
const WAITING_BYTES: usize = 16 * BATCH_BYTES;
/// An older request is prepared again, because it may contain the time, µs.
const REQUEST_AGE_US: u64 = 1_000_000;
/// Fewest requests that are prepared at once.
const MIN_REQUESTS: usize = 4;

pub(super) struct Driver {
    walk: SharedWalk,
    transport: Transport,
    timeout_us: u64,
    component: Option<Component>,
    streams: ConnectedFollowers,
    filter: Arc<Filter>,
    prober: Prober,
    in_flight: Gauge,
    concurrency: usize,
    is_clock_off: Arc<dyn Fn() -> bool + Send + Sync>,
    clock_offsets_ms: Arc<dyn Fn() -> Vec<i64> + Send + Sync>,
    ended: Arc<Notify>,
    requests: PreparedRequests,
    exchanges: JoinSet<(u32, Visit, OpenExchange)>,
    /// Each ends with the time of its answer, if it gets one.
    controls: JoinSet<(AttemptId, Option<u64>)>,
    /// The last request over UDP. Controls repeat it, because UDP has no connection to try.
    datagram: Option<(Seed, Request)>,
    waiting: WaitingReplies,
    /// At most one batch at a time.
    grading: JoinSet<GradedBatch>,
    /// Cancelled when this task ends, because a thread cannot be aborted.
    stopped: CancellationToken,
}

#[derive(Default)]
struct PreparedRequests {
    by_position: BTreeMap<u32, Result<Request, HostReason>>,
    prepared_us: u64,
    /// Number of checks that became due since then.
    due: usize,
}

/// A check that got a reply.
struct Answered {
    position: u32,
    lookup_us: u32,
    at_us: u64,
}

struct GradedBatch {
    checks: Vec<Answered>,
    conclusions: Vec<Conclusion>,
    fault: Option<Fault>,
}

#[derive(Default)]
struct WaitingReplies {
    replies: VecDeque<(Answered, Visit)>,
    bytes: usize,
}

/// Counts an exchange until its result is taken, or its task is aborted.
struct OpenExchange(Gauge);

impl OpenExchange {
    fn within(limit: usize, in_flight: &Gauge) -> Option<Self> {
        let before = in_flight.inc();
        // Dropping the guard undoes the increment, also if the limit is reached.
        let open = Self(in_flight.clone());
        if usize::try_from(before).is_ok_and(|before| before < limit) { Some(open) } else { None }
    }
}

impl Drop for OpenExchange {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Driver {
    pub(super) fn new(job: Job, prober: Prober, in_flight: Gauge) -> (SharedWalk, Self) {
        let plan = job.walk.plan().clone();
        let walk = SharedWalk::new(job.walk, job.zero);
        let driver = Self {
            walk: walk.clone(),
            transport: plan.transport,
            timeout_us: plan.timeout_us,
            component: job.component.map(|policy| Component { policy, config: plan.config.into() }),
            streams: job.streams,
            filter: Arc::new(job.filter),
            prober,
            in_flight,
            concurrency: job.concurrency,
            is_clock_off: job.is_clock_off,
            clock_offsets_ms: job.clock_offsets_ms,
            ended: job.ended,
            requests: PreparedRequests::default(),
            exchanges: JoinSet::new(),
            controls: JoinSet::new(),
            datagram: None,
            waiting: WaitingReplies::default(),
            grading: JoinSet::new(),
            stopped: CancellationToken::new(),
        };
        (walk, driver)
    }

    pub(super) async fn run(mut self) {
        let _stop = self.stopped.clone().drop_guard();
        self.filter = Arc::new(with_own_addresses(Filter::clone(&self.filter)));
        let mut tick_us = self.walk.now_us();
        let mut timer = pin!(tokio::time::sleep(Duration::ZERO));

        while !self.walk.is_over() {
            let wake = self.walk.instant(self.batch_due_us().map_or(tick_us, |due_us| due_us.min(tick_us))).into();
            if timer.deadline() != wake {
                timer.as_mut().reset(wake);
            }

            // A check whose task panics gets no result, and is void.
            tokio::select! {
                biased;
                () = &mut timer => {}
                Some(graded) = self.grading.join_next() => if let Ok(batch) = graded {
                    self.record_batch(batch);
                },
                Some(ended) = self.exchanges.join_next() => if let Ok((position, visit, _open)) = ended {
                    self.receive(position, visit);
                },
                Some(ended) = self.controls.join_next() => if let Ok((id, answered_us)) = ended {
                    self.walk.with(|walk| walk.end_control(id, answered_us));
                },
            }

            let now_us = self.walk.now_us();
            if self.batch_due_us().is_some_and(|due_us| due_us <= now_us) {
                self.grade_batch();
            }

            if tick_us <= now_us {
                let (due, controls, next_us) =
                    self.walk.with(|walk| (walk.tick(now_us), walk.take_controls(), walk.next_due_us()));
                tick_us = next_us.max(now_us + TICK_US.min(self.timeout_us / TOLERATED_LAG_DIVISOR / 2));
                for control in controls {
                    self.start_control(control);
                }
                self.begin(due).await;
            }
        }

        self.ended.notify_one();
    }

    async fn begin(&mut self, due: Vec<DueCheck>) {
        self.requests.due += due.len();
        let mut checks = Vec::with_capacity(due.len());
        for check in due {
            let source = self.streams.read(|all| all.get(&check.node).map(|stream| stream.ip));
            let target = self.walk.with(|walk| walk.begin(check.position, source));
            checks.extend(target.map(|target| (check, target.endpoint)));
        }
        if checks.is_empty() {
            return;
        }

        let ready = match self.component.clone() {
            None => Err(HostReason::NotPrepared),
            Some(_) if (self.is_clock_off)() => Err(HostReason::WrongClock),
            Some(component) => {
                self.prepare(component, checks.iter().map(|(check, _)| *check).collect()).await;
                Ok(())
            }
        };

        for (check, endpoint) in checks {
            if let Err(reason) = ready.and_then(|()| self.start_exchange(check, endpoint)) {
                self.record_void(check.position, reason);
            }
        }
    }

    /// Prepares the requests of these checks and of the next ones, unless they exist. If the component is slow, the
    /// next tick is late, so the walk knows that this super was delayed.
    async fn prepare(&mut self, component: Component, mut checks: Vec<DueCheck>) {
        let now_us = self.walk.now_us();
        let requests = &self.requests;
        let is_fresh = now_us.saturating_sub(requests.prepared_us) <= REQUEST_AGE_US;
        if is_fresh && checks.iter().all(|check| requests.by_position.contains_key(&check.position)) {
            return;
        }

        // The size follows the rate of checks, so that few requests expire unused.
        let ahead = (2 * requests.due).clamp(MIN_REQUESTS, BATCH_CHECKS).saturating_sub(checks.len());
        self.walk.with(|walk| checks.extend(walk.upcoming().take(ahead)));

        self.requests = PreparedRequests { prepared_us: now_us, ..PreparedRequests::default() };
        for batch in checks.chunks(BATCH_CHECKS) {
            let component = component.clone();
            let seeds = batch.iter().map(|check| check.seed).collect::<Vec<Seed>>();
            let positions = batch.iter().map(|check| check.position);
            match spawn_blocking(move || component.prepare(&seeds)).await {
                Ok(Ok(requests)) => self.requests.by_position.extend(positions.zip(requests.into_iter().map(Ok))),
                Ok(Err(fault)) => {
                    self.walk.with(|walk| walk.note_fault(fault));
                    self.requests.by_position.extend(positions.map(|position| (position, Err(HostReason::Fault))));
                }
                Err(_) => {}
            }
        }
    }

    fn start_exchange(&mut self, check: DueCheck, endpoint: Endpoint) -> Result<(), HostReason> {
        let request = self.requests.by_position.remove(&check.position).unwrap_or(Err(HostReason::Busy))?;
        let open = OpenExchange::within(self.concurrency, &self.in_flight).ok_or(HostReason::Busy)?;

        let prober = self.prober.clone();
        let filter = Arc::clone(&self.filter);
        let transport = self.transport;
        let timeout = Duration::from_micros(self.timeout_us);
        let (is_on_request, end_us) = self.walk.with(|walk| (walk.is_on_request(), walk.end_us()));
        let left = Duration::from_micros(end_us.saturating_sub(self.walk.now_us()));
        let timing = if is_on_request { Timing::on_request(timeout) } else { Timing::in_round(timeout, left) };
        if transport == Transport::Udp {
            self.datagram = Some((check.seed, request.clone()));
        }

        self.exchanges.spawn(async move {
            let visit = prober.visit(transport, &endpoint, Some(&filter), check.seed, &request, timing).await;
            (check.position, visit, open)
        });
        Ok(())
    }

    fn start_control(&mut self, Control { id, endpoint, deadline_us, .. }: Control) {
        let prober = self.prober.clone();
        let filter = Arc::clone(&self.filter);
        let walk = self.walk.clone();
        let datagram = self.datagram.clone();
        let timeout = Duration::from_micros(deadline_us.saturating_sub(walk.now_us()));

        self.controls.spawn(async move {
            let is_answered = match (&endpoint.host, datagram) {
                (Host::Name(_), _) => prober.resolves(&endpoint.lookup_name().unwrap_or_default(), timeout).await,
                (Host::Ip(_), Some((seed, request))) => {
                    let exchange =
                        prober.exchange(Transport::Udp, &endpoint, Some(&filter), seed, &request, timeout).await;
                    exchange.reply.err().is_none_or(|verdict| verdict.reason == HostReason::Refused.code())
                }
                (Host::Ip(ip), None) => match filter.permit(SocketAddr::new((*ip).into(), endpoint.service.port)) {
                    Ok(address) => prober.reach(address, timeout).await,
                    Err(_) => false,
                },
            };
            (id, is_answered.then(|| walk.now_us()))
        });
    }

    fn receive(&mut self, position: u32, visit: Visit) {
        let lookup_us = visit.lookup_us;
        if visit.was_resolved {
            self.walk.with(|walk| walk.note_resolved(lookup_us));
        }

        if !visit.has_reply() {
            let conclusion = visit.conclude(|_| Vec::new());
            self.walk.with(|walk| walk.conclude(position, lookup_us, &conclusion));
        } else if self.waiting.bytes + visit.bytes() <= WAITING_BYTES {
            self.waiting.bytes += visit.bytes();
            self.waiting.replies.push_back((Answered { position, lookup_us, at_us: self.walk.now_us() }, visit));
        } else {
            self.record_void(position, HostReason::Busy);
        }
    }

    /// When the next batch is graded; `None` if no reply waits, or the component is busy.
    fn batch_due_us(&self) -> Option<u64> {
        let (oldest, _) = self.waiting.replies.front().filter(|_| self.grading.is_empty())?;
        let is_full = self.waiting.replies.len() >= BATCH_CHECKS || self.waiting.bytes >= BATCH_BYTES;
        Some(oldest.at_us + if is_full { 0 } else { BATCH_WAIT_US.min(self.timeout_us / 16) })
    }

    fn grade_batch(&mut self) {
        let Some(component) = self.component.clone() else { return };
        let mut checks = Vec::new();
        let mut visits = Vec::new();
        let mut bytes = 0;
        // The replies of one visit alone can exceed a batch.
        while visits.len() < BATCH_CHECKS
            && let Some((check, visit)) =
                self.waiting.replies.pop_front_if(|(_, visit)| bytes == 0 || bytes + visit.bytes() <= BATCH_BYTES)
        {
            bytes += visit.bytes();
            checks.push(check);
            visits.push(visit);
        }
        self.waiting.bytes -= bytes;

        let stopped = self.stopped.clone();
        let offsets_ms = Arc::clone(&self.clock_offsets_ms);
        self.grading.spawn_blocking(move || {
            let mut fault = None;
            let conclusions = conclude(visits, |replies| {
                let graded = component.grade(replies, &offsets_ms(), || !stopped.is_cancelled());
                fault = fault.take().or(graded.fault);
                graded.verdicts
            });
            GradedBatch { checks, conclusions, fault }
        });
    }

    fn record_batch(&self, batch: GradedBatch) {
        if let Some(fault) = batch.fault {
            self.walk.with(|walk| walk.note_fault(fault));
        }

        // The clock may have been set during these exchanges.
        let is_clock_off = (self.is_clock_off)();
        for (check, conclusion) in batch.checks.iter().zip(&batch.conclusions) {
            if is_clock_off {
                self.record_void(check.position, HostReason::WrongClock);
            } else {
                self.walk.with(|walk| walk.conclude(check.position, check.lookup_us, conclusion));
            }
        }
    }

    fn record_void(&self, position: u32, reason: HostReason) {
        self.walk.with(|walk| walk.record(position, Verdict::from(reason).into()));
    }
}
