//! An [`Order`] without its records. Validators have stored those before they signed them, so the leader sends only this
//! for their audit.
//!
//! Invariant: an outline leads back only to its own order, because a record's digest covers its author and its payload.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::order::{Order, SubmittedRecord};
use super::record::{Forward, Record};
use crate::base::cbor::impl_codec;
use crate::{Digest, NodeId, Signature};

/// The fields of an [`Order`], with a digest in place of each record's author and payload.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OrderOutline {
    #[n(0)]
    now_ms: u64,
    #[n(1)]
    forwards: Vec<Forward>,
    #[n(2)]
    records: Vec<RecordOutline>,
    #[n(3)]
    via: Option<NodeId>,
}

impl_codec!(OrderOutline);

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct RecordOutline {
    #[n(0)]
    digest: Digest,
    #[n(1)]
    forward: u16,
    #[n(2)]
    expires_ms: u64,
    /// The digest does not cover it, so a stored copy of the record may have another one.
    #[n(3)]
    signature: Option<Signature>,
}

impl OrderOutline {
    pub fn of(order: Order) -> Self {
        let Order { now_ms, forwards, records, via } = order;
        let records = records.into_iter().map(|SubmittedRecord { record, forward, expires_ms }| RecordOutline {
            digest: record.digest(),
            forward,
            expires_ms,
            signature: record.signature,
        });
        Self { now_ms, forwards, records: records.collect(), via }
    }

    /// The order; `None` unless all its records are among the `known` ones.
    pub fn fill(self, known: &[Record]) -> Option<Order> {
        let known: BTreeMap<Digest, &Record> = known.iter().map(|record| (record.digest(), record)).collect();

        let mut records = Vec::with_capacity(self.records.len());
        for RecordOutline { digest, forward, expires_ms, signature } in self.records {
            let mut record = Record::clone(known.get(&digest)?);
            if record.signature != signature {
                record = Record::new(record.author, record.payload.clone(), signature);
            }
            records.push(SubmittedRecord { record, forward, expires_ms });
        }
        Some(Order { now_ms: self.now_ms, forwards: self.forwards, records, via: self.via })
    }
}
