//! Idempotency keys of records whose author is this node.
//!
//! The cluster orders each record once, by its digest. A repeated request must therefore create the same record: its
//! nonce is the key, and its expiry is the end of the current hour. A repetition in the next hour first looks for the
//! record with the earlier expiry. This needs no stored keys, so it also works after a restart of this node.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use api::directory::Directory;
use api::header;
use api::header::NONCE_CHARS;
use api::problem::{Code, Problem};
use kernel::base::format::pluralize;
use kernel::records::order::OrderResult;
use kernel::records::record::Record;
use kernel::{Digest, NodeId, Points, Rejection};
use parking_lot::Mutex;
use rest::idempotency::IdempotencyKey;
use wire::records::RecordWithProof;

use crate::RecordsPart;
use crate::reader::find_stored;
use crate::routes::known_cluster;

/// Time for which a key is valid at least, and the step of the records' expiry.
pub const STEP_MS: u64 = 60 * 60 * 1_000;
/// Maximum number of keys whose bodies are remembered. If there are more, the oldest one is forgotten.
const REMEMBERED_KEYS: usize = 10_000;

/// A record that was ordered, now or by an earlier request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderedRecord {
    pub record: Record,
    /// Its sequence number.
    pub sequence: u64,
    /// Number of its batch.
    pub batch: u64,
    /// What its author has paid; `None` if the supers do not say.
    pub fee: Option<Points>,
}

/// Submits a body with an idempotency key as a record of `author`, this node, unless an earlier request has done so.
/// `now_ms` is the cluster's time.
///
/// # Errors
/// `key_used` if the key was used for another body. Otherwise the reason why the record was not ordered.
pub async fn submit_once(
    (part, keys): (&RecordsPart, &RecordKeys),
    author: NodeId,
    key: &IdempotencyKey,
    body: &[u8],
    now_ms: u64,
) -> Result<OrderedRecord, Problem> {
    let cluster = known_cluster(part)?;
    let key_digest = key.digest();
    let body_digest = Digest::of(body);
    keys.check(key_digest, body_digest, now_ms)?;

    let current_ms = end_of_step(now_ms);
    // The first expiry has passed, so this finds a record but creates none. The last one is for a request at the very end
    // of a step, whose record would expire before it is ordered.
    for expires_ms in [current_ms.saturating_sub(STEP_MS), current_ms, current_ms.saturating_add(STEP_MS)] {
        let nonce = key.nonce(NONCE_CHARS);
        let record = header::create_record(author, &cluster, Some(nonce), expires_ms, body)
            .map_err(|error| Problem::new(Code::Internal, format!("no randomness: {error}")))?;
        if let Ok(ordered) = order_or_find(part, author, record).await? {
            keys.remember(key_digest, body_digest, now_ms);
            return Ok(ordered);
        }
    }

    Err(Problem::new(
        Code::Expired,
        "this node's clock is behind the cluster's: the record expires before it is ordered",
    )
    .hint("correct this node's clock, then repeat the request"))
}

/// Orders a record, or finds the place that it got earlier. The inner error is the rejection of a record that has
/// expired, and that no validator stores. `node` is this node.
pub(crate) async fn order_or_find(
    part: &RecordsPart,
    node: NodeId,
    record: Record,
) -> Result<Result<OrderedRecord, Rejection>, Problem> {
    match part.ingress.submit(record.clone()).await.map_err(Problem::from)? {
        OrderResult::At { sequence, batch, fee } => Ok(Ok(OrderedRecord { record, sequence, batch, fee })),
        OrderResult::Refused(rejection) if matches!(*rejection, Rejection::Expired { .. }) => {
            // The supers forget the digest of an expired record once it is sealed.
            Ok(find_sealed(part, node, record.digest()).await?.ok_or(*rejection).map(|found| OrderedRecord {
                record,
                sequence: found.proof.sequence(),
                batch: found.proof.certificate.attestation.batch,
                fee: None,
            }))
        }
        OrderResult::Refused(rejection) => Err(refusal(*rejection, record.author)),
    }
}

/// Why the supers have not ordered a record.
fn refusal(rejection: Rejection, author: NodeId) -> Problem {
    let Rejection::Insufficient { needed, balance } = rejection else { return rejection.into() };

    let fee = pluralize(&needed, "point", "points");
    let detail = format!("the fee for this record is {fee}, and the author's wallet has {balance}");
    Problem { detail, ..rejection.into() }.hint(format!(
        "nothing was charged. A member fills this wallet with `pingward claim --amount POINTS --to {author}`, or with \
         `pingward transfer`"
    ))
}

/// The end of the step that contains a time.
const fn end_of_step(now_ms: u64) -> u64 {
    (now_ms / STEP_MS).saturating_add(1).saturating_mul(STEP_MS)
}

/// Finds a sealed record in the store of this node, or else on a validator. Also a node that stores all records can lack
/// the latest ones, for example after a restart.
async fn find_sealed(part: &RecordsPart, node: NodeId, digest: Digest) -> Result<Option<RecordWithProof>, Problem> {
    if let Some(found) = find_stored(part, digest).await? {
        return Ok(Some(found));
    }
    if part.directory.borrow().as_ref().is_some_and(|directory| has_no_other_validator(directory, node)) {
        return Ok(None);
    }

    let sync = part.sync.borrow().clone();
    let Some(sync) = sync else { return Ok(None) };
    sync.fetch(digest, Duration::ZERO).await.map_err(|why| {
        Problem::new(Code::Busy, format!("no validator can tell whether this record was submitted before: {why}"))
            .hint("repeat the same request, with the same Idempotency-Key if it has one")
    })
}

/// Whether there is no validator that `node` could ask.
fn has_no_other_validator(directory: &Directory, node: NodeId) -> bool {
    directory.validator_addresses().iter().all(|to| to.key == Some(node))
}

/// The bodies of the latest requests with a key, to reject a key that is used for another body. They are only in memory:
/// after a restart, another body becomes another record.
#[derive(Debug, Default)]
pub struct RecordKeys(Mutex<RememberedKeys>);

#[derive(Debug, Default)]
struct RememberedKeys {
    /// Digest of the body, and when it was submitted, by the digest of the key.
    bodies: BTreeMap<Digest, (Digest, u64)>,
    /// The keys, the oldest first.
    oldest: VecDeque<Digest>,
}

impl RecordKeys {
    fn check(&self, key: Digest, body: Digest, now_ms: u64) -> Result<(), Problem> {
        let keys = self.0.lock();
        match keys.bodies.get(&key) {
            Some((other, used_ms)) if *other != body && now_ms < used_ms.saturating_add(STEP_MS) => {
                Err(Rejection::KeyUsed { now_ms: *used_ms }.into())
            }
            Some(_) | None => Ok(()),
        }
    }

    fn remember(&self, key: Digest, body: Digest, now_ms: u64) {
        let mut keys = self.0.lock();
        if keys.bodies.insert(key, (body, now_ms)).is_some() {
            return;
        }

        keys.oldest.push_back(key);
        if keys.oldest.len() > REMEMBERED_KEYS
            && let Some(oldest) = keys.oldest.pop_front()
        {
            keys.bodies.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use api::directory::{ValidatorEntry, ValidatorSet};
    use net::keys::NodeKey;

    use super::*;

    #[test]
    fn a_key_belongs_to_one_body_for_an_hour() {
        let keys = RecordKeys::default();
        let [key, body, other] = [b"key", b"one", b"two"].map(|text| Digest::of(text));
        assert_eq!(keys.check(key, body, 0), Ok(()));
        keys.remember(key, body, 5);
        assert_eq!(keys.check(key, body, 6), Ok(()));
        assert_eq!(keys.check(key, other, 4 + STEP_MS).map_err(|problem| problem.code), Err(Code::KeyUsed));
        assert_eq!(keys.check(key, other, 5 + STEP_MS), Ok(()));
    }

    #[test]
    fn the_number_of_remembered_keys_is_limited() {
        let keys = RecordKeys::default();
        let digest = |number: usize| Digest::of(&number.to_be_bytes());
        (0..=REMEMBERED_KEYS).for_each(|number| keys.remember(digest(number), digest(0), 0));
        assert_eq!(keys.0.lock().bodies.len(), REMEMBERED_KEYS);
        assert_eq!(keys.check(digest(0), digest(1), 0), Ok(()), "the oldest key was forgotten");
        assert!(keys.check(digest(1), digest(1), 0).is_err());
    }

    #[test]
    fn only_the_sole_validator_relies_on_its_own_store() {
        let [first, second] = [1, 2].map(|seed| NodeKey::from_seed(&[seed; 32]).id());
        let directory = |validators: &[NodeId]| {
            let entry = |node: &NodeId| ValidatorEntry {
                node: node.to_string(),
                name: "validator".into(),
                address: "192.0.2.1:7000".into(),
            };
            let validators = ValidatorSet { set: validators.iter().map(entry).collect(), ..ValidatorSet::default() };
            Directory {
                cluster: "lab".into(),
                version: 1,
                time_ms: 0,
                supers: Vec::new(),
                validators,
                ancestors: Vec::new(),
                closed: false,
            }
        };

        assert!(has_no_other_validator(&directory(&[first]), first));
        assert!(!has_no_other_validator(&directory(&[first]), second));
        assert!(!has_no_other_validator(&directory(&[first, second]), first));
    }

    #[test]
    fn a_repetition_in_the_next_hour_looks_for_the_first_expiry() {
        let mark = end_of_step(1_700_000_000_000);
        assert_eq!(end_of_step(mark) - STEP_MS, end_of_step(mark - 1), "two seconds and a mark later");
        assert!(end_of_step(mark) > mark);
    }
}
