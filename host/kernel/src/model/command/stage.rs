//! Uploading and staging a policy, and reporting which supers can run it.

use minicbor::{Decode, Encode};

use super::{AuthMethod, Author};
use crate::model::policies::{Description, Slot};
use crate::{Digest, Seat};

/// See [`Command::Chunk`](super::Command::Chunk).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Chunk {
    /// Digest of the whole component.
    #[n(0)]
    pub component: Digest,
    /// Size of the whole component, bytes.
    #[n(1)]
    pub size: u32,
    /// Offset of this piece in the component, bytes. Pieces must arrive in order. Repeating an earlier one changes
    /// nothing.
    #[n(2)]
    pub offset: u32,
    /// The piece, at most [`CHUNK_BYTES`](crate::base::limits::CHUNK_BYTES).
    #[cbor(n(3), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
}

/// See [`Command::Stage`](super::Command::Stage).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Stage {
    #[n(0)]
    pub slot: Slot,
    /// The component, uploaded before.
    #[n(1)]
    pub component: Digest,
    /// Its config: JSON, keys sorted, no spaces.
    #[n(2)]
    pub config: String,
    /// The policy's description of itself, read at admission.
    #[n(3)]
    pub description: Description,
    /// How the operator's request was authorized.
    #[n(4)]
    pub by: AuthMethod,
    /// Time set by the leader, ms since 1970.
    #[n(5)]
    pub now_ms: u64,
    /// Who asked for it; ignored below feature level 5.
    #[n(6)]
    pub author: Option<Author>,
}

/// See [`Command::Ready`](super::Command::Ready).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Ready {
    /// Seat of the super that acknowledges the policy.
    #[n(0)]
    pub seat: Seat,
    #[n(1)]
    pub policy: Digest,
}

/// See [`Command::Unready`](super::Command::Unready).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Unready {
    /// Seat of the super that cannot run the policy.
    #[n(0)]
    pub seat: Seat,
    #[n(1)]
    pub policy: Digest,
    /// Reason for people, truncated to [`REASON_BYTES`](crate::base::limits::REASON_BYTES).
    #[n(2)]
    pub reason: String,
}
