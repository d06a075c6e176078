//! Merges the partial reports of all supers into one report. See `protocol.md#rounds`.
//!
//! Each super sees only the followers that are connected to it, and its own network can fail. So one answer at any
//! super outweighs silence at the others. Without checks of services, two reports merge like this:
//!
//! ```text
//! member   super 0    super 1    observation
//! a        answered   absent     served
//! b        missed     answered   served
//! c        missed     absent     no_answer
//! d        absent     absent     not_seen
//! ```
//!
//! The merge collects what the supers saw of each member. [`blame`](super::blame) then gives each member its presence,
//! and the [`guard`] decides whether the round is trusted. A round is *suspect* if the cluster itself is the likely
//! cause of missing members. Standings can then only improve, and only members that are up are paid.
//!
//! [`audit`](crate::replay::audit) repeats the merge and the guard of old rounds. A change of their results therefore
//! needs a new feature level.

use super::blame::legacy::guard_and_excuse;
use super::blame::{Circumstances, blame};
use super::grace::{Grace, grace_rounds, seat_report};
use super::guard;
use super::lone::Lone;
use crate::model::checks::{CheckOutcome, CheckReport};
use crate::model::members::ReadingColumns;
use crate::model::rounds::{
    Bits, ExcuseKind, GuardResult, Indexed, OpenRound, PartialReport, Report, SeatReport, bit, fact,
};
use crate::observe::checks::common_cause::Evidence;
use crate::{Feature, FeatureLevel, NodeId, State};
use positions::PositionMap;

pub(crate) mod legacy;
mod positions;
mod validate;

pub(crate) use validate::check_signer;
pub use validate::{PartialError, check, check_lengths};

/// The facts about a member's messages. One super that saw such a message is enough.
const MESSAGE_FACTS: u16 = fact::LATE | fact::STALE_NONCE | fact::OUT_OF_TURN | fact::MALFORMED | fact::FLOOD;

/// Merges the partial reports of the round `open`, and adds the guard's result. `base_queue` is the queue after the
/// settlement of `open.base`, which the supers walked. The merged report follows the queue of `state`, in which the
/// previous round is the last settled one. Every partial report must have passed [`check`] and [`check_lengths`], with
/// at most one per seat.
pub fn merge(state: &State, open: &OpenRound, base_queue: &[NodeId], partials: &[PartialReport]) -> Report {
    merge_without(None, state, open, base_queue, partials)
}

/// Like [`merge`], as if an excuse did not exist. Simulations use this to show which scenario needs it.
pub fn merge_without(
    without: Option<ExcuseKind>,
    state: &State,
    open: &OpenRound,
    base_queue: &[NodeId],
    partials: &[PartialReport],
) -> Report {
    // The result must not depend on the order in which the reports arrived.
    let mut partials: Vec<&PartialReport> = partials.iter().collect();
    partials.sort_by_key(|partial| partial.seat);
    let positions = PositionMap::between(base_queue, &state.members.queue);

    // Followers that lost a super reconnect within the spread that the other supers announce. The supers' own trouble
    // therefore decides for how long an absence is excused.
    let spread_ms = partials.iter().map(|partial| partial.spread_ms).max().unwrap_or_default();
    let grace_rounds = grace_rounds(&state.settings.active, spread_ms);
    let seats = merge_seats(state, open, &partials, &positions, grace_rounds);
    let grace = Grace::of(&seats, open.round, grace_rounds);

    // No excuse may change what the supers saw, so the observations come first.
    let len = state.members.queue.len();
    let mut report = Report {
        round: open.round,
        term: open.term,
        presence: Vec::with_capacity(len),
        facts: Vec::with_capacity(len),
        pinged: Vec::with_capacity(len),
        answered: Vec::with_capacity(len),
        data: vec![0; len],
        addresses: Vec::new(),
        return_requests: Bits::zeros(len),
        seats,
        guard_result: GuardResult::default(),
        checks: CheckReport::merge(state, open.base, &partials, |at| positions.to_base(at)).map(Box::new),
        excuses: None,
        readings: ReadingColumns::missing(state.reading_names(), len),
    };
    let all_pings = merge_pings(&mut report, state, &partials, &positions, grace_rounds);
    for partial in &partials {
        merge_lists(&mut report, partial, &positions, state.settings.level);
    }

    // Rounds of earlier feature levels must replay with the rules that they had.
    if !state.has(Feature::Blame) {
        super::blame::legacy::decide(&mut report, state, open.base, grace, &all_pings);
        guard_and_excuse(&mut report, state, &partials, |at| positions.to_base(at));
        return report;
    }

    // Policies do not know how supers fail, so they get a presence that already includes the excuses.
    note_failed_checks(&mut report);
    assign_blame(&mut report, state, open, grace, &all_pings, without);

    // A listed member has no follower that would ask to return from a suspension.
    for (at, (_, member)) in state.queued().enumerate() {
        if member.is_listed() && member.asks_to_return(state.rounds.settled, report.presence(at)) {
            report.return_requests.set(at);
        }
    }

    // The guard counts missing members, so it needs every presence and excuse.
    report.guard_result = guard::evaluate(&report, state);
    report
}

/// One report for each super that takes part in the round, even if it sent none. Removed supers are included, because
/// their followers may still be reconnecting.
fn merge_seats(
    state: &State,
    open: &OpenRound,
    partials: &[&PartialReport],
    positions: &PositionMap,
    grace_rounds: u64,
) -> Vec<SeatReport> {
    let taking_part = state.group.seats.iter().filter(|row| row.takes_part(open));

    let mut seats = Vec::new();
    for row in taking_part.chain(&state.group.removed_seats) {
        let partial = partials.iter().find(|partial| partial.seat == row.seat).copied();
        let mut seat = seat_report(row, partial, open.round, grace_rounds, state.settings.active.interval_ms);
        if let Some(partial) = partial {
            seat.rtt = positions.column(&partial.rtt);
        }
        seats.push(seat);
    }
    seats
}

/// Fills in which supers pinged each member, which of them it answered, and the facts that follow from that. Returns
/// the pings in the order of the queue.
fn merge_pings(
    report: &mut Report,
    state: &State,
    partials: &[&PartialReport],
    positions: &PositionMap,
    grace_rounds: u64,
) -> Vec<Pings> {
    // When a member was silent, each super has tested its own link. The silence is *unconfirmed* if the super reached
    // hardly anyone. The super *doubts the link* in that case, and also if only its path to that member had trouble.
    let unconfirmed = seats_with_fact(fact::UNCONFIRMED, partials, positions);
    let doubting = seats_with_fact(fact::UNCONFIRMED | fact::LINK_DOUBTED, partials, positions);
    let can_confirm =
        if state.has(Feature::ConfirmationNeedsMembers) { seats_with_expected_members(state) } else { u8::MAX };

    // A super tests its link with other members. If only one member works, a separate test applies to that member.
    let lone = Lone::of(state);
    let doubted_lone = lone.filter(|lone| lone.is_doubted(state, report, seats_at(&doubting, lone.at), grace_rounds));

    let mut all_pings = Vec::with_capacity(state.members.queue.len());
    for (at, (_, member)) in state.queued().enumerate() {
        // Nobody has pinged a listed member, nor one that entered the queue after the round opened.
        let mut pings = match positions.to_base(at) {
            Some(position) if !member.is_listed() => Pings::of(partials, position),
            Some(_) | None => Pings::default(),
        };
        let mut facts = if member.is_listed() { fact::LISTED } else { pings.facts() };

        // One super with a working link is enough to show that the silence is the member's own.
        let silent = pings.silent_seats(member.hot.last_pinged_by);
        let is_unconfirmed = is_doubt_unanimous(silent, seats_at(&unconfirmed, at), can_confirm);
        if is_unconfirmed {
            facts |= fact::UNCONFIRMED;
        } else if state.has(Feature::LinkDoubts) {
            let is_doubted_lone = doubted_lone.is_some_and(|lone| lone.at == at);
            pings.is_link_doubted = is_doubted_lone || is_doubt_unanimous(silent, seats_at(&doubting, at), can_confirm);
        }

        report.facts.push(facts);
        report.pinged.push(pings.pinged);
        report.answered.push(pings.answered);
        all_pings.push(pings);
    }
    all_pings
}

/// Whether a super doubts a member's silence, and no other super confirms it. The arguments are sets of seats: the
/// supers at which the member was silent, those that doubt their own link, and those that can test their link at all.
const fn is_doubt_unanimous(silent: u8, doubting: u8, can_confirm: u8) -> bool {
    let doubted_at = silent & doubting;
    let confirmed_at = silent & can_confirm & !doubting;
    doubted_at != 0 && confirmed_at == 0
}

/// The set of seats at a position of a column.
fn seats_at(column: &[u8], at: usize) -> u8 {
    column.get(at).copied().unwrap_or_default()
}

/// Fills in each member's presence, and its excuse if it has one. `all_pings` is in queue order.
fn assign_blame(
    report: &mut Report,
    state: &State,
    open: &OpenRound,
    grace: Grace,
    all_pings: &[Pings],
    without: Option<ExcuseKind>,
) {
    // The comparison of all services is costly, and only a failed check needs it.
    let has_failures = report.facts.iter().any(|facts| facts & fact::FAILED_CHECK != 0);
    let evidence = match report.checks.as_deref() {
        Some(checks) if has_failures => Some(Evidence::gather(state, checks)),
        Some(_) | None => None,
    };
    let round = Circumstances { state, report: &*report, base: open.base, grace, evidence, without };

    // The report changes only after the loop, so no member's blame depends on that of another.
    let mut blames = Vec::with_capacity(state.members.queue.len());
    for (at, (_, member)) in state.queued().enumerate() {
        let pings = all_pings.get(at).copied().unwrap_or_default();
        blames.push(blame(&round, at, member, pings));
    }

    report.presence = blames.iter().map(|blame| blame.presence.code()).collect();
    for (at, blame) in blames.into_iter().enumerate() {
        if let Some(excuse) = blame.excuse {
            report.set_excuse(at, excuse);
        }
    }
}

/// Marks the members whose failed check counts. Their silence at another super does not matter.
fn note_failed_checks(report: &mut Report) {
    for at in 0..report.facts.len() {
        // A follower that answered no ping is silent, whatever its service did.
        let (_, reached_by) = report.contacts(at);
        if reached_by == 0 {
            continue;
        }

        let has_failed = report.deciding_checks(at).is_some_and(|checks| checks.outcome(at) == CheckOutcome::Failed);
        if has_failed && let Some(facts) = report.facts.get_mut(at) {
            *facts &= !fact::UNCONFIRMED;
            *facts |= fact::FAILED_CHECK;
        }
    }
}

/// The reports of all supers on one member, one bit per seat.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pings {
    /// The supers with a ping that counts, answered or not.
    pub pinged: u8,
    /// The supers of `pinged` whose pings it answered in time.
    pub answered: u8,
    /// The supers whose result does not count, for example because they were delayed.
    pub void: u8,
    /// The supers that accepted followers during the whole round, and had no stream to it.
    pub absent: u8,
    /// Whether the supers at which it was silent doubt their links to it, without [`fact::UNCONFIRMED`].
    pub is_link_doubted: bool,
}

impl Pings {
    fn of(partials: &[&PartialReport], position: usize) -> Self {
        let mut observed = Self::default();
        for partial in partials {
            let bit = bit(partial.seat);
            if partial.pinged.get(position) {
                observed.pinged |= bit;
                if partial.answered.get(position) {
                    observed.answered |= bit;
                }
            } else if partial.void.get(position) {
                observed.void |= bit;
            } else if partial.open_all_round {
                observed.absent |= bit;
            }
        }
        observed
    }

    /// The facts that follow from the bitmaps. A member is absent only if it had no stream to any super. It connects to
    /// only a few supers, so it is always absent at the others.
    const fn facts(self) -> u16 {
        let mut facts = 0;
        let may_have_had_stream = self.pinged != 0 || self.void != 0;
        if self.absent != 0 && !may_have_had_stream {
            facts |= fact::ABSENT;
        }
        if self.missed_seats() != 0 {
            facts |= fact::MISSED;
        }
        facts
    }

    /// The supers that pinged the member, and got no answer in time.
    const fn missed_seats(self) -> u8 {
        self.pinged & !self.answered
    }

    /// The supers at which the member was silent. An absence counts only at the supers that pinged the member last,
    /// because the others had no stream to lose.
    const fn silent_seats(self, last_pinged_by: u8) -> u8 {
        let lost_stream = self.absent & last_pinged_by;
        self.missed_seats() | lost_stream
    }
}

/// One bit for each seat that [expects](super::walk::Contact::is_expected) a member to answer. Any other super has nobody
/// to test its network with, so it does not contradict a super that was cut off.
fn seats_with_expected_members(state: &State) -> u8 {
    let expected = state.queued().filter(|(_, member)| guard::is_expected(state, member, 1));
    expected.fold(0, |seats, (_, member)| seats | member.hot.last_pinged_by)
}

/// For each member, one bit for each seat that reported any of the `wanted` facts.
fn seats_with_fact(wanted: u16, partials: &[&PartialReport], positions: &PositionMap) -> Vec<u8> {
    let mut seats = vec![0; positions.len];
    for partial in partials {
        for facts in partial.facts.iter().filter(|facts| facts.value & wanted != 0) {
            if let Some(mask) = positions.to_current(facts.index).and_then(|at| seats.get_mut(at)) {
                *mask |= bit(partial.seat);
            }
        }
    }
    seats
}

/// Adds the lists of a partial report that contain only some members. The data, readings and address of a member come
/// from the lowest seat whose pings it answered.
fn merge_lists(report: &mut Report, partial: &PartialReport, positions: &PositionMap, level: FeatureLevel) {
    for Indexed { index: position, value: reported } in &partial.facts {
        let Some(at) = positions.to_current(*position) else { continue };
        let Some(facts) = report.facts.get_mut(at) else { continue };
        *facts |= reported & MESSAGE_FACTS;

        // A refusal by one super did no harm if the member answered another.
        let answered_nobody = seats_at(&report.answered, at) == 0;
        if answered_nobody && level.has(Feature::RejectedInReports) {
            *facts |= reported & fact::REJECTED;
        }
    }

    // A member can tell each super something else. A fixed choice gives the same report wherever the merge is repeated.
    let own_bit = bit(partial.seat);
    let is_lowest_seat = |answered: &[u8], at| seats_at(answered, at).trailing_zeros() == own_bit.trailing_zeros();
    for Indexed { index: position, value } in &partial.data {
        if let Some(at) = positions.to_current(*position)
            && is_lowest_seat(&report.answered, at)
            && let Some(data) = report.data.get_mut(at)
        {
            *data = *value;
        }
    }
    for column in &mut report.readings.0 {
        let Some(reported) = partial.readings.column(&column.name) else { continue };
        for (position, value) in (0..).zip(reported) {
            if let Some(at) = positions.to_current(position)
                && is_lowest_seat(&report.answered, at)
                && let Some(merged) = column.values.get_mut(at)
            {
                *merged = *value;
            }
        }
    }
    for Indexed { index: position, value } in &partial.addresses {
        if let Some(at) = positions.to_current(*position)
            && is_lowest_seat(&report.answered, at)
        {
            report.addresses.push(Indexed { index: at as u32, value: value.clone() });
        }
    }

    // A suspended member may ask any super to return.
    for position in 0..partial.return_requests.len() {
        if partial.return_requests.get(position)
            && let Some(at) = positions.to_current(position as u32)
        {
            report.return_requests.set(at);
        }
    }
}

#[cfg(test)]
mod tests;
