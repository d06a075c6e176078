//! The set of validators, and the commands about them.

use core::fmt;
use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::certificate::Attestation;
use super::past::{EarlierSets, IncarnationEnd, PastRecords};
use super::set_limits::SetLimits;
use crate::base::envelope::{ATTESTATION_TYPE, verify};
use crate::{Digest, NodeId, Signature};

/// A validator in the set.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Validator {
    #[n(0)]
    pub node: NodeId,
    /// Its display name.
    #[n(1)]
    pub name: String,
    /// `host:port` of its gRPC, where the other validators and followers reach it.
    #[n(2)]
    pub address: String,
    /// Whether it has ever connected, and may therefore have signed batches. If it connects later with an empty table
    /// of signatures, it has lost the old table. It then abstains from the existing [`attempts`](crate::rules::records::attempts).
    #[n(3)]
    pub has_connected: bool,
}

impl Validator {
    /// Its name, or its key if it has none.
    pub fn display_name(&self) -> String {
        if self.name.is_empty() { self.node.to_string() } else { self.name.clone() }
    }
}

/// The set of validators.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Validators {
    /// Rises whenever a validator is added or removed; 0 = none has been added yet.
    #[n(0)]
    pub version: u64,
    /// The validators, in ascending order of key.
    #[n(1)]
    pub set: Vec<Validator>,
    /// Keys of removed validators that had connected, the last removed one at the end.
    #[n(2)]
    pub former: Vec<NodeId>,
    /// The keys of this and of earlier sets, by version, the newest last. Certificates name the version of their set.
    #[n(3)]
    pub sets: Vec<(u64, Vec<NodeId>)>,
    /// The sets of earlier incarnations of the cluster, the latest last, so that their certificates can still be
    /// verified.
    #[n(4)]
    pub earlier: Option<Vec<EarlierSets>>,
    #[n(5)]
    pub past: Option<PastRecords>,
    /// The tenures and withdrawals of `sets`.
    #[n(6)]
    pub limits: Option<SetLimits>,
    /// The end that the last restore has given. An incarnation whose sets the cluster learns later gets it too.
    #[n(7)]
    pub restore_end: Option<IncarnationEnd>,
}

impl Validators {
    pub fn keys(&self) -> BTreeSet<NodeId> {
        self.set.iter().map(|validator| validator.node).collect()
    }

    /// The keys of the set with this version; `None` if the version never existed or is no longer stored.
    pub fn of_version(&self, version: u64) -> Option<BTreeSet<NodeId>> {
        let set = self.sets.iter().rev().find(|(number, _)| *number == version);
        set.map(|(_, keys)| keys.iter().copied().collect())
    }

    /// The validator with this key.
    pub fn get(&self, node: &NodeId) -> Option<&Validator> {
        self.set.iter().find(|validator| validator.node == *node)
    }
}

/// The least number of signatures that makes a quorum of `n` validators: more than two thirds. While fewer than a third
/// of the validators are faulty, any two quorums share an honest one.
pub const fn least_quorum(n: usize) -> usize {
    2 * n / 3 + 1
}

/// A validator connects for the first time. It signs nothing before this is in the log, so that the cluster notices if
/// the validator later loses its table of signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ValidatorConnected {
    #[n(0)]
    pub validator: NodeId,
}

/// A validator has compiled and self-tested a signing policy, or cannot run it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PolicyReadiness {
    #[n(0)]
    pub validator: NodeId,
    #[n(1)]
    pub policy: Digest,
    /// Why the validator cannot run the policy; `None` if it can.
    #[n(2)]
    pub error: Option<String>,
}

/// An attestation with its signature.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignedAttestation {
    /// [`Attestation`] as CBOR, as received.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub payload: Vec<u8>,
    /// Signature over the payload.
    #[n(1)]
    pub signature: Signature,
}

/// Evidence of equivocation: a validator signed two roots for the same batch and attempt.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Evidence {
    #[n(0)]
    pub validator: NodeId,
    #[n(1)]
    pub first: SignedAttestation,
    #[n(2)]
    pub second: SignedAttestation,
    /// Time set by the leader, ms since 1970.
    #[n(3)]
    pub now_ms: u64,
}

impl Evidence {
    /// Returns both attestations if they prove equivocation: two roots for the same cluster, batch and attempt.
    pub fn check(&self) -> Result<(Attestation, Attestation), EvidenceError> {
        let read = |attested: &SignedAttestation| minicbor::decode::<Attestation>(&attested.payload);
        let (Ok(first), Ok(second)) = (read(&self.first), read(&self.second)) else {
            return Err(EvidenceError::Undecodable);
        };

        if (&first.cluster, first.batch, first.attempt) != (&second.cluster, second.batch, second.attempt) {
            return Err(EvidenceError::Unrelated);
        }
        if first.root == second.root {
            return Err(EvidenceError::SameRoot);
        }

        let signed = |attested: &SignedAttestation| {
            verify(&self.validator, ATTESTATION_TYPE, &attested.payload, &attested.signature)
        };
        if !signed(&self.first) || !signed(&self.second) {
            return Err(EvidenceError::Signature);
        }
        Ok((first, second))
    }
}

/// Why [`Evidence`] proves nothing. The texts are part of a [`Rejection`](crate::Rejection), so all releases must agree on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EvidenceError {
    Undecodable,
    /// The attestations differ in cluster, batch or attempt.
    Unrelated,
    SameRoot,
    Signature,
}

impl fmt::Display for EvidenceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Undecodable => "an attestation cannot be decoded",
            Self::Unrelated => "the attestations are for different clusters, batches or attempts",
            Self::SameRoot => "both attestations have the same root, so they do not conflict",
            Self::Signature => "a signature does not verify",
        })
    }
}

impl core::error::Error for EvidenceError {}
