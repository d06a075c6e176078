//! What this super observes about nodes at the moment. It is not part of the replicated state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::members::OtherNode;
use api::problem::Problem;
use config::Role;
use kernel::model::checks::CheckedRound;
use kernel::model::members::Member;
use kernel::{NodeId, State as Cluster};
use rest::access::Caller;
use supernode::bulletins::SharedFacts;
use supernode::connected_followers::ConnectedFollowers;
use supernode::early_warnings::EarlyWarnings;
use supernode::refused_members::RefusedMembers;
use views::NodeObservation;
use wire::records::NodeInfo;

use super::readings::LatestReadings;
use crate::App;
use crate::checks::pool::is_published;

/// Live data of this super about all nodes.
#[derive(Clone, Debug)]
pub struct Observations {
    /// This super's public key.
    pub own_key: NodeId,
    /// The followers that are connected to this super.
    pub streams: ConnectedFollowers,
    /// The supers of the group that answer, and the validators that are connected to this super.
    pub reachable: BTreeSet<NodeId>,
    /// The supers of the group, including those without a seat.
    pub supers: Vec<raft::Member>,
    /// What supers, validators and bootstrap nodes say about themselves.
    pub announced: BTreeMap<NodeId, NodeInfo>,
    /// The cluster's current time, ms since 1970.
    pub now_ms: u64,
    /// Whether the client may see addresses.
    pub shows_addresses: bool,
    pub caller: Caller,
    /// Set if the client may see only the nodes of this key.
    pub only_about: Option<NodeId>,
    /// The checks of the last settled round.
    pub checked: Option<Arc<CheckedRound>>,
    pub warnings: Arc<EarlyWarnings>,
    /// What all supers know about members' connections.
    pub shared: SharedFacts,
    /// All members that this super refuses. `shared` may have only some of them.
    pub refused: RefusedMembers,
    /// `None` if the answer shows no readings.
    pub readings: Option<LatestReadings>,
}

impl Observations {
    /// Reads the live data.
    pub fn read(app: &App, caller: Caller) -> Result<Self, Problem> {
        let part = &app.part;
        // A super that has not joined a group yet does not know any other super.
        let supers = part.group.members().unwrap_or_default();
        let answering = supers.iter().filter(|member| member.reachable == Some(true)).map(|member| member.key);

        Ok(Self {
            own_key: app.context().node,
            streams: part.streams.clone(),
            reachable: answering.chain(part.hub.streams()).collect(),
            supers,
            announced: part.announced.current(),
            now_ms: part.group.now_ms(),
            shows_addresses: app.shows_addresses(caller),
            caller,
            only_about: caller.only_about(app),
            checked: part.checks.latest(),
            warnings: Arc::clone(&part.warnings.borrow()),
            shared: part.hub.bulletins().facts(),
            refused: part.alerts.refused_members().clone(),
            readings: None,
        })
    }

    /// Like [`Self::read`], with the readings that the client may see.
    pub(crate) async fn with_readings(app: &App, caller: Caller) -> Result<Self, Problem> {
        let readings = LatestReadings::read(app, caller).await?;
        Ok(Self { readings, ..Self::read(app, caller)? })
    }

    /// The supers, validators and bootstrap nodes that this super knows, unless they are also members.
    pub fn others<'a>(&'a self, state: &'a Cluster) -> BTreeMap<NodeId, OtherNode<'a>> {
        // Later entries replace earlier ones. Announcements come first, because a node can announce any role.
        let mut others = BTreeMap::new();
        for (node, info) in &self.announced {
            if info.role == Role::Bootstrap.name() {
                others.insert(*node, self.describe_other(node, Role::Bootstrap, info.name.as_str(), ""));
            }
        }

        for row in state.records.validators.set.iter() {
            others.insert(row.node, self.describe_other(&row.node, Role::Validator, row.name.as_str(), &row.address));
        }

        for row in &self.supers {
            others.insert(row.key, self.describe_other(&row.key, Role::Super, row.name.as_str(), &row.address));
        }
        for row in state.group.seats.iter().map(|seat| &seat.holder) {
            others.insert(row.node, self.describe_other(&row.node, Role::Super, row.name.as_str(), &row.address));
        }

        others.retain(|node, _| !state.members.contains_key(node));
        others
    }

    fn describe_other<'a>(&'a self, node: &NodeId, role: Role, name: &'a str, address: &'a str) -> OtherNode<'a> {
        OtherNode { role, name, address, info: self.announced.get(node) }
    }

    /// What this super observes of one node.
    pub fn of_node(&self, node: &NodeId, state: &Cluster) -> NodeObservation {
        let stream = self.streams.get(node);
        let is_bootstrap = self.announced.get(node).is_some_and(|info| info.role == Role::Bootstrap.name());

        NodeObservation {
            connected: stream.is_some() || *node == self.own_key || self.reachable.contains(node) || is_bootstrap,
            other_seats: self.other_seat_bits(state),
            last_pong_ms: stream.as_ref().and_then(|stream| stream.last_pong_ms),
            rtt_us: stream.as_ref().and_then(|stream| stream.rtt_us),
            now_ms: self.now_ms,
            same_key: self.shared.same_key(node).or_else(|| stream?.same_key),
            shows_addresses: self.shows_addresses,
            hides_payout_address: !self.caller.sees_payout_address(node, state),
            accepted_versions: state.members.get(node).and_then(|member| version_mismatch(state, member)),
            ..NodeObservation::default()
        }
    }

    /// The seats of the other supers, one bit each.
    fn other_seat_bits(&self, state: &Cluster) -> u8 {
        let others = state.group.seats.iter().filter(|row| row.holder.node != self.own_key);
        others.fold(0, |bits, row| bits | 1_u8.checked_shl(row.seat.0.into()).unwrap_or(0))
    }

    /// Like [`Self::of_node`], with the member's checks, its place in the pool, its warnings and its readings. Filters and orders
    /// do not need these.
    pub fn with_service(&self, node: &NodeId, state: &Cluster) -> NodeObservation {
        // A refusal that the supers have shared can be out of date, so it applies only until the member answers.
        let is_silent = state.members.get(node).is_some_and(|member| !member.has_answered());
        let refusal = self.shared.refusal(node).filter(|_| is_silent).or_else(|| self.refused.refusal(node, state));

        NodeObservation {
            in_pool: is_published(node, state),
            checks: views::latest_checks(node, self.checked.as_deref(), state),
            refusal,
            warnings: self.warnings.all_of(state, node),
            reported: self.readings.as_ref().map(|readings| readings.view(node, state)).unwrap_or_default(),
            ..self.of_node(node, state)
        }
    }
}

/// The accepted protocol versions, if the member's version is not among them.
pub fn version_mismatch(state: &Cluster, member: &Member) -> Option<String> {
    let accepted = &state.settings.active.accept_versions;
    (member.has_said_hello() && !accepted.accepts(member.profile.version)).then(|| accepted.to_string())
}
