//! Carries out [spot checks](kernel::rules::checks::spot): the leader those that are due, and any super those on request.
//!
//! A batch is a short walk of the engine, so it is graded exactly like the checks of a round.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::checks::CheckView;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use kernel::model::checks::{Endpoint, Host, HostReason, SpotChecks, SpotResult};
use kernel::model::rounds::OpenRound;
use kernel::observe::checks::target::Targets;
use kernel::observe::checks::walk::CheckWalk;
use kernel::observe::rounds::observer::RoundChecks as _;
use kernel::rules::checks::spot::SPOT_BATCH;
use kernel::{Command, NodeId, Reply, State};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tokio_util::sync::CancellationToken;
use views::name_of;

use super::{Checker, Job};
use crate::group::GroupError;

pub use super::rate_limit::OverLimit;

/// Time between the starts of two checks of a batch, µs. 10,000 new rows take 40 s.
const SPACING_US: u64 = 4_000;
/// Pause before a member that is still due is checked again.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The reasons that say nothing about a service, and may be gone in a moment.
const TRANSIENT: [HostReason; 3] = [HostReason::Busy, HostReason::NotPrepared, HostReason::WrongClock];

/// Why a requested check has no result.
#[derive(Debug, thiserror::Error)]
pub enum SpotError {
    #[error("the network runs no check")]
    NoCheck,
    #[error("the node has no service of its own")]
    NoService,
    #[error("the node is not connected to this super from the address of its service")]
    NotConnected,
    #[error("this super does not take part in rounds yet")]
    NoSeat,
    #[error("this super cannot get random bytes")]
    NoRandom,
    #[error(transparent)]
    OverLimit(#[from] OverLimit),
    #[error(transparent)]
    Group(#[from] GroupError),
}

impl Checker {
    /// Checks a member for an operator. `own` is this super. Returns the result, and whether the cluster has stored it.
    pub async fn check_now(&self, own: NodeId, node: NodeId) -> Result<(CheckView, bool), SpotError> {
        let group = &self.inner.context.group;
        let seat = group.read(|state| {
            state.running_check().ok_or(SpotError::NoCheck)?;
            own_endpoint(state, &node).ok_or(SpotError::NoService)?;
            state.group.seats.iter().find(|row| row.holder.node == own).map(|row| row.seat).ok_or(SpotError::NoSeat)
        })?;
        self.inner.spot_limit.lock().admit(node, Instant::now())?;

        let checks = self.check_batch(own, &[node]).await?;
        let result = checks.results.first().ok_or(SpotError::NotConnected)?.result;
        let view = group.read(|state| {
            let reasons = state.policies.get(&checks.policy).map_or(&[][..], |row| &row.description.reasons);
            CheckView::of(seat, name_of(state, &own), result, reasons)
        });
        Ok((view, self.propose_results(checks).await? > 0))
    }

    /// Checks the members that are due while this super leads. The state says which they are, so a new leader continues.
    pub(crate) async fn run_spot_checks(self, own: NodeId, draining: CancellationToken) -> anyhow::Result<()> {
        let group = &self.inner.context.group;
        let mut ticks = interval(Duration::from_micros(SPACING_US * SPOT_BATCH as u64));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut batches = FuturesUnordered::new();
        let mut running = BTreeSet::new();
        // The log index at which nobody was due, so that an idle super does not search again.
        let mut idle_at = None;

        loop {
            tokio::select! {
                () = draining.cancelled() => return Ok(()),
                _ = ticks.tick() => {
                    let applied = group.applied().borrow().index;
                    if !group.leadership().borrow().ready || idle_at == Some(applied) {
                        continue;
                    }

                    let due: Vec<NodeId> = group.read(|state| {
                        state.due_spot_checks().filter(|node| !running.contains(node)).take(SPOT_BATCH).collect()
                    });
                    if !due.is_empty() {
                        running.extend(due.iter().copied());
                        batches.push(self.check_due(own, due));
                    } else if running.is_empty() {
                        idle_at = Some(applied);
                    }
                }
                Some(ended) = batches.next() => for node in ended {
                    running.remove(&node);
                },
            }
        }
    }

    /// Returns the members once they may be checked again.
    async fn check_due(&self, own: NodeId, due: Vec<NodeId>) -> Vec<NodeId> {
        let stored = async { self.propose_results(self.check_batch(own, &due).await?).await }.await;
        tracing::debug!(due = due.len(), ?stored, "spot checks ended");
        if self.inner.context.group.read(|state| state.due_spot_checks().any(|node| due.binary_search(&node).is_ok())) {
            sleep(RETRY_PAUSE).await;
        }
        due
    }

    /// `nodes` are in order of key. A follower has a result only if it is connected here from its published address.
    async fn check_batch(&self, own: NodeId, nodes: &[NodeId]) -> Result<SpotChecks, SpotError> {
        let context = &self.inner.context;
        let mut secret = [0; 16];
        getrandom::fill(&mut secret).map_err(|_| SpotError::NoRandom)?;
        let planned = context.group.read(|state| {
            let endpoints: Vec<_> = nodes.iter().map(|node| own_endpoint(state, node)).collect();
            Some((short_walk(state, nodes, secret)?, endpoints))
        });
        let (walk, endpoints) = planned.ok_or(SpotError::NoCheck)?;

        let job = self.job(walk, Instant::now(), context.streams.count());
        // The other half stays free for the checks of rounds, on which pay depends.
        let job = Job { concurrency: job.concurrency / 2, ended: Arc::default(), ..job };
        let ended = Arc::clone(&job.ended);
        let running = context.engine.start(job);
        let _void_if_late = timeout(Duration::from_micros(running.deadline_us()), ended.notified()).await;
        let checks = running.finish();

        let members = nodes.iter().zip(endpoints).enumerate();
        let results =
            members.filter_map(|(at, (node, endpoint))| SpotResult::of(*node, endpoint?, &checks, at)).collect();
        Ok(SpotChecks { via: Some(own), policy: checks.policy, results, now_ms: context.group.now_ms() })
    }

    /// Returns the number of results that the cluster has stored.
    async fn propose_results(&self, mut checks: SpotChecks) -> Result<u64, SpotError> {
        checks.results.retain(|one| TRANSIENT.iter().all(|reason| reason.code() != one.result.verdict.reason));
        if checks.results.is_empty() {
            return Ok(0);
        }
        let reply = self.inner.context.group.propose(Command::SpotChecks(checks)).await?;
        Ok(if let Ok(Reply::Changed { count }) = reply { count } else { 0 })
    }
}

/// A walk whose clock begins at 0, with the check and the time limit of the next round.
fn short_walk(state: &State, nodes: &[NodeId], secret: [u8; 16]) -> Option<CheckWalk> {
    let open = OpenRound { round: state.rounds.settled.next(), term: state.group.term, base: state.rounds.settled };
    let mut plan = state.check_plan(open.round)?;
    plan.interval_us = SPACING_US * nodes.len() as u64 + plan.timeout_us + plan.timeout_us / 4;
    Some(CheckWalk::new(plan, &open, nodes.into(), Targets::of(state, nodes), secret, 0).on_request())
}

/// The endpoint that the pool would publish; `None` if it belongs to another member, which a walk of a few cannot tell.
fn own_endpoint(state: &State, node: &NodeId) -> Option<Endpoint> {
    let profile = &state.members.get(node)?.profile;
    let endpoint = profile.endpoint()?;
    let Host::Ip(ip) = endpoint.host else { return Some(endpoint) };
    state.trial_endpoint(node, profile.declared_service(), ip.into()).ok()
}
