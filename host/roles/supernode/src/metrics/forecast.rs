//! The series about uptime and forecasts. They are sums, because a series per member would be too many.

use std::sync::atomic::AtomicU64;

use api::members::NetworkForecast;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use rest::metrics::Series;

type OwnedLabel = [(&'static str, String); 1];

/// Adds the median uptimes and the sums of the forecasts, as far as they are known.
pub fn add_forecast(series: &mut Series, network: &NetworkForecast) {
    let medians = Family::<OwnedLabel, Gauge<f64, AtomicU64>>::default();
    for uptime in &network.uptime {
        if let Some(median) = uptime.median_percent {
            medians.get_or_create(&[("period", uptime.period.to_string())]).set(median.ratio());
        }
    }
    if network.uptime.iter().any(|uptime| uptime.median_percent.is_some()) {
        series.add("uptime_median_ratio", "Median uptime of the members in the queue, from 0 to 1", medians);
    }

    if network.horizons.is_empty() {
        return;
    }
    let expected = Family::<OwnedLabel, Gauge<f64, AtomicU64>>::default();
    let at_risk = Family::<OwnedLabel, Gauge>::default();
    for horizon in &network.horizons {
        let label = [("within", format!("{}h", horizon.hours))];
        expected.get_or_create(&label).set(horizon.expected_failures);
        at_risk.get_or_create(&label).set(horizon.at_risk.into());
    }

    series.add("forecast_expected_failures", "Members that are up and are expected to go down", expected);
    series.add("forecast_members_at_risk", "Members whose chance of going down is 50 % or more", at_risk);
}
