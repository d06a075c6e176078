//! Approvals: a cluster can require that k of n named keys sign a policy before it decides. See `protocol.md#approvals`.
//!
//! The list can extend that to other [`changes`](super::changes).
//!
//! Invariants: while approvals are required, no policy becomes active without them, by any way. The list of keys changes only
//! with k signatures of the keys in it, or over the admin socket of a super.

use crate::base::limits::APPROVAL_MS;
use crate::model::access::{Proof, TrustedRole};
use crate::model::approvals::{Approval, ApprovalError, Approvers};
use crate::{
    AuthMethod, ChangeLogEntry, ChangeSubject, ClusterEvent, Decision, Effects, Feature, NodeId, PolicyEventKind,
    PolicyStep, Rejection, Reply, State,
};

fn check_expiry(expires_ms: u64, now_ms: u64) -> Result<(), Rejection> {
    let latest_ms = now_ms.saturating_add(APPROVAL_MS);
    match expires_ms {
        _ if expires_ms <= now_ms => Err(Rejection::Expired { now_ms }),
        _ if expires_ms > latest_ms => Err(Rejection::ExpiresTooLate { latest_ms }),
        _ => Ok(()),
    }
}

impl State {
    /// The version that the next list of approvers must have.
    pub fn next_approvers_version(&self) -> u64 {
        self.approvals.approvers.as_ref().map_or(0, |approvers| approvers.version).saturating_add(1)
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
        check_expiry(approval.expires_ms, self.clock.stamp_ms.max(approval.now_ms)).map(|()| true)
    }

    pub(crate) fn approve(&mut self, approval: &Approval, effects: &mut Effects) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(approval.now_ms);
        if !self.check_approval(approval)? {
            return Ok(Reply::Done);
        }

        let Approval { slot: Some(slot), subject: policy, .. } = *approval else {
            return self.approve_change(approval, effects);
        };
        let (Some(approvers), Some(row)) = (&self.approvals.approvers, self.policies.get(&policy)) else {
            return Err(Rejection::UnknownPolicy);
        };

        let (keys, detail) = approvers.add_signers(row.approvals(), &approval.proof);
        self.policies.note_approvals(&policy, keys, self.rounds.settled);

        let change =
            ChangeLogEntry::new(ChangeSubject::Policy(slot, PolicyStep::Approved), String::new(), policy.to_string());
        effects.add_change(ChangeLogEntry { now_ms, reason: format!("by {detail}"), ..change });
        effects.events.push(ClusterEvent::Policy {
            slot,
            policy: Some(policy),
            kind: PolicyEventKind::Approved,
            round: self.rounds.settled,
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
        let signed = proof.approvers(&self.group.cluster).ok();
        let Some((new, expires_ms)) = signed.filter(|(new, _)| self.knows_scopes_of(new)) else {
            return Err(self.note_forgery(
                "list of approvers",
                effects.author.as_ref().and_then(|author| author.via),
                effects,
            ));
        };
        if self.approvals.approvers.as_ref() == Some(&new) {
            return Ok(Reply::Changed { count: 0 });
        }

        let next = self.next_approvers_version();
        if new.version != next {
            return Err(Rejection::Approval(ApprovalError::Version { next }));
        }
        check_expiry(expires_ms, decision.now_ms)?;
        new.check()?;
        self.approvers().unwrap_or(&new).check_signed(proof.signers())?;

        let to = new.describe();
        let from = self.approvals.replace_approvers(new).describe();
        decision.log_change(ChangeSubject::Approvers, from, to, effects);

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
        self.approvals.replace_approvers(Approvers { version: self.next_approvers_version(), ..Approvers::default() });
        for request in self.approvals.close_all_requests() {
            self.close_request(request.number);
        }
        Ok(Reply::Changed { count: 1 })
    }
}

#[cfg(test)]
mod tests;
