//! Named operators, their roles, and what each role may decide. See `protocol.md#operators`.
//!
//! The state has only the digest of a token, so neither a backup nor the history that validators receive contains one.
//!
//! Invariant: a command in the name of an operator takes effect only if that operator has the role for it at that place in
//! the log. A super that is behind therefore cannot let a revoked token decide.
//!
//! From feature level 6 on, no token outlives the named token that created it. That covers operators, and the join tokens of
//! supers and validators. An invitation grants no right over the cluster, and stays.
//!
//! An admin who adds their own name and role renews their token. Two commands could not do that: the revocation would lock the
//! admin out, and would end any token that the admin had created to bridge the gap.

use crate::base::limits::OPERATORS;
use crate::model::access::{NamedOperator, OperatorError, OperatorRole, TrustedRole};
use crate::model::operation_properties::RequiredRole;
use crate::{ChangeSubject, Decision, Digest, Effects, Feature, Operation, Rejection, Reply, State, is_name};

/// The times of a [`NamedOperator`]'s token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub added_ms: u64,
    pub expires_ms: Option<u64>,
}

impl Validity {
    /// The times after a renewal that asks for `valid_ms`. The creator's token ends at `latest_ms`.
    pub fn renewed(self, now_ms: u64, valid_ms: Option<u64>, latest_ms: Option<u64>) -> Self {
        let old_valid_ms = self.expires_ms.map(|expires_ms| expires_ms.saturating_sub(self.added_ms));
        let asked_ms = valid_ms.into_iter().chain(old_valid_ms).min().map(|valid_ms| now_ms.saturating_add(valid_ms));
        let expires_ms = asked_ms.into_iter().chain(latest_ms).min();

        // The creator's expiry may leave this one unchanged. `added_ms` then stays too, because the next renewal takes its
        // length from the difference of the two.
        if expires_ms.is_some() && expires_ms == self.expires_ms { self } else { Self { added_ms: now_ms, expires_ms } }
    }
}

impl State {
    /// The lowest role that may make a decision.
    pub fn role_for(&self, operation: &Operation) -> OperatorRole {
        let needs_admin = match operation.properties().role {
            RequiredRole::Operator => false,
            RequiredRole::Admin => true,
            RequiredRole::ByKey(node) => self.check_key(&node).is_err(),
            RequiredRole::ByPermit(digest) => {
                let permit = self.access.permits.iter().flatten().find(|permit| permit.digest == digest);
                permit.is_some_and(|permit| permit.role != TrustedRole::Follower)
            }
        };
        if needs_admin { OperatorRole::Admin } else { OperatorRole::Operator }
    }

    /// The named operator whose token limits the tokens that the current command creates.
    pub(crate) fn creator(&self, effects: &Effects) -> Option<&NamedOperator> {
        let (name, _) =
            effects.author.as_ref()?.operator.as_ref().filter(|_| self.has(Feature::TokensEndWithCreator))?;
        self.operators().find(|operator| operator.name == *name)
    }

    /// Adds an operator, replaces one whose token has expired, or renews the author's token. Repeating it changes nothing.
    pub(crate) fn add_operator(
        &mut self,
        (name, role, digest, valid_ms): (&str, OperatorRole, Digest, Option<u64>),
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if !is_name(name) {
            return Err(Rejection::malformed("the name: use at most 32 characters of a-z, 0-9 and -"));
        }
        if valid_ms == Some(0) {
            return Err(Rejection::OutOfBounds { what: "the validity".into(), min: 1, max: u64::MAX });
        }

        let is_new_token = self.operators().all(|other| other.digest != digest);
        let own = self.creator(effects).filter(|author| author.name == name && author.role == role);
        if let Some(own) = own.filter(|_| is_new_token && self.has(Feature::TokenRenewal)).cloned() {
            return self.renew_operator(own, (digest, valid_ms), decision, effects);
        }

        let now_ms = decision.now_ms;
        match self.operators().find(|other| other.digest == digest || other.name == name && !other.is_expired(now_ms)) {
            Some(same) if (&*same.name, same.role, same.digest) == (name, role, digest) => {
                return Ok(Reply::Changed { count: 0 });
            }
            Some(_) => return Err(Rejection::Operator(OperatorError::Exists)),
            None => {}
        }
        if self.operators().filter(|other| other.name != name).count() >= OPERATORS {
            return Err(Rejection::Full { what: format!("the list of operators: at most {OPERATORS}; revoke one") });
        }

        let (creator, latest_ms) =
            self.creator(effects).map(|creator| (creator.name.clone(), creator.expires_ms)).unzip();
        let asked_ms = valid_ms.map(|valid_ms| now_ms.saturating_add(valid_ms));
        let expires_ms = asked_ms.into_iter().chain(latest_ms.flatten()).min();

        self.access.add_operator(NamedOperator {
            name: name.into(),
            role,
            digest,
            added_ms: now_ms,
            expires_ms,
            creator,
        });
        decision.log_change(ChangeSubject::OperatorAdded(name.into()), String::new(), role.name().into(), effects);
        Ok(Reply::Changed { count: 1 })
    }

    /// Replaces a token with one that is valid for at most as long a time. The tokens that it has created stay.
    fn renew_operator(
        &mut self,
        old: NamedOperator,
        (digest, valid_ms): (Digest, Option<u64>),
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let creator = self.operators().find(|other| Some(&other.name) == old.creator.as_ref());
        let latest_ms = creator.and_then(|creator| creator.expires_ms);
        let validity = Validity { added_ms: old.added_ms, expires_ms: old.expires_ms };
        let Validity { added_ms, expires_ms } = validity.renewed(decision.now_ms, valid_ms, latest_ms);

        // The tokens that the old one has created would outlive the new one.
        if expires_ms.unwrap_or(u64::MAX) < old.expires_ms.unwrap_or(u64::MAX) {
            return Err(Rejection::malformed("the validity: a renewed token cannot end before the old one"));
        }

        let role = old.role.name();
        decision.log_change(ChangeSubject::OperatorAdded(old.name.clone()), role.into(), role.into(), effects);
        self.access.add_operator(NamedOperator { digest, added_ms, expires_ms, ..old });
        Ok(Reply::Changed { count: 1 })
    }

    /// Revokes an operator, and all tokens that stem from it. The reply counts the operators.
    pub(crate) fn revoke_operator(
        &mut self,
        name: &str,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let first = self.operators().find(|operator| operator.name == name).cloned();
        let mut revoked = Vec::from([first.ok_or(Rejection::Operator(OperatorError::UnknownName))?]);

        let mut count = 0;
        while let Some(NamedOperator { name, role, .. }) = revoked.pop() {
            self.access.revoke_operator(&name);
            decision.log_change(
                ChangeSubject::OperatorRevoked(name.clone()),
                role.name().into(),
                "revoked".into(),
                effects,
            );

            let name = Some(name);
            self.revoke_permits(|permit| permit.creator == name, decision, effects);
            revoked.extend(self.operators().filter(|operator| operator.creator == name).cloned());
            count += 1;
        }
        Ok(Reply::Changed { count })
    }
}

#[cfg(test)]
mod tests;
