//! Learns the two constants of the forecast from the stored hours, and measures how right the forecasts were.
//!
//! The constants are the [`Prior`]: the failures and the hours that are assumed for a member before it is observed.
//! `search` finds the best pair, and `score` compares a pair's forecasts with what happened.
//!
//! The constants are fitted to the older hours and scored on the newest third, so that the scores do not flatter them.
//! The result is only advice to an operator. This code can therefore use floats, which the kernel cannot.
//!
//! An hour is named by its age, which runs against time: the newest hour has the age 0, and the hour after `age` is
//! `age - 1`.

mod score;
mod search;

use std::ops::Range;
use std::sync::Arc;

use api::members::ForecastFit;
use kernel::State;
use kernel::base::format::pluralize;
use kernel::model::members::reliability::forecast::HORIZON_HOURS;
use kernel::model::members::reliability::past::KEPT_HOURS;
use kernel::model::members::{FailureRate, Past, PastBlock, Prior};
use kernel::model::rounds::Presence;

use score::Scorer;
use search::Histogram;

/// The longest horizon. The outcome of a forecast is known only this many hours later.
const OUTCOME_HOURS: usize = 24;
/// Minimum number of hours with forecasts: two days to fit, one to score, and the outcomes of both parts.
const MIN_HOURS: usize = 72 + 2 * OUTCOME_HOURS;
/// Minimum number of failures in the hours to fit. With fewer, chance would decide the constants.
const MIN_FAILURES: u64 = 20;
/// Maximum number of members that are read, to limit time and memory. A larger cluster is sampled evenly.
const MAX_MEMBERS: usize = 20_000;
/// The share by which learned constants must lower the log loss to be recommended.
const MIN_GAIN: f64 = 0.01;

/// The data that is missing to learn the constants.
#[derive(Debug, thiserror::Error)]
pub enum FitError {
    #[error("learning needs 12 days of observed nodes; try again in {}", pluralize(.missing_hours, "hour", "hours"))]
    TooFewHours { missing_hours: usize },
    #[error(
        "the {fitted_hours} hours to learn from have {}; learning needs {MIN_FAILURES}",
        pluralize(.failures, "failure", "failures")
    )]
    TooFewFailures { fitted_hours: usize, failures: u64 },
    #[error("no node was observed in the {scored_hours} hours on which the constants are scored")]
    NothingToScore { scored_hours: usize },
}

/// The stored hours of all members. Taking them from the state copies nothing, so commands do not wait for the fit.
#[derive(Clone, Debug)]
pub struct StoredHours {
    blocks: Vec<Arc<PastBlock>>,
    /// Number of complete hours at whose end forecasts were made.
    forecast_hours: usize,
    hours_until_forecasts: usize,
    prior: Prior,
}

/// The hours of one member.
struct Timeline {
    /// The rate before the oldest hour.
    rate: FailureRate,
    /// Its presence by age: the newest hour has the age 0.
    hours: Vec<Presence>,
}

/// A member that was up at the end of an hour.
#[derive(Clone, Copy, Debug)]
struct Case {
    rate: FailureRate,
    /// For each horizon, whether the member went down; `None` if its presence is unknown in all those hours.
    went_down: [Option<bool>; 3],
}

impl StoredHours {
    /// Takes the hours from the state.
    pub fn of(state: &State) -> Self {
        let calendar = state.members.calendar.as_ref();
        let hours = calendar.and_then(|calendar| calendar.hour.checked_sub(calendar.first_forecast_hour?));
        Self {
            blocks: state.members.pasts.values().cloned().collect(),
            forecast_hours: hours.unwrap_or(0).min(KEPT_HOURS) as usize,
            hours_until_forecasts: state.hours_until_forecasts() as usize,
            prior: Prior::of(&state.settings.active),
        }
    }

    /// Fits and scores the constants. Takes seconds for a large cluster.
    pub fn fit(&self) -> Result<ForecastFit, FitError> {
        if self.forecast_hours < MIN_HOURS {
            let missing_hours = MIN_HOURS - self.forecast_hours + self.hours_until_forecasts;
            return Err(FitError::TooFewHours { missing_hours });
        }
        let members: usize = self.blocks.iter().map(|block| block.len()).sum();
        let sample = self.blocks.iter().flat_map(|block| block.iter()).step_by(members.div_ceil(MAX_MEMBERS).max(1));
        fit(sample.map(|(_, past)| Timeline::of(past)).collect(), self.forecast_hours, self.prior)
    }
}

impl Timeline {
    fn of(past: &Past) -> Self {
        Self { rate: past.oldest_rate, hours: past.hourly_presence().collect() }
    }

    /// The case at the end of the hour `age`; `None` if the member was not up then, or no outcome is known. The rate
    /// must include the hours up to that one, and no later hour.
    fn case(&self, age: usize) -> Option<Case> {
        let (Presence::Up, later) = self.hours.get(..=age)?.split_last()? else { return None };

        // The newest hour comes first, so the hours that follow this one are read backwards.
        let outcomes = later.iter().rev().take(OUTCOME_HOURS);
        let first_down = outcomes.clone().position(|presence| *presence == Presence::Down);
        let first_known = outcomes.clone().position(|presence| *presence != Presence::Unknown)?;

        let went_down = HORIZON_HOURS.map(|hours| {
            let horizon = hours as usize;
            (first_known < horizon).then(|| first_down.is_some_and(|at| at < horizon))
        });
        Some(Case { rate: self.rate, went_down })
    }
}

/// Adds the hours of these ages to the rates, oldest first, so from the highest age down. Passes the cases of each
/// hour whose age is below `cases_below` to `take`. The timelines keep their rates, so another call can continue.
fn replay(timelines: &mut [Timeline], ages: Range<usize>, cases_below: usize, mut take: impl FnMut(&[Case])) {
    let mut cases = Vec::new();
    for age in ages.rev() {
        for timeline in &mut *timelines {
            timeline.rate.add_hour(timeline.hours.get(age).copied().unwrap_or(Presence::Unknown));
        }
        if age < cases_below {
            cases.clear();
            cases.extend(timelines.iter().filter_map(|timeline| timeline.case(age)));
            take(&cases);
        }
    }
}

fn fit(mut timelines: Vec<Timeline>, forecast_hours: usize, current: Prior) -> Result<ForecastFit, FitError> {
    // The bounds are ages in hours. From new to old, the hours are: outcomes only, scored, outcomes only, fitted.
    let scored_hours = (forecast_hours - 2 * OUTCOME_HOURS) / 3;
    let scored_below = OUTCOME_HOURS + scored_hours;
    // The outcomes of the fitted hours must not reach into the scored ones.
    let fitted_from = scored_below + OUTCOME_HOURS;
    let fitted_hours = forecast_hours - fitted_from;

    let mut histogram = Histogram::default();
    replay(&mut timelines, fitted_from..KEPT_HOURS as usize, forecast_hours, |cases| histogram.add(cases));
    if histogram.failures() < MIN_FAILURES {
        return Err(FitError::TooFewFailures { fitted_hours, failures: histogram.failures() });
    }

    let mut current_scorer = Scorer::new(current);
    let mut learned_scorer = Scorer::new(histogram.best_prior());
    // This replay continues the first one: the rates already include all hours of the age `fitted_from` and older.
    replay(&mut timelines, OUTCOME_HOURS..fitted_from, scored_below, |cases| {
        current_scorer.add_hour(cases);
        learned_scorer.add_hour(cases);
    });
    let (Some(current), Some(learned)) = (current_scorer.finish(), learned_scorer.finish()) else {
        return Err(FitError::NothingToScore { scored_hours });
    };

    let recommended = learned.log_loss < current.log_loss * (1.0 - MIN_GAIN);
    Ok(ForecastFit { members: timelines.len(), fitted_hours, scored_hours, current, learned, recommended })
}

#[cfg(test)]
mod tests;
