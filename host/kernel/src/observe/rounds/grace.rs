//! The time that members get to connect again after a super's trouble. See `protocol.md#grace`.
//!
//! A super is in its *grace* period for some rounds after it began to accept followers, failed to report, was paused,
//! or refused connections because of load. A member's absence is excused if:
//! - all supers that report it are in their grace periods: members had no time to connect to them;
//! - a super that pinged the member last is in its grace period: the member is still reconnecting;
//! - the member's last absence was excused, and any super is in its grace period: the super that the member tried next
//!   may have failed too;
//! - no super has pinged the member since it entered the queue: it may still be connecting.
//!
//! The last three cases apply for at most three grace periods ([`RECONNECT_GRACES`]), or for [`LOAD_GRACE_ROUNDS`]
//! rounds if that is longer, and not after an absence has counted. So a member that is gone cannot hide behind supers
//! that keep failing. If a member leaves while its own supers work, its first absence counts.

use super::merge::Pings;
use crate::base::limits::{LOAD_GRACE_ROUNDS, RECONNECT_GRACES, RECONNECT_SPREAD_MS};
use crate::model::members::{Absence, Hot};
use crate::model::rounds::{PartialReport, SeatReport, SeatRow, bit};
use crate::{RoundId, Settings};

/// Length of a grace period in rounds: the setting, but at least twice the reconnect spread.
pub fn grace_rounds(settings: &Settings, spread_ms: u64) -> u64 {
    let spread_ms = spread_ms.min(RECONNECT_SPREAD_MS);
    settings.grace_rounds.max((2 * spread_ms).div_ceil(settings.interval_ms.max(1)))
}

/// Maximum number of trusted rounds in a row in which a member's absence is excused.
pub fn reconnect_rounds(grace_rounds: u64) -> u64 {
    grace_rounds.saturating_mul(RECONNECT_GRACES).max(LOAD_GRACE_ROUNDS.into())
}

/// The grace periods of one round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grace {
    /// One bit for each seat that is in its grace period.
    seats: u8,
    /// The last round of the longest of these periods.
    until: RoundId,
    /// See [`grace_rounds`].
    pub(super) rounds: u64,
    /// See [`reconnect_rounds`].
    reconnect_rounds: u64,
}

impl Grace {
    pub(super) fn of(seats: &[SeatReport], round: RoundId, grace_rounds: u64) -> Self {
        let mut grace =
            Self { seats: 0, until: round, rounds: grace_rounds, reconnect_rounds: reconnect_rounds(grace_rounds) };
        for seat in seats.iter().filter(|seat| seat.grace_until >= round) {
            grace.seats |= bit(seat.seat);
            grace.until = grace.until.max(seat.grace_until);
        }
        grace
    }

    /// Whether the absence of a member is excused.
    pub(crate) fn excuses(self, pings: Pings, hot: &Hot) -> bool {
        // The member had no time to connect to a super that is in its grace period.
        let absent_at_steady_supers = pings.absent & !self.seats;
        if absent_at_steady_supers == 0 {
            return true;
        }

        // A member that is gone must not hide behind supers that keep failing, so the remaining cases have a limit.
        let Absence::Excused(rounds) = hot.absence else { return false };
        let has_had_time_to_connect = u64::from(rounds) >= self.reconnect_rounds;
        if has_had_time_to_connect {
            return false;
        }

        // The member could have connected to a steady super, but may still be on its way there.
        let was_never_pinged = hot.last_pinged_by == 0;
        let has_lost_its_super = self.seats & hot.last_pinged_by != 0;
        let may_have_lost_the_next = rounds > 0 && self.seats != 0;
        was_never_pinged || has_lost_its_super || may_have_lost_the_next
    }

    /// The last round in which an absence that is excused in `round` stays excused, unless another super fails.
    pub(super) fn last_round(self, round: RoundId, hot: &Hot) -> RoundId {
        // The excuse of a new member does not depend on any super's grace period, so it can outlast them all.
        let was_never_pinged = hot.last_pinged_by == 0;
        if was_never_pinged && let Absence::Excused(rounds) = hot.absence {
            let rounds_left = self.reconnect_rounds.saturating_sub(u64::from(rounds) + 1);
            return self.until.max(round.plus(rounds_left));
        }
        self.until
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
        lag_ms: 0,
        open_since_ms: row.open_since_ms,
        refused: 0,
        grace_until: row.grace_until,
        load_rounds: 0,
        rtt: Vec::new(),
    };
    if let Some(partial) = partial {
        seat.lag_ms = partial.lag_ms;
        seat.open_since_ms = partial.open_since_ms;
        seat.refused = partial.refused;
    }

    // A super that starts, fails or pauses has lost its followers. They disconnect from a super that is silent for a
    // whole round. The limit here is only half an interval, because the measured lag is shorter than the pause: it
    // begins at the first deadline that the super missed.
    let has_started = seat.open_since_ms != row.open_since_ms;
    let has_failed = row.reported && !seat.reported;
    let was_paused = seat.lag_ms >= interval_ms / 2;
    if has_started || has_failed || was_paused {
        seat.grace_until = seat.grace_until.max(round.plus(grace_rounds));
    }

    // A series of loaded rounds continues until its grace period ends. After that, each quiet round reduces the count
    // by one. If one quiet round reset the count, a super could extend its grace period without end.
    let is_loaded = seat.refused > 0;
    let is_in_series = row.load_rounds > 0 && row.grace_until >= round;
    seat.load_rounds = if is_loaded || is_in_series {
        row.load_rounds.saturating_add(1).min(LOAD_GRACE_ROUNDS + 1)
    } else {
        row.load_rounds.saturating_sub(1)
    };

    // A refused follower is not to blame for its absence. But a flood of connections must not excuse every absence for
    // as long as it lasts.
    let has_load_grace_left = seat.load_rounds <= LOAD_GRACE_ROUNDS;
    if is_loaded && has_load_grace_left {
        let rounds_left = u64::from(LOAD_GRACE_ROUNDS - seat.load_rounds);
        seat.grace_until = seat.grace_until.max(round.plus(grace_rounds.min(rounds_left)));
    }
    seat
}
