//! Maintenance, retirements and objections as JSON.

use kernel::model::members::Retirement;
use kernel::rules::members::owner::objection::ObjectionStatus;
use kernel::{NodeId, Standing};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::json::non_empty;
use crate::kinds::OwnerEventKind;
use crate::paging::PageLinks;
use crate::typed::Typed;

/// The retirement of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RetirementView {
    /// When the owner retired the member, ms since 1970.
    pub time_ms: u64,
    /// The owner's reason; null if none was given.
    pub reason: Option<String>,
    /// The earned points that went to the wallet of the member's owner, or else to its own. From feature level 15
    /// on, they wait for a payout instead, and this is 0.
    pub paid: i64,
}

impl RetirementView {
    /// Converts a retirement.
    pub fn of(retirement: &Retirement) -> Self {
        Self { time_ms: retirement.time_ms, reason: non_empty(&retirement.reason), paid: retirement.paid.0 }
    }
}

/// An owner's objection to a ban or suspension.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectionView {
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// When the owner objected, ms since 1970.
    pub time_ms: u64,
    /// The last settled round at that time.
    pub round: Option<u64>,
    /// The owner's text.
    pub reason: String,
    /// `open`, `accepted` or `rejected`.
    #[schema(value_type = String)]
    pub status: Typed<ObjectionStatus>,
    /// The operator's text; null while the objection is open.
    pub answer: Option<String>,
    /// When the operator answered, ms since 1970; null while the objection is open.
    pub answered_ms: Option<u64>,
    /// Its number among the member's objections, by which an answer names it.
    pub number: Option<u32>,
    /// The member's standing when the owner objected; null if it is not known. A member that was neither `suspended`
    /// nor `banned` objects to a decision that was over.
    #[schema(value_type = Option<String>)]
    pub contested_standing: Option<Typed<Standing>>,
    /// The round in which a policy made the contested decision; null if an operator made it, or if it is not known.
    pub contested_round: Option<u64>,
    /// Last round of the contested ban; null if the member was not banned when the owner objected.
    pub contested_until_round: Option<u64>,
    /// The reason for the contested decision; null if it is not known.
    pub contested_reason: Option<String>,
    /// Whether the member's suspension, ban or probation comes from the contested decision. If not, accepting the
    /// objection changes no standing. Null if the cluster no longer has the member.
    pub in_force: Option<bool>,
}

/// An owner's request, an operator's answer to an objection, or an operator's change of maintenance.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct OwnerEvent {
    /// Time of the event, ms since 1970.
    pub time_ms: u64,
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// `maintenance`, `maintenance_ended`, `retired`, `owner_set`, `key_announced`, `key_replaced`, `payout_address`,
    /// `objection`, or the answer to it: `accepted` or `rejected`.
    #[schema(value_type = String)]
    pub what: Typed<OwnerEventKind>,
    /// Declared start of the maintenance window, ms since 1970; otherwise null.
    pub start_ms: Option<u64>,
    /// Declared end of the maintenance window, ms since 1970; otherwise null.
    pub end_ms: Option<u64>,
    /// The owner's text or, for an answer, the operator's; null if there is none. Maintenance has a reason only if an
    /// operator has declared or ended it.
    pub reason: Option<String>,
    /// For `owner_set`: the new owner. Otherwise null.
    #[schema(value_type = Option<String>)]
    pub owner: Option<Typed<NodeId>>,
    /// For `key_announced`: the key that replaces `node` at the next settlement. Otherwise null.
    #[schema(value_type = Option<String>)]
    pub next_key: Option<Typed<NodeId>>,
    /// For `key_replaced`: the key that `node` has replaced. Otherwise null.
    #[schema(value_type = Option<String>)]
    pub former_key: Option<Typed<NodeId>>,
    /// For `payout_address`: the new address, `hidden` with `payouts.hide_addresses`, or null if it was cleared.
    /// Otherwise null.
    pub payout_address: Option<String>,
}

/// A page of objections.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Objections {
    /// The objections. Without `sort`, in ascending order of the member's key, and oldest first for each member.
    pub objections: Vec<ObjectionView>,
    /// Number of objections on all pages; null without `sort`.
    pub total: Option<u64>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}

/// An operator's answer to an objection.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ObjectionAnswerBody {
    /// `true` ends the contested decision, and leaves later ones in force; `false` changes no standing.
    pub accept: bool,
    /// The text for the owner and the change log: one public line of at most 1,000 characters.
    pub reason: String,
    /// The `number` of the objection; the default is the member's oldest open one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
}
