//! Tracks when problems begin and end. The log, the status, the hooks and the metrics all follow this tracker.
//!
//! Invariant: an alert ends only when its source [answers](crate::findings) that the problem is absent.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api::status::{Alert, AlertCode, AlertScope};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use rest::metrics::Series;

use super::Health;
use super::attention::{Attention, Leader};
use super::table::{self, Findings};
use crate::findings::{Answer, Answers};

/// Problems that last for less than this time cause no alert, such as a change of leader or a restart.
pub(super) const ALERT_DELAY: Duration = Duration::from_secs(4);

#[derive(Clone, Debug, Default)]
pub(crate) struct AlertTracker {
    /// The problems that have not ended, by their code and what they are about.
    active: BTreeMap<(Cow<'static, str>, String), Tracked>,
    attention: Attention,
    /// The answers at the last check.
    findings: Findings,
}

#[derive(Clone, Debug)]
struct Tracked {
    /// Since when the problem, or a worse degree than that of `alert`, waits to be reported.
    waiting_since: Option<Instant>,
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

    pub const fn attention(&self) -> &Attention {
        &self.attention
    }

    /// Whether it is this super's job to announce alerts with this code.
    pub fn is_sender(&self, code: &str) -> bool {
        self.attention.leader == Leader::This || is_of_each_super(code)
    }

    /// Whether this super knows that the problem does not exist in this degree, nor in a worse one.
    pub fn has_ended(&self, code: &str, about: &str, degree: u8) -> bool {
        match AlertCode::parse(code) {
            Some(_) => answer(&self.findings, code, about, degree) == Answer::Absent,
            // The file of the open alerts can be from a later release, whose source is gone.
            None => self.attention.is_steady(),
        }
    }

    /// Asks all sources. Returns the alerts that begin and those that end.
    pub fn update(&mut self, now: Instant, health: &Health) -> (Vec<Alert>, Vec<Alert>) {
        self.attention.update(now, health);
        self.findings = table::findings(health, &self.attention);
        self.follow_findings(now)
    }

    fn follow_findings(&mut self, now: Instant) -> (Vec<Alert>, Vec<Alert>) {
        let mut begun = Vec::new();
        let mut resolved = Vec::new();

        // A former leader may never learn of the end, so it leaves the alert to its successor.
        let has_successor = self.attention.is_steady() && self.attention.leader == Leader::Other;
        let mut improved = Vec::new();
        self.active.retain(|key, problem| {
            let current = answer(&self.findings, &key.0, &key.1, problem.alert.degree);
            problem.is_present = current == Answer::Present(());
            if !problem.is_reported {
                return answer(&self.findings, &key.0, &key.1, 0) == Answer::Present(());
            }

            if current == Answer::Absent {
                resolved.push(problem.alert.clone());
                improved.push(key.clone());
                return false;
            }
            problem.waiting_since = problem.waiting_since.filter(|_| problem.is_present);
            problem.is_present || !has_successor || is_of_each_super(&key.0)
        });

        for alert in self.findings.values().flat_map(Answers::present) {
            let key = (alert.code.clone(), alert.about.clone());
            // What remains of a worse problem has lasted long enough.
            let has_lasted = improved.contains(&key);
            let new = || Tracked { waiting_since: None, is_reported: false, is_present: true, alert: alert.clone() };
            let problem = self.active.entry(key).or_insert_with(new);

            if !problem.is_reported || alert.degree > problem.alert.degree {
                let since = *problem.waiting_since.get_or_insert(now);
                if has_lasted || now.duration_since(since) >= ALERT_DELAY {
                    *problem = Tracked { is_reported: true, ..new() };
                    begun.push(alert.clone());
                }
            } else if alert.degree == problem.alert.degree {
                *problem = Tracked { is_reported: true, ..new() };
            }
        }
        (begun, resolved)
    }

    /// The answers of the codes that this super announces, unless any subject may have the problem.
    fn conclusive_findings(&self) -> impl Iterator<Item = (&'static str, &Answers<Alert>)> {
        let all = self.findings.iter().map(|(code, answers)| (*code, answers));
        all.filter(move |(code, answers)| answers.can_rule_out && self.is_sender(code))
    }

    /// Adds the announced alerts, and a 0 for each problem that this super knows to be absent. For a code whose alerts
    /// have the label `name` or `about`, the 0 without that label stands for all other subjects, including removed ones.
    pub fn add_to(&self, series: &mut Series) {
        let open = Family::<Vec<(&'static str, String)>, Gauge>::default();
        let announced = self.announced();
        let has_named_series = |alert: &Alert| {
            announced.contains(alert) && labels(alert).iter().any(|(label, _)| matches!(*label, "name" | "about"))
        };

        // Only hooks get `changes_lost`.
        for (code, answers) in self.conclusive_findings().filter(|(code, _)| *code != AlertCode::ChangesLost.name()) {
            let mut alerts = self.active.values().map(|problem| &problem.alert);
            let has_no_other = alerts.all(|alert| alert.code != code || has_named_series(alert));
            if has_no_other && answers.unknown().next().is_none() {
                open.get_or_create(&vec![("code", code.to_owned())]).set(0);
            }

            let absent = answers.subjects.iter().filter(|it| answers.answer(&it.about, |_| true) == Answer::Absent);
            for name in absent.filter_map(|subject| subject.node.clone()) {
                open.get_or_create(&vec![("code", code.to_owned()), ("name", name)]).set(0);
            }
        }

        for alert in &announced {
            open.get_or_create(&labels(alert)).inc();
        }

        let help = "Open alerts by code; missing if this super cannot tell, or if only the leader reports the code";
        series.add("alerts", help, open);
        self.add_unknown(series, &announced);
    }

    /// Adds the subjects whose alerts must not end, although none is announced. Any series of a code shows that its
    /// other subjects are fine, so Prometheus ends an alert when the hooks do, even for a subject that is gone.
    fn add_unknown(&self, series: &mut Series, announced: &[Alert]) {
        let unknown = Family::<Vec<(&'static str, String)>, Gauge>::default();
        for (code, answers) in self.conclusive_findings() {
            let subjects = answers.unknown().map(|subject| subject.node.as_deref().unwrap_or(&subject.about));
            let alerts = self.active.values().map(|problem| &problem.alert);
            let waiting = alerts.filter(|alert| alert.code == code && !announced.contains(alert));

            let of_code = vec![("code", code.to_owned())];
            unknown.get_or_create(&of_code).set(0);
            for subject in subjects.chain(waiting.map(subject)) {
                let mut labels = of_code.clone();
                labels.extend((!subject.is_empty()).then(|| ("subject", subject.to_owned())));
                unknown.get_or_create(&labels).set(1);
            }
        }

        let help = "1 for each subject that may have an alert's problem; missing if that holds for all subjects";
        series.add("alerts_unknown", help, unknown);
    }
}

/// Whether the problem exists in this degree or a worse one.
fn answer(findings: &Findings, code: &str, about: &str, degree: u8) -> Answer<()> {
    findings.get(code).map_or(Answer::Unknown, |answers| answers.answer(about, |alert| alert.degree >= degree))
}

/// The labels of an alert's series. Hooks tell alerts apart by their subjects, so the subject is a label unless others name it.
fn labels(alert: &Alert) -> Vec<(&'static str, String)> {
    let mut labels = vec![("code", alert.code.to_string())];
    labels.extend_from_slice(&alert.labels);
    let is_named = alert.labels.iter().any(|(label, _)| matches!(*label, "name" | "slot" | "rank"));
    if !is_named && !alert.about.is_empty() {
        labels.push(("about", alert.about.clone()));
    }
    labels
}

/// The value of the label `name` or `about` in an alert's series.
fn subject(alert: &Alert) -> &str {
    alert.labels.iter().find(|(label, _)| *label == "name").map_or(&alert.about, |(_, name)| name)
}

fn is_of_each_super(code: &str) -> bool {
    AlertCode::parse(code).is_some_and(|code| code.scope() == AlertScope::EachSuper)
}

#[cfg(test)]
pub(crate) mod tests;
