//! Members and supers as JSON.

use std::collections::BTreeMap;

use config::Role;
use kernel::model::members::Member;
use kernel::model::rounds::{Condition, Observation, Presence};
use kernel::{NodeId, Standing};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::records::NodeInfo;

use super::explanation::RoundExcuse;
use super::lists::ListMembership;
use super::{FormerKey, NodeWarning, ReliabilityColumns, ReportedView, StateView};
use crate::checks::CheckView;
use crate::paging::PageLinks;
use crate::typed::Typed;

/// A node of any role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeView {
    /// The node's public key, 64 hex digits.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; not unique, so identify nodes by `node`.
    pub name: Option<String>,
    /// `super`, `follower`, `validator` or `bootstrap`.
    #[schema(value_type = String)]
    pub role: Typed<Role>,
    /// The state for people.
    #[serde(flatten)]
    pub state: StateView,
    /// IP address of a follower's last connection, or the host in another node's gRPC address; null if the client may
    /// not see addresses.
    pub ip: Option<String>,
    /// The port that a follower declared, or the port of another node's gRPC address; null if the client may not see
    /// addresses.
    pub port: Option<u16>,
    /// REST address that the node reports; null if the client may not see addresses.
    pub rest: Option<String>,
    /// Address that a follower reports in its pongs, or the gRPC address of a super or validator; null if the client may
    /// not see addresses.
    pub address: Option<String>,
    /// Protocol version of the node.
    pub version: Option<String>,
    /// Software version of the node.
    pub software: Option<String>,
    /// `good`, `warned`, `suspended`, `banned`, `probation`; null for other roles than followers.
    #[schema(value_type = Option<String>)]
    pub standing: Option<Typed<Standing>>,
    /// Whether it has a ban that is not over. A listed member then has the standing `suspended`, because it is still checked.
    pub banned: bool,
    /// Whether it is `banned`, but the ban's last round is settled. That standing stays until the member returns.
    pub ban_ended: bool,
    /// For a follower: whether it has a stream to this super, or answered another super in the last settled round. For
    /// a super: whether it answers the leader. For a validator: whether it has a stream to this super. For a bootstrap
    /// node: whether this super has heard from it in the last minutes.
    pub connected: bool,
    /// Whether the node is in the queue.
    pub queued: bool,
    /// Whether its owner has retired the node.
    pub retired: bool,
    /// Whether an operator has expelled its key permanently.
    pub expelled: bool,
    /// The points that it has earned and not lost: its balance, and all that was claimed or paid out. Null for other roles
    /// than followers.
    pub points: Option<i64>,
    /// The key that owns its points; null if that is its own key.
    #[schema(value_type = Option<String>)]
    pub owner: Option<Typed<NodeId>>,
    /// The address to which its points are paid out; null if it has none. `payouts.hide_addresses` can make it `hidden`.
    pub payout_address: Option<String>,
    /// Whether payouts leave the node out, because `payouts.addresses` requires another form than that of its address.
    pub payout_address_refused: bool,
    /// Its row, if it is a listed member; otherwise null. A listed member is never `connected`, and has no `ip` and no pings.
    #[schema(required = true)]
    pub list: Option<ListMembership>,
    /// Its labels, such as `{"country": "DE"}`.
    pub labels: BTreeMap<String, String>,
    /// The key that replaces `node` at the next settlement; null if there is none.
    #[schema(value_type = Option<String>)]
    pub next_key: Option<Typed<NodeId>>,
    /// Its last 16 earlier keys, oldest first.
    pub former_keys: Vec<FormerKey>,
    /// A follower's last settled round, as its uptime counts it: `up`; `down`; `doubtful` if the supers may be the cause;
    /// `maintenance`; `unobserved`; `out` if it was banned or had left. Null for other roles.
    #[schema(value_type = Option<String>)]
    pub condition: Option<Typed<Condition>>,
    /// What the supers saw in that round, with or without blame: `served`, `failed_check`, `no_answer`, `not_seen` or
    /// `unobserved`. Null for other roles than followers.
    #[schema(value_type = Option<String>)]
    pub observation: Option<Typed<Observation>>,
    /// Why it got no strike in that round; null if it served, is to blame, or is not in the queue.
    pub excuse: Option<RoundExcuse>,
    /// When the last round in which it served was settled, ms since 1970; null if it never served.
    pub last_served_ms: Option<u64>,
    /// What policies got for the last settled round: `up` or `down`; null if it had an excuse not to serve. If checks
    /// are enforced, a node that answered and failed its check is `down`.
    #[schema(value_type = Option<String>)]
    pub presence: Option<Typed<Presence>>,
    /// Whether it answered a ping in the last settled round. If it is `down` nevertheless, it failed its check.
    pub answered: bool,
    /// The last settled round when it first joined; null for a super, or if no round was settled yet.
    pub joined_round: Option<u64>,
    /// When its last pong arrived at this super, ms since 1970.
    pub last_pong_ms: Option<u64>,
    /// Round-trip time, µs.
    pub rtt_us: Option<u32>,
    /// Time since it last answered a super, ms; estimated if it has no stream to this one. For a node that failed checks
    /// before it fell silent, the estimate begins when it was last up. Null for a super, or if there is no such time.
    pub last_answer_ago_ms: Option<u64>,
    /// What a follower has reported in the last settled round.
    #[serde(flatten)]
    pub reported: ReportedView,
    /// Uptimes and forecast.
    #[serde(flatten)]
    pub reliability: ReliabilityColumns,
    /// The accepted range of protocol versions, if the node is excluded because of its version; otherwise null.
    pub outdated: Option<String>,
    /// Where its service is: `host:port` with the prefix of paths, or a URL if it has its own scheme. Null if it has none, or
    /// if it is neither listed nor in the pool and the client may not see addresses.
    pub endpoint: Option<String>,
    /// Its service as a URL; null if `endpoint` is null, or if no scheme is known.
    pub url: Option<String>,
    /// Whether its endpoint is in the pool.
    pub in_pool: bool,
    /// One of its latest checks that has the merged outcome; null if no super checked it.
    pub check: Option<CheckView>,
    /// What else is wrong with it, beside `state_cause`. In a list, a failed check is named only if it was in the last round.
    pub warnings: Vec<NodeWarning>,
}

/// The points by which members are ranked. A claim does not lower them.
pub fn points_of(member: &Member) -> i64 {
    member.hot.earned.0.saturating_add(member.hot.claimed.0)
}

/// A super, a validator or a bootstrap node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OtherNode<'a> {
    /// Its role.
    pub role: Role,
    /// Its display name; may be empty.
    pub name: &'a str,
    /// Its gRPC address, `host:port`; may be empty.
    pub address: &'a str,
    /// What it says about itself, if this super has received it.
    pub info: Option<&'a NodeInfo>,
}

/// A page of nodes, ordered by public key unless the client chose another order.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Nodes {
    /// Nodes of all roles, including members outside of the queue.
    pub nodes: Vec<NodeView>,
    /// Number of nodes on all pages; only with `sort`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<u64>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}

/// The result of a removal.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Removed {
    /// Number of removed members; 0 with `dry_run`.
    pub removed: u64,
    /// Number of members that can still be removed. One request removes at most 10,000.
    pub remaining: u64,
    /// The earned points of those members. A removal moves them to wallets, which no payout covers.
    pub remaining_points: Option<i64>,
}

/// The class of a member.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClassBody {
    /// The class, a number that is an input of policies.
    pub class: u32,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The members to remove.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveAbsentBody {
    /// Remove the members that could have joined again for this number of days, but did not. 0 removes all that left.
    pub absent_days: u64,
    /// Remove nothing: return how many members would be removed.
    #[serde(default)]
    pub dry_run: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The new class of a member.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Class {
    /// Public key of the member.
    pub node: String,
    /// The class.
    pub class: u32,
}
