//! The uptime and the failures of each member over the last month. See `protocol.md#uptime`.
//!
//! A large cluster stores only about a day of rounds, so the state has a summary of its own. Each member's [`Tally`]
//! counts the rounds of the current hour. The first settlement of the next hour moves it into the member's [`Past`],
//! which is stored only then. The [`Calendar`] counts the rounds of the cluster.
//!
//! All sums are *weights*. A round weighs its length in ms, or 1 before [`Feature::SafeDefaults`].
//!
//! Invariant: no decision depends on this data, and policies do not see it.

mod conversion;
mod forecast;
mod past;
mod read;
mod runs;

use std::sync::Arc;

pub use conversion::assumed_length_ms;
pub use forecast::{FailureRate, HORIZON_HOURS, MILLION, Prior};
use minicbor::{Decode, Encode};
pub use past::{KEPT_HOURS, Past};
pub use read::{Chances, NoForecast};

use crate::base::limits::{BLOCK_MEMBERS, CLOCK_STEADY_MS};
use crate::members::{Absence, Member, QueueState};
use crate::round::Presence;
use crate::time::Jump;
use crate::{Effects, Feature, FeatureLevel, MemberNumber, RoundId, RoundRecord, RowWrite, Standing, State};

/// An hour in ms. Hours are numbered from 1970, in the cluster's time.
pub const HOUR_MS: u64 = 3_600_000;
pub const WEEK_HOURS: u32 = 168;
const DAY_HOURS: u64 = 24;
const MONTH_DAYS: u64 = 30;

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
    const fn of(presence: Presence, weight: u32) -> Self {
        match presence {
            Presence::Up => Self { up: weight, down: 0 },
            Presence::Down => Self { up: 0, down: weight },
            Presence::Unknown => Self { up: 0, down: 0 },
        }
    }

    const fn plus(self, other: Self) -> Self {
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
    fn total(self, weight: u32) -> (Uptime, Presence) {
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
    weight: u32,
    /// Trusted rounds in each of the 24 hours before it, newest first.
    #[n(3)]
    hours: Vec<u32>,
    /// Trusted rounds on each of the 30 days before its day, newest first.
    #[n(4)]
    days: Vec<u32>,
    /// Complete hours at whose end any member was up; counted up to a week.
    #[n(5)]
    pub observed_hours: u32,
    /// The hour that completed this week, and at whose end the first forecast was made.
    #[n(6)]
    pub first_forecast_hour: Option<u64>,
    /// The first round that weighed its length. `None` while each round weighs 1.
    #[n(7)]
    weighed_since: Option<RoundId>,
}

impl Calendar {
    /// Number of complete hours of the current day.
    const fn hours_today(&self) -> usize {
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

    fn begin_hour(&mut self, hour: u64, was_observed: bool) {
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

/// How a trusted round counts for a member.
///
/// A member outside of the queue is down if it is free to connect. Otherwise a dead node would keep the uptime that it
/// had when it was banned. A retired member is not free to connect.
fn counted_presence(member: &Member, round: RoundId, grace_rounds: u64, level: FeatureLevel) -> Presence {
    let hot = &member.hot;
    match hot.queue_state {
        QueueState::Queued | QueueState::Leaving | QueueState::Outdated => hot.presence,
        QueueState::Entering | QueueState::OutOutdated => Presence::Unknown,
        QueueState::Out => {
            let is_banned = hot.standing == Standing::Banned && round <= hot.until.plus(grace_rounds);
            let is_retired = level.has(Feature::RetiredIsNotDown) && member.retirement().is_some();
            let may_be_reconnecting = hot.absence == Absence::RemovedBySupers
                && (!level.has(Feature::LimitedReconnectGrace) || round <= hot.left_at.plus(grace_rounds));
            // Only a settlement can put a listed member into the queue.
            let waits_for_supers = level.has(Feature::UptimeOnceQueued) && member.is_on_list();
            if is_banned || is_retired || may_be_reconnecting || waits_for_supers {
                Presence::Unknown
            } else {
                Presence::Down
            }
        }
    }
}

impl State {
    /// Counts a round, before its settlement changes the queue.
    pub(crate) fn count_uptime(&mut self, record: &RoundRecord, effects: &mut Effects) {
        if !self.has(Feature::Reliability) {
            return;
        }

        let hour = record.now_ms / HOUR_MS;
        let first = || Calendar { start_ms: self.meta.settled_ms, hour, ..Calendar::default() };
        let mut calendar = self.meta.calendar.take().unwrap_or_else(first);
        if self.has(Feature::SafeDefaults) && calendar.weighed_since.is_none() {
            self.weigh_earlier_rounds(&mut calendar, effects);
            calendar.weighed_since = Some(record.round);
        }

        // A jump of days would push real days out of the month. It counts only when it has lasted for a while.
        let is_new_and_far = |jump: &Jump| {
            jump.size_ms > (DAY_HOURS * HOUR_MS).cast_signed()
                && record.now_ms < jump.at_ms.saturating_add(CLOCK_STEADY_MS)
        };
        if hour > calendar.hour && !self.meta.jumps().last().is_some_and(is_new_and_far) {
            self.begin_hour(&mut calendar, hour, effects);
        }

        if !record.guard_result.is_suspect() {
            for member in self.members.values_mut() {
                let presence = counted_presence(member, record.round, self.meta.settings.grace_rounds, self.meta.level);
                let tally = member.hot.tally.unwrap_or_default();
                if tally.presence != presence {
                    let (Uptime { up, down }, last_known) = tally.total(calendar.weight);
                    member.hot.tally = Some(Tally { presence, since: calendar.weight, up, down, last_known });
                    effects.store_hot(member.profile.summary().number);
                }
            }
            calendar.weight = calendar.weight.saturating_add(record.length_ms().unwrap_or(1));
        }
        self.meta.calendar = Some(calendar);
    }

    /// Moves each member's tally into its past, and drops the past of members that were removed.
    fn begin_hour(&mut self, calendar: &mut Calendar, hour: u64, effects: &mut Effects) {
        let mut totals = Vec::with_capacity(self.members.len());
        for member in self.members.values_mut() {
            let Some(tally) = &mut member.hot.tally else { continue };
            totals.push((member.profile.summary().number, tally.total(calendar.weight)));
            let empty = Tally { presence: tally.presence, ..Tally::default() };
            if core::mem::replace(tally, empty) != empty {
                effects.store_hot(member.profile.summary().number);
            }
        }
        totals.sort_unstable_by_key(|(number, _)| *number);

        let mut old_blocks = core::mem::take(&mut self.pasts);
        for members in totals.chunk_by(|(a, _), (b, _)| a.0 / BLOCK_MEMBERS == b.0 / BLOCK_MEMBERS) {
            let block = members.first().map_or(0, |(number, _)| number.0 / BLOCK_MEMBERS);
            let mut old = old_blocks.remove(&block).map(Arc::unwrap_or_clone).into_iter().flatten().peekable();
            let rows = members.iter().map(|(number, (uptime, presence))| {
                while old.next_if(|(removed, _)| removed < number).is_some() {}
                let mut past = old.next_if(|(old, _)| old == number).map(|(_, past)| past).unwrap_or_default();
                past.add_hour(*uptime, *presence, calendar, hour);
                (*number, past)
            });

            let rows: Arc<PastBlock> = Arc::new(rows.collect());
            effects.writes.push(RowWrite::Pasts(block, Some(Arc::clone(&rows))));
            self.pasts.insert(block, rows);
        }

        effects.writes.extend(old_blocks.into_keys().map(|block| RowWrite::Pasts(block, None)));
        calendar.begin_hour(hour, totals.iter().any(|(_, (_, presence))| *presence == Presence::Up));
    }
}

#[cfg(test)]
mod tests;
