//! A member's state for people.

use api::checks::MemberChecks;
use api::members::{NodeState, OutageView, StateFilter, StateView};
use kernel::model::checks::CheckedRound;
use kernel::model::members::{AdmissionError, Member, Outage, QueueState};
use kernel::model::rounds::Condition;
use kernel::rules::rounds::status::StateReport;
use kernel::{NodeId, Standing, State};

use crate::{Diagnosis, Evidence, latest_checks};

/// Like [`OutageView::of`], with the present cause from the member's diagnosis.
pub fn diagnosed_outage(outage: &Outage, diagnosis: &Diagnosis, now_ms: u64) -> OutageView {
    OutageView { present_cause: diagnosis.changed_cause(outage).cloned(), ..OutageView::of(outage, now_ms) }
}

/// The state of a member. [`Diagnosis::of`] adds the cause and the beginning.
pub fn node_state(node: &NodeId, member: &Member, cluster: &State) -> NodeState {
    if cluster.check_key(node) == Err(AdmissionError::Expelled) {
        return NodeState::Expelled;
    }
    if member.retirement().is_some() {
        return NodeState::Retired;
    }
    if member.is_dropped() {
        return NodeState::Dropped;
    }

    // After the last round of a ban, the standing stays `banned` until the member connects again. A listed member is
    // still checked during its ban, and its failure matters more.
    let is_failing = member.hot.serves_ban && cluster.facts_of(member).condition != Condition::Up;
    if member.is_banned(cluster.rounds.settled) && !is_failing {
        return NodeState::Banned;
    }
    if matches!(member.hot.queue_state, QueueState::Outdated | QueueState::OutOutdated) {
        return NodeState::Outdated;
    }

    let expects_traffic = || cluster.running_check().is_some() && member.profile.service.is_some();
    match cluster.facts_of(member).condition {
        Condition::Up if member.hot.standing == Standing::Suspended => NodeState::Suspended,
        Condition::Up if expects_traffic() && !cluster.is_in_pool(member) => NodeState::NoTraffic,
        Condition::Up => NodeState::Up,
        Condition::Down => NodeState::Down,
        Condition::Doubtful => NodeState::Doubtful,
        Condition::Maintenance => NodeState::Maintenance,
        Condition::Unobserved => NodeState::Unknown,
        // A listed member cannot stay away: it returns to the queue with the next settlement.
        Condition::Out if member.is_listed() && member.lasting_outage().is_some() => NodeState::Down,
        Condition::Out if member.is_listed() => NodeState::Unknown,
        Condition::Out => NodeState::Absent,
    }
}

/// The state under which a member is counted. Each ban in force counts, also that of a listed member that still fails.
pub fn counted_state(node: &NodeId, member: &Member, cluster: &State) -> NodeState {
    let state = node_state(node, member, cluster);
    let is_final = matches!(state, NodeState::Expelled | NodeState::Retired);
    if member.is_banned(cluster.rounds.settled) && !is_final { NodeState::Banned } else { state }
}

/// Whether the filter selects a member.
pub fn is_selected(filter: StateFilter, node: &NodeId, member: &Member, cluster: &State) -> bool {
    match filter {
        StateFilter::NotUp => {
            let has_failed = !matches!(cluster.facts_of(member).condition, Condition::Up | Condition::Unobserved);
            has_failed && cluster.may_return(node, member)
        }
        StateFilter::Idle => {
            cluster.facts_of(member).condition == Condition::Up
                && node_state(node, member, cluster) != NodeState::Up
                && cluster.may_return(node, member)
        }
        StateFilter::Is(NodeState::Banned) => member.is_banned(cluster.rounds.settled),
        StateFilter::Is(wanted) => node_state(node, member, cluster) == wanted,
    }
}

/// Describes a member. `checks` are its latest ones, if this super has them.
pub fn state_view(node: &NodeId, member: &Member, checks: Option<&MemberChecks>, cluster: &State) -> StateView {
    Diagnosis::of(node, member, Evidence::of_checks(checks), cluster).into()
}

/// The state that a super sends to a follower; `None` if the node is no member.
pub fn state_report(node: &NodeId, checked: Option<&CheckedRound>, cluster: &State) -> Option<StateReport> {
    let member = cluster.members.get(node)?;
    // This runs for every follower in every round, and only a cause needs the checks.
    let is_up = node_state(node, member, cluster) == NodeState::Up;
    let checks = if is_up { None } else { latest_checks(node, checked, cluster) };
    let diagnosis = Diagnosis::of(node, member, Evidence::of_checks(checks.as_ref()), cluster);

    Some(StateReport {
        word: diagnosis.state.name().into(),
        cause: diagnosis.summary.unwrap_or_default(),
        since_ms: diagnosis.since_ms,
        cure: diagnosis.cure.unwrap_or_default(),
    })
}

impl From<Diagnosis> for StateView {
    fn from(Diagnosis { state, summary, since_ms, cure, .. }: Diagnosis) -> Self {
        Self { state: Some(state), state_cause: summary, state_since_ms: since_ms, state_cure: cure }
    }
}
