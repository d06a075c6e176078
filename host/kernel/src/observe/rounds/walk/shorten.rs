//! Ends a running walk sooner when the interval becomes shorter.

use super::{PingState, Timing, Walk};
use crate::State;

/// Maximum time for an answer in a shortened walk, µs, unless the new timeout is longer.
pub const SHORTENED_TIMEOUT_US: u64 = 2_000_000;

impl Timing {
    /// The durations that apply to open rounds: from the active settings, or from the scheduled ones if their
    /// interval is shorter.
    pub fn shortest(state: &State) -> Self {
        Self::of(state.shortest_settings())
    }

    /// Maximum duration of a round from now on, µs, even if it was opened with a longer interval.
    pub fn longest_us(&self) -> u64 {
        let answer_us = self.timeout_us.max(SHORTENED_TIMEOUT_US);
        self.interval_us.saturating_add(answer_us).saturating_add(self.timeout_us)
    }
}

impl Walk {
    /// Reschedules the remaining pings within the duration of a round with the timing `to`, in the same order. Members
    /// keep their time to answer, but get at most [`SHORTENED_TIMEOUT_US`] or the timeout of `to`, whichever is longer.
    /// Returns `false` without a change if the walk ends early enough anyway.
    pub fn shorten(&mut self, now_us: u64, to: &Timing) -> bool {
        let spent_us = now_us.saturating_sub(self.start_us);
        let left_us = self.timing.span_us().saturating_sub(spent_us);
        let span_us = to.span_us();
        if left_us <= span_us || self.is_over() {
            return false;
        }

        for ping in self.schedule.get_mut(self.next..).unwrap_or_default() {
            let waits_us = u128::from(ping.at_us.saturating_sub(spent_us)) * u128::from(span_us);
            let waits_us = waits_us.checked_div(left_us.into()).and_then(|us| u64::try_from(us).ok());
            ping.at_us = ping.at_us.min(spent_us.saturating_add(waits_us.unwrap_or_default()));
        }

        let timeout_us = self.timing.timeout_us.min(to.timeout_us.max(SHORTENED_TIMEOUT_US));
        if timeout_us < self.timing.timeout_us {
            // Members that were already pinged may use the old, longer time to answer, so their pings cannot count.
            let sent = self.schedule.get_mut(..self.next).unwrap_or_default();
            sent.iter_mut().filter(|ping| ping.state == PingState::Live).for_each(|ping| ping.state = PingState::Void);
        }

        self.timing.timeout_us = timeout_us;
        self.timing.interval_us = spent_us.saturating_add(span_us).saturating_add(timeout_us);
        self.due_us = self.due_us.min(self.next_us(now_us));
        true
    }
}

#[cfg(test)]
mod tests;
