//! The attestation that validators sign for a batch, and the certificate with a quorum of signatures.

use core::fmt;
use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::times::SignedTimes;
use super::tree;
use super::witness::VerifiedSignatures;
use crate::base::cbor;
use crate::base::envelope::{ATTESTATION_TYPE, verify};
use crate::{ClusterId, Digest, NodeId, Signature};

/// The statement that a validator signs: it has stored this batch, and the verdicts of this policy result in this root.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Attestation {
    /// The cluster, with its genesis.
    #[n(0)]
    pub cluster: ClusterId,
    #[n(1)]
    pub batch: u64,
    /// Number of the attempt, from 0.
    #[n(2)]
    pub attempt: u32,
    /// Version of the set of validators for which the signature is valid.
    #[n(3)]
    pub set_version: u64,
    /// The signing policy.
    #[n(4)]
    pub policy: Digest,
    /// Sequence number of the batch's first record; the others follow.
    #[n(5)]
    pub first_sequence: u64,
    /// Number of records in the batch.
    #[n(6)]
    pub count: u32,
    /// Merkle root over the [`Leaf`]s of the batch.
    #[n(7)]
    pub root: Digest,
}

impl Attestation {
    /// The bytes that are signed.
    pub fn payload(&self) -> Vec<u8> {
        cbor::to_bytes(self)
    }

    /// Whether the signature is the validator's, and valid for this attestation.
    pub fn is_signed_by(&self, validator: &NodeId, signature: &Signature) -> bool {
        verify(validator, ATTESTATION_TYPE, &self.payload(), signature)
    }
}

/// The decision about a record.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Verdict {
    #[n(0)]
    Signed,
    /// It is refused, for this reason from the policy.
    #[n(1)]
    Refused(#[n(0)] String),
}

impl Verdict {
    /// The name in the API.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Signed => "signed",
            Self::Refused(_) => "refused",
        }
    }

    /// Why it is refused; empty if it is signed.
    pub fn reason(&self) -> &str {
        match self {
            Self::Signed => "",
            Self::Refused(reason) => reason,
        }
    }
}

/// The parts of a record that the root covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaf<'a> {
    /// Its sequence number.
    pub sequence: u64,
    /// Digest of the record.
    pub digest: Digest,
    /// The decision about it.
    pub verdict: &'a Verdict,
}

impl Leaf<'_> {
    /// Hashes the sequence number (8 bytes, big endian), the digest, one byte (0 = signed, 1 = refused) and the reason.
    pub fn hash(&self) -> Digest {
        let mut bytes = Vec::with_capacity(41 + self.verdict.reason().len());
        bytes.extend(self.sequence.to_be_bytes());
        bytes.extend(self.digest.0);
        bytes.push(u8::from(*self.verdict != Verdict::Signed));
        bytes.extend(self.verdict.reason().as_bytes());
        tree::leaf(&bytes)
    }
}

/// The hashes of a batch's leaves.
pub fn leaves<'a>(first_sequence: u64, records: impl IntoIterator<Item = (Digest, &'a Verdict)>) -> Vec<Digest> {
    let numbered = (first_sequence..).zip(records);
    numbered.map(|(sequence, (digest, verdict))| Leaf { sequence, digest, verdict }.hash()).collect()
}

/// A batch's attestation with the signatures of a quorum.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Certificate {
    /// The attestation that was signed.
    #[n(0)]
    pub attestation: Attestation,
    /// Signers and signatures, in ascending order of key.
    #[n(1)]
    pub signatures: Vec<(NodeId, Signature)>,
    /// `None` unless the supers and a quorum of the validators had [`Feature::SignedTimes`](crate::Feature::SignedTimes).
    #[n(2)]
    pub times: Option<SignedTimes>,
}

/// Why a certificate or proof is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProofError {
    /// Too few validators signed. No signature has been verified yet.
    Quorum {
        /// Number of signatures in the certificate, each by a different validator.
        signatures: usize,
        /// Number of signatures that are needed.
        needed: usize,
    },
    /// A signature does not verify.
    Signature(NodeId),
    /// A signer is not in the set.
    UnknownSigner(NodeId),
    /// A signer occurs twice.
    DuplicateSigner(NodeId),
    /// The root that results from the record and its path, or from all records of a batch, is not the signed one.
    Path,
    /// The record's index, or the number of records or verdicts, does not match [`Attestation::count`].
    Index,
    /// A validator's signature of the times does not verify.
    Time(NodeId),
    /// The time of the order is not the one that the validators signed.
    OrderedTime,
    /// A signed record has no body.
    MissingBody,
}

impl fmt::Display for ProofError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Quorum { signatures, needed } => {
                write!(f, "{signatures} signatures of the validator set; {needed} are needed")
            }
            Self::Signature(node) => write!(f, "the signature of {node} does not verify"),
            Self::UnknownSigner(node) => write!(f, "{node} is not in the set of validators"),
            Self::DuplicateSigner(node) => write!(f, "{node} signed twice"),
            Self::Path => f.write_str("the computed root is not the root that was signed"),
            Self::Index => f.write_str("the record's index or the number of records does not match the batch"),
            Self::Time(node) => write!(f, "the times are not those that {node} signed"),
            Self::OrderedTime => f.write_str("the time of the order is not the time that was signed"),
            Self::MissingBody => f.write_str("a signed record has no body"),
        }
    }
}

impl core::error::Error for ProofError {}

impl Certificate {
    /// Checks that at least `quorum` distinct validators of the set signed the attestation, and the times if there are
    /// any. An invalid signature, or one of a key outside the set, is an error even if there are enough others. So a
    /// single changed byte invalidates the certificate.
    pub fn check(&self, set: &BTreeSet<NodeId>, quorum: usize) -> Result<(), ProofError> {
        self.check_with(set, quorum, &VerifiedSignatures::default())
    }

    /// Like [`Certificate::check`], with the same result, but does not verify a signature a second time.
    pub fn check_with(
        &self,
        set: &BTreeSet<NodeId>,
        quorum: usize,
        verified: &VerifiedSignatures,
    ) -> Result<(), ProofError> {
        let payload = self.attestation.payload();
        check_quorum(&self.signatures, set, quorum, |node, signature| {
            verified.contains(node, &self.attestation, signature) || verify(node, ATTESTATION_TYPE, &payload, signature)
        })?;
        self.times.as_ref().map_or(Ok(()), |times| times.check(&self.attestation, set, quorum))
    }

    /// Checks that a time of the order, which is stored beside the certificate, does not contradict the signed one.
    pub fn check_ordered_ms(&self, ordered_ms: u64) -> Result<(), ProofError> {
        match &self.times {
            Some(times) if times.ordered_ms != ordered_ms => Err(ProofError::OrderedTime),
            Some(_) | None => Ok(()),
        }
    }

    pub fn signers(&self) -> BTreeSet<NodeId> {
        self.signatures.iter().map(|(node, _)| *node).collect()
    }
}

/// See [`Certificate::check`].
pub(crate) fn check_quorum(
    signatures: &[(NodeId, Signature)],
    set: &BTreeSet<NodeId>,
    quorum: usize,
    is_valid: impl Fn(&NodeId, &Signature) -> bool,
) -> Result<(), ProofError> {
    let mut signers = BTreeSet::new();
    if let Some((unknown, _)) = signatures.iter().find(|(node, _)| !set.contains(node)) {
        return Err(ProofError::UnknownSigner(*unknown));
    }
    if let Some((duplicate, _)) = signatures.iter().find(|(node, _)| !signers.insert(*node)) {
        return Err(ProofError::DuplicateSigner(*duplicate));
    }

    // With a quorum of 0, a certificate without signatures would be valid.
    let needed = quorum.max(1);
    if signatures.len() < needed {
        return Err(ProofError::Quorum { signatures: signatures.len(), needed });
    }

    match signatures.iter().find(|(node, signature)| !is_valid(node, signature)) {
        Some((forger, _)) => Err(ProofError::Signature(*forger)),
        None => Ok(()),
    }
}

/// Proof that a certificate covers a record.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Proof {
    /// Certificate of the batch.
    #[n(0)]
    pub certificate: Certificate,
    /// The record's index in the batch, from 0.
    #[n(1)]
    pub index: u32,
    /// The decision about the record.
    #[n(2)]
    pub verdict: Verdict,
    /// Sibling hashes from the record's leaf up to the root.
    #[n(3)]
    pub path: Vec<Digest>,
}

impl Proof {
    /// The record's sequence number.
    pub const fn sequence(&self) -> u64 {
        self.certificate.attestation.first_sequence.saturating_add(self.index as u64)
    }

    /// Checks that the signed root covers the record with this digest, at this index. The signatures are not verified
    /// here, but by [`Certificate::check`].
    pub fn check(&self, digest: Digest) -> Result<(), ProofError> {
        let signed = &self.certificate.attestation;
        if self.index >= signed.count {
            return Err(ProofError::Index);
        }
        let leaf = Leaf { sequence: self.sequence(), digest, verdict: &self.verdict }.hash();
        let root = tree::root_of(leaf, self.index as usize, signed.count as usize, &self.path);
        if root == Some(signed.root) { Ok(()) } else { Err(ProofError::Path) }
    }
}
