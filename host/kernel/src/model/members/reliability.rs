//! The counts from which uptimes follow.

use minicbor::{Decode, Encode};

use self::forecast::MILLION;
use self::past::Past;
use crate::model::rounds::Presence;
use crate::{MemberNumber, RoundId};

pub mod forecast;
pub mod past;
mod runs;

/// An hour in ms. Hours are numbered from 1970, in the cluster's time.
pub const HOUR_MS: u64 = 3_600_000;
pub const WEEK_HOURS: u32 = 168;
pub(crate) const DAY_HOURS: u64 = 24;
pub(crate) const MONTH_DAYS: u64 = 30;

/// The past of up to 256 members, in order of number.
pub type PastBlock = Vec<(MemberNumber, Past)>;

/// The weight of the trusted rounds in which a member was up, and of those in which it was down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Uptime {
    /// Rounds in which it answered.
    pub up: u32,
    /// Rounds in which it could have answered and did not.
    pub down: u32,
}

impl Uptime {
    pub(crate) const fn of(presence: Presence, weight: u32) -> Self {
        match presence {
            Presence::Up => Self { up: weight, down: 0 },
            Presence::Down => Self { up: 0, down: weight },
            Presence::Unknown => Self { up: 0, down: 0 },
        }
    }

    pub(crate) const fn plus(self, other: Self) -> Self {
        Self { up: self.up.saturating_add(other.up), down: self.down.saturating_add(other.down) }
    }

    /// The share up, in millionths, rounded down; `None` without any round.
    pub fn millionths(self) -> Option<u32> {
        let up = u64::from(self.up);
        let down = u64::from(self.down);
        (up * u64::from(MILLION)).checked_div(up + down).map(|share| share as u32)
    }
}

/// A member's rounds in the current hour. It changes only when the member's presence does, so that members outside of
/// the queue are not stored again in each round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Tally {
    /// The presence in all trusted rounds of this hour after the first ones, which weigh `since`.
    #[n(0)]
    pub presence: Presence,
    /// Weight of the trusted rounds of this hour before the presence last changed.
    #[n(1)]
    pub since: u32,
    /// Weight of those first rounds in which the member was up.
    #[n(2)]
    pub up: u32,
    /// Weight of those first rounds in which it was down.
    #[n(3)]
    pub down: u32,
    /// Its last known presence in those first rounds.
    #[n(4)]
    pub last_known: Presence,
}

impl Tally {
    /// The uptime and the last known presence in an hour whose trusted rounds have this weight.
    pub(crate) fn total(self, weight: u32) -> (Uptime, Presence) {
        let latest = Uptime::of(self.presence, weight.saturating_sub(self.since));
        let last_known = if latest == Uptime::default() { self.last_known } else { self.presence };
        (Uptime { up: self.up, down: self.down }.plus(latest), last_known)
    }
}

/// The weight of the cluster's trusted rounds by hour and day.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Calendar {
    /// When counting began, ms since 1970.
    #[n(0)]
    pub start_ms: u64,
    /// The hour of the last settlement.
    #[n(1)]
    pub hour: u64,
    /// Trusted rounds in that hour so far.
    #[n(2)]
    pub(crate) weight: u32,
    /// Trusted rounds in each of the 24 hours before it, newest first.
    #[n(3)]
    pub(crate) hours: Vec<u32>,
    /// Trusted rounds on each of the 30 days before its day, newest first.
    #[n(4)]
    pub(crate) days: Vec<u32>,
    /// Complete hours at whose end any member was up; counted up to a week.
    #[n(5)]
    pub observed_hours: u32,
    /// The hour that completed this week, and at whose end the first forecast was made.
    #[n(6)]
    pub first_forecast_hour: Option<u64>,
    /// The first round that weighed its length. `None` while each round weighs 1.
    #[n(7)]
    pub(crate) weighed_since: Option<RoundId>,
}

impl Calendar {
    /// Number of complete hours of the current day.
    pub(crate) const fn hours_today(&self) -> usize {
        (self.hour % DAY_HOURS) as usize
    }

    fn weight_today(&self) -> u32 {
        self.hours.iter().take(self.hours_today()).fold(self.weight, |sum, weight| sum.saturating_add(*weight))
    }

    /// The hours and days without any settlement between the current hour and a later one. Days are `None` if both
    /// hours are on the same day.
    const fn gap_before(&self, hour: u64) -> (u64, Option<u64>) {
        (hour - self.hour - 1, (hour / DAY_HOURS - self.hour / DAY_HOURS).checked_sub(1))
    }

    /// Follows a rewind of the time by whole days, so that hours stay in their days. For the rest, the current hour lasts
    /// longer.
    pub(crate) fn rewind(&mut self, to_ms: u64) {
        let hours = self.hour.saturating_sub(to_ms / HOUR_MS) / DAY_HOURS * DAY_HOURS;
        self.hour -= hours;
        self.first_forecast_hour = self.first_forecast_hour.map(|hour| hour.min(self.hour));
        self.start_ms = self.start_ms.min(to_ms);
    }

    pub(crate) fn begin_hour(&mut self, hour: u64, was_observed: bool) {
        fn push(series: &mut Vec<u32>, weight: u32, gap: u64, max_len: u64) {
            series.splice(..0, (0..gap.min(max_len)).map(|_| 0).chain([weight]));
            series.truncate(max_len as usize);
        }

        let (gap_hours, gap_days) = self.gap_before(hour);
        let today = self.weight_today();
        if let Some(gap_days) = gap_days {
            push(&mut self.days, today, gap_days, MONTH_DAYS);
        }
        push(&mut self.hours, self.weight, gap_hours, DAY_HOURS);

        if was_observed && self.first_forecast_hour.is_none() {
            self.observed_hours += 1;
            if self.observed_hours >= WEEK_HOURS {
                self.first_forecast_hour = Some(self.hour);
            }
        }
        (self.hour, self.weight) = (hour, 0);
    }
}
