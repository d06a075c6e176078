//! The complete hours and days of one member.

use minicbor::{Decode, Encode};

use super::forecast::FailureRate;
use super::runs::Runs;
use super::{Calendar, DAY_HOURS, MONTH_DAYS, Uptime, WEEK_HOURS};
use crate::model::rounds::Presence;

/// Number of hours for which a member's presence is stored: 31 days.
pub const KEPT_HOURS: u64 = 744;

/// A member's uptime in an hour or a day. The weight of its rounds varies, so the usual cases do not contain it: they then
/// repeat, and are stored once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
#[cbor(flat)]
enum Period {
    #[default]
    #[n(0)]
    Unknown,
    #[n(1)]
    AlwaysUp,
    #[n(2)]
    AlwaysDown,
    /// The weights up and down.
    #[n(3)]
    Mixed(#[n(0)] u32, #[n(1)] u32),
}

impl Period {
    const fn of(uptime: Uptime, weight: u32) -> Self {
        match uptime {
            Uptime { up: 0, down: 0 } => Self::Unknown,
            Uptime { up, .. } if up == weight => Self::AlwaysUp,
            Uptime { down, .. } if down == weight => Self::AlwaysDown,
            Uptime { up, down } => Self::Mixed(up, down),
        }
    }

    const fn uptime(self, weight: u32) -> Uptime {
        match self {
            Self::Unknown => Uptime::of(Presence::Unknown, weight),
            Self::AlwaysUp => Uptime::of(Presence::Up, weight),
            Self::AlwaysDown => Uptime::of(Presence::Down, weight),
            Self::Mixed(up, down) => Uptime { up, down },
        }
    }
}

/// The uptime in the newest `count` periods. `weights` has the weight of the cluster's rounds in each, newest first.
fn sum(periods: &Runs<Period>, weights: &[u32], count: usize) -> Uptime {
    let mut weights = weights.get(..count).unwrap_or(weights);
    let mut sum = Uptime::default();
    for (period, repetitions) in periods.newest_first() {
        let (run, older) = weights.split_at(repetitions.min(weights.len()));
        sum = run.iter().fold(sum, |sum, weight| sum.plus(period.uptime(*weight)));
        if older.is_empty() {
            break;
        }
        weights = older;
    }
    sum
}

/// Periods with weights in place of numbers of rounds. `lengths_ms` has the length of a round in each, newest first.
fn weighed(periods: &Runs<Period>, lengths_ms: &[u32]) -> Runs<Period> {
    let single = periods.newest_first().flat_map(|(period, repetitions)| core::iter::repeat_n(period, repetitions));
    let newest_first: Vec<_> = single.zip(lengths_ms).collect();

    let mut weighed = Runs::default();
    for (mut period, length_ms) in newest_first.into_iter().rev() {
        if let Period::Mixed(up, down) = period {
            period = Period::Mixed(up.saturating_mul(*length_ms), down.saturating_mul(*length_ms));
        }
        weighed.push(period, 1, lengths_ms.len() as u64, drop);
    }
    weighed
}

/// A member's past, up to the hour before the current one of the [`Calendar`].
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Past {
    /// The failure rate after the last complete hour.
    #[n(0)]
    pub rate: FailureRate,
    /// The failure rate before the oldest stored hour, from which the forecasts of all stored hours follow.
    #[n(1)]
    pub oldest_rate: FailureRate,
    /// The last known presence in each hour.
    #[n(2)]
    presence: Runs<Presence>,
    #[n(3)]
    hours: Runs<Period>,
    #[n(4)]
    days: Runs<Period>,
}

impl Past {
    /// Adds the calendar's current hour, and the hours without settlements between it and `next_hour`.
    pub(crate) fn add_hour(&mut self, uptime: Uptime, presence: Presence, calendar: &Calendar, next_hour: u64) {
        let (gap_hours, gap_days) = calendar.gap_before(next_hour);
        if let Some(gap_days) = gap_days {
            let today = uptime.plus(sum(&self.hours, &calendar.hours, calendar.hours_today()));
            self.days.push(Period::of(today, calendar.weight_today()), 1, MONTH_DAYS, drop);
            self.days.push(Period::Unknown, gap_days, MONTH_DAYS, drop);
        }

        self.hours.push(Period::of(uptime, calendar.weight), 1, DAY_HOURS, drop);
        self.hours.push(Period::Unknown, gap_hours, DAY_HOURS, drop);

        self.rate.add_hour(presence);
        for (presence, count) in [(presence, 1), (Presence::Unknown, gap_hours)] {
            self.presence.push(presence, count, KEPT_HOURS, |oldest| self.oldest_rate.add_hour(oldest));
        }
    }

    /// Turns numbers of rounds into weights, given the length of a round in each hour and day of the calendar.
    pub(crate) fn weigh(&mut self, in_hours: &[u32], in_days: &[u32]) {
        self.hours = weighed(&self.hours, in_hours);
        self.days = weighed(&self.days, in_days);
    }

    /// The uptime in the last complete hour, in the last 24, and in all since the start of the day 30 days ago.
    pub(crate) fn uptimes(&self, calendar: &Calendar) -> [Uptime; 3] {
        let hours = |count| sum(&self.hours, &calendar.hours, count);
        let days = sum(&self.days, &calendar.days, MONTH_DAYS as usize);
        [hours(1), hours(DAY_HOURS as usize), days.plus(hours(calendar.hours_today()))]
    }

    /// The last known presence in each stored hour, newest first.
    pub fn hourly_presence(&self) -> impl Iterator<Item = Presence> {
        self.presence.newest_first().flat_map(|(presence, hours)| core::iter::repeat_n(presence, hours))
    }

    /// Number of hours in the last week at whose end the member was down, after it had been up.
    pub fn failures_in_week(&self) -> u32 {
        let mut failures = 0;
        let mut age_hours = 0;
        let mut is_down_next = false;
        for (presence, hours) in self.presence.newest_first() {
            age_hours += hours;
            match presence {
                Presence::Up => failures += u32::from(core::mem::take(&mut is_down_next)),
                Presence::Down if age_hours > WEEK_HOURS as usize => return failures,
                Presence::Down => is_down_next = true,
                Presence::Unknown => {}
            }
        }
        failures + u32::from(is_down_next && self.oldest_rate.is_up)
    }
}
