//! Detects rounds in which the cluster itself is the likely cause of missing members. See `protocol.md#guard`.
//!
//! When many members are missing in the same round, the likeliest cause is a super's network, a paused super, or a
//! change of leader during the round. In a small network, "many" means nearly all. If a super's network fails only for
//! a part of a round, few members are missing, but the super reports their silence as unconfirmed. The guard marks all
//! these rounds as suspect, and `settle` applies the consequences.
//!
//! Invariant: the result depends only on the report and the previous state, so anyone can derive it again from history.
//!
//! In a suspect round, missing members are not judged, but they are not paid either. So an attacker who takes down a
//! third of the members only delays the judgement of others. After `suspect_rounds` suspect rounds in a row, an
//! operator is asked whether the loss is real.

use super::merge::bit;
use super::{GuardResult, Presence, Report, cause, fact};
use crate::base::limits::{SEATS, SUSPECT_LAG_DIVISOR};
use crate::checks::result::CheckOutcome;
use crate::{BasisPoints, RoundId, Seat, Settings, State, Term};

/// Evaluates a report. The round before it must be the last settled one in `state`. A result that the report already
/// has is ignored.
pub fn evaluate(report: &Report, state: &State) -> GuardResult {
    let settings = &state.meta.settings;
    let mut result = GuardResult { term_before: state.meta.settled_term, ..GuardResult::default() };

    let (mut is_cut_off, mut seats) = (false, SeatChecks::default());
    if state.meta.trusted > RoundId(0) {
        let expected = state.queued().map(|(_, member)| member.hot.trusted_up && !state.expects_maintenance(member, 1));
        for (at, _) in expected.enumerate().filter(|(_, is_expected)| *is_expected) {
            result.trusted_up += 1;
            let is_missing = report.presence(at) == Presence::Down;
            result.missing += u32::from(is_missing);
            is_cut_off |= is_missing && report.facts.get(at).is_some_and(|facts| facts & fact::UNCONFIRMED != 0);
            seats.count(report, at);
        }
    }
    let lag_bound_ms = settings.timeout_ms() / SUSPECT_LAG_DIVISOR;
    for seat in report.seats.iter().filter(|seat| seat.reported) {
        result.partials += 1;
        result.lagging += u32::from(seat.lag_ms > lag_bound_ms);
    }
    for (pinged, answered) in report.pinged.iter().zip(&report.answered).filter(|(pinged, _)| pinged.count_ones() >= 2)
    {
        result.pinged_twice += 1;
        result.disputed += u32::from(*answered != 0 && answered & pinged != *pinged);
    }
    result.causes = causes(&result, report.term, settings) | if is_cut_off { cause::CUT_OFF } else { 0 };
    result.causes |= if seats.has_doubtful_failure(report) { cause::CHECKS } else { 0 };
    result
}

/// For each seat, how many of the members that were up passed and failed its enforced checks.
#[derive(Default)]
struct SeatChecks([(u32, u32); SEATS as usize]);

impl SeatChecks {
    fn count(&mut self, report: &Report, at: usize) {
        for (seat, result) in report.enforced_checks().into_iter().flat_map(|checks| checks.by_seat(at)) {
            if let Some((passed, failed)) = self.0.get_mut(usize::from(seat.0)) {
                *passed += u32::from(result.verdict.outcome == CheckOutcome::Passed);
                *failed += u32::from(result.verdict.outcome == CheckOutcome::Failed);
            }
        }
    }

    /// Whether a member is down only by the checks of supers at which nearly all checks fail. Such a super may have a
    /// wrong clock or a firewall. As long as other supers check its members too, it does no harm, and rounds stay trusted.
    fn has_doubtful_failure(&self, report: &Report) -> bool {
        let having = |test: fn(u32, u32) -> bool| {
            let seats = (0..SEATS).zip(self.0).filter(|(_, (passed, failed))| test(*passed, *failed));
            seats.fold(0, |bits, (seat, _)| bits | bit(Seat(seat)))
        };
        let doubtful = having(|passed, failed| failed > 1 && nearly_all(failed, passed + failed));
        // A super at which no check has passed cannot vouch for a doubtful one.
        let reliable = having(|passed, _| passed > 0) & !doubtful;
        let Some(checks) = report.enforced_checks().filter(|_| doubtful != 0) else { return false };
        let failed = report.facts.iter().enumerate().filter(|(_, facts)| *facts & fact::FAILED_CHECK != 0);
        let mut seats = failed.map(|(at, _)| checks.seats_with(CheckOutcome::Failed, at));
        seats.any(|seats| seats & doubtful != 0 && seats & reliable == 0)
    }
}

/// The causes that follow from the numbers in the result: all except [`cause::CUT_OFF`] and [`cause::CHECKS`].
pub fn causes(result: &GuardResult, term: Term, settings: &Settings) -> u8 {
    let reached = |part: u32, whole: u32, share_bp: u64, min: u64| {
        let share = BasisPoints(u32::try_from(share_bp).unwrap_or(u32::MAX));
        u64::from(part) >= min && share.reached_by(part.into(), whole.into())
    };
    let mut causes = 0;
    if reached(result.missing, result.trusted_up, settings.suspect_share_bp, settings.suspect_min)
        || nearly_all(result.missing, result.trusted_up)
    {
        causes |= cause::MISSING;
    }
    if result.lagging > 0 && 2 * u64::from(result.lagging) >= u64::from(result.partials) {
        causes |= cause::LAG;
    }
    // Before the first settlement there was no leader that could have changed.
    if result.term_before != Term(0) && term != result.term_before {
        causes |= cause::LEADER;
    }
    if reached(result.disputed, result.pinged_twice, settings.disagree_share_bp, settings.disagree_min) {
        causes |= cause::DISAGREEMENT;
    }
    causes
}

/// Whether more than two thirds are missing. That is no coincidence, however few members there are.
const fn nearly_all(missing: u32, up: u32) -> bool {
    missing as u64 * 3 > up as u64 * 2
}

#[cfg(test)]
mod tests;
