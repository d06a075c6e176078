//! The results of checks in partial reports, and their merge. See `protocol.md#checks`.
//!
//! A member has passed if it passed at any super, and otherwise has failed if it failed at any. Whether a failure gives
//! a strike is a matter of [blame](crate::observe::rounds::blame).
//!
//! [`audit`](crate::replay::audit) repeats the merge of old rounds, so a change of its results needs a new feature level.

use std::collections::BTreeMap;

use crate::model::checks::{CheckMode, CheckOutcome, CheckReport, HostReason, Verdict};
use crate::model::policies::{Fault, Slot};
use crate::model::rounds::{Bits, PartialReport, bit};
use crate::{Feature, FeatureLevel, RoundId, State};

impl CheckReport {
    /// Merges the checks of partial reports, which are in order of seat. `to_base` maps a position in the queue of `state`
    /// to one in the queue that was walked. `None` if checks are off.
    pub(crate) fn merge(
        state: &State,
        base: RoundId,
        partials: &[&PartialReport],
        to_base: impl Fn(usize) -> Option<usize>,
    ) -> Option<Self> {
        let mode = state.check_mode();
        if mode == CheckMode::Off {
            return None;
        }

        let len = state.members.queue.len();
        let policy = state.slot(Slot::Check).row.active;
        let mut report = Self {
            mode,
            policy,
            base,
            seats: Vec::new(),
            confirmed: Bits::zeros(len),
            fault: None,
            excused: Bits::zeros(len),
            level: if state.has(Feature::FailureOutweighsUnknown) {
                state.settings.level
            } else {
                FeatureLevel::default()
            },
            doubted: None,
        };

        for partial in partials {
            let Some(checks) = &partial.checks else { continue };
            let is_current = Some(checks.policy) == policy;
            let mut columns = checks.columns.select(len, &to_base);
            if !is_current {
                for at in 0..len {
                    if columns.get(at).is_some() {
                        columns.set(at, Verdict::from(HostReason::Replaced).into());
                    }
                }
            }

            if !is_current || !state.has(Feature::TriedAddresses) {
                columns.addresses = None;
            }
            if !is_current || !state.has(Feature::Ipv6Results) {
                columns.ipv6 = None;
            }
            if !is_current || !state.has(Feature::CertificateWarnings) {
                columns.certificates = None;
            }
            if let Some(changes) = &mut columns.certificates {
                changes.retain(|change| change.value.is_possible(state));
            }
            if columns.certificates.as_ref().is_some_and(Vec::is_empty) {
                columns.certificates = None;
            }

            let is_published =
                |at| to_base(at).is_some_and(|at| checks.unpublished.binary_search(&(at as u32)).is_err());
            let has_passed = |at| columns.get(at).is_some_and(|result| result.verdict.outcome == CheckOutcome::Passed);
            for at in 0..len {
                if has_passed(at) && is_published(at) {
                    report.confirmed.set(at);
                }
            }

            if is_current && let Some(fault) = &checks.fault {
                report.fault.get_or_insert_with(|| Fault::new(fault.kind, &fault.message));
            }
            report.seats.push((partial.seat, columns));
        }

        if report.fault.is_some() && !report.is_mostly_faults() {
            report.fault = None;
        }
        if state.has(Feature::LinkDoubts) {
            report.merge_doubts(state, partials, &to_base);
        }
        Some(report)
    }

    /// A failure is doubted if a super doubts it, none got a wrong reply, and none at which the member passed last is sure of it.
    fn merge_doubts(&mut self, state: &State, partials: &[&PartialReport], to_base: impl Fn(usize) -> Option<usize>) {
        let mut doubting = BTreeMap::<usize, u8>::new();
        for partial in partials {
            for position in partial.checks.iter().flat_map(|checks| &checks.unconfirmed) {
                *doubting.entry(*position as usize).or_default() |= bit(partial.seat);
            }
        }
        if doubting.is_empty() {
            return;
        }

        let round = state.rounds.settled.next();
        for (at, (_, member)) in state.queued().enumerate() {
            let Some(seats) = to_base(at).and_then(|position| doubting.get(&position)) else { continue };
            let is_sure = self
                .failures(at)
                .any(|(seat, result)| result.verdict.is_by_component() || seat.is_in(member.hot.passed_by & !seats));
            let failure = member.profile.service.as_deref().and_then(|data| data.failure);
            let has_expired =
                failure.is_some_and(|failure| failure.excuse_deadline(&state.settings.active, round).is_none());
            if self.outcome(at) == CheckOutcome::Failed && !is_sure && !has_expired {
                self.doubted.get_or_insert_with(|| Bits::zeros(state.members.queue.len())).set(at);
            }
        }
    }
}
