//! The services of members, and the results that their checks have.

use std::collections::BTreeMap;
use std::ops::Range;

use kernel::base::random::{Random, mix};
use kernel::model::checks::{CheckOutcome, CheckResult, Host, HostReason, Seed, Verdict};
use kernel::observe::checks::walk::CheckPlan;
use kernel::observe::rounds::link::Path;
use kernel::{Digest, Ip, RoundId};

use crate::raft::Id;
use crate::random::Draw as _;
use crate::world::World;
use crate::{Micros, S};

pub(crate) const RIGHT_CHECK: &[u8] = b"check right";
/// A component that fails every service.
pub(crate) const WRONG_CHECK: &[u8] = b"check wrong";
/// The check compares the service's time with the super's clock, and allows this difference, ms.
const OFFSET_MS: u64 = 100;
/// The clock of a healthy service is off by at most this, ms.
const HEALTHY_OFFSET_MS: u64 = 20;
/// A service copies from the origin once in this many rounds, so a healthy one reaches half of the age limit.
pub(crate) const COPY_ROUNDS: u64 = MAX_AGE_ROUNDS / 2;
/// The check allows a copy of this age.
const MAX_AGE_ROUNDS: u64 = 12;
/// A cyclic origin publishes once in this many rounds, which are six hours if they are long. The check allows twice that.
pub(crate) const CYCLE_ROUNDS: u64 = 24;
pub(crate) const PORT: u16 = 123;

/// The texts of the check's reasons. Their codes follow.
pub(crate) const REASONS: [&str; 3] = ["answered {number}", "clock is {micros} off", "{seconds} behind"];
const STATUS: u16 = 1;
const OFFSET: u16 = 2;
const AGE: u16 = 3;

/// How a service is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServiceFault {
    Hangs,
    RepliesWrongly,
    Refuses,
    /// Its copy is just older than the limit, and ages further.
    IsStale,
    /// It refuses in two of three rounds.
    Flaps,
    /// It is a mirror that lacks one of the checked files.
    LacksFile,
    /// It is a mirror that answers 2 % of the requests with an error.
    FailsRarely,
}

impl ServiceFault {
    /// The faults that any kind of service can have.
    pub(crate) const ALL: [Self; 5] = [Self::Hangs, Self::RepliesWrongly, Self::Refuses, Self::IsStale, Self::Flaps];

    /// Whether the service fails every check of a round.
    pub(crate) const fn shows_in(self, round: RoundId) -> bool {
        match self {
            Self::Hangs | Self::RepliesWrongly | Self::Refuses | Self::IsStale => true,
            Self::Flaps => !round.0.is_multiple_of(3),
            Self::LacksFile | Self::FailsRarely => false,
        }
    }
}

/// The current faults of services, and of the way to them. Faults can overlap, so each is counted.
#[derive(Debug, Default)]
pub(crate) struct Services {
    /// Faults of the origin from which all services copy.
    pub(crate) origin: u32,
    /// Number of checked files that the origin and all mirrors have deleted.
    pub(crate) deleted_files: usize,
    /// The time in which no service can copy from the origin.
    pub(crate) origin_stop: Range<Micros>,
    /// Whether the origin publishes in cycles instead of all the time.
    pub(crate) is_origin_cyclic: bool,
    /// The super that followers reach by IPv6.
    pub(crate) ipv6_super: Option<Id>,
    /// The services of the followers below this number do not listen on IPv6.
    pub(crate) ipv4_only: usize,
    /// For each super, whether each fault drops its packets. Otherwise its system says that it has no route.
    pub(crate) routes: BTreeMap<Id, Vec<bool>>,
    /// For each super, the time that its slow uplink adds to each check, in percent of the time limit.
    pub(crate) slow_uplinks: BTreeMap<Id, u64>,
    /// Whether a passed check reports the offset of the service's clock instead of its age.
    pub(crate) reports_offsets: bool,
    /// When a fault last began or ended that can hit many services, other than a super's lack of a route.
    pub(crate) last_shared_fault_us: Micros,
    /// For each member, when each fault of its service began.
    pub(crate) broken: BTreeMap<usize, Vec<(Micros, ServiceFault)>>,
}

impl Services {
    /// Since when a member's service has been broken, and how.
    pub(crate) fn fault_of(&self, member: usize) -> Option<(Micros, ServiceFault)> {
        self.broken.get(&member)?.first().copied()
    }

    /// Whether a super cannot reach any service.
    pub(crate) fn is_blind(&self, id: Id) -> bool {
        self.routes.get(&id).is_some_and(|faults| !faults.is_empty())
    }
}

impl World {
    /// The time of a super's control, which only connects to a service or looks up its name; `None` without an answer.
    pub(crate) fn reach_service(&mut self, id: Id, member: usize, path: Path, plan: &CheckPlan) -> Option<Micros> {
        let hangs = matches!(self.services.fault_of(member), Some((_, ServiceFault::Hangs)));
        if self.services.is_blind(id) || hangs && path != Path::Names {
            return None;
        }
        Some(self.shortest_check_us(id, member, plan) / 3 + self.link_delay_us(id, member)?)
    }

    fn shortest_check_us(&self, id: Id, member: usize, plan: &CheckPlan) -> Micros {
        let uplink_percent = self.services.slow_uplinks.get(&id).copied().unwrap_or(0);
        plan.timeout_us * (self.distance_percent(member) + uplink_percent) / 100
    }

    /// The result of a super's check that begins now.
    pub(crate) fn check_service(
        &mut self,
        id: Id,
        member: usize,
        host: &Host,
        plan: &CheckPlan,
        round: RoundId,
        seed: Seed,
    ) -> CheckResult {
        let drops_packets = self.services.routes.get(&id).and_then(|faults| faults.first().copied());
        let fault = self.services.fault_of(member).map(|(_, fault)| fault).filter(|fault| fault.shows_in(round));
        if drops_packets == Some(false) {
            return Verdict::from(HostReason::NoRoute).into();
        }
        let link_us = self.link_delay_us(id, member).unwrap_or(plan.timeout_us);
        let duration_us = self.shortest_check_us(id, member, plan) + link_us + self.random.below(plan.timeout_us / 20);
        if drops_packets == Some(true) || fault == Some(ServiceFault::Hangs) || duration_us >= plan.timeout_us {
            self.count("checks timed out");
            let verdict = HostReason::Timeout.with(plan.timeout_us as i64);
            return CheckResult { verdict, duration_us: plan.timeout_us as u32 };
        }
        let duration_us = duration_us as u32;
        let lacks_family = matches!(host, Host::Ip(Ip::V6(_))) && member < self.services.ipv4_only;
        if lacks_family || matches!(fault, Some(ServiceFault::Refuses | ServiceFault::Flaps)) {
            self.count("checks refused");
            return CheckResult { verdict: HostReason::Refused.with(PORT.into()), duration_us };
        }
        if self.is_shipped() {
            return CheckResult { verdict: self.check_mirror(member, seed), duration_us };
        }
        let is_wrong = plan.policy == Digest::of_policy(Digest::of(WRONG_CHECK), Digest::of(b"{}"));
        let offset_ms = self.supers[usize::from(id)].clock_offset_ms + self.offset_ms(member);
        let age_us = self.age_us(member);
        let is_fresh = age_us <= self.max_age_us();
        let is_on_time = offset_ms.unsigned_abs() <= OFFSET_MS;
        let (passes, reason, value) =
            if is_wrong || fault == Some(ServiceFault::RepliesWrongly) || self.services.origin > 0 {
                (false, STATUS, 404)
            } else if !is_on_time || is_fresh && self.services.reports_offsets {
                (is_on_time, OFFSET, offset_ms * 1_000)
            } else {
                (is_fresh, AGE, age_us.div_ceil(S) as i64)
            };
        self.count(if passes { "checks passed" } else { "checks failed" });
        let outcome = if passes { CheckOutcome::Passed } else { CheckOutcome::Failed };
        CheckResult { verdict: Verdict { outcome, reason, value }, duration_us }
    }

    /// Random numbers that are the same at each call, for one property of a service.
    fn property(&self, member: usize, property: u64) -> Random {
        Random::new(mix(mix(self.seed) ^ mix(member as u64 * 8 + property)))
    }

    /// The shortest check of a healthy service, in percent of the time limit. With jitter, the longest takes half of the
    /// limit. In every third run, all services are far.
    fn distance_percent(&self, member: usize) -> u64 {
        let nearest = if self.seed.is_multiple_of(3) { 33 } else { 1 };
        self.property(member, 0).between(nearest, 46)
    }

    fn offset_ms(&self, member: usize) -> i64 {
        self.property(member, 1).below(2 * HEALTHY_OFFSET_MS + 1) as i64 - HEALTHY_OFFSET_MS as i64
    }

    const fn max_age_us(&self) -> Micros {
        self.interval_us * if self.services.is_origin_cyclic { 2 * CYCLE_ROUNDS } else { MAX_AGE_ROUNDS }
    }

    /// The age of a copy of a cyclic origin. Each mirror has its own delay, which is less than half a cycle.
    fn cyclic_age_us(&self, member: usize) -> Micros {
        let (cycle_us, stop) = (CYCLE_ROUNDS * self.interval_us, &self.services.origin_stop);
        let delay_us = self.property(member, 2).between(cycle_us / 12, cycle_us * 5 / 12);
        let last_update_us = |before_us: Micros| before_us - before_us % cycle_us;
        let due_us = last_update_us(self.now_us.saturating_sub(delay_us));
        self.now_us - if stop.contains(&due_us) { last_update_us(stop.start) } else { due_us }
    }

    /// The age of a service's copy. With even seeds, each service copies at another moment of the same period. With odd
    /// seeds, all copy together, as from an origin that publishes rarely.
    fn age_us(&self, member: usize) -> Micros {
        if let Some((since_us, ServiceFault::IsStale)) = self.services.fault_of(member) {
            return self.max_age_us() + 1 + self.now_us - since_us;
        }
        if self.services.is_origin_cyclic {
            return self.cyclic_age_us(member);
        }
        let (period_us, stop) = (COPY_ROUNDS * self.interval_us, &self.services.origin_stop);
        let is_staggered = self.seed.is_multiple_of(2);
        let phase_us = if is_staggered { period_us * member as u64 / self.member_count() as u64 } else { 0 };
        let last_copy_us = |before_us: Micros| before_us.saturating_sub((before_us + phase_us) % period_us);
        let tried_us = last_copy_us(self.now_us);
        self.now_us - if stop.contains(&tried_us) { last_copy_us(stop.start) } else { tried_us }
    }
}
