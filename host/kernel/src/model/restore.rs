//! What a cluster stores about its backups and restores.

use minicbor::{Decode, Encode};

use super::records::Certificate;
use crate::{Feature, Genesis, MemberNumber, NodeId, RoundId, Super};

pub mod branches;
pub mod memory;
pub mod recovery;
pub mod report;

pub use branches::{Branch, Corrections, Totals};
pub use memory::{MemoryBlock, MemoryLayouts};
pub use recovery::{ClaimAgain, Recovery};
pub use report::{Difference, Finding, RestoreReport, Subject};

/// See [`Command::RecordBackup`](crate::Command::RecordBackup).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordBackup {
    /// Time set by the leader, ms since 1970.
    #[n(0)]
    pub now_ms: u64,
}

/// The past of a restored cluster.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct RestoreHistory {
    /// Genesis of each earlier incarnation, the latest last; at most [`ANCESTORS`](crate::base::limits::ANCESTORS).
    #[n(0)]
    pub ancestors: Vec<Genesis>,
    /// Number of members that returned after the restore and enter the queue at the next settlement. They do not count
    /// as joins.
    #[n(1)]
    pub returned: u32,
    /// `None` once an admin has confirmed the restore, and after a restore before [`Feature::RestoreRecovery`].
    #[n(2)]
    pub report: Option<RestoreReport>,
    /// The members from this number on are not in the backup. `None` after a restore before [`Feature::RestoreRecovery`].
    #[n(3)]
    pub first_new_member: Option<MemberNumber>,
    /// The report once it is confirmed; always `None` before [`Feature::WholeRestoreReport`].
    #[n(4)]
    pub confirmed: Option<RestoreReport>,
    /// See [`State::awaited_supers`](crate::State::awaited_supers); `None` if there are none, as always before [`Feature::MissingHistory`].
    #[n(5)]
    pub awaited: Option<Vec<Super>>,
}

/// See [`Command::ValidatorAhead`](crate::Command::ValidatorAhead).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ValidatorAhead {
    #[n(0)]
    pub validator: NodeId,
    /// The last round that it has checked; 0 if it follows an incarnation that the cluster does not know, or has a certificate.
    #[n(1)]
    pub checked: RoundId,
    /// Whether the cluster has another settlement of that round.
    #[n(2)]
    pub is_replaced: bool,
    /// Time set by the leader, ms since 1970.
    #[n(3)]
    pub now_ms: u64,
    /// The certificate of a batch that the cluster lacks. From [`Feature::LostHistory`] on.
    #[n(4)]
    pub certificate: Option<Box<Certificate>>,
}

impl ValidatorAhead {
    pub(crate) const fn feature(&self) -> Feature {
        if self.certificate.is_some() { Feature::LostHistory } else { Feature::MissingHistory }
    }
}

/// Rounds that a validator has checked, and that the cluster lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MissingRounds {
    #[n(0)]
    pub validator: NodeId,
    /// See [`ValidatorAhead::checked`].
    #[n(1)]
    pub checked: RoundId,
    /// The cluster's last round when the validator reported them.
    #[n(2)]
    pub settled: RoundId,
    /// When it did, ms since 1970.
    #[n(3)]
    pub time_ms: u64,
    /// Before [`Feature::LostHistory`], an admin could confirm a report. It stays stored, because the validator repeats it.
    #[n(4)]
    pub is_confirmed: bool,
    /// The batch of [`ValidatorAhead::certificate`].
    #[n(5)]
    pub sealed_batch: Option<u64>,
}

impl MissingRounds {
    /// An unknown incarnation and later rounds are different signs, so the confirmation of one does not cover the other.
    pub(crate) fn is_like(&self, validator: &NodeId, checked: RoundId) -> bool {
        let is_same_kind = self.sealed_batch.is_none() && (self.checked == RoundId(0)) == (checked == RoundId(0));
        self.validator == *validator && is_same_kind
    }
}
