//! The approvers of a cluster, their signatures, and the changes that wait for them.

use minicbor::{Decode, Encode};

use super::access::Proof;
use super::points::receipts::content_digest;
use super::policies::{PolicyRow, Slot};
use crate::base::limits::APPROVERS;
use crate::{Digest, Feature, NodeId, Rejection, is_name};

crate::named_enum! {
    /// A kind of change that can need approvals, as policies always do.
    #[derive(PartialOrd, Ord, Encode, Decode)]
    #[cbor(index_only)]
    pub enum Scope {
        #[n(0)]
        Compensations = "compensations",
        /// Closes and returns of payouts, and the owners that an operator names for new members.
        #[n(1)]
        Payouts = "payouts",
        #[n(2)]
        Settings = "settings",
    }
}

impl Scope {
    /// The feature that introduced it.
    pub(crate) const fn feature(self) -> Feature {
        match self {
            Self::Compensations | Self::Payouts | Self::Settings => Feature::ChangeApprovals,
        }
    }
}

/// The keys that approve policies.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Approvers {
    /// Rises by one with each list, from 1, so that no signed list can be used twice.
    #[n(0)]
    pub version: u64,
    /// Number of keys that must sign; 0 if there are none, and policies need no approval.
    #[n(1)]
    pub threshold: u32,
    #[n(2)]
    pub keys: Vec<Approver>,
    /// What needs approvals besides policies; always `None` before [`Feature::ChangeApprovals`].
    #[n(3)]
    pub scopes: Option<Vec<Scope>>,
}

impl Approvers {
    /// What needs approvals besides policies.
    pub fn scopes(&self) -> &[Scope] {
        self.scopes.as_deref().unwrap_or_default()
    }

    /// The approvers among these keys.
    pub fn among(&self, keys: impl Iterator<Item = NodeId> + Clone) -> impl Iterator<Item = &Approver> {
        self.keys.iter().filter(move |approver| keys.clone().any(|key| key == approver.key))
    }

    /// If too few approvers are among these keys: how many are, how many are needed, and the names of the others.
    pub fn shortfall(&self, keys: impl Iterator<Item = NodeId> + Clone) -> Option<(u32, u32, Vec<String>)> {
        let signed: Vec<&Approver> = self.among(keys).collect();
        let missing = self.keys.iter().filter(|approver| !signed.contains(approver)).map(|a| a.name.clone()).collect();
        if signed.len() < self.threshold as usize { Some((signed.len() as u32, self.threshold, missing)) } else { None }
    }

    pub(crate) fn check_signed(&self, keys: impl Iterator<Item = NodeId> + Clone) -> Result<(), Rejection> {
        let Some((signed, needed, missing)) = self.shortfall(keys) else { return Ok(()) };
        Err(Rejection::Approval(ApprovalError::TooFew { signed, needed, missing }))
    }

    /// The approvers among the earlier signers and those of a proof, and the names of the new ones.
    pub(crate) fn add_signers(
        &self,
        earlier: impl Iterator<Item = NodeId> + Clone,
        proof: &Proof,
    ) -> (Vec<NodeId>, String) {
        let mut new_names = Vec::new();
        for approver in self.among(proof.signers()) {
            if earlier.clone().all(|key| key != approver.key) {
                new_names.push(approver.name.as_str());
            }
        }

        let keys = self.among(earlier.chain(proof.signers())).map(|approver| approver.key).collect();
        (keys, new_names.join(", "))
    }

    pub(crate) fn check_signers(&self, proof: &Proof) -> Result<(), Rejection> {
        let stranger = proof.signers().find(|signer| self.keys.iter().all(|approver| approver.key != *signer));
        stranger.map_or(Ok(()), |key| Err(Rejection::Approval(ApprovalError::NoApprover(key))))
    }

    /// Checks a new list.
    pub fn check(&self) -> Result<(), Rejection> {
        let count = self.keys.len();
        if count > APPROVERS {
            return Err(Rejection::OutOfBounds {
                what: "the number of approvers".into(),
                min: 0,
                max: APPROVERS as u64,
            });
        }
        if !(count.min(1)..=count).contains(&(self.threshold as usize)) {
            return Err(Rejection::OutOfBounds {
                what: "threshold".into(),
                min: count.min(1) as u64,
                max: count as u64,
            });
        }

        for (at, approver) in self.keys.iter().enumerate() {
            let mut earlier = self.keys.iter().take(at);
            let is_repeated = earlier.any(|other| other.name == approver.name || other.key == approver.key);
            if !is_name(&approver.name) || is_repeated {
                let what = "the approvers: each needs its own key, and its own name of at most 32 of a-z, 0-9 and -";
                return Err(Rejection::malformed(what));
            }
        }
        Ok(())
    }

    pub(crate) fn describe(&self) -> String {
        let keys: Vec<_> = self.keys.iter().map(|approver| format!("{} ({})", approver.name, approver.key)).collect();
        let scopes: Vec<_> = self.scopes().iter().map(|scope| scope.name()).collect();
        let also = if scopes.is_empty() { String::new() } else { format!("; also for {}", scopes.join(", ")) };
        if keys.is_empty() { "none".into() } else { format!("{} of {}{also}", self.threshold, keys.join(", ")) }
    }
}

/// A key that approves policies, with the name of its holder.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Approver {
    #[n(0)]
    pub name: String,
    #[n(1)]
    pub key: NodeId,
}

/// See [`Command::Approve`](crate::Command::Approve).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Approval {
    /// The slot of a policy; `None` for a [`ChangeRequest`], from feature level 6 on.
    #[n(0)]
    pub slot: Option<Slot>,
    /// The digest of the policy, or the [`request_digest`].
    #[n(1)]
    pub subject: Digest,
    /// Latest time to submit it, ms since 1970. The stored approval of a policy does not expire.
    #[n(2)]
    pub expires_ms: u64,
    /// Time set by the leader, ms since 1970.
    #[n(3)]
    pub now_ms: u64,
    /// Each of its signers approves.
    #[n(4)]
    pub proof: Proof,
    /// The super that proposed it; set by the leader.
    #[n(5)]
    pub via: Option<NodeId>,
}

impl Approval {
    /// The feature that introduced it.
    pub const fn feature(&self) -> Feature {
        // A new field must not compile without a decision about its feature.
        let Self { slot, subject: _, expires_ms: _, now_ms: _, proof: _, via: _ } = self;
        if slot.is_some() { Feature::PolicyApprovals } else { Feature::ChangeApprovals }
    }
}

/// Why an approval or a list of approvers is refused.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ApprovalError {
    /// The policy or the new list has too few signatures of approvers.
    #[n(0)]
    TooFew {
        #[n(0)]
        signed: u32,
        #[n(1)]
        needed: u32,
        /// Names of the approvers that have not signed.
        #[n(2)]
        missing: Vec<String>,
    },
    /// This signer is not in the list of approvers.
    #[n(1)]
    NoApprover(#[n(0)] NodeId),
    /// The list has changed since the new one was signed.
    #[n(2)]
    Version {
        /// The version that the next list must have.
        #[n(0)]
        next: u64,
    },
    /// The change waits for approvals, as the request with this number.
    #[n(240)]
    Requested {
        #[n(0)]
        scope: Scope,
        #[n(1)]
        number: u64,
        #[n(2)]
        signed: u32,
        #[n(3)]
        needed: u32,
        #[n(4)]
        missing: Vec<String>,
    },
    /// No open request has this number and these words.
    #[n(241)]
    UnknownRequest,
    /// Only the admin socket of a super may ask for this.
    #[n(242)]
    NeedsSocket,
    /// The cluster has approvers, so a token admits no super.
    #[n(243)]
    SuperByToken,
}

impl PolicyRow {
    /// The keys that have approved it. Only those that are still approvers count.
    pub fn approvals(&self) -> impl Iterator<Item = NodeId> + Clone {
        self.approvals.iter().flatten().copied()
    }
}

/// A change that an operator has asked for, and that waits for approvals or for its repetition.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeRequest {
    /// The log index at which it was opened, so that no later request has the same number.
    #[n(0)]
    pub number: u64,
    /// The change in plain words: a summary, then the details.
    #[n(1)]
    pub lines: Vec<String>,
    /// Ms since 1970.
    #[n(2)]
    pub expires_ms: u64,
    /// The keys that have approved it. Only those that are still approvers count.
    #[n(3)]
    pub approvals: Vec<NodeId>,
}

impl ChangeRequest {
    pub(crate) fn is_subject_of(&self, approval: &Approval) -> bool {
        request_digest(self.number, &self.lines) == approval.subject
    }

    pub(crate) fn summary(&self) -> String {
        self.lines.first().cloned().unwrap_or_default()
    }
}

/// The [`Approval::subject`] of a request.
pub fn request_digest(number: u64, lines: &[String]) -> Digest {
    content_digest(&(number, lines))
}
