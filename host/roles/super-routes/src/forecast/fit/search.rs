//! Finds the constants with the lowest log loss over all horizons.

use std::collections::BTreeMap;

use kernel::Settings;
use kernel::members::reliability::{FailureRate, Prior};

use super::Case;
use super::score::log_loss;

/// The factors by which the search changes a constant, from coarse to fine.
const STEPS: [f64; 6] = [4.0, 2.0, 1.4, 1.2, 1.08, 1.03];

/// Cases with nearly the same rate, counted together. The search then reads thousands of cells, not millions of cases.
#[derive(Default)]
pub(super) struct Histogram {
    /// By failures and hours: for each horizon, the number of cases that stayed up and that went down.
    cells: BTreeMap<(u32, u32), [(u32, u32); 3]>,
}

/// Rounds to five significant bits, which changes a value by about 3 % at most.
fn coarse(value: u32) -> u32 {
    let unit = 1 << value.checked_ilog2().unwrap_or(0).saturating_sub(4);
    value.saturating_add(unit / 2) / unit * unit
}

impl Histogram {
    pub(super) fn add(&mut self, cases: &[Case]) {
        for case in cases {
            let cell = self.cells.entry((coarse(case.rate.failures), coarse(case.rate.hours))).or_default();
            for ((up, down), went_down) in cell.iter_mut().zip(case.went_down) {
                *up += u32::from(went_down == Some(false));
                *down += u32::from(went_down == Some(true));
            }
        }
    }

    /// Number of cases that went down within an hour.
    pub(super) fn failures(&self) -> u64 {
        self.cells.values().map(|[(_, down), ..]| u64::from(*down)).sum()
    }

    fn loss(&self, prior: Prior) -> f64 {
        let mut loss = 0.0;
        for (&(failures, hours), cell) in &self.cells {
            for (chance, (up, down)) in (FailureRate { failures, hours, is_up: true }).chances(prior).iter().zip(cell) {
                loss += f64::from(*up) * log_loss(*chance, false) + f64::from(*down) * log_loss(*chance, true);
            }
        }
        loss
    }

    /// A pattern search: moves to the best neighbour until none is better, then takes smaller steps. It begins with the
    /// defaults, so that the result does not depend on the cluster's settings.
    pub(super) fn best_prior(&self) -> Prior {
        let start = Prior::of(&Settings::default());
        let mut best = (start, self.loss(start));
        for step in STEPS {
            while let Some(better) = neighbours(best.0, step)
                .map(|prior| (prior, self.loss(prior)))
                .min_by(|a, b| a.1.total_cmp(&b.1))
                .filter(|(_, loss)| *loss < best.1)
            {
                best = better;
            }
        }

        best.0
    }
}

/// Each constant changed alone, and both together, which keeps the assumed rate and changes its weight.
fn neighbours(prior: Prior, step: f64) -> impl Iterator<Item = Prior> {
    let scale = move |milli: u64, power| ((milli as f64 * step.powi(power)).round() as u64).clamp(1, Prior::MAX_MILLI);
    [(1, 0), (-1, 0), (0, 1), (0, -1), (1, 1), (-1, -1)].into_iter().map(move |(failures, hours)| Prior {
        failures_milli: scale(prior.failures_milli, failures),
        hours_milli: scale(prior.hours_milli, hours),
    })
}
