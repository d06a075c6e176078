//! What a policy waits for before the cluster activates it.

use std::fmt;

use api::action::ActionKind::{ApprovePolicy, ConfirmConcerns, ListPolicies};
use api::action::Hint;
use api::hint;
use api::policies::PolicyConcern;
use kernel::model::approvals::ApprovalError;
use kernel::model::policies::Slot;
use kernel::{Digest, Rejection, State};

/// A policy that the cluster does not accept yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting {
    pub slot: Slot,
    pub policy: Digest,
    pub obstacle: Obstacle,
}

/// Why the cluster does not activate a policy yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// Too few approvers have signed. `missing` has the names of the others.
    Approvers { signed: u32, needed: u32, missing: Vec<String> },
    /// This super is still compiling or uploading the policy.
    Compiling,
    /// Too few supers have compiled the policy.
    Supers { ready: usize, all: usize },
    /// Too few validators have compiled the signing policy.
    Validators { ready: u32, needed: u32 },
    /// The return from a failed policy takes effect first.
    AutomaticReturn,
    /// The verdict on the policy has these concerns, so an operator must confirm it.
    Concerns(Vec<PolicyConcern>),
    /// The cluster rejected or did not answer a step, with this message.
    FailedStep(String),
}

impl Obstacle {
    /// Why the activation must wait, which keeps futile attempts out of the log. `None` if the cluster would accept it,
    /// or if the policy is not staged. It also lets an automatic return take effect first.
    pub(super) fn of(state: &State, slot: Slot, policy: Digest) -> Option<Self> {
        match state.check_ready(slot, policy) {
            Ok(()) => state.slot(slot).row.scheduled.filter(|next| next.is_rollback).map(|_| Self::AutomaticReturn),
            Err(Rejection::Approval(ApprovalError::TooFew { signed, needed, missing })) => {
                Some(Self::Approvers { signed, needed, missing })
            }
            Err(Rejection::NotReady { missing }) => {
                let all = state.group.seats.len();
                Some(Self::Supers { ready: all - missing.len(), all })
            }
            Err(Rejection::ValidatorsNotReady { ready, needed }) => Some(Self::Validators { ready, needed }),
            Err(_) => None,
        }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {} policy {} of the config file {}", self.slot, self.policy, self.status_and_remedy().0)
    }
}

impl Waiting {
    /// What is missing, and how to provide it. The status continues a sentence about the policy.
    pub(crate) fn status_and_remedy(&self) -> (String, Hint) {
        let Self { slot, policy, obstacle } = self;
        match obstacle {
            Obstacle::Approvers { signed, needed, missing } => (
                format!("has {signed} of {needed} approvals, so it is only staged"),
                hint![
                    format!("approvers ({}) run ", missing.join(", ")),
                    ApprovePolicy.of([slot.to_string(), policy.to_string()])
                ],
            ),
            Obstacle::Compiling => ("is being compiled and sent to the supers".into(), "wait a few minutes".into()),
            Obstacle::Supers { ready, all } => (
                format!("waits for a majority of the supers: {ready} of {all} have compiled it"),
                hint!["start the supers that are down, and see ", ListPolicies, " for those that cannot run it"],
            ),
            Obstacle::Validators { ready, needed } => (
                format!("waits for validators: {ready} of the required {needed} have compiled it"),
                hint!["start the validators that are down, and see ", ListPolicies, " for those that cannot run it"],
            ),
            Obstacle::AutomaticReturn => {
                ("waits for the automatic return from a failed policy".into(), "wait for two rounds".into())
            }
            Obstacle::Concerns(concerns) => {
                let texts: Vec<&str> = concerns.iter().map(|concern| concern.text.as_str()).collect();
                (
                    format!("waits for a confirmation: {}", texts.join("; ")),
                    hint!["correct the file and reload it, or confirm it with ", ConfirmConcerns.of([policy])],
                )
            }
            Obstacle::FailedStep(error) => {
                (format!("waits for the cluster: {error}"), "correct the cause if it persists".into())
            }
        }
    }
}
