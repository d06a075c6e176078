//! Which keys may become members: invitations, direct admissions, and keys that are refused for good. See
//! `protocol.md#joining`.
//!
//! Invariants: closing a network keeps its members. The terms of an invitation apply only to a new member, and a removed key
//! returns with the owner that it had. No operator can therefore give a member's points another owner.

use super::network_limit::is_loopback;
use crate::base::format::pluralize;
use crate::base::limits::{INVITATION_USES, KEY_STATUSES};
use crate::model::access::TrustedRole;
use crate::model::members::{AdmissionError, AdmissionMode, FormerMember, Invitation, KeyStatus, OwnerKey, Terms};
use crate::{
    ChangeSubject, Cure, Decision, Digest, Effects, Feature, Ip, Join, NodeId, Points, Rejection, Reply, Settings,
    State,
};

impl AdmissionMode {
    /// Whether a follower that connects from this address needs no invitation.
    fn admits(self, ip: &Ip, advertises_loopback: bool) -> bool {
        self == Self::Open || is_loopback(ip) && self.admits_loopback(advertises_loopback)
    }
}

impl Settings {
    pub(crate) fn is_closed(&self) -> bool {
        self.admission_mode() != AdmissionMode::Open
    }
}

impl State {
    /// The value of `cluster.admission` that applies. A cluster that is created closed is so before it has raised its feature
    /// level.
    pub fn admission_mode(&self) -> AdmissionMode {
        // Closing applies at once, since it changes no round; the notice of settings would let in everybody for two more.
        self.settings.next.as_ref().map_or(&self.settings.active, |(_, next)| next).admission_mode()
    }

    /// Whether a new key on another machine needs an invitation or an admission.
    pub fn is_closed(&self) -> bool {
        self.admission_mode() != AdmissionMode::Open
    }

    /// Whether a payout address is only for operators and its own keys. Like closing, hiding applies at once.
    pub fn hides_payout_addresses(&self) -> bool {
        self.settings.next.as_ref().map_or(&self.settings.active, |(_, next)| next).hide_payout_addresses == 1
    }

    /// Whether validators may send records to the node with this key. Supers fetch them for backups.
    pub fn may_read_records(&self, key: &NodeId) -> bool {
        let is_member = self.members.get(key).is_some_and(|member| member.retirement().is_none());
        let serves_cluster = self.records.validators.get(key).is_some() || self.group.has_seat(*key);
        !self.is_closed() || serves_cluster || (is_member && self.check_key(key).is_ok())
    }

    /// All keys with a status, in ascending order.
    pub fn key_statuses(&self) -> impl Iterator<Item = (&NodeId, &KeyStatus)> {
        self.ledger.wallets.iter().filter_map(|(key, wallet)| Some((key, wallet.status.as_deref()?)))
    }

    /// The terms under which a key may join from `ip`; `None` if it is a member, or needs no invitation and has none.
    /// `invitation` is the SHA-256 of the secret that the key has shown. `advertises_loopback` is about the super that
    /// the key has reached.
    pub fn check_admission(
        &self,
        key: &NodeId,
        ip: &Ip,
        advertises_loopback: bool,
        invitation: Option<Digest>,
        now_ms: u64,
    ) -> Result<Option<&Terms>, AdmissionError> {
        self.check_key(key)?;
        if self.members.contains_key(key) {
            return Ok(None);
        }

        let invited = invitation.filter(|_| self.has(Feature::Admission));
        match (invited.map(|digest| self.check_invitation(digest, now_ms)), self.key_status(key)) {
            // The node has chosen its invitation, so an admission of its key cannot give it another owner.
            (Some(Ok(terms)), _) | (_, Some(KeyStatus::Admitted(terms))) => Ok(Some(terms)),
            (Some(Err(error)), _) => Err(error),
            (None, _) if self.admission_mode().admits(ip, advertises_loopback) => Ok(None),
            (None, _) => Err(AdmissionError::NotInvited),
        }
    }

    fn check_invitation(&self, digest: Digest, now_ms: u64) -> Result<&Terms, AdmissionError> {
        let permit = self.permits(now_ms).find(|permit| permit.digest == digest);
        let invitation =
            permit.and_then(|permit| permit.invitation.as_ref()).ok_or(AdmissionError::UnknownInvitation)?;
        if invitation.used < invitation.uses { Ok(&invitation.terms) } else { Err(AdmissionError::UsedInvitation) }
    }

    /// Gives a new member its terms, and uses up its admission and a use of its invitation.
    pub(super) fn apply_terms(&mut self, join: &Join, terms: Terms) {
        if self.key_status(&join.node).is_some() {
            self.set_key_status(join.node, None);
        }

        let now_ms = self.clock.stamp_ms.max(join.now_ms);
        let valid = join.invitation.filter(|digest| self.check_invitation(*digest, now_ms).is_ok());
        if let Some(digest) = valid {
            self.access.use_invitation(digest, join.node);
        }

        // The endpoint may have been approved for another member since the terms were set.
        let endpoint = terms.endpoint.filter(|endpoint| self.check_endpoint(&join.node, endpoint).is_ok());
        let settled = self.rounds.settled;
        let Some(member) = self.members.get_mut(&join.node) else { return };
        member.profile.class = terms.class;
        member.profile.change_service(settled, |_, data| data.approved = endpoint);
        if let Some(owner) = terms.owner.filter(|owner| *owner != join.node) {
            member.profile.owner.get_or_insert_default().key = Some(OwnerKey::new(owner));
        }
    }

    /// Stores the owner of a member that is about to be removed. A key that has neither earned nor signed anything has no pay
    /// to protect, and keys cost nothing, so it leaves no trace.
    pub(crate) fn remember_owner(&mut self, node: NodeId) {
        if !self.has(Feature::RemovedKeyKeepsOwner) {
            return;
        }
        let Some(member) = self.members.get(&node) else { return };
        let data = member.profile.owner();
        if data.is_none() && member.hot.claimed == Points::ZERO {
            return;
        }

        // All requests of the owner have expired, so its sequence can begin again.
        let owner = data.and_then(|data| data.key.as_ref());
        let owner = owner.map(|owner| OwnerKey { is_accepted: owner.is_accepted, ..OwnerKey::new(owner.key) });
        let former =
            FormerMember { removed_ms: self.clock.stamp_ms, owner, payout_address: member.payout_address().cloned() };
        self.ledger.set_former_member(node, Some(former), self.clock.stamp_ms);
    }

    /// Gives a key that was a member before the owner and the payout address that it had then, whatever its terms say.
    pub(crate) fn restore_owner(&mut self, node: NodeId) {
        let Some(FormerMember { owner, payout_address, .. }) = self.former_member(&node).cloned() else { return };
        self.ledger.set_former_member(node, None, self.clock.stamp_ms);
        let Some(member) = self.members.get_mut(&node) else { return };
        if owner.is_some() || payout_address.is_some() || member.profile.owner().is_some() {
            let data = member.profile.owner.get_or_insert_default();
            (data.key, data.payout_address) = (owner, payout_address);
        }
    }

    pub(crate) fn former_member(&self, key: &NodeId) -> Option<&FormerMember> {
        self.ledger.wallets.get(key)?.former.as_deref()
    }

    pub(crate) fn set_key_status(&mut self, key: NodeId, status: Option<KeyStatus>) {
        self.ledger.set_key_status(key, status, self.clock.stamp_ms);
    }

    pub(crate) fn check_terms(&self, node: Option<&NodeId>, terms: &Terms) -> Result<(), Rejection> {
        if terms.owner.is_some_and(|owner| Some(&owner) == node || NodeId::checked(owner.0).is_err()) {
            return Err(Rejection::malformed("the owner: name a valid key other than the node's"));
        }

        let former = node.and_then(|node| self.former_member(node));
        let former_owner = former.map(|former| former.owner.as_ref().map(|owner| owner.key));
        if terms.owner.is_some() && former_owner.is_some_and(|owner| owner != terms.owner) {
            return Err(Cure::AdmitWithoutOwner.of("the owner: this key was a member, and keeps the owner that it had"));
        }

        let nobody = NodeId([0; 32]);
        match &terms.endpoint {
            Some(endpoint) => self.check_endpoint(node.unwrap_or(&nobody), endpoint),
            None => Ok(()),
        }
    }

    pub(crate) fn invite(
        &mut self,
        (digest, valid_ms, uses, terms): (Digest, u64, u32, &Terms),
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        self.check_terms(None, terms)?;
        let (what, max) =
            if terms.endpoint.is_some() { ("the uses with an endpoint", 1) } else { ("the uses", INVITATION_USES) };
        if !(1..=max).contains(&uses) {
            return Err(Rejection::OutOfBounds { what: what.into(), min: 1, max: max.into() });
        }

        let text = format!("issued for {}{}", pluralize(&uses, "follower", "followers"), terms.describe());
        let invitation = Some(Invitation { uses, used: 0, terms: terms.clone() });
        self.add_permit((digest, TrustedRole::Follower, valid_ms), (invitation, text), decision, effects)
    }

    fn check_statuses_capacity(&self, node: &NodeId) -> Result<(), Rejection> {
        let by_operators =
            self.key_statuses().filter(|(key, status)| *key != node && !matches!(status, KeyStatus::Replaced { .. }));
        // Each status is in a wallet, so the wallets of most networks need not be read.
        if self.ledger.wallets.len() < KEY_STATUSES || by_operators.count() < KEY_STATUSES {
            return Ok(());
        }
        Err(Rejection::Full { what: format!("the list of admitted and expelled keys: at most {KEY_STATUSES}") })
    }

    /// Lets a key join without an invitation. A member needs no admission, so nothing changes for one.
    ///
    /// It also takes back an expulsion. One stolen token could otherwise destroy every member for good.
    pub(crate) fn admit_key(
        &mut self,
        node: NodeId,
        terms: &Terms,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        self.check_terms(Some(&node), terms)?;
        let is_expelled = self.check_key(&node) == Err(AdmissionError::Expelled);
        if !is_expelled {
            self.check_key(&node).map_err(Rejection::Admission)?;
        }
        if self.trusted_nodes().any(|(other, ..)| other == node) {
            return Err(Rejection::WrongRole);
        }

        let is_member = self.members.contains_key(&node);
        // A retired member cannot join again, but its expulsion also withholds its points from payouts.
        if self.is_retired(&node) && !(is_member && is_expelled && self.has(Feature::ReadmissionForPayout)) {
            return Err(Rejection::Retired);
        }
        if is_member && *terms != Terms::default() {
            return Err(Cure::SetNode.of("the key: it is a member already, and terms apply only to a new one"));
        }

        let status = KeyStatus::Admitted(terms.clone());
        if is_member && !is_expelled || self.key_status(&node) == Some(&status) {
            return Ok(Reply::Changed { count: 0 });
        }
        self.check_statuses_capacity(&node)?;
        self.set_key_status(node, if is_member { None } else { Some(status) });

        let from = if is_expelled { "expelled" } else { "" }.into();
        let to = format!("admitted{}", terms.describe());
        decision.log_change(ChangeSubject::Admission(node, terms.describe()), from, to, effects);
        Ok(Reply::Changed { count: 1 })
    }

    /// Refuses a key until an admin admits it. A member leaves the queue at the next settlement, and can still claim its points.
    pub(crate) fn expel(
        &mut self,
        node: NodeId,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        match self.check_key(&node) {
            Err(AdmissionError::Expelled) => return Ok(Reply::Changed { count: 0 }),
            checked => checked.map_err(Rejection::Admission)?,
        }
        if self.trusted_nodes().any(|(other, ..)| other == node) {
            return Err(Rejection::WrongRole);
        }

        self.check_statuses_capacity(&node)?;
        let status = KeyStatus::Expelled { time_ms: decision.now_ms, reason: decision.reason.to_string() };
        self.set_key_status(node, Some(status));
        self.dequeue(node, effects);
        decision.log_change(ChangeSubject::Expulsion(node), String::new(), "expelled".into(), effects);
        Ok(Reply::Changed { count: 1 })
    }

    pub(crate) fn set_class(
        &mut self,
        node: NodeId,
        class: u32,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let no_member = self.no_member(&node);
        let member = self.members.get_mut(&node).ok_or(no_member)?;
        let from = member.profile.class;
        if from == class && self.settings.level.has(Feature::IdempotentOperations) {
            return Ok(Reply::Changed { count: 0 });
        }

        member.profile.class = class;
        decision.log_change(ChangeSubject::Class(node), from.to_string(), class.to_string(), effects);
        Ok(Reply::Changed { count: u64::from(from != class) })
    }
}

#[cfg(test)]
mod tests;
