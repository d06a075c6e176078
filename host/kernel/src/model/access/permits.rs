//! Permits, with which a node becomes a super, a validator or an invited follower.

use minicbor::{Decode, Encode};

use crate::model::members::Invitation;
use crate::model::records::Validator;
use crate::{AuthMethod, Digest, NodeId};

crate::named_enum! {
    /// A role that needs the operator's consent.
    #[derive(Encode, Decode)]
    #[cbor(index_only)]
    pub enum TrustedRole {
        /// A voter in the group of supers.
        #[n(0)]
        Super = "super",
        /// A member of the set of validators.
        #[n(1)]
        Validator = "validator",
        /// A member, in a closed network. From feature level 5 on.
        #[n(2)]
        Follower = "follower",
    }
}

/// The permission for one super or validator to join, or for a number of followers.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Permit {
    /// SHA-256 of the secret in the join token.
    #[n(0)]
    pub digest: Digest,
    /// The role that the node gets.
    #[n(1)]
    pub role: TrustedRole,
    /// The end of its validity, ms since 1970.
    #[n(2)]
    pub expires_ms: u64,
    /// How the operator who issued it was authorized.
    #[n(3)]
    pub by: AuthMethod,
    /// The only key that can still use it. A super needs several attempts if it has much to catch up. Of an invitation: the
    /// last key that used it.
    #[n(4)]
    pub used_by: Option<NodeId>,
    /// Whether that key has got its role, and no use is left.
    #[n(5)]
    pub is_spent: bool,
    /// Set if the role is that of a follower.
    #[n(6)]
    pub invitation: Option<Invitation>,
    /// The named operator with whose token it ends; `None` for an invitation, and below feature level 6.
    #[n(7)]
    pub creator: Option<String>,
}

/// A node that asks to join.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Applicant {
    #[n(0)]
    pub node: NodeId,
    /// The role that it asks for.
    #[n(1)]
    pub role: TrustedRole,
    /// Its display name.
    #[n(2)]
    pub name: String,
    /// `host:port` of its gRPC server.
    #[n(3)]
    pub address: String,
}

impl Applicant {
    /// The applicant as a new entry in the set of validators.
    pub fn to_validator(&self) -> Validator {
        Validator { node: self.node, name: self.name.clone(), address: self.address.clone(), has_connected: false }
    }
}

/// Why a node may not join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PermitError {
    /// The permit has expired, was revoked or was never issued for this role.
    #[n(0)]
    Unknown,
    /// This key has used the permit.
    #[n(1)]
    Used(#[n(0)] NodeId),
    /// The applicant has no permit, and was removed from the set of validators.
    #[n(2)]
    Removed,
    /// The applicant has no permit, and its address belongs to this other key.
    #[n(3)]
    AddressTaken(#[n(0)] NodeId),
}
