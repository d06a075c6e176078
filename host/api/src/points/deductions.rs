//! The points that a reward policy has taken, as JSON.

use kernel::NodeId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::typed::Typed;

/// The deductions of one reward policy in a period of rounds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Deductions {
    /// The first round that was searched.
    pub first_round: u64,
    /// The `first_round` of the next period; null if this one has the last settled round.
    pub next_round: Option<u64>,
    /// Number of searched rounds that the policy has decided.
    pub decided_rounds: u64,
    /// One line for each member that has not got its points back, ordered by round.
    pub lines: Vec<DeductionLine>,
    /// Points that are in no line, because compensations for these rounds have covered them.
    pub compensated_points: i64,
    /// Points that are in no line, because their members were removed since.
    pub removed_points: i64,
}

/// The points that one member has lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeductionLine {
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The sum of its deductions, above 0.
    pub points: i64,
    /// The round of the latest of them. A compensation of these points for this round gives all of them back.
    pub round: u64,
}
