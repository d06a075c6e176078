//! Settled rounds and changes of standing as JSON.

use std::borrow::Cow;

use kernel::model::policies::{FaultKind, Slot};
use kernel::model::rounds::Presence;
use kernel::{Digest, NodeId, RoundRecord, SlotRecord};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::checks::{MemberChecks, RoundChecks};
use crate::members::NodeCounts;
use crate::paging::{HistoryLinks, PageLinks};
use crate::standing::cause_names;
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

/// A page of rounds.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rounds {
    /// The rounds, oldest first.
    pub rounds: Vec<RoundSummary>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: HistoryLinks,
}

/// The new trusted round.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Accepted {
    /// The trusted round. Later rounds are compared with the presence of its members.
    pub round: u64,
    /// Number of members that were up in the trusted round.
    pub up: u64,
}

/// A page of a round's members, ordered by member number.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct RoundMembers {
    /// Round number.
    pub round: u64,
    /// The members of the round.
    pub members: Vec<RoundMember>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}
