//! The members on the network's first page.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

use super::groups::NodeGroup;
use super::reliability::Percent;
use super::state::StateView;

/// The uptimes of the first 50,000 members in the order of their keys.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct PageUptimes {
    /// By public key, the `total.percent` of `/v1/nodes/{node}/days`. A member without one is left out.
    pub uptimes: BTreeMap<String, Percent>,
}

/// The members of the network in the last settled round. Retired, expelled and dropped ones are left out.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct PageNodes {
    /// Up to 20 members whose condition is neither `up` nor `unobserved`. Those that served most recently come first.
    pub not_up: Vec<NodeNotUp>,
    /// Number of all such members.
    pub not_up_total: u64,
    /// Up to 20 members that serve and get no traffic, by name.
    pub idle: Vec<IdleNode>,
    /// Number of all such members.
    pub idle_total: u64,
    /// The members that are in neither list, by name; null in a network of more than 20 members.
    pub others: Option<Vec<UntroubledNode>>,
    /// The key of the label by which the page groups members; null if it has none.
    pub group_by: Option<String>,
    /// Up to 300 values of that label, in alphabetical order. A member whose label is a list counts
    /// for each of its items.
    pub groups: Vec<NodeGroup>,
    /// Number of all groups.
    pub groups_total: u64,
    /// Up to 5 groups that are `degraded`, `down` or mostly idle, and have several members that fail or get no traffic. Those with the
    /// most such members come first.
    pub troubled_groups: Vec<NodeGroup>,
    /// Number of all such groups.
    pub troubled_groups_total: u64,
}

/// A member that does not serve.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct NodeNotUp {
    /// Its public key.
    pub node: String,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The state for people.
    #[serde(flatten)]
    pub state: StateView,
    /// `down`, `doubtful`, `maintenance` or `out`.
    pub condition: Cow<'static, str>,
    /// Whether it has a ban that is not over.
    pub banned: bool,
    /// What failed, as it follows the node's name; null if nothing did, as in a ban by an operator.
    pub cause: Option<String>,
    /// When it last served, ms since 1970; null if it never did.
    pub last_served_ms: Option<u64>,
    /// The value of its label `group_by`; null if it has none.
    pub group: Option<String>,
}

/// A member that serves, and is banned, suspended or outside of the pool.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct IdleNode {
    /// Its public key.
    pub node: String,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The state for people.
    #[serde(flatten)]
    pub state: StateView,
    /// When it can get traffic again, ms since 1970; null if no time ends its state. Rounds can be late.
    pub until_ms: Option<u64>,
}

/// A member that is up, or has no result.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct UntroubledNode {
    /// Its public key.
    pub node: String,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The state for people.
    #[serde(flatten)]
    pub state: StateView,
}

/// The latest rounds of the members that `/v1/page/nodes` names.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct PageRounds {
    /// Up to 50 settled rounds, oldest first; empty if the page names no member.
    pub rounds: Vec<PageRound>,
    /// The members by their public keys. One that the page began to name after the last round can be missing.
    pub nodes: BTreeMap<String, NodeStrip>,
}

/// A settled round.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct PageRound {
    /// Round number.
    pub round: u64,
    /// Time of the settlement, ms since 1970.
    pub time_ms: u64,
}

/// One member in the latest rounds.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct NodeStrip {
    /// Its `condition` in each round, as in `/v1/nodes`. The list ends with the last round, and is shorter for a new member.
    pub conditions: Vec<&'static str>,
    /// Its current standing. A ban that is served as a suspension counts as `banned`.
    pub standing: &'static str,
    /// Its changes of standing in these rounds and the last one before, oldest first; at most 100.
    pub moves: Vec<StripMove>,
}

/// A change of standing. `/v1/nodes/{node}/moves` has its reason.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct StripMove {
    /// The round that caused it, or the last one before it.
    pub round: u64,
    /// Standing before.
    pub from: &'static str,
    /// Standing after.
    pub to: &'static str,
    /// Last round of a ban, or earliest return from a suspension; null if there is neither.
    pub until_round: Option<u64>,
}
