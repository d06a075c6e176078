//! Refuses commands that their proofs do not cover, and stores which super proposed them.
//!
//! An honest super proposes only what [`Proof::command`] returned, so each such command shows a dishonest or faulty one.

use crate::base::envelope::{APPROVAL_TYPE, CHANGE_APPROVAL_TYPE, CLAIM_TYPE, TRANSFER_TYPE};
use crate::base::limits::FORGERY_ALERT_MS;
use crate::model::access::{Forgery, Proof};
use crate::{Command, Digest, Effects, Feature, Rejection, State};

/// The parts of a signed command that are needed to build it again.
struct Evidence<'a> {
    payload_type: &'static str,
    proof: Option<&'a Proof>,
    now_ms: u64,
    key: Option<Digest>,
}

impl Command {
    /// `None` for a command that needs no proof.
    fn evidence(&self) -> Option<Evidence<'_>> {
        let (payload_type, proof, now_ms, key) = if let Self::Claim(claim) = self {
            (CLAIM_TYPE, claim.proof.as_deref(), claim.now_ms, claim.key)
        } else if let Self::Transfer(transfer) = self {
            (TRANSFER_TYPE, transfer.proof.as_deref(), transfer.now_ms, transfer.key)
        } else if let Self::Owner(request) = self {
            (request.action.payload_type(), request.proof.as_deref(), request.now_ms, request.key)
        } else if let Self::Approve(approval) = self {
            let payload_type = if approval.slot.is_some() { APPROVAL_TYPE } else { CHANGE_APPROVAL_TYPE };
            (payload_type, Some(&approval.proof), approval.now_ms, None)
        } else {
            return None;
        };
        Some(Evidence { payload_type, proof, now_ms, key })
    }
}

impl State {
    /// Checks that a signed request is what its author signed. Below feature level 5, supers of earlier releases cannot
    /// check that, so none does.
    pub(crate) fn authenticate(&mut self, command: &Command, effects: &mut Effects) -> Result<(), Rejection> {
        if !self.has(Feature::AuthorSignatures) {
            return Ok(());
        }
        let Some(Evidence { payload_type, proof, now_ms, key }) = command.evidence() else { return Ok(()) };

        let mut derived = proof.and_then(|proof| proof.command(payload_type, &self.group.cluster, now_ms, key).ok());
        if let (Some(derived), Some(via)) = (&mut derived, command.via()) {
            derived.set_via(via);
        }

        if derived.as_ref() == Some(command) {
            return Ok(());
        }
        Err(self.note_forgery(command.kind(), command.via(), effects))
    }

    /// The recent forgeries of supers that are still in the group, the latest first.
    pub fn open_forgeries(&self) -> impl Iterator<Item = &Forgery> {
        self.access.forgeries.iter().flatten().filter(move |forgery| {
            self.clock.stamp_ms.saturating_sub(forgery.time_ms) < FORGERY_ALERT_MS && self.group.has_seat(forgery.via)
        })
    }
}
