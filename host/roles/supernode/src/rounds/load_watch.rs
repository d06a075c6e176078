//! The alert about a super that is too slow for its rounds. It follows from this super's walks, because the settled rounds
//! show only when half of the supers are.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::findings::Answer;

/// Rounds in a row with lag that begin the alert, and rounds without any that end it.
const ROUNDS: u32 = 3;

/// This super's pings are too late to judge nodes.
#[derive(Clone, Copy, Debug)]
pub struct Overload {
    pub(crate) lag_ms: u64,
}

/// Clones share the measurements.
#[derive(Clone, Debug, Default)]
pub struct LoadWatch(Arc<Mutex<Load>>);

#[derive(Debug, Default)]
struct Load {
    /// `None` until enough rounds in a row have agreed.
    is_overloaded: Option<bool>,
    /// Whether the latest round had lag, and how many rounds in a row were like it.
    has_lag: bool,
    same_rounds: u32,
    /// The delay in the latest round with lag, ms.
    lag_ms: u64,
}

impl LoadWatch {
    /// `lag_ms` is `None` if this super was on time.
    pub(crate) fn note_round(&self, lag_ms: Option<u64>) {
        let mut load = self.0.lock();
        load.lag_ms = lag_ms.unwrap_or(load.lag_ms);
        load.same_rounds = if lag_ms.is_some() == load.has_lag { load.same_rounds.saturating_add(1) } else { 1 };
        load.has_lag = lag_ms.is_some();
        if load.same_rounds >= ROUNDS {
            load.is_overloaded = Some(load.has_lag);
        }
    }

    pub(crate) fn overload(&self) -> Answer<Overload> {
        let load = self.0.lock();
        match load.is_overloaded {
            Some(true) => Answer::Present(Overload { lag_ms: load.lag_ms }),
            Some(false) => Answer::Absent,
            None => Answer::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_rounds_neither_begin_nor_end_the_alert() {
        let watch = LoadWatch::default();
        let alert_after = |round: char| {
            watch.note_round((round == 'L').then_some(900));
            if watch.overload().facts().is_none() { '.' } else { 'A' }
        };
        assert_eq!("LL.LLL..L...L".chars().map(alert_after).collect::<String>(), ".....AAAAAA..");
    }
}
