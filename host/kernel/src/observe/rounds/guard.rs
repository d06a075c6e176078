//! Detects rounds in which the cluster itself is the likely cause of missing members. See `protocol.md#guard`.
//!
//! When many members are missing in the same round, the likeliest cause is a super's network, a paused super, or a
//! change of leader during the round. In a small network, "many" means nearly all. If a super's network fails only for
//! a part of a round, few members are missing, but the super reports their silence as unconfirmed. The guard marks all
//! these rounds as suspect, and the settlement applies the consequences.
//!
//! One missing member is no mass loss. The [only working member](super::lone) is judged unless the link is in doubt.
//!
//! Invariant: the result depends only on the report and the previous state, so anyone can derive it again from history.
//!
//! In a suspect round, missing members are not judged, but they are not paid either. So an attacker who takes down a
//! third of the members only delays the judgement of others. After `suspect_rounds` suspect rounds in a row, an
//! operator is asked whether the loss is real.

use self::legacy::doubts_checks;
use super::lone::Lone;
use crate::base::limits::SUSPECT_LAG_DIVISOR;
use crate::model::members::Member;
use crate::model::rounds::{GuardResult, Presence, Report, cause, fact};
use crate::{BasisPoints, Feature, RoundId, Settings, State, Term};

pub(crate) mod legacy;

/// Evaluates a report. The round before it must be the last settled one in `state`. A result that the report already
/// has is ignored.
pub fn evaluate(report: &Report, state: &State) -> GuardResult {
    let settings = &state.settings.active;
    let mut result = GuardResult { term_before: state.rounds.settled_term, ..GuardResult::default() };

    // Only members that worked can show a new loss. The comparison is with the last *trusted* round, because a long
    // outage would otherwise be suspect once, and then count against everybody.
    let mut is_cut_off = false;
    for at in expected_positions(state) {
        result.trusted_up += 1;
        if report.is_missing(at) {
            result.missing += 1;
            is_cut_off |= report.has_fact(at, fact::UNCONFIRMED);
        }
    }

    // A member with a window cannot be missing, but if it works, it shows that the loss is not general.
    if state.rounds.trusted > RoundId(0) {
        let planned = state
            .queued()
            .enumerate()
            .filter(|(_, (_, member))| member.hot.trusted_up && state.expects_failure(member));
        planned.filter(|(at, _)| report.presence(*at) == Presence::Up).for_each(|_| result.trusted_up += 1);
    }

    // A slow super sends pings and reads answers late.
    for seat in report.seats.iter().filter(|seat| seat.reported) {
        result.partials += 1;
        result.lagging += u32::from(is_lagging(seat.lag_ms, settings));
    }

    // A member that answers one super works. If many such members miss another super, that super is the likely cause.
    for (pinged, answered) in report.pinged.iter().zip(&report.answered) {
        let is_pinged_twice = pinged.count_ones() >= 2;
        if is_pinged_twice {
            let has_answered = *answered != 0;
            let has_missed = pinged & !answered != 0;
            result.pinged_twice += 1;
            result.disputed += u32::from(has_answered && has_missed);
        }
    }

    result.causes = causes(&result, report.term, settings);

    // The only working member is "nearly all" whenever it is missing, so it could otherwise never get a strike.
    let is_only_member_reachable =
        Lone::of(state).is_some_and(|lone| lone.is_only_member && !report.is_cut_off(lone.at));
    if is_only_member_reachable {
        result.causes &= !cause::MISSING;
    }

    // A network that fails for a part of a round loses too few members for the limits, but the super's test shows it.
    if is_cut_off {
        result.causes |= cause::CUT_OFF;
    }

    // Rounds of earlier feature levels have one more cause, and must replay with it.
    if !state.has(Feature::Blame) && doubts_checks(report, state) {
        result.causes |= cause::CHECKS;
    }
    result
}

/// Whether a member should answer: it was up in the last trusted round, and has no maintenance in the next `rounds`.
pub(super) fn is_expected(state: &State, member: &Member, rounds: u64) -> bool {
    member.hot.trusted_up && !state.expects_maintenance(member, rounds)
}

/// The positions of the members that [should answer](is_expected) in the next round.
pub(crate) fn expected_positions(state: &State) -> impl Iterator<Item = usize> {
    let has_baseline = state.rounds.trusted > RoundId(0);
    let members = state.queued().map(|(_, member)| member).enumerate();
    members.filter(move |(_, member)| has_baseline && is_expected(state, member, 1)).map(|(at, _)| at)
}

/// Whether a super with this longest delay in a round was too slow for it.
pub fn is_lagging(lag_ms: u64, settings: &Settings) -> bool {
    lag_ms > settings.timeout_ms() / SUSPECT_LAG_DIVISOR
}

/// The causes that follow from the numbers in the result: all except [`cause::CUT_OFF`] and [`cause::CHECKS`].
pub fn causes(result: &GuardResult, term: Term, settings: &Settings) -> u8 {
    let mut causes = 0;

    // Independent members rarely fail together. A small network never reaches the minimum, so it has a second rule.
    let are_many_missing = reaches(result.missing, result.trusted_up, settings.suspect_share_bp, settings.suspect_min);
    if are_many_missing || nearly_all(result.missing, result.trusted_up) {
        causes |= cause::MISSING;
    }

    // The other supers can make up for a few slow ones.
    let is_half_lagging = 2 * u64::from(result.lagging) >= u64::from(result.partials);
    if result.lagging > 0 && is_half_lagging {
        causes |= cause::LAG;
    }

    // A new leader often means that a super has failed. Before the first settlement no leader could have changed.
    let had_leader = result.term_before != Term(0);
    if had_leader && term != result.term_before {
        causes |= cause::LEADER;
    }

    // A super that misses working members is also wrong about those that have no other super.
    let are_many_disputed =
        reaches(result.disputed, result.pinged_twice, settings.disagree_share_bp, settings.disagree_min);
    if are_many_disputed {
        causes |= cause::DISAGREEMENT;
    }
    causes
}

/// Whether `part` is at least `min`, and at least the given share of `whole`.
fn reaches(part: u32, whole: u32, share_bp: u64, min: u64) -> bool {
    let share = BasisPoints(u32::try_from(share_bp).unwrap_or(u32::MAX));
    u64::from(part) >= min && share.reached_by(part.into(), whole.into())
}

/// Whether more than two thirds are missing. That is no coincidence, even in a small network.
pub(crate) const fn nearly_all(missing: u32, up: u32) -> bool {
    missing as u64 * 3 > up as u64 * 2
}

#[cfg(test)]
mod tests;
