//! The results of checks at feature levels 5 and 6.

use crate::model::checks::failure::legacy::Failure;
use crate::model::checks::{CheckOutcome, CheckReport, CheckResult, HostReason};
use crate::model::members::service::ServiceData;
use crate::observe::checks::common_cause::legacy::Evidence;
use crate::observe::rounds::blame::legacy::EXCUSED_ROUNDS;
use crate::{Effects, Feature, NodeId, RoundRecord, State};

mod upgrade;

impl CheckReport {
    /// Whether the member's own reply has left a check without a result. A member can cause that, so it leaves the
    /// pool at once.
    pub(crate) fn is_inconclusive(&self, at: usize) -> bool {
        self.by_seat(at).any(|(_, CheckResult { verdict, .. })| match HostReason::from_code(verdict.reason) {
            Some(reason) => reason == HostReason::Fault && self.fault.is_none(),
            None => verdict.outcome == CheckOutcome::Unknown,
        })
    }
}

impl State {
    pub(crate) fn store_legacy_checks(&mut self, checks: &CheckReport, record: &RoundRecord, effects: &mut Effects) {
        self.store_failures(checks, effects);
        if !record.guard_result.is_suspect() {
            self.store_results(checks, effects);
        }
        if self.has(Feature::PoolPlaces) {
            self.renew_legacy_pool(checks, record, effects);
        }
    }

    fn store_results(&mut self, checks: &CheckReport, effects: &mut Effects) {
        let queued = self.members.iter_mut().filter(|(_, member)| member.hot.queue_state.is_queued());
        for (at, (node, member)) in queued.enumerate() {
            let Some(data) = member.profile.service.as_deref() else { continue };
            let (has_passed, failed_rounds) = match checks.outcome(at) {
                CheckOutcome::Unknown if checks.is_inconclusive(at) => (None, data.patience_used),
                CheckOutcome::Unknown => continue,
                CheckOutcome::Passed => (Some(checks.confirmed.get(at)), 0),
                CheckOutcome::Failed if checks.excused.get(at) => (Some(false), data.patience_used.saturating_add(1)),
                CheckOutcome::Failed => (Some(false), EXCUSED_ROUNDS),
            };
            let has_passed = if data.since < checks.base { has_passed } else { data.has_passed };

            if (data.has_passed, data.patience_used) != (has_passed, failed_rounds) {
                let change = |_: &mut _, data: &mut ServiceData| {
                    (data.has_passed, data.patience_used) = (has_passed, failed_rounds)
                };
                member.profile.change_service(checks.base, change);
                effects.store_profile(*node, member);
            }
        }
    }

    pub(crate) fn forget_legacy_checks(&mut self, effects: &mut Effects) {
        let settled = self.meta.settled;
        let has_result = |data: &ServiceData| {
            data.has_passed.is_some()
                || data.place.is_some()
                || data.relapses.is_some()
                || data.legacy_failure.is_some()
        };

        for (node, member) in self.members.iter_mut() {
            if member.profile.service.as_deref().is_some_and(has_result)
                || member.profile.without_service_since.is_some()
            {
                member.profile.set_place(settled, None, None);
                member.profile.without_service_since = None;
                member.profile.change_service(settled, |_, data| (data.has_passed, data.legacy_failure) = (None, None));
                effects.store_profile(*node, member);
            }
        }
    }

    /// Stores the failures of a round, also of a suspect one. Call this before the round counts as settled.
    pub(super) fn store_failures(&mut self, checks: &CheckReport, effects: &mut Effects) {
        if !self.has(Feature::CommonCauses) {
            return;
        }

        let evidence = Evidence::gather(self, checks);
        let changes = self.queued().enumerate().filter_map(|(at, (node, member))| {
            let (failure, _) = evidence.assess(at, member);
            if failure == Failure::of(member) { None } else { Some((*node, failure)) }
        });
        let changes = changes.collect();
        self.set_failures(changes, effects);
    }

    /// Lets the failures of all members count until they pass again.
    pub(crate) fn accept_legacy_failures(&mut self, effects: &mut Effects) {
        let changes = self.members.iter().filter_map(|(node, member)| {
            let failure = Failure::of(member).filter(|failure| !failure.is_accepted)?;
            Some((*node, Some(Failure { is_accepted: true, ..failure })))
        });
        let changes = changes.collect();
        self.set_failures(changes, effects);
    }

    fn set_failures(&mut self, changes: Vec<(NodeId, Option<Failure>)>, effects: &mut Effects) {
        for (node, failure) in changes {
            if let Some(member) = self.members.get_mut(&node)
                && let Some(data) = &mut member.profile.service
            {
                data.legacy_failure = failure;
                effects.store_profile(node, member);
            }
        }
    }
}

#[cfg(test)]
mod tests;
