//! Compensations that operators pay.

use kernel::NodeId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::typed::Typed;

/// Points to pay from the treasury.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompensateBody {
    /// The payments, at most 10,000.
    pub lines: Vec<CompensateLine>,
    /// Reason for the change log, at most 200 characters.
    pub reason: String,
    /// Identifies the compensation, at most 200 bytes: a second request with the same key is rejected as `paid_before`.
    /// With the key of `pingward compensate`, a member that was paid for a line's round gives `line_paid`.
    /// Without a key, each request pays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Pay nothing: return what would be paid, and which lines would be refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// A payment to one member.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompensateLine {
    /// Public key of the member, 64 hex digits.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Amount in points, at least 1.
    #[schema(minimum = 1)]
    pub points: i64,
    /// The settled round that the payment compensates for.
    pub round: u64,
    /// Reason for this payment, at most 200 characters; the default is the reason of the compensation.
    pub reason: Option<String>,
}

/// A compensation that was paid completely.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Compensated {
    /// Number of payments.
    pub lines: u64,
    /// Total of all payments in points.
    pub points: i64,
}

/// What a compensation would do.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CompensationDryRun {
    /// Whether the compensation would be paid. It is not if a line would be refused, because all lines are paid or none.
    pub accepted: bool,
    /// Total of all lines in points.
    pub points: i64,
    /// Why the whole compensation would be refused, even if each line is valid; null if it would not.
    pub refused: Option<String>,
    /// The lines, in the order of the request.
    pub lines: Vec<DryRunLine>,
}

/// A line of a compensation that was not paid.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DryRunLine {
    /// Public key of the member.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Its display name; null if it has none.
    pub name: Option<String>,
    /// Amount in points.
    pub points: i64,
    /// The round that the payment would compensate for.
    pub round: u64,
    /// Why the line would be refused; null if it is valid.
    pub refused: Option<String>,
    /// Whether that is because an earlier compensation paid the member these points for this round.
    pub paid_before: bool,
}

/// The answer to a compensation.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub enum CompensateAnswer {
    /// It was paid.
    Paid(Compensated),
    /// With `dry_run`: nothing was paid.
    DryRun(CompensationDryRun),
}
