//! Bans, changes of standing, and operators' bans and lifts.

use std::borrow::Cow;

use kernel::model::rounds::cause;
use kernel::{Digest, Move, MoveCause, NodeId, RoundId, Standing, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::json::{name_of, non_empty, nonzero_round, operator_name};
use crate::kinds::AutomaticMove;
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
    /// Converts a change from history or from an event.
    pub fn of(moved: &Move, state: &State) -> Self {
        let (by, policy) = match moved.by {
            MoveCause::Policy(digest) => (AutomaticMove::Policy.name(), Some(digest.into())),
            MoveCause::Host => (AutomaticMove::Host.name(), None),
            MoveCause::Operator(by) => (operator_name(by), None),
        };

        Self {
            index: moved.index.0,
            node: moved.node.into(),
            name: name_of(state, &moved.node),
            round: nonzero_round(moved.round),
            time_ms: moved.now_ms,
            from: moved.from.into(),
            to: moved.to.into(),
            strikes: moved.strikes,
            until_round: moved.until.map(|until| until.0),
            until_ms: moved.until.map(|until| until_ms(moved, until, state)),
            reason: non_empty(&moved.reason),
            by: by.into(),
            policy,
            cause: None,
        }
    }

    /// Adds the cause of a policy's decision.
    #[must_use]
    pub fn caused_by(self, cause: Option<Cause>) -> Self {
        Self { cause, ..self }
    }
}

/// Estimates the end of the round `until`. The estimate starts from the time of the change, so that later reads return
/// the same value. Earlier releases did not store the length of the rounds.
fn until_ms(moved: &Move, until: RoundId, state: &State) -> u64 {
    let interval_ms = moved.interval_ms.unwrap_or(state.settings.active.interval_ms);
    moved.now_ms.saturating_add(until.since(moved.round).saturating_mul(interval_ms))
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

impl BanView {
    /// Converts a ban from history. Whether it still applies is read from the state.
    pub fn of(moved: &Move, cause: Option<Cause>, state: &State) -> Self {
        let member = state.members.get(&state.latest_key(&moved.node));
        let member = member.filter(|member| member.has_ban_of(moved));
        let ban = member.and_then(|member| member.imposed_ban(state.rounds.settled));

        // The cause of the ban stays, but its cure is done.
        let returned = member.and_then(|member| Cause::of_return(member, state));
        let cause = match (cause, returned) {
            (Some(cause), Some(now)) => {
                Some(Cause { cure: format!("The node {}. Keep it running.", now.text), ..cause })
            }
            (cause, _) => cause,
        };

        let mut began = MoveView::of(moved, state).caused_by(cause);
        // New settings have moved its last round.
        if let Some(ban) = ban.filter(|ban| Some(ban.until) != moved.until) {
            began.until_round = Some(ban.until.0);
            began.until_ms = if ban.is_over { began.until_ms } else { Some(state.round_end_ms(ban.until)) };
        }
        Self { began, active: ban.is_some(), over: ban.map(|ban| ban.is_over) }
    }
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
    pub node: Option<String>,
    /// Public keys of several members, at most 10,000. All are banned, or none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Vec<String>>,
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
    pub node: Option<String>,
    /// Public keys of several members.
    pub nodes: Option<Vec<String>>,
    /// Digest of a policy: lifts the bans and suspensions that it decided.
    pub policy: Option<String>,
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
