//! The alerts that a super has sent and not yet resolved.
//!
//! Invariant: the super that sent an alert sends one `resolved` for it, once it has seen the problem end. A restart or a
//! change of leader is no such end.
//!
//! As in Prometheus, each degree of a problem is an alert of its own, which stays open while the problem is worse.

use api::status::{Alert, AlertCode};
use notify::Kind;
use notify::delivery::AlertStatus;
use serde::{Deserialize, Serialize};

use crate::alerts::AlertTracker;

/// An alert that was sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct OpenAlert {
    code: String,
    about: String,
    /// The file of an earlier release has none.
    #[serde(default)]
    degree: u8,
    /// The summary when the alert began. The `resolved` repeats it.
    summary: String,
}

/// An alert begins or ends.
pub(crate) struct Change {
    pub kind: Kind,
    /// The same for an alert and its end.
    pub key: String,
    pub text: String,
}

impl OpenAlert {
    fn change(&self, kind: Kind, text: String) -> Change {
        Change { kind, key: self.key(), text }
    }

    fn key(&self) -> String {
        match self.degree {
            0 => format!("{} {}", self.code, self.about),
            degree => format!("{}:{degree} {}", self.code, self.about),
        }
    }

    fn is(&self, alert: &Alert) -> bool {
        self.code == alert.code && self.about == alert.about && self.degree == alert.degree
    }
}

#[derive(Debug)]
pub(crate) struct OpenAlerts {
    open: Vec<OpenAlert>,
}

impl OpenAlerts {
    /// Continues with the alerts of the previous process run.
    pub const fn new(open: Vec<OpenAlert>) -> Self {
        Self { open }
    }

    pub fn open(&self) -> &[OpenAlert] {
        &self.open
    }

    pub fn is_open(&self, alert: &Alert) -> bool {
        self.open.iter().any(|open| open.is(alert))
    }

    /// Makes sure that the alert with this key gets an end. If it was not open, its code serves as its summary.
    pub fn ensure_open(&mut self, key: &str) {
        if self.open.iter().all(|open| open.key() != key) {
            let (code, about) = key.split_once(' ').unwrap_or((key, ""));
            let graded = code.split_once(':').and_then(|(code, degree)| Some((code, degree.parse().ok()?)));
            let (code, degree) = graded.unwrap_or((code, 0));
            self.open.push(OpenAlert { code: code.into(), about: about.into(), degree, summary: code.into() });
        }
    }

    /// The status of an alert that was open, after an [update](Self::update) with these alerts.
    pub fn status(&self, key: &str, firing: &[Alert]) -> AlertStatus {
        match self.open.iter().find(|open| open.key() == key) {
            None => AlertStatus::Ended,
            Some(open) if firing.iter().any(|alert| open.is(alert)) => AlertStatus::Firing,
            Some(_) => AlertStatus::Unknown,
        }
    }

    /// Resolves the alerts that have ended, and opens those of `firing` that are new. Returns what must be sent.
    pub fn update(&mut self, firing: &[Alert], tracker: &AlertTracker) -> Vec<Change> {
        let mut changes = Vec::new();
        self.open.retain(|open| {
            if firing.iter().any(|alert| open.is(alert)) || !tracker.has_ended(&open.code, &open.about, open.degree) {
                return true;
            }

            // The summary of an outage has numbers, which would read like those of now.
            let prefix = if open.code == AlertCode::LargeOutage.name() { "over; it began as a " } else { "" };
            changes.push(open.change(Kind::Resolved, format!("{prefix}{}", open.summary)));
            false
        });

        for alert in firing {
            if !self.is_open(alert) {
                let code = alert.code.to_string();
                let about = alert.about.clone();
                let summary = alert.summary.clone();
                let open = OpenAlert { code, about, degree: alert.degree, summary };
                changes.push(open.change(Kind::Alert, format!("{}; {}", alert.summary, alert.hint)));
                self.open.push(open);
            }
        }

        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::{Leader, TestSuper};

    /// Updates the alerts once a second for ten seconds. Returns the notifications.
    fn run(alerts: &mut OpenAlerts, node: &mut TestSuper, codes: &[&'static str], leader: Leader) -> Vec<String> {
        let problems: Vec<Alert> = codes.iter().map(|code| Alert::new(code, *code, "hint")).collect();
        node.set_leader(leader);
        let second = |_| {
            node.check(&problems);
            alerts.update(&node.tracker.announced(), &node.tracker)
        };
        (0..10).flat_map(second).map(|Change { kind, text, .. }| format!("{} {text}", kind.name())).collect()
    }

    fn start(open: &[OpenAlert]) -> (OpenAlerts, TestSuper) {
        let stored = serde_json::to_string(open).unwrap();
        (OpenAlerts::new(serde_json::from_str(&stored).unwrap()), TestSuper::new(Leader::Unknown))
    }

    /// Lets some seconds pass with this number of seven validators missing. Returns each kind that is sent, with its key.
    fn miss(alerts: &mut OpenAlerts, node: &mut TestSuper, missing: usize, seconds: usize) -> Vec<String> {
        node.set_leader(Leader::This);
        node.health.quorum = 4;
        node.health.validators = (0..7).map(|number| (format!("v{number}"), number >= missing)).collect();
        let second = |_| {
            node.check(&[]);
            alerts.update(&node.tracker.announced(), &node.tracker)
        };
        (0..seconds).flat_map(second).map(|change| format!("{} {}", change.kind.name(), change.key.trim())).collect()
    }

    #[test]
    fn a_worse_problem_is_a_new_alert_and_the_milder_one_stays_open() {
        let (alerts, node) = &mut start(&[]);
        assert_eq!(miss(alerts, node, 1, 10), ["alert validators_missing"]);
        assert_eq!(miss(alerts, node, 2, 10), [""; 0], "only a count has changed");
        assert_eq!([miss(alerts, node, 4, 2), miss(alerts, node, 2, 10)].concat(), [""; 0], "a validator restarts");
        assert_eq!(miss(alerts, node, 4, 10), ["alert validators_missing:2"]);
        assert_eq!(node.tracker.alerts().len(), 1, "the status shows only the worse alert");

        let (alerts, node) = &mut start(alerts.open());
        assert_eq!(miss(alerts, node, 5, 10), [""; 0]);
        assert_eq!(miss(alerts, node, 3, 1), ["resolved validators_missing:2", "alert validators_missing:1"]);
        assert_eq!(miss(alerts, node, 1, 10), ["resolved validators_missing:1"]);
        assert_eq!(miss(alerts, node, 0, 10), ["resolved validators_missing"]);
    }

    #[test]
    fn stored_alerts_get_their_end_with_or_without_a_degree() {
        let without_degree = r#"[{"code":"validators_missing","about":"","summary":"records are still signed"}]"#;
        let (alerts, node) = &mut start(&serde_json::from_str::<Vec<OpenAlert>>(without_degree).unwrap());
        alerts.ensure_open("validators_missing:2 ");

        assert_eq!(miss(alerts, node, 4, 10), [""; 0]);
        assert_eq!(miss(alerts, node, 0, 10), ["resolved validators_missing", "resolved validators_missing:2"]);
    }

    #[test]
    fn a_former_leader_resolves_no_alert_that_only_the_leader_raises_while_its_cause_may_last() {
        let (alerts, node) = &mut start(&[]);
        node.health.validators = vec![("validator".into(), false)];
        node.health.low_disks = vec!["validator".into()];
        node.health.unsealed_batches = Some((7, 7));
        // The alerts of `run` are about the empty name.
        node.health.unreported_validators = vec![String::new()];

        let further = ["batch_stuck", "statement_refused", "statement_unchecked"];
        assert_eq!(run(alerts, node, &further, Leader::This).len(), 5);
        assert_eq!(run(alerts, node, &[], Leader::Other), [""; 0]);
    }

    #[test]
    fn a_lost_majority_is_reported_without_a_leader() {
        let (alerts, node) = &mut start(&[]);
        assert!(run(alerts, node, &["super_silent"], Leader::Other).is_empty());
        assert_eq!(run(alerts, node, &["super_silent", "no_majority"], Leader::Unknown), ["alert no_majority; hint"]);
        assert_eq!(
            run(alerts, node, &["super_silent"], Leader::This),
            ["resolved no_majority", "alert super_silent; hint"]
        );
        assert_eq!(run(alerts, node, &[], Leader::This), ["resolved super_silent"]);
    }

    #[test]
    fn a_leader_that_is_cut_off_reports_only_that() {
        let (alerts, node) = &mut start(&[]);
        node.health.members[1..].iter_mut().for_each(|member| member.reachable = Some(false));
        let problems = ["super_silent", "validators_missing", "no_majority"];
        assert_eq!(run(alerts, node, &problems, Leader::This), ["alert no_majority; hint"]);

        node.health.members.iter_mut().for_each(|member| member.reachable = Some(true));
        assert_eq!(run(alerts, node, &[], Leader::This), ["resolved no_majority"]);
    }

    #[test]
    fn each_super_reports_a_forgery_and_its_own_short_history() {
        for code in ["forged_command", "history_short"] {
            let (alerts, node) = &mut start(&[]);
            assert_eq!(run(alerts, node, &[code], Leader::Other), [format!("alert {code}; hint")]);
        }
    }

    #[test]
    fn a_former_leader_resolves_its_alert_when_it_sees_the_validator_return() {
        let (alerts, node) = &mut start(&[]);
        node.health.validators = vec![("validator".into(), false)];
        run(alerts, node, &[], Leader::This);
        assert_eq!(run(alerts, node, &[], Leader::Other), [""; 0]);
        assert_eq!(node.tracker.alerts(), [], "the status leaves the alert to the new leader");

        node.health.validators = vec![("validator".into(), true)];
        let ends = run(alerts, node, &[], Leader::Other);
        assert!(matches!(&ends[..], [end] if end.starts_with("resolved validators without")), "{ends:?}");
    }
}
