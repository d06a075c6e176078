//! The condition of one node, as its owner needs to know it. Comparing two conditions gives the notifications, so a
//! sender that missed events still reports the result, and reports nothing twice.

use std::time::Duration;

use api::checks::CheckView;
use api::kinds::Place;
use api::members::{Cause, NodeDetail, NodeView};
use api::typed::Typed;
use kernel::Standing;
use kernel::base::format::format_duration;
use kernel::model::checks::CheckOutcome;
use kernel::model::members::WarningCause;
use kernel::model::points::PayoutAddress;
use kernel::model::rounds::Presence;
use kernel::rules::members::owner::objection::ObjectionStatus;
use serde::{Deserialize, Serialize};

use crate::{Kind, Notification, Subject};

/// The condition of a node. The default is that of a healthy node. Senders store it, to continue after a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The node's standing.
    #[serde(with = "standing_name")]
    pub standing: Standing,
    /// Why it has this standing.
    #[serde(skip)]
    pub reason: Option<String>,
    /// What failed, while the node is down.
    #[serde(skip)]
    pub cause: Option<Cause>,
    /// The estimated end of a suspension or ban, ms since 1970.
    #[serde(skip)]
    pub until_ms: Option<u64>,
    /// A problem that the owner should act on.
    pub warning: Option<String>,
    /// What that warning is about; empty if an older release sent or stored it.
    #[serde(default)]
    pub warning_causes: Vec<Typed<WarningCause>>,
    /// The end of the certificate that the warning names, ms since 1970.
    pub certificate_until_ms: Option<u64>,
    /// The code of the reason, if the warning is only that a check failed.
    check_reason: Option<u16>,
    /// Set while the node is offline, with what is known about the cause.
    pub offline: Option<String>,
    /// The answer to its last objection.
    pub answer: Option<Answer>,
    /// The address to which payouts assign its points.
    pub payout_address: Option<String>,
    /// Whether the owner has retired the node. Nothing more is reported then.
    pub is_retired: bool,
    /// Whether the node came from a list, and has been taken off it.
    #[serde(default)]
    is_dropped: bool,
    /// Whether a ban explains the node's silence. After the ban, this lasts until the node is observed again.
    is_silenced_by_ban: bool,
}

mod standing_name {
    use kernel::Standing;
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(standing: &Standing, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(standing.name())
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Standing, D::Error> {
        Standing::parse(&String::deserialize(deserializer)?).ok_or_else(|| D::Error::custom("unknown standing"))
    }
}

/// An operator's answer to an objection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    time_ms: u64,
    status: Typed<ObjectionStatus>,
    text: String,
}

impl Condition {
    /// The condition that follows this one, from an answer of `GET /v1/nodes/{node}`; `None` if that is no follower.
    pub fn updated(&self, detail: &NodeDetail, offline_after: Duration) -> Option<Self> {
        let node = &detail.node;
        let standing = node.standing.as_ref()?.known()?;
        // A listed node serves its ban with the standing `suspended`.
        let standing = if detail.ban.is_some() { Standing::Banned } else { standing };

        let presence = node.presence.as_ref().and_then(Typed::known);
        let is_in_maintenance = detail.maintenance.as_ref().is_some_and(|window| window.is_active());

        // A node that returns may connect to other supers than the one that answers here.
        let is_returning = node.presence.is_none() && (node.queued || detail.place == Some(Place::Entering.into()));
        let is_silenced_by_ban = match &detail.ban {
            Some(ban) => !ban.missing,
            None => self.is_silenced_by_ban && is_returning,
        };
        let is_excused = is_silenced_by_ban || is_in_maintenance;
        let offline = self.offline_reason(node, is_excused, offline_after);

        let objections = detail.earlier_objections.iter().chain(&detail.objection);
        let answer = objections.max_by_key(|objection| objection.answered_ms).and_then(|objection| {
            Some(Answer {
                time_ms: objection.answered_ms?,
                status: objection.status.clone(),
                text: objection.answer.clone()?,
            })
        });

        // A warning about a certificate lasts for days, and must not hide a failed check.
        let shows_check = detail.warning.is_none() || is_only_certificate(&detail.warning_causes);
        let check = node.check.as_ref().filter(|check| shows_check && check.warning().is_some());
        let warnings = check.and_then(CheckView::warning).into_iter().chain(detail.warning.clone());
        let check_cause = check.map(|_| WarningCause::FailedCheck.into());
        let mut next = Self {
            standing,
            reason: detail.reason.clone(),
            cause: detail.cause.clone(),
            until_ms: detail.earliest_return,
            warning: warnings.reduce(|first, second| format!("{first}; {second}")),
            warning_causes: detail.warning_causes.iter().cloned().chain(check_cause).collect(),
            certificate_until_ms: detail.certificate_until_ms,
            check_reason: check.and_then(|check| check.reason_code),
            offline,
            answer,
            payout_address: node.payout_address.clone(),
            is_retired: node.retired,
            is_dropped: node.list.as_ref().is_some_and(|list| list.dropped),
            is_silenced_by_ban,
        };

        let is_unchecked = node.check.as_ref().is_some_and(|check| check.outcome == CheckOutcome::Unknown);
        if presence != Some(Presence::Up) || is_unchecked && self.check_reason.is_some() {
            next.keep_warning_of(self);
        }
        Some(next)
    }

    /// The next value of `offline`: why the node counts as offline, or `None` if it does not. `is_excused` means that a
    /// ban or maintenance explains its silence.
    fn offline_reason(&self, node: &NodeView, is_excused: bool, offline_after: Duration) -> Option<String> {
        // A listed node has no stream. Its failed checks are reported as a warning.
        if node.list.is_some() {
            return None;
        }
        let presence = node.presence.as_ref().and_then(Typed::known);
        if presence == Some(Presence::Up) || node.answered {
            return None;
        }

        let is_down = presence == Some(Presence::Down);
        let is_silent = is_down || !node.connected;
        match node.last_answer_ago_ms {
            Some(ms) if is_silent && !is_excused && Duration::from_millis(ms) >= offline_after => {
                Some(format!("its last answer was {} ago", format_duration(ms)))
            }
            None if is_down && !is_excused => Some("it has never answered".into()),
            // Nothing shows that the node has failed or returned, so it stays offline or online.
            Some(_) | None => self.offline.clone(),
        }
    }

    /// Keeps the old warning, that of `before`, if its end would be a false all-clear. Call this unless the node is known
    /// to serve, because a ban or a suspect round also removes a warning.
    ///
    /// The old warning survives if no new one needs attention, or if the new one is only about a certificate. An old
    /// warning that is only about a certificate does not survive, unless the node is dropped from its list.
    pub fn keep_warning_of(&mut self, before: &Self) {
        // Neither a ban nor a suspect round removes a warning about a certificate, so its end is real.
        let is_end_reliable = is_only_certificate(&before.warning_causes) && !self.is_dropped;
        if is_end_reliable {
            return;
        }

        let looks_cleared = !self.needs_attention();
        let looks_cleared_except_certificate = is_only_certificate(&self.warning_causes) && before.needs_attention();
        if looks_cleared || looks_cleared_except_certificate {
            self.warning.clone_from(&before.warning);
            self.warning_causes.clone_from(&before.warning_causes);
            self.certificate_until_ms = before.certificate_until_ms;
            self.check_reason = before.check_reason;
        }
    }

    /// Some policies pay only in a few rounds, and each pause would be a notification.
    fn needs_attention(&self) -> bool {
        self.warning.is_some() && self.warning_causes != [WarningCause::NoPoints]
    }

    /// The condition to compare a first one with: current problems are then reported, and old news is not.
    pub fn without_problems(&self) -> Self {
        let answer = self.answer.clone();
        let payout_address = self.payout_address.clone();
        Self { answer, payout_address, is_retired: self.is_retired, ..Self::default() }
    }

    /// The notifications about the change from `before` to this condition.
    pub fn changes_since(&self, before: &Self, subject: Subject<'_>) -> Vec<Notification> {
        let mut all = Vec::new();
        if let Some(answer) = &self.answer
            && self.answer != before.answer
        {
            all.push(subject.answer(&answer.status, Some(&answer.text)));
        }

        // This is how an owner learns that a thief uses the key.
        if self.payout_address != before.payout_address {
            let (predicate, detail) = match self.payout_address.as_deref() {
                Some(PayoutAddress::HIDDEN) => ("has a hidden", Some("this watcher cannot see whether it changes")),
                Some(address) => ("has a new", Some(address)),
                None => ("no longer has a", None),
            };
            all.push(subject.notification(Kind::Alert, &format!("{predicate} payout address"), detail));
        }

        if self.is_retired {
            if !before.is_retired {
                all.push(subject.retired(None));
            }
            return all;
        }

        if self.is_dropped && !before.is_dropped {
            let alert =
                subject.notification(Kind::Alert, "was dropped from its list", Some("it is neither checked nor paid"));
            all.push(Notification { reports_leaving: true, ..alert.in_plural("were dropped from their lists", "") });
        } else if before.is_dropped && !self.is_dropped {
            let resolved = subject.notification(Kind::Resolved, "is no longer dropped from its list", None);
            all.push(resolved.in_plural("are no longer dropped from their lists", ""));
        }

        match (&before.offline, &self.offline) {
            (None, Some(why)) => {
                all.push(subject.notification(Kind::Offline, "is offline", Some(why)).in_plural("are offline", ""))
            }
            (Some(_), None) => {
                all.push(subject.notification(Kind::Online, "is online again", None).in_plural("are online again", ""))
            }
            (None, None) | (Some(_), Some(_)) => {}
        }

        if self.standing != before.standing {
            all.push(subject.standing(self.standing, self.reason.as_deref(), self.until_ms, self.cause.as_ref()));
        }

        let had_other_problem = before.needs_attention() && !is_only_certificate(&before.warning_causes);
        if had_other_problem && is_only_certificate(&self.warning_causes) {
            all.push(subject.cleared_except_certificate());
        }

        if let Some(warning) = &self.warning
            && self.has_new_warning(before)
        {
            all.push(self.report_warning(warning, before, subject));
        } else if before.needs_attention() && !self.needs_attention() {
            all.push(Notification { clears_certificate: has_certificate(&before.warning_causes), ..subject.cleared() });
        }

        all
    }

    /// Words a warning. Only an early warning of a suspension, ban or hold names what failed.
    fn report_warning(&self, warning: &str, before: &Self, subject: Subject<'_>) -> Notification {
        use WarningCause::{Ban, Certificate, FailedCheck, Hold, Suspension};

        let mut causes = self.warning_causes.iter().map(Typed::known);
        let is_early = causes.clone().any(|cause| matches!(cause, Some(Suspension | Ban | Hold)));
        let cause = if is_early { self.cause.as_ref() } else { None };

        let is_only_failure = causes.all(|cause| match cause {
            Some(Suspension | Ban | Hold | FailedCheck) => true,
            Some(Certificate) => !self.has_new_certificate(before),
            _ => false,
        });
        if is_only_failure { subject.failure_warning(warning, cause) } else { subject.warning(warning, cause) }
    }

    fn has_new_certificate(&self, before: &Self) -> bool {
        self.certificate_until_ms.is_some() && self.certificate_until_ms != before.certificate_until_ms
    }

    /// Whether the warning is about another problem than the one before it. A countdown changes its text in each round,
    /// and must not cause a notification each time.
    fn has_new_warning(&self, before: &Self) -> bool {
        if !self.needs_attention() {
            return false;
        }

        let mut causes = self.warning_causes.iter().filter(|cause| **cause != WarningCause::NoPoints);
        let has_new_cause = causes.any(|cause| !before.warning_causes.contains(cause));
        let has_new_reason = self.check_reason.zip(before.check_reason).is_some_and(|(now, before)| now != before);
        if before.warning.is_none() {
            return true;
        }
        has_new_cause && !before.warning_causes.is_empty() || has_new_reason || self.has_new_certificate(before)
    }
}

fn has_certificate(causes: &[Typed<WarningCause>]) -> bool {
    causes.contains(&WarningCause::Certificate.into())
}

/// Whether a certificate is all that needs attention.
fn is_only_certificate(causes: &[Typed<WarningCause>]) -> bool {
    has_certificate(causes)
        && causes.iter().all(|cause| matches!(cause.known(), Some(WarningCause::Certificate | WarningCause::NoPoints)))
}

#[cfg(test)]
mod tests {
    use api::members::ListMembership;
    use kernel::NodeId;

    use super::*;

    #[test]
    fn a_warning_is_new_only_with_a_new_cause() {
        let warned = |text: &str, causes: &[&'static str]| Condition {
            warning: Some(text.into()),
            warning_causes: causes.iter().map(|cause| Typed::read((*cause).into())).collect(),
            ..Condition::default()
        };

        let first = warned("suspended in about 10 s and banned in about 1 min", &["suspension", "ban"]);
        assert!(first.has_new_warning(&Condition::default()));
        assert!(!warned("banned in about 500 ms", &["ban"]).has_new_warning(&first));
        assert!(warned("banned in about 500 ms; update the node", &["ban", "outdated"]).has_new_warning(&first));
        assert!(!first.has_new_warning(&warned("stored by an older release", &[])));

        assert!(!warned("no points", &["no_points"]).has_new_warning(&Condition::default()));

        let failed = |reason| Condition { check_reason: Some(reason), ..warned("it failed", &["failed_check"]) };
        assert!(failed(2).has_new_warning(&failed(1)) && !failed(1).has_new_warning(&failed(1)));
    }

    #[test]
    fn a_stored_condition_keeps_a_cause_of_a_later_release() {
        let stored = serde_json::json!({ "standing": "warned", "warning": "it is hot", "warning_causes": ["ban", "heat"],
            "is_retired": false, "is_silenced_by_ban": false });
        let condition = Condition::deserialize(&stored).unwrap();

        let causes: Vec<_> = condition.warning_causes.iter().map(Typed::known).collect();
        assert_eq!(causes, [Some(WarningCause::Ban), None]);
        assert_eq!(serde_json::json!(condition.warning_causes), stored["warning_causes"]);
    }

    #[test]
    fn a_listed_node_is_never_offline_but_its_failed_check_and_its_drop_are_reported() {
        let mut condition = Condition::default();
        let mut update = |outcome: &'static str, presence: &'static str, dropped: bool| {
            let node = NodeView {
                standing: Some(Standing::Good.into()),
                list: Some(ListMembership { name: "mirrors".into(), id: "a".into(), dropped }),
                presence: Some(Typed::read(presence.into())),
                check: Some(CheckView { outcome: Typed::read(outcome.into()), ..CheckView::default() }),
                ..NodeView::default()
            };
            let next = condition.updated(&NodeDetail { node, ..NodeDetail::default() }, Duration::ZERO).unwrap();
            let changes = next.changes_since(&condition, Subject { node: NodeId([0; 32]), name: None, time_ms: 0 });
            condition = next;
            changes.iter().map(|notification| notification.kind).collect::<Vec<_>>()
        };

        assert_eq!(update("passed", "up", false), []);
        assert_eq!(update("failed", "down", false), [Kind::Warning]);
        assert_eq!(update("failed", "down", true), [Kind::Alert]);
        assert_eq!(update("failed", "down", true), []);
        assert_eq!(update("unknown", "down", true), [], "a missing result is no all-clear");
        assert_eq!(update("passed", "up", false), [Kind::Resolved, Kind::Cleared]);
    }

    #[test]
    fn a_certificate_is_reported_once_and_neither_hides_nor_repeats_a_failure() {
        let mut condition = Condition::default();
        let until_ms = std::cell::Cell::new(1);
        let mut update = |outcome: &'static str, presence: &'static str, causes: &[&'static str]| {
            let node = NodeView {
                standing: Some(Standing::Good.into()),
                list: Some(ListMembership { name: "mirrors".into(), id: "a".into(), dropped: false }),
                presence: Some(Typed::read(presence.into())),
                check: Some(CheckView { outcome: Typed::read(outcome.into()), ..CheckView::default() }),
                ..NodeView::default()
            };
            let warning = causes.first().map(|_| causes.join("; "));
            let warning_causes = causes.iter().map(|cause| Typed::read((*cause).into())).collect();
            let certificate_until_ms = causes.contains(&"certificate").then_some(until_ms.get());
            let detail = NodeDetail { node, warning, warning_causes, certificate_until_ms, ..NodeDetail::default() };
            let next = condition.updated(&detail, Duration::ZERO).unwrap();
            let changes = next.changes_since(&condition, Subject { node: NodeId([0; 32]), name: None, time_ms: 0 });
            condition = next;
            changes.iter().map(|sent| (sent.kind, sent.warns_of_failure)).collect::<Vec<_>>()
        };

        assert_eq!(update("passed", "up", &["certificate"]), [(Kind::Warning, false)]);
        assert_eq!(update("passed", "up", &["certificate", "no_points"]), []);
        assert_eq!(update("failed", "up", &["certificate"]), [(Kind::Warning, true)]);
        assert_eq!(update("passed", "up", &["certificate"]), [(Kind::Cleared, false)]);
        assert_eq!(update("failed", "up", &["certificate"]), [(Kind::Warning, true)]);
        assert_eq!(update("failed", "down", &["ban", "certificate"]), [(Kind::Warning, true)]);
        assert_eq!(update("unknown", "unknown", &["certificate"]), []);
        assert_eq!(update("failed", "down", &["ban", "certificate"]), []);
        assert_eq!(update("passed", "up", &["certificate"]), [(Kind::Cleared, false)]);

        until_ms.set(2);
        assert_eq!(update("passed", "up", &["certificate"]), [(Kind::Warning, false)]);
        assert_eq!(update("passed", "up", &["certificate"]), []);
        assert_eq!(update("unknown", "unknown", &[]), [(Kind::Cleared, false)]);
    }

    #[test]
    fn each_change_of_the_payout_address_is_reported_but_not_the_first_reading() {
        let subject = Subject { node: NodeId([0; 32]), name: None, time_ms: 0 };
        let with = |address: &str| Condition { payout_address: Some(address.into()), ..Condition::default() };
        let texts = |after: &Condition, before: &Condition| -> Vec<String> {
            after.changes_since(before, subject).into_iter().map(|notification| notification.text).collect()
        };

        assert!(texts(&with("mine"), &with("mine").without_problems()).is_empty());
        assert_eq!(texts(&with("theirs"), &with("mine")), ["node (00000000) has a new payout address: theirs"]);
        let hidden = "node (00000000) has a hidden payout address: this watcher cannot see whether it changes";
        assert_eq!(texts(&with(PayoutAddress::HIDDEN), &with("mine")), [hidden]);
        assert_eq!(texts(&Condition::default(), &with("mine")), ["node (00000000) no longer has a payout address"]);
    }
}
