//! The conditions by which applications search for records.

use minicbor::{Decode, Encode};

use crate::model::records::{SealedRecord, Verdict};
use crate::{Digest, NodeId};

/// A record must meet all conditions that are set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RecordFilter {
    #[n(0)]
    pub author: Option<NodeId>,
    /// See [`SealedRecord::body_digest`].
    #[n(1)]
    pub body: Option<Digest>,
    /// The record was ordered at this time or later, ms since 1970.
    #[n(2)]
    pub from_ms: Option<u64>,
    /// The record was ordered before this time, ms since 1970.
    #[n(3)]
    pub to_ms: Option<u64>,
}

impl RecordFilter {
    pub fn matches(&self, record: &SealedRecord, verdict: &Verdict, ordered_ms: u64) -> bool {
        self.matches_entry(record.author(), ordered_ms)
            && self.body.is_none_or(|body| record.body_digest(verdict) == Some(body))
    }

    /// Tests all conditions but the body, which supers do not have.
    pub fn matches_entry(&self, author: NodeId, ordered_ms: u64) -> bool {
        self.author.is_none_or(|wanted| wanted == author)
            && self.from_ms.is_none_or(|from_ms| ordered_ms >= from_ms)
            && self.to_ms.is_none_or(|to_ms| ordered_ms < to_ms)
    }
}
