//! The present and the earlier owner keys of a member.

use minicbor::{Decode, Encode};

use super::RequestSequence;
use crate::model::members::Member;
use crate::{LogIndex, MemberNumber, NodeId};

/// The owner of a member.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OwnerKey {
    #[n(0)]
    pub key: NodeId,
    /// Whether a key of the node has signed that it has an owner. An invitation names the owner without that, and a super
    /// could invent such a join for any key. Such an owner therefore never gets the wallet of the node's key.
    #[n(1)]
    pub is_accepted: bool,
    /// The sequence of the owner key's requests. It continues when the owner changes, so no request becomes valid again.
    #[n(2)]
    pub sequence: RequestSequence,
}

impl OwnerKey {
    pub fn new(key: NodeId) -> Self {
        Self { key, is_accepted: false, sequence: RequestSequence::default() }
    }
}

/// Why a request about keys is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum KeyError {
    /// The request needs the signature of this key: the owner's, or the node's if it has no owner.
    #[n(0)]
    WrongSigner(#[n(0)] NodeId),
    /// Only an owner key can replace a node's key, and the node has none.
    #[n(1)]
    NoOwner,
    /// The new key is, or was, that of a node or of the owner.
    #[n(2)]
    KeyInUse,
    /// The node's key is replaced by this one at the next settlement.
    #[n(3)]
    Replacing(#[n(0)] NodeId),
    /// The node's key was replaced too often; the next replacement is possible at this time, ms since 1970.
    #[n(4)]
    TooOften(#[n(0)] u64),
}

impl Member {
    /// The key that owns its points; `None` if that is its own key.
    pub fn owner_key(&self) -> Option<NodeId> {
        Some(self.profile.owner()?.key.as_ref()?.key)
    }
}

/// An owner key has lost a member, which got another owner or was removed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PastOwner {
    #[n(0)]
    pub owner: NodeId,
    /// The member's key at that time.
    #[n(1)]
    pub node: NodeId,
    #[n(2)]
    pub number: MemberNumber,
    /// The member's name at that time; may be empty.
    #[n(3)]
    pub name: String,
    #[n(4)]
    pub index: LogIndex,
    /// The last ms since 1970 in which the key owned the member.
    #[n(5)]
    pub now_ms: u64,
}
