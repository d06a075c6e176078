//! The bytes of a join token.

use kernel::base::limits::SEATS;
use kernel::{ClusterId, Genesis, NodeId, is_name};
use prost::Message as _;

use crate::pb;

/// Everything that a new node needs to find its cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenContent {
    pub cluster: ClusterId,
    /// The key and `host:port` of at least one super.
    pub supers: Vec<(NodeId, String)>,
    /// The secret of a permit; empty for followers without an invitation.
    pub secret: Vec<u8>,
    /// The end of the permit, ms since 1970; `None` without one.
    pub expires_ms: Option<u64>,
}

impl TokenContent {
    /// Encodes the content as protobuf.
    pub fn to_bytes(&self) -> Vec<u8> {
        let to_message =
            |(key, address): &(NodeId, String)| pb::join_token::Super { key: key.0.into(), address: address.clone() };
        let message = pb::JoinToken {
            cluster: self.cluster.id.clone(),
            genesis: self.cluster.genesis.0.into(),
            supers: self.supers.iter().map(to_message).collect(),
            secret: self.secret.clone(),
            expires_ms: self.expires_ms.unwrap_or(0),
        };
        message.encode_to_vec()
    }

    /// Decodes the result of [`Self::to_bytes`]; `None` for other bytes.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let pb::JoinToken { cluster, genesis, supers, secret, expires_ms } = pb::JoinToken::decode(bytes).ok()?;
        if !is_name(&cluster) || !(1..=usize::from(SEATS)).contains(&supers.len()) {
            return None;
        }

        let supers = supers.into_iter().map(|entry| Some((NodeId(entry.key.try_into().ok()?), entry.address)));
        Some(Self {
            cluster: ClusterId { id: cluster, genesis: Genesis(genesis.try_into().ok()?) },
            supers: supers.collect::<Option<_>>()?,
            secret,
            expires_ms: (expires_ms > 0).then_some(expires_ms),
        })
    }
}
