//! The payloads that the owner of a key signs, and sends in an [`Envelope`](crate::envelope::Envelope).

use kernel::machine::command::Amount;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The payload of a claim, type `application/vnd.pingward.claim+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClaimPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be above the last sequence that this key used for claims; `next_sequence` of its account is valid.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// Number of points, at least 1, or `"all"` for all earned points. `"all"` is never an over-claim.
    pub amount: ClaimAmount,
    /// The wallet to credit, 64 hex digits; the default is the signer's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

/// The amount of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged, expecting = "amount: expected a whole number of at least 1, or \"all\"")]
pub enum ClaimAmount {
    /// This number of points.
    Exactly(u64),
    /// All earned points.
    All(All),
}

/// The value `"all"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum All {
    /// All earned points.
    All,
}

/// The payload of a transfer, type `application/vnd.pingward.transfer+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be above the last sequence that this key used for transfers.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// The wallet to credit, 64 hex digits.
    pub to: String,
    /// Points to debit from the signer's wallet, at least 1.
    pub amount: u64,
}

/// The payload that declares maintenance, type `application/vnd.pingward.maintenance+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MaintenancePayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be at least `next_owner_sequence` of `GET /v1/nodes/{node}`.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// Start of the window, ms since 1970; from one round to 90 days ahead. The default is one round ahead.
    pub start_ms: Option<u64>,
    /// End of the window, ms since 1970; only with `start_ms`.
    pub end_ms: Option<u64>,
    /// Length of the window, ms; instead of `end_ms`.
    pub duration_ms: Option<u64>,
}

/// The payload that ends maintenance, type `application/vnd.pingward.maintenance-end+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MaintenanceEndPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be at least `next_owner_sequence` of `GET /v1/nodes/{node}`.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// Start of the window to end, ms since 1970. The default is the first window that is not over.
    pub start_ms: Option<u64>,
}

/// The payload of an objection, type `application/vnd.pingward.objection+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ObjectionPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be at least `next_owner_sequence` of `GET /v1/nodes/{node}`.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// Why the decision is wrong: one public line of at most 1,000 bytes.
    pub reason: String,
}

/// The payload of a retirement, type `application/vnd.pingward.retirement+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetirementPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be at least `next_owner_sequence` of `GET /v1/nodes/{node}`.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// Why the node is retired: one public line of at most 200 bytes.
    #[serde(default)]
    pub reason: String,
}

impl From<ClaimAmount> for Amount {
    fn from(amount: ClaimAmount) -> Self {
        match amount {
            ClaimAmount::Exactly(points) => Self::Exactly(points),
            ClaimAmount::All(All::All) => Self::All,
        }
    }
}
