//! The alerts about time.

use kernel::State;
use kernel::rules::time::clock::OwnClock;

use super::Health;
use crate::findings::Answer;

/// What the supers know about the cluster's time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeHealth {
    /// What the last comparison of the supers' clocks showed.
    pub clocks: Clocks,
    /// The size of the latest large jump that no operator has checked, ms.
    pub jump_ms: Option<i64>,
}

/// How the supers' clocks relate to the cluster's time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Clocks {
    /// A majority agrees with it.
    #[default]
    Agree,
    /// A majority is behind it by this number of ms.
    Behind(u64),
    /// No majority agrees on a time.
    Undecided,
}

impl TimeHealth {
    pub fn of(state: &State) -> Self {
        let clocks = match state.clock.majority_offset_ms() {
            Some(offset_ms) => Clocks::Behind(offset_ms.unsigned_abs()),
            None if state.clock.clock_offsets_ms().is_empty() => Clocks::Agree,
            None => Clocks::Undecided,
        };
        Self { clocks, jump_ms: state.clock.large_jump_ms() }
    }
}

pub(super) struct WrongClock {
    pub off_ms: i64,
    pub clocks: Clocks,
    pub voters: usize,
}

pub(super) fn clock_off(health: &Health) -> Answer<WrongClock> {
    match health.clock.off_ms() {
        Some(off_ms) => Answer::Present(WrongClock { off_ms, clocks: health.time.clocks, voters: health.voters().0 }),
        None => Answer::absent_if(health.clock != OwnClock::Unknown),
    }
}

/// The size of a jump of the cluster's time, ms.
pub(super) struct TimeJump(pub i64);

pub(super) fn time_jumped(health: &Health) -> Answer<TimeJump> {
    // In a group, several clocks have confirmed the jump.
    Answer::of(health.time.jump_ms.filter(|_| health.voters().0 == 1).map(TimeJump))
}

#[cfg(test)]
mod tests {
    use api::status::Alert;

    use super::*;
    use crate::alerts::condition::tests::member;

    fn alerts(time: TimeHealth, clock: OwnClock, voters: u8) -> Vec<Alert> {
        let members = (1..=voters).map(|number| member(number, Some(true))).collect();
        Health { time, clock, members, ..Health::default() }.alerts()
    }

    #[test]
    fn the_hint_names_the_clock_that_is_wrong() {
        for (clocks, voters, start) in [
            (Clocks::Agree, 3, "this machine's clock is wrong"),
            (Clocks::Behind(7_200_000), 3, "the cluster's time is wrong, 2 h ahead"),
            (Clocks::Behind(7_200_000), 1, "if `date -u` shows the right time, the cluster's time is wrong"),
            (Clocks::Undecided, 2, "no majority"),
        ] {
            let alerts = alerts(TimeHealth { clocks, jump_ms: None }, OwnClock::Off(-7_200_000), voters);
            assert!(alerts.len() == 1 && alerts[0].hint.starts_with(start), "{alerts:?}");
        }
    }

    #[test]
    fn only_a_single_super_reports_a_jump_and_does_so_in_both_directions() {
        for (jump_ms, text) in [(7_200_000, "forward by 2 h"), (-7_200_000, "back by 2 h")] {
            let time = TimeHealth { clocks: Clocks::Agree, jump_ms: Some(jump_ms) };
            assert!(alerts(time, OwnClock::Right, 1)[0].summary.contains(text));
            assert!(alerts(time, OwnClock::Right, 3).is_empty());
        }
    }
}
