//! Refuses commands that their proofs do not cover, and stores which super proposed them.
//!
//! An honest super proposes only what [`Proof::command`] returned, so each such command shows a dishonest or faulty one.

use minicbor::{Decode, Encode};

use super::Proof;
use crate::base::envelope::{APPROVAL_TYPE, CHANGE_APPROVAL_TYPE, CLAIM_TYPE, TRANSFER_TYPE};
use crate::base::limits::{FORGERIES, FORGERY_ALERT_MS};
use crate::{ChangeLogEntry, ChangeSubject, Command, Digest, Effects, Feature, NodeId, Rejection, RoundId, State};

/// The forged commands of one super.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Forgery {
    /// The super that proposed them, as the leader recorded it; the leader itself if it recorded no super of the group.
    #[n(0)]
    pub via: NodeId,
    /// The leader at the latest one. A dishonest leader can record another super than itself.
    #[n(1)]
    pub leader: NodeId,
    #[n(2)]
    pub count: u64,
    /// Time of the latest one, ms since 1970.
    #[n(3)]
    pub time_ms: u64,
    /// The last settled round at that time.
    #[n(4)]
    pub round: RoundId,
    /// The [kind](Command::kind) of the latest one.
    #[n(5)]
    pub kind: String,
}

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

        let mut derived = proof.and_then(|proof| proof.command(payload_type, &self.meta.cluster, now_ms, key).ok());
        if let (Some(derived), Some(via)) = (&mut derived, command.via()) {
            derived.set_via(via);
        }

        if derived.as_ref() == Some(command) {
            return Ok(());
        }
        Err(self.note_forgery(command.kind(), command.via(), effects))
    }

    /// Stores a forgery, and returns its rejection. The change log gets at most one line for each super and round.
    pub(crate) fn note_forgery(&mut self, kind: &str, via: Option<NodeId>, effects: &mut Effects) -> Rejection {
        let meta = &mut self.meta;
        let leader = meta.leader.unwrap_or(NodeId([0; 32]));
        let via = via.filter(|via| meta.has_seat(*via)).unwrap_or(leader);
        let time_ms = meta.stamp_ms;
        let round = meta.settled;

        let all = meta.forgeries.get_or_insert_default();
        let before = all.iter().position(|forgery| forgery.via == via).map(|at| all.remove(at));
        all.truncate(FORGERIES - 1);
        let count = before.as_ref().map_or(0, |before| before.count).saturating_add(1);
        all.insert(0, Forgery { via, leader, count, time_ms, round, kind: kind.into() });

        if before.is_none_or(|before| before.round != round) {
            let change = ChangeLogEntry::new(ChangeSubject::Forgery(kind.into(), via), String::new(), "refused".into());
            effects.add_change(ChangeLogEntry { now_ms: time_ms, ..change });
        }
        Rejection::Forged
    }

    /// The recent forgeries of supers that are still in the group, the latest first.
    pub fn open_forgeries(&self) -> impl Iterator<Item = &Forgery> {
        let meta = &self.meta;
        meta.forgeries.iter().flatten().filter(move |forgery| {
            meta.stamp_ms.saturating_sub(forgery.time_ms) < FORGERY_ALERT_MS && meta.has_seat(forgery.via)
        })
    }
}
