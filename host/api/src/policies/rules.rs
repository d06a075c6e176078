//! The policies that a follower has received from its super. A super shows more details: see `PoliciesView`.

use kernel::Digest;
use kernel::rules::rounds::welcome::ScheduledKind;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::typed::Typed;

/// The active and the scheduled policies; null for a slot about which the node has received nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RulesView {
    /// The slot of the policy that decides the points for a round, and the tariff.
    pub reward: Option<SlotRules>,
    /// The slot of the policy that decides the standing of members.
    pub ban: Option<SlotRules>,
    /// The slot of the policy that decides whether a record is signed or refused.
    pub signing: Option<SlotRules>,
    /// The slot of the component that checks the services of members.
    pub check: Option<SlotRules>,
}

/// The policies of a slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SlotRules {
    /// The policy that decides the next round; null if the slot is neutral.
    pub active: Option<RuleView>,
    /// The next change of the active policy; null if there is none.
    pub scheduled: Option<ComingRule>,
}

/// A policy with its name and version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RuleView {
    /// Digest that identifies the policy.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// The policy's name, from its own description.
    pub name: Option<String>,
    /// The policy's version, from its own description.
    pub version: Option<String>,
}

/// A scheduled policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ComingRule {
    /// Digest that identifies the policy; null if the slot becomes neutral, which happens only below feature level 15.
    #[schema(value_type = Option<String>)]
    pub digest: Option<Typed<Digest>>,
    /// The policy's name, from its own description.
    pub name: Option<String>,
    /// The policy's version, from its own description.
    pub version: Option<String>,
    /// The first round that it decides.
    pub round: u64,
    /// Number of rounds between the notification of this node and `round`. A new length of rounds is a new
    /// notification.
    pub notice_rounds: u64,
    /// Estimated length of the notice period, ms.
    pub notice_ms: u64,
    /// `scheduled` by an operator, `returned` automatically below feature level 16, or an operator's
    /// `emergency`. Null if this release does not know the reason.
    #[schema(value_type = Option<String>)]
    pub kind: Option<Typed<ScheduledKind>>,
}
