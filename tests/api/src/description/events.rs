//! The type of each kind of event of `GET /v1/events`.
//!
//! [`Events`](rest::bus::Events) creates the events. A test compares each kind with the types of this file.
#![allow(dead_code, reason = "these types only describe the form of events")]

use api::events::{
    ClaimEvent, ClockEvent, LaggedEvent, LeaderEvent, OwnRoundEvent, PayoutEvent, PolicyEvent, RecordEvent,
    ShadowEvent, SuspectEvent, WarningEvent,
};
use api::members::OwnerEvent;
use api::rounds::RoundSummary;
use api::standing::MoveView;
use api::status::ChangeView;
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
    /// A payout was closed.
    payout: PayoutEvent,
    /// An owner made a signed request, such as a declaration of maintenance, or an operator answered an objection.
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
