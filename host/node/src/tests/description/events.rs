//! The form of the events of `GET /v1/events`.
//!
//! [`Events`](api::events::Events) creates the events. A test compares each kind with the types of this file.
#![allow(dead_code, reason = "these types only describe the form of events")]

use api::view::{ChangeView, MoveView, OwnerEvent, RoundSummary};
use utoipa::ToSchema;

/// The data of the events of `GET /v1/events`: each field describes the data of the events with its name.
#[derive(ToSchema)]
pub struct EventData {
    /// A round was settled. Followers send their own standing instead.
    round: RoundEvent,
    /// A member's standing changed.
    standing: MoveView,
    /// A member was banned. This event follows the `standing` event of the same change.
    ban: MoveView,
    /// A member that is missing will be suspended or banned if it stays away. Sent once per outage, and again when a ban
    /// comes into view.
    warning: WarningEvent,
    /// A claim was paid, or was an over-claim.
    claim: ClaimEvent,
    /// An owner declared or ended maintenance, retired a node or objected to a ban, or an operator answered.
    owner: OwnerEvent,
    /// A batch of records was sealed or gets no quorum, or the set of validators changed.
    record: RecordEvent,
    /// Something happened to a policy.
    policy: PolicyEvent,
    /// The result of a shadow policy in a round.
    shadow: ShadowEvent,
    /// The leader changed.
    leader: LeaderEvent,
    /// A setting changed.
    settings: ChangeView,
    /// An operator or the cluster changed something else.
    change: ChangeView,
    /// Several rounds in a row were suspect: an operator should check whether the missing nodes are really gone.
    suspect: SuspectEvent,
    /// The clock of the leader is off.
    clock: ClockEvent,
    /// The client missed events and must reload its data.
    lagged: LaggedEvent,
}

/// A settled round, or the standing of a follower after it.
#[derive(ToSchema)]
#[serde(untagged)]
enum RoundEvent {
    /// From a super.
    Round(RoundSummary),
    /// From a follower.
    Own(OwnRoundEvent),
}

/// The standing of a follower after a settled round.
#[derive(ToSchema)]
struct OwnRoundEvent {
    /// Time of the event, ms since 1970.
    time_ms: u64,
    /// The settled round.
    round: u64,
    /// `up` or `down`; null if it had no fair chance to answer.
    presence: Option<String>,
    /// `good`, `warned`, `suspended`, `banned` or `probation`.
    standing: String,
    /// Why it has its standing.
    reason: Option<String>,
    /// Points earned and not claimed yet.
    earned: i64,
    /// Balance of its own wallet.
    wallet: i64,
    /// A problem that needs attention; null if there is none.
    warning: Option<String>,
    /// Estimated earliest return from a suspension or ban, ms since 1970.
    earliest_return: Option<u64>,
}

/// An early warning.
#[derive(ToSchema)]
struct WarningEvent {
    /// Time of the event, ms since 1970.
    time_ms: u64,
    /// Public key of the member that is missing.
    node: String,
    /// Display name; null if it has none.
    name: Option<String>,
    /// The last round that it missed.
    round: u64,
    /// What happens if it stays away, and when.
    warning: String,
}

/// A claim.
#[derive(ToSchema)]
struct ClaimEvent {
    /// Time of the event, ms since 1970.
    time_ms: u64,
    /// Public key of the member that claimed.
    node: String,
    /// Display name; null if it has none.
    name: Option<String>,
    /// `paid` or `overclaim`.
    result: String,
    /// Points credited to the wallet; only if paid.
    paid: Option<i64>,
    /// The penalty; only for an over-claim.
    penalty: Option<i64>,
    /// Earned points that remain.
    earned: i64,
    /// Balance of the wallet after the claim; only if paid.
    wallet: Option<i64>,
}

/// A change of records or validators. `what` determines which other fields exist.
#[derive(ToSchema)]
struct RecordEvent {
    /// Time of the event, ms since 1970.
    time_ms: u64,
    /// `sealed`, `stuck` or `validators`.
    what: String,
    /// Number of the batch; for `sealed` and `stuck`.
    batch: Option<u64>,
    /// Sequence number of the batch's first record; for `sealed`.
    first_sequence: Option<u64>,
    /// Number of records in the batch; for `sealed`.
    count: Option<u32>,
    /// Number of refused records in the batch; for `sealed`.
    refused: Option<u64>,
    /// Time at which the batch was ordered, ms since 1970; for `sealed`.
    ordered_ms: Option<u64>,
    /// Why the batch gets no quorum; for `stuck`.
    detail: Option<String>,
    /// Version of the validator set; for `validators`.
    version: Option<u64>,
    /// Number of validators; for `validators`.
    validators: Option<u64>,
    /// Number of signatures that seal a batch; for `validators`.
    quorum: Option<u64>,
}

/// A change of a policy's state, or a fault.
#[derive(ToSchema)]
struct PolicyEvent {
    /// Time of the event, ms since 1970.
    time_ms: u64,
    /// `reward`, `ban` or `signing`.
    slot: String,
    /// Digest of the policy; null if the slot is neutral.
    policy: Option<String>,
    /// The policy's name, from its own description.
    name: Option<String>,
    /// What happened, such as `staged`, `ready`, `scheduled`, `active`, `returned`, `fault` or `held`.
    what: String,
    /// The round from which it applies, or in which it happened; null if the node does not know it.
    round: Option<u64>,
    /// Details for people; can be empty.
    detail: String,
    /// What to do; null if nothing is needed.
    hint: Option<String>,
    /// The policy's version, from its own description; only from followers.
    version: Option<String>,
    /// Number of rounds between this event and `round`; only from followers.
    notice_rounds: Option<u64>,
    /// Estimated duration of these rounds, ms; only from followers.
    notice_ms: Option<u64>,
}

/// The difference between a shadow policy and reality in a round.
#[derive(ToSchema)]
struct ShadowEvent {
    /// Time of the event, ms since 1970.
    time_ms: u64,
    /// `reward` or `ban`.
    slot: String,
    /// Digest of the shadow policy.
    policy: String,
    /// The round.
    round: u64,
    /// Number of members that got different points in the simulation.
    paid_otherwise: u32,
    /// Number of members with a different standing in the simulation.
    placed_otherwise: u32,
    /// Points issued, minus points taken.
    points: i64,
    /// The same in the simulation.
    shadow_points: i64,
    /// Why the shadow policy failed; null if it did not.
    fault: Option<String>,
}

/// A change of leader.
#[derive(ToSchema)]
struct LeaderEvent {
    /// Time of the event, ms since 1970.
    time_ms: u64,
    /// The Raft term.
    term: u64,
    /// Public key of the leader.
    leader: String,
}

/// A warning that several rounds in a row were suspect.
#[derive(ToSchema)]
struct SuspectEvent {
    /// Time of the event, ms since 1970.
    time_ms: u64,
    /// The last suspect round.
    round: u64,
    /// Number of suspect rounds in a row.
    suspect_rounds: u32,
    /// What to do.
    hint: String,
}

/// A warning that the leader's clock is off.
#[derive(ToSchema)]
struct ClockEvent {
    /// Time of the event, ms since 1970.
    time_ms: u64,
    /// Deviation of the clock, ms.
    off_ms: i64,
    /// What to do.
    hint: String,
}

/// A notification that the client missed events.
#[derive(ToSchema)]
struct LaggedEvent {
    /// Number of missed events; null if it is unknown.
    missed: Option<u64>,
    /// What to do.
    hint: String,
}
