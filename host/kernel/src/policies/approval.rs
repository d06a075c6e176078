//! Approvals: a cluster can require that k of n named keys sign a policy before it decides. See `protocol.md#approvals`.
//!
//! The list can extend that to other [`changes`].
//!
//! Invariants: while approvals are required, no policy becomes active without them, by any way. The list of keys changes only
//! with k signatures of the keys in it, or over the admin socket of a super.

use minicbor::{Decode, Encode};

use super::PolicyRow;
use crate::base::limits::{APPROVAL_MS, APPROVERS};
use crate::operator::operate::Decision;
use crate::policies::interface::Slot;
use crate::signed_requests::Proof;
use crate::supers::permits::TrustedRole;
use crate::{
    AuthMethod, ChangeLogEntry, ChangeSubject, ClusterEvent, Digest, Effects, Feature, NodeId, PolicyEventKind,
    PolicyStep, Rejection, Reply, RowWrite, State, is_name,
};

pub mod changes;
mod words;

pub use words::rows_line;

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
    const fn feature(self) -> Feature {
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
    /// The slot of a policy; `None` for a [`changes::ChangeRequest`], from feature level 6 on.
    #[n(0)]
    pub slot: Option<Slot>,
    /// The digest of the policy, or the [`changes::request_digest`].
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

    fn check_signed(&self, keys: impl Iterator<Item = NodeId> + Clone) -> Result<(), Rejection> {
        let Some((signed, needed, missing)) = self.shortfall(keys) else { return Ok(()) };
        Err(Rejection::Approval(ApprovalError::TooFew { signed, needed, missing }))
    }

    /// The approvers among the earlier signers and those of a proof, and the names of the new ones.
    fn add_signers(&self, earlier: impl Iterator<Item = NodeId> + Clone, proof: &Proof) -> (Vec<NodeId>, String) {
        let mut new_names = Vec::new();
        for approver in self.among(proof.signers()) {
            if earlier.clone().all(|key| key != approver.key) {
                new_names.push(approver.name.as_str());
            }
        }

        let keys = self.among(earlier.chain(proof.signers())).map(|approver| approver.key).collect();
        (keys, new_names.join(", "))
    }

    fn check_signers(&self, proof: &Proof) -> Result<(), Rejection> {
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
                return Err(Rejection::Malformed { what: what.into() });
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

impl PolicyRow {
    /// The keys that have approved it. Only those that are still approvers count.
    pub fn approvals(&self) -> impl Iterator<Item = NodeId> + Clone {
        self.approvals.iter().flatten().copied()
    }
}

fn check_expiry(expires_ms: u64, now_ms: u64) -> Result<(), Rejection> {
    let latest_ms = now_ms.saturating_add(APPROVAL_MS);
    match expires_ms {
        _ if expires_ms <= now_ms => Err(Rejection::Expired { now_ms }),
        _ if expires_ms > latest_ms => Err(Rejection::ExpiresTooLate { latest_ms }),
        _ => Ok(()),
    }
}

impl State {
    /// The approvers; `None` if policies need no approval.
    pub fn approvers(&self) -> Option<&Approvers> {
        self.meta.approvers.as_ref().filter(|approvers| approvers.threshold > 0)
    }

    /// The version that the next list of approvers must have.
    pub fn next_approvers_version(&self) -> u64 {
        self.meta.approvers.as_ref().map_or(0, |approvers| approvers.version).saturating_add(1)
    }

    /// Checks that a policy may become active.
    pub fn check_approved(&self, policy: &Digest) -> Result<(), Rejection> {
        let approvals = self.policies.get(policy).into_iter().flat_map(PolicyRow::approvals);
        self.approvers().map_or(Ok(()), |approvers| approvers.check_signed(approvals))
    }

    /// Whether an approval adds a signer. Supers call this before they propose it, so that repeats stay out of the log.
    pub fn check_approval(&self, approval: &Approval) -> Result<bool, Rejection> {
        self.require(approval.feature())?;
        self.approvers().unwrap_or(&Approvers::default()).check_signers(&approval.proof)?;

        let earlier: Vec<NodeId> = match approval.slot {
            Some(slot) => {
                let row = self.policies.get(&approval.subject).filter(|row| row.slot == slot);
                row.ok_or(Rejection::UnknownPolicy)?.approvals().collect()
            }
            None => self.approved_request(approval)?.approvals.clone(),
        };

        if approval.proof.signers().all(|signer| earlier.contains(&signer)) {
            return Ok(false);
        }
        check_expiry(approval.expires_ms, self.meta.stamp_ms.max(approval.now_ms)).map(|()| true)
    }

    pub(crate) fn approve(&mut self, approval: &Approval, effects: &mut Effects) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(approval.now_ms);
        if !self.check_approval(approval)? {
            return Ok(Reply::Done);
        }

        let Approval { slot: Some(slot), subject: policy, .. } = *approval else {
            return self.approve_change(approval, effects);
        };
        let (Some(approvers), Some(row)) = (&self.meta.approvers, self.policies.get_mut(&policy)) else {
            return Err(Rejection::UnknownPolicy);
        };

        let (keys, detail) = approvers.add_signers(row.approvals(), &approval.proof);
        row.approvals = Some(keys);
        row.unused_since = self.meta.settled;
        effects.writes.push(RowWrite::Policy(policy, Some(Box::new(row.clone()))));

        let change =
            ChangeLogEntry::new(ChangeSubject::Policy(slot, PolicyStep::Approved), String::new(), policy.to_string());
        effects.add_change(ChangeLogEntry { now_ms, reason: format!("by {detail}"), ..change });
        effects.events.push(ClusterEvent::Policy {
            slot,
            policy: Some(policy),
            kind: PolicyEventKind::Approved,
            round: self.meta.settled,
            detail,
        });
        Ok(Reply::Done)
    }

    /// Replaces the list of approvers. The first list needs signatures of its own keys, so that a mistake in it cannot stop
    /// all changes of policies for good.
    pub(crate) fn set_approvers(
        &mut self,
        proof: &Proof,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let signed = proof.approvers(&self.meta.cluster).ok();
        let Some((new, expires_ms)) = signed.filter(|(new, _)| self.knows_scopes_of(new)) else {
            return Err(self.note_forgery(
                "list of approvers",
                effects.author.as_ref().and_then(|author| author.via),
                effects,
            ));
        };
        if self.meta.approvers.as_ref() == Some(&new) {
            return Ok(Reply::Changed { count: 0 });
        }

        let next = self.next_approvers_version();
        if new.version != next {
            return Err(Rejection::Approval(ApprovalError::Version { next }));
        }
        check_expiry(expires_ms, decision.now_ms)?;
        new.check()?;
        self.approvers().unwrap_or(&new).check_signed(proof.signers())?;

        let from = self.meta.approvers.take().unwrap_or_default().describe();
        decision.log_change(ChangeSubject::Approvers, from, new.describe(), effects);
        self.meta.approvers = Some(new);

        if self.check_admits_supers(AuthMethod::Token).is_err() {
            self.revoke_permits(
                |permit| (permit.role, permit.by) == (TrustedRole::Super, AuthMethod::Token),
                decision,
                effects,
            );
        }
        Ok(Reply::Changed { count: 1 })
    }

    /// Earlier releases cannot read a list with scopes, or with a later scope.
    fn knows_scopes_of(&self, approvers: &Approvers) -> bool {
        let Some(scopes) = &approvers.scopes else { return true };
        let newest = scopes.iter().map(|scope| scope.feature()).fold(Feature::ChangeApprovals, Ord::max);
        self.has(newest)
    }

    /// Removes the list without its signatures, with the requests that its keys have approved.
    pub(crate) fn reset_approvers(
        &mut self,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let Some(from) = self.approvers().map(Approvers::describe) else { return Ok(Reply::Changed { count: 0 }) };
        decision.log_change(ChangeSubject::Approvers, from, "none; reset without their signatures".into(), effects);
        self.meta.approvers = Some(Approvers { version: self.next_approvers_version(), ..Approvers::default() });
        for request in self.meta.change_requests.take().unwrap_or_default() {
            self.close_request(request.number, effects);
        }
        Ok(Reply::Changed { count: 1 })
    }
}

#[cfg(test)]
mod tests;
