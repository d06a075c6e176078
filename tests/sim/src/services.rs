//! The services of followers, and the results that their checks have.

use std::collections::BTreeMap;
use std::ops::Range;

use kernel::checks::result::{CheckOutcome, CheckResult, HostReason, Verdict};
use kernel::checks::service::Host;
use kernel::checks::walk::CheckPlan;
use kernel::{Digest, Ip};

use crate::raft::Id;
use crate::random::Draw as _;
use crate::world::World;
use crate::{MS, Micros};

pub(crate) const RIGHT_CHECK: &[u8] = b"check right";
/// A component that fails every service.
pub(crate) const WRONG_CHECK: &[u8] = b"check wrong";
/// The check compares the service's time with the super's clock, and allows this difference, ms.
const OFFSET_MS: u64 = 100;
/// A service copies from the origin once in this many rounds.
const COPY_ROUNDS: u64 = 8;
/// The check allows a copy of this age.
const MAX_AGE_ROUNDS: u64 = 12;
pub(crate) const PORT: u16 = 123;

/// The texts of the check's reasons. Their codes follow.
pub(crate) const REASONS: [&str; 3] = ["answered {number}", "clock is {micros} off", "{micros} behind"];
const STATUS: u16 = 1;
const OFFSET: u16 = 2;
const AGE: u16 = 3;

/// The current faults of services, and of the way to them. Faults can overlap, so each is counted.
#[derive(Debug, Default)]
pub(crate) struct Services {
    /// Faults of the origin from which all services copy.
    pub(crate) origin: u32,
    /// The time in which no service can copy from the origin.
    pub(crate) origin_stop: Range<Micros>,
    /// The super that followers reach by IPv6.
    pub(crate) ipv6_super: Option<Id>,
    /// The services of the followers below this number do not listen on IPv6.
    pub(crate) ipv4_only: usize,
    /// For each super, whether each fault drops its packets. Otherwise its system says that it has no route.
    pub(crate) routes: BTreeMap<Id, Vec<bool>>,
    /// For each follower, when each fault of its service began, and whether the service hangs.
    pub(crate) broken: BTreeMap<usize, Vec<(Micros, bool)>>,
}

impl Services {
    /// Since when a follower's service has been broken, and whether it hangs.
    pub(crate) fn fault_of(&self, follower: usize) -> Option<(Micros, bool)> {
        self.broken.get(&follower)?.first().copied()
    }
}

impl World {
    /// The address from which a follower connects to a super.
    pub(crate) fn source(&self, follower: usize, id: Id) -> Ip {
        let (network, machine) = ((follower / 8) as u8, follower as u8);
        if self.services.ipv6_super == Some(id) {
            Ip::V6([0xfd, 0, 0, 0, 0, network, 0, machine, 0, 0, 0, 0, 0, 0, 0, 1])
        } else {
            Ip::V4([10, network, 0, machine])
        }
    }

    /// The result of a super's check that begins now.
    pub(crate) fn check_service(&mut self, id: Id, follower: usize, host: &Host, plan: &CheckPlan) -> CheckResult {
        let drops_packets = self.services.routes.get(&id).and_then(|faults| faults.first().copied());
        let hangs = self.services.fault_of(follower).map(|(_, hangs)| hangs);
        if drops_packets == Some(false) {
            return Verdict::from(HostReason::NoRoute).into();
        }
        if drops_packets == Some(true) || hangs == Some(true) {
            self.count("checks timed out");
            let verdict = HostReason::Timeout.with(plan.timeout_us as i64);
            return CheckResult { verdict, duration_us: plan.timeout_us as u32 };
        }
        let duration_us = self.random.between(MS, 50 * MS) as u32;
        if matches!(host, Host::Ip(Ip::V6(_))) && follower < self.services.ipv4_only {
            self.count("checks refused");
            return CheckResult { verdict: HostReason::Refused.with(PORT.into()), duration_us };
        }
        let is_wrong = plan.policy == Digest::of_policy(Digest::of(WRONG_CHECK), Digest::of(b"{}"));
        let (offset_ms, age_us) = (self.supers[usize::from(id)].clock_offset_ms, self.age_us(follower));
        let (passes, reason, value) = if is_wrong || hangs.is_some() || self.services.origin > 0 {
            (false, STATUS, 404)
        } else if offset_ms.unsigned_abs() > OFFSET_MS {
            (false, OFFSET, offset_ms * 1_000)
        } else {
            (age_us <= MAX_AGE_ROUNDS * self.interval_us, AGE, age_us as i64)
        };
        self.count(if passes { "checks passed" } else { "checks failed" });
        let outcome = if passes { CheckOutcome::Passed } else { CheckOutcome::Failed };
        CheckResult { verdict: Verdict { outcome, reason, value }, duration_us }
    }

    /// The time since a service last copied from the origin. Each does so at another moment of the same period.
    fn age_us(&self, follower: usize) -> Micros {
        let (period_us, stop) = (COPY_ROUNDS * self.interval_us, &self.services.origin_stop);
        let phase_us = period_us * follower as u64 / self.followers.len() as u64;
        let last_copy_us = |before_us: Micros| before_us.saturating_sub((before_us + phase_us) % period_us);
        let tried_us = last_copy_us(self.now_us);
        self.now_us - if stop.contains(&tried_us) { last_copy_us(stop.start) } else { tried_us }
    }
}
