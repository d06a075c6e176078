//! Tracks when problems begin and end.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api::view::{Alert, AlertCode};

/// Problems that last for less than this time cause no alert, such as a change of leader or a restart.
pub(crate) const ALERT_DELAY: Duration = Duration::from_secs(4);

#[derive(Debug, Default)]
pub(super) struct AlertTracker {
    /// The current problems, by their code and what they are about.
    active: BTreeMap<(Cow<'static, str>, String), Tracked>,
}

#[derive(Debug)]
struct Tracked {
    since: Instant,
    is_reported: bool,
    alert: Alert,
}

impl AlertTracker {
    pub fn alerts(&self) -> Vec<Alert> {
        self.active.values().filter(|problem| problem.is_reported).map(|problem| problem.alert.clone()).collect()
    }

    /// Updates the tracker with the current problems. Returns the alerts that begin and those that end.
    pub fn update(&mut self, now: Instant, problems: Vec<Alert>) -> (Vec<Alert>, Vec<Alert>) {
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
            self.active.insert(key, Tracked { since, is_reported: is_due || reported, alert });
        }

        // `no_majority` hides `no_rounds`. The rounds have not resumed, so an alert about them must not be resolved.
        let key = |code: AlertCode| (Cow::from(code.name()), String::new());
        if self.active.contains_key(&key(AlertCode::NoMajority)) {
            self.active.extend(before.remove_entry(&key(AlertCode::NoRounds)));
        }

        let resolved =
            before.into_values().filter(|problem| problem.is_reported).map(|problem| problem.alert).collect();
        (begun, resolved)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alert_is_reported_when_it_lasts_and_when_it_ends() {
        let mut firing = AlertTracker::default();
        let start = Instant::now();
        let alert = |batch: u64| AlertCode::BatchStuck.alert("stuck", "retry").about(batch);
        let nothing = (vec![], vec![]);

        assert_eq!(firing.update(start, vec![alert(1)]), nothing, "the problem may be temporary");
        assert_eq!(firing.update(start + ALERT_DELAY / 2, vec![]), nothing);
        assert_eq!(firing.update(start + ALERT_DELAY, vec![alert(1)]), nothing, "the delay starts again");
        assert!(firing.alerts().is_empty());

        assert_eq!(firing.update(start + ALERT_DELAY * 2, vec![alert(1), alert(2)]), (vec![alert(1)], vec![]));
        assert_eq!(firing.update(start + ALERT_DELAY * 3, vec![alert(1), alert(2)]), (vec![alert(2)], vec![]));
        assert_eq!(firing.alerts(), [alert(1), alert(2)]);

        assert_eq!(firing.update(start + ALERT_DELAY * 4, vec![alert(2)]), (vec![], vec![alert(1)]));
        assert_eq!(firing.alerts(), [alert(2)]);
    }

    #[test]
    fn a_lost_majority_does_not_resolve_late_rounds() {
        let mut tracker = AlertTracker::default();
        let start = Instant::now();
        let only = |code| vec![Alert::new(code, "", "")];
        tracker.update(start, only("no_rounds"));
        tracker.update(start + ALERT_DELAY, only("no_rounds"));
        assert!(tracker.update(start + ALERT_DELAY, only("no_majority")).1.is_empty());
        assert_eq!(tracker.update(start + ALERT_DELAY, Vec::new()).1, only("no_rounds"));
    }
}
