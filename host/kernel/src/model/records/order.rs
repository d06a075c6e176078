//! The command that orders records, and the batch that results from it.

use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

use super::record::{Forward, Record};
use super::seal::StoredSeal;
use super::usage::AuthorFacts;
use crate::base::cbor::impl_codec;
use crate::{Digest, Feature, LogIndex, NodeId, Points, Rejection, RoundId};

/// Ends an attempt from which a validator abstains or in which validators disagree, and starts the next one. The batch
/// keeps its policy, so a lost disk changes no verdict.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RenewAttempt {
    #[n(0)]
    pub batch: u64,
    /// The attempt that ends. A repeated command therefore changes nothing.
    #[n(1)]
    pub attempt: u32,
    /// Further records for [`Batch::disputed`].
    #[n(2)]
    pub disputed: Option<BTreeSet<u32>>,
}

impl RenewAttempt {
    pub(crate) const fn feature(&self) -> Feature {
        // A new field must not compile without a decision about its feature.
        let Self { batch: _, attempt: _, disputed } = self;
        if disputed.is_some() { Feature::DisputedRecords } else { Feature::AttemptRenewal }
    }
}

/// Orders records: [`Command::Order`](crate::Command::Order). Every signature was checked before the
/// command was proposed.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Order {
    /// Time set by the leader, ms since 1970.
    #[n(0)]
    pub now_ms: u64,
    /// The forwards in which the records arrived.
    #[n(1)]
    pub forwards: Vec<Forward>,
    /// The records, in order.
    #[n(2)]
    pub records: Vec<SubmittedRecord>,
    /// The super that proposed it; set by the leader.
    #[n(3)]
    pub via: Option<NodeId>,
}

impl Order {
    pub(crate) fn size_hint(&self) -> usize {
        size_hint(&self.records, &self.forwards)
    }
}

/// About the size of the CBOR of records and their forwards, and rather more.
fn size_hint(records: &[SubmittedRecord], forwards: &[Forward]) -> usize {
    let records = records.iter().map(|submitted| submitted.record.size_hint());
    records.chain(forwards.iter().map(|forward| forward.payload.len() + 128)).sum()
}

/// A record to be ordered.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SubmittedRecord {
    #[n(0)]
    pub record: Record,
    /// Index of its forward in [`Order::forwards`], and once it is ordered, in [`BatchContents::forwards`].
    #[n(1)]
    pub forward: u16,
    /// Latest time to order it, ms since 1970. The author sets it in the record's line of JSON.
    #[n(2)]
    pub expires_ms: u64,
}

/// The result for one record.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum OrderResult {
    /// It is ordered, by this command or an earlier one.
    #[n(0)]
    At {
        /// Its sequence number.
        #[n(0)]
        sequence: u64,
        #[n(1)]
        batch: u64,
        /// What its author paid when it was ordered. Supers before 0.11.0 do not send it.
        #[n(2)]
        fee: Option<Points>,
    },
    /// It was refused, and costs nothing.
    #[n(1)]
    Refused(#[n(0)] Box<Rejection>),
}

/// A batch of records. Its row is dropped after all its records have expired, and only if it is sealed and
/// `records.certificates` newer batches exist.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Batch {
    /// Its number, from 1.
    #[n(0)]
    pub number: u64,
    /// Log index of the command that ordered it.
    #[n(1)]
    pub log_index: LogIndex,
    /// When it was ordered, ms since 1970.
    #[n(2)]
    pub ordered_ms: u64,
    /// The last settled round at that time.
    #[n(3)]
    pub round: RoundId,
    /// Number of validators at that time.
    #[n(4)]
    pub set_size: u32,
    /// The signing policy that was active at that time, or when an operator last retried the batch.
    #[n(5)]
    pub policy: Digest,
    /// Number of the current attempt, from 0.
    #[n(6)]
    pub attempt: u32,
    /// Sequence number of its first record.
    #[n(7)]
    pub first_sequence: u64,
    /// Number of its records.
    #[n(8)]
    pub count: u32,
    /// Bytes of all payloads.
    #[n(9)]
    pub bytes: u64,
    /// When the last of its records expires, ms since 1970.
    #[n(10)]
    pub expires_ms: u64,
    /// Its records in order; empty once all have expired and it is sealed.
    #[n(11)]
    pub records: Vec<BatchEntry>,
    /// Set once a quorum has signed it.
    #[n(12)]
    pub sealed: Option<Box<StoredSeal>>,
    /// Indexes of the records that this attempt refuses, because the validators disagreed on them in an earlier one.
    #[n(13)]
    pub disputed: Option<BTreeSet<u32>>,
}

impl Batch {
    /// Sequence number of the record at an index.
    pub const fn sequence(&self, at: u32) -> u64 {
        self.first_sequence.saturating_add(at as u64)
    }

    /// The sequence numbers of its records.
    pub const fn sequences(&self) -> RangeInclusive<u64> {
        self.first_sequence..=self.sequence(self.count).saturating_sub(1)
    }
}

/// A record's entry in its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BatchEntry {
    /// Digest of the record.
    #[n(0)]
    pub digest: Digest,
    /// Author of the record.
    #[n(1)]
    pub author: NodeId,
    /// Fee that the author paid.
    #[n(2)]
    pub fee: Points,
}

/// The contents of an unsealed batch.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct BatchContents {
    /// The records, in order.
    #[n(0)]
    pub records: Vec<SubmittedRecord>,
    /// The forwards to which the records refer.
    #[n(1)]
    pub forwards: Vec<Forward>,
    /// The facts for each record. `None` below feature level 8, and on validators if the policy does not read them.
    #[n(2)]
    pub authors: Option<Vec<AuthorFacts>>,
}

impl BatchContents {
    /// Whether the records have exactly these digests, in this order.
    pub(crate) fn is_of(&self, digests: impl ExactSizeIterator<Item = Digest>) -> bool {
        digests.len() == self.records.len()
            && digests.zip(&self.records).all(|(digest, submitted)| submitted.record.digest() == digest)
    }
}

impl_codec!(BatchContents, |contents| size_hint(&contents.records, &contents.forwards));

/// Counters of records, stored in [`Meta`](crate::Meta).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Counters {
    /// Sequence number of the last record that was ordered; 0 = none.
    #[n(0)]
    pub sequence: u64,
    /// Number of the last batch; 0 = none.
    #[n(1)]
    pub batch: u64,
    /// Batches that were sealed.
    #[n(2)]
    pub sealed: u64,
    /// Log index of the last seal.
    #[n(3)]
    pub sealed_at: LogIndex,
    /// Records that were signed.
    #[n(4)]
    pub signed: u64,
    /// Records that were refused by a quorum.
    #[n(5)]
    pub refused: u64,
}

/// Indexes that are derived from the batches.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RecordIndex {
    /// Batch of the record with this digest, and the record's index there.
    pub digests: BTreeMap<Digest, (u64, u32)>,
    /// Sealed batches whose digests are stored, by expiry.
    pub(crate) expiring: BTreeSet<(u64, u64)>,
    /// Sealed batches whose digests have been dropped.
    pub(crate) expired: BTreeSet<u64>,
    /// Sealed batches by the log index of their seal.
    pub seals: BTreeMap<LogIndex, u64>,
    /// Batches that are not sealed.
    pub pending: BTreeSet<u64>,
    /// Bytes of the payloads in batches that are not sealed.
    pub pending_bytes: u64,
}

impl RecordIndex {
    pub(crate) fn add(&mut self, batch: &Batch) {
        for (at, entry) in (0..).zip(&batch.records) {
            self.digests.insert(entry.digest, (batch.number, at));
        }

        if let Some(sealed) = &batch.sealed {
            self.seals.insert(sealed.log_index, batch.number);
        }
        if batch.sealed.is_none() {
            self.pending.insert(batch.number);
            self.pending_bytes += batch.bytes;
        } else if batch.records.is_empty() {
            self.expired.insert(batch.number);
        } else {
            self.expiring.insert((batch.expires_ms, batch.number));
        }
    }

    pub(crate) fn seal(&mut self, batch: &Batch) {
        if self.pending.remove(&batch.number) {
            self.pending_bytes = self.pending_bytes.saturating_sub(batch.bytes);
        }
        self.expiring.insert((batch.expires_ms, batch.number));
        if let Some(sealed) = &batch.sealed {
            self.seals.insert(sealed.log_index, batch.number);
        }
    }
}
