//! A member or a super as a row of a list.

use api::checks::MemberChecks;
use api::json::{format_ip, non_empty, nonzero_round};
use api::members::{FormerKey, ListMembership, NodeView, OtherNode, ReportedView, labels_of, points_of};
use api::typed::Typed;
use config::Role;
use kernel::model::members::{AdmissionError, Member, Warning};
use kernel::{NodeId, RoundId, State};
use wire::bulletin::Refusal;
use wire::records::NodeInfo;

use crate::{Diagnosis, last_round_excuse, node_warnings, reliability_columns, url_of};

/// What this super observes of a node at the moment, in addition to the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct NodeObservation {
    /// Whether the node has a stream to this super.
    pub connected: bool,
    /// Seats of the other supers, one bit each.
    pub other_seats: u8,
    /// When its last pong arrived, ms since 1970.
    pub last_pong_ms: Option<u64>,
    /// Round trip of its last pong, µs.
    pub rtt_us: Option<u32>,
    /// The cluster's current time, ms since 1970.
    pub now_ms: u64,
    /// Address of another machine that connects with the same key.
    pub same_key: Option<String>,
    /// Whether the client may see addresses.
    pub shows_addresses: bool,
    /// Whether the client may not see its payout address.
    pub hides_payout_address: bool,
    /// The protocol versions that the cluster accepts, if the node supports none of them.
    pub accepted_versions: Option<String>,
    /// Whether its endpoint is in the pool.
    pub in_pool: bool,
    /// Its latest checks.
    pub checks: Option<MemberChecks>,
    /// Its checks in the round of its last failure, if those are read from history.
    pub earlier_checks: Option<MemberChecks>,
    /// Why a super refuses it.
    pub refusal: Option<Refusal>,
    /// What the policies and the cluster's settings mean for it.
    pub warnings: Vec<Warning>,
    /// What it has reported in the last settled round.
    pub reported: ReportedView,
}

impl NodeObservation {
    /// [`Self::warnings`] in one.
    pub fn warning(&self) -> Option<Warning> {
        Warning::join(self.warnings.iter().cloned().map(Some))
    }

    /// The pool and the lists are public, so their endpoints are no secret.
    pub(crate) fn shows_endpoint(&self, member: &Member) -> bool {
        self.shows_addresses || self.in_pool || member.is_listed()
    }
}

/// Estimates when a round was or will be settled, ms since 1970; rounds can be late.
pub(crate) fn estimated_ms(round: RoundId, state: &State) -> u64 {
    let rounds_ago = state.rounds.settled.since(round);
    let ago_ms = rounds_ago.saturating_mul(state.settings.active.interval_ms);
    if rounds_ago == 0 { state.round_end_ms(round) } else { state.rounds.settled_ms.saturating_sub(ago_ms) }
}

/// Describes a member.
pub fn node_view(node: &NodeId, member: &Member, observation: &NodeObservation, state: &State) -> NodeView {
    let profile = &member.profile;
    let hot = &member.hot;
    let settled_rtt = (hot.rtt_us != 0).then_some(hot.rtt_us);
    let facts = state.facts_of(member);

    // A member has neither an address nor a version until its first hello.
    let has_said_hello = member.has_said_hello();
    let shows_source = observation.shows_addresses && has_said_hello;

    NodeView {
        node: node.into(),
        name: non_empty(&profile.name),
        role: Role::Follower.into(),
        state: Diagnosis::of(node, member, observation.into(), state).into(),
        ip: shows_source.then(|| format_ip(&profile.ip)),
        port: shows_source.then_some(profile.port),
        list: ListMembership::of(member),
        labels: labels_of(member),
        rest: profile.rest.clone().filter(|_| observation.shows_addresses),
        address: profile.address.clone().filter(|_| observation.shows_addresses),
        version: has_said_hello.then(|| profile.version.to_string()),
        software: non_empty(&profile.software),
        standing: Some(hot.standing.into()),
        banned: member.is_banned(state.rounds.settled),
        ban_ended: member.ban(state.rounds.settled).is_some_and(|ban| ban.is_over),
        connected: is_connected(member, observation),
        queued: hot.queue_state.is_queued(),
        retired: member.retirement().is_some(),
        expelled: state.check_key(node) == Err(AdmissionError::Expelled),
        points: Some(points_of(member)),
        owner: member.owner_key().map(Into::into),
        payout_address: member.payout_address().map(|address| address.shown(!observation.hides_payout_address)),
        payout_address_refused: member.payout_address().is_some() && state.accepted_address(member).is_none(),
        next_key: state.next_key(node).map(Into::into),
        former_keys: FormerKey::all_of(member),
        condition: Some(facts.condition.into()),
        observation: Some(facts.observation.into()),
        excuse: last_round_excuse(member, facts, state),
        last_served_ms: last_success_ms(member, state),
        presence: Typed::observed(hot.presence).filter(|_| hot.queue_state.is_queued()),
        answered: member.has_answered(),
        joined_round: nonzero_round(profile.joined),
        last_pong_ms: observation.last_pong_ms,
        rtt_us: observation.rtt_us.or(settled_rtt),
        last_answer_ago_ms: last_answer_ms(member, observation, state).map(|at| observation.now_ms.saturating_sub(at)),
        reported: observation.reported.clone(),
        reliability: reliability_columns(member, state),
        outdated: observation.accepted_versions.clone(),
        endpoint: profile
            .endpoint()
            .filter(|_| observation.shows_endpoint(member))
            .map(|endpoint| endpoint.to_string()),
        url: url_of(member, state).filter(|_| observation.shows_endpoint(member)),
        in_pool: observation.in_pool,
        check: observation.checks.as_ref().and_then(MemberChecks::deciding).cloned(),
        warnings: node_warnings(member, observation, state),
    }
}

/// When a member last served in a round or passed a spot check, ms since 1970; `None` if it never did.
pub fn last_success_ms(member: &Member, state: &State) -> Option<u64> {
    state.last_served_ms(member).max(state.spot_pass_ms(member))
}

/// When a member last answered a super, ms since 1970; estimated if it has no stream to this one. `None` if it never
/// answered, or is listed and so gets no pings.
pub fn last_answer_ms(member: &Member, observation: &NodeObservation, state: &State) -> Option<u64> {
    if member.is_listed() {
        return None;
    }

    let round = match member.profile.without_service_since {
        None => member.hot.last_up,
        Some(_) if member.has_answered() => state.rounds.settled,
        // It answered until it left the queue, although its checks failed.
        Some(_) => member.hot.left_at,
    };

    // An estimate from the number of rounds would miss the time in which the supers were down.
    let stored_ms = member.hot.last_seen.map(|seen| seen.served_ms).filter(|ms| *ms > 0 && !member.lacks_service());
    observation.last_pong_ms.or(stored_ms).or_else(|| nonzero_round(round).map(|_| estimated_ms(round, state)))
}

/// Whether a member has a stream to this super, or answered another one in the last settled round.
pub fn is_connected(member: &Member, observation: &NodeObservation) -> bool {
    let has_answered_another = member.has_answered() && member.hot.last_pinged_by & observation.other_seats != 0;
    observation.connected || has_answered_another && !member.is_listed()
}

/// Describes a super, a validator or a bootstrap node.
pub fn other_view(node: &NodeId, other: OtherNode<'_>, observation: &NodeObservation) -> NodeView {
    let (host, port) = other.address.rsplit_once(':').unwrap_or((other.address, ""));
    let reported = |text: fn(&NodeInfo) -> &str| other.info.map(text).and_then(non_empty);

    NodeView {
        node: node.into(),
        name: non_empty(other.name),
        role: other.role.into(),
        ip: if observation.shows_addresses { non_empty(host.trim_matches(['[', ']'])) } else { None },
        port: port.parse().ok().filter(|_| observation.shows_addresses),
        rest: reported(|info| &info.rest).filter(|_| observation.shows_addresses),
        address: non_empty(other.address).filter(|_| observation.shows_addresses),
        version: reported(|info| &info.version),
        software: reported(|info| &info.software),
        connected: observation.connected,
        ..NodeView::default()
    }
}
