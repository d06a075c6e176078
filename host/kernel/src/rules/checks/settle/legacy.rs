//! The results of checks at feature levels 5 and 6.

use crate::model::checks::failure::legacy::Failure;
use crate::model::checks::{CheckOutcome, CheckReport, CheckResult, HostReason};
use crate::model::members::service::ServiceData;
use crate::observe::checks::common_cause::legacy::Evidence;
use crate::observe::rounds::blame::legacy::EXCUSED_ROUNDS;
use crate::{Feature, NodeId, RoundRecord, State};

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
    pub(crate) fn store_legacy_checks(&mut self, checks: &CheckReport, record: &RoundRecord) {
        self.store_failures(checks);
        if !record.guard_result.is_suspect() {
            self.store_results(checks);
        }
        if self.has(Feature::PoolPlaces) {
            self.renew_legacy_pool(checks, record);
        }
    }

    fn store_results(&mut self, checks: &CheckReport) {
        for (at, member) in self.members.queued_mut().enumerate() {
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
            }
        }
    }

    pub(crate) fn forget_legacy_checks(&mut self) {
        let settled = self.rounds.settled;
        let has_result = |data: &ServiceData| {
            data.has_passed.is_some()
                || data.place.is_some()
                || data.relapses.is_some()
                || data.legacy_failure.is_some()
        };

        for member in self.members.values_mut() {
            if member.profile.service.as_deref().is_some_and(has_result)
                || member.profile.without_service_since.is_some()
            {
                member.profile.set_place(settled, None, None);
                member.profile.without_service_since = None;
                member.profile.change_service(settled, |_, data| (data.has_passed, data.legacy_failure) = (None, None));
            }
        }
    }

    /// Stores the failures of a round, also of a suspect one. Call this before the round counts as settled.
    pub(super) fn store_failures(&mut self, checks: &CheckReport) {
        if !self.has(Feature::CommonCauses) {
            return;
        }

        let evidence = Evidence::gather(self, checks);
        let changes = self.queued().enumerate().filter_map(|(at, (node, member))| {
            let failure = evidence.assess(at, member).failure;
            if failure == Failure::of(member) { None } else { Some((*node, failure)) }
        });
        let changes = changes.collect();
        self.set_failures(changes);
    }

    /// Lets the failures of all members count until they pass again.
    pub(crate) fn accept_legacy_failures(&mut self) {
        let changes = self.members.iter().filter_map(|(node, member)| {
            let failure = Failure::of(member).filter(|failure| !failure.is_accepted)?;
            Some((*node, Some(Failure { is_accepted: true, ..failure })))
        });
        let changes = changes.collect();
        self.set_failures(changes);
    }

    fn set_failures(&mut self, changes: Vec<(NodeId, Option<Failure>)>) {
        for (node, failure) in changes {
            if let Some(member) = self.members.get_mut(&node)
                && let Some(data) = &mut member.profile.service
            {
                data.legacy_failure = failure;
            }
        }
    }
}

#[cfg(test)]
mod tests;
