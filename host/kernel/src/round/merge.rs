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

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use core::fmt;

use super::blame::{Circumstances, ExcuseKind, blame};
use super::grace::{Grace, grace_rounds, seat_report};
use super::lone::Lone;
use super::{Bits, Indexed, OpenRound, PartialReport, Report, SeatReport, SeatRow, SignedPartialReport, fact, guard};
use crate::base::envelope::{PARTIAL_TYPE, verify};
use crate::base::limits::{PONG_ADDRESS_CHARS, SEATS};
use crate::checks::common_cause::Evidence;
use crate::checks::report::CheckReport;
use crate::checks::result::CheckOutcome;
use crate::members::is_printable;
use crate::{ClusterId, Feature, FeatureLevel, NodeId, RoundId, Seat, State, legacy};

/// The reason for rejecting a partial report. The leader then treats the report as missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartialError {
    /// Its signer has no seat.
    NoSeat,
    /// It names another seat than its signer's.
    WrongSeat {
        /// The signer's seat.
        expected: Seat,
        /// The seat in the report.
        found: Seat,
    },
    /// The signature is not valid for these bytes and this key.
    Signature,
    /// The bytes cannot be decoded.
    Encoding,
    /// It belongs to another cluster, or to another incarnation of this one.
    Cluster {
        /// The cluster in the report.
        found: String,
    },
    /// Its signer was promoted after the round's base was settled.
    TooNew {
        /// The signer takes part only in rounds with this base or a later one.
        from: RoundId,
    },
    /// Its round, term and base are not open.
    NotOpen {
        /// The round in the report.
        found: OpenRound,
    },
    /// A column or list does not fit the queue, contradicts another one, or contains an invalid value.
    Length {
        /// The name of that column or list.
        what: &'static str,
    },
    /// The seat's report has already arrived, or the round is already being settled.
    Duplicate,
}

impl fmt::Display for PartialError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSeat => f.write_str("the signer is not a super of this cluster"),
            Self::WrongSeat { expected, found } => {
                write!(f, "the report names seat {found}, but its signer has seat {expected}")
            }
            Self::Signature => f.write_str("the signature is not valid"),
            Self::Encoding => f.write_str("the report cannot be decoded; do both supers run the same release?"),
            Self::Cluster { found } => write!(f, "the report is for the cluster {found}"),
            Self::TooNew { from } => write!(f, "the signer takes part only in rounds with base {from} or later"),
            Self::NotOpen { found } => {
                write!(f, "round {} of term {} with base {} is not open", found.round, found.term, found.base)
            }
            Self::Length { what } => write!(f, "the column `{what}` is invalid or does not fit the queue"),
            Self::Duplicate => f.write_str("the seat has already reported, or the round is already being settled"),
        }
    }
}

impl core::error::Error for PartialError {}

/// Checks who signed a partial report, and that it belongs to this cluster.
pub fn check(signed: &SignedPartialReport, state: &State) -> Result<PartialReport, PartialError> {
    check_signer(signed, &state.meta.seats, &state.meta.cluster)
}

/// Like [`check`], for the seats of an earlier state.
pub(crate) fn check_signer(
    signed: &SignedPartialReport,
    seats: &[SeatRow],
    cluster: &ClusterId,
) -> Result<PartialReport, PartialError> {
    let row = seats.iter().find(|row| row.holder.node == signed.signer).ok_or(PartialError::NoSeat)?;
    if !verify(&signed.signer, PARTIAL_TYPE, &signed.payload, &signed.signature) {
        return Err(PartialError::Signature);
    }

    let partial: PartialReport = minicbor::decode(&signed.payload).map_err(|_| PartialError::Encoding)?;
    if partial.seat != row.seat {
        return Err(PartialError::WrongSeat { expected: row.seat, found: partial.seat });
    }
    if partial.cluster != cluster.to_string() {
        return Err(PartialError::Cluster { found: partial.cluster });
    }
    if !row.takes_part(&partial.open) {
        return Err(PartialError::TooNew { from: row.first_base });
    }
    Ok(partial)
}

/// Checks that columns and lists are valid and fit a queue of `len` members.
pub fn check_lengths(partial: &PartialReport, len: usize) -> Result<(), PartialError> {
    fn fits<T>(list: &[Indexed<T>], len: usize) -> bool {
        list.is_sorted_by(|a, b| a.index < b.index) && list.last().is_none_or(|last| (last.index as usize) < len)
    }

    let addresses = &partial.addresses;
    let columns = [
        ("pinged", partial.pinged.is_well_formed(len)),
        ("answered", partial.answered.is_well_formed(len) && partial.answered.is_subset(&partial.pinged)),
        ("void", partial.void.is_well_formed(len) && partial.void.is_disjoint(&partial.pinged)),
        ("return_requests", partial.return_requests.is_well_formed(len)),
        ("rtt", partial.rtt.len() == len),
        ("facts", fits(&partial.facts, len)),
        ("checks", partial.checks.as_ref().is_none_or(|checks| checks.is_well_formed(len))),
        ("data", fits(&partial.data, len)),
        ("addresses", fits(addresses, len) && addresses.iter().all(|a| is_printable(&a.value, PONG_ADDRESS_CHARS))),
    ];

    for (what, is_valid) in columns {
        if !is_valid {
            return Err(PartialError::Length { what });
        }
    }
    Ok(())
}

/// Merges the partial reports of the round `open`, and adds the guard's result. `queue` is the queue after the
/// settlement of `open.base`, which the supers walked. The merged report follows the queue of `state`, in which the
/// previous round is the last settled one. Every partial report must have passed [`check`] and [`check_lengths`], with
/// at most one per seat.
pub fn merge(state: &State, open: &OpenRound, queue: &[NodeId], partials: &[PartialReport]) -> Report {
    merge_without(None, state, open, queue, partials)
}

/// Like [`merge`], as if an excuse did not exist. Simulations use this to show which scenario needs it.
pub fn merge_without(
    without: Option<ExcuseKind>,
    state: &State,
    open: &OpenRound,
    queue: &[NodeId],
    partials: &[PartialReport],
) -> Report {
    let mut partials: Vec<&PartialReport> = partials.iter().collect();
    // The result must not depend on the order in which the reports arrived.
    partials.sort_by_key(|partial| partial.seat);
    let settings = &state.meta.settings;
    let len = state.queue.len();

    // A round can open before the previous one is settled. That settlement can add or remove members, so a position in
    // a partial report may differ from the member's position now.
    let positions = PositionMap::between(queue, &state.queue);

    // Followers that lost a super reconnect within the spread that the other supers announce.
    let spread_ms = partials.iter().map(|partial| partial.spread_ms).max().unwrap_or_default();
    let grace_rounds = grace_rounds(settings, spread_ms);
    let partial_of = |row: &SeatRow| partials.iter().find(|partial| partial.seat == row.seat).copied();
    let takes_part = state.meta.seats.iter().filter(|row| row.takes_part(open));
    let seats: Vec<SeatReport> = takes_part
        .chain(&state.meta.removed_seats)
        .map(|row| {
            let mut seat = seat_report(row, partial_of(row), open.round, grace_rounds, settings.interval_ms);
            seat.rtt = partial_of(row).map(|partial| positions.column(&partial.rtt, len)).unwrap_or_default();
            seat
        })
        .collect();
    let grace = Grace::of(&seats, open.round, grace_rounds);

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
        guard_result: super::GuardResult::default(),
        checks: CheckReport::merge(state, open.base, &partials, |at| positions.to_base(at)).map(Box::new),
        excuses: None,
    };

    let unconfirmed = seats_with_fact(fact::UNCONFIRMED, &partials, &positions);
    let doubting = seats_with_fact(fact::UNCONFIRMED | fact::LINK_DOUBTED, &partials, &positions);
    let can_confirm =
        if state.has(Feature::ConfirmationNeedsMembers) { seats_with_expected_members(state) } else { u8::MAX };
    let doubted_lone = Lone::of(state).filter(|lone| {
        lone.is_doubted(state, &report, doubting.get(lone.at).copied().unwrap_or_default(), grace_rounds)
    });

    let mut all_pings = Vec::with_capacity(len);
    for (at, (_, member)) in state.queued().enumerate() {
        let mut pings = match positions.to_base(at) {
            Some(position) if !member.is_listed() => Pings::of(&partials, position),
            Some(_) | None => Pings::default(),
        };
        let mut facts = if member.is_listed() { fact::LISTED } else { pings.facts() };
        // These are sets of seats. An absence counts as silence only at the supers that pinged the member last.
        let silent = pings.pinged & !pings.answered | pings.absent & member.hot.last_pinged_by;
        let all_agree =
            |seats: &[u8]| seats.get(at).is_some_and(|seats| silent & seats != 0 && silent & can_confirm & !seats == 0);
        if all_agree(&unconfirmed) {
            facts |= fact::UNCONFIRMED;
        } else if state.has(Feature::LinkDoubts) {
            pings.is_link_doubted = all_agree(&doubting) || doubted_lone.is_some_and(|lone| lone.at == at);
        }

        report.facts.push(facts);
        report.pinged.push(pings.pinged);
        report.answered.push(pings.answered);
        all_pings.push(pings);
    }

    for partial in &partials {
        merge_lists(&mut report, partial, &positions, state.meta.level);
    }

    if !state.has(Feature::Blame) {
        legacy::presence::decide(&mut report, state, open.base, grace, &all_pings);
        legacy::presence::guard_and_excuse(&mut report, state, &partials, |at| positions.to_base(at));
        return report;
    }

    note_failed_checks(&mut report);
    assign_blame(&mut report, state, open, grace, &all_pings, without);

    // A listed member has no follower that would ask to return from a suspension.
    for (at, (_, member)) in state.queued().enumerate() {
        if member.is_listed() && member.asks_to_return(state.meta.settled, report.presence(at)) {
            report.return_requests.set(at);
        }
    }

    report.guard_result = guard::evaluate(&report, state);
    report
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
    let has_failures = report.facts.iter().any(|facts| facts & fact::FAILED_CHECK != 0);
    let evidence = match report.checks.as_deref() {
        Some(checks) if has_failures => Some(Evidence::gather(state, checks)),
        Some(_) | None => None,
    };
    let round = Circumstances { state, report: &*report, base: open.base, grace, evidence, without };

    let mut blames = Vec::with_capacity(state.queue.len());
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
        if report.contacts(at).1 != 0
            && report.deciding_checks(at).is_some_and(|checks| checks.outcome(at) == CheckOutcome::Failed)
            && let Some(facts) = report.facts.get_mut(at)
        {
            *facts = *facts & !fact::UNCONFIRMED | fact::FAILED_CHECK;
        }
    }
}

/// The bit of a seat in a bitmap; 0 for invalid seats.
pub(crate) const fn bit(seat: Seat) -> u8 {
    if seat.0 < SEATS { 1 << seat.0 } else { 0 }
}

/// The reports of all supers on one member, one bit per seat.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pings {
    pub pinged: u8,
    pub answered: u8,
    pub void: u8,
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
        if self.absent != 0 && self.pinged == 0 && self.void == 0 {
            facts |= fact::ABSENT;
        }
        if self.pinged & !self.answered != 0 {
            facts |= fact::MISSED;
        }
        facts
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

/// Adds the lists of a partial report that contain only some members. The data and address of a member come from the
/// lowest seat whose pings it answered.
fn merge_lists(report: &mut Report, partial: &PartialReport, positions: &PositionMap, level: FeatureLevel) {
    const OBSERVED: u16 = fact::LATE | fact::STALE_NONCE | fact::OUT_OF_TURN | fact::MALFORMED | fact::FLOOD;
    let bit = bit(partial.seat);
    for Indexed { index: at, value } in &partial.facts {
        let Some(at) = positions.to_current(*at) else { continue };
        let Some(facts) = report.facts.get_mut(at) else { continue };
        *facts |= value & OBSERVED;
        if level.has(Feature::RejectedInReports) && report.answered.get(at) == Some(&0) {
            *facts |= value & fact::REJECTED;
        }
    }

    let is_lowest = |answered: &[u8], at: usize| {
        answered.get(at).is_some_and(|seats| seats.trailing_zeros() == bit.trailing_zeros())
    };
    for Indexed { index: at, value } in &partial.data {
        if let Some(at) = positions.to_current(*at)
            && is_lowest(&report.answered, at)
            && let Some(data) = report.data.get_mut(at)
        {
            *data = *value;
        }
    }
    for Indexed { index: at, value } in &partial.addresses {
        if let Some(at) = positions.to_current(*at)
            && is_lowest(&report.answered, at)
        {
            report.addresses.push(Indexed { index: at as u32, value: value.clone() });
        }
    }

    for at in (0..partial.return_requests.len()).filter(|at| partial.return_requests.get(*at)) {
        if let Some(at) = positions.to_current(at as u32) {
            report.return_requests.set(at);
        }
    }
}

/// Maps positions between two queues. Both are in ascending order of key.
struct PositionMap {
    /// The position in the base queue for each position in the current one; empty if both queues are the same.
    base: Vec<Option<u32>>,
    /// The inverse of `base`.
    current: Vec<Option<u32>>,
    len: usize,
}

impl PositionMap {
    fn between(base: &[NodeId], current: &[NodeId]) -> Self {
        let mut map = Self { base: Vec::new(), current: Vec::new(), len: current.len() };
        if base == current {
            return map;
        }

        map.base = vec![None; current.len()];
        map.current = vec![None; base.len()];
        let mut position = 0;
        for (at, node) in current.iter().enumerate() {
            while base.get(position).is_some_and(|old| old < node) {
                position += 1;
            }
            if base.get(position) == Some(node)
                && let Some(to_base) = map.base.get_mut(at)
                && let Some(to_current) = map.current.get_mut(position)
            {
                *to_base = Some(position as u32);
                *to_current = Some(at as u32);
                position += 1;
            }
        }
        map
    }

    fn is_same(&self) -> bool {
        self.base.is_empty() && self.current.is_empty()
    }

    fn to_base(&self, at: usize) -> Option<usize> {
        if self.is_same() {
            return Some(at);
        }
        let position = self.base.get(at).copied().flatten()?;
        Some(position as usize)
    }

    fn to_current(&self, position: u32) -> Option<usize> {
        let position = position as usize;
        if self.is_same() {
            return if position < self.len { Some(position) } else { None };
        }
        let at = self.current.get(position).copied().flatten()?;
        Some(at as usize)
    }

    fn column(&self, column: &[u16], len: usize) -> Vec<u16> {
        if self.is_same() {
            return column.to_vec();
        }
        (0..len)
            .map(|at| self.to_base(at).and_then(|position| column.get(position)).copied().unwrap_or_default())
            .collect()
    }
}

#[cfg(test)]
mod tests;
