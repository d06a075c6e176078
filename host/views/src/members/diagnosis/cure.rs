//! Fits the cure of a fault to the member's circumstances, and chooses the command that tests it.

use api::action::{Action, ActionKind, Machine};
use api::members::{CauseKind, Fault};
use api::status::RefusalView;
use config::builtin;
use kernel::base::format::format_duration;
use kernel::base::limits::REFUSED_WAIT_MS;
use kernel::model::members::Member;
use kernel::model::rounds::{Condition, ExcuseKind, RoundFacts};
use kernel::observe::checks::secret::PLACEHOLDER;
use kernel::{NodeId, State};

use super::Subject;

const REPAIR_LISTED: &str =
    "Repair the service. The supers check it in every round, and at once if an operator runs `pingward nodes check`.";

/// Whether a member's service gave no reply that a check could read, like most others.
/// An origin that stops does not explain that.
pub fn shares_silence(member: &Member) -> bool {
    let failure = member.profile.service.as_deref().and_then(|service| service.failure);
    failure.is_some_and(|failure| failure.is_shared() && !failure.has_replied)
}

/// Whether a member failed alone in the round of these facts, and is excused only because a common cause has just ended.
/// Its failure may be its own, such as another file that it lacks.
pub fn is_catching_up(member: &Member, facts: RoundFacts) -> bool {
    let failure = member.profile.service.as_deref().and_then(|service| service.failure);
    failure.is_some_and(|failure| !failure.is_shared()) && facts.has_excuse(ExcuseKind::CommonCause)
}

/// The cure for an absent member in whose place another one is up.
fn namesake_cure(namesake: NodeId) -> String {
    format!(
        "The node {namesake} has the same name, and is up at the same address. If that is this node, it has lost its \
         key: put its old `node.key` back, and restart it. Without that file, it goes on as the new node, and the \
         points stay with the old key."
    )
}

impl Subject<'_> {
    /// The usual cure, unless the last round suggests that the owner has nothing to repair. The first rule that applies wins.
    pub(super) fn cure(&self, fault: &Fault) -> String {
        let member = self.member;
        let facts = self.cluster.facts_of(member);
        let is_doubtful = facts.condition == Condition::Doubtful;

        let cure = if let Some(namesake) = self.namesake(fault.kind) {
            return namesake_cure(namesake);
        } else if facts.condition == Condition::Maintenance {
            "The node must be up when the window ends. If you end your own window early, you keep the unused time."
        } else if fault.is_failed_check() && member.profile.service.is_none() {
            "Set `service.port` in the node's config to the port of its service, and restart the node."
        } else if is_catching_up(member, facts) {
            "Most other services do not fail like this now. Repair the service unless it catches up by itself."
        } else if facts.has_excuse(ExcuseKind::CommonCause) && shares_silence(member) {
            "Most other services fail in the same way, so a shared host, a network or a super may be the cause. Check \
             that the service works."
        } else if facts.has_excuse(ExcuseKind::CommonCause) {
            "The cause is probably the services' origin or a super. Keep the service running, and check that it catches up \
             when the others do."
        } else if facts.has_excuse(ExcuseKind::OtherSuper) {
            "Check that every super can reach the service, over IPv4 and IPv6."
        } else if facts.has_excuse(ExcuseKind::NeverPassed) {
            return fault
                .with_suspects("Repair the service. If its URL is wrong, ask the operator to correct the list.");
        } else if is_doubtful && fault.is_failed_check() {
            "The supers may be the cause. Test the service from another machine, with `pingward check`."
        } else if is_doubtful {
            "The supers may be the cause. Check that the node runs, and tell the operator if it cannot reach them."
        } else if member.is_listed() {
            return fault.with_suspects(REPAIR_LISTED);
        } else {
            return fault.cause().cure;
        };
        cure.into()
    }

    /// A namesake explains only an absence. A member that has reached a super has its key.
    pub(super) fn namesake(&self, cause: CauseKind) -> Option<NodeId> {
        let is_absent =
            matches!(cause, CauseKind::NoConnection | CauseKind::Stopped) && self.evidence.refusal.is_none();
        self.evidence.namesake.filter(|_| is_absent)
    }

    /// A node that a super refuses has reached that super, so neither its process nor its network is at fault.
    pub(super) fn refusal_cure(&self) -> Option<String> {
        let refusal = self.evidence.refusal?;
        Some(if refusal.limit.is_some() {
            "Keep the node running, and ask the operator to raise the limit or to add a super.".into()
        } else if refusal.code == RefusalView::READMITTED {
            let wait = format_duration(REFUSED_WAIT_MS);
            format!("A node that was expelled tries to connect every {wait}. Wait for that, or restart the node.")
        } else {
            "The node runs, but the supers refuse it. Its log says what you or the operator must change.".into()
        })
    }

    /// `None` if the owner can only wait.
    pub(super) fn action(&self) -> Option<Action> {
        let must_wait = match self.evidence.refusal {
            Some(refusal) => refusal.limit.is_some() || refusal.code == RefusalView::READMITTED,
            None => self.cluster.runs_again(self.member),
        };
        if must_wait { None } else { test_of(self.member, self.cluster) }
    }
}

pub(super) fn test_of(member: &Member, cluster: &State) -> Option<Action> {
    if !member.is_listed() {
        return Some(Action::from(ActionKind::Doctor).with(ActionKind::Config.of(["node.toml"])).on(Machine::Member));
    }

    let check = cluster.running_check()?;
    let url = member.profile.endpoint()?.to_string();
    Some(check_action(&url, &check.description.name, &check.config, cluster.settings.active.check_timeout_ms()))
}

/// Checks a service as the supers do. With another config or time limit, the command could pass where the supers see a
/// failure.
fn check_action(url: &str, name: &str, config: &str, timeout_ms: u64) -> Action {
    let source = if builtin::find(name).is_some() { format!("builtin:{name}") } else { "FILE".into() };
    let mut action = ActionKind::CheckUrl
        .of([url])
        .with(ActionKind::Component.of([source]))
        .with(ActionKind::PolicyConfig.of([config]));
    if config.contains(PLACEHOLDER) {
        action = action.with(ActionKind::SecretFile);
    }
    action.with(ActionKind::Timeout.of([format!("{timeout_ms}ms")]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_to_try_a_service_has_the_networks_check_and_survives_a_shell() {
        assert_eq!(
            check_action("http://[::1]", "check-http", r#"{"expect":"it's"}"#, 500).command.unwrap(),
            r#"pingward check 'http://[::1]' --component builtin:check-http --policy-config '{"expect":"it'\''s"}' --timeout 500ms"#
        );
    }
}
