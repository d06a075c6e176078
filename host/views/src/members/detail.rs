//! The details of one node.

use api::checks::ServiceView;
use api::json::{non_empty, nonzero_round};
use api::kinds::Place;
use api::members::{BanNow, NodeDetail, OtherNode, RetirementView};
use kernel::model::members::{Member, QueueState, Warning};
use kernel::{NodeId, RoundId, Standing, State};

use crate::{
    Diagnosis, NodeObservation, diagnosed_outage, estimated_ms, next_maintenance, node_view, objection_view, other_view,
};

/// Describes a member.
pub fn node_detail(node: &NodeId, member: &Member, observation: &NodeObservation, state: &State) -> NodeDetail {
    let warning = observation.warning();
    let profile = &member.profile;
    let hot = &member.hot;
    let earlier_objections = profile.owner.iter().flat_map(|owner| owner.earlier_objections.iter().flatten());

    let until = if hot.standing.is_excluded() { nonzero_round(hot.until) } else { None };
    let until_ms = until.map(|until| estimated_ms(RoundId(until), state));
    let reason = non_empty(&profile.reason);
    let maintenance = next_maintenance(member, observation.now_ms, state);

    let ban = member.imposed_ban(state.rounds.settled).map(|ban| BanNow {
        until_round: ban.until.0,
        until_ms: estimated_ms(ban.until, state),
        reason: reason.clone(),
        over: ban.is_over,
        missing: member.is_missing_despite_ban(state),
    });
    let endpoint = profile.endpoint().filter(|_| observation.shows_endpoint(member));

    let diagnosis = Diagnosis::of(node, member, observation.into(), state);
    let outage = member.lasting_outage().map(|it| diagnosed_outage(it, &diagnosis, state.rounds.settled_ms));

    NodeDetail {
        node: node_view(node, member, observation, state),
        strikes: Some(hot.strikes),
        ban,
        reason,
        cause: diagnosis.cause,
        action: diagnosis.action,
        outage,
        outage_confirmed: member.confirmed_outage().is_some(),
        decided_by: profile.decided_by.map(Into::into),
        earliest_return: until_ms,
        probation_left: (hot.standing == Standing::Probation).then_some(hot.probation_left),
        maintenance,
        objection: member.objection().map(|objection| objection_view(node, objection, state)),
        earlier_objections: earlier_objections.map(|objection| objection_view(node, objection, state)).collect(),
        retirement: member.retirement().map(RetirementView::of),
        next_owner_sequence: Some(member.next_owner_sequence()),
        next_owner_key_sequence: member.owner_key().map(|_| member.sequence(true).next()),
        earned: Some(hot.earned.0),
        paid_out: Some(member.paid_out().0),
        wallet: state.wallet_balance(node).0,
        warning_causes: warning.iter().flat_map(|warning| &warning.causes).map(Into::into).collect(),
        certificate_until_ms: warning.as_ref().and_then(Warning::certificate_until_ms),
        warning: warning.map(|warning| warning.text),
        same_key: observation
            .same_key
            .clone()
            .map(|from| if observation.shows_addresses { from } else { "hidden".into() }),
        last_up_round: nonzero_round(hot.last_up),
        age_rounds: Some(hot.age),
        joined_ms: Some(profile.joined_ms),
        class: Some(profile.class),
        group: Some(profile.network_group),
        place: Some(place(hot.queue_state).into()),
        service: profile.declared_service().filter(|_| endpoint.is_some()).map(ServiceView::from),
        endpoint_approved: profile.approved_endpoint().is_some(),
        server_name: endpoint.as_ref().and_then(|endpoint| endpoint.server_name()).map(Into::into),
        checks: observation.checks.clone(),
    }
}

/// Describes a super, a validator or a bootstrap node.
pub fn other_detail(node: &NodeId, other: OtherNode<'_>, observation: &NodeObservation, state: &State) -> NodeDetail {
    NodeDetail {
        node: other_view(node, other, observation),
        wallet: state.wallet_balance(node).0,
        ..NodeDetail::default()
    }
}

const fn place(state: QueueState) -> Place {
    match state {
        QueueState::Out => Place::Out,
        QueueState::Entering => Place::Entering,
        QueueState::Queued => Place::Queued,
        QueueState::Leaving => Place::Leaving,
        QueueState::Outdated | QueueState::OutOutdated => Place::Outdated,
    }
}
