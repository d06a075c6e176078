//! Tracks when problems begin and end. The log, the status, the hooks and the metrics all follow this tracker.
//!
//! Invariant: an alert ends only when its problem is absent, and this super [would notice it](super::knowledge).

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api::view::{Alert, AlertCode, AlertScope};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use rest::metrics::Series;

use super::Health;
use super::knowledge::{Knowledge, Leader};

/// Problems that last for less than this time cause no alert, such as a change of leader or a restart.
pub(super) const ALERT_DELAY: Duration = Duration::from_secs(4);

#[derive(Clone, Debug, Default)]
pub(crate) struct AlertTracker {
    /// The problems that have not ended, by their code and what they are about.
    active: BTreeMap<(Cow<'static, str>, String), Tracked>,
    knowledge: Knowledge,
}

#[derive(Clone, Debug)]
struct Tracked {
    since: Instant,
    is_reported: bool,
    /// Whether the last check found the problem. Otherwise it is unknown whether the problem lasts.
    is_present: bool,
    alert: Alert,
}

impl AlertTracker {
    /// The open alerts, including those whose end is unknown.
    pub fn alerts(&self) -> Vec<Alert> {
        self.active.values().filter(|problem| problem.is_reported).map(|problem| problem.alert.clone()).collect()
    }

    /// The open alerts that this super announces to hooks and to Prometheus: it sees their problems, and it is their
    /// sender.
    pub fn announced(&self) -> Vec<Alert> {
        let present = self.active.values().filter(|problem| problem.is_reported && problem.is_present);
        present.map(|problem| &problem.alert).filter(|alert| self.is_sender(&alert.code)).cloned().collect()
    }

    /// Whether it is this super's job to announce alerts with this code.
    pub fn is_sender(&self, code: &str) -> bool {
        self.knowledge.leader == Leader::This || is_of_each_super(code)
    }

    /// Whether this super knows that there is no such problem.
    pub fn has_ended(&self, code: &str, about: &str) -> bool {
        self.knowledge.covers(code, about) && !self.active.keys().any(|key| key.0 == code && key.1 == about)
    }

    /// Updates the tracker with the current problems. Returns the alerts that begin and those that end.
    pub fn update(&mut self, now: Instant, health: &Health, problems: Vec<Alert>) -> (Vec<Alert>, Vec<Alert>) {
        self.knowledge.update(now, health);

        let mut before = std::mem::take(&mut self.active);
        let mut begun = Vec::new();
        for alert in problems {
            let key = (alert.code.clone(), alert.about.clone());
            let (since, reported) =
                before.remove(&key).map_or((now, false), |problem| (problem.since, problem.is_reported));
            let is_due = now.duration_since(since) >= ALERT_DELAY;
            if is_due && !reported {
                begun.push(alert.clone());
            }
            self.active.insert(key, Tracked { since, is_reported: is_due || reported, is_present: true, alert });
        }

        let mut resolved = Vec::new();
        for (key, problem) in before.into_iter().filter(|(_, problem)| problem.is_reported) {
            // A former leader may never learn of the end, so it leaves the alert to its successor.
            let is_handed_over = self.knowledge.has_other_leader() && !is_of_each_super(&key.0);
            if self.knowledge.covers(&key.0, &key.1) {
                resolved.push(problem.alert);
            } else if !is_handed_over {
                self.active.insert(key, Tracked { is_present: false, ..problem });
            }
        }
        (begun, resolved)
    }

    /// Adds the announced alerts, and a 0 for each problem that this super knows to be absent. For a code whose alerts
    /// have the label `name`, the 0 without that label stands for all other nodes, including the removed ones.
    pub fn add_to(&self, series: &mut Series) {
        let open = Family::<Vec<(&'static str, String)>, Gauge>::default();
        let announced = self.announced();
        let has_named_series =
            |alert: &Alert| announced.contains(alert) && alert.labels.iter().any(|(label, _)| *label == "name");

        // Only hooks get `changes_lost`.
        for code in AlertCode::ALL.iter().copied().filter(|code| *code != AlertCode::ChangesLost) {
            let mut alerts = self.active.values().map(|problem| &problem.alert);
            let has_no_other = alerts.all(|alert| alert.code != code.name() || has_named_series(alert));
            if has_no_other && self.knowledge.covers_all(code) && self.is_sender(code.name()) {
                open.get_or_create(&vec![("code", code.name().to_owned())]).set(0);
            }
        }

        for subject in self.knowledge.subjects() {
            let code = subject.code.name();
            if self.is_sender(code) && self.has_ended(code, &subject.about) {
                open.get_or_create(&vec![("code", code.to_owned()), ("name", subject.name.clone())]).set(0);
            }
        }

        for alert in announced {
            let labels = [vec![("code", alert.code.into_owned())], alert.labels].concat();
            open.get_or_create(&labels).inc();
        }

        let help = "Open alerts by code; missing if this super cannot tell, or if only the leader reports the code";
        series.add("alerts", help, open);
    }
}

fn is_of_each_super(code: &str) -> bool {
    AlertCode::parse(code).is_some_and(|code| code.scope() == AlertScope::EachSuper)
}

#[cfg(test)]
pub(crate) mod tests;
