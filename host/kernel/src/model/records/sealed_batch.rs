//! A complete sealed batch, which nodes store, forward and use to prove records. One check of its certificate covers
//! all of its records.

use core::ops::RangeInclusive;
use std::collections::BTreeSet;

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::certificate::{Certificate, Proof, ProofError, Verdict, leaves};
use super::record::Record;
use super::tree::{self, Tree};
use super::witness::VerifiedSignatures;
use crate::base::cbor::impl_codec;
use crate::{Digest, Genesis, LogIndex, NodeId};

/// A record of a sealed batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SealedRecord {
    Whole(Record),
    /// What remains of a refused record. Without the body, nothing proves its author.
    Withheld {
        author: NodeId,
        digest: Digest,
    },
}

impl SealedRecord {
    pub fn digest(&self) -> Digest {
        match self {
            Self::Whole(record) => record.digest(),
            Self::Withheld { digest, .. } => *digest,
        }
    }

    pub fn author(&self) -> NodeId {
        match self {
            Self::Whole(record) => record.author,
            Self::Withheld { author, .. } => *author,
        }
    }

    /// `None` if its body is withheld.
    pub const fn whole(&self) -> Option<&Record> {
        match self {
            Self::Whole(record) => Some(record),
            Self::Withheld { .. } => None,
        }
    }

    /// The SHA-256 of the body; `None` for a refused record, because most nodes do not have its body.
    pub fn body_digest(&self, verdict: &Verdict) -> Option<Digest> {
        self.whole().filter(|_| *verdict == Verdict::Signed).map(|record| Digest::of(record.body()))
    }

    /// Drops header, body and signature if the verdict refuses the record.
    pub fn withhold_if_refused(&mut self, verdict: &Verdict) {
        if *verdict != Verdict::Signed {
            *self = Self::Withheld { author: self.author(), digest: self.digest() };
        }
    }

    /// Checks that only a refused record lacks its body.
    pub fn check_body(&self, verdict: &Verdict) -> Result<(), ProofError> {
        if self.whole().is_none() && *verdict == Verdict::Signed { Err(ProofError::MissingBody) } else { Ok(()) }
    }
}

impl From<Record> for SealedRecord {
    fn from(record: Record) -> Self {
        Self::Whole(record)
    }
}

// A whole record is an array, as in earlier releases. A withheld one is a map from its author to its digest.
impl<C> Encode<C> for SealedRecord {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, context: &mut C) -> Result<(), encode::Error<W::Error>> {
        match self {
            Self::Whole(record) => record.encode(e, context),
            Self::Withheld { author, digest } => e.map(1)?.encode(author)?.encode(digest)?.ok(),
        }
    }
}

impl<'b, C> Decode<'b, C> for SealedRecord {
    fn decode(d: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        if d.datatype()? != Type::Map {
            return Record::decode(d, context).map(Self::Whole);
        }
        if d.map()? != Some(1) {
            return Err(decode::Error::message("a withheld record has one author"));
        }
        Ok(Self::Withheld { author: d.decode()?, digest: d.decode()? })
    }
}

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
    pub records: Vec<SealedRecord>,
}

impl_codec!(SealedBatch, |batch| {
    let records = batch.records.iter().filter_map(SealedRecord::whole).map(Record::size_hint);
    records.sum::<usize>() + 256 * batch.certificate.signatures.len()
});

impl SealedBatch {
    /// Checks that a quorum of the validator set signed these records with these verdicts. The signatures do not cover
    /// the log indexes, and cover the time only if the certificate has times.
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

        self.records.iter().zip(&self.verdicts).try_for_each(|(record, verdict)| record.check_body(verdict))?;
        self.certificate.check_ordered_ms(self.ordered_ms)?;
        self.certificate.check_with(set, quorum, verified)
    }

    /// Drops the bodies of the refused records.
    pub fn withhold_refused(&mut self) {
        self.records.iter_mut().zip(&self.verdicts).for_each(|(record, verdict)| record.withhold_if_refused(verdict));
    }

    /// Bytes that [`SealedBatch::withhold_refused`] would drop.
    pub fn refused_bytes(&self) -> u64 {
        let refused = self.records.iter().zip(&self.verdicts).filter(|(_, verdict)| **verdict != Verdict::Signed);
        refused.filter_map(|(record, _)| record.whole()).map(|record| record.payload.len() as u64).sum()
    }

    /// The sequence numbers of its records.
    pub const fn sequences(&self) -> RangeInclusive<u64> {
        let end = self.first_sequence().saturating_add(self.certificate.attestation.count as u64);
        self.first_sequence()..=end.saturating_sub(1)
    }

    /// The cluster incarnation that sealed it.
    pub const fn genesis(&self) -> Genesis {
        self.certificate.attestation.cluster.genesis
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
        leaves(self.first_sequence(), self.records.iter().map(SealedRecord::digest).zip(&self.verdicts))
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
    pub(crate) fn new(certificate: Certificate, verdicts: Vec<Verdict>, leaves: Vec<Digest>) -> Self {
        Self { certificate, verdicts, tree: Tree::new(leaves) }
    }

    /// The proof of the record at an index; `None` if there is no such record.
    pub fn proof(&self, index: u32) -> Option<Proof> {
        let path = self.tree.path(index as usize)?;
        let verdict = self.verdicts.get(index as usize)?.clone();
        Some(Proof { certificate: self.certificate.clone(), index, verdict, path })
    }
}
