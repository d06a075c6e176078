//! The promises to the pool's consumers, judged by the exchanges that really took place:
//!
//! - An endpoint is listed only if it has passed lately, and not after a round in which it only failed.
//! - A pool that says that it is old is exempt. It may say so only while nobody passes, and then keeps its members.
//! - A member that works is listed.

use std::collections::{BTreeMap, BTreeSet};

use kernel::checks::result::{CheckOutcome, CheckResult, HostReason};
use kernel::checks::service::Host;
use kernel::round::{OpenRound, Presence};
use kernel::{Digest, RoundId, Settle};

use crate::raft::Id;
use crate::world::World;
use crate::{MS, Micros};

/// A listed endpoint has passed in one of this many last rounds.
const LATELY_ROUNDS: u64 = 4;
/// Number of rounds in which a member must pass before it is listed, because those that are open when its endpoint
/// changes do not count.
const ENTRY_ROUNDS: u64 = 3;
/// The longest wait for a member that has replied wrongly several times, in rounds with a pass.
const LONGEST_WAIT_ROUNDS: u64 = 64;

/// An exchange between a super and a service.
#[derive(Debug)]
pub(crate) struct Exchange {
    pub(crate) open: OpenRound,
    pub(crate) policy: Digest,
    pub(crate) by: Id,
    pub(crate) follower: usize,
    pub(crate) host: Host,
    pub(crate) result: CheckResult,
    /// Whether the super was paused meanwhile, so that a failure proves nothing.
    pub(crate) was_paused: bool,
}

impl Exchange {
    fn has_passed(&self) -> bool {
        self.result.verdict.outcome == CheckOutcome::Passed
    }

    fn has_failed(&self) -> bool {
        self.result.verdict.outcome == CheckOutcome::Failed
    }

    fn has_reply(&self) -> bool {
        HostReason::from_code(self.result.verdict.reason).is_none()
    }
}

/// What the oracle knows about the services.
#[derive(Debug, Default)]
pub(crate) struct PoolHistory {
    /// The exchanges of the rounds that are not settled.
    exchanges: Vec<Exchange>,
    /// The last round in which a follower's service passed at an address.
    passed: BTreeMap<(usize, Host), RoundId>,
    records: BTreeMap<usize, ServiceRecord>,
}

#[derive(Debug, Default)]
struct ServiceRecord {
    /// Number of series of wrong replies. Each further one makes the wait for a return four times as long.
    wrong_series: u32,
    is_wrong: bool,
    /// Number of rounds in which it was healthy and passed, since it last failed or had a fault.
    working_rounds: u64,
    /// Whether it was listed after the last settlement.
    was_listed: bool,
}

impl ServiceRecord {
    fn has_waited(&self) -> bool {
        let wait_rounds = 4_u64.saturating_pow(self.wrong_series.saturating_sub(1)).min(LONGEST_WAIT_ROUNDS);
        self.working_rounds >= wait_rounds.max(ENTRY_ROUNDS)
    }
}

impl PoolHistory {
    pub(crate) fn record(&mut self, exchange: Exchange) {
        self.exchanges.push(exchange);
    }
}

impl World {
    /// Checks the pool after a settlement, whose round opened at `opened_us`.
    pub(super) fn check_pool(&mut self, settle: &Settle, opened_us: Micros) {
        let Some(checks) = &settle.report.checks else { return };
        *self.counts.entry("failures excused").or_default() += checks.excused.count() as u64;
        let (round, exchanges) = (settle.round, self.take_exchanges(settle, checks.policy));
        let state = &self.oracle.state;
        let is_old = state.old_pool().is_some();
        let listed: BTreeSet<usize> = state.pool().iter().map(|entry| self.oracle.followers[entry.node]).collect();
        let nobody_passed = !exchanges.iter().any(Exchange::has_passed);
        if is_old {
            self.count("rounds with an old pool");
        }
        for at in 0..self.followers.len() {
            let Some(member) = self.oracle.state.members.get(&self.followers[at].node) else { continue };
            let (is_up, is_paid) = (member.hot.presence == Presence::Up, member.hot.standing.is_paid());
            let own = || exchanges.iter().filter(|exchange| exchange.follower == at);
            let has_passed = own().any(Exchange::has_passed);
            let has_failed = !has_passed && own().any(Exchange::has_failed);
            let must_leave = !has_passed && own().any(|exchange| exchange.has_failed() && !exchange.was_paused);
            let is_broken = self.services.fault_of(at).is_some_and(|(since_us, _)| since_us < opened_us);
            let is_healthy = self.is_healthy(at, opened_us);
            let is_available = is_healthy && is_paid && !self.is_near_maintenance(at);
            let works = is_healthy && is_up && has_passed;

            let record = self.oracle.pool.records.entry(at).or_default();
            if has_passed {
                record.is_wrong = false;
            } else if own().any(Exchange::has_reply) && !record.is_wrong {
                (record.is_wrong, record.wrong_series) = (true, record.wrong_series + 1);
            }
            record.working_rounds =
                if has_failed || !is_healthy { 0 } else { record.working_rounds + u64::from(works) };
            let is_listed = listed.contains(&at);
            let was_listed = std::mem::replace(&mut record.was_listed, is_listed);
            let is_due = works && is_available && record.has_waited();

            let problem = if is_broken && is_up {
                Some("is broken, but up")
            } else if must_leave && is_listed && !is_old {
                Some("failed and passed nowhere, but is listed")
            } else if is_old && works && record.working_rounds >= ENTRY_ROUNDS {
                Some("passed, but the pool says that it is old")
            } else if is_due && !is_listed {
                Some("works, but is not listed")
            } else if nobody_passed && was_listed && is_available && !has_failed && !is_listed {
                Some("has left the pool, although nobody could be checked")
            } else {
                None
            };
            if let Some(problem) = problem {
                self.oracle.report_violation(format!("after round {round}, the service of follower {at} {problem}"));
            }
            if is_due {
                self.count("working and listed");
            } else if has_failed && !is_listed {
                self.count("failed and not listed");
            }
        }
        self.log_event(|_| format!("pool: {listed:?}{}", if is_old { ", old" } else { "" }));
    }

    /// Checks that each listed endpoint has passed lately. Any command can change the pool, such as a join from another
    /// address.
    pub(super) fn check_endpoints(&mut self) {
        let oracle = &self.oracle;
        let settled = oracle.state.meta.settled;
        let is_old = oracle.state.old_pool().is_some();
        let stale = oracle.state.pool().into_iter().find_map(|entry| {
            let passed = oracle.pool.passed.get(&(oracle.followers[entry.node], entry.endpoint.host.clone()));
            let has_passed = passed.is_some_and(|round| is_old || settled.since(*round) < LATELY_ROUNDS);
            (!has_passed).then_some(entry.endpoint)
        });
        if let Some(endpoint) = stale {
            self.oracle.report_violation(format!("after round {settled}, {endpoint} is listed without a recent pass"));
        }
    }

    /// Returns the exchanges that the leader knew for a settlement, and remembers their passes.
    fn take_exchanges(&mut self, settle: &Settle, policy: Option<Digest>) -> Vec<Exchange> {
        let reporters: Vec<Id> = settle.partials.iter().map(|signed| self.by_key[&signed.signer]).collect();
        let history = &mut self.oracle.pool;
        let ended = history.exchanges.extract_if(.., |exchange| exchange.open.round <= settle.round);
        let is_known = |exchange: &Exchange| {
            (exchange.open.round, exchange.open.term, Some(exchange.policy)) == (settle.round, settle.term, policy)
                && reporters.contains(&exchange.by)
        };
        let known: Vec<Exchange> = ended.filter(is_known).collect();
        for exchange in known.iter().filter(|exchange| exchange.has_passed()) {
            history.passed.insert((exchange.follower, exchange.host.clone()), settle.round);
        }
        known
    }

    /// Whether a follower's maintenance may keep it out of the pool, by the true time or by the cluster's.
    fn is_near_maintenance(&self, at: usize) -> bool {
        let (meta, margin_ms) = (&self.oracle.state.meta, 3 * self.interval_us / MS);
        let (true_ms, cluster_ms) = (self.true_ms(), meta.settled_ms);
        self.followers[at].window.is_some_and(|window| {
            window.start_ms < true_ms.max(cluster_ms) + margin_ms && true_ms.min(cluster_ms) < window.end_ms + margin_ms
        })
    }
}
