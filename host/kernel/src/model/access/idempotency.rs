//! The stored reply to a request with an idempotency key.

use minicbor::{Decode, Encode};

use crate::base::limits::IDEMPOTENCY_KEY_MS;
use crate::{Digest, Rejection, Reply, RoundId};

/// An accepted request with an idempotency key, and its answer.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AnsweredRequest {
    #[n(0)]
    pub key: Digest,
    /// Digest of the request's content. See [`request_digest`](crate::apply::idempotency::request_digest).
    #[n(1)]
    pub request: Digest,
    /// When it was applied, ms since 1970.
    #[n(2)]
    pub now_ms: u64,
    /// The last settled round at that time.
    #[n(3)]
    pub settled: RoundId,
    /// The answer.
    #[n(4)]
    pub reply: Reply,
    /// Whether a restore from a backup undoes the change: it concerns the supers, the validators or a batch. The answer
    /// is then dropped, so that a repeated request makes the change again.
    #[n(5)]
    #[cbor(skip_if = "core::ops::Not::not")]
    pub undone_by_restore: bool,
}

impl AnsweredRequest {
    /// The answer to a later request that has the same key, and this digest of its content.
    pub fn reply_to(&self, request: Digest) -> Result<Reply, Rejection> {
        if self.request == request { Ok(self.reply.clone()) } else { Err(Rejection::KeyUsed { now_ms: self.now_ms }) }
    }

    pub(crate) fn has_expired(&self, now_ms: u64) -> bool {
        self.now_ms.saturating_add(IDEMPOTENCY_KEY_MS) <= now_ms
    }
}
