//! Policies of the config file that wait for approvals. They stay staged, because approvers can sign only a staged policy, and
//! this super activates them once enough have signed. See `protocol.md#approvals`.
//!
//! Waiting causes no entry in the log. It is not stored: a restarted super reads its file again.

use std::collections::BTreeMap;

use api::view::{Alert, AlertCode};
use kernel::policies::approval::ApprovalError;
use kernel::policies::decide::Slot;
use kernel::{AuthMethod, Digest, Operation, Rejection, State};
use parking_lot::MutexGuard;

use super::{PolicyError, PolicyManager};

/// A policy of the config file that lacks approvals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unapproved {
    pub slot: Slot,
    pub policy: Digest,
    pub signed: u32,
    pub needed: u32,
    /// Names of the approvers that have not signed.
    pub missing: Vec<String>,
}

impl Unapproved {
    /// `None` if the policy may become active.
    pub(super) fn of(state: &State, slot: Slot, policy: Digest) -> Option<Self> {
        let Err(Rejection::Approval(ApprovalError::TooFew { signed, needed, missing })) = state.check_approved(&policy)
        else {
            return None;
        };
        Some(Self { slot, policy, signed, needed, missing })
    }

    /// What is missing, and how to approve.
    pub fn alert(&self) -> Alert {
        let Self { slot, policy, signed, needed, missing } = self;
        let summary = format!(
            "the {slot} policy {policy} of the config file has {signed} of {needed} approvals, so it is only staged"
        );
        let hint = format!(
            "approvers ({}) run `pingward policy approve {slot} {policy} --key FILE`; this super then activates it",
            missing.join(", ")
        );
        AlertCode::PolicyUnapproved.alert(summary, hint).about(slot)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Waiting {
    policy: Digest,
    /// The file or the builtin that contains it.
    component: String,
    /// The policy that was active or scheduled when the wait began.
    replaces: Option<Digest>,
}

/// The policy that is scheduled, or else active.
pub(super) fn target(state: &State, slot: Slot) -> Option<Digest> {
    let row = &state.slot(slot).row;
    row.scheduled.map_or(row.active, |scheduled| scheduled.policy)
}

impl PolicyManager {
    /// The policies of this super's config file that lack approvals.
    pub fn unapproved(&self) -> Vec<Unapproved> {
        let all = self.waiting().clone();
        self.inner.group.read(|state| {
            all.iter().filter_map(|(slot, waiting)| Unapproved::of(state, *slot, waiting.policy)).collect()
        })
    }

    pub(super) fn waiting(&self) -> MutexGuard<'_, BTreeMap<Slot, Waiting>> {
        self.inner.waiting.lock()
    }

    pub(super) fn wait_for_approvals(&self, Unapproved { slot, policy, .. }: &Unapproved, component: String) {
        let replaces = self.inner.group.read(|state| target(state, *slot));
        self.waiting().insert(*slot, Waiting { policy: *policy, component, replaces });
    }

    /// Activates the waiting policies that have their approvals. Call it once a round, which limits the retries.
    pub(super) async fn activate_approved(&self) {
        // A reload in progress may change what waits.
        let Ok(_guard) = self.inner.change_lock.try_lock() else { return };
        let all = self.waiting().clone();
        for (slot, waiting) in all {
            match self.finish_waiting(slot, &waiting).await {
                Ok(true) => {}
                Ok(false)
                | Err(
                    PolicyError::Group(_)
                    | PolicyError::Rejected {
                        reject: Rejection::NotReady { .. } | Rejection::ValidatorsNotReady { .. },
                        ..
                    },
                ) => continue,
                Err(error) => {
                    let policy = waiting.policy;
                    tracing::error!(slot = slot.name(), %policy, %error, "cannot activate the approved policy");
                }
            }
            self.waiting().remove(&slot);
        }
    }

    /// Returns whether the wait is over.
    async fn finish_waiting(&self, slot: Slot, waiting: &Waiting) -> Result<bool, PolicyError> {
        let Waiting { policy, ref component, replaces } = *waiting;
        let (target, is_staged, is_approved, follows_file) = self.inner.group.read(|state| {
            let is_staged = state.policies.contains_key(&policy);
            (target(state, slot), is_staged, state.check_approved(&policy).is_ok(), state.follows_file())
        });
        if target == Some(policy) {
            // An operator or another super was faster.
        } else if target != replaces || !is_staged {
            // The file must not undo a later decision about the slot.
            let why = if is_staged { "the slot has got another policy" } else { "it is no longer staged" };
            tracing::warn!(
                slot = slot.name(), %policy, why,
                "the policy of the config file no longer waits for approvals. To use it: pingward policy stage, approve, \
                 then activate"
            );
            return Ok(true);
        } else if is_approved {
            self.operate(AuthMethod::File, component, Operation::Activate { slot, policy, round: None }).await?;
            tracing::info!(slot = slot.name(), component, %policy, "policy approved and scheduled");
        } else {
            return Ok(false);
        }
        if follows_file {
            self.operate(AuthMethod::File, "config file", Operation::StoreFilePolicy { slot, policy }).await?;
        }
        Ok(true)
    }
}
