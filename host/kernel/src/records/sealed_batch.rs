//! A complete sealed batch, which nodes store, forward and use to prove records. One check of its certificate covers
//! all of its records.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::certificate::{Certificate, Proof, ProofError, Verdict, leaves};
use super::record::Record;
use super::tree::{self, Tree};
use super::witness::VerifiedSignatures;
use crate::{Digest, LogIndex, NodeId};

/// A sealed batch with its certificate, verdicts and records.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SealedBatch {
    /// Log index of its seal.
    #[n(0)]
    pub log_index: LogIndex,
    /// Log index of the previous seal; 0 = this is the first seal. Nodes that copy sealed batches use it to detect a
    /// missing one.
    #[n(1)]
    pub previous: LogIndex,
    /// When it was ordered, ms since 1970.
    #[n(2)]
    pub ordered_ms: u64,
    #[n(3)]
    pub certificate: Certificate,
    /// The decision about each record, in order.
    #[n(4)]
    pub verdicts: Vec<Verdict>,
    /// The records, in order.
    #[n(5)]
    pub records: Vec<Record>,
}

impl SealedBatch {
    /// Checks that a quorum of the validator set signed these records with these verdicts. The signatures do not cover
    /// the log indexes and the time.
    pub fn check(&self, set: &BTreeSet<NodeId>, quorum: usize) -> Result<(), ProofError> {
        self.check_with(set, quorum, &VerifiedSignatures::default())
    }

    /// Like [`SealedBatch::check`], with the same result, but does not verify a signature a second time.
    pub fn check_with(
        &self,
        set: &BTreeSet<NodeId>,
        quorum: usize,
        verified: &VerifiedSignatures,
    ) -> Result<(), ProofError> {
        let signed = &self.certificate.attestation;
        if self.records.len() != signed.count as usize || self.verdicts.len() != self.records.len() {
            return Err(ProofError::Index);
        }
        if tree::root(self.leaves()) != signed.root {
            return Err(ProofError::Path);
        }
        self.certificate.check_with(set, quorum, verified)
    }

    pub const fn number(&self) -> u64 {
        self.certificate.attestation.batch
    }

    /// Sequence number of the first record.
    pub const fn first_sequence(&self) -> u64 {
        self.certificate.attestation.first_sequence
    }

    /// The proofs of its records.
    pub fn proofs(&self) -> Proofs {
        Proofs::new(self.certificate.clone(), self.verdicts.clone(), self.leaves())
    }

    fn leaves(&self) -> Vec<Digest> {
        leaves(self.first_sequence(), self.records.iter().map(Record::digest).zip(&self.verdicts))
    }
}

/// The proofs of a sealed batch's records. The tree is computed once for all of them.
#[derive(Clone, Debug)]
pub struct Proofs {
    certificate: Certificate,
    verdicts: Vec<Verdict>,
    tree: Tree,
}

impl Proofs {
    pub(super) fn new(certificate: Certificate, verdicts: Vec<Verdict>, leaves: Vec<Digest>) -> Self {
        Self { certificate, verdicts, tree: Tree::new(leaves) }
    }

    /// The proof of the record at an index; `None` if there is no such record.
    pub fn proof(&self, index: u32) -> Option<Proof> {
        let path = self.tree.path(index as usize)?;
        let verdict = self.verdicts.get(index as usize)?.clone();
        Some(Proof { certificate: self.certificate.clone(), index, verdict, path })
    }
}
