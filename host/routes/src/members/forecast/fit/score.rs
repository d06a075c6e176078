//! Compares forecasts with what happened.

use std::cmp::Reverse;

use api::members::{HorizonScore, ScoredConstants};
use kernel::model::members::Prior;
use kernel::model::members::reliability::forecast::{HORIZON_HOURS, MILLION};

use super::Case;

/// The log loss of a chance in millionths. It is finite, because no forecast counts as certain.
pub(super) fn log_loss(chance: u32, went_down: bool) -> f64 {
    let of_outcome = if went_down { chance } else { MILLION.saturating_sub(chance) };
    -(f64::from(of_outcome.max(1)) / f64::from(MILLION)).ln()
}

/// A share in percent, with four decimals; `None` unless `all` is positive.
fn percent(part: f64, all: f64) -> Option<f64> {
    (all > 0.0).then(|| (part / all * 1e6).round() / 1e4)
}

/// A forecast for one member and one horizon, with its outcome.
#[derive(Clone, Copy)]
struct Forecast {
    /// The chance of going down.
    millionths: u32,
    went_down: bool,
}

/// The sums over all forecasts for one horizon.
#[derive(Clone, Copy, Default)]
struct Sums {
    forecasts: f64,
    failures: f64,
    chances: f64,
    squared_errors: f64,
    log_loss: f64,
    /// Number of forecasts that were among the highest 1 % of their hour.
    top: f64,
    /// Number of those forecasts whose member went down.
    top_failures: f64,
}

impl Sums {
    /// Adds the chances and outcomes of one hour.
    fn add_hour(&mut self, mut forecasts: Vec<Forecast>) {
        for &Forecast { millionths, went_down } in &forecasts {
            let chance = f64::from(millionths) / f64::from(MILLION);
            let outcome = f64::from(went_down);
            self.forecasts += 1.0;
            self.failures += outcome;
            self.chances += chance;
            self.squared_errors += (chance - outcome).powi(2);
            self.log_loss += log_loss(millionths, went_down);
        }

        let top = forecasts.len().div_ceil(100);
        if let Some(last) = top.checked_sub(1) {
            forecasts.select_nth_unstable_by_key(last, |forecast| Reverse(forecast.millionths));
            self.top += top as f64;
            self.top_failures += forecasts.iter().take(top).filter(|forecast| forecast.went_down).count() as f64;
        }
    }

    fn score(self, hours: u32) -> HorizonScore {
        // Skill is measured against a constant forecast of the observed share. These are its squared errors.
        let errors_of_constant = self.failures * (1.0 - self.failures / self.forecasts.max(1.0));

        HorizonScore {
            hours,
            forecasts: self.forecasts as u64,
            forecast_percent: percent(self.chances, self.forecasts),
            observed_percent: percent(self.failures, self.forecasts),
            skill_percent: percent(errors_of_constant - self.squared_errors, errors_of_constant),
            top_right_percent: percent(self.top_failures, self.top),
            top_caught_percent: percent(self.top_failures, self.failures),
        }
    }
}

/// Scores a pair of constants, hour by hour.
pub(super) struct Scorer {
    prior: Prior,
    horizons: [Sums; 3],
}

impl Scorer {
    pub(super) fn new(prior: Prior) -> Self {
        Self { prior, horizons: Default::default() }
    }

    pub(super) fn add_hour(&mut self, cases: &[Case]) {
        let mut columns: [Vec<Forecast>; 3] = Default::default();
        for case in cases {
            let forecasts = case.rate.chances(self.prior).into_iter().zip(case.went_down);
            for (column, (millionths, went_down)) in columns.iter_mut().zip(forecasts) {
                if let Some(went_down) = went_down {
                    column.push(Forecast { millionths, went_down });
                }
            }
        }

        for (sums, column) in self.horizons.iter_mut().zip(columns) {
            sums.add_hour(column);
        }
    }

    /// The scores; `None` without any forecast.
    pub(super) fn finish(self) -> Option<ScoredConstants> {
        let forecasts: f64 = self.horizons.iter().map(|sums| sums.forecasts).sum();
        (forecasts > 0.0).then(|| ScoredConstants {
            prior_failures_milli: self.prior.failures_milli,
            prior_hours_milli: self.prior.hours_milli,
            log_loss: self.horizons.iter().map(|sums| sums.log_loss).sum::<f64>() / forecasts,
            horizons: self.horizons.into_iter().zip(HORIZON_HOURS).map(|(sums, hours)| sums.score(hours)).collect(),
        })
    }
}
