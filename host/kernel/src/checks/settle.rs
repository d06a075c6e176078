//! What a settlement does with the checks of its round. Their effect on presence is in the report already.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::report::{CheckReport, CheckedRound, EXCUSED_ROUNDS};
use super::result::CheckOutcome;
use super::service::ServiceData;
use crate::policies::decide::{Fault, Slot};
use crate::round::{Presence, Report, fact};
use crate::{ClusterEvent, Effects, FeatureLevel, Mode, RoundRecord, SlotRecord, State};

impl State {
    /// Call this before the queue changes.
    pub(crate) fn note_checks(&mut self, report: &Report, record: &mut RoundRecord, fx: &mut Effects) {
        let Some(checks) = report.checks.as_deref() else { return };
        let is_suspect = report.guard_result.is_suspect();
        record.checks = Some(checks.counts());
        let failed = record.members.iter().zip(&report.facts).filter(|(_, facts)| *facts & fact::FAILED_CHECK != 0);
        let mut failed: Vec<_> = failed.map(|(number, _)| *number).collect();
        failed.sort_unstable();
        record.failed_checks = Some(failed).filter(|failed| !failed.is_empty());
        record.slots.push(SlotRecord {
            slot: Slot::Check,
            policy: checks.policy,
            input: None,
            fault: checks.fault.as_ref().map(|fault| Fault::new(fault.kind, &fault.message)),
            called: checks.policy.is_some() && !checks.seats.is_empty(),
            fuel: 0,
        });
        self.store_failures(checks, fx);
        self.store_answers(report, fx);
        if !is_suspect {
            self.store_results(checks, fx);
        }
        if self.has_level(FeatureLevel::SIX) {
            self.renew_pool(checks, record, fx);
        }
        if fx.mode == Mode::Stored {
            let (round, queue) = (report.round, self.queue.clone());
            let checked = CheckedRound { round, queue, is_suspect, checks: checks.clone() };
            fx.events.push(ClusterEvent::Checked(Arc::new(checked)));
        }
    }

    /// Marks the members that answered and are not up, so that nobody takes them for offline.
    fn store_answers(&mut self, report: &Report, fx: &mut Effects) {
        let queued = self.members.iter_mut().filter(|(_, member)| member.hot.queue_state.is_queued());
        for ((node, member), answered) in queued.zip(&report.answered) {
            let lacks_service = *answered != 0 && member.hot.presence != Presence::Up;
            if lacks_service != member.profile.without_service_since.is_some() {
                member.profile.without_service_since = lacks_service.then_some(report.round);
                fx.store_profile(*node, member);
            }
        }
    }

    fn store_results(&mut self, checks: &CheckReport, fx: &mut Effects) {
        let queued = self.members.iter_mut().filter(|(_, member)| member.hot.queue_state.is_queued());
        for (at, (node, member)) in queued.enumerate() {
            let Some(data) = member.profile.service.as_deref() else { continue };
            let (has_passed, failed_rounds) = match checks.outcome(at) {
                CheckOutcome::Unknown if checks.is_inconclusive(at) => (None, data.failed_rounds),
                CheckOutcome::Unknown => continue,
                CheckOutcome::Passed => (Some(checks.confirmed.get(at)), 0),
                CheckOutcome::Failed if checks.excused.get(at) => (Some(false), data.failed_rounds.saturating_add(1)),
                CheckOutcome::Failed => (Some(false), EXCUSED_ROUNDS),
            };
            let has_passed = if data.since < checks.base { has_passed } else { data.has_passed };
            if (data.has_passed, data.failed_rounds) != (has_passed, failed_rounds) {
                let change = |_: &mut _, data: &mut ServiceData| {
                    (data.has_passed, data.failed_rounds) = (has_passed, failed_rounds)
                };
                member.profile.change_service(checks.base, change);
                fx.store_profile(*node, member);
            }
        }
    }

    /// Forgets all results when checks are turned off, so that old results never return to the pool.
    pub(crate) fn forget_checks(&mut self, fx: &mut Effects) {
        let settled = self.meta.settled;
        self.meta.pool_renewal = None;
        let has_result = |data: &ServiceData| {
            data.has_passed.is_some() || data.listing.is_some() || data.relapses.is_some() || data.failure.is_some()
        };
        for (node, member) in self.members.iter_mut() {
            if member.profile.service.as_deref().is_some_and(has_result)
                || member.profile.without_service_since.is_some()
            {
                member.profile.set_listing(settled, None, None);
                member.profile.without_service_since = None;
                member.profile.change_service(settled, |_, data| (data.has_passed, data.failure) = (None, None));
                fx.store_profile(*node, member);
            }
        }
    }
}
