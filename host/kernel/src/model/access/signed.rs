//! Requests that people sign, and their proofs in the log. See `protocol.md#signed-payloads`.
//!
//! The super that receives a request builds its command with [`Proof::command`]. Every replica, audit and validator
//! builds it again in `apply`, and refuses a command that differs.
//!
//! Invariant: from feature level 5 on, no claim, transfer, owner's request or approval takes effect without the signature of
//! its author, whichever super proposed it.

use core::fmt;

use minicbor::{Decode, Encode};

use self::verified::Verified;
use crate::base::cbor;
use crate::base::envelope::verify;
use crate::base::limits::{APPROVERS, SIGNED_PAYLOAD_BYTES};
use crate::{ClusterId, Digest, NodeId, RoundId, Signature};

pub mod payloads;
mod verified;

#[cfg(test)]
pub(crate) mod tests;

/// The bytes that were signed, with their signatures. The type of the payload follows from the command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Proof {
    /// JSON, as it was received.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub payload: Vec<u8>,
    /// Each with its signer.
    #[n(1)]
    pub signatures: Vec<(NodeId, Signature)>,
    #[cbor(skip)]
    verified: Verified,
}

/// Why a proof proves nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProofError {
    /// No such request has this type of payload.
    Type,
    /// The signature of this key is not valid.
    Signature(NodeId),
    /// Signatures are missing, repeated or not needed. The text says which are expected.
    Signers(&'static str),
    /// The payload is invalid. The text is only for people, and is never stored.
    Payload(String),
    /// The times of a maintenance window do not fit together.
    Window(&'static str),
    /// The payload is for this other cluster, or for another incarnation.
    Cluster(String),
}

impl fmt::Display for ProofError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Type => f.write_str("no request has this type of payload"),
            Self::Signature(signer) => write!(f, "the signature of {signer} is not valid"),
            Self::Signers(expected) => write!(f, "the request needs {expected}"),
            Self::Payload(why) => f.write_str(why),
            Self::Window(why) => f.write_str(why),
            Self::Cluster(found) => write!(f, "the payload is signed for the cluster {found}"),
        }
    }
}

impl core::error::Error for ProofError {}

impl Proof {
    /// Nothing is checked yet.
    pub fn new(payload: Vec<u8>, signatures: Vec<(NodeId, Signature)>) -> Self {
        Self { payload, signatures, verified: Verified::default() }
    }

    /// The keys that have signed.
    pub fn signers(&self) -> impl Iterator<Item = NodeId> + Clone {
        self.signatures.iter().map(|(signer, _)| *signer)
    }

    /// Checks that all signatures are valid and of different keys.
    pub(crate) fn verify(&self, payload_type: &str) -> Result<(), ProofError> {
        if self.payload.len() > SIGNED_PAYLOAD_BYTES {
            return Err(ProofError::Payload(format!("the payload has more than {SIGNED_PAYLOAD_BYTES} bytes")));
        }
        let is_repeated = |(at, signer)| self.signers().take(at).any(|other| other == signer);
        if !(1..=APPROVERS).contains(&self.signatures.len()) || self.signers().enumerate().any(is_repeated) {
            return Err(ProofError::Signers("one signature of each key that signs it"));
        }

        let is_invalid =
            |(signer, signature): &&(NodeId, Signature)| !verify(signer, payload_type, &self.payload, signature);
        self.verified.or_verify(Digest::of(&cbor::to_bytes((payload_type, self))), || {
            match self.signatures.iter().find(is_invalid) {
                Some((signer, _)) => Err(ProofError::Signature(*signer)),
                None => Ok(()),
            }
        })
    }

    /// The signer besides `cosigner`, which must have signed too.
    pub(crate) fn author(&self, cosigner: Option<NodeId>) -> Result<NodeId, ProofError> {
        let mut others = self.signers().filter(|signer| Some(*signer) != cosigner);
        let expected = 1 + usize::from(cosigner.is_some());
        match (others.next(), others.next(), cosigner) {
            (Some(author), None, _) if self.signatures.len() == expected => Ok(author),
            (_, _, Some(_)) => {
                Err(ProofError::Signers("two signatures: that of the owner or node, and that of the new key"))
            }
            (_, _, None) => Err(ProofError::Signers("exactly one signature")),
        }
    }

    pub(crate) fn digest(&self) -> Digest {
        Digest::of(&self.payload)
    }

    pub(crate) fn boxed(&self) -> Option<Box<Self>> {
        Some(Box::new(self.clone()))
    }
}

pub(crate) fn check_cluster(named: String, cluster: &ClusterId) -> Result<(), ProofError> {
    if named == cluster.to_string() { Ok(()) } else { Err(ProofError::Cluster(named)) }
}

/// The forged commands of one super.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Forgery {
    /// The super that proposed them, as the leader recorded it; the leader itself if it recorded no super of the group.
    #[n(0)]
    pub via: NodeId,
    /// The leader at the latest one. A dishonest leader can record another super than itself.
    #[n(1)]
    pub leader: NodeId,
    #[n(2)]
    pub count: u64,
    /// Time of the latest one, ms since 1970.
    #[n(3)]
    pub time_ms: u64,
    /// The last settled round at that time.
    #[n(4)]
    pub round: RoundId,
    /// The [kind](crate::Command::kind) of the latest one.
    #[n(5)]
    pub kind: String,
}
