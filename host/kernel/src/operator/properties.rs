//! The properties of each operation, in one table. A new operation does not compile until it has a complete row.

use crate::members::admission::Terms;
use crate::policies::decide::Slot;
use crate::{Digest, FeatureLevel, NodeId, Operation};

/// What the code around an operation must know about it, apart from its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Properties {
    pub role: RequiredRole,
    /// The data whose [tag](crate::operator::tags) can be the condition of the operation; `None` if it accepts no tag.
    pub target: Option<Target>,
    pub level: RequiredLevel,
    pub in_dispute: InDispute,
    pub after_restore: AfterRestore,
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
    Validators,
}

/// The feature level from which all supers know an operation and its arguments. No super may propose it earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredLevel {
    /// `apply` refuses the operation below this level. New operations use this.
    Enforced(FeatureLevel),
    /// Only the proposing super checks the level. Earlier releases apply the operation at any level, so `apply` must too.
    Assumed(FeatureLevel),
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

impl Operation {
    pub fn properties(&self) -> Properties {
        use AfterRestore::{Kept, Undone};
        use InDispute::{Allowed, Refused};
        use RequiredLevel::{Assumed, Enforced};
        use RequiredRole::{Admin, ByKey, ByPermit, Operator};
        use Target::{Class, Policies, Settings, Validators};

        let [any, one, two, three, four, five] = [0, 1, 2, 3, 4, 5].map(FeatureLevel);
        // An endpoint makes the supers dial another machine, so only an admin approves one, by whichever way.
        let with_terms = |terms: &Terms, role| if terms.endpoint.is_some() { Admin } else { role };
        let (role, target, level, in_dispute, after_restore) = match self {
            Self::AcceptRound => (Admin, None, Assumed(any), Allowed, Kept),
            Self::RewindTime { .. } | Self::ConfirmTime => (Admin, None, Enforced(five), Allowed, Kept),
            Self::ChangeSettings(_) | Self::ApplyFileSettings(_) => {
                (Admin, Some(Settings), Assumed(any), Allowed, Kept)
            }

            Self::AcceptMoves(slot)
            | Self::Activate { slot, .. }
            | Self::EmergencyActivate { slot, .. }
            | Self::Rollback(slot)
            | Self::SetBuiltin { slot, .. }
            | Self::SetShadow { slot, .. } => (Admin, Some(Policies(*slot)), Assumed(slot.level()), Allowed, Kept),
            Self::StoreFilePolicy { slot, .. } => (Admin, Some(Policies(*slot)), Enforced(slot.level()), Allowed, Kept),
            Self::SetApprovers(_) => (Admin, None, Enforced(five), Allowed, Kept),

            Self::Ban { .. } => (Operator, None, Assumed(any), Allowed, Kept),
            Self::LiftNodes(_) | Self::LiftPolicy { .. } => (Operator, None, Assumed(any), Allowed, Kept),
            Self::AnswerObjection { number: None, .. } => (Operator, None, Assumed(three), Allowed, Kept),
            Self::AnswerObjection { number: Some(_), .. } => (Operator, None, Assumed(five), Allowed, Kept),
            Self::SetClass { node, .. } => (Operator, Some(Class(*node)), Assumed(any), Allowed, Kept),
            Self::ApproveEndpoint { .. } => (Admin, None, Enforced(five), Allowed, Kept),
            Self::RemoveMember(_) | Self::RemoveAbsentMembers { .. } => (Admin, None, Assumed(two), Allowed, Kept),
            Self::Invite { terms, .. } => (with_terms(terms, Operator), None, Enforced(five), Allowed, Undone),
            Self::Admit { node, terms } => (with_terms(terms, ByKey(*node)), None, Enforced(five), Allowed, Kept),
            Self::Expel(_) => (Operator, None, Enforced(five), Allowed, Kept),

            Self::Compensate(_) => (Admin, None, Assumed(any), Allowed, Kept),
            Self::CompensateOnce { .. } => (Admin, None, Assumed(one), Allowed, Kept),
            Self::ClosePayout { .. } => (Admin, None, Enforced(five), Refused, Kept),

            Self::AddValidator(_) | Self::RemoveValidator(_) => {
                (Admin, Some(Validators), Assumed(any), Allowed, Undone)
            }
            Self::RetryBatch(_) => (Admin, None, Assumed(any), Allowed, Undone),
            Self::StoreGroupChange { .. } => (Admin, None, Assumed(two), Allowed, Undone),
            Self::IssuePermit { .. } => (Admin, None, Assumed(four), Allowed, Undone),
            Self::RevokePermit(digest) => (ByPermit(*digest), None, Assumed(four), Allowed, Kept),
            Self::UsePermit { .. } => (Admin, None, Assumed(four), Allowed, Kept),
            Self::AddOperator { .. } => (Admin, None, Enforced(five), Allowed, Undone),
            Self::RevokeOperator(_) => (Admin, None, Assumed(five), Allowed, Kept),
        };
        Properties { role, target, level, in_dispute, after_restore }
    }

    /// The feature level that the cluster must have reached before a super proposes this operation.
    pub fn level(&self) -> FeatureLevel {
        let (RequiredLevel::Enforced(level) | RequiredLevel::Assumed(level)) = self.properties().level;
        level
    }

    /// The slot whose policies it changes.
    pub fn slot(&self) -> Option<Slot> {
        if let Some(Target::Policies(slot)) = self.properties().target { Some(slot) } else { None }
    }
}
