//! The requests of owners, and what a member stores of them.

use minicbor::{Decode, Encode};

use self::key::OwnerKey;
use self::objection::Objection;
use super::Member;
use super::maintenance::{OperatorWindow, Window};
use crate::base::envelope;
use crate::model::access::Proof;
use crate::model::points::receipts::{SignedRequest, content_digest};
use crate::model::points::{PayoutAddress, Receipts};
use crate::{Digest, Feature, NodeId, Points, RoundId};

pub mod key;
pub mod objection;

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
    /// [`State::keeps_points_at_retirement`](crate::State::keeps_points_at_retirement) for earlier feature levels.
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
    pub(crate) const fn is_routine(&self) -> bool {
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
    pub(crate) action: Digest,
    /// The last settled round at the last request, and the number of requests since that settlement.
    #[n(2)]
    pub(crate) requests: (RoundId, u32),
    #[n(3)]
    pub(crate) receipts: Option<Receipts<()>>,
}

impl RequestSequence {
    /// The lowest sequence that the next request can have.
    pub fn next(&self) -> u64 {
        self.last.map_or(0, |last| last.saturating_add(1))
    }

    pub(crate) fn requests_since(&self, settled: RoundId) -> u32 {
        if self.requests.0 == settled { self.requests.1 } else { 0 }
    }
}

impl OwnerData {
    /// The sequence of the node's own key. Its fields are older than [`RequestSequence`], and keep their place in the row.
    pub(crate) fn node_sequence(&self) -> RequestSequence {
        let last = (self.action != Digest::default()).then_some(self.sequence);
        RequestSequence { last, action: self.action, requests: self.requests, receipts: self.receipts.clone() }
    }

    pub(crate) fn set_node_sequence(&mut self, RequestSequence { last, action, requests, receipts }: RequestSequence) {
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
}
