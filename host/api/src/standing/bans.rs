//! Bans, changes of standing, and operators' bans and lifts.

use std::borrow::Cow;

use kernel::model::rounds::cause;
use kernel::{Digest, NodeId, Standing};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::members::Cause;
use crate::paging::HistoryLinks;
use crate::typed::Typed;

/// A change of standing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MoveView {
    /// Log index of the change.
    pub index: u64,
    /// The member's public key at that time.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The round whose settlement changed the standing; for a change outside of a settlement, the last settled round.
    pub round: Option<u64>,
    /// Time of the change, ms since 1970.
    pub time_ms: u64,
    /// Standing before.
    #[schema(value_type = String)]
    pub from: Typed<Standing>,
    /// Standing after.
    #[schema(value_type = String)]
    pub to: Typed<Standing>,
    /// Number of strikes after the change.
    pub strikes: u16,
    /// Last round of a ban, or earliest return from a suspension.
    pub until_round: Option<u64>,
    /// Estimated time of that round, ms since 1970; rounds can be late.
    pub until_ms: Option<u64>,
    /// Why the standing changed.
    pub reason: Option<String>,
    /// Who decided: `policy`; `host`, when a ban or a probation ended; or an operator, by authentication: `token`,
    /// `socket`, `file`, `console`.
    pub by: Cow<'static, str>,
    /// Digest of the deciding policy; null if no policy decided.
    #[schema(value_type = Option<String>)]
    pub policy: Option<Typed<Digest>>,
    /// What failed. Only a page of bans or of a node's changes has it, and the latter only for bans and failed checks.
    pub cause: Option<Cause>,
}

impl MoveView {
    /// Adds the cause of a policy's decision.
    #[must_use]
    pub fn caused_by(self, cause: Option<Cause>) -> Self {
        Self { cause, ..self }
    }
}

/// A ban.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BanView {
    /// The change of standing that started the ban.
    #[serde(flatten)]
    pub began: MoveView,
    /// Whether this ban still applies to the member. After its last round, this stays true until the member connects
    /// again.
    pub active: bool,
    /// Whether the last round of the ban is over, so that the member may connect again; null if `active` is false.
    pub over: Option<bool>,
}

/// Names of the bits of [`cause`] that are set.
pub fn cause_names(causes: u8) -> impl Iterator<Item = &'static str> {
    cause::NAMES.into_iter().enumerate().filter(move |(bit, _)| causes & (1 << bit) != 0).map(|(_, name)| name)
}

/// A page of bans.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Bans {
    /// The bans, oldest first; `active` marks those that still apply.
    pub bans: Vec<BanView>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: HistoryLinks,
}

/// A ban by an operator, of `node` or `nodes`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BanBody {
    /// Public key of the member, 64 hex digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Public keys of several members, at most 10,000. All are banned, or none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<String>>)]
    pub nodes: Option<Vec<Typed<NodeId>>>,
    /// Length of the ban in rounds, from the last settled one.
    #[schema(minimum = 1)]
    pub rounds: u64,
    /// Reason for the change log and the member, at most 200 characters.
    pub reason: String,
    /// Only check the request, and return when the ban would end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The members whose bans and suspensions are lifted: `node`, `nodes`, or `policy` with `since`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LiftBody {
    /// Public key of a member.
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Public keys of several members.
    #[schema(value_type = Option<Vec<String>>)]
    pub nodes: Option<Vec<Typed<NodeId>>>,
    /// Digest of a policy: lifts the bans and suspensions that it decided.
    #[schema(value_type = Option<String>)]
    pub policy: Option<Typed<Digest>>,
    /// With `policy`: the first round of its decisions to lift.
    pub since: Option<u64>,
    /// Reason for the change log, at most 200 characters.
    pub reason: String,
    /// Only check the request, and return the number of members that it would change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// A ban that was set.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Banned {
    /// Public key of the member; absent if the request has `nodes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Number of banned members; absent unless the request has `nodes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed: Option<u64>,
    /// Last round of the ban.
    pub until_round: u64,
    /// Estimated end of that round, ms since 1970.
    pub until_ms: u64,
    /// Reason for the ban.
    pub reason: String,
}

/// A page of changes of standing.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Moves {
    /// The changes, oldest first.
    pub moves: Vec<MoveView>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: HistoryLinks,
}
