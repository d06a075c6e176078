//! The notifications of a validator to its own operator: that it signs no statements, that a self-check fails, and that
//! the signing policy has changed.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use api::answer::Answer;
use api::status::SigningPolicyView;
use api::typed::Typed;
use kernel::Digest;
use local::json_file::JsonFile;
use net::cluster_time::system_time_ms;
use notify::delivery::AlertStatus;
use notify::{Kind, Notification, Sink};
use serde::{Deserialize, Serialize};

use crate::ValidatorPart;
use crate::self_checks::Answers;
use crate::statements::Progress;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// What the hooks have been sent.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Reported {
    /// The code of the open alert about statements.
    alert: Option<String>,
    /// The summary of each open alert of a self-check, by its code.
    #[serde(default)]
    self_checks: BTreeMap<String, String>,
    /// The digest of the signing policy.
    policy: Option<Typed<Digest>>,
}

impl Reported {
    fn update(&mut self, name: &str, progress: &Progress, policy: Option<SigningPolicyView>) -> Vec<Notification> {
        let notification = |kind, text: String| Notification::new(kind, system_time_ms(), &text);
        let checked = progress.checked;
        let code = progress.alert.as_ref().map(|alert| alert.code.to_string());
        let mut all = Vec::new();

        if progress.has_result && self.alert != code {
            if let Some(ended) = std::mem::replace(&mut self.alert, code) {
                let text = match progress.alert {
                    None => format!("resolved on {name}: it checks rounds again, and has reached round {checked}"),
                    Some(_) => format!("resolved on {name}: {ended}; the next alert has the present cause"),
                };
                all.push(notification(Kind::Resolved, text).of_alert(ended));
            }
            if let Some(alert) = &progress.alert {
                let text = format!("alert on {name}, after round {checked}: {}; {}", alert.summary, alert.hint);
                all.push(notification(Kind::Alert, text).of_alert(alert.code.to_string()));
            }
        }

        // Its name is known once it is compiled. The first policy is no change.
        if let Some(policy) = policy.filter(|policy| policy.name.is_some())
            && self.policy.replace(policy.digest.clone()).is_some_and(|before| before != policy.digest)
        {
            all.push(notification(Kind::Warning, format!("{name} signs records by a new policy: {policy}")));
        }
        all
    }

    fn update_self_checks(&mut self, name: &str, answers: &Answers) -> Vec<Notification> {
        let mut all = Vec::new();
        for (code, answer) in answers {
            let code = code.name();
            let change = match answer {
                Answer::Present(alert) if !self.self_checks.contains_key(code) => {
                    self.self_checks.insert(code.into(), alert.summary.clone());
                    Some((Kind::Alert, format!("alert on {name}: {}; {}", alert.summary, alert.hint)))
                }
                Answer::Absent => self
                    .self_checks
                    .remove(code)
                    .map(|summary| (Kind::Resolved, format!("resolved on {name}: {summary}"))),
                Answer::Present(_) | Answer::Unknown => None,
            };
            all.extend(
                change.map(|(kind, text)| Notification::new(kind, system_time_ms(), &text).of_alert(code.to_owned())),
            );
        }
        all
    }

    fn status(&self, code: &str, progress: &Progress, answers: &Answers) -> AlertStatus {
        match answers.iter().find(|(other, _)| other.name() == code) {
            Some((_, Answer::Present(_))) => AlertStatus::Firing,
            Some((_, Answer::Absent)) => AlertStatus::Ended,
            Some((_, Answer::Unknown)) => AlertStatus::Unknown,
            None if !progress.has_result => AlertStatus::Unknown,
            None if self.alert.as_deref() == Some(code) => AlertStatus::Firing,
            None => AlertStatus::Ended,
        }
    }
}

/// Never returns.
pub(crate) async fn run(name: String, part: Arc<ValidatorPart>, file: Option<PathBuf>, sink: Sink) {
    let (mut file, mut reported) = JsonFile::open::<Reported>(file);
    loop {
        let progress = part.progress.borrow().clone();
        reported.update(&name, &progress, part.signer.active_policy()).into_iter().for_each(|one| sink.send(one));
        let answers = part.self_checks();
        reported.update_self_checks(&name, &answers).into_iter().for_each(|one| sink.send(one));
        sink.review_paused_alerts(|code| reported.status(code, &progress, &answers));

        sink.store().await;
        file.store(&reported).await;
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use api::status::AlertCode;
    use kernel::RoundId;

    use super::*;

    #[test]
    fn a_failed_self_check_is_sent_once_and_gets_its_end() {
        let mut reported = Reported::default();
        let mut kinds = |is_file_gone| {
            let sent = reported.update_self_checks("v", &crate::self_checks::answers(is_file_gone, None));
            sent.into_iter().map(|one| one.kind).collect::<Vec<_>>()
        };
        assert_eq!(
            [false, true, true, false].map(&mut kinds),
            [vec![], vec![Kind::Alert], vec![], vec![Kind::Resolved]]
        );
    }

    #[test]
    fn an_alert_ends_only_with_a_checked_round_and_a_policy_is_reported_when_it_changes() {
        let mut reported = Reported::default();
        let mut kinds = |alert: Option<AlertCode>, has_result, digest: &str| {
            let progress = Progress { checked: RoundId(7), alert: alert.map(|code| code.alert("", "")), has_result };
            let policy = SigningPolicyView { digest: digest.into(), name: Some("sign 1".into()) };
            reported.update("v", &progress, Some(policy)).into_iter().map(|one| one.kind).collect::<Vec<_>>()
        };

        assert_eq!(kinds(None, true, "a"), []);
        assert_eq!(kinds(Some(AlertCode::StatementRefused), true, "a"), [Kind::Alert]);
        assert_eq!(kinds(None, false, "a"), [], "a restart ends nothing");
        assert_eq!(kinds(Some(AlertCode::StatementRefused), true, "b"), [Kind::Warning]);
        assert_eq!(kinds(None, true, "b"), [Kind::Resolved]);
    }
}
