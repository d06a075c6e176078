//! The learned constants of the forecast, and their scores, as JSON.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The learned constants beside the current ones.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ForecastFit {
    /// Number of nodes whose past was read.
    pub members: usize,
    /// Number of hours to which the constants were fitted.
    pub fitted_hours: usize,
    /// Number of later hours on which both pairs of constants were scored.
    pub scored_hours: usize,
    /// The constants in the cluster's settings.
    pub current: ScoredConstants,
    /// The constants that fit best.
    pub learned: ScoredConstants,
    /// Whether the learned constants lower the log loss by at least 1 %.
    pub recommended: bool,
}

/// A pair of constants, and how right its forecasts were.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ScoredConstants {
    /// The value for `forecast.prior_failures_milli`.
    pub prior_failures_milli: u64,
    /// The value for `forecast.prior_hours_milli`.
    pub prior_hours_milli: u64,
    /// Mean log loss of the forecasts of all horizons; lower is better.
    pub log_loss: f64,
    /// The scores for 1, 6 and 24 hours.
    pub horizons: Vec<HorizonScore>,
}

/// How right the forecasts for one horizon were. A share is null if nothing happened that it could be a share of.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct HorizonScore {
    /// 1, 6 or 24.
    pub hours: u32,
    /// Number of forecasts: one for each node and hour in which it was up.
    pub forecasts: u64,
    /// The mean forecast.
    pub forecast_percent: Option<f64>,
    /// Share of the forecasts after which the node went down.
    pub observed_percent: Option<f64>,
    /// Brier skill: 100 is perfect, and 0 is as good as forecasting `observed_percent` for every node.
    pub skill_percent: Option<f64>,
    /// Of each hour's 1 % of nodes with the highest forecast, the share that went down.
    pub top_right_percent: Option<f64>,
    /// The share of all failures that these nodes had.
    pub top_caught_percent: Option<f64>,
}
