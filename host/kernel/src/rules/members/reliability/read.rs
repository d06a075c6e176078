//! Reads uptimes and forecasts from the state. Arrays of uptimes are for an hour, a day and a month.

use crate::State;
use crate::base::limits::BLOCK_MEMBERS;
use crate::model::members::reliability::{DAY_HOURS, HOUR_MS, MONTH_DAYS, WEEK_HOURS};
use crate::model::members::{Member, Past, Prior, Uptime};

crate::named_enum! {
    /// Why a member has no forecast.
    pub enum NoForecast {
        /// The cluster has observed less than a week. All members look new then, and forecasts would be far too high.
        FirstWeek = "first_week",
        /// The member is not up, so it cannot go down.
        NotUp = "not_up",
        /// The member has not yet been up at the end of an hour.
        New = "new",
    }
}

/// The chances that a member goes down within 1, 6 and 24 hours, in millionths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chances {
    pub hour: u32,
    pub six_hours: u32,
    pub day: u32,
}

impl Chances {
    /// The chances in the order of [`HORIZON_HOURS`](crate::model::members::reliability::forecast::HORIZON_HOURS).
    pub const fn by_horizon(self) -> [u32; 3] {
        [self.hour, self.six_hours, self.day]
    }
}

impl State {
    /// A member's past; `None` until the end of the hour in which it was first observed.
    pub fn past(&self, member: &Member) -> Option<&Past> {
        let number = member.profile.number;
        let block = self.members.pasts.get(&(number.0 / BLOCK_MEMBERS))?;
        let at = block.binary_search_by_key(&number, |(number, _)| *number).ok()?;
        block.get(at).map(|(_, past)| past)
    }

    /// The starts of the periods of [`State::uptimes`], ms since 1970; `None` before the first round is counted.
    pub fn uptime_starts_ms(&self) -> Option<[u64; 3]> {
        let calendar = self.members.calendar.as_ref()?;
        let hours = [1, DAY_HOURS, MONTH_DAYS * DAY_HOURS + calendar.hours_today() as u64];
        Some(hours.map(|hours| calendar.hour.saturating_sub(hours).saturating_mul(HOUR_MS).max(calendar.start_ms)))
    }

    /// A member's uptimes, up to the last settled round.
    pub fn uptimes(&self, member: &Member) -> [Uptime; 3] {
        let Some(calendar) = &self.members.calendar else { return Default::default() };
        let Some(tally) = member.hot.tally else { return Default::default() };
        let (current, _) = tally.total(calendar.weight);
        self.past(member).map(|past| past.uptimes(calendar)).unwrap_or_default().map(|past| past.plus(current))
    }

    /// The number of rounds of the present length that have this weight. It is rounded up, so that no miss disappears.
    pub fn rounds_of_weight(&self, weight: u32) -> u32 {
        let is_in_ms = self.members.calendar.as_ref().is_some_and(|calendar| calendar.weighed_since.is_some());
        if is_in_ms { u64::from(weight).div_ceil(self.settings.active.interval_ms.max(1)) as u32 } else { weight }
    }

    /// The median uptimes of the members in the queue, in millionths; `None` if no member has one.
    pub fn median_uptimes(&self) -> [Option<u32>; 3] {
        let mut columns: [Vec<u32>; 3] = Default::default();
        for (_, member) in self.queued() {
            for (column, uptime) in columns.iter_mut().zip(self.uptimes(member)) {
                column.extend(uptime.millionths());
            }
        }

        columns.map(|mut column| {
            let middle = [column.len().checked_sub(1)? / 2, column.len() / 2];
            let [lower, upper] = middle.map(|at| *column.select_nth_unstable(at).1);
            Some(lower.midpoint(upper))
        })
    }

    /// Number of hours that the cluster must still observe before it makes forecasts.
    pub fn hours_until_forecasts(&self) -> u32 {
        WEEK_HOURS.saturating_sub(self.members.calendar.as_ref().map_or(0, |calendar| calendar.observed_hours))
    }

    /// The chances that a member goes down soon.
    pub fn forecast(&self, member: &Member) -> Result<Chances, NoForecast> {
        if self.hours_until_forecasts() > 0 {
            return Err(NoForecast::FirstWeek);
        }
        if !member.hot.trusted_up {
            return Err(NoForecast::NotUp);
        }

        let past = self.past(member).filter(|past| past.rate.hours > 0).ok_or(NoForecast::New)?;
        let [hour, six_hours, day] = past.rate.chances(Prior::of(&self.settings.active));
        Ok(Chances { hour, six_hours, day })
    }
}
