//! The promises to the pool's consumers, judged by the exchanges that really took place:
//!
//! - An endpoint is in the pool as current only if it has passed lately and since the last outage of the supers, and not
//!   after a round in which it only failed. A failure that the super's test of its link doubts is no failure here.
//! - A service that does not reply never stays while another one replies.
//! - While the origin is stopped, the mirrors that kept up stay in the pool.
//! - A member that works is in the pool as current. It has to wait only after failures that the others did not share.
//! - A name is in the pool with the address at which it passed, and a dropped row is not in the pool.

use std::collections::{BTreeMap, BTreeSet};

use kernel::model::checks::{CheckOutcome, CheckResult, Host, HostReason};
use kernel::model::rounds::{OpenRound, Presence};
use kernel::{Digest, Feature, NodeId, RoundId, RoundRecord, Settle};

use crate::raft::Id;
use crate::world::World;
use crate::{MS, Micros};

/// An endpoint of the pool has passed in one of this many last rounds.
const LATELY_ROUNDS: u64 = 4;
/// Number of rounds in which a member must pass before it is in the pool, because those that are open when its endpoint
/// changes do not count.
const ENTRY_ROUNDS: u64 = 3;
/// Number of working rounds in which the pool forgets one failure.
const FORGET_ROUNDS: u64 = 15;
/// Most failures that the pool remembers.
const REMEMBERED_FAILURES: u64 = 5;

/// An exchange between a super and a service.
#[derive(Debug)]
pub(crate) struct Exchange {
    pub(crate) open: OpenRound,
    pub(crate) policy: Digest,
    pub(crate) by: Id,
    pub(crate) member: usize,
    pub(crate) host: Host,
    pub(crate) result: CheckResult,
    /// Whether the super was paused meanwhile, so that a failure proves nothing.
    pub(crate) was_paused: bool,
}

impl Exchange {
    pub(super) fn has_passed(&self) -> bool {
        self.result.verdict.outcome == CheckOutcome::Passed
    }

    pub(super) fn has_failed(&self) -> bool {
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
    /// The last round in which a member's service passed at an address.
    passed: BTreeMap<(usize, Host), RoundId>,
    records: BTreeMap<usize, ServiceRecord>,
    /// When all supers were last down together.
    outage_us: Micros,
}

#[derive(Debug, Default)]
struct ServiceRecord {
    /// Number of working rounds that the pool may need to forget the series of failures that the others did not share.
    remembered_rounds: u64,
    /// `None` unless it has failed since it last worked; otherwise whether the others shared these failures.
    is_series_shared: Option<bool>,
    /// Whether it has had a fault of its own during these failures.
    had_own_fault: bool,
    /// Whether a fault of its own has silenced it since its last reply.
    was_silent: bool,
    /// When the last round opened in which it passed.
    passed_us: Micros,
    /// Number of rounds in which it was healthy and passed, since it last failed or had a fault.
    working_rounds: u64,
    /// Whether it was in the pool after the last settlement.
    was_in_pool: bool,
}

impl ServiceRecord {
    fn end_own_series(&mut self) {
        self.remembered_rounds = (self.remembered_rounds + FORGET_ROUNDS).min(REMEMBERED_FAILURES * FORGET_ROUNDS);
    }

    const fn add_working_round(&mut self) {
        self.working_rounds += 1;
        self.remembered_rounds = self.remembered_rounds.saturating_sub(1);
    }

    const fn has_waited(&self) -> bool {
        self.remembered_rounds <= FORGET_ROUNDS && self.working_rounds >= ENTRY_ROUNDS
    }
}

impl PoolHistory {
    pub(crate) fn record(&mut self, exchange: Exchange) {
        self.exchanges.push(exchange);
    }

    pub(super) fn has_ever_passed(&self, at: usize) -> bool {
        self.passed.keys().any(|(member, _)| *member == at)
    }

    pub(crate) const fn note_outage(&mut self, now_us: Micros) {
        self.outage_us = now_us;
    }
}

/// Whether a super that failed a service also failed more than two thirds of the others in the same way.
fn is_shared(failed: &Exchange, exchanges: &[Exchange]) -> bool {
    let others = || exchanges.iter().filter(|other| other.by == failed.by && other.member != failed.member);
    let symptom = |exchange: &Exchange| (exchange.result.verdict.reason, exchange.result.verdict.value.signum());
    let alike = others().filter(|other| other.has_failed() && symptom(other) == symptom(failed));
    3 * alike.filter(|other| !other.was_paused).count() > 2 * others().count()
}

impl World {
    /// Checks the pool after a settlement, whose round opened at `opened_us`.
    pub(super) fn check_pool(
        &mut self,
        round: &RoundRecord,
        doubted: &BTreeSet<NodeId>,
        exchanges: &[Exchange],
        opened_us: Micros,
    ) {
        let is_trusted = !round.guard_result.is_suspect();
        let round = round.round;
        let state = &self.oracle.state;
        let is_old = state.old_pool().is_some();
        // For each member in the pool, whether it is marked as old.
        let pooled: BTreeMap<usize, bool> =
            state.pool().iter().map(|entry| (self.oracle.members[entry.node], entry.is_old)).collect();
        let nobody_replied = !exchanges.iter().any(Exchange::has_reply);
        let has_reply =
            exchanges.iter().any(|it| it.has_reply() && !it.was_paused && self.is_healthy(it.member, opened_us));
        let stop = &self.services.origin_stop;
        let is_origin_stopped = stop.contains(&opened_us) && stop.contains(&self.now_us);
        let outage_us = self.oracle.pool.outage_us;
        if is_old {
            self.count("rounds with an old pool");
        }
        if is_old != pooled.values().any(|is_old| *is_old) && self.oracle.state.has(Feature::OldPoolPlaces) {
            let violation =
                format!("after round {round}, the pool (old: {is_old}) contradicts its entries: {pooled:?}");
            self.oracle.report_violation(violation);
        }
        for at in 0..self.member_count() {
            let Some(member) = self.oracle.state.members.get(&self.node_of(at)) else { continue };
            let (presence, is_paid) = (member.hot.presence, member.hot.standing.is_paid());
            let own = || exchanges.iter().filter(|exchange| exchange.member == at);
            let is_doubted = doubted.contains(&self.node_of(at));
            let failures = || own().filter(|exchange| exchange.has_failed() && !is_doubted);
            let has_passed = own().any(Exchange::has_passed);
            let has_failed = !has_passed && failures().next().is_some();
            let must_leave = !has_passed && failures().any(|exchange| !exchange.was_paused);
            // Each super asks for another sample, so a pass does not cancel a wrong reply.
            let has_wrong_sample = has_passed && failures().any(|it| it.has_reply() && !is_shared(it, exchanges));
            let is_healthy = self.is_healthy(at, opened_us);
            let is_available = is_healthy && is_paid && !self.is_near_maintenance(at);
            let works = is_healthy && presence == Presence::Up && has_passed && !has_wrong_sample;
            let is_lone = self.oracle.strikes.is_lone(at);

            let record = self.oracle.pool.records.entry(at).or_default();
            if own().any(Exchange::has_reply) {
                // While the origin is broken, a flapping port returns without ever passing.
                if record.was_silent && has_failed {
                    record.end_own_series();
                }
                record.was_silent = false;
            } else if has_failed && !is_healthy {
                record.was_silent = true;
            }
            if has_failed {
                let is_shared = is_origin_stopped || failures().all(|exchange| is_shared(exchange, exchanges));
                let was_shared = record.is_series_shared == Some(true);
                record.had_own_fault |= !is_healthy;
                record.is_series_shared = Some(!record.had_own_fault && (is_shared || was_shared));
            } else if has_wrong_sample || presence == Presence::Down && is_trusted {
                record.is_series_shared = Some(false);
            } else if has_passed && record.is_series_shared.take() == Some(false) {
                record.end_own_series();
                record.had_own_fault = false;
            }
            if has_passed {
                record.passed_us = opened_us;
            }
            if has_failed || has_wrong_sample || !is_healthy || presence == Presence::Down && is_trusted {
                record.working_rounds = 0;
            }
            if works {
                record.add_working_round();
            }
            let is_in_pool = pooled.contains_key(&at);
            let is_current = pooled.get(&at) == Some(&false);
            let was_in_pool = std::mem::replace(&mut record.was_in_pool, is_in_pool);
            let is_due = works && is_available && record.has_waited();
            let has_kept_up = is_origin_stopped && was_in_pool && is_available;
            let is_unchecked = nobody_replied && failures().all(|exchange| is_shared(exchange, exchanges));
            let lacks_new_pass = record.passed_us < outage_us && outage_us < opened_us;

            let problem = if must_leave && is_current {
                Some("failed and passed nowhere, but is in the pool as current")
            } else if must_leave && is_in_pool && is_lone {
                Some("failed alone, but is in the pool")
            } else if must_leave && is_in_pool && has_reply && !own().any(Exchange::has_reply) {
                Some("does not reply, but is in the pool while another one replies")
            } else if lacks_new_pass && is_current {
                Some("has not passed since the outage of the supers, but is in the pool as current")
            } else if has_kept_up && !is_in_pool {
                Some("kept up with the stopped origin, but is not in the pool")
            } else if is_due && !is_current {
                Some("works, but is not in the pool as current")
            } else if is_unchecked && was_in_pool && is_available && !is_in_pool {
                Some("has left the pool, although nobody could be checked")
            } else {
                None
            };
            if let Some(problem) = problem {
                let name = self.name_of(at);
                self.oracle.report_violation(format!("after round {round}, the service of {name} {problem}"));
            }
            if is_due {
                self.count("working and in the pool");
            } else if has_failed && !is_in_pool {
                self.count("failed and not in the pool");
            } else if has_failed && has_kept_up {
                self.count("behind a stopped origin and in the pool");
            } else if lacks_new_pass && is_in_pool {
                self.count("in the pool as old after an outage");
            }
        }
        self.log_event(|_| format!("pool, with true for old entries: {pooled:?}"));
    }

    /// Checks that each endpoint of the pool has passed lately, and belongs there. Any command can change the pool, such as a
    /// join from another address.
    pub(super) fn check_endpoints(&mut self) {
        let oracle = &self.oracle;
        let settled = oracle.state.rounds.settled;
        let wrong = oracle.state.pool().into_iter().find_map(|entry| {
            let at = oracle.members[entry.node];
            let passed = oracle.pool.passed.get(&(at, entry.endpoint.host.clone()));
            let has_passed = passed.is_some_and(|round| entry.is_old || settled.since(*round) < LATELY_ROUNDS);
            let problem = if !has_passed {
                "without a recent pass"
            } else if self.is_dropped(at) {
                "although its row was dropped"
            } else if self.is_row(at) && entry.address != Some(self.address_of(at).into()) {
                "without the address at which it passed"
            } else {
                return None;
            };
            Some((entry.endpoint, problem))
        });
        if let Some((endpoint, problem)) = wrong {
            self.oracle.report_violation(format!("after round {settled}, {endpoint} is in the pool {problem}"));
        }
    }

    /// Returns the exchanges that the leader knew for a settlement, and remembers their passes. Those of rows that have
    /// never passed are left out, so the oracle expects the same of all others as without such rows.
    pub(super) fn take_exchanges(&mut self, settle: &Settle) -> Vec<Exchange> {
        let policy = settle.report.checks.as_ref().and_then(|checks| checks.policy);
        let reporters: Vec<Id> = settle.partials.iter().map(|signed| self.by_key[&signed.signer]).collect();
        let history = &mut self.oracle.pool;
        let ended = history.exchanges.extract_if(.., |exchange| exchange.open.round <= settle.round);
        let is_known = |exchange: &Exchange| {
            (exchange.open.round, exchange.open.term, Some(exchange.policy)) == (settle.round, settle.term, policy)
                && reporters.contains(&exchange.by)
        };
        let mut known: Vec<Exchange> = ended.filter(is_known).collect();
        for exchange in known.iter().filter(|exchange| exchange.has_passed()) {
            history.passed.insert((exchange.member, exchange.host.clone()), settle.round);
        }
        known.retain(|exchange| !self.is_dead_row(exchange.member));
        for exchange in known.iter().filter(|exchange| !exchange.has_passed()) {
            let Exchange { by, member, result, .. } = exchange;
            self.log_event(|world| {
                format!("super {by} does not pass {}: {:?}", world.name_of(*member), result.verdict)
            });
        }
        known
    }

    /// Whether a follower's maintenance may keep it out of the pool, by the true time or by the cluster's.
    pub(super) fn is_near_maintenance(&self, at: usize) -> bool {
        let (state, margin_ms) = (&self.oracle.state, 3 * self.interval_us / MS);
        let (true_ms, cluster_ms) = (self.true_ms(), state.rounds.settled_ms);
        self.followers.get(at).and_then(|follower| follower.window).is_some_and(|window| {
            window.start_ms < true_ms.max(cluster_ms) + margin_ms && true_ms.min(cluster_ms) < window.end_ms + margin_ms
        })
    }
}
