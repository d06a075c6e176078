//! Merges the partial reports of all supers into one report. See `protocol.md#rounds`.
//!
//! The first condition that holds decides a member's presence:
//! 1. It answered a super: up.
//! 2. A ping to it is void: unknown.
//! 3. It missed a ping: down.
//! 4. An absence counts: down.
//! 5. Otherwise: unknown.
//!
//! While checks are enforced, a member that answered is up only if it passed: its presence is that of its merged
//! [check](crate::checks::report).
//!
//! A super is in its *grace* period for some rounds after it began to accept followers, failed to report, was paused,
//! or refused connections because of load. A member's absence does not count if:
//! - all supers that report it are in their grace periods: members had no time to connect to them;
//! - a super that pinged the member last is in its grace period: the member is still reconnecting;
//! - the member's last absence was excused, and any super is in its grace period: the super that the member tried next
//!   may have failed too;
//! - no super has pinged the member since it entered the queue: it may still be connecting.
//!
//! A member's absence is excused for at most three grace periods ([`RECONNECT_GRACES`]), or for [`LOAD_GRACE_ROUNDS`]
//! rounds if that is longer. Once an absence has counted, no grace period excuses the next one. So a member that is
//! gone cannot hide behind supers that keep failing. If a member leaves while its own supers work, its first absence
//! counts.
//!
//! Invariant: `unknown` is caused by the cluster and `down` by the member. No failure of a super makes a member down.
//!
//! [`audit`](crate::replay::audit) repeats the merge and the guard of old rounds. A change of their results therefore
//! needs a new feature level.

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use core::fmt;

use super::{
    Bits, Indexed, OpenRound, PartialReport, Presence, Report, SeatReport, SeatRow, SignedPartialReport, fact, guard,
};
use crate::base::envelope::{PARTIAL_TYPE, verify};
use crate::base::limits::{LOAD_GRACE_ROUNDS, PONG_ADDRESS_CHARS, RECONNECT_GRACES, RECONNECT_SPREAD_MS, SEATS};
use crate::checks::report::CheckReport;
use crate::checks::result::CheckOutcome;
use crate::members::{Hot, Member, QueueState, is_printable};
use crate::{ClusterId, FeatureLevel, NodeId, RoundId, Seat, Settings, Standing, State};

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
    [
        ("pinged", partial.pinged.is_well_formed(len)),
        ("answered", partial.answered.is_well_formed(len) && partial.answered.is_subset(&partial.pinged)),
        ("void", partial.void.is_well_formed(len) && partial.void.is_disjoint(&partial.pinged)),
        ("return_requests", partial.return_requests.is_well_formed(len)),
        ("rtt", partial.rtt.len() == len),
        ("facts", fits(&partial.facts, len)),
        ("checks", partial.checks.as_ref().is_none_or(|checks| checks.is_well_formed(len))),
        ("data", fits(&partial.data, len)),
        ("addresses", fits(addresses, len) && addresses.iter().all(|a| is_printable(&a.value, PONG_ADDRESS_CHARS))),
    ]
    .into_iter()
    .find(|(_, fits)| !fits)
    .map_or(Ok(()), |(what, _)| Err(PartialError::Length { what }))
}

/// Merges the partial reports of the round `open`, and adds the guard's result. `queue` is the queue after the
/// settlement of `open.base`, which the supers walked. The merged report follows the queue of `state`, in which the
/// previous round is the last settled one. Every partial report must have passed [`check`] and [`check_lengths`], with
/// at most one per seat.
pub fn merge(state: &State, open: &OpenRound, queue: &[NodeId], partials: &[PartialReport]) -> Report {
    let mut partials: Vec<&PartialReport> = partials.iter().collect();
    partials.sort_by_key(|partial| partial.seat);
    let settings = &state.meta.settings;
    let len = state.queue.len();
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
    let in_grace = seats.iter().filter(|seat| seat.grace_until >= open.round).map(|seat| bit(seat.seat));
    let grace =
        Grace { seats: in_grace.fold(0, |mask, bit| mask | bit), reconnect_rounds: reconnect_rounds(grace_rounds) };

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
    };
    let unconfirmed = unconfirmed_seats(&partials, &positions);
    for (at, (_, member)) in state.queued().enumerate() {
        let observed = positions
            .to_base(at)
            .map_or(MemberObservations::default(), |position| MemberObservations::from_partials(&partials, position));
        let silent = observed.pinged & !observed.answered | observed.absent & member.hot.last_pinged_by;
        let is_unconfirmed = silent != 0 && silent & !unconfirmed.get(at).copied().unwrap_or_default() == 0;
        // Unconfirmed silence may be the fault of the supers. If the member was up before, its presence is
        // down, and the guard marks the round as suspect. If the member was not up before, its presence is unknown.
        let check = report.enforced_checks().map_or(CheckOutcome::Passed, |checks| checks.outcome(at));
        let presence = observed.presence(member, check, grace, open.base);
        let has_failed = presence == Presence::Down && observed.answered != 0;
        let is_unconfirmed = is_unconfirmed && !has_failed;
        let is_inconclusive = presence == Presence::Down && is_unconfirmed && !member.hot.trusted_up;
        let presence = if is_inconclusive { Presence::Unknown } else { presence };
        report.presence.push(presence.code());
        let failed = if has_failed { fact::FAILED_CHECK } else { 0 };
        report.facts.push(observed.facts() | failed | if is_unconfirmed { fact::UNCONFIRMED } else { 0 });
        report.pinged.push(observed.pinged);
        report.answered.push(observed.answered);
    }
    for partial in &partials {
        merge_lists(&mut report, partial, &positions, state.meta.level);
    }
    report.guard_result = guard::evaluate(&report, state);
    let has_common_cause = report.excuse_common_failures(state);
    if report.excuse_failures(state, &partials, |at| positions.to_base(at)) || has_common_cause {
        report.guard_result = guard::evaluate(&report, state);
    }
    report
}

/// Length of a grace period in rounds: the setting, but at least twice the reconnect spread.
pub fn grace_rounds(settings: &Settings, spread_ms: u64) -> u64 {
    let spread_ms = spread_ms.min(RECONNECT_SPREAD_MS);
    settings.grace_rounds.max((2 * spread_ms).div_ceil(settings.interval_ms.max(1)))
}

/// Maximum number of trusted rounds in a row in which a member's absence is excused.
pub fn reconnect_rounds(grace_rounds: u64) -> u64 {
    grace_rounds.saturating_mul(RECONNECT_GRACES).max(LOAD_GRACE_ROUNDS.into())
}

/// The grace periods that excuse absences in one round.
#[derive(Clone, Copy, Debug)]
struct Grace {
    /// One bit for each seat that is in its grace period.
    seats: u8,
    /// See [`reconnect_rounds`].
    reconnect_rounds: u64,
}

impl Grace {
    fn excuses(self, hot: &Hot) -> bool {
        let excused = match hot.last_pinged_by {
            // No super has pinged it yet.
            0 => true,
            last => self.seats & last != 0 || hot.excused_absence_rounds > 0 && self.seats != 0,
        };
        excused && u64::from(hot.excused_absence_rounds) < self.reconnect_rounds
    }
}

/// The report on a seat, without round trips. Decides whether the seat's grace period begins, continues or ends in this
/// round.
pub fn seat_report(
    row: &SeatRow,
    partial: Option<&PartialReport>,
    round: RoundId,
    grace_rounds: u64,
    interval_ms: u64,
) -> SeatReport {
    let mut seat = SeatReport {
        seat: row.seat,
        reported: partial.is_some(),
        lag_ms: partial.map_or(0, |partial| partial.lag_ms),
        open_since_ms: partial.map_or(row.open_since_ms, |partial| partial.open_since_ms),
        refused: partial.map_or(0, |partial| partial.refused),
        grace_until: row.grace_until,
        load_rounds: 0,
        rtt: Vec::new(),
    };
    let until = round.plus(grace_rounds);
    let started = seat.open_since_ms != row.open_since_ms;
    let failed = !seat.reported && row.reported;
    // Followers disconnect from a super that is silent for a whole round. The limit here is only half an interval,
    // because the measured lag is shorter than the pause: it begins at the first deadline that the super missed.
    let paused = seat.lag_ms >= interval_ms / 2;
    if started || failed || paused {
        seat.grace_until = seat.grace_until.max(until);
    }
    // A series of loaded rounds continues until its grace period ends. After that, each quiet round reduces the count
    // by one. If one quiet round reset the count, a super could extend its grace period without end.
    let loaded = seat.refused > 0;
    let continues = row.load_rounds > 0 && row.grace_until >= round;
    seat.load_rounds = if loaded || continues {
        row.load_rounds.saturating_add(1).min(LOAD_GRACE_ROUNDS + 1)
    } else {
        row.load_rounds.saturating_sub(1)
    };
    if loaded && seat.load_rounds <= LOAD_GRACE_ROUNDS {
        let left = u64::from(LOAD_GRACE_ROUNDS - seat.load_rounds);
        seat.grace_until = seat.grace_until.max(round.plus(grace_rounds.min(left)));
    }
    seat
}

/// The bit of a seat in a bitmap; 0 for invalid seats.
pub(crate) const fn bit(seat: Seat) -> u8 {
    if seat.0 < SEATS { 1 << seat.0 } else { 0 }
}

/// The reports of all supers on one member, one bit per seat.
#[derive(Clone, Copy, Debug, Default)]
struct MemberObservations {
    pinged: u8,
    answered: u8,
    void: u8,
    absent: u8,
}

impl MemberObservations {
    fn from_partials(partials: &[&PartialReport], position: usize) -> Self {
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

    fn presence(self, member: &Member, check: CheckOutcome, grace: Grace, base: RoundId) -> Presence {
        let down = self.pinged & !self.answered != 0 || self.absent & !grace.seats != 0 && !grace.excuses(&member.hot);
        match member.hot.queue_state {
            _ if self.answered != 0 && check != CheckOutcome::Failed => check.into(),
            _ if self.answered == 0 && (self.void != 0 || !down) => Presence::Unknown,
            // The member said goodbye, or its version is not accepted any more. It leaves without a strike.
            QueueState::Leaving | QueueState::Outdated => Presence::Unknown,
            // Coming back before the settlement must not be worse than staying away.
            _ if member.has_returned_since(base) => Presence::Unknown,
            // An operator has banned the member since the previous settlement, so the supers closed its stream.
            _ if member.hot.standing == Standing::Banned => Presence::Unknown,
            QueueState::Out | QueueState::Entering | QueueState::Queued | QueueState::OutOutdated => Presence::Down,
        }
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

/// For each member, one bit for each seat that reported its silence as unconfirmed.
fn unconfirmed_seats(partials: &[&PartialReport], positions: &PositionMap) -> Vec<u8> {
    let mut seats = vec![0; positions.len];
    for partial in partials {
        for facts in partial.facts.iter().filter(|facts| facts.value & fact::UNCONFIRMED != 0) {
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
        let has_no_place = level >= FeatureLevel::SIX && report.answered.get(at) == Some(&0);
        if let Some(facts) = report.facts.get_mut(at) {
            *facts |= value & (OBSERVED | if has_no_place { fact::REJECTED } else { 0 });
        }
    }
    let is_lowest = |answered: &[u8], at: usize| {
        answered.get(at).is_some_and(|seats| seats.trailing_zeros() == bit.trailing_zeros())
    };
    for Indexed { index: at, value } in &partial.data {
        if let Some(at) = positions.to_current(*at).filter(|at| is_lowest(&report.answered, *at))
            && let Some(data) = report.data.get_mut(at)
        {
            *data = *value;
        }
    }
    for Indexed { index: at, value } in &partial.addresses {
        if let Some(at) = positions.to_current(*at).filter(|at| is_lowest(&report.answered, *at)) {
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
    base: Vec<u32>,
    /// The inverse of `base`.
    current: Vec<u32>,
    len: usize,
}

const NO_POSITION: u32 = u32::MAX;

impl PositionMap {
    fn between(base: &[NodeId], current: &[NodeId]) -> Self {
        let mut map = Self { base: Vec::new(), current: Vec::new(), len: current.len() };
        if base == current {
            return map;
        }
        map.base = vec![NO_POSITION; current.len()];
        map.current = vec![NO_POSITION; base.len()];
        let mut base_nodes = base.iter().zip(map.current.iter_mut()).enumerate().peekable();
        for (at, (node, to_base)) in current.iter().zip(map.base.iter_mut()).enumerate() {
            while base_nodes.next_if(|(_, (old, _))| *old < node).is_some() {}
            if let Some((position, (_, to_current))) = base_nodes.next_if(|(_, (old, _))| *old == node) {
                *to_base = position as u32;
                *to_current = at as u32;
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
        self.base.get(at).filter(|position| **position != NO_POSITION).map(|position| *position as usize)
    }

    fn to_current(&self, position: u32) -> Option<usize> {
        if self.is_same() {
            return Some(position as usize).filter(|at| *at < self.len);
        }
        self.current.get(position as usize).filter(|at| **at != NO_POSITION).map(|at| *at as usize)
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
