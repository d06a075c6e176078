//! Requests that the owner of a member signs with its key: [`maintenance`], retirement, an [`objection`], changes of a
//! [`key`], and the payout address. See `protocol.md#requests-of-owners`.
//!
//! Invariants: a request takes effect at most once. A refused request changes nothing and uses up no sequence.

use minicbor::{Decode, Encode};

use crate::base::envelope;
use crate::base::limits::{OWNER_REQUESTS_ROUND, REASON_CHARS};
use crate::machine::texts::check_public_reason;
use crate::members::admission::AdmissionError;
use crate::members::{Member, QueueState};
use crate::points::address::PayoutAddress;
use crate::points::receipts::{Receipts, SignedRequest, content_digest};
use crate::signed_requests::Proof;
use crate::{ClusterEvent, Digest, Effects, Feature, NodeId, Points, Rejection, Reply, RoundId, State};

pub mod key;
pub mod maintenance;
pub mod objection;
pub mod past;

use key::{KeyError, OwnerKey};
use maintenance::Window;

use crate::operator::maintenance::OperatorWindow;
use objection::Objection;

/// See [`Command::Owner`](crate::Command::Owner).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OwnerRequest {
    /// The member that it is about.
    #[n(0)]
    pub node: NodeId,
    /// Rises with each such request of the member; gaps are allowed.
    #[n(1)]
    pub sequence: u64,
    /// When it expires, ms since 1970.
    #[n(2)]
    pub expires_ms: u64,
    /// What the owner asks for.
    #[n(3)]
    pub action: OwnerAction,
    /// Time set by the leader, ms since 1970.
    #[n(4)]
    pub now_ms: u64,
    /// Digest of the request's idempotency key; ignored below feature level 5.
    #[n(5)]
    pub key: Option<Digest>,
    /// What the author signed. Required from feature level 5 on.
    #[n(6)]
    pub proof: Option<Box<Proof>>,
    /// The super that proposed it; set by the leader.
    #[n(7)]
    pub via: Option<NodeId>,
}

impl OwnerRequest {
    /// The key that asks for it: the node's, or that of an owner.
    pub fn signer(&self) -> NodeId {
        self.proof.as_ref().and_then(|proof| proof.author(self.action.cosigner()).ok()).unwrap_or(self.node)
    }

    pub(crate) fn signed(&self) -> SignedRequest {
        let content = content_digest(&self.action);
        SignedRequest { sequence: self.sequence, expires_ms: self.expires_ms, key: self.key, content }
    }
}

/// What an owner can ask for.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum OwnerAction {
    /// Declares a maintenance window.
    #[n(0)]
    DeclareMaintenance {
        /// Its start, ms since 1970; `None` = as early as possible.
        #[n(0)]
        start_ms: Option<u64>,
        /// Its length, ms.
        #[n(1)]
        duration_ms: u64,
    },
    /// Ends a window early, or cancels one that has not begun.
    #[n(1)]
    EndMaintenance {
        /// Start of the window, ms since 1970; `None` = the first window that is not over.
        #[n(0)]
        start_ms: Option<u64>,
    },
    /// Takes the member out of the network. Its earned points wait for a payout; see
    /// [`State::keeps_points_at_retirement`] for earlier feature levels.
    #[n(2)]
    Retire {
        /// The owner's reason; may be empty.
        #[n(0)]
        reason: String,
    },
    /// Objects to the member's last ban or suspension.
    #[n(3)]
    Object {
        /// Why the owner considers the decision wrong.
        #[n(0)]
        reason: String,
    },
    /// Gives the member an owner key, or another one.
    #[n(4)]
    SetOwner {
        #[n(0)]
        owner: NodeId,
    },
    /// Gives the member another key at the next settlement.
    #[n(5)]
    ReplaceKey {
        #[n(0)]
        new_key: NodeId,
    },
    /// Sets the address to which the member's points are paid out.
    #[n(6)]
    SetPayoutAddress {
        /// As it was signed; `None` clears the address.
        #[n(0)]
        address: Option<String>,
    },
}

impl OwnerAction {
    /// The type of its signed payload.
    pub const fn payload_type(&self) -> &'static str {
        match self {
            Self::DeclareMaintenance { .. } => envelope::MAINTENANCE_TYPE,
            Self::EndMaintenance { .. } => envelope::MAINTENANCE_END_TYPE,
            Self::Retire { .. } => envelope::RETIREMENT_TYPE,
            Self::Object { .. } => envelope::OBJECTION_TYPE,
            Self::SetOwner { .. } => envelope::OWNER_TYPE,
            Self::ReplaceKey { .. } => envelope::KEY_REPLACEMENT_TYPE,
            Self::SetPayoutAddress { .. } => envelope::PAYOUT_ADDRESS_TYPE,
        }
    }

    /// The feature that introduced it.
    pub const fn feature(&self) -> Feature {
        match self {
            Self::DeclareMaintenance { .. }
            | Self::EndMaintenance { .. }
            | Self::Retire { .. }
            | Self::Object { .. } => Feature::OwnerRequests,
            Self::SetOwner { .. } | Self::ReplaceKey { .. } => Feature::OwnerKeys,
            Self::SetPayoutAddress { .. } => Feature::Payouts,
        }
    }

    /// The new key, which must sign too. Otherwise a mistyped key would lose the node, and anybody could name another's key.
    pub(crate) const fn cosigner(&self) -> Option<NodeId> {
        match self {
            Self::SetOwner { owner: key } | Self::ReplaceKey { new_key: key } => Some(*key),
            Self::DeclareMaintenance { .. }
            | Self::EndMaintenance { .. }
            | Self::Retire { .. }
            | Self::Object { .. }
            | Self::SetPayoutAddress { .. } => None,
        }
    }

    /// Whether the node's key may ask for it although the node has an owner.
    const fn is_routine(&self) -> bool {
        matches!(self, Self::DeclareMaintenance { .. } | Self::EndMaintenance { .. } | Self::Object { .. })
    }
}

/// The requests of one key about a member.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct RequestSequence {
    /// Sequence of the last request; `None` before the first.
    #[n(0)]
    pub last: Option<u64>,
    /// Digest of the last request's action, which identifies a retry.
    #[n(1)]
    action: Digest,
    /// The last settled round at the last request, and the number of requests since that settlement.
    #[n(2)]
    requests: (RoundId, u32),
    #[n(3)]
    pub(crate) receipts: Option<Receipts<()>>,
}

impl RequestSequence {
    /// The lowest sequence that the next request can have.
    pub fn next(&self) -> u64 {
        self.last.map_or(0, |last| last.saturating_add(1))
    }

    fn requests_since(&self, settled: RoundId) -> u32 {
        if self.requests.0 == settled { self.requests.1 } else { 0 }
    }
}

impl OwnerData {
    /// The sequence of the node's own key. Its fields are older than [`RequestSequence`], and keep their place in the row.
    fn node_sequence(&self) -> RequestSequence {
        let last = (self.action != Digest::default()).then_some(self.sequence);
        RequestSequence { last, action: self.action, requests: self.requests, receipts: self.receipts.clone() }
    }

    fn set_node_sequence(&mut self, RequestSequence { last, action, requests, receipts }: RequestSequence) {
        (self.sequence, self.action, self.requests, self.receipts) = (last.unwrap_or(0), action, requests, receipts);
    }
}

/// The stored results of an owner's requests.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct OwnerData {
    /// Sequence of the last request.
    #[n(0)]
    pub sequence: u64,
    /// Digest of the last request's action, which identifies a retry.
    #[n(1)]
    pub action: Digest,
    /// The latest expiry of all requests, ms since 1970.
    #[n(2)]
    pub expires_ms: u64,
    /// The last settled round at the last request, and the number of requests since that settlement.
    #[n(3)]
    pub requests: (RoundId, u32),
    /// Maintenance windows, in ascending order and without overlaps. Past ones count towards the quota.
    #[n(4)]
    pub windows: Vec<Window>,
    /// Set once the owner has retired the member.
    #[n(5)]
    pub retirement: Option<Retirement>,
    /// The latest objection, with its answer.
    #[n(6)]
    pub objection: Option<Objection>,
    /// The objections that were still open when the latest one was made, oldest first.
    #[n(7)]
    pub earlier_objections: Option<Vec<Objection>>,
    /// The latest requests.
    #[n(8)]
    pub receipts: Option<Receipts<()>>,
    /// Set if another key owns the member. The fields above are then only about requests of the node's key.
    #[n(9)]
    pub key: Option<OwnerKey>,
    /// See [`Member::former_keys`].
    #[n(10)]
    pub former_keys: Option<Vec<(NodeId, u64)>>,
    /// Cleared when the member gets another owner.
    #[n(11)]
    pub payout_address: Option<PayoutAddress>,
}

/// The retirement of a member.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Retirement {
    /// When the member was retired, ms since 1970.
    #[n(0)]
    pub time_ms: u64,
    /// The owner's reason; may be empty.
    #[n(1)]
    pub reason: String,
    /// The earned points that went to the member's wallet.
    #[n(2)]
    pub paid: Points,
}

/// The effect of an owner's request, or of an operator's decision in the owner's matters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnerChange {
    /// This window was declared.
    MaintenanceDeclared(Window),
    /// This window, as it was declared, was ended early or cancelled.
    MaintenanceEnded(Window),
    /// An operator declared this window.
    OperatorMaintenanceDeclared(OperatorWindow),
    /// An operator ended or cancelled this window. The reason is that for the end.
    OperatorMaintenanceEnded(OperatorWindow),
    /// The member was retired.
    Retired(Retirement),
    /// An objection was made or, if it has an answer, answered.
    Objection(Box<Objection>),
    /// This key became the owner. The member has no payout address until that key sets one.
    OwnerSet(NodeId),
    /// This key replaces the member's key at the next settlement.
    KeyAnnounced(NodeId),
    /// The member's key was replaced. The event names the new one.
    KeyReplaced { old: NodeId },
    /// The payout address was set, or cleared.
    PayoutAddressSet(Option<PayoutAddress>),
}

impl Member {
    /// The member's retirement; `None` if it is not retired.
    pub fn retirement(&self) -> Option<&Retirement> {
        self.profile.owner()?.retirement.as_ref()
    }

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
        let now_ms = self.meta.stamp_ms.max(request.now_ms);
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
        if let Some(first) = signed.first_answer(receipts, &self.meta, now_ms) {
            return first.map(|_| None);
        }
        if let Some(last) = sequence.last.filter(|last| request.sequence <= *last) {
            let is_retry = (last, sequence.action) == (request.sequence, signed.content);
            return if is_retry { Ok(None) } else { Err(Rejection::StaleSequence { next: sequence.next() }) };
        }
        signed.check_validity(sequence.last.unwrap_or(0), receipts, self.meta.level, now_ms)?;

        // The last points of a retired member may still wait for a payout.
        if member.retirement().is_some() && !matches!(request.action, OwnerAction::SetPayoutAddress { .. }) {
            return Err(Rejection::Retired);
        }

        let change = self.owner_change(request, member, now_ms)?;
        if sequence.requests_since(self.meta.settled) >= OWNER_REQUESTS_ROUND {
            return Err(Rejection::SlowDown);
        }
        Ok(Some(change))
    }

    /// Checks the action of an authorised request, and returns what it would change.
    fn owner_change(&self, request: &OwnerRequest, member: &Member, now_ms: u64) -> Result<OwnerChange, Rejection> {
        let change = match &request.action {
            OwnerAction::DeclareMaintenance { start_ms, duration_ms } => {
                let window = maintenance::plan(member.windows(), *start_ms, *duration_ms, now_ms, &self.meta);
                OwnerChange::MaintenanceDeclared(window.map_err(Rejection::Maintenance)?)
            }
            OwnerAction::EndMaintenance { start_ms } => {
                let window = maintenance::find_open(member.windows(), *start_ms, now_ms);
                OwnerChange::MaintenanceEnded(window.map_err(Rejection::Maintenance)?)
            }
            OwnerAction::Retire { reason } => {
                check_public_reason(reason, REASON_CHARS, self.meta.level)?;
                let paid = if self.keeps_points_at_retirement(member) { Points::ZERO } else { member.hot.earned };
                OwnerChange::Retired(Retirement { time_ms: now_ms, reason: reason.clone(), paid })
            }
            OwnerAction::Object { reason } => {
                OwnerChange::Objection(Box::new(member.new_objection(reason, &self.meta, now_ms)?))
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
                let malformed = |error| Rejection::Malformed { what: format!("the address: {error}") };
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
        let settled = self.meta.settled;
        let quota_time_ms = maintenance::quota_time_ms(&self.meta, now_ms);
        let member = self.members.get_mut(&node).ok_or(Rejection::UnknownNode)?;

        let is_by_owner_key = request.signer() != node;
        let signed = request.signed();
        let before = member.sequence(is_by_owner_key);
        let sequence = RequestSequence {
            last: Some(request.sequence),
            action: signed.content,
            requests: (settled, before.requests_since(settled) + 1),
            receipts: signed.add_receipt(before.receipts, (), &self.meta, now_ms),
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
            OwnerChange::KeyAnnounced(new_key) => {
                self.meta.key_replacements.get_or_insert_default().push((node, *new_key))
            }
            OwnerChange::PayoutAddressSet(address) => owner.payout_address.clone_from(address),
            OwnerChange::OwnerSet(_)
            | OwnerChange::KeyReplaced { .. }
            | OwnerChange::OperatorMaintenanceDeclared(_)
            | OwnerChange::OperatorMaintenanceEnded(_) => {}
        }
        effects.store_profile(node, member);

        if let OwnerChange::OwnerSet(key) = change {
            self.set_owner(node, key, effects);
        }
        if let OwnerChange::KeyAnnounced(new_key) = change {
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
        if member.hot.queue_state == QueueState::Entering {
            self.meta.release_join(member);
        }
        member.hot.queue_state = if member.hot.queue_state.is_queued() { QueueState::Leaving } else { QueueState::Out };
        member.hot.left_at = self.meta.settled;
        effects.store_hot(member.profile.number);
        effects.events.push(ClusterEvent::Disconnect(Vec::from([node])));
    }
}

#[cfg(test)]
mod tests;
