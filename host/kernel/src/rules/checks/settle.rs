//! What a settlement does with the checks of its round. Their effect on presence is in the report already.

use std::sync::Arc;

use crate::model::checks::damping::RecentFailures;
use crate::model::checks::finding::Finding;
use crate::model::checks::{CheckOutcome, CheckReport, CheckedRound, Endpoint, ExpiringCertificate, Failure, Host};
use crate::model::policies::{Fault, Slot};
use crate::model::rounds::{ExcuseKind, Presence, Report, bit, fact};
use crate::observe::checks::addresses;
use crate::observe::checks::common_cause::Evidence;
use crate::rules::members::goodbye::SuperOutage;
use crate::{ClusterEvent, Effects, Feature, Mode, RoundId, RoundRecord, SlotRecord, State};

pub(crate) mod legacy;

impl State {
    /// Call this before the seats and the queue change.
    pub(crate) fn note_checks(&mut self, report: &Report, record: &mut RoundRecord, effects: &mut Effects) {
        let Some(checks) = report.checks.as_deref() else { return };
        let is_suspect = report.guard_result.is_suspect();
        record.checks = Some(checks.counts());

        let failed = record.members.iter().zip(&report.facts).filter(|(_, facts)| *facts & fact::FAILED_CHECK != 0);
        let mut failed: Vec<_> = failed.map(|(number, _)| *number).collect();
        failed.sort_unstable();
        record.failed_checks = if failed.is_empty() { None } else { Some(failed) };

        record.slots.push(SlotRecord {
            slot: Slot::Check,
            policy: checks.policy,
            input: None,
            fault: checks.fault.as_ref().map(|fault| Fault::new(fault.kind, &fault.message)),
            called: checks.policy.is_some() && !checks.seats.is_empty(),
            fuel: 0,
        });

        self.store_answers(report);
        if self.has(Feature::OwnFailures) {
            self.store_checks(report, checks, record);
        } else {
            self.store_legacy_checks(checks, record);
        }

        if effects.mode == Mode::Stored {
            let queue = self.members.queue.clone();
            let checked = CheckedRound { round: report.round, queue, is_suspect, checks: checks.clone() };
            effects.events.push(ClusterEvent::Checked(Arc::new(checked)));
        }
    }

    /// Updates the pool, and what later rounds need to know about each service.
    fn store_checks(&mut self, report: &Report, checks: &CheckReport, record: &RoundRecord) {
        let evidence = Evidence::gather(self, checks);
        let mut findings = Vec::with_capacity(self.members.len());
        let mut failures = Vec::with_capacity(self.members.queue.len());
        for member in self.members.values() {
            let mut finding = Finding::NoResult;
            if member.hot.queue_state.is_queued() {
                let at = failures.len();
                finding = Finding::of(report, &evidence, at, member);
                failures.push(evidence.failure(at, member));
            }
            findings.push(if member.keeps_place() { finding } else { Finding::Gone });
        }

        self.checks.note_usual_times(evidence.usual_times());
        self.renew_pool(&findings, record, SuperOutage::of(report, self).is_some());
        self.review_spot_checks(&findings, checks.base);

        self.store_member_results(report, checks, &failures);
        if self.has(Feature::CertificateWarnings) {
            self.store_certificates(report.round, checks);
        }
    }

    fn store_certificates(&mut self, round: RoundId, checks: &CheckReport) {
        for (at, member) in self.members.queued_mut().enumerate() {
            // The round may have opened before the endpoint changed.
            let Some(data) = member.profile.service.as_deref().filter(|data| data.since < checks.base) else {
                continue;
            };
            let certificate = ExpiringCertificate::after(data.certificate.as_ref(), round, checks, at);
            if data.certificate != certificate
                && let Some(data) = &mut member.profile.service
            {
                data.certificate = certificate;
            }
        }
    }

    /// Stores the failure, the used patience and the addresses of each queued member. `failures` is in queue order.
    fn store_member_results(&mut self, report: &Report, checks: &CheckReport, failures: &[Option<Failure>]) {
        let has_ipv6_pass = addresses::has_ipv6_pass(checks);
        for (at, member) in self.members.queued_mut().enumerate() {
            let failure = failures.get(at).copied().flatten();
            let Some(data) = member.profile.service.as_deref() else { continue };
            let mut patience_used = data.patience_used;
            let mut resolved = data.resolved;
            let mut resolved_ipv6 = data.resolved_ipv6;
            if report.excuse(at, false).is_some_and(|excuse| excuse.kind == ExcuseKind::Patience) {
                patience_used = patience_used.saturating_add(1);
            }

            if checks.outcome(at) == CheckOutcome::Passed {
                let passes = checks.by_seat(at).filter(|(_, result)| result.verdict.outcome == CheckOutcome::Passed);
                member.hot.passed_by = passes.fold(0, |seats, (seat, _)| seats | bit(seat));
                if matches!(data.approved, Some(Endpoint { host: Host::Name(_), .. })) && data.since < checks.base {
                    resolved = addresses::resolved(checks, at, resolved);
                    resolved_ipv6 = addresses::resolved_ipv6(checks, at, resolved_ipv6, has_ipv6_pass);
                }
                // A service that passes only now and then would otherwise never get a strike.
                if RecentFailures::of(data).is_steady(&self.settings.active, report.round) {
                    patience_used = 0;
                }
            }

            let has_moved = data.resolved != resolved || data.resolved_ipv6 != resolved_ipv6;
            if (data.failure != failure || data.patience_used != patience_used || has_moved)
                && let Some(data) = &mut member.profile.service
            {
                data.failure = failure;
                data.patience_used = patience_used;
                data.resolved = resolved;
                data.resolved_ipv6 = resolved_ipv6;
            }
        }
    }

    /// Lets the failures of all members count until they pass again.
    pub(crate) fn accept_failures(&mut self) {
        self.accept_legacy_failures();
        for member in self.members.values_mut() {
            let failure = member.profile.service.as_deref().and_then(|data| data.failure);
            if failure.is_some_and(|failure| !failure.is_accepted)
                && let Some(failure) = member.profile.service.as_mut().and_then(|data| data.failure.as_mut())
            {
                failure.is_accepted = true;
                failure.is_own = true;
            }
        }
    }

    /// Marks the members that answered and are not up, so that nobody takes them for offline.
    fn store_answers(&mut self, report: &Report) {
        for (member, answered) in self.members.queued_mut().zip(&report.answered) {
            let lacks_service = *answered != 0 && member.hot.presence != Presence::Up;
            if lacks_service != member.profile.without_service_since.is_some() {
                member.profile.without_service_since = if lacks_service { Some(report.round) } else { None };
            }
        }
    }

    /// Forgets what passed at some seats, because other supers can get them. `seats` has one bit for each.
    pub(crate) fn forget_passes(&mut self, seats: u8) {
        for member in self.members.values_mut().filter(|member| member.hot.passed_by & seats != 0) {
            member.hot.passed_by &= !seats;
        }
        self.checks.forget_usual_times(seats);
    }

    /// Forgets all results when checks are turned off, so that old results never return to the pool.
    pub(crate) fn forget_checks(&mut self) {
        self.checks.forget_renewal();
        self.forget_passes(u8::MAX);
        if !self.has(Feature::OwnFailures) {
            return self.forget_legacy_checks();
        }

        for member in self.members.values_mut() {
            if member.profile.service.is_some() || member.profile.without_service_since.is_some() {
                member.profile.without_service_since = None;
                member.profile.move_place(self.rounds.settled, |data| *data = data.without_results());
            }
        }
    }
}
