//! The receipts by which a repeat of a signed request gets the first answer.

use minicbor::{Decode, Encode};

use crate::base::cbor;
use crate::base::limits::{IDEMPOTENCY_KEY_MS, RECEIPTS, SEQUENCE_MAX, SEQUENCE_STEP, SIGNED_EXPIRY_MS, TRANSFER_KEYS};
use crate::model::time::ClusterTime;
use crate::{Digest, Feature, FeatureLevel, Rejection};

/// The fields that identify a signed request and limit its validity.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SignedRequest {
    pub sequence: u64,
    pub expires_ms: u64,
    /// Digest of the idempotency key.
    pub key: Option<Digest>,
    /// Digest of what the request asks for. It stays the same if the request is signed again.
    pub content: Digest,
}

impl SignedRequest {
    /// The first answer to this request; `None` if no receipt has its sequence and content, or its idempotency key.
    pub(crate) fn first_answer<'a, A>(
        &self,
        receipts: Option<&'a Receipts<A>>,
        clock: &ClusterTime,
        now_ms: u64,
    ) -> Option<Result<&'a A, Rejection>> {
        let now_ms = clock.confirmed_at_ms(now_ms);
        let latest = &receipts?.latest;
        let is_same = |receipt: &&Receipt<A>| (receipt.sequence, receipt.content) == (self.sequence, self.content);
        let has_key =
            |receipt: &&Receipt<A>| self.key.is_some() && receipt.key == self.key && is_recent(receipt.time_ms, now_ms);

        let receipt = latest.iter().find(is_same).or_else(|| latest.iter().find(has_key))?;
        Some(if receipt.content == self.content {
            Ok(&receipt.answer)
        } else {
            Err(Rejection::KeyUsed { now_ms: receipt.time_ms })
        })
    }

    /// Whether this request has an idempotency key, and another request with the same content has used its sequence.
    pub(crate) fn has_lost_sequence<A>(&self, receipts: &Receipts<A>) -> bool {
        let alike = || receipts.latest.iter().filter(|receipt| receipt.content == self.content);
        let is_taken = alike().any(|receipt| receipt.sequence == self.sequence);
        self.key.is_some() && is_taken && !alike().any(|receipt| receipt.key == self.key)
    }

    /// Checks the expiry of a new request, and that its sequence is not too high. `last_sequence` is 0 for the first
    /// request of a key.
    pub(crate) fn check_validity<A>(
        &self,
        last_sequence: u64,
        receipts: Option<&Receipts<A>>,
        level: FeatureLevel,
        now_ms: u64,
    ) -> Result<(), Rejection> {
        if self.expires_ms <= now_ms {
            return Err(Rejection::Expired { now_ms });
        }
        let latest_ms = now_ms.saturating_add(SIGNED_EXPIRY_MS);
        if self.expires_ms > latest_ms {
            return Err(Rejection::ExpiresTooLate { latest_ms });
        }

        let max = SEQUENCE_MAX.max(last_sequence.saturating_add(SEQUENCE_STEP));
        if level.has(Feature::SequenceLimit) && self.sequence > max {
            return Err(Rejection::OutOfBounds { what: "sequence".into(), min: last_sequence.saturating_add(1), max });
        }

        match receipts.and_then(|receipts| receipts.fence_ms).filter(|fence_ms| self.expires_ms <= *fence_ms) {
            Some(fence_ms) => Err(Rejection::ExpiresTooEarly { earliest_ms: fence_ms.saturating_add(1) }),
            None => Ok(()),
        }
    }

    /// Returns `receipts` with the answer to this request, and without those that are too old or too many.
    pub(crate) fn add_receipt<A>(
        &self,
        receipts: Option<Receipts<A>>,
        answer: A,
        level: FeatureLevel,
        clock: &ClusterTime,
        now_ms: u64,
    ) -> Option<Receipts<A>> {
        if !level.has(Feature::Receipts) {
            return None;
        }

        let mut receipts = receipts.unwrap_or(Receipts::new(None));
        let latest = &mut receipts.latest;
        latest.retain(|receipt| is_recent(receipt.time_ms, clock.confirmed_at_ms(now_ms)));
        latest.drain(..(latest.len() + 1).saturating_sub(RECEIPTS));
        latest.push(Receipt { sequence: self.sequence, key: self.key, content: self.content, time_ms: now_ms, answer });
        Some(receipts)
    }
}

/// The answers to the latest requests of one kind and key. From feature level 5 on.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Receipts<A> {
    /// Oldest first, at most [`RECEIPTS`].
    #[n(0)]
    latest: Vec<Receipt<A>>,
    /// If the sequence was restarted: the latest expiry that a request from before the restart can have, ms since 1970.
    /// Their sequences are free again, so only the expiry distinguishes them from new requests.
    #[n(1)]
    fence_ms: Option<u64>,
    /// Oldest first, at most [`TRANSFER_KEYS`]; `None` if there are none, as always below feature level 10.
    #[n(2)]
    used_keys: Option<Vec<UsedKey>>,
}

impl<A> Receipts<A> {
    pub(crate) const fn new(fence_ms: Option<u64>) -> Self {
        Self { latest: Vec::new(), fence_ms, used_keys: None }
    }

    /// Stores the idempotency key of the receipt that the next request displaces.
    pub(crate) fn keep_displaced_key(&mut self, level: FeatureLevel, clock: &ClusterTime, now_ms: u64) {
        if !level.has(Feature::LongTermLimits) {
            return;
        }

        let mut keys = self.used_keys.take().unwrap_or_default();
        if self.latest.len() >= RECEIPTS
            && let Some(Receipt { key: Some(key), time_ms, .. }) = self.latest.first()
        {
            keys.push(UsedKey { fingerprint: fingerprint(*key), time_ms: *time_ms });
        }

        let confirmed_ms = clock.confirmed_at_ms(now_ms);
        keys.retain(|used| is_recent(used.time_ms, confirmed_ms));
        keys.drain(..keys.len().saturating_sub(TRANSFER_KEYS));
        if !keys.is_empty() {
            self.used_keys = Some(keys);
        }
    }

    /// The refusal of a request whose idempotency key is still valid, but has no receipt any more.
    pub(crate) fn refuse_used_key(
        &self,
        request: &SignedRequest,
        clock: &ClusterTime,
        now_ms: u64,
    ) -> Option<Rejection> {
        let wanted = fingerprint(request.key?);
        let confirmed_ms = clock.confirmed_at_ms(now_ms);

        let mut keys = self.used_keys.iter().flatten();
        let used = keys.find(|used| used.fingerprint == wanted && is_recent(used.time_ms, confirmed_ms))?;
        Some(Rejection::AnswerDropped { now_ms: used.time_ms })
    }
}

/// An idempotency key whose receipt was displaced by later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct UsedKey {
    #[n(0)]
    fingerprint: u64,
    /// When its request was applied, ms since 1970.
    #[n(1)]
    time_ms: u64,
}

const fn fingerprint(key: Digest) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = key.0;
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Receipt<A> {
    #[n(0)]
    sequence: u64,
    #[n(1)]
    key: Option<Digest>,
    #[n(2)]
    content: Digest,
    /// When the request was applied, ms since 1970.
    #[n(3)]
    time_ms: u64,
    #[n(4)]
    answer: A,
}

const fn is_recent(time_ms: u64, now_ms: u64) -> bool {
    now_ms.saturating_sub(time_ms) < IDEMPOTENCY_KEY_MS
}

/// The digest for [`SignedRequest::content`].
pub(crate) fn content_digest<T: Encode<()>>(content: &T) -> Digest {
    Digest::of(&cbor::to_bytes(content))
}
