//! Requests that the owner of a member signs with its key: [`maintenance`], retirement, an [`objection`], changes of a
//! [`key`], and the payout address. See `protocol.md#requests-of-owners`.
//!
//! Invariants: a request takes effect at most once. A refused request changes nothing and uses up no sequence.

use crate::base::limits::{OWNER_REQUESTS_ROUND, REASON_CHARS};
use crate::model::members::{
    AdmissionError, KeyError, Member, OwnerAction, OwnerChange, OwnerRequest, QueueState, RequestSequence, Retirement,
};
use crate::model::points::PayoutAddress;
use crate::rules::access::texts::check_public_reason;
use crate::{ClusterEvent, Effects, Feature, NodeId, Points, Rejection, Reply, State};

pub mod key;
pub mod maintenance;
pub mod objection;

impl Member {
    /// The lowest sequence that the next request of the node's key can have.
    pub fn next_owner_sequence(&self) -> u64 {
        self.sequence(false).next()
    }

    /// The sequence of the owner key, or else that of the node's key.
    pub fn sequence(&self, of_owner_key: bool) -> RequestSequence {
        let sequence = self.profile.owner().map(|data| match &data.key {
            Some(owner) if of_owner_key => owner.sequence.clone(),
            Some(_) | None => data.node_sequence(),
        });
        sequence.unwrap_or_default()
    }

    /// Whether a request of the owner has not expired yet. If the member were forgotten and joined again, anybody could
    /// replay that request.
    pub(crate) fn has_unexpired_request(&self, now_ms: u64) -> bool {
        self.profile.owner().is_some_and(|owner| owner.expires_ms > now_ms)
    }
}

impl State {
    /// The effect that a request would have; `None` if it repeats an earlier one. Supers call this before they propose a
    /// request, so that requests without effect stay out of the log.
    pub fn check_owner_request(&self, request: &OwnerRequest) -> Result<Option<OwnerChange>, Rejection> {
        // Without this rule, the rejection names its level for every action, as in earlier releases.
        self.require(Feature::OwnerRequests)?;
        self.require(request.action.feature())?;
        let now_ms = self.clock.stamp_ms.max(request.now_ms);
        if self.has_effect_already(request) {
            return Ok(None);
        }

        let member = self.signing_member(&request.node)?;
        let signer = request.signer();
        let owner = member.owner_key().unwrap_or(request.node);
        if signer != owner && !(signer == request.node && request.action.is_routine()) {
            return Err(Rejection::Key(KeyError::WrongSigner(owner)));
        }

        let signed = request.signed();
        let sequence = member.sequence(signer != request.node);
        let receipts = sequence.receipts.as_ref();
        if let Some(first) = signed.first_answer(receipts, &self.clock, now_ms) {
            return first.map(|_| None);
        }
        if let Some(last) = sequence.last.filter(|last| request.sequence <= *last) {
            let is_retry = (last, sequence.action) == (request.sequence, signed.content);
            return if is_retry { Ok(None) } else { Err(Rejection::StaleSequence { next: sequence.next() }) };
        }
        signed.check_validity(sequence.last.unwrap_or(0), receipts, self.settings.level, now_ms)?;

        // The last points of a retired member may still wait for a payout.
        if member.retirement().is_some() && !matches!(request.action, OwnerAction::SetPayoutAddress { .. }) {
            return Err(Rejection::Retired);
        }

        let change = self.owner_change(request, member, now_ms)?;
        if sequence.requests_since(self.rounds.settled) >= OWNER_REQUESTS_ROUND {
            return Err(Rejection::SlowDown);
        }
        Ok(Some(change))
    }

    /// Checks the action of an authorised request, and returns what it would change.
    fn owner_change(&self, request: &OwnerRequest, member: &Member, now_ms: u64) -> Result<OwnerChange, Rejection> {
        let change = match &request.action {
            OwnerAction::DeclareMaintenance { start_ms, duration_ms } => {
                let window = maintenance::plan(member.windows(), *start_ms, *duration_ms, now_ms, self);
                OwnerChange::MaintenanceDeclared(window.map_err(Rejection::Maintenance)?)
            }
            OwnerAction::EndMaintenance { start_ms } => {
                let window = maintenance::find_open(member.windows(), *start_ms, now_ms);
                OwnerChange::MaintenanceEnded(window.map_err(Rejection::Maintenance)?)
            }
            OwnerAction::Retire { reason } => {
                check_public_reason(reason, REASON_CHARS, self.settings.level)?;
                let paid = if self.keeps_points_at_retirement(member) { Points::ZERO } else { member.hot.earned };
                OwnerChange::Retired(Retirement { time_ms: now_ms, reason: reason.clone(), paid })
            }
            OwnerAction::Object { reason } => {
                OwnerChange::Objection(Box::new(member.new_objection(reason, self, now_ms)?))
            }
            OwnerAction::SetOwner { owner }
                if *owner == request.node || self.next_key(&request.node) == Some(*owner) =>
            {
                return Err(Rejection::Key(KeyError::KeyInUse));
            }
            OwnerAction::SetOwner { owner } => OwnerChange::OwnerSet(*owner),
            OwnerAction::ReplaceKey { new_key } => {
                self.check_key_replacement(&request.node, member, new_key, now_ms)?;
                OwnerChange::KeyAnnounced(*new_key)
            }
            OwnerAction::SetPayoutAddress { address } => {
                let address =
                    address.as_deref().map(|text| PayoutAddress::parse_for(text, self.needs_ethereum())).transpose();
                let malformed = |error| Rejection::malformed(format!("the address: {error}"));
                OwnerChange::PayoutAddressSet(address.map_err(malformed)?)
            }
        };
        Ok(change)
    }

    /// Whether the new key of a request has its place already. The signer of such a repeat has lost its rights meanwhile.
    fn has_effect_already(&self, OwnerRequest { node, action, .. }: &OwnerRequest) -> bool {
        if let OwnerAction::SetOwner { owner } = action {
            self.members.get(node).and_then(Member::owner_key) == Some(*owner)
        } else {
            action.cosigner().is_some_and(|new_key| self.check_key(node) == Err(AdmissionError::Replaced(new_key)))
        }
    }

    pub(crate) fn apply_owner_request(
        &mut self,
        request: &OwnerRequest,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(request.now_ms);
        let Some(change) = self.check_owner_request(request)? else { return Ok(Reply::Done) };

        let node = request.node;
        let settled = self.rounds.settled;
        let quota_time_ms = maintenance::quota_time_ms(self, now_ms);
        let member = self.members.get_mut(&node).ok_or(Rejection::UnknownNode)?;

        let is_by_owner_key = request.signer() != node;
        let signed = request.signed();
        let before = member.sequence(is_by_owner_key);
        let sequence = RequestSequence {
            last: Some(request.sequence),
            action: signed.content,
            requests: (settled, before.requests_since(settled) + 1),
            receipts: signed.add_receipt(before.receipts, (), self.settings.level, &self.clock, now_ms),
        };

        let owner = member.profile.owner.get_or_insert_default();
        match &mut owner.key {
            Some(key) if is_by_owner_key => key.sequence = sequence,
            Some(_) | None => owner.set_node_sequence(sequence),
        }
        owner.expires_ms = owner.expires_ms.max(request.expires_ms);

        match &change {
            OwnerChange::MaintenanceDeclared(window) => maintenance::insert(&mut owner.windows, *window, quota_time_ms),
            OwnerChange::MaintenanceEnded(window) => maintenance::end(&mut owner.windows, *window, now_ms),
            OwnerChange::Retired(retirement) => {
                owner.windows.retain(|window| window.end_ms <= now_ms);
                owner.retirement = Some(retirement.clone());
            }
            OwnerChange::Objection(objection) => owner.add_objection((**objection).clone()),
            OwnerChange::PayoutAddressSet(address) => owner.payout_address.clone_from(address),
            OwnerChange::OwnerSet(_)
            | OwnerChange::KeyAnnounced(_)
            | OwnerChange::KeyReplaced { .. }
            | OwnerChange::OperatorMaintenanceDeclared(_)
            | OwnerChange::OperatorMaintenanceEnded(_) => {}
        }

        if let OwnerChange::OwnerSet(key) = change {
            self.set_owner(node, key, effects);
        }
        if let OwnerChange::KeyAnnounced(new_key) = change {
            self.members.announce_key(node, new_key);
            // The new key is a member only if it has joined as a duplicate after a restore.
            self.dequeue(new_key, effects);
        }
        if let OwnerChange::Retired(retirement) = &change {
            self.dequeue(node, effects);
            if retirement.paid > Points::ZERO {
                self.claim_earned(node, "the node was retired", effects);
            }
        }

        effects.events.push(ClusterEvent::Owner { node, now_ms, change });
        Ok(Reply::Done)
    }

    /// Takes a member out of the queue as a goodbye does, but without the limit of goodbyes.
    pub(crate) fn dequeue(&mut self, node: NodeId, effects: &mut Effects) {
        let Some(member) = self.members.get_mut(&node) else { return };
        let was_entering = member.hot.queue_state == QueueState::Entering;
        member.hot.queue_state = if member.hot.queue_state.is_queued() { QueueState::Leaving } else { QueueState::Out };
        member.hot.left_at = self.rounds.settled;
        if was_entering {
            self.release_join(&node);
        }
        effects.events.push(ClusterEvent::Disconnect(Vec::from([node])));
    }
}

#[cfg(test)]
mod tests;
