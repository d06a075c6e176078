//! Requests that are signed with the keys of nodes and wallets.

use minicbor::{Decode, Encode};

use crate::model::access::Proof;
use crate::{Digest, NodeId};

/// The amount that a claim requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Amount {
    /// This number of points, at least 1.
    #[n(0)]
    Exactly(#[n(0)] u64),
    /// All earned points; never an over-claim.
    #[n(1)]
    All,
}

/// See [`Command::Claim`](super::Command::Claim).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Claim {
    /// The member whose points it claims.
    #[n(0)]
    pub node: NodeId,
    /// Rises with each claim of the node; gaps are allowed.
    #[n(1)]
    pub sequence: u64,
    /// When it expires, ms since 1970.
    #[n(2)]
    pub expires_ms: u64,
    /// The requested points.
    #[n(3)]
    pub amount: Amount,
    /// The wallet that is credited.
    #[n(4)]
    pub to: NodeId,
    /// SHA-256 of the payload as received. A claim with the digest of the node's last claim is a retry, and gets the
    /// same answer.
    #[n(5)]
    pub digest: Digest,
    /// Time set by the leader, ms since 1970.
    #[n(6)]
    pub now_ms: u64,
    /// Digest of the request's idempotency key; ignored below feature level 5.
    #[n(7)]
    pub key: Option<Digest>,
    /// What the author signed. Required from feature level 5 on.
    #[n(8)]
    pub proof: Option<Box<Proof>>,
    /// The super that proposed it; set by the leader.
    #[n(9)]
    pub via: Option<NodeId>,
}

/// See [`Command::Transfer`](super::Command::Transfer).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Transfer {
    /// The key that signed it, whose wallet pays.
    #[n(0)]
    pub from: NodeId,
    /// Rises with each transfer of the key; gaps are allowed.
    #[n(1)]
    pub sequence: u64,
    /// When it expires, ms since 1970.
    #[n(2)]
    pub expires_ms: u64,
    /// The wallet that is credited.
    #[n(3)]
    pub to: NodeId,
    /// Points that leave the wallet, at least 1.
    #[n(4)]
    pub amount: u64,
    /// SHA-256 of the payload as received. A transfer with the digest of the key's last transfer is a retry, and gets
    /// the same answer.
    #[n(5)]
    pub digest: Digest,
    /// Time set by the leader, ms since 1970.
    #[n(6)]
    pub now_ms: u64,
    /// Digest of the request's idempotency key; ignored below feature level 5.
    #[n(7)]
    pub key: Option<Digest>,
    /// What the author signed. Required from feature level 5 on.
    #[n(8)]
    pub proof: Option<Box<Proof>>,
    /// The super that proposed it; set by the leader.
    #[n(9)]
    pub via: Option<NodeId>,
}
