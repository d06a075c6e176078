//! The kinds of events, and the data of those that are not a [`view`](crate::json).

use kernel::model::points::Payout;
use kernel::model::policies::Slot;
use kernel::model::rounds::Presence;
use kernel::{Digest, NodeId, PolicyEventKind, Standing};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::action::Hint;
use crate::checks::MemberChecks;
use crate::kinds::RecordEventKind;
use crate::members::StateView;
use crate::records::RecordRange;
use crate::typed::Typed;

kernel::named_enum! {
    /// The subject of an event.
    #[derive(PartialOrd, Ord)]
    pub enum EventKind {
        /// A round was settled. On a follower, the event contains the follower's own standing.
        Round = "round",
        /// A member's standing changed.
        Standing = "standing",
        /// A member was banned. This event follows the `standing` event of the same change.
        Ban = "ban",
        /// A member that is missing will be suspended or banned if it stays away.
        Warning = "warning",
        /// A claim was paid or penalised.
        Claim = "claim",
        /// A payout was closed.
        Payout = "payout",
        /// A batch of records was sealed or is stuck, or the set of validators changed.
        Record = "record",
        /// A policy was staged, scheduled, activated or restored automatically, or it failed. On a follower: the policy
        /// changes that its supers sent, including cancelled ones.
        Policy = "policy",
        /// The decisions of a shadow policy differed in a round.
        Shadow = "shadow",
        /// The leader changed.
        Leader = "leader",
        /// Settings changed.
        Settings = "settings",
        /// An operator or the cluster itself changed something else.
        Change = "change",
        /// An owner declared or ended maintenance, retired a node, changed one of its keys or its payout address, or
        /// objected to a ban, or an operator answered.
        Owner = "owner",
        /// Several rounds in a row were suspect: an operator should check whether the missing nodes are really gone.
        Suspect = "suspect",
        /// The clock of this super is off. Only the leader publishes this event.
        Clock = "clock",
    }
}

/// The standing of a follower after a settled round.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OwnRoundEvent {
    /// Time of the event, ms since 1970.
    pub time_ms: u64,
    /// The settled round.
    pub round: u64,
    /// Its state after that round.
    #[serde(flatten)]
    pub state: StateView,
    /// `up` or `down`; null if it did not serve, and has an excuse.
    #[schema(value_type = Option<String>)]
    pub presence: Option<Typed<Presence>>,
    /// `good`, `warned`, `suspended`, `banned` or `probation`.
    #[schema(value_type = String)]
    pub standing: Typed<Standing>,
    /// Why it has its standing.
    pub reason: Option<String>,
    /// Points earned and not claimed yet.
    pub earned: i64,
    /// Balance of its own wallet.
    pub wallet: i64,
    /// A problem that needs attention; null if there is none.
    pub warning: Option<String>,
    /// Estimated earliest return from a suspension or ban, ms since 1970.
    pub earliest_return: Option<u64>,
    /// The checks of its service; null if checks are off.
    pub checks: Option<MemberChecks>,
}

/// An early warning.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct WarningEvent {
    /// Time of the event, ms since 1970.
    pub time_ms: u64,
    /// Public key of the member that is missing.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The last round that it missed.
    pub round: u64,
    /// What happens if it stays away, and when.
    pub warning: String,
}

/// A claim.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClaimEvent {
    /// Time of the event, ms since 1970.
    pub time_ms: u64,
    /// Public key of the member that claimed.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// `paid` or `overclaim`.
    pub result: String,
    /// Points credited to the wallet; only if paid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paid: Option<i64>,
    /// The penalty; only for an over-claim.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub penalty: Option<i64>,
    /// Earned points that remain.
    pub earned: i64,
    /// Balance of the wallet after the claim; only if paid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wallet: Option<i64>,
}

/// A payout that was closed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PayoutEvent {
    /// Time of the event, ms since 1970.
    pub time_ms: u64,
    /// Name of the payout.
    pub name: String,
    /// Number of members that it pays.
    pub members: u32,
    /// Total of their points.
    pub points: i64,
}

impl PayoutEvent {
    /// Converts a payout of the kernel.
    pub fn of(payout: &Payout) -> Self {
        let Payout { time_ms, name, paid, .. } = payout;
        Self { time_ms: *time_ms, name: name.clone(), members: paid.members, points: paid.points.0 }
    }
}

/// A change of records or validators. `what` determines which other fields exist.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RecordEvent {
    /// Time of the event, ms since 1970.
    pub time_ms: u64,
    /// `sealed`, `stuck` or `validators`.
    #[schema(value_type = String)]
    pub what: Typed<RecordEventKind>,
    /// Number of the batch; for `sealed` and `stuck`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch: Option<u64>,
    /// Sequence number of the batch's first record; for `sealed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_sequence: Option<u64>,
    /// Number of records in the batch; for `sealed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
    /// Number of refused records in the batch; for `sealed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<u64>,
    /// Time at which the batch was ordered, ms since 1970; for `sealed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ordered_ms: Option<u64>,
    /// Why the batch gets no quorum; for `stuck`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// Version of the validator set; for `validators`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// Number of validators; for `validators`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validators: Option<u64>,
    /// Number of signatures that seal a batch; for `validators`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorum: Option<u64>,
}

/// A change of a policy's state, or a fault.
// Supers leave out the last three fields. Followers always send them, as null if they are unknown.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PolicyEvent {
    /// Time of the event, ms since 1970.
    pub time_ms: u64,
    /// `reward`, `ban`, `signing` or `check`.
    #[schema(value_type = String)]
    pub slot: Typed<Slot>,
    /// Digest of the policy; null if the slot is neutral.
    #[schema(value_type = Option<String>)]
    pub policy: Option<Typed<Digest>>,
    /// The policy's name, from its own description.
    pub name: Option<String>,
    /// What happened, such as `staged`, `approved`, `ready`, `scheduled`, `active`, `returned`, `fault` or `held`.
    #[schema(value_type = String)]
    pub what: Typed<PolicyEventKind>,
    /// The round from which it applies, or in which it happened; null if the node does not know it.
    pub round: Option<u64>,
    /// Details for people; can be empty.
    pub detail: String,
    /// What to do; null if nothing is needed.
    pub hint: Option<String>,
    /// The hint with its actions; missing if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint_parts: Option<Hint>,
    /// The policy's version, from its own description; only from followers.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub version: Option<Option<String>>,
    /// Number of rounds between this event and `round`; only from followers.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub notice_rounds: Option<Option<u64>>,
    /// Estimated duration of these rounds, ms; only from followers.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub notice_ms: Option<Option<u64>>,
}

/// The difference between a shadow policy and reality in a round.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ShadowEvent {
    /// Time of the event, ms since 1970.
    pub time_ms: u64,
    /// `reward` or `ban`.
    #[schema(value_type = String)]
    pub slot: Typed<Slot>,
    /// Digest of the shadow policy.
    #[schema(value_type = String)]
    pub policy: Typed<Digest>,
    /// The round.
    pub round: u64,
    /// Number of members that got different points in the simulation.
    pub paid_otherwise: u32,
    /// Number of members with a different standing in the simulation.
    pub placed_otherwise: u32,
    /// Points issued, minus points taken.
    pub points: i64,
    /// The same in the simulation.
    pub shadow_points: i64,
    /// Why the shadow policy failed; null if it did not.
    pub fault: Option<String>,
}

/// A change of leader.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LeaderEvent {
    /// Time of the event, ms since 1970.
    pub time_ms: u64,
    /// The Raft term.
    pub term: u64,
    /// Public key of the leader.
    #[schema(value_type = String)]
    pub leader: Typed<NodeId>,
}

/// A warning that several rounds in a row were suspect.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SuspectEvent {
    /// Time of the event, ms since 1970.
    pub time_ms: u64,
    /// The last suspect round.
    pub round: u64,
    /// Number of suspect rounds in a row.
    pub suspect_rounds: u32,
    /// What to do.
    pub hint: String,
    /// The hint with its actions; missing if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint_parts: Option<Hint>,
}

/// A warning that the leader's clock is off.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClockEvent {
    /// Time of the event, ms since 1970.
    pub time_ms: u64,
    /// Deviation of the clock, ms.
    pub off_ms: i64,
    /// What to do.
    pub hint: String,
}

/// A notification that the client missed events.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LaggedEvent {
    /// Number of missed events; null if it is unknown.
    pub missed: Option<u64>,
    /// What to do.
    pub hint: String,
}

/// The event `lagged` in a stream of records. It has either `ends_at` or `hint`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecordsLaggedEvent {
    /// The last position, if the client asked for a later one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<String>,
    /// What has happened, as a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// The same as a word, such as `deleted`, `given_up` or `missing`. Absent for a gap whose cause is not known yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The records that are left out, if they are known; at most 1,000 ranges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub records: Vec<RecordRange>,
    /// Whether the stream may lack records that were neither deleted on purpose nor given up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub incomplete: bool,
}
