//! What notifications about outages need to know of a node. A super reads it from its state, a watcher from the API, and a
//! follower from its own view.

use api::members::{Cause, CauseKind, ListMembership, NodeDetail, NodeState, OutageView};
use kernel::model::members::{Member, OutageCause};
use kernel::rules::members::facts::LATELY_MS;
use kernel::{NodeId, Standing, State};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use views::{Diagnosis, Evidence, name_of, url_of};

use crate::Subject;

/// A node's key in the file of a sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key(pub NodeId);

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        NodeId::parse(&String::deserialize(deserializer)?).map(Self).map_err(D::Error::custom)
    }
}

/// One node at one moment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reading {
    pub(crate) key: Key,
    pub(crate) name: Option<String>,
    pub(crate) list: Option<ListMembership>,
    pub(crate) url: Option<String>,
    /// `None` if the super has forgotten the node.
    pub(crate) state: Option<NodeState>,
    pub(crate) is_warned: bool,
    /// The estimated end of its ban or suspension, ms since 1970.
    #[serde(default)]
    pub(crate) until_ms: Option<u64>,
    /// Its lasting outage.
    pub(crate) outage: Option<OutageView>,
    /// Whether people should learn of that outage.
    pub(crate) is_confirmed: bool,
    /// See [`crate::Summary::timed_reason`].
    pub(crate) timed_reason: Option<u16>,
    /// If it has no outage: when the last one ended, ms since 1970.
    pub(crate) ended_ms: Option<u64>,
    /// An upgrade or a new hook finds all nodes that left in the last weeks, which are no news to an operator.
    pub(crate) has_left_long_ago: bool,
}

impl Reading {
    /// Reads a member from the state of a super.
    pub fn of_member(node: &NodeId, member: &Member, cluster: &State) -> Self {
        let now_ms = cluster.rounds.settled_ms;
        let outage = member.lasting_outage();
        let is_old = outage.is_some_and(|outage| outage.duration_ms(now_ms) > LATELY_MS);
        let diagnosis = Diagnosis::of(node, member, Evidence::default(), cluster);

        let reading = Self {
            key: Key(*node),
            name: name_of(cluster, node),
            list: ListMembership::of(member),
            url: url_of(member, cluster),
            state: Some(diagnosis.state),
            until_ms: (member.hot.until > cluster.rounds.settled).then(|| cluster.round_end_ms(member.hot.until)),
            is_warned: member.hot.standing == Standing::Warned,
            outage: outage.map(|outage| views::diagnosed_outage(outage, &diagnosis, now_ms)),
            is_confirmed: member.confirmed_outage().is_some(),
            timed_reason: match outage.map(|outage| &outage.cause) {
                Some(OutageCause::FailedCheck { timed_reason, .. }) => *timed_reason,
                _ => None,
            },
            ended_ms: member.profile.outages.as_ref().map(|outages| outages.ended_ms),
            has_left_long_ago: is_old && !member.hot.queue_state.is_queued(),
        };

        let is_missing = member.hot.standing == Standing::Banned && member.is_missing_despite_ban(cluster);
        reading.refined(diagnosis.cause, is_missing)
    }

    /// Reads an answer of `GET /v1/nodes/{node}`.
    pub fn of_detail(node: NodeId, detail: &NodeDetail) -> Self {
        let view = &detail.node;
        let reading = Self {
            key: Key(node),
            name: view.name.clone(),
            list: view.list.clone(),
            url: view.url.clone(),
            state: view.state.state,
            until_ms: detail.earliest_return,
            is_warned: view.standing == Some(Standing::Warned.into()),
            outage: detail.outage.clone(),
            is_confirmed: detail.outage_confirmed,
            timed_reason: None,
            ended_ms: view.state.state_since_ms,
            // The owner has asked for this very node.
            has_left_long_ago: false,
        };

        reading.refined(detail.cause.clone(), detail.ban.as_ref().is_some_and(|ban| ban.missing))
    }

    /// Leaves out the outages that are no failures, and takes the cure that fits the last round.
    pub(crate) fn refined(mut self, last_cause: Option<Cause>, is_missing_despite_ban: bool) -> Self {
        // For its owner the failure is over, like that of a listed member that passes during its ban.
        if last_cause.as_ref().is_some_and(|cause| cause.kind == CauseKind::RunsAgain) {
            return Self { outage: None, is_confirmed: false, ended_ms: None, ..self };
        }

        let Some(outage) = &mut self.outage else { return self };
        if outage.maintenance || self.state == Some(NodeState::Maintenance) {
            self.is_confirmed = false;
        } else if outage.cause.kind == CauseKind::Banned {
            // A ban has its own notification. It is news only that the node does not serve afterwards.
            let has_failed_since = self.state == Some(NodeState::Down) && last_cause.is_some();
            self.is_confirmed &= is_missing_despite_ban || has_failed_since;
            outage.cause = last_cause.unwrap_or_else(|| Cause::new(CauseKind::NoConnection, None));
            outage.present_cause = None;
        } else if let Some(cause) = last_cause.filter(|cause| cause.kind == outage.cause.kind) {
            outage.cause.cure = cause.cure;
        }
        self
    }

    pub(crate) fn subject(&self, time_ms: u64) -> Subject<'_> {
        Subject { node: self.key.0, name: self.name.as_deref(), time_ms }
    }
}
