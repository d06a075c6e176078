//! The properties of each operation, in one table. A new operation does not compile until it has a complete row.

use super::access::TrustedRole;
use super::approvals::Scope;
use super::checks::Endpoint;
use super::members::Terms;
use crate::{Digest, Feature, NodeId, Operation};

/// What the code around an operation must know about it, apart from its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Properties {
    pub role: RequiredRole,
    /// The data whose [tag](crate::apply::tags) can be the condition of the operation; `None` if it accepts no tag.
    pub target: Option<Target>,
    pub feature: RequiredFeature,
    pub in_dispute: InDispute,
    pub after_restore: AfterRestore,
    pub consent: Consent,
    pub size: Size,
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
    /// The policies of all slots.
    Policies,
    /// The class of a member.
    Class(NodeId),
    /// The labels of a member. They share the tag of its class.
    Labels(NodeId),
    /// The ban or suspension of a member, its operators' maintenance, and its approved endpoint. They share that tag too.
    Decisions(NodeId),
    Validators,
    /// The admission, expulsion or replacement of a key.
    Key(NodeId),
    /// The named operators, and the join tokens that end with theirs.
    Operators,
    /// The texts of the first page.
    Page,
}

/// The feature that introduced an operation and its arguments. No super may propose it earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredFeature {
    /// `apply` refuses the operation without this feature. New operations use this.
    Enforced(Feature),
    /// Only the proposing super checks the feature. Earlier releases apply the operation at any level, so `apply` must too.
    Assumed(Feature),
}

/// What a leader does with a command while the states of the supers are [disputed](crate::rules::group::divergence).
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
    /// The approvers, if their list has this scope. [`changes`](crate::rules::approvals::changes) has the words that they sign.
    Approvers(Scope),
    /// The request must come over the admin socket of a super.
    Socket,
    /// See [`check_admits_supers`](crate::State::check_admits_supers).
    AdmitsSuper,
}

/// How many members an operation can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Size {
    Small,
    /// Thousands. Readers must not wait for that.
    Large,
}

impl Operation {
    pub fn properties(&self) -> Properties {
        use AfterRestore::{Kept, Undone};
        use Consent::{AdmitsSuper, Approvers, Nobody, Socket};
        use InDispute::{Allowed, Refused};
        use RequiredFeature::{Assumed, Enforced};
        use RequiredRole::{Admin, ByKey, ByPermit, Operator};
        use Size::{Large, Small};
        use Target::{Class, Decisions, Key, Labels, Operators, Page, Policies, Settings, Validators};

        // An endpoint makes the supers dial another machine, so only an admin approves one, by whichever way.
        let with_terms = |terms: &Terms, role| if terms.endpoint.is_some() { Admin } else { role };
        // Supers of earlier releases ignore a scheme.
        let with_endpoint = |endpoint: &Option<Endpoint>, feature| {
            let has_scheme = endpoint.as_ref().is_some_and(|endpoint| endpoint.service.scheme.is_some());
            Enforced(if has_scheme { Feature::EndpointSchemes } else { feature })
        };
        // An owner chooses where the pay goes.
        let for_owner = |terms: &Terms| if terms.owner.is_some() { Approvers(Scope::Payouts) } else { Nobody };
        let by_selection = if self.selected_nodes().len() > 1 { Large } else { Small };
        let only_selected = if let [node] = self.selected_nodes() { Some(Decisions(*node)) } else { None };
        let (role, target, feature, in_dispute, after_restore, consent, size) = match self {
            Self::AcceptRound => (Admin, None, Assumed(Feature::Original), Allowed, Kept, Nobody, Small),
            Self::RewindTime { .. } | Self::ConfirmTime => {
                (Admin, None, Enforced(Feature::TimeCorrections), Allowed, Kept, Nobody, Small)
            }
            Self::ConfirmRestore => (Admin, None, Enforced(Feature::RestoreRecovery), Allowed, Undone, Nobody, Small),
            Self::GiveUpSupersAndConfirm => {
                (Admin, None, Enforced(Feature::MissingHistory), Allowed, Undone, Nobody, Small)
            }
            Self::Recover(_) => (Admin, None, Enforced(Feature::RestoreRecovery), Refused, Kept, Socket, Small),
            Self::ChangeSettings(_) | Self::ApplyFileSettings(_) => {
                (Admin, Some(Settings), Assumed(Feature::Original), Allowed, Kept, Approvers(Scope::Settings), Small)
            }
            Self::ReadFile(_) => (Admin, None, Enforced(Feature::ConfigFileReports), Allowed, Undone, Nobody, Small),

            Self::AcceptMoves(slot)
            | Self::Activate { slot, .. }
            | Self::EmergencyActivate { slot, .. }
            | Self::Rollback(slot)
            | Self::SetBuiltin { slot, .. }
            | Self::SetShadow { slot, .. } => {
                (Admin, Some(Policies), Assumed(slot.feature()), Allowed, Kept, Nobody, Small)
            }
            Self::ActivateAll { .. } => {
                (Admin, Some(Policies), Enforced(Feature::JointActivation), Allowed, Kept, Nobody, Small)
            }
            Self::StoreFilePolicy { slot, .. } => {
                (Admin, Some(Policies), Enforced(slot.feature()), Allowed, Kept, Nobody, Small)
            }
            Self::SetApprovers(_) => (Admin, None, Enforced(Feature::PolicyApprovals), Allowed, Kept, Nobody, Small),
            Self::ResetApprovers => (Admin, None, Enforced(Feature::ApproverReset), Allowed, Kept, Socket, Small),

            Self::Ban { node, .. } => {
                (Operator, Some(Decisions(*node)), Assumed(Feature::Original), Allowed, Kept, Nobody, Small)
            }
            Self::BanNodes { .. } => {
                (Operator, None, Enforced(Feature::GroupBans), Allowed, Kept, Nobody, by_selection)
            }
            Self::AddMaintenance(_) | Self::LiftMaintenance { .. } => {
                (Operator, only_selected, Enforced(Feature::OperatorMaintenance), Allowed, Kept, Nobody, by_selection)
            }
            Self::LiftNodes(_) => {
                (Operator, only_selected, Assumed(Feature::Original), Allowed, Kept, Nobody, by_selection)
            }
            Self::LiftPolicy { .. } => (Operator, None, Assumed(Feature::Original), Allowed, Kept, Nobody, Large),
            Self::AnswerObjection { number: None, .. } => {
                (Operator, None, Assumed(Feature::OwnerRequests), Allowed, Kept, Nobody, Small)
            }
            Self::AnswerObjection { number: Some(_), .. } => {
                (Operator, None, Assumed(Feature::NumberedObjections), Allowed, Kept, Nobody, Small)
            }
            Self::SetClass { node, .. } => {
                (Operator, Some(Class(*node)), Assumed(Feature::Original), Allowed, Kept, Nobody, Small)
            }
            Self::ApproveEndpoint { node, endpoint } => {
                (Admin, Some(Decisions(*node)), with_endpoint(endpoint, Feature::Checks), Allowed, Kept, Nobody, Small)
            }
            Self::ChangeList(_) => (Admin, None, Enforced(Feature::Lists), Allowed, Kept, Nobody, Small),
            Self::SyncList(_) => (Admin, None, Enforced(Feature::AtomicPlans), Allowed, Kept, Nobody, Large),
            Self::VerifyOwner { .. } => {
                (Admin, None, Enforced(Feature::Lists), Allowed, Kept, Approvers(Scope::Payouts), Small)
            }
            Self::SetLabels { node, .. } => {
                (Operator, Some(Labels(*node)), Enforced(Feature::Labels), Allowed, Kept, Nobody, Small)
            }
            Self::SetLabelTable(_) => (Operator, None, Enforced(Feature::Quantities), Allowed, Kept, Nobody, Large),
            Self::SetPage(change) => (Operator, Some(Page), Enforced(change.feature()), Allowed, Kept, Nobody, Small),
            Self::RemoveMember(_) => (Admin, None, Assumed(Feature::MemberRemoval), Allowed, Kept, Nobody, Small),
            Self::RemoveAbsentMembers { .. } => {
                (Admin, None, Assumed(Feature::MemberRemoval), Allowed, Kept, Nobody, Large)
            }
            Self::Invite { terms, .. } => {
                let feature = with_endpoint(&terms.endpoint, Feature::Admission);
                (with_terms(terms, Operator), None, feature, Allowed, Undone, for_owner(terms), Small)
            }
            Self::Admit { node, terms } => {
                let feature = with_endpoint(&terms.endpoint, Feature::Admission);
                (with_terms(terms, ByKey(*node)), Some(Key(*node)), feature, Allowed, Kept, for_owner(terms), Small)
            }
            Self::Expel(_) => (Operator, None, Enforced(Feature::Admission), Allowed, Kept, Nobody, Small),

            Self::Compensate(_) => {
                (Admin, None, Assumed(Feature::Original), Allowed, Kept, Approvers(Scope::Compensations), Small)
            }
            Self::CompensateOnce { .. } => {
                (Admin, None, Assumed(Feature::CompensationKeys), Allowed, Kept, Approvers(Scope::Compensations), Small)
            }
            Self::ClosePayout { .. } => {
                (Admin, None, Enforced(Feature::Payouts), Refused, Kept, Approvers(Scope::Payouts), Large)
            }
            Self::ClosePayoutWith(_) => {
                (Admin, None, Enforced(Feature::PayoutTerms), Refused, Kept, Approvers(Scope::Payouts), Large)
            }
            Self::ReturnPayout { .. } => {
                (Admin, None, Enforced(Feature::PayoutReturns), Refused, Kept, Approvers(Scope::Payouts), Large)
            }

            Self::AddValidator(_) | Self::RemoveValidator(_) => {
                (Admin, Some(Validators), Assumed(Feature::Original), Allowed, Undone, Nobody, Small)
            }
            Self::RetryBatch(_) => (Admin, None, Assumed(Feature::Original), Allowed, Undone, Nobody, Small),
            Self::RetryBatches => (Admin, None, Enforced(Feature::RetryAllBatches), Allowed, Undone, Nobody, Small),
            Self::AcceptLoss(_) => (Admin, None, Enforced(Feature::KeptRecords), Allowed, Kept, Nobody, Small),
            Self::ImportSets(_) => (Admin, None, Enforced(Feature::ImportedSets), Allowed, Kept, Nobody, Small),
            Self::WithdrawSets(_) | Self::ReinstateSets(_) => {
                (Admin, None, Enforced(Feature::Tenures), Allowed, Kept, Nobody, Small)
            }
            Self::ReopenSet { .. } | Self::ReplaceSets(_) => {
                (Admin, None, Enforced(Feature::IncarnationEnds), Allowed, Kept, Nobody, Small)
            }
            Self::StoreGroupChange { .. } => {
                (Admin, None, Assumed(Feature::IdempotencyKeys), Allowed, Undone, Nobody, Small)
            }
            Self::IssuePermit { role: TrustedRole::Super, .. } => {
                (Admin, None, Assumed(Feature::Permits), Allowed, Undone, AdmitsSuper, Small)
            }
            Self::IssuePermit { role: TrustedRole::Validator | TrustedRole::Follower, .. } => {
                (Admin, None, Assumed(Feature::Permits), Allowed, Undone, Nobody, Small)
            }
            Self::RevokePermit(digest) => {
                (ByPermit(*digest), None, Assumed(Feature::Permits), Allowed, Kept, Nobody, Small)
            }
            Self::UsePermit { .. } => (Admin, None, Assumed(Feature::Permits), Allowed, Kept, Nobody, Small),
            Self::AddOperator { .. } => {
                (Admin, None, Enforced(Feature::NamedOperators), Allowed, Undone, Nobody, Small)
            }
            Self::RevokeOperator(_) => {
                (Admin, Some(Operators), Assumed(Feature::NamedOperators), Allowed, Kept, Nobody, Small)
            }
        };
        Properties { role, target, feature, in_dispute, after_restore, consent, size }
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

    /// Whether it changes the policies of any slot.
    pub fn is_about_policies(&self) -> bool {
        self.properties().target == Some(Target::Policies)
    }
}
