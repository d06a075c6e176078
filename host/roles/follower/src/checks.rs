//! The supers' checks of this follower's service, as its log, its API and its notifications report them.

use std::collections::BTreeSet;

use kernel::RoundId;
use kernel::base::plain;
use kernel::model::checks::CheckOutcome;
use wire::message::OwnChecks;

/// The result of the round, merged as the supers merge it.
pub fn outcome(checks: &OwnChecks) -> CheckOutcome {
    CheckOutcome::merge(checks.lines.iter().map(|line| line.outcome))
}

/// The reason of each super whose check has not passed. Supers with the same reason are listed together.
pub fn reasons(checks: &OwnChecks) -> String {
    let mut groups: Vec<(&str, Vec<&str>)> = Vec::new();
    for line in checks.lines.iter().filter(|line| line.outcome != CheckOutcome::Passed) {
        let text = if line.text.is_empty() { "no reason given" } else { &line.text };
        match groups.iter_mut().find(|(known, _)| *known == text) {
            Some((_, observers)) => observers.push(&line.observer),
            None => groups.push((text, vec![&line.observer])),
        }
    }

    let groups: Vec<String> =
        groups.iter().map(|(text, observers)| format!("{text} ({})", observers.join(", "))).collect();
    plain::line(&groups.join("; ")).into_owned()
}

/// A sentence with the reasons, if the service has failed.
pub fn failure(checks: &OwnChecks) -> Option<String> {
    (outcome(checks) == CheckOutcome::Failed).then(|| format!("the service fails its checks: {}", reasons(checks)))
}

/// Logs each change of the result once.
#[derive(Debug, Default)]
pub struct CheckLog {
    /// The outcome, whether it was enforced, and the reasons.
    last: Option<(CheckOutcome, bool, BTreeSet<u16>)>,
}

impl CheckLog {
    pub fn report(&mut self, round: RoundId, checks: Option<&OwnChecks>) {
        let Some(checks) = checks else {
            self.last = None;
            return;
        };
        if !self.is_news(checks) {
            return;
        }

        let round = round.0;
        let why = Some(reasons(checks)).filter(|why| !why.is_empty());
        let text = match (outcome(checks), checks.is_enforced) {
            (CheckOutcome::Passed, _) => return tracing::info!(round, except = why, "the service passes its checks"),
            (CheckOutcome::Failed, true) => "the service fails its checks, so this node does not count as up",
            (CheckOutcome::Failed, false) => "the service fails its checks; the cluster does not enforce them",
            (CheckOutcome::Unknown, true) => "the supers cannot check the service, so this node does not count as up",
            (CheckOutcome::Unknown, false) => "the supers cannot check the service",
        };
        tracing::warn!(round, why, "{text}");
    }

    /// A value that changes in each round, such as an age, is no news. Nor is a round in which no super checked.
    fn is_news(&mut self, checks: &OwnChecks) -> bool {
        let outcome = outcome(checks);
        let codes: BTreeSet<u16> = checks.lines.iter().map(|line| line.reason).collect();
        let is_known = self.last.as_ref().is_some_and(|(last, was_enforced, last_codes)| {
            let is_same_failure = *was_enforced == checks.is_enforced && codes.is_subset(last_codes);
            *last == outcome && (outcome == CheckOutcome::Passed || is_same_failure)
        });

        let is_news = !is_known && !checks.lines.is_empty();
        if is_news {
            self.last = Some((outcome, checks.is_enforced, codes));
        }
        is_news
    }
}

#[cfg(test)]
pub mod tests {
    use kernel::model::checks::CheckOutcome::{Failed, Passed, Unknown};
    use wire::message::CheckLine;

    use super::*;

    /// Texts of the same length stand for the same reason.
    pub fn enforced(lines: &[(CheckOutcome, &str)]) -> OwnChecks {
        let lines = lines.iter().zip(1..).map(|((outcome, text), number)| CheckLine {
            observer: format!("super-{number}"),
            outcome: *outcome,
            reason: text.len() as u16,
            text: (*text).into(),
            tried: None,
            duration_us: 0,
        });
        OwnChecks { is_enforced: true, lines: lines.collect() }
    }

    #[test]
    fn a_failure_names_the_reason_of_each_super() {
        let checks = enforced(&[(Failed, "answered 404"), (Failed, "a\nb"), (Failed, "answered 404")]);
        let expected = "the service fails its checks: answered 404 (super-1, super-3); a b (super-2)";
        assert_eq!(failure(&checks).unwrap(), expected);
        assert_eq!(failure(&enforced(&[(Failed, "answered 404"), (Passed, "")])), None);
        assert!(failure(&enforced(&[(Failed, "answered 404"), (Unknown, "")])).is_some());
    }

    #[test]
    fn only_a_change_is_logged() {
        let mut log = CheckLog::default();
        for (checks, is_news) in [
            (enforced(&[(Passed, "")]), true),
            (enforced(&[(Passed, ""), (Failed, "answered 404")]), false),
            (enforced(&[(Failed, "7 h behind")]), true),
            (enforced(&[(Failed, "8 h behind")]), false),
            (enforced(&[]), false),
            (enforced(&[(Failed, "9 h behind")]), false),
            (enforced(&[(Failed, "answered 404")]), true),
            (OwnChecks { is_enforced: false, ..enforced(&[(Failed, "answered 404")]) }, true),
            (enforced(&[(Passed, "")]), true),
        ] {
            assert_eq!(log.is_news(&checks), is_news, "{checks:?}");
        }
    }
}
