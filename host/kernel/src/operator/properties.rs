//! The properties of each operation, in one table. A new operation does not compile until it has a complete row.

use crate::checks::service::Endpoint;
use crate::members::admission::Terms;
use crate::policies::approval::Scope;
use crate::policies::decide::Slot;
use crate::supers::permits::TrustedRole;
use crate::{Digest, Feature, NodeId, Operation};

/// What the code around an operation must know about it, apart from its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Properties {
    pub role: RequiredRole,
    /// The data whose [tag](crate::operator::tags) can be the condition of the operation; `None` if it accepts no tag.
    pub target: Option<Target>,
    pub feature: RequiredFeature,
    pub in_dispute: InDispute,
    pub after_restore: AfterRestore,
    pub consent: Consent,
    /// Whether it can change thousands of members. Readers must not wait for that.
    pub is_large: bool,
}

/// The lowest role that may make a decision. [`role_for`](crate::State::role_for) resolves the cases
/// that depend on the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredRole {
    Operator,
    Admin,
    /// An operator, or an admin if this key is expelled or replaced.
    ByKey(NodeId),
    /// An operator, or an admin if this permit is for a super or a validator.
    ByPermit(Digest),
}

/// A part of the state that has a tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    Settings,
    /// The policies of a slot. All slots share one tag.
    Policies(Slot),
    /// The class of a member.
    Class(NodeId),
    /// The labels of a member. They share the tag of its class.
    Labels(NodeId),
    Validators,
}

/// The feature that introduced an operation and its arguments. No super may propose it earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredFeature {
    /// `apply` refuses the operation without this feature. New operations use this.
    Enforced(Feature),
    /// Only the proposing super checks the feature. Earlier releases apply the operation at any level, so `apply` must too.
    Assumed(Feature),
}

/// What a leader does with a command while the states of the supers are [disputed](crate::machine::divergence).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InDispute {
    Allowed,
    /// The answer depends on balances, so a wrong state would acknowledge what the majority refuses.
    Refused,
}

/// What a restore from a backup does with a change that the backup contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterRestore {
    Kept,
    /// The stored answer is dropped too, so that a repeated request makes the change again.
    Undone,
}

/// Who must agree to an operation, besides an operator with the role. The approvals of a policy belong to the policy, and are
/// checked wherever it becomes active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    Nobody,
    /// The approvers, if their list has this scope. [`changes`](crate::policies::approval::changes) has the words that they sign.
    Approvers(Scope),
    /// The request must come over the admin socket of a super.
    Socket,
    /// See [`check_admits_supers`](crate::State::check_admits_supers).
    AdmitsSuper,
}

impl Operation {
    pub fn properties(&self) -> Properties {
        use AfterRestore::{Kept, Undone};
        use Consent::{AdmitsSuper, Approvers, Nobody, Socket};
        use InDispute::{Allowed, Refused};
        use RequiredFeature::{Assumed, Enforced};
        use RequiredRole::{Admin, ByKey, ByPermit, Operator};
        use Target::{Class, Labels, Policies, Settings, Validators};

        // An endpoint makes the supers dial another machine, so only an admin approves one, by whichever way.
        let with_terms = |terms: &Terms, role| if terms.endpoint.is_some() { Admin } else { role };
        // Supers of earlier releases ignore a scheme.
        let with_endpoint = |endpoint: &Option<Endpoint>, feature| {
            let has_scheme = endpoint.as_ref().is_some_and(|endpoint| endpoint.service.scheme.is_some());
            Enforced(if has_scheme { Feature::EndpointSchemes } else { feature })
        };
        // An owner chooses where the pay goes.
        let for_owner = |terms: &Terms| if terms.owner.is_some() { Approvers(Scope::Payouts) } else { Nobody };
        let (role, target, feature, in_dispute, after_restore, consent) = match self {
            Self::AcceptRound => (Admin, None, Assumed(Feature::Original), Allowed, Kept, Nobody),
            Self::RewindTime { .. } | Self::ConfirmTime => {
                (Admin, None, Enforced(Feature::TimeCorrections), Allowed, Kept, Nobody)
            }
            Self::ConfirmRestore => (Admin, None, Enforced(Feature::RestoreRecovery), Allowed, Undone, Nobody),
            Self::GiveUpSupersAndConfirm => (Admin, None, Enforced(Feature::MissingHistory), Allowed, Undone, Nobody),
            Self::Recover(_) => (Admin, None, Enforced(Feature::RestoreRecovery), Refused, Kept, Socket),
            Self::ChangeSettings(_) | Self::ApplyFileSettings(_) => {
                (Admin, Some(Settings), Assumed(Feature::Original), Allowed, Kept, Approvers(Scope::Settings))
            }
            Self::ReadFile(_) => (Admin, None, Enforced(Feature::ConfigFileReports), Allowed, Undone, Nobody),

            Self::AcceptMoves(slot)
            | Self::Activate { slot, .. }
            | Self::EmergencyActivate { slot, .. }
            | Self::Rollback(slot)
            | Self::SetBuiltin { slot, .. }
            | Self::SetShadow { slot, .. } => {
                (Admin, Some(Policies(*slot)), Assumed(slot.feature()), Allowed, Kept, Nobody)
            }
            Self::StoreFilePolicy { slot, .. } => {
                (Admin, Some(Policies(*slot)), Enforced(slot.feature()), Allowed, Kept, Nobody)
            }
            Self::SetApprovers(_) => (Admin, None, Enforced(Feature::PolicyApprovals), Allowed, Kept, Nobody),
            Self::ResetApprovers => (Admin, None, Enforced(Feature::ApproverReset), Allowed, Kept, Socket),

            Self::Ban { .. } => (Operator, None, Assumed(Feature::Original), Allowed, Kept, Nobody),
            Self::BanNodes { .. } => (Operator, None, Enforced(Feature::GroupBans), Allowed, Kept, Nobody),
            Self::AddMaintenance(_) | Self::LiftMaintenance { .. } => {
                (Operator, None, Enforced(Feature::OperatorMaintenance), Allowed, Kept, Nobody)
            }
            Self::LiftNodes(_) | Self::LiftPolicy { .. } => {
                (Operator, None, Assumed(Feature::Original), Allowed, Kept, Nobody)
            }
            Self::AnswerObjection { number: None, .. } => {
                (Operator, None, Assumed(Feature::OwnerRequests), Allowed, Kept, Nobody)
            }
            Self::AnswerObjection { number: Some(_), .. } => {
                (Operator, None, Assumed(Feature::NumberedObjections), Allowed, Kept, Nobody)
            }
            Self::SetClass { node, .. } => {
                (Operator, Some(Class(*node)), Assumed(Feature::Original), Allowed, Kept, Nobody)
            }
            Self::ApproveEndpoint { endpoint, .. } => {
                (Admin, None, with_endpoint(endpoint, Feature::Checks), Allowed, Kept, Nobody)
            }
            Self::ChangeList(_) => (Admin, None, Enforced(Feature::Lists), Allowed, Kept, Nobody),
            Self::SyncList(_) => (Admin, None, Enforced(Feature::AtomicPlans), Allowed, Kept, Nobody),
            Self::VerifyOwner { .. } => {
                (Admin, None, Enforced(Feature::Lists), Allowed, Kept, Approvers(Scope::Payouts))
            }
            Self::SetLabels { node, .. } => {
                (Operator, Some(Labels(*node)), Enforced(Feature::Labels), Allowed, Kept, Nobody)
            }
            Self::SetLabelTable(_) => (Operator, None, Enforced(Feature::Quantities), Allowed, Kept, Nobody),
            Self::SetPage(change) => (Operator, None, Enforced(change.feature()), Allowed, Kept, Nobody),
            Self::RemoveMember(_) | Self::RemoveAbsentMembers { .. } => {
                (Admin, None, Assumed(Feature::MemberRemoval), Allowed, Kept, Nobody)
            }
            Self::Invite { terms, .. } => {
                let feature = with_endpoint(&terms.endpoint, Feature::Admission);
                (with_terms(terms, Operator), None, feature, Allowed, Undone, for_owner(terms))
            }
            Self::Admit { node, terms } => {
                let feature = with_endpoint(&terms.endpoint, Feature::Admission);
                (with_terms(terms, ByKey(*node)), None, feature, Allowed, Kept, for_owner(terms))
            }
            Self::Expel(_) => (Operator, None, Enforced(Feature::Admission), Allowed, Kept, Nobody),

            Self::Compensate(_) => {
                (Admin, None, Assumed(Feature::Original), Allowed, Kept, Approvers(Scope::Compensations))
            }
            Self::CompensateOnce { .. } => {
                (Admin, None, Assumed(Feature::CompensationKeys), Allowed, Kept, Approvers(Scope::Compensations))
            }
            Self::ClosePayout { .. } => {
                (Admin, None, Enforced(Feature::Payouts), Refused, Kept, Approvers(Scope::Payouts))
            }
            Self::ClosePayoutWith(_) => {
                (Admin, None, Enforced(Feature::PayoutTerms), Refused, Kept, Approvers(Scope::Payouts))
            }
            Self::ReturnPayout { .. } => {
                (Admin, None, Enforced(Feature::PayoutReturns), Refused, Kept, Approvers(Scope::Payouts))
            }

            Self::AddValidator(_) | Self::RemoveValidator(_) => {
                (Admin, Some(Validators), Assumed(Feature::Original), Allowed, Undone, Nobody)
            }
            Self::RetryBatch(_) => (Admin, None, Assumed(Feature::Original), Allowed, Undone, Nobody),
            Self::RetryBatches => (Admin, None, Enforced(Feature::RetryAllBatches), Allowed, Undone, Nobody),
            Self::AcceptLoss(_) => (Admin, None, Enforced(Feature::KeptRecords), Allowed, Kept, Nobody),
            Self::ImportSets(_) => (Admin, None, Enforced(Feature::ImportedSets), Allowed, Kept, Nobody),
            Self::StoreGroupChange { .. } => (Admin, None, Assumed(Feature::IdempotencyKeys), Allowed, Undone, Nobody),
            Self::IssuePermit { role: TrustedRole::Super, .. } => {
                (Admin, None, Assumed(Feature::Permits), Allowed, Undone, AdmitsSuper)
            }
            Self::IssuePermit { role: TrustedRole::Validator | TrustedRole::Follower, .. } => {
                (Admin, None, Assumed(Feature::Permits), Allowed, Undone, Nobody)
            }
            Self::RevokePermit(digest) => (ByPermit(*digest), None, Assumed(Feature::Permits), Allowed, Kept, Nobody),
            Self::UsePermit { .. } => (Admin, None, Assumed(Feature::Permits), Allowed, Kept, Nobody),
            Self::AddOperator { .. } => (Admin, None, Enforced(Feature::NamedOperators), Allowed, Undone, Nobody),
            Self::RevokeOperator(_) => (Admin, None, Assumed(Feature::NamedOperators), Allowed, Kept, Nobody),
        };

        let is_large = self.selected_nodes().len() > 1
            || matches!(self, Self::SyncList(_) | Self::SetLabelTable(_) | Self::RemoveAbsentMembers { .. })
            || matches!(self, Self::ClosePayout { .. } | Self::ClosePayoutWith(_) | Self::ReturnPayout { .. });
        Properties { role, target, feature, in_dispute, after_restore, consent, is_large }
    }

    /// The newest feature that the cluster must have before a super proposes this operation.
    pub fn feature(&self) -> Feature {
        let (RequiredFeature::Enforced(feature) | RequiredFeature::Assumed(feature)) = self.properties().feature;
        feature
    }

    /// The members that a ban, a pardon or a change of maintenance names in a list; empty for other operations.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others have no such list")]
    pub fn selected_nodes(&self) -> &[NodeId] {
        match self {
            Self::BanNodes { nodes, .. } | Self::LiftNodes(nodes) | Self::LiftMaintenance { nodes, .. } => nodes,
            Self::AddMaintenance(request) => &request.nodes,
            _ => &[],
        }
    }

    /// The slot whose policies it changes.
    pub fn slot(&self) -> Option<Slot> {
        if let Some(Target::Policies(slot)) = self.properties().target { Some(slot) } else { None }
    }
}
