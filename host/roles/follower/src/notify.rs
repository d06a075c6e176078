//! The notifications of a follower about itself.

use std::path::PathBuf;
use std::time::Duration;

use api::members::{Cause, CauseKind, NodeState};
use kernel::model::checks::CheckOutcome;
use kernel::model::members::{AdmissionError, HelloRejection, Warning};
use kernel::model::rounds::Presence;
use kernel::{NodeId, RoundId, Standing};
use local::json_file::JsonFile;
use net::cluster_time::system_time_ms;
use notify::condition::Condition;
use notify::senders::follower::{OwnOutages, Service};
use notify::{Kind, Notification, Sink, Subject};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::checks;
use crate::health::Health;
use crate::role::{FollowerView, RejectionInfo};

/// A follower without a super for this time is offline. A restart of a super takes less.
const OFFLINE_AFTER: Duration = Duration::from_secs(60);
/// The length of a round, until the follower has measured it.
const USUAL_ROUND: Duration = Duration::from_secs(10);

/// What the follower has reported.
#[derive(Default, Serialize, Deserialize)]
struct Reported {
    #[serde(flatten)]
    condition: Condition,
    #[serde(default)]
    service: ServiceAlerts,
    #[serde(default)]
    outages: OwnOutages,
}

impl Reported {
    /// Notes the next condition. `round` is the length of a round that has just ended.
    fn update(
        &mut self,
        next: Condition,
        view: &FollowerView,
        round: Option<Duration>,
        subject: Subject<'_>,
    ) -> Vec<Notification> {
        let mut alerts = self.service.update(view, subject);
        // People read `down` and `up` instead, which follow the same rules as those of the supers.
        alerts.iter_mut().for_each(|alert| alert.is_symptom = true);
        let changes = next.changes_since(&self.condition, subject);
        let round_ms = round.map(|round| round.as_millis() as u64);
        alerts.extend(self.outages.update(changes, (service(view, &next), &next), round_ms, subject));
        self.condition = next;
        alerts
    }
}

fn service(view: &FollowerView, condition: &Condition) -> Service {
    let status = view.current_status().filter(|_| view.is_attached() && condition.standing != Standing::Banned);
    let is_in_maintenance =
        status.and_then(|it| it.state.as_ref()).is_some_and(|it| it.word == NodeState::Maintenance.name());
    let state = if is_in_maintenance { NodeState::Maintenance } else { NodeState::Down };
    let fails = |kind, text: String, is_lasting| Service::Fails {
        cause: Cause { text, ..Cause::new(kind, None) },
        is_lasting,
        state,
    };

    let failed = status.and(view.checks()).filter(|own| checks::outcome(own) == CheckOutcome::Failed);
    if let Some(Health::Failing(failure)) = &view.health {
        let cause = Cause {
            text: format!("answers no pings: {failure}"),
            cure: "Repair the service.".into(),
            ..Cause::new(CauseKind::NoAnswer, None)
        };
        return Service::Fails { cause, is_lasting: false, state };
    }

    match (&condition.offline, failed, status.map(|it| it.status.presence)) {
        (Some(why), ..) => fails(CauseKind::NoConnection, format!("is offline: {why}"), true),
        (None, Some(own), _) => {
            let cause = Cause::new(CauseKind::FailedCheck, Some(&checks::reasons(own)));
            let is_down = own.is_enforced || is_in_maintenance;
            Service::Fails { cause, is_lasting: false, state: if is_down { state } else { NodeState::Up } }
        }
        (None, None, Some(Presence::Down)) => {
            Service::Fails { cause: Cause::new(CauseKind::NoAnswer, None), is_lasting: false, state }
        }
        (None, None, Some(Presence::Up))
            if view.checks().is_none_or(|own| checks::outcome(own) == CheckOutcome::Passed) =>
        {
            Service::Works
        }
        (None, None, Some(Presence::Up | Presence::Unknown) | None) => Service::Unknown,
    }
}

/// Tells when a round has ended: at a status for a new round, or after a round's time if no super sends any.
struct RoundClock {
    last: Instant,
    length: Duration,
    /// The round of the last status.
    round: Option<RoundId>,
}

impl RoundClock {
    /// The length of the round that has ended since the last call.
    fn tick(&mut self, view: &FollowerView, now: Instant) -> Option<Duration> {
        let round = view.status.as_ref().map(|report| report.status.round).or(self.round);
        let before = std::mem::replace(&mut self.round, round);
        if before.is_some() && before.map(RoundId::next) == round {
            self.length = (now - self.last).max(Duration::from_millis(100));
        }

        if before == round && (view.is_attached() || now < self.next()) {
            return None;
        }

        self.last = now;
        Some(self.length)
    }

    fn next(&self) -> Instant {
        self.last + self.length
    }
}

/// The alerts about the service that are not resolved.
#[derive(Default, Serialize, Deserialize)]
struct ServiceAlerts {
    is_unhealthy: bool,
    fails_checks: bool,
}

impl ServiceAlerts {
    /// A result that is missing or unknown neither begins nor ends an alert.
    fn update(&mut self, view: &FollowerView, subject: Subject<'_>) -> Vec<Notification> {
        let mut all = Vec::new();
        let mut change = |is_open: &mut bool, kind, predicate: &str, why: Option<String>| {
            if std::mem::replace(is_open, kind == Kind::Alert) != *is_open {
                all.push(subject.notification(kind, predicate, why.as_deref()));
            }
        };

        match &view.health {
            Some(Health::Failing(failure)) => {
                change(&mut self.is_unhealthy, Kind::Alert, "answers no pings", Some(failure.to_string()));
            }
            Some(Health::Passing(_)) => change(&mut self.is_unhealthy, Kind::Resolved, "is healthy again", None),
            None if view.is_attached() => change(&mut self.is_unhealthy, Kind::Resolved, "answers pings again", None),
            Some(Health::Pending) | None => {}
        }

        match view.checks().map(|own| (checks::outcome(own), own)) {
            Some((CheckOutcome::Failed, own)) => {
                let effect = if own.is_enforced { "and does not count as up" } else { "which are not enforced" };
                let predicate = format!("fails the checks of its service, {effect}");
                change(&mut self.fails_checks, Kind::Alert, &predicate, Some(checks::reasons(own)));
            }
            Some((CheckOutcome::Passed, _)) => {
                change(&mut self.fails_checks, Kind::Resolved, "passes the checks of its service again", None);
            }
            None if view.status.is_some() => {
                change(&mut self.fails_checks, Kind::Resolved, "is no longer checked", None)
            }
            Some((CheckOutcome::Unknown, _)) | None => {}
        }
        all
    }
}

/// No super knows that the health command fails, so this adds it to a policy's reason.
fn with_health(reason: &str, view: &FollowerView) -> String {
    match view.health.as_ref().and_then(Health::problem_for_owner) {
        Some(problem) if reason.is_empty() => problem,
        Some(problem) => format!("{reason}; {problem}"),
        None => reason.into(),
    }
}

/// The enforced checks that the service failed last.
fn failed_check(view: &FollowerView) -> Option<Cause> {
    let failed = view.checks().filter(|own| own.is_enforced && checks::outcome(own) == CheckOutcome::Failed)?;
    Some(Cause::new(CauseKind::FailedCheck, Some(&checks::reasons(failed))))
}

/// Reports changes of the follower's condition until the follower ends. The reported condition is stored in `file`, so
/// that a restart neither repeats a problem nor hides its end.
pub async fn run(
    node: NodeId,
    name: String,
    file: Option<PathBuf>,
    mut views: watch::Receiver<FollowerView>,
    sink: Sink,
) {
    let (mut file, mut reported) = JsonFile::open::<Reported>(file);
    let mut offline_at = None;
    let mut clock = RoundClock { last: Instant::now(), length: USUAL_ROUND, round: None };

    loop {
        let view = views.borrow_and_update().clone().with_addresses();
        let now = Instant::now();
        let mut next = reported.condition.clone();
        next.cause = failed_check(&view);

        // While the standing is unknown, the reported one stays.
        if let Some(own) = view.standing() {
            next.standing = own.standing;
            next.reason = Some(with_health(own.reason, &view));
            next.until_ms = own.until_ms;
        }
        if let Some(report) = view.current_status() {
            next.warning = report.warning.as_ref().map(|warning| warning.text.clone());
            next.warning_causes = report.warning.iter().flat_map(|warning| &warning.causes).map(Into::into).collect();
            next.certificate_until_ms = report.warning.as_ref().and_then(Warning::certificate_until_ms);
            if report.status.presence != Presence::Up {
                next.keep_warning_of(&reported.condition);
            }
        }

        let mut has_contact = view.is_attached();
        let mut earliest_offline = offline_at.unwrap_or(now + OFFLINE_AFTER);
        if let Some(RejectionInfo { refusal: HelloRejection::Banned { .. }, retry_ms, .. }) = &view.refused {
            // A banned follower waits for its next attempt. It has lost contact only if that attempt fails.
            has_contact |= view.failed.is_none();
            let wait = Duration::from_millis(retry_ms.saturating_sub(system_time_ms()));
            if !wait.is_zero() {
                earliest_offline = now + wait + OFFLINE_AFTER;
            }
        }

        // These refusals are meant to last, so the owner learns of them at once.
        if let Some(HelloRejection::NotAdmitted(AdmissionError::Expelled | AdmissionError::Replaced(_))) =
            view.refused.as_ref().map(|refused| &refused.refusal)
        {
            earliest_offline = now;
        }

        offline_at = if has_contact { None } else { Some(earliest_offline) };
        // Only a contact ends the state, also after a restart.
        match offline_at {
            None => next.offline = None,
            Some(at) if next.offline.is_none() && at <= now => next.offline = Some(offline_cause(&view)),
            Some(_) => {}
        }

        let subject = Subject { node, name: Some(&name), time_ms: system_time_ms() };
        let changes = reported.update(next, &view, clock.tick(&view, now), subject);
        changes.into_iter().for_each(|change| sink.send(change.linked_to(view.super_url())));
        let next_round = (reported.outages.is_waiting() && !view.is_attached()).then(|| clock.next());

        sink.store().await;
        file.store(&reported).await;

        let wake_at = offline_at.filter(|at| *at > now).into_iter().chain(next_round).min();
        tokio::select! {
            changed = views.changed() => if changed.is_err() { return; },
            () = sleep_until(wake_at.unwrap_or(now)), if wake_at.is_some() => {}
        }
    }
}

fn offline_cause(view: &FollowerView) -> String {
    let refused = view.refused.as_ref().filter(|refused| !matches!(refused.refusal, HelloRejection::Banned { .. }));
    let refused = refused.map(|refused| &refused.explanation);
    let refused = refused.map(|explanation| format!("{}; {}", explanation.what, explanation.remedy));
    let unhealthy = || view.health.as_ref().and_then(Health::problem_for_owner);
    refused.or_else(|| view.failed.clone()).or_else(unhealthy).unwrap_or_else(|| "no super answers".into())
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use kernel::{MemberStatus, Points, RoundId};
    use wire::message::FollowerStatus;

    use super::*;
    use crate::checks::tests::enforced;
    use crate::health::HealthFailure;

    const NODE: NodeId = NodeId([0; 32]);

    fn checked(standing: Standing, outcome: CheckOutcome) -> FollowerView {
        let status = MemberStatus {
            node: NODE,
            round: RoundId(1),
            presence: Presence::from(outcome),
            standing,
            reason: "2 strikes".into(),
            earned: Points::ZERO,
            wallet: Points::ZERO,
            until: None,
        };

        let checks = Some(enforced(&[(outcome, "answered 404")]));
        let status =
            Some(FollowerStatus { status, until_ms: None, warning: None, checks, maintenance: None, state: None });
        FollowerView { status, ..FollowerView::default() }
    }

    #[test]
    fn a_service_that_flaps_is_damped_as_at_the_supers() {
        let mut reported = Reported::default();
        let mut kinds = Vec::new();
        for (round, letter) in (1..).zip("xx....".repeat(12).chars()) {
            let outcome = if letter == 'x' { CheckOutcome::Failed } else { CheckOutcome::Passed };
            let supers = vec![crate::role::KnownSuper { address: "super:1".into(), key: None, attached: true }];
            let view = FollowerView { supers, ..checked(Standing::Good, outcome) };
            let subject = Subject { node: NODE, name: None, time_ms: round * 10_000 };
            let all = reported.update(Condition::default(), &view, Some(USUAL_ROUND), subject);
            kinds.extend(all.iter().filter(|sent| !sent.is_symptom).map(|sent| sent.kind));
        }
        assert_eq!(kinds, [Kind::Down, Kind::Up, Kind::Down, Kind::Up, Kind::Down, Kind::Up, Kind::Down]);
    }

    #[tokio::test]
    async fn each_problem_of_the_service_and_its_end_are_reported_once_across_restarts() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("notified.json");
        // The file of a release without checks.
        let old = r#"{"standing":"warned","is_retired":false,"is_silenced_by_ban":false}"#;
        std::fs::write(&file, old).unwrap();

        let health = |health| FollowerView { health: Some(health), ..FollowerView::default() };
        let failing = || health(Health::Failing(HealthFailure::TimedOut { limit_ms: 100 }));
        let cause = "answered 404 (super-1)";
        let cure = CauseKind::FailedCheck.cure();
        for (view, expected) in [
            (failing(), Some("answers no pings: the health command did not end within 100 ms".into())),
            (health(Health::Pending), None),
            (failing(), None),
            (health(Health::Passing(crate::health::Output::default())), Some("is healthy again".into())),
            (
                checked(Standing::Warned, CheckOutcome::Failed),
                Some(format!("fails the checks of its service, and does not count as up: {cause}")),
            ),
            (checked(Standing::Warned, CheckOutcome::Unknown), None),
            (
                checked(Standing::Suspended, CheckOutcome::Failed),
                Some(format!("failed its check: {cause}. It is suspended: 2 strikes (not paid meanwhile). {cure}")),
            ),
            (checked(Standing::Suspended, CheckOutcome::Passed), Some("passes the checks of its service again".into())),
        ] {
            let (sent, received) = mpsc::channel();
            let sink = Sink::new(move |notification| sent.send(notification.text).unwrap());
            let (_, views) = watch::channel(view);
            run(NODE, "attic".into(), Some(file.clone()), views, sink).await;
            let expected = expected.map(|text: String| format!("attic (00000000) {text}"));
            assert_eq!(Vec::from_iter(received), Vec::from_iter(expected));
        }
    }
}
