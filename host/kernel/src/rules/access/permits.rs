//! Who may become a super, a validator or an invited follower without a further command of an operator. See `protocol.md#joining`.
//!
//! A permit admits one super or validator; the rules of invitations are in [`admission`](crate::rules::members::admission).
//! The cluster stores only the digest of its secret, so neither a backup nor the history that
//! validators receive can be used to join.
//!
//! Invariant: a permit belongs to the first key that uses it, and never admits that key a second time.

use crate::base::limits::{PERMIT_MS, PERMITS};
use crate::model::access::{Applicant, Permit, PermitError, TrustedRole};
use crate::model::members::Invitation;
use crate::model::records::Validator;
use crate::{ChangeSubject, ClusterId, Decision, Digest, Effects, Feature, NodeId, Rejection, Reply, State};

/// How long a super that a restore has kept may take to return, ms.
const RETURN_MS: u64 = 7 * 24 * 3_600_000;

/// The secret of the permit of a super that a restore has kept. Anybody can derive it, but only that key can use it.
pub fn return_secret(cluster: &ClusterId, node: NodeId) -> Vec<u8> {
    Digest::of_parts(&[&cluster.genesis.0, &node.0]).0.into()
}

impl State {
    /// The permits that are valid at a time, used or not.
    pub fn permits(&self, now_ms: u64) -> impl Iterator<Item = &Permit> {
        self.access.permits.iter().flatten().filter(move |permit| now_ms < permit.expires_ms)
    }

    /// The role and the address of each super and validator.
    pub fn trusted_nodes(&self) -> impl Iterator<Item = (NodeId, TrustedRole, &str)> {
        let supers = self.group.seats.iter().map(|row| (row.holder.node, TrustedRole::Super, &*row.holder.address));
        supers.chain(self.records.validators.set.iter().map(|row| (row.node, TrustedRole::Validator, &*row.address)))
    }

    /// Checks whether an applicant can use a permit.
    ///
    /// # Errors
    /// [`Rejection::Permit`], or [`Rejection::WrongRole`] if the key has another role.
    pub fn check_permit(&self, digest: Digest, applicant: &Applicant, now_ms: u64) -> Result<Permit, Rejection> {
        let permit = self.permits(now_ms).find(|permit| (permit.digest, permit.role) == (digest, applicant.role));
        let permit =
            permit.filter(|permit| permit.invitation.is_none()).ok_or(Rejection::Permit(PermitError::Unknown))?;
        match permit.used_by {
            Some(user) if permit.is_spent || user != applicant.node => Err(Rejection::Permit(PermitError::Used(user))),
            Some(_) | None => self.check_single_role(applicant).map(|()| permit.clone()),
        }
    }

    /// Checks an applicant that has no permit, but whose address is in the config of the supers. The first key at an
    /// address keeps it, and a config file does not undo the removal of a validator.
    pub fn check_listed(&self, applicant: &Applicant) -> Result<(), Rejection> {
        if self.records.validators.former.contains(&applicant.node) {
            return Err(Rejection::Permit(PermitError::Removed));
        }
        match self.trusted_nodes().find(|(node, _, address)| *address == applicant.address && *node != applicant.node) {
            Some((other, ..)) => Err(Rejection::Permit(PermitError::AddressTaken(other))),
            None => self.check_single_role(applicant),
        }
    }

    /// Adds a validator whose address is in a config file. The set may have changed while the super dialled it.
    pub(crate) fn add_listed_validator(
        &mut self,
        validator: &Validator,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if self.has(Feature::FileValidatorCheck) {
            let Validator { node, name, address, .. } = validator.clone();
            self.check_listed(&Applicant { node, name, address, role: TrustedRole::Validator })?;
        }
        self.add_validator(validator, decision, effects)
    }

    fn check_single_role(&self, applicant: &Applicant) -> Result<(), Rejection> {
        let is_follower = self.members.get(&applicant.node).is_some_and(|member| !member.hot.queue_state.is_out());
        let has_other_role =
            self.trusted_nodes().any(|(node, role, _)| node == applicant.node && role != applicant.role);
        if is_follower || has_other_role { Err(Rejection::WrongRole) } else { Ok(()) }
    }

    pub(crate) fn issue_permit(
        &mut self,
        (digest, role, valid_ms): (Digest, TrustedRole, u64),
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if role == TrustedRole::Follower {
            return Err(Rejection::WrongRole);
        }
        self.add_permit((digest, role, valid_ms), (None, format!("issued for a {}", role.name())), decision, effects)
    }

    /// Lets a super of an earlier incarnation join again, with its [`return_secret`].
    pub(crate) fn permit_return(
        &mut self,
        node: NodeId,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<(), Rejection> {
        self.require(Feature::ReturningNodes)?;
        let digest = Digest::of(&return_secret(&self.group.cluster, node));

        // The restoring machine's clock may be behind the cluster's time.
        self.issue_permit(
            (digest, TrustedRole::Super, RETURN_MS),
            Decision { now_ms: self.clock.stamp_ms, ..decision },
            effects,
        )?;
        self.access.use_permit(digest, node, false);
        Ok(())
    }

    /// `text` describes the permit in the change log.
    pub(crate) fn add_permit(
        &mut self,
        (digest, role, valid_ms): (Digest, TrustedRole, u64),
        (invitation, text): (Option<Invitation>, String),
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if !(1..=PERMIT_MS).contains(&valid_ms) {
            return Err(Rejection::malformed("the validity: a join token is valid for at most 30 days"));
        }
        if self.permits(decision.now_ms).any(|permit| permit.digest == digest) {
            return Ok(Reply::Changed { count: 0 });
        }

        let is_same_kind = |permit: &&Permit| permit.invitation.is_some() == invitation.is_some();
        // An invitation that is used up serves only a better error message, so it makes room for a new one.
        if self.permits(decision.now_ms).filter(is_same_kind).count() >= PERMITS
            && let Some(spent) = self
                .access
                .permits
                .iter()
                .flatten()
                .find(|p| p.is_spent && p.invitation.is_some() && invitation.is_some())
        {
            self.access.expire_permit(spent.digest);
        }
        if self.permits(decision.now_ms).filter(is_same_kind).count() >= PERMITS {
            return Err(Rejection::Full { what: format!("the list of join tokens: at most {PERMITS}; revoke one") });
        }

        self.access.drop_expired_permits(self.clock.stamp_ms);
        let creator = self.creator(effects).filter(|_| invitation.is_none());
        let latest_ms = creator.and_then(|creator| creator.expires_ms).unwrap_or(u64::MAX);
        let expires_ms = decision.now_ms.saturating_add(valid_ms).min(latest_ms);
        let creator = creator.map(|creator| creator.name.clone());

        let permit =
            Permit { digest, role, expires_ms, by: decision.by, used_by: None, is_spent: false, invitation, creator };
        self.access.add_permit(permit);
        decision.log_change(ChangeSubject::Permit(digest), String::new(), text, effects);
        Ok(Reply::Changed { count: 1 })
    }

    pub(crate) fn revoke_permit(
        &mut self,
        digest: Digest,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if !self.access.expire_permit(digest) {
            return Err(Rejection::Permit(PermitError::Unknown));
        }
        self.access.drop_expired_permits(self.clock.stamp_ms);
        decision.log_change(ChangeSubject::PermitRevoked(digest), String::new(), "revoked".to_string(), effects);
        Ok(Reply::Changed { count: 1 })
    }

    /// Revokes the permits that match and can still be used.
    pub(crate) fn revoke_permits(
        &mut self,
        matches: impl Fn(&Permit) -> bool,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) {
        let usable = self.permits(decision.now_ms).filter(|permit| !permit.is_spent && matches(permit));
        for digest in usable.map(|permit| permit.digest).collect::<Vec<_>>() {
            let _exists = self.revoke_permit(digest, decision, effects);
        }
    }

    /// Gives a permit to its applicant. A validator joins in the same step; for a super, the group changes afterwards.
    pub(crate) fn use_permit(
        &mut self,
        digest: Digest,
        applicant: &Applicant,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let is_first_use = self.check_permit(digest, applicant, decision.now_ms)?.used_by.is_none();
        let is_validator = applicant.role == TrustedRole::Validator;
        if is_validator {
            self.add_validator(&applicant.to_validator(), decision, effects)?;
        }

        if is_first_use {
            self.access.use_permit(digest, applicant.node, is_validator);
            decision.log_change(
                ChangeSubject::Permit(digest),
                String::new(),
                format!("used by {}", applicant.node),
                effects,
            );
        }
        Ok(Reply::Done)
    }
}

#[cfg(test)]
mod tests;
