//! The series about the checks of this super. [`problems`](crate::checks::problems) has those about the cluster.

use std::collections::BTreeMap;

use kernel::model::checks::{CheckColumns, CheckOutcome, HostReason};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use rest::metrics::{Series, seconds};

use super::TwoLabels;

/// A component may have a thousand reasons, which are too many for a label. This one stands for all of them.
const COMPONENT: &str = "component";

#[derive(Debug)]
pub struct CheckMetrics {
    results: Family<TwoLabels, Counter>,
    seconds: Histogram,
    /// Open exchanges.
    pub in_flight: Gauge,
}

impl Default for CheckMetrics {
    fn default() -> Self {
        let of_host = HostReason::ALL.iter().map(|reason| (reason.outcome(), reason.name()));
        let outcomes = [CheckOutcome::Passed, CheckOutcome::Failed, CheckOutcome::Unknown];

        // Prometheus sees no increase in a series that begins at 1.
        let results = Family::<TwoLabels, Counter>::default();
        for (outcome, reason) in of_host.chain(outcomes.map(|outcome| (outcome, COMPONENT))) {
            results.get_or_create(&[("outcome", outcome.name()), ("reason", reason)]).inc_by(0);
        }

        Self { results, seconds: seconds(), in_flight: Gauge::default() }
    }
}

impl CheckMetrics {
    /// Counts the results of a partial report.
    pub fn count(&self, columns: &CheckColumns) {
        let mut counts = BTreeMap::<_, u64>::new();
        for result in columns.results() {
            let reason = HostReason::from_code(result.verdict.reason).map_or(COMPONENT, HostReason::name);
            *counts.entry((result.verdict.outcome.name(), reason)).or_default() += 1;
            if result.duration_us > 0 {
                self.seconds.observe(f64::from(result.duration_us) / 1e6);
            }
        }

        for ((outcome, reason), count) in counts {
            self.results.get_or_create(&[("outcome", outcome), ("reason", reason)]).inc_by(count);
        }
    }

    pub fn add_to(&self, series: &mut Series) {
        let help = "Checks of services by outcome and reason; the reason `component` stands for all its verdicts";
        series.add("checks", help, self.results.clone());
        series.add_seconds("check", "Duration of the exchange of a check", self.seconds.clone());
        series.add("checks_in_flight", "Checks that wait for a service", self.in_flight.clone());
    }
}
