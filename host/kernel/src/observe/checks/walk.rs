//! One super's checks in one round: when each member is checked, with which seed, and which results count.
//!
//! Each member's check is due at a random time in `[0, I - C - C/4)`. `I` is the interval between rounds, and `C` the time
//! limit of a check; the last quarter is for grading. Times and seeds are derived from the secret of the round's
//! [`Walk`](crate::observe::rounds::walk::Walk). No member can know them in advance, and anyone can derive them afterwards.
//!
//! # Duties of the caller
//! 1. Call [`CheckWalk::tick`] at [`CheckWalk::next_due_us`]. A late call shows that this super was delayed.
//! 2. For each check that it returns, get its target from [`CheckWalk::begin`], carry out the exchange, and pass the verdict
//!    to [`CheckWalk::record`].
//! 3. After each tick, carry out [`CheckWalk::take_controls`], and pass their ends to [`CheckWalk::end_control`].
//! 4. When the walk [is over](CheckWalk::is_over), or the partial report cannot wait, call [`CheckWalk::finish`].
//!
//! Invariant: a failed exchange is reported only if this super's delays during it add up to at most `C`/4. An exchange
//! has several steps, so an overloaded super can use up the time limit without one long delay. A reply that permits no
//! verdict is void after any delay.

use core::net::IpAddr;
use core::ops::Range;
use std::sync::Arc;

use super::target::{Target, Targets};
use crate::base::hasher::Hasher;
use crate::base::limits::VOID_LAG_DIVISOR;
use crate::base::random::mix;
use crate::model::checks::{
    CheckColumns, CheckMode, CheckOutcome, CheckResult, Conclusion, Host, HostReason, PartialChecks, Seed, Transport,
    Verdict,
};
use crate::model::policies::{Fault, Slot};
use crate::model::rounds::OpenRound;
use crate::observe::rounds::draw;
use crate::observe::rounds::link::{AttemptId, Doubts};
use crate::{Digest, NodeId, RoundId, State};

mod control;

pub use control::Control;
pub(crate) use control::Controls;

/// Most exchanges of one super at a time. Further checks are void. Each needs a socket, and memory for its reply.
pub const CONCURRENT_CHECKS: usize = 2_048;

/// A tick that is late by at most the time limit divided by this is no delay. The caller may start checks in batches.
pub const TOLERATED_LAG_DIVISOR: u64 = 16;

/// A service over UDP gets no control this long before its check, µs. Time servers refuse a request that follows another
/// within 2 s.
const DATAGRAM_GAP_US: u64 = 2_500_000;

/// The time that a walk outside of rounds adds for lookups, µs.
const LOOKUP_WAIT_US: u64 = 15_000_000;

/// The first bytes of a seed, which differ from member to member.
const OWN_SEED_BYTES: usize = 24;

/// The component and the settings with which a round is checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckPlan {
    pub policy: Digest,
    pub config: String,
    pub transport: Transport,
    pub interval_us: u64,
    /// The time limit of one exchange, µs.
    pub timeout_us: u64,
}

impl State {
    /// The plan for a round that is not settled yet; `None` if checks are off or the slot has no component in that round.
    pub fn check_plan(&self, round: RoundId) -> Option<CheckPlan> {
        let slot = &self.slot(Slot::Check).row;
        let settings = match &self.settings.next {
            Some((from, next)) if *from <= round => next,
            Some(_) | None => &self.settings.active,
        };
        if settings.check_mode() == CheckMode::Off {
            return None;
        }

        let policy = match slot.scheduled {
            Some(next) if next.round <= round => next.policy?,
            Some(_) | None => slot.active?,
        };
        let row = self.policies.get(&policy)?;

        // The walk of the pings uses the active interval, and the checks must end with it.
        let interval_ms = self.settings.active.interval_ms.min(settings.interval_ms);
        Some(CheckPlan {
            policy,
            config: row.config.clone(),
            transport: row.description.transport?,
            interval_us: interval_ms.saturating_mul(1_000),
            timeout_us: settings.check_timeout_ms().min(interval_ms / 2).saturating_mul(1_000),
        })
    }

    /// The offsets from the cluster's time by which a failed reply may pass, ms. Empty unless that time is in doubt.
    pub fn check_offsets_ms(&self) -> Vec<i64> {
        self.clock.possible_offsets_ms().filter(|offset_ms| *offset_ms != 0).collect()
    }
}

/// A check that is due, or will be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DueCheck {
    /// The member's position in the queue.
    pub position: u32,
    pub node: NodeId,
    pub seed: Seed,
}

/// The seed of a member's request. It begins like the SHA-256 of `pingward check`, the secret and the member's key, so no
/// other member learns its nonce.
///
/// Its last bytes are those of the SHA-256 of `pingward choice` and the secret. A check chooses its sample by them, and
/// only the same sample for all members can show a [common cause](super::common_cause).
pub fn seed(secret: &[u8; 16], node: &NodeId) -> Seed {
    let mut seed = hash_secret(b"pingward check", secret, &node.0).0;
    let choice = hash_secret(b"pingward choice", secret, &[]).0;
    seed[OWN_SEED_BYTES..].copy_from_slice(&choice[OWN_SEED_BYTES..]);
    seed
}

fn hash_secret(label: &[u8], secret: &[u8; 16], key: &[u8]) -> Digest {
    let mut hasher = Hasher::default();
    hasher.update(label);
    hasher.update(secret);
    hasher.update(key);
    hasher.finish()
}

/// An exchange that failed or was inconclusive, perhaps because this super was delayed.
#[derive(Clone, Debug)]
struct DoubtfulExchange {
    /// The member's position in the queue.
    position: u32,
    period_us: Range<u64>,
    /// The result is void after a longer delay.
    tolerated_delay_us: u64,
}

/// One super's checks in one round. Times in µs are from one monotonic clock of the caller.
#[derive(Clone, Debug)]
pub struct CheckWalk {
    plan: CheckPlan,
    queue: Arc<[NodeId]>,
    targets: Targets,
    secret: [u8; 16],
    /// Times and positions, in the order in which they are due. Those before `next` were handed out.
    schedule: Vec<(u64, u32)>,
    next: usize,
    /// For the checks before this index, it is already decided whether they are slow.
    next_slow: usize,
    /// For each member, when its check is due.
    turns_us: Vec<u64>,
    due_controls: Vec<Control>,
    /// For each member, when its check was handed out; `None` before that, and once it has a result or is skipped.
    began_us: Vec<Option<u64>>,
    running: usize,
    due_us: u64,
    end_us: u64,
    is_on_request: bool,
    /// The periods in which this super was delayed, ascending.
    delays: Vec<Range<u64>>,
    doubtful: Vec<DoubtfulExchange>,
    checks: PartialChecks,
}

impl CheckWalk {
    /// Creates the schedule. `secret` is that of the round's walk, and `targets` are those of `queue`.
    pub fn new(
        plan: CheckPlan,
        open: &OpenRound,
        queue: Arc<[NodeId]>,
        targets: Targets,
        secret: [u8; 16],
        now_us: u64,
    ) -> Self {
        let span_us = plan.interval_us.saturating_sub(plan.timeout_us + plan.timeout_us / 4);
        // With the same secret, a member's ping would announce its check.
        let own_secret = Digest::of(&[b"pingward check times".as_slice(), &secret].concat()).0;
        let own_secret = own_secret.first_chunk().copied().unwrap_or_default();
        let drawn = draw::schedule(&own_secret, open, queue.len(), span_us, 0);

        let mut turns_us = vec![0; queue.len()];
        for check in &drawn {
            if let Some(turn_us) = turns_us.get_mut(check.position as usize) {
                *turn_us = now_us.saturating_add(check.at_us);
            }
        }

        Self {
            schedule: drawn.iter().map(|check| (now_us.saturating_add(check.at_us), check.position)).collect(),
            next: 0,
            next_slow: 0,
            turns_us,
            due_controls: Vec::new(),
            began_us: vec![None; queue.len()],
            running: 0,
            due_us: now_us,
            end_us: now_us.saturating_add(plan.interval_us),
            is_on_request: false,
            delays: Vec::new(),
            doubtful: Vec::new(),
            checks: PartialChecks {
                policy: plan.policy,
                columns: CheckColumns::unchecked(queue.len()),
                unpublished: Vec::new(),
                unconfirmed: Vec::new(),
                fault: None,
            },
            plan,
            queue,
            targets,
            secret,
        }
    }

    /// Makes this a walk outside of rounds, which waits for a fresh lookup of each name, and does not test the link.
    #[must_use]
    pub fn on_request(mut self) -> Self {
        self.end_us = self.end_us.saturating_add(LOOKUP_WAIT_US);
        self.is_on_request = true;
        self.targets.controls = Controls::default();
        self
    }

    pub const fn is_on_request(&self) -> bool {
        self.is_on_request
    }

    pub const fn plan(&self) -> &CheckPlan {
        &self.plan
    }

    /// The checks that [`CheckWalk::tick`] has not returned yet, in their order, so that their requests can be prepared in
    /// batches.
    pub fn upcoming(&self) -> impl Iterator<Item = DueCheck> {
        self.schedule.iter().skip(self.next).filter_map(|(_, position)| self.check_at(*position))
    }

    fn check_at(&self, position: u32) -> Option<DueCheck> {
        let node = *self.queue.get(position as usize)?;
        Some(DueCheck { position, node, seed: seed(&self.secret, &node) })
    }

    /// Returns the checks that are due.
    pub fn tick(&mut self, now_us: u64) -> Vec<DueCheck> {
        if now_us.saturating_sub(self.due_us) > self.plan.timeout_us / TOLERATED_LAG_DIVISOR {
            self.delays.push(self.due_us..now_us);
            self.targets.controls.note_delay(self.due_us.saturating_sub(self.plan.timeout_us / 2));
        }
        self.begin_controls(now_us);

        let mut due = Vec::new();
        while let Some((at_us, position)) = self.schedule.get(self.next)
            && *at_us <= now_us
        {
            if let Some(began_us) = self.began_us.get_mut(*position as usize) {
                *began_us = Some(now_us);
            }
            due.extend(self.check_at(*position));
            self.next += 1;
        }
        self.running += due.len();

        let next_us = match self.schedule.get(self.next) {
            Some((at_us, _)) => *at_us,
            None => self.end_us,
        };
        // While an exchange may be open, frequent ticks are due. If one is late, this super was delayed.
        let regular_us = now_us.saturating_add((self.plan.timeout_us / 8).max(1));
        self.due_us = if self.is_waiting() { next_us.min(regular_us) } else { next_us };
        due
    }

    fn is_waiting(&self) -> bool {
        self.running > 0 || self.targets.controls.is_waiting()
    }

    /// Tests the link for the checks that have just failed, and for those that have used a quarter of their time.
    fn begin_controls(&mut self, now_us: u64) {
        while self.next_slow < self.next
            && let Some((at_us, position)) = self.schedule.get(self.next_slow)
            && at_us.saturating_add(self.plan.timeout_us / 4) <= now_us
        {
            if self.began_us.get(*position as usize).is_some_and(Option::is_some) {
                self.targets.controls.note_slow(*position);
            }
            self.next_slow += 1;
        }

        let random = |position| mix(u128::from_le_bytes(self.secret) as u64 ^ u64::from(position));
        // With short rounds, the whole gap would leave no witness, and the checks themselves are that close.
        let gap_us = DATAGRAM_GAP_US.min(self.plan.interval_us / 4);
        let soon = self.due_us.min(now_us)..now_us.saturating_add(gap_us);
        let is_spared = |position: u32| {
            self.plan.transport == Transport::Udp
                && self.turns_us.get(position as usize).is_some_and(|at_us| soon.contains(at_us))
        };
        self.due_controls.extend(self.targets.controls.begin(now_us, self.plan.timeout_us, random, is_spared));
    }

    /// The controls that the last tick has made due.
    pub fn take_controls(&mut self) -> Vec<Control> {
        core::mem::take(&mut self.due_controls)
    }

    /// Notes the end of a control, with the time of its answer if it got one.
    pub fn end_control(&mut self, id: AttemptId, answered_us: Option<u64>) {
        self.targets.controls.end(id, answered_us);
    }

    /// When [`CheckWalk::tick`] must be called next, µs.
    pub const fn next_due_us(&self) -> u64 {
        self.due_us
    }

    /// When the round's interval ends, µs. Results are of no use after that.
    pub const fn end_us(&self) -> u64 {
        self.end_us
    }

    /// The target of a check that is due. `source` is the address from which the member is connected to this super, if it is.
    /// `None` if there is nothing to dial: the check then has its result already, or is left to other supers.
    pub fn begin(&mut self, position: u32, source: Option<IpAddr>) -> Option<Target> {
        if source.is_none() && !self.targets.is_listed(position as usize) {
            self.take_began_us(position);
            return None;
        }

        let selected = self.targets.select(position as usize, source);
        match &selected {
            Ok(target) if target.is_published => {}
            Ok(_) => self.checks.unpublished.push(position),
            Err(verdict) => self.record(position, (*verdict).into()),
        }

        if let Ok(Host::Ip(ip)) = selected.as_ref().map(|target| &target.endpoint.host) {
            self.note_address(position, (*ip).into());
            self.targets.controls.note_target(position, *ip);
        }
        selected.ok()
    }

    /// Notes the address that a check tried last. Only a target with a name needs this call.
    pub fn note_address(&mut self, position: u32, address: IpAddr) {
        self.targets.note_tried(position as usize, address.into());
    }

    /// Notes that a check's own lookup has found addresses.
    pub fn note_resolved(&mut self, lookup_us: u32) {
        self.targets.controls.note_resolved(lookup_us.into(), self.plan.timeout_us);
    }

    /// Stores the result of a visit whose exchanges began `lookup_us` after the check.
    pub fn conclude(&mut self, position: u32, lookup_us: u32, conclusion: &Conclusion) {
        if let Some(Some(began_us)) = self.began_us.get_mut(position as usize) {
            *began_us = began_us.saturating_add(lookup_us.into());
        }
        self.targets.note_conclusion(position as usize, conclusion);
        self.store(position, conclusion.result, conclusion.is_ipv6_silent);
    }

    /// Stores the result of a check. Only the first result for a member counts.
    pub fn record(&mut self, position: u32, result: CheckResult) {
        self.store(position, result, false);
    }

    fn store(&mut self, position: u32, result: CheckResult, is_ipv6_silent: bool) {
        let Some(began_us) = self.take_began_us(position) else { return };

        let period_us = began_us..began_us.saturating_add(result.duration_us.into());
        if result.verdict.outcome == CheckOutcome::Failed && result.duration_us > 0 {
            let tolerated_delay_us = self.plan.timeout_us / VOID_LAG_DIVISOR;
            self.doubtful.push(DoubtfulExchange { position, period_us, tolerated_delay_us });
        } else if is_inconclusive(result) {
            self.doubtful.push(DoubtfulExchange { position, period_us, tolerated_delay_us: 0 });
        }

        self.targets.controls.note_result(position, result, is_ipv6_silent);
        self.checks.columns.set(position as usize, result);
    }

    fn take_began_us(&mut self, position: u32) -> Option<u64> {
        let began_us = self.began_us.get_mut(position as usize)?.take()?;
        self.running -= 1;
        Some(began_us)
    }

    /// Stores a fault of the component; the report carries the first one. Its checks get [`HostReason::Fault`].
    pub fn note_fault(&mut self, fault: Fault) {
        self.checks.fault.get_or_insert(fault);
    }

    /// Whether every check has a result and its controls, or the interval has ended.
    pub fn is_over(&self, now_us: u64) -> bool {
        self.next == self.schedule.len() && !self.is_waiting() || now_us >= self.end_us
    }

    /// The results for the partial report. Checks that began and have no result are void. So are those that never began,
    /// if the member is listed, or `is_connected` says that it has a stream to this super.
    pub fn finish(self, now_us: u64, is_connected: impl Fn(&NodeId) -> bool) -> PartialChecks {
        self.finish_with_doubts(now_us, is_connected).0
    }

    /// Like [`CheckWalk::finish`], and also says on which paths the unconfirmed failures were.
    pub fn finish_with_doubts(
        mut self,
        now_us: u64,
        is_connected: impl Fn(&NodeId) -> bool,
    ) -> (PartialChecks, Doubts) {
        self.note_unstarted_checks(now_us, is_connected);
        self.void_delayed_checks();

        self.checks.unpublished.sort_unstable();
        self.checks.unpublished.dedup();
        self.checks.columns.addresses = self.targets.tried_addresses(&self.checks.columns);
        self.checks.columns.ipv6 = self.targets.ipv6_results();
        self.checks.columns.certificates = self.targets.certificate_changes();

        let has_failed =
            |position: u32| self.checks.columns.outcomes.get(position as usize) == Some(&CheckOutcome::Failed.code());
        let (unconfirmed, doubts) = self.targets.controls.doubted(has_failed);
        self.checks.unconfirmed = unconfirmed;
        (self.checks, doubts)
    }

    /// Marks the checks that never began as unfinished, if their members are connected or listed.
    fn note_unstarted_checks(&mut self, now_us: u64, is_connected: impl Fn(&NodeId) -> bool) {
        // This notes a delay that lasts until now.
        let late = self.tick(now_us);
        let never_begun = late.into_iter().chain(self.upcoming()).map(|check| (check.position, check.node));
        for (position, node) in never_begun.collect::<Vec<_>>() {
            if let Some(began_us) = self.began_us.get_mut(position as usize) {
                *began_us =
                    if is_connected(&node) || self.targets.is_listed(position as usize) { Some(now_us) } else { None };
            }
        }
    }

    /// Voids the unfinished checks, and those that a delay of this super may have spoiled.
    fn void_delayed_checks(&mut self) {
        for exchange in &self.doubtful {
            if self.delay_during_us(&exchange.period_us) > exchange.tolerated_delay_us {
                self.checks.columns.set(exchange.position as usize, Verdict::from(HostReason::Busy).into());
            }
        }

        for (position, began_us) in self.began_us.iter().enumerate() {
            if began_us.is_some() {
                self.checks.columns.set(position, Verdict::from(HostReason::Busy).into());
            }
        }
    }

    /// The whole length of this super's delays that overlap a period.
    fn delay_during_us(&self, period_us: &Range<u64>) -> u64 {
        let during = self.delays.iter().filter(|delay| delay.start < period_us.end && period_us.start < delay.end);
        during.map(|delay| delay.end - delay.start).sum()
    }
}

/// Whether the component found that the reply permits no verdict.
fn is_inconclusive(CheckResult { verdict, .. }: CheckResult) -> bool {
    verdict.outcome == CheckOutcome::Unknown && verdict.is_by_component()
}
