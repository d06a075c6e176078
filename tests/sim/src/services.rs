//! The services of followers, and the results that their checks have.

use std::collections::BTreeMap;

use kernel::Digest;
use kernel::checks::result::{CheckOutcome, CheckResult, HostReason, Verdict};
use kernel::checks::walk::CheckPlan;

use crate::raft::Id;
use crate::random::Draw as _;
use crate::world::World;
use crate::{MS, Micros, Scenario};

pub(crate) const RIGHT_CHECK: &[u8] = b"check right";
/// A component that fails every service.
pub(crate) const WRONG_CHECK: &[u8] = b"check wrong";
/// The check compares the service's time with the super's clock, and allows this difference, ms.
const OFFSET_MS: u64 = 100;

/// The current faults of services, and of the way to them. Faults can overlap, so each is counted.
#[derive(Debug, Default)]
pub(crate) struct Services {
    /// Faults of the origin from which all services copy.
    pub(crate) origin: u32,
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
    pub(crate) fn has_services(&self) -> bool {
        self.options.scenario == Scenario::Services
    }

    /// The result of a super's check that begins now.
    pub(crate) fn check_service(&mut self, id: Id, follower: usize, plan: &CheckPlan) -> CheckResult {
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
        let value = self.supers[usize::from(id)].clock_offset_ms;
        let is_wrong = plan.policy == Digest::of_policy(Digest::of(WRONG_CHECK), Digest::of(b"{}"));
        let fails = is_wrong || hangs.is_some() || self.services.origin > 0 || value.unsigned_abs() > OFFSET_MS;
        self.count(if fails { "checks failed" } else { "checks passed" });
        let verdict =
            Verdict { outcome: if fails { CheckOutcome::Failed } else { CheckOutcome::Passed }, reason: 0, value };
        CheckResult { verdict, duration_us: self.random.between(MS, 50 * MS) as u32 }
    }
}
