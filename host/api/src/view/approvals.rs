//! The approvers of policies, and their approvals, as JSON.

use std::borrow::Cow;

use kernel::policies::PolicyRow;
use kernel::policies::approval::Approver;
use kernel::{Digest, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A key that approves policies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ApproverView {
    /// Name of the key's holder.
    pub name: String,
    /// Public key, 64 hex digits.
    pub key: String,
}

impl From<&Approver> for ApproverView {
    fn from(approver: &Approver) -> Self {
        Self { name: approver.name.clone(), key: approver.key.to_string() }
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
}

impl ApproversView {
    /// Reads the approvers from the state.
    pub fn of(state: &State) -> Self {
        let approvers = state.approvers();
        Self {
            threshold: approvers.map_or(0, |approvers| approvers.threshold),
            keys: approvers.iter().flat_map(|approvers| &approvers.keys).map(Into::into).collect(),
            next_version: state.next_approvers_version(),
        }
    }
}

/// The approvals of a policy. Only those of current approvers count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ApprovalsView {
    /// Whether it has enough approvals to be activated.
    pub approved: bool,
    /// Number of approvals that it needs in all.
    pub threshold: u32,
    /// The approvers that have signed.
    pub signed: Vec<ApproverView>,
    /// The approvers that have not signed.
    pub missing: Vec<ApproverView>,
}

impl ApprovalsView {
    /// The approvals of a policy, which need not be staged; `None` if policies need no approval.
    pub fn of(policy: &Digest, state: &State) -> Option<Self> {
        let approvers = state.approvers()?;
        let keys = || state.policies.get(policy).into_iter().flat_map(PolicyRow::approvals);
        let has_signed = |approver: &&Approver| keys().any(|key| key == approver.key);
        Some(Self {
            approved: state.check_approved(policy).is_ok(),
            threshold: approvers.threshold,
            signed: approvers.keys.iter().filter(has_signed).map(Into::into).collect(),
            missing: approvers.keys.iter().filter(|approver| !has_signed(approver)).map(Into::into).collect(),
        })
    }
}

/// A policy after an approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyApproved {
    /// Name of the slot.
    pub slot: Cow<'static, str>,
    /// Digest of the policy.
    pub digest: String,
    /// The policy's name, from its own description.
    pub name: Option<String>,
    /// Its approvals, including the new ones.
    pub approvals: ApprovalsView,
}
