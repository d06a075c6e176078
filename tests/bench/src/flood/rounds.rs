//! Watches the ping loop and the rounds of the flooded super.

use std::time::Duration;

use anyhow::Result;
use test_cluster::kit::{TIMEOUT, try_until};

use crate::process::{SuperProcess, metric_value, retry};

/// Pause between two readings. It is shorter than any round, because the metric has only the lag of the last one.
const PAUSE: Duration = Duration::from_millis(200);

/// The rounds of one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct RoundFigures {
    /// The longest delay of the ping loop.
    pub(super) lag_ms: u64,
    pub(super) settled: usize,
    pub(super) suspect: usize,
}

/// Assigns each round to exactly one run, so no suspect round is lost between two floods.
pub(super) struct RoundWatch<'a> {
    node: &'a SuperProcess,
    /// The last round of the previous run.
    last_round: u64,
}

impl<'a> RoundWatch<'a> {
    pub(super) fn new(node: &'a SuperProcess) -> Result<Self> {
        Ok(Self { node, last_round: retry("the last round", || node.settled())? })
    }

    /// Watches until the run is over, and then until the round in progress is settled.
    pub(super) fn until(&mut self, is_over: impl Fn() -> bool) -> Result<RoundFigures> {
        let node = self.node;
        let (rounds_before, _) = read_rounds_and_lag(node)?;
        let mut lag_ms = 0_u64;
        let mut observe = || {
            let (rounds, last_lag_ms) = read_rounds_and_lag(node)?;
            // Until the next settlement, the metric still shows a round of the previous run.
            if rounds > rounds_before {
                lag_ms = lag_ms.max(last_lag_ms);
            }
            anyhow::Ok(rounds)
        };

        while !is_over() {
            observe()?;
            std::thread::sleep(PAUSE);
        }
        let rounds_at_end = observe()?;
        try_until(TIMEOUT, "the next settlement", || Ok(observe()? > rounds_at_end))?;

        let last_round = retry("the last round", || node.settled())?;
        let rounds = retry("the rounds", || node.rounds(self.last_round, last_round))?;
        self.last_round = last_round;
        Ok(RoundFigures { lag_ms, settled: rounds.len(), suspect: rounds.iter().filter(|round| round.suspect).count() })
    }
}

/// The number of settled rounds, and the longest delay of the ping loop in the last round in ms.
fn read_rounds_and_lag(node: &SuperProcess) -> Result<(u64, u64)> {
    let metrics = retry("the metrics", || node.get("/metrics"))?.text;
    let lag_seconds: f64 = metric_value(&metrics, "pingward_loop_lag_seconds")?;
    Ok((metric_value(&metrics, "pingward_rounds_total")?, (lag_seconds * 1_000.0).round() as u64))
}
