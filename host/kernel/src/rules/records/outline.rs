//! An [`Order`] without its records. Validators have stored those before they signed them, so the leader sends only this
//! for their audit.
//!
//! Invariant: an outline leads back only to its own order, because its digest covers every field of every record.

use minicbor::{Decode, Encode};

use crate::base::cbor::{self, impl_codec};
use crate::model::records::{Forward, Order, Record, SubmittedRecord};
use crate::{Digest, NodeId};

/// The fields of an [`Order`], with one digest in place of all its records.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OrderOutline {
    #[n(0)]
    now_ms: u64,
    #[n(1)]
    forwards: Vec<Forward>,
    #[n(2)]
    submissions: Vec<Submission>,
    #[n(3)]
    via: Option<NodeId>,
    #[n(4)]
    records: Digest,
}

impl_codec!(OrderOutline);

/// A [`SubmittedRecord`] without its record.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Submission {
    #[n(0)]
    forward: u16,
    #[n(1)]
    expires_ms: u64,
}

impl OrderOutline {
    pub fn of(order: Order) -> Self {
        let Order { now_ms, forwards, records, via } = order;
        let (submissions, records): (Vec<Submission>, Vec<Record>) = records
            .into_iter()
            .map(|SubmittedRecord { record, forward, expires_ms }| (Submission { forward, expires_ms }, record))
            .unzip();
        Self { now_ms, forwards, submissions, via, records: digest_of(&records) }
    }

    /// The order; `None` unless it has exactly these records. Its batch has them if it repeats none and none is refused.
    pub fn fill(self, records: Vec<Record>) -> Option<Order> {
        if records.len() != self.submissions.len() || digest_of(&records) != self.records {
            return None;
        }

        let pairs = records.into_iter().zip(self.submissions);
        let records =
            pairs.map(|(record, Submission { forward, expires_ms })| SubmittedRecord { record, forward, expires_ms });
        Some(Order { now_ms: self.now_ms, forwards: self.forwards, records: records.collect(), via: self.via })
    }
}

/// A record's own digest does not cover its signature, so a copy from another validator may have a different one.
fn digest_of(records: &[Record]) -> Digest {
    let signed = Vec::from_iter(records.iter().map(|record| (record.digest(), record.signature)));
    Digest::of(&cbor::to_bytes(signed))
}
