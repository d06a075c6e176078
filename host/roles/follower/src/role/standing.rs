//! What a follower knows about its standing. Its status, its metrics and its notifications all read it here.

use kernel::Standing;
use kernel::model::members::{AdmissionError, HelloRejection};
use wire::message::FollowerStatus;

use super::{FollowerView, RejectionInfo};

/// A follower's standing, from a status or from a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OwnStanding<'a> {
    pub standing: Standing,
    /// Empty if there is none.
    pub reason: &'a str,
    /// Estimated end of the ban or suspension, ms since 1970.
    pub until_ms: Option<u64>,
}

impl FollowerView {
    /// Stores a refusal. If it excludes the node, the last status stays outdated even after the refusal has ended.
    pub(crate) fn set_refused(&mut self, refused: RejectionInfo) {
        let is_excluded = matches!(
            refused.refusal,
            HelloRejection::Banned { .. }
                | HelloRejection::NotAdmitted(AdmissionError::Expelled | AdmissionError::Replaced(_))
        );
        if is_excluded {
            self.outdated_round = self.status.as_ref().map(|report| report.status.round);
        }

        if !matches!(
            refused.refusal,
            HelloRejection::Banned { .. } | HelloRejection::Busy { .. } | HelloRejection::SlowDown { .. }
        ) {
            self.obstacle = Some(refused.explanation.clone());
        }

        self.refused = Some(refused);
        self.failed = None;
    }

    /// The last status, unless the follower knows that its standing has changed since. A lost connection alone shows no
    /// change, and must not end an alert about a suspension.
    pub(crate) fn current_status(&self) -> Option<&FollowerStatus> {
        let report = self.status.as_ref()?;
        let round = report.status.round;

        let precedes_exclusion = self.outdated_round.is_some_and(|outdated| round <= outdated);
        // An operator decides after the settlement of the incident's round. An incident that has ended may be from
        // before a restore, so its round cannot be compared with that of a status from the present connection.
        let precedes_incident = self.last_incident.as_ref().is_some_and(|incident| {
            let is_comparable = incident.ended_ms.is_none() || self.is_status_old;
            is_comparable && round.0 < incident.round.saturating_add(incident.by_operator.into())
        });
        (!precedes_exclusion && !precedes_incident).then_some(report)
    }

    /// `None` while the standing is unknown.
    pub(crate) fn standing(&self) -> Option<OwnStanding<'_>> {
        // A banned node receives no status, so only the refusal shows the ban.
        if let Some(HelloRejection::Banned { until_ms, reason, .. }) = self.refused.as_ref().map(|last| &last.refusal) {
            return Some(OwnStanding { standing: Standing::Banned, reason, until_ms: Some(*until_ms) });
        }

        let report = self.current_status()?;
        Some(OwnStanding { standing: report.status.standing, reason: &report.status.reason, until_ms: report.until_ms })
    }
}

#[cfg(test)]
mod tests {
    use api::members::{IncidentView, NodeState};
    use kernel::model::rounds::Presence;
    use kernel::{MemberStatus, NodeId, Points, RoundId};

    use super::*;
    use crate::role::messages::explain_rejection;

    fn report(round: u64, standing: Standing) -> FollowerStatus {
        let status = MemberStatus {
            node: NodeId([0; 32]),
            round: RoundId(round),
            presence: Presence::Down,
            standing,
            reason: String::new(),
            earned: Points::ZERO,
            wallet: Points::ZERO,
            until: None,
        };
        FollowerStatus { status, until_ms: None, warning: None, checks: None, maintenance: None, state: None }
    }

    fn suspended() -> FollowerView {
        FollowerView { status: Some(report(9, Standing::Suspended)), ..FollowerView::default() }
    }

    fn refuse(view: &mut FollowerView, refusal: HelloRejection) {
        view.set_refused(RejectionInfo { explanation: explain_rejection(&refusal), refusal, retry_ms: 0 });
    }

    fn standing(view: &FollowerView) -> Option<Standing> {
        view.standing().map(|own| own.standing)
    }

    #[test]
    fn the_standing_from_before_a_ban_does_not_return() {
        let mut view = suspended();
        refuse(&mut view, HelloRejection::Banned { until: RoundId(70), until_ms: 1, reason: String::new() });
        assert_eq!(standing(&view), Some(Standing::Banned));
        assert_eq!(view.current_status(), None, "its warning is outdated too");

        refuse(&mut view, HelloRejection::Busy { retry_ms: 1 });
        assert_eq!(standing(&view), None);
        view.refused = None;
        assert_eq!(standing(&view), None, "a super has welcomed the node");

        view.status = Some(report(12, Standing::Good));
        assert_eq!(standing(&view), Some(Standing::Good));
    }

    #[test]
    fn a_ban_does_not_hide_the_refusal_that_caused_it() {
        let ban = HelloRejection::Banned { until: RoundId(70), until_ms: 1, reason: String::new() };
        let mut view = FollowerView::default();
        view.asked_state.state = Some(NodeState::Banned);
        view.asked_state.state_cause = Some("was not connected".into());
        refuse(&mut view, ban.clone());
        assert_eq!(view.state(), view.asked_state);

        for refusal in [HelloRejection::PortTaken, ban.clone(), HelloRejection::Busy { retry_ms: 1 }, ban] {
            refuse(&mut view, refusal);
        }
        let (state, expected) = (view.state(), explain_rejection(&HelloRejection::PortTaken));
        assert_eq!(state.state, Some(NodeState::Banned));
        assert!(state.state_cause.unwrap().ends_with(&expected.what));
        assert!(state.state_cure.unwrap().contains(&expected.remedy.to_string()));
    }

    #[test]
    fn only_a_refusal_that_excludes_the_node_outdates_its_standing() {
        for (refusal, expected) in [
            (HelloRejection::NotAdmitted(AdmissionError::Expelled), None),
            (HelloRejection::NotAdmitted(AdmissionError::Replaced(NodeId([1; 32]))), None),
            (HelloRejection::Busy { retry_ms: 1 }, Some(Standing::Suspended)),
            (HelloRejection::PortTaken, Some(Standing::Suspended)),
        ] {
            let mut view = suspended();
            refuse(&mut view, refusal);
            assert_eq!(standing(&view), expected, "{:?}", view.refused);
        }
    }

    #[test]
    fn a_ban_that_began_and_ended_without_a_connection_outdates_the_standing() {
        let returned = FollowerView { is_status_old: true, ..suspended() };
        assert_eq!(standing(&returned), Some(Standing::Suspended));

        let ban = IncidentView {
            standing: Standing::Banned.into(),
            reason: None,
            round: 10,
            time_ms: 2,
            by_operator: false,
            began_ms: 1,
            ended_ms: Some(3),
        };
        assert_eq!(standing(&FollowerView { last_incident: Some(ban), ..returned }), None);
    }
}
