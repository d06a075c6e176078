//! What is wrong with a member, beyond the cause of its state.

use api::checks::MemberChecks;
use api::members::NodeWarning;
use api::status::RefusalView;
use kernel::State;
use kernel::model::members::{Member, Warning};

use crate::NodeObservation;

/// All problems of a member, first those that cost it pay or traffic now.
pub fn node_warnings(member: &Member, observation: &NodeObservation, state: &State) -> Vec<NodeWarning> {
    let mut all = Vec::new();

    if let Some(refusal) = observation.refusal.as_ref() {
        let text = match &refusal.limit {
            Some(limit) => {
                format!("it tries to connect, but is refused at a limit ({limit}), which costs no strikes")
            }
            None if refusal.code == RefusalView::READMITTED => refusal.reason.clone(),
            None => format!("it tries to connect, but the supers refuse it: {}", refusal.reason),
        };
        all.push(node_warning(NodeWarning::REFUSED, text));
    }

    let lacks_place = state.running_check().is_some() && member.profile.service.is_some() && !state.is_in_pool(member);
    let mut checks = observation.checks.iter().chain(&observation.earlier_checks).filter(|_| lacks_place);
    all.extend(checks.find_map(last_failure).map(|text| node_warning(NodeWarning::LAST_FAILURE, text)));

    let from = observation.same_key.as_deref();
    let same_key = from.map(|from| Warning::about_same_key(observation.shows_addresses.then_some(from)));
    for warning in same_key.iter().chain(&observation.warnings) {
        all.extend(warning.causes.first().map(|cause| node_warning(cause.name(), warning.text.clone())));
    }
    all
}

fn node_warning(cause: &'static str, text: String) -> NodeWarning {
    let warning = NodeWarning { cause: cause.into(), text, detail: false };
    NodeWarning { detail: warning.is_early() || cause == NodeWarning::LAST_FAILURE, ..warning }
}

fn last_failure(checks: &MemberChecks) -> Option<String> {
    let check = checks.any_failure()?;
    let when =
        if checks.spot_ms.is_some() { "outside of the rounds".into() } else { format!("in round {}", checks.round) };
    let reply = check.text.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
    Some(format!("its latest failed check was that of {} {when}{reply}", check.observer))
}
