//! Settled rounds and changes of standing as JSON.

use std::borrow::Cow;

use kernel::model::policies::{FaultKind, Slot};
use kernel::model::rounds::{Presence, cause};
use kernel::{Digest, Move, MoveCause, NodeId, RoundId, RoundRecord, SlotRecord, Standing, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{
    Cause, HistoryLinks, MemberChecks, NodeCounts, RoundChecks, name_of, non_empty, nonzero_round, operator_name,
};
use crate::kinds::AutomaticMove;
use crate::typed::Typed;

/// A settled round in a list.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RoundSummary {
    /// Round number.
    pub round: u64,
    /// Raft term in which the round was observed.
    pub term: u64,
    /// Time of the settlement, ms since 1970.
    pub time_ms: u64,
    /// Whether the guard distrusted the observations; no strikes are given in a suspect round.
    pub suspect: bool,
    /// Why the round is suspect: `many_missing`, `lag`, `leader_change`, `disagreement`, `cut_off`, `checks`.
    pub causes: Vec<Cow<'static, str>>,
    /// The counts to show to people. Unlike `up`, `down` and `unknown`, which policies get, no excuse changes them.
    pub nodes: NodeCounts,
    /// Number of members that answered, and passed their check if checks were enforced.
    pub up: u32,
    /// Number of members that did not answer or failed an enforced check, without an excuse.
    pub down: u32,
    /// Number of members that did not serve, and had an excuse.
    pub unknown: u32,
    /// Number of banned members outside of the queue, without retired and expelled ones; 0 before feature level 5.
    pub banned: u32,
    /// The checks of services; null if they were off.
    pub checks: Option<RoundChecks>,
    /// Points issued in this round.
    pub issued: i64,
    /// Number of changes of standing.
    pub moves: u32,
    /// Number of new bans deferred by the limit per round.
    pub deferred: u32,
    /// Number of moves paused by the limit over time.
    pub held: u32,
    /// Number of decisions that did not apply in full: they exceeded a limit, or gave points to a member that is not
    /// paid.
    pub clamped: u32,
    /// Digests of the policies that decided the round; null for a slot without a policy.
    pub policies: Digests,
    /// Version of the settings that applied.
    pub settings_version: u64,
    /// SHA-256 of the settlement.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
}

/// Digests of the policies, by slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Digests {
    /// Digest of the reward policy.
    #[schema(value_type = Option<String>)]
    pub reward: Option<Typed<Digest>>,
    /// Digest of the ban policy.
    #[schema(value_type = Option<String>)]
    pub ban: Option<Typed<Digest>>,
    /// Digest of the check; absent if there was none, or checks were off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub check: Option<Typed<Digest>>,
}

impl RoundSummary {
    /// Converts a round from history.
    pub fn of(record: &RoundRecord) -> Self {
        let digest = |slot: Slot| {
            let part = record.slots.iter().find(|part| part.slot == slot);
            part.and_then(|part| part.policy).map(Typed::from)
        };
        let (up, down, unknown) = record.counts;

        Self {
            round: record.round.0,
            term: record.term.0,
            time_ms: record.now_ms,
            suspect: record.guard_result.is_suspect(),
            causes: cause_names(record.guard_result.causes).map(Cow::from).collect(),
            nodes: NodeCounts::of(record),
            up,
            down,
            unknown,
            banned: record.banned.unwrap_or_default(),
            checks: record.checks.as_ref().map(RoundChecks::from),
            issued: record.issued.0,
            moves: record.moves,
            deferred: record.deferred,
            held: record.held,
            clamped: record.clamped,
            policies: Digests { reward: digest(Slot::Reward), ban: digest(Slot::Ban), check: digest(Slot::Check) },
            settings_version: record.settings_version,
            digest: record.digest.into(),
        }
    }
}

/// A settled round with the numbers on which the guard's decision is based.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RoundView {
    /// The same fields as in the list of rounds.
    #[serde(flatten)]
    pub summary: RoundSummary,
    /// The numbers from which the guard derives every cause except `cut_off` and `checks`.
    pub marks: MarksView,
    /// What each slot did in this round.
    pub slots: Vec<SlotPart>,
    /// Number of members in the round.
    pub members: usize,
}

/// The numbers on which the guard's decision is based. See `protocol.md#guard`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MarksView {
    /// Members that were up in the last trusted round, are still in the queue and are down in this round.
    pub missing: u32,
    /// Members that were up in the last trusted round and are still in the queue.
    pub trusted_up: u32,
    /// Number of partial reports received.
    pub partials: u32,
    /// Partial reports from supers that were late themselves.
    pub lagging: u32,
    /// Number of members pinged by two or more supers.
    pub asked_twice: u32,
    /// Of these, members that answered one super and not another.
    pub disputed: u32,
    /// Raft term of the previous settlement.
    pub term_before: u64,
}

/// What a slot did in a round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SlotPart {
    /// `reward`, `ban` or `check`.
    #[schema(value_type = String)]
    pub slot: Typed<Slot>,
    /// Digest of the active policy; null if the slot had none.
    #[schema(value_type = Option<String>)]
    pub policy: Option<Typed<Digest>>,
    /// Whether the policy was called. A ban policy is not called in a suspect round.
    pub called: bool,
    /// SHA-256 of the policy's input.
    #[schema(value_type = Option<String>)]
    pub input: Option<Typed<Digest>>,
    /// Why the policy failed; null if it did not. After a failure, the neutral decision applies.
    pub fault: Option<FaultView>,
    /// Fuel that the call used; null if the policy was not called, and for a check, which each super runs itself.
    pub fuel: Option<u64>,
}

/// Why a policy's answer was discarded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FaultView {
    /// `trap`, `fuel`, `deadline`, `memory`, `stack`, `output`, `length`, `code`, `refused`, `delta`, `points`, `log`
    /// or `not_prepared`.
    #[schema(value_type = String)]
    pub kind: Typed<FaultKind>,
    /// Description for people; the panic message after a panic.
    pub message: String,
}

impl RoundView {
    /// Converts a round from history.
    pub fn of(record: &RoundRecord) -> Self {
        let marks = &record.guard_result;
        Self {
            summary: RoundSummary::of(record),
            marks: MarksView {
                missing: marks.missing,
                trusted_up: marks.trusted_up,
                partials: marks.partials,
                lagging: marks.lagging,
                asked_twice: marks.pinged_twice,
                disputed: marks.disputed,
                term_before: marks.term_before.0,
            },
            slots: record.slots.iter().map(SlotPart::of).collect(),
            members: record.members.len(),
        }
    }
}

impl SlotPart {
    fn of(part: &SlotRecord) -> Self {
        Self {
            slot: part.slot.into(),
            policy: part.policy.map(Into::into),
            called: part.called,
            input: part.input.map(Into::into),
            fault: part
                .fault
                .as_ref()
                .map(|fault| FaultView { kind: fault.kind.into(), message: fault.message.clone() }),
            fuel: (part.called && part.slot != Slot::Check).then_some(part.fuel),
        }
    }
}

/// A member in a settled round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct RoundMember {
    /// The member's number in the cluster, assigned at its first join and never reused.
    pub number: u32,
    /// The member's public key; null if the cluster has forgotten the member since.
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// `up` or `down`; null if the member did not serve, and had an excuse.
    #[schema(value_type = Option<String>)]
    pub presence: Option<Typed<Presence>>,
    /// Points that it gained or lost; null if there was no decision.
    pub points: Option<i64>,
    /// Reason code of the reward policy, 0 = none; null if there was no decision.
    pub reason_code: Option<u16>,
    /// The checks of its service; null if checks were off, or if they are no longer stored.
    pub checks: Option<MemberChecks>,
}

impl RoundMember {
    /// The member at a position of the round's columns; `None` if there is none.
    pub fn at(record: &RoundRecord, at: usize, checks: Option<MemberChecks>, state: &State) -> Option<Self> {
        let number = record.members.get(at)?;
        let node = state.members.numbers.get(number);

        Some(Self {
            number: number.0,
            node: node.map(Into::into),
            name: node.and_then(|node| name_of(state, node)),
            presence: record.presence.get(at).and_then(|code| Typed::observed(Presence::from_code(*code))),
            points: record.points.get(at).copied(),
            reason_code: record.reasons.get(at).copied(),
            checks,
        })
    }
}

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

/// A page of rounds.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rounds {
    /// The rounds, oldest first.
    pub rounds: Vec<RoundSummary>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: HistoryLinks,
}
