//! The series of a follower: whether it is pinged and paid, and if not, why.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kernel::Standing;
use kernel::model::checks::CheckOutcome;
use kernel::model::members::HelloRejection;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use rest::metrics::{Label, Series};

use crate::checks;
use crate::role::FollowerView;

/// The metrics that a follower updates while it works. Clones share them.
#[derive(Clone, Debug)]
pub struct FollowerMetrics {
    /// Pings that this node answered.
    pub pings_answered: Counter,
    /// Settled rounds in which this node was attached, but the supers got no answer.
    pub rounds_missed: Counter,
    /// Runs of the health command that failed.
    pub health_failures: Counter,
    refusals: Family<Label, Counter>,
    /// When the last ping arrived, and the longest round since then.
    last_ping: Arc<Mutex<Option<(Instant, Duration)>>>,
}

impl Default for FollowerMetrics {
    fn default() -> Self {
        // Prometheus sees no increase in a series that begins at 1.
        let refusals = Family::<Label, Counter>::default();
        for code in HelloRejection::CODES {
            refusals.get_or_create(&[("code", code)]).inc_by(0);
        }

        Self {
            pings_answered: Counter::default(),
            rounds_missed: Counter::default(),
            health_failures: Counter::default(),
            refusals,
            last_ping: Arc::default(),
        }
    }
}

impl FollowerMetrics {
    /// Counts a refusal by its code.
    pub fn count_refusal(&self, code: &'static str) {
        self.refusals.get_or_create(&[("code", code)]).inc();
    }

    /// Records that a ping arrived. `interval` is the length of a round.
    pub fn record_ping(&self, at: Instant, interval: Duration) {
        *self.last_ping.lock() = Some((at, interval));
    }

    /// Records the length of a round from a welcome. One long round after a ping must not read as many short ones.
    pub fn record_interval(&self, interval: Duration) {
        if let Some((_, longest)) = &mut *self.last_ping.lock() {
            *longest = interval.max(*longest);
        }
    }

    /// Whole rounds since the last ping; `None` before the first ping.
    fn rounds_since_ping(&self, now: Instant) -> Option<u64> {
        let (at, interval) = (*self.last_ping.lock())?;
        u64::try_from(now.saturating_duration_since(at).as_millis() / interval.as_millis().max(1)).ok()
    }

    /// Adds the series of a follower with this view.
    pub fn add_to(&self, series: &mut Series, view: &FollowerView, now: Instant) {
        let help = "1 if this node is attached to a super";
        series.add_gauge("follower_attached", help, Some(u32::from(view.is_attached())));

        let current = view.standing();
        if let Some(current) = current {
            let standings = Family::<Label, Gauge>::default();
            for standing in Standing::ALL {
                let is_current = i64::from(standing == current.standing);
                standings.get_or_create(&[("standing", standing.name())]).set(is_current);
            }
            series.add("follower_standing", "1 for the standing of this node, 0 for the others", standings);
        }
        let help = "Estimated end of the ban or suspension of this node, seconds since 1970";
        let until = current.and_then(|current| current.until_ms).map(|until_ms| until_ms as f64 / 1_000.0);
        series.add_gauge("follower_ban_end_timestamp_seconds", help, until);

        series.add("follower_pings_answered", "Pings that this node answered", self.pings_answered.clone());
        let help = "Settled rounds in which this node was attached, but the supers got no answer";
        series.add("follower_rounds_missed", help, self.rounds_missed.clone());
        let help = "Whole rounds since the last ping";
        series.add_gauge("follower_rounds_since_ping", help, self.rounds_since_ping(now));

        let status = view.status.as_ref().map(|report| &report.status);
        let help = "Points that this node has earned and not claimed";
        series.add_gauge("follower_earned_points", help, status.map(|status| status.earned.0));
        let help = "Points in the wallet of this node";
        series.add_gauge("follower_wallet_points", help, status.map(|status| status.wallet.0));
        series.add("follower_refusals", "Refusals by supers, by code", self.refusals.clone());

        if let Some(health) = &view.health {
            let help = "1 if the last run of the health command passed; otherwise this node answers no pings";
            series.add_gauge("follower_healthy", help, Some(u32::from(health.is_passing())));
            let help = "Runs of the health command that failed or timed out";
            series.add("follower_health_failures", help, self.health_failures.clone());
        }

        if let Some(own) = view.checks() {
            let results = Family::<Label, Gauge>::default();
            for outcome in [CheckOutcome::Passed, CheckOutcome::Failed, CheckOutcome::Unknown] {
                results.get_or_create(&[("result", outcome.name())]).set(i64::from(outcome == checks::outcome(own)));
            }
            let help = "1 for the result of the checks of this node's service in the last round, 0 for the others";
            series.add("follower_check_result", help, results);
            let help = "1 if this node is up only when its service passes the checks";
            series.add_gauge("follower_checks_enforced", help, Some(u32::from(own.is_enforced)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_since_the_last_ping_are_whole_and_unknown_before_it() {
        let metrics = FollowerMetrics::default();
        let start = Instant::now();
        assert_eq!(metrics.rounds_since_ping(start), None);

        metrics.record_ping(start, Duration::from_secs(10));
        for (seconds, rounds) in [(0, 0), (9, 0), (10, 1), (35, 3)] {
            assert_eq!(metrics.rounds_since_ping(start + Duration::from_secs(seconds)), Some(rounds));
        }

        metrics.record_ping(start, Duration::ZERO);
        assert_eq!(metrics.rounds_since_ping(start), Some(0), "an interval of zero is no division by zero");
    }

    #[test]
    fn a_change_of_the_interval_adds_no_rounds_since_the_last_ping() {
        for (before_s, after_s) in [(1, 3_600), (3_600, 1)] {
            let metrics = FollowerMetrics::default();
            let start = Instant::now();
            metrics.record_ping(start, Duration::from_secs(before_s));
            metrics.record_interval(Duration::from_secs(after_s));
            assert_eq!(metrics.rounds_since_ping(start + Duration::from_secs(1_800)), Some(0), "{before_s} s before");
        }
    }
}
