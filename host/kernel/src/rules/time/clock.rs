//! The cluster's time as one super knows it, and the leader's comparison with the clocks of all supers.
//!
//! Every super calls [`Clock::observe`] after it has applied commands, and [`Clock::stamp`] for the time. The leader
//! also calls [`Clock::compare`], at the start of its term and then about once a second.
//!
//! Invariant: one clock of a group moves the time by at most [`CLOCK_AGREES_MS`], whether its super leads or not.

use crate::base::limits::{CLOCK_AGREES_MS, CLOCK_OFF_MS, CLOCK_STEADY_MS};
use crate::model::time::{AdjustTime, ClockOffsets, offset_ms};
use crate::{Feature, LogIndex, RoundId, State};

/// A super that has not compared the clocks for this long is no longer the leader, µs.
const COMPARISON_VALID_US: u64 = 10_000_000;
/// A super has caught up when the stamps of its commands have kept pace with its monotonic clock for this long, ms.
const CAUGHT_UP_MS: u64 = 2 * CLOCK_AGREES_MS;

/// The cluster time that a leader writes into a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// Ms since 1970.
    pub now_ms: u64,
    /// Set if this machine's clock is off by more than [`CLOCK_OFF_MS`]: the deviation, ms, positive if the clock is
    /// ahead. It is shown in the log, in an event and in `status`.
    pub off_ms: Option<i64>,
}

/// How this machine's clock relates to the cluster's time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OwnClock {
    /// It is off by more than [`CLOCK_OFF_MS`]: the deviation, ms, positive if the clock is ahead.
    Off(i64),
    Right,
    /// This super has no current cluster time to compare it with.
    #[default]
    Unknown,
}

impl OwnClock {
    /// Compares another machine's clock with the cluster's time, both in ms since 1970.
    pub fn compare(clock_ms: u64, cluster_ms: u64) -> Self {
        let off_ms = i64::try_from(clock_ms).unwrap_or(i64::MAX).saturating_sub_unsigned(cluster_ms);
        if is_off(off_ms) { Self::Off(off_ms) } else { Self::Right }
    }

    /// The deviation of a clock that is known to be off, ms.
    pub const fn off_ms(self) -> Option<i64> {
        if let Self::Off(off_ms) = self { Some(off_ms) } else { None }
    }
}

/// The part of the state that a [`Clock`] follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateTime {
    stamp_ms: u64,
    changed_at: LogIndex,
    settled: RoundId,
}

impl StateTime {
    pub fn of(state: &State) -> Self {
        Self {
            stamp_ms: state.clock.stamp_ms,
            changed_at: state.clock.time_changed_at(),
            settled: state.rounds.settled,
        }
    }
}

/// The clock of another voting super.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// What it shows now, ms since 1970.
    Clock(u64),
    /// The super did not answer.
    Missing,
}

/// The cluster time on one super. Times in µs are from the caller's monotonic clock; its zero does not matter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    /// The state at the last observation; `None` before the first.
    seen: Option<StateTime>,
    /// A known cluster time, ms since 1970, and when it was current, µs.
    base: (u64, u64),
    /// Whether a round was settled since the first observation. Until then the cluster may have been down for long.
    is_running: bool,
    /// When the clocks of a majority were last compared here, µs.
    compared_us: Option<u64>,
    /// While the majority is behind: its offset from the monotonic clock, ms, and since when that is constant, µs.
    steady: Option<(i64, u64)>,
    /// Whether the time runs at half speed, so that the majority catches up.
    is_slewing: bool,
    /// While this super catches up after a snapshot: the `base` with which the later stamps have kept pace.
    catching_up: Option<(u64, u64)>,
}

impl Clock {
    /// Notes the state, at the start and after commands were applied.
    pub fn observe(&mut self, time: StateTime, now_us: u64) {
        let is_newer = self.seen.is_none_or(|seen| {
            // The leader's own stamps are already old when they are applied.
            let is_own = self.leads(now_us) && time.stamp_ms <= self.elapsed_to(now_us).saturating_add(CLOCK_OFF_MS);
            time.changed_at != seen.changed_at || time.stamp_ms != seen.stamp_ms && !is_own
        });
        if is_newer {
            self.base = (time.stamp_ms, now_us);
            self.track_catching_up();
        }

        self.is_running |= self.seen.is_some_and(|seen| seen.settled != time.settled);
        self.seen = Some(time);
    }

    /// Notes that the last observed state came from a snapshot. Its time lags by the duration of the transfer.
    pub const fn note_snapshot(&mut self) {
        self.catching_up = Some(self.base);
    }

    /// Old commands are applied faster than they were stamped, and current ones are not.
    const fn track_catching_up(&mut self) {
        let Some((since_ms, since_us)) = self.catching_up else { return };
        let (stamp_ms, now_us) = self.base;
        let elapsed_ms = now_us.saturating_sub(since_us) / 1_000;

        if stamp_ms.saturating_sub(since_ms) > elapsed_ms.saturating_add(CLOCK_AGREES_MS) {
            self.catching_up = Some(self.base);
        } else if elapsed_ms >= CAUGHT_UP_MS {
            self.catching_up = None;
        }
    }

    /// Judges this machine's clock. The known time lags after a start and while the super catches up, so only a clock
    /// that is behind it is certain then.
    pub fn judge(&self, clock_ms: u64, now_us: u64) -> OwnClock {
        let is_current = (self.is_running || self.compared_us.is_some()) && self.catching_up.is_none();
        match self.stamp(clock_ms, now_us).off_ms {
            Some(off_ms) if is_current || off_ms < 0 => OwnClock::Off(off_ms),
            None if is_current => OwnClock::Right,
            Some(_) | None => OwnClock::Unknown,
        }
    }

    /// The stamp of a new command. `clock_ms` is this machine's clock, which is used only if it agrees with the last
    /// known time plus the elapsed time, or if the cluster does not exist yet.
    pub fn stamp(&self, clock_ms: u64, now_us: u64) -> Stamp {
        let last_ms = self.last_ms();
        let expected_ms = self.elapsed_to(now_us);
        let is_used = last_ms == 0 || clock_ms.abs_diff(expected_ms) <= CLOCK_AGREES_MS;
        let now_ms = last_ms.max(if is_used { clock_ms } else { expected_ms });

        // After a start, a clock that is ahead may only show how long the cluster was down.
        let is_known = self.is_running || self.compared_us.is_some() || clock_ms < now_ms;
        let off_ms = offset_ms(now_ms, clock_ms);
        let off_ms = if is_known && is_off(off_ms) { Some(off_ms) } else { None };
        Stamp { now_ms, off_ms }
    }

    /// Whether this super has seen a settlement since its start. If not, it must compare the clocks before it opens a
    /// round.
    pub const fn is_running(&self) -> bool {
        self.is_running
    }

    /// Compares the clocks of the voting supers with the cluster's time, and follows their majority. `clock_ms` is the
    /// leader's clock, and `others` has one reading for each other voter. Returns the command to propose, if any.
    pub fn compare(&mut self, state: &State, clock_ms: u64, others: &[Reading], now_us: u64) -> Option<AdjustTime> {
        self.observe(StateTime::of(state), now_us);
        let now_ms = self.elapsed_to(now_us).max(self.last_ms());

        let read = |reading: &Reading| match reading {
            Reading::Clock(other_ms) => Some(*other_ms),
            Reading::Missing => None,
        };
        let mut clocks: Vec<u64> = others.iter().filter_map(read).chain([clock_ms]).collect();
        clocks.sort_unstable();

        let quorum = others.len().div_ceil(2) + 1;
        // A majority is at least at the first time, and a majority is at most at the second.
        let at_least_ms = *clocks.get(clocks.len().checked_sub(quorum)?)?;
        let at_most_ms = *clocks.get(quorum - 1)?;
        let majority_ms = now_ms.max(at_least_ms).min(at_most_ms);
        let offset = offset_ms(now_ms, majority_ms);
        self.compared_us = Some(now_us);
        self.catching_up = None;

        let has_corrections = state.settings.level.has(Feature::TimeCorrections);
        let unconfirmed_ms = state.clock.stamp_ms.saturating_sub(state.clock.confirmed_ms());
        let may_return = unconfirmed_ms > 0 && offset.unsigned_abs() <= unconfirmed_ms.saturating_add(CLOCK_OFF_MS);
        let is_followed = offset > 0 || !is_off(offset) || may_return;
        let jump_ms = if is_followed && is_off(offset) && has_corrections { offset } else { 0 };
        self.slew(if is_followed { None } else { Some(majority_ms) }, now_us);
        if is_followed && jump_ms == 0 {
            self.base = (majority_ms, now_us);
        }

        let new_ms = if is_followed { majority_ms } else { now_ms };
        let offsets = clocks.iter().map(|clock_ms| offset_ms(new_ms, *clock_ms));
        let mut differing_ms: Vec<i64> = offsets.filter(|off_ms| is_off(*off_ms)).collect();
        if clocks.len() - differing_ms.len() >= quorum {
            differing_ms.clear();
        }
        let clocks = ClockOffsets { majority_ms: if is_followed { None } else { Some(offset) }, differing_ms };

        let is_due = has_corrections && (jump_ms != 0 || !clocks.is_stored_in(state));
        if is_due { Some(AdjustTime { now_ms, after: state.clock.time_changed_at(), jump_ms, clocks }) } else { None }
    }

    /// Runs the time at half speed if the majority is behind, at `behind_ms`, and has not been set for a while.
    fn slew(&mut self, behind_ms: Option<u64>, now_us: u64) {
        self.steady = behind_ms.map(|behind_ms| {
            let offset = offset_ms(now_us / 1_000, behind_ms);
            self.steady.filter(|(first, _)| first.abs_diff(offset) <= CLOCK_AGREES_MS).unwrap_or((offset, now_us))
        });

        let is_slewing = self.steady.is_some_and(|(_, since)| now_us.saturating_sub(since) / 1_000 >= CLOCK_STEADY_MS);
        if is_slewing != self.is_slewing {
            self.base = (self.elapsed_to(now_us), now_us);
            self.is_slewing = is_slewing;
        }
    }

    fn leads(&self, now_us: u64) -> bool {
        self.compared_us.is_some_and(|at_us| now_us.saturating_sub(at_us) <= COMPARISON_VALID_US)
    }

    fn last_ms(&self) -> u64 {
        self.seen.map_or(0, |seen| seen.stamp_ms)
    }

    /// The last known time plus the elapsed time, ms since 1970.
    fn elapsed_to(&self, now_us: u64) -> u64 {
        let (base_ms, base_us) = self.base;
        base_ms.saturating_add(now_us.saturating_sub(base_us) / if self.is_slewing { 2_000 } else { 1_000 })
    }
}

impl ClockOffsets {
    /// Whether the state has these offsets, apart from the noise of readings.
    fn is_stored_in(&self, state: &State) -> bool {
        let are_close = |new: &[i64], old: &[i64]| {
            new.len() == old.len() && new.iter().zip(old).all(|(new, old)| new.abs_diff(*old) <= CLOCK_AGREES_MS)
        };
        are_close(self.majority_ms.as_slice(), state.clock.majority_offset_ms().as_slice())
            && are_close(&self.differing_ms, state.clock.clock_offsets_ms())
    }
}

const fn is_off(offset_ms: i64) -> bool {
    offset_ms.unsigned_abs() > CLOCK_OFF_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies a settlement that was stamped at one second and arrives at another.
    fn settle(clock: &mut Clock, stamp_s: u64, now_s: u64) {
        let time = StateTime { stamp_ms: stamp_s * 1_000, changed_at: LogIndex(0), settled: RoundId(stamp_s) };
        clock.observe(time, now_s * 1_000_000);
    }

    #[test]
    fn the_age_of_a_snapshot_is_not_blamed_on_the_clock() {
        let mut clock = Clock::default();
        settle(&mut clock, 0, 0);
        settle(&mut clock, 100, 1_000);
        clock.note_snapshot();
        assert_eq!(clock.judge(1_000_000, 1_000_000_000), OwnClock::Unknown);
        assert_eq!(clock.judge(0, 1_000_000_000), OwnClock::Off(-100_000), "no delay explains a clock that is behind");

        for (stamp_s, now_s) in [(101, 1_001), (400, 1_020), (800, 1_040), (1_050, 1_050), (1_060, 1_060)] {
            settle(&mut clock, stamp_s, now_s);
            assert_eq!(clock.judge(now_s * 1_000, now_s * 1_000_000).off_ms(), None, "{now_s}");
        }
        assert_eq!(clock.judge(1_120_000, 1_060_000_000), OwnClock::Off(60_000), "the super has caught up");
    }
}
