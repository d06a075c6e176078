//! Finds the constants with the lowest log loss over all horizons.

use std::collections::BTreeMap;

use kernel::Settings;
use kernel::model::members::{FailureRate, Prior};

use super::Case;
use super::score::log_loss;

/// The factors by which the search changes a constant, from coarse to fine.
const STEPS: [f64; 6] = [4.0, 2.0, 1.4, 1.2, 1.08, 1.03];

/// Cases with nearly the same rate, counted together. The search then reads thousands of cells, not millions of cases.
#[derive(Default)]
pub(super) struct Histogram {
    /// The outcomes of the cases with each rate, for each horizon.
    cells: BTreeMap<CoarseRate, [Outcomes; 3]>,
}

/// A [`FailureRate`] whose values are rounded by [`coarse`].
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct CoarseRate {
    failures: u32,
    hours: u32,
}

/// The numbers of cases by their outcome.
#[derive(Default)]
struct Outcomes {
    stayed_up: u32,
    went_down: u32,
}

/// Constants that the search has tried, with their log loss.
struct Candidate {
    prior: Prior,
    loss: f64,
}

/// Rounds to five significant bits, which changes a value by about 3 % at most.
fn coarse(value: u32) -> u32 {
    let unit = 1 << value.checked_ilog2().unwrap_or(0).saturating_sub(4);
    value.saturating_add(unit / 2) / unit * unit
}

impl Histogram {
    pub(super) fn add(&mut self, cases: &[Case]) {
        for case in cases {
            let rate = CoarseRate { failures: coarse(case.rate.failures), hours: coarse(case.rate.hours) };
            let cell = self.cells.entry(rate).or_default();
            for (outcomes, went_down) in cell.iter_mut().zip(case.went_down) {
                outcomes.stayed_up += u32::from(went_down == Some(false));
                outcomes.went_down += u32::from(went_down == Some(true));
            }
        }
    }

    /// Number of cases that went down within an hour.
    pub(super) fn failures(&self) -> u64 {
        self.cells.values().map(|[next_hour, ..]| u64::from(next_hour.went_down)).sum()
    }

    fn evaluate(&self, prior: Prior) -> Candidate {
        let mut loss = 0.0;
        for (&CoarseRate { failures, hours }, cell) in &self.cells {
            let chances = FailureRate { failures, hours, is_up: true }.chances(prior);
            for (chance, outcomes) in chances.into_iter().zip(cell) {
                let loss_of_up = f64::from(outcomes.stayed_up) * log_loss(chance, false);
                let loss_of_down = f64::from(outcomes.went_down) * log_loss(chance, true);
                loss += loss_of_up + loss_of_down;
            }
        }
        Candidate { prior, loss }
    }

    /// A pattern search: moves to the best neighbour until none is better, then takes smaller steps. It begins with the
    /// defaults, so that the result does not depend on the cluster's settings.
    pub(super) fn best_prior(&self) -> Prior {
        let mut best = self.evaluate(Prior::of(&Settings::default()));
        for step in STEPS {
            while let Some(better) = self.better_neighbour(&best, step) {
                best = better;
            }
        }
        best.prior
    }

    /// The neighbour with the lowest loss, if that is lower than the loss of `current`.
    fn better_neighbour(&self, current: &Candidate, step: f64) -> Option<Candidate> {
        let candidates = neighbours(current.prior, step).map(|prior| self.evaluate(prior));
        let best = candidates.min_by(|a, b| a.loss.total_cmp(&b.loss))?;
        (best.loss < current.loss).then_some(best)
    }
}

/// Multiplies or divides the constants by `step`: each alone, and both together. Changing both keeps the assumed rate,
/// and changes only its weight.
fn neighbours(prior: Prior, step: f64) -> impl Iterator<Item = Prior> {
    let powers = [(1, 0), (-1, 0), (0, 1), (0, -1), (1, 1), (-1, -1)];
    powers.into_iter().map(move |(failures_power, hours_power)| Prior {
        failures_milli: scale(prior.failures_milli, step.powi(failures_power)),
        hours_milli: scale(prior.hours_milli, step.powi(hours_power)),
    })
}

/// Multiplies a constant, and keeps it within its bounds.
fn scale(milli: u64, factor: f64) -> u64 {
    let scaled = (milli as f64 * factor).round() as u64;
    scaled.clamp(1, Prior::MAX_MILLI)
}
