//! Gives a length to the rounds that were only counted, once the cluster has [`Feature::SafeDefaults`](crate::Feature::SafeDefaults).

use std::sync::Arc;

use crate::State;
use crate::model::members::Calendar;
use crate::model::members::reliability::{DAY_HOURS, HOUR_MS, Tally};

/// The length of each of the `rounds` in a period, for rounds whose length was not stored. It is the interval at the
/// upgrade. But rounds may have been shorter before, and must not outweigh their period.
pub fn assumed_length_ms(rounds: u64, period_ms: u64, interval_ms: u64) -> u32 {
    let length_ms = interval_ms.min(period_ms / rounds.max(1)).max(1);
    u32::try_from(length_ms).unwrap_or(u32::MAX)
}

/// Turns the number of rounds in each period into their weight. Returns the length of a round in each.
fn weigh_periods(periods: &mut [u32], period_ms: u64, interval_ms: u64) -> Vec<u32> {
    let mut lengths_ms = Vec::new();
    for period in periods {
        let length_ms = assumed_length_ms((*period).into(), period_ms, interval_ms);
        *period = period.saturating_mul(length_ms);
        lengths_ms.push(length_ms);
    }
    lengths_ms
}

impl State {
    pub(super) fn weigh_earlier_rounds(&mut self, calendar: &mut Calendar) {
        let interval_ms = self.settings.active.interval_ms;

        let length_ms = assumed_length_ms(calendar.weight.into(), HOUR_MS, interval_ms);
        calendar.weight = calendar.weight.saturating_mul(length_ms);
        for member in self.members.values_mut() {
            let Some(tally) = &mut member.hot.tally else { continue };
            let [since, up, down] = [tally.since, tally.up, tally.down].map(|rounds| rounds.saturating_mul(length_ms));
            *tally = Tally { since, up, down, ..*tally };
        }

        let in_hours = weigh_periods(&mut calendar.hours, HOUR_MS, interval_ms);
        let in_days = weigh_periods(&mut calendar.days, DAY_HOURS * HOUR_MS, interval_ms);
        self.members.pasts_mut().update(
            |_| true,
            |rows| Arc::make_mut(rows).iter_mut().for_each(|(_, past)| past.weigh(&in_hours, &in_days)),
        );
    }
}
