//! Says why a member has its state, and since when.

use api::checks::MemberChecks;
use api::members::{Cause, CauseKind, NodeState};
use api::text::after_standing;
use kernel::Standing;
use kernel::model::members::{KeyStatus, OutageCause, QueueState};
use kernel::model::rounds::Observation;

use super::Subject;

impl Subject<'_> {
    /// The words that follow the node's name; `None` if it is up. `cause` is the reason why it does not serve.
    pub(super) fn summary(&self, state: NodeState, cause: Option<&Cause>) -> Option<String> {
        let member = self.member;
        let reason = |standing: Standing| after_standing(standing.name(), Some(&member.profile.reason));

        Some(match state {
            NodeState::Up => return None,
            NodeState::NoTraffic => self.why_no_traffic(),
            NodeState::Suspended => format!("works, but was suspended{}", reason(Standing::Suspended)),
            NodeState::Banned if member.hot.serves_ban => format!("works, but was banned{}", reason(Standing::Banned)),
            NodeState::Down | NodeState::Doubtful => self.why_failing(cause)?,
            NodeState::Maintenance => "is in maintenance that its owner or an operator has declared".into(),
            NodeState::Absent => self.why_absent(cause),
            NodeState::Banned if member.profile.decided_by.is_none() => {
                with_reason("was banned by an operator", &member.profile.reason)
            }
            NodeState::Banned => match cause {
                Some(cause) => cause.text.clone(),
                None => format!("was banned{}", reason(Standing::Banned)),
            },
            NodeState::Outdated => "runs a release that the network does not accept".into(),
            NodeState::Retired => with_reason("was retired by its owner", &member.retirement()?.reason),
            NodeState::Expelled => with_reason("was expelled by an operator", self.expulsion()?.1),
            NodeState::Dropped => "was dropped from its list".into(),
            NodeState::Unknown => self.why_unknown(),
        })
    }

    fn why_failing(&self, cause: Option<&Cause>) -> Option<String> {
        let Self { member, cluster, .. } = *self;
        let text = match cause {
            Some(cause) => cause.text.clone(),
            None => Cause::of_outage(&member.lasting_outage()?.cause).text,
        };

        let has_result = cluster.facts_of(member).observation != Observation::Unobserved;
        if has_result || cluster.runs_again(member) {
            return Some(text);
        }
        Some(format!("{text}, and {}", self.why_unknown()))
    }

    fn why_no_traffic(&self) -> String {
        let Self { member, evidence, cluster, .. } = *self;
        // While checks are only observed, a follower that fails them is up.
        if let Some(check) = evidence.checks.and_then(MemberChecks::failure) {
            return Cause::new(CauseKind::FailedCheck, Some(check)).text;
        }

        if member.is_drained() {
            return "works, but has the weight 0".into();
        }
        if member.hot.queue_state == QueueState::Leaving {
            return Cause::new(CauseKind::Stopped, None).text;
        }
        if cluster.expects_maintenance(member, 1) {
            return "works, but maintenance is declared for it".into();
        }

        if let Some(check) = evidence.checks.and_then(MemberChecks::any_failure) {
            let reply = check.text.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
            return format!("failed its check at {}{reply}", check.observer);
        }

        match cluster.pool_return_round(member) {
            Some(round) => format!("has failed repeatedly, and must keep working until round {round} to get traffic"),
            None => "must pass its next check to get traffic".into(),
        }
    }

    fn why_absent(&self, cause: Option<&Cause>) -> String {
        const NOT_RETURNED: &str = "has not returned since its ban ended";
        let is_after_ban = self.member.hot.standing == Standing::Banned;
        let outage = self.member.lasting_outage().map(|outage| &outage.cause);

        match cause {
            Some(cause) if cause.kind == CauseKind::RunsAgain => return cause.text.clone(),
            Some(cause) if is_after_ban => return format!("{}, and {NOT_RETURNED}", cause.text),
            _ if is_after_ban || outage == Some(&OutageCause::Banned) => return NOT_RETURNED.into(),
            _ => {}
        }

        let kind = if outage == Some(&OutageCause::Stopped) { CauseKind::Stopped } else { CauseKind::NoConnection };
        Cause::new(kind, None).text
    }

    fn why_unknown(&self) -> String {
        if self.member.is_listed() && self.cluster.running_check().is_none() {
            return "is not checked, because the network runs no check".into();
        }
        match self.evidence.checks.and_then(MemberChecks::unknown_reason) {
            Some(reason) => with_reason("could not be checked", reason),
            None if self.member.hot.age == 0 => "waits for its first result".into(),
            None => "has no result in the last round".into(),
        }
    }

    pub(super) fn since_ms(&self, state: NodeState) -> Option<u64> {
        let Self { member, cluster, .. } = *self;
        let profile = &member.profile;
        let returned_ms = profile.outages.as_ref().map(|outages| outages.ended_ms).max(profile.restriction_changed_ms);

        match state {
            NodeState::Up | NodeState::Suspended => returned_ms,
            // A window takes a node out of the pool even if it serves.
            NodeState::NoTraffic => {
                let now_ms = cluster.rounds.settled_ms;
                let start_ms = member.next_window(cluster, now_ms).map(|(window, _)| window.start_ms);
                returned_ms.max(start_ms.filter(|start_ms| *start_ms <= now_ms))
            }
            NodeState::Down
            | NodeState::Doubtful
            | NodeState::Maintenance
            | NodeState::Absent
            | NodeState::Outdated => {
                member.lasting_outage().map(|outage| outage.from_ms).or_else(|| cluster.last_served_ms(member))
            }
            NodeState::Banned | NodeState::Dropped => profile.restriction_changed_ms,
            NodeState::Retired => Some(member.retirement()?.time_ms),
            NodeState::Expelled => Some(self.expulsion()?.0),
            NodeState::Unknown => Some(cluster.last_served_ms(member).unwrap_or(profile.joined_ms)),
        }
    }

    /// The time and the reason.
    fn expulsion(&self) -> Option<(u64, &str)> {
        match self.cluster.key_status(self.node)? {
            KeyStatus::Expelled { time_ms, reason } => Some((*time_ms, reason)),
            KeyStatus::Admitted(_) | KeyStatus::Replaced { .. } => None,
        }
    }
}

fn with_reason(what: &str, reason: &str) -> String {
    if reason.is_empty() { what.into() } else { format!("{what}: {reason}") }
}
