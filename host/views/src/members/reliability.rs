//! Uptimes and forecasts.

use api::members::{
    ForecastColumns, HorizonView, MedianUptime, NetworkForecast, Percent, ReliabilityColumns, ReliabilityView,
    UptimeShare, UptimeView,
};
use kernel::State;
use kernel::model::members::reliability::forecast::{HORIZON_HOURS, MILLION};
use kernel::model::members::{Member, Past};

/// The names of the periods, in the order of the kernel's arrays.
const PERIODS: [&str; 3] = ["hour", "day", "month"];

fn forecast_columns(member: &Member, state: &State) -> ForecastColumns {
    let chances = state.forecast(member).ok();
    ForecastColumns {
        failures_7d: state.past(member).map(Past::failures_in_week),
        down_1h_percent: chances.map(|chances| Percent(chances.hour)),
        down_6h_percent: chances.map(|chances| Percent(chances.six_hours)),
        down_24h_percent: chances.map(|chances| Percent(chances.day)),
    }
}

/// Reads a member's figures. A retired member has none, because each round would lower its uptime.
pub fn reliability_columns(member: &Member, state: &State) -> ReliabilityColumns {
    if member.retirement().is_some() {
        return ReliabilityColumns::default();
    }

    let [uptime_hour_percent, uptime_day_percent, uptime_month_percent] =
        state.uptimes(member).map(|uptime| uptime.millionths().map(Percent));
    ReliabilityColumns {
        uptime_hour_percent,
        uptime_day_percent,
        uptime_month_percent,
        forecast: forecast_columns(member, state),
    }
}

/// Reads a member's figures as of the last settled round. The medians take one pass over the queue.
pub fn reliability_view(member: &Member, with_bans: Option<UptimeShare>, state: &State) -> ReliabilityView {
    let starts_ms = state.uptime_starts_ms().filter(|_| member.retirement().is_none());
    let periods = PERIODS.into_iter().zip(starts_ms.into_iter().flatten());
    let figures = state.uptimes(member).into_iter().zip(state.median_uptimes());
    let uptime = periods.zip(figures).map(|((period, start_ms), (uptime, median))| UptimeView {
        period: period.into(),
        length_ms: state.rounds.settled_ms.saturating_sub(start_ms),
        rounds_up: state.rounds_of_weight(uptime.up),
        rounds_down: state.rounds_of_weight(uptime.down),
        percent: uptime.millionths().map(Percent),
        median_percent: median.map(Percent),
    });

    ReliabilityView {
        uptime: uptime.collect(),
        with_bans,
        forecast: forecast_columns(member, state),
        no_forecast: state.forecast(member).err().map(Into::into),
    }
}

/// Sums up the nodes of the queue.
pub fn network_forecast(state: &State) -> NetworkForecast {
    let mut forecasts = 0;
    let mut sums = [(0_u64, 0); 3];
    for chances in state.queued().filter_map(|(_, member)| state.forecast(member).ok()) {
        forecasts += 1;
        for ((sum, at_risk), chance) in sums.iter_mut().zip(chances.by_horizon()) {
            *sum += u64::from(chance);
            *at_risk += u32::from(chance >= MILLION / 2);
        }
    }

    let horizons = HORIZON_HOURS.into_iter().zip(sums).map(|(hours, (sum, at_risk))| HorizonView {
        hours,
        expected_failures: sum as f64 / f64::from(MILLION),
        at_risk,
    });

    let medians = PERIODS.into_iter().zip(state.median_uptimes());
    let uptime =
        medians.map(|(period, median)| MedianUptime { period: period.into(), median_percent: median.map(Percent) });

    let hours_until_forecasts = state.hours_until_forecasts();
    let horizons = if hours_until_forecasts == 0 { horizons.collect() } else { Vec::new() };
    NetworkForecast { hours_until_forecasts, forecasts, horizons, uptime: uptime.collect() }
}
