//! The alerts that a super has sent and not yet resolved.
//!
//! Invariant: the super that sent an alert sends one `resolved` for it, also after a restart or a change of leader.

use std::time::{Duration, Instant};

use api::view::{Alert, AlertCode, AlertScope};
use notify::Kind;
use notify::delivery::AlertStatus;
use serde::{Deserialize, Serialize};

use crate::alerts::ALERT_DELAY;
use crate::checks::health::{LASTING_ROUNDS, ROUND_ALERTS};

/// After a start or a change of leader, a problem that still exists is an alert again within this time.
const DETECTION_TIME: Duration = ALERT_DELAY.saturating_add(Duration::from_secs(2));

/// Which super leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leader {
    This,
    Other,
    Unknown,
}

/// An alert that was sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct OpenAlert {
    code: String,
    about: String,
    /// The summary when the alert began. The `resolved` repeats it.
    summary: String,
}

/// An alert begins or ends.
pub(super) struct Change {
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
        format!("{} {}", self.code, self.about)
    }

    fn is(&self, alert: &Alert) -> bool {
        self.code == alert.code && self.about == alert.about
    }
}

#[derive(Debug)]
pub(super) struct OpenAlerts {
    open: Vec<OpenAlert>,
    /// The leader at the last update, and since when it has been the same.
    leader: Option<(Leader, Instant)>,
    first_update: Option<Instant>,
    /// Rounds that were settled since this process started.
    rounds_seen: u32,
}

impl OpenAlerts {
    /// Continues with the alerts of the previous process run.
    pub const fn new(open: Vec<OpenAlert>) -> Self {
        Self { open, leader: None, first_update: None, rounds_seen: 0 }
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
            self.open.push(OpenAlert { code: code.into(), about: about.into(), summary: code.into() });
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

    pub const fn note_round(&mut self) {
        self.rounds_seen = self.rounds_seen.saturating_add(1);
    }

    /// Compares the open alerts with those that are firing. Returns what must be sent.
    pub fn update(&mut self, firing: &[Alert], leader: Leader, now: Instant) -> Vec<Change> {
        // A leader that is cut off sees every other super and validator as lost, while the rest may work.
        let has_majority = firing.iter().all(|alert| alert.code != AlertCode::NoMajority.name());
        let leader = if has_majority { leader } else { Leader::Unknown };

        let since = match self.leader {
            Some((before, since)) if before == leader => since,
            _ => now,
        };
        self.leader = Some((leader, since));
        let started = *self.first_update.get_or_insert(now);

        let mut changes = Vec::new();
        self.open.retain(|open| {
            // A super that has just started needs several rounds to notice that they are late, or that checks have
            // a problem.
            let code = AlertCode::parse(&open.code);
            let measures_since = if leader == Leader::This && !is_of_each_super(&open.code) { since } else { started };
            let is_unknown = now.duration_since(measures_since) < DETECTION_TIME
                || code == Some(AlertCode::NoRounds) && self.rounds_seen == 0
                || code.is_some_and(|code| ROUND_ALERTS.contains(&code) || code == AlertCode::LinkDoubted)
                    && self.rounds_seen <= LASTING_ROUNDS;
            if is_unknown || firing.iter().any(|alert| open.is(alert)) {
                return true;
            }

            let summary = &open.summary;
            let text = match leader {
                _ if is_of_each_super(&open.code) => summary.clone(),
                // Its summary has numbers, which would read like those of now.
                Leader::This if code == Some(AlertCode::LargeOutage) => format!("over; it began as a {summary}"),
                Leader::This => summary.clone(),
                // Only the leader measures some problems, so a former leader cannot tell whether they have ended.
                Leader::Other => {
                    format!("{summary}; another super leads now, and sends its own alert if the problem lasts")
                }
                Leader::Unknown => return true,
            };
            changes.push(open.change(Kind::Resolved, text));
            false
        });

        for alert in firing.iter().filter(|alert| leader == Leader::This || is_of_each_super(&alert.code)) {
            if !self.is_open(alert) {
                let code = alert.code.to_string();
                let about = alert.about.clone();
                let summary = alert.summary.clone();
                let open = OpenAlert { code, about, summary };
                changes.push(open.change(Kind::Alert, format!("{}; {}", alert.summary, alert.hint)));
                self.open.push(open);
            }
        }

        changes
    }
}

fn is_of_each_super(code: &str) -> bool {
    AlertCode::parse(code).is_some_and(|code| code.scope() == AlertScope::EachSuper)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Updates the alerts once a second for ten seconds. Returns the notifications.
    fn run(alerts: &mut OpenAlerts, now: &mut Instant, codes: &[&'static str], leader: Leader) -> Vec<String> {
        let firing: Vec<Alert> = codes.iter().map(|code| Alert::new(code, *code, "hint")).collect();
        let second = |_| {
            *now += Duration::from_secs(1);
            alerts.update(&firing, leader, *now)
        };
        (0..10).flat_map(second).map(|Change { kind, text, .. }| format!("{} {text}", kind.name())).collect()
    }

    fn restarted(alerts: &OpenAlerts) -> OpenAlerts {
        OpenAlerts::new(serde_json::from_str(&serde_json::to_string(alerts.open()).unwrap()).unwrap())
    }

    #[test]
    fn a_lost_majority_is_reported_without_a_leader() {
        let alerts = &mut OpenAlerts::new(Vec::new());
        let now = &mut Instant::now();
        assert!(run(alerts, now, &["super_silent"], Leader::Other).is_empty());
        assert_eq!(run(alerts, now, &["super_silent", "no_majority"], Leader::Unknown), ["alert no_majority; hint"]);
        assert_eq!(
            run(alerts, now, &["super_silent"], Leader::This),
            ["resolved no_majority", "alert super_silent; hint"]
        );
        assert_eq!(run(alerts, now, &[], Leader::This), ["resolved super_silent"]);
    }

    #[test]
    fn a_leader_that_is_cut_off_reports_only_that() {
        let alerts = &mut OpenAlerts::new(Vec::new());
        let now = &mut Instant::now();
        let firing = ["super_silent", "validators_missing", "no_majority"];
        assert_eq!(run(alerts, now, &firing, Leader::This), ["alert no_majority; hint"]);

        let returned = alerts.update(&[], Leader::Other, *now);
        assert_eq!(returned.iter().map(|change| change.kind).collect::<Vec<_>>(), [Kind::Resolved]);
    }

    #[test]
    fn a_forgery_is_reported_without_the_leader() {
        let alerts = &mut OpenAlerts::new(Vec::new());
        let now = &mut Instant::now();
        assert_eq!(run(alerts, now, &["forged_command"], Leader::Other), ["alert forged_command; hint"]);
    }

    #[test]
    fn each_super_reports_its_own_short_history() {
        let alerts = &mut OpenAlerts::new(Vec::new());
        let now = &mut Instant::now();
        assert_eq!(run(alerts, now, &["history_short"], Leader::Other), ["alert history_short; hint"]);
    }

    #[test]
    fn a_restart_neither_repeats_an_alert_nor_loses_its_end() {
        let mut alerts = OpenAlerts::new(Vec::new());
        let now = &mut Instant::now();
        assert_eq!(run(&mut alerts, now, &["batch_stuck", "moves_held", "no_rounds"], Leader::This).len(), 3);

        let alerts = &mut restarted(&alerts);
        // No alert fires during the first seconds of a process.
        for _ in 0..=ALERT_DELAY.as_secs() {
            *now += Duration::from_secs(1);
            assert!(alerts.update(&[], Leader::This, *now).is_empty());
        }
        assert_eq!(run(alerts, now, &["moves_held"], Leader::This), ["resolved batch_stuck"]);

        alerts.note_round();
        assert_eq!(run(alerts, now, &[], Leader::This), ["resolved moves_held", "resolved no_rounds"]);
    }

    #[test]
    fn a_former_leader_resolves_its_alerts_once_another_super_leads() {
        let alerts = &mut OpenAlerts::new(Vec::new());
        let now = &mut Instant::now();
        run(alerts, now, &["validators_missing"], Leader::This);
        assert!(run(alerts, now, &[], Leader::Unknown).is_empty());

        let expected =
            "resolved validators_missing; another super leads now, and sends its own alert if the problem lasts";
        assert_eq!(run(alerts, now, &[], Leader::Other), [expected]);
    }
}
