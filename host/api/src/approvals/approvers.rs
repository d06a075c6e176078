//! The approvers of policies, and their approvals, as JSON.

use kernel::model::approvals::Approver;
use kernel::model::policies::Slot;
use kernel::{Digest, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::envelope::Envelope;
use crate::points::PayoutPreview;
use crate::typed::Typed;

/// A key that approves policies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ApproverView {
    /// Name of the key's holder.
    pub name: String,
    /// Public key, 64 hex digits.
    #[schema(value_type = String)]
    pub key: Typed<NodeId>,
}

impl From<&Approver> for ApproverView {
    fn from(approver: &Approver) -> Self {
        Self { name: approver.name.clone(), key: approver.key.into() }
    }
}

/// The keys that approve policies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ApproversView {
    /// Number of keys that must approve a policy before it decides; 0 if policies need no approval.
    pub threshold: u32,
    /// The approvers.
    pub keys: Vec<ApproverView>,
    /// The `version` that the next signed list must have.
    pub next_version: u64,
    /// What needs approvals besides policies: any of `compensations`, `payouts` and `settings`.
    pub require: Vec<String>,
    /// The changes of these kinds that operators have asked for, oldest first.
    pub requests: Vec<ChangeRequestView>,
}

/// A change that lacked approvals. Once it has them, an operator sends it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangeRequestView {
    /// Identifies the request.
    pub number: u64,
    /// The change in plain words: a summary, then the details.
    pub change: Vec<String>,
    /// When the request and its approvals expire, ms since 1970.
    pub expires_ms: u64,
    /// Its approvals.
    pub approvals: ApprovalsView,
    /// Why no change can use it any more; null if one can. A void request is never `approved`.
    #[schema(required = true)]
    pub void: Option<String>,
}

/// A request with all that it would do.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ChangeRequestDetail {
    /// The request.
    #[serde(flatten)]
    pub request: ChangeRequestView,
    /// The payout that it closes, with all rows. Null for another change, for a void request, and if the client may not see
    /// the payout addresses. The `digest of the rows` in `change` covers `largest_rows` and `waiting_rows` together.
    pub payout: Option<PayoutPreview>,
}

/// The approvals of a policy or a request. Only those of current approvers count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ApprovalsView {
    /// Whether it has enough approvals.
    pub approved: bool,
    /// Number of approvals that it needs in all.
    pub threshold: u32,
    /// The approvers that have signed.
    pub signed: Vec<ApproverView>,
    /// The approvers that have not signed.
    pub missing: Vec<ApproverView>,
}

/// A policy after an approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyApproved {
    /// Name of the slot.
    #[schema(value_type = String)]
    pub slot: Typed<Slot>,
    /// Digest of the policy.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// The policy's name, from its own description.
    pub name: Option<String>,
    /// Its approvals, including the new ones.
    pub approvals: ApprovalsView,
}

/// An envelope with a new list of approvers.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SetApprovers {
    /// The signed ApproversPayload.
    #[serde(flatten)]
    pub envelope: Envelope,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}
