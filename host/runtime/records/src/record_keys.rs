//! Idempotency keys of records. Each author has keys of its own, which are valid at this node for an hour.
//!
//! The cluster orders each record once, by its digest. A repeated request must therefore submit the same record:
//!
//! - An author may sign its repeat again, with another nonce and expiry. The node then submits the first header and
//!   signature instead, which it has stored with the key.
//! - A record of this node has the key as its nonce, and the end of the current hour as its expiry. A repeat in the next
//!   hour first looks for the record with the earlier expiry. So this works even if the stored key is lost.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use api::action::{ActionKind, Hint};
use api::directory::Directory;
use api::header::{self, NONCE_CHARS};
use api::hint;
use api::problem::{Code, Problem};
use kernel::base::format::pluralize;
use kernel::model::records::{OrderResult, Record};
use kernel::{Digest, NodeId, Points, Rejection};
use parking_lot::Mutex;
use rest::capacity::blocking;
use rest::idempotency::IdempotencyKey;
use rest::repeats::{Exclusive, InFlight};
use wire::records::RecordWithProof;

use crate::RecordsPart;
use crate::reader::find_stored;
use crate::routes::known_cluster;
use crate::used_keys::{KeyUse, SignedHeader, UsedKeys, VALID_MS};

/// The step of the expiry of this node's records.
pub const STEP_MS: u64 = VALID_MS;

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

impl OrderedRecord {
    fn sealed(record: Record, found: &RecordWithProof) -> Self {
        Self { record, sequence: found.proof.sequence(), batch: found.proof.certificate.attestation.batch, fee: None }
    }
}

/// The keys of a node. The default stores them only in memory.
#[derive(Debug, Default)]
pub struct RecordKeys {
    folder: Option<PathBuf>,
    /// `None` until a request has a key.
    used: Arc<Mutex<Option<UsedKeys>>>,
    in_flight: InFlight,
}

impl RecordKeys {
    pub fn in_folder(folder: Option<PathBuf>) -> Self {
        Self { folder, ..Self::default() }
    }

    /// Waits for other requests with this author's key.
    ///
    /// # Errors
    /// `key_used` if the key was used for another body.
    async fn hold(
        &self,
        author: NodeId,
        key: &IdempotencyKey,
        body: &[u8],
        now_ms: u64,
    ) -> Result<HeldKey<'_>, Problem> {
        let id = Digest::of_parts(&[&author.0, key.0.as_bytes()]);
        let body = Digest::of(body);
        let exclusive = self.in_flight.enter(id).await;

        match self.with_used(move |used| used.get(id, now_ms).cloned()).await? {
            Some(first) if first.body != body => {
                let problem = Problem::from(Rejection::KeyUsed { now_ms: first.used_ms });
                // The outcome of the first request may be unknown.
                Err(Problem {
                    detail: "a record with another body was submitted with this Idempotency-Key".into(),
                    ..problem
                })
            }
            first => Ok(HeldKey { keys: self, id, body, now_ms, first, _exclusive: exclusive }),
        }
    }

    async fn with_used<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut UsedKeys) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let used = Arc::clone(&self.used);
        let folder = self.folder.clone();
        blocking(move || work(used.lock().get_or_insert_with(|| UsedKeys::open(folder)))).await
    }
}

/// A key that one request has to itself.
struct HeldKey<'a> {
    keys: &'a RecordKeys,
    id: Digest,
    body: Digest,
    now_ms: u64,
    /// An earlier request with this key and body.
    first: Option<KeyUse>,
    _exclusive: Exclusive,
}

impl HeldKey<'_> {
    /// Uses the key for a submission. The key is stored first, because the node may stop before it learns the outcome.
    async fn use_for(
        self,
        signed: Option<SignedHeader>,
        submission: impl Future<Output = Result<OrderedRecord, Problem>>,
    ) -> Result<OrderedRecord, Problem> {
        self.set(Some(KeyUse { body: self.body, used_ms: self.now_ms, signed })).await?;

        let result = submission.await;
        // A refused request does not use up its key.
        if result.as_ref().is_err_and(is_refusal) {
            self.set(self.first.clone()).await?;
        }
        result
    }

    async fn set(&self, used: Option<KeyUse>) -> Result<(), Problem> {
        let Self { id, now_ms, .. } = *self;
        self.keys.with_used(move |keys| keys.set(id, used, now_ms)).await
    }
}

/// Whether the record is certainly not ordered. After other errors, the outcome is unknown.
fn is_refusal(problem: &Problem) -> bool {
    problem.status().is_client_error()
}

/// Submits a signed record, unless an earlier request with its author's key has submitted one with this body. The answer
/// is then about that record. `node` is this node.
///
/// # Errors
/// `key_used` if the key was used for another body. Otherwise the reason why the record was not ordered.
pub(crate) async fn submit_signed_once(
    part: &RecordsPart,
    node: NodeId,
    key: &IdempotencyKey,
    record: Record,
) -> Result<OrderedRecord, Problem> {
    let held = part.keys.hold(record.author, key, record.body(), part.ingress.now_ms()).await?;

    let first = held.first.as_ref().and_then(|first| first.signed.as_ref());
    if let Some(first) = first.map(|first| first.record(record.author, record.body())) {
        // A restore begins an incarnation in which the first record is not valid.
        let ordered = if header::read(&first, &known_cluster(part)?).is_ok() {
            order_or_find(part, node, first).await?.ok()
        } else {
            find_sealed(part, node, first.digest()).await?.map(|found| OrderedRecord::sealed(first, &found))
        };
        // Otherwise the first record can never be ordered, and this one takes its place.
        if let Some(ordered) = ordered {
            return Ok(ordered);
        }
    }

    held.use_for(SignedHeader::of(&record), async { Ok(order_or_find(part, node, record.clone()).await??) }).await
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
    let held = keys.hold(author, key, body, now_ms).await?;
    held.use_for(None, submit_own(part, author, key, body, now_ms)).await
}

async fn submit_own(
    part: &RecordsPart,
    author: NodeId,
    key: &IdempotencyKey,
    body: &[u8],
    now_ms: u64,
) -> Result<OrderedRecord, Problem> {
    let cluster = known_cluster(part)?;
    let current_ms = end_of_step(now_ms);
    // The first expiry has passed, so this finds a record but creates none. The last one is for a request at the very end
    // of a step, whose record would expire before it is ordered.
    for expires_ms in [current_ms.saturating_sub(STEP_MS), current_ms, current_ms.saturating_add(STEP_MS)] {
        let nonce = key.nonce(NONCE_CHARS);
        let record = header::create_record(author, &cluster, Some(nonce), expires_ms, body)
            .map_err(|error| Problem::new(Code::Internal, format!("no randomness: {error}")))?;
        if let Ok(ordered) = order_or_find(part, author, record).await? {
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
    if let Some(problem) = part.exclusion.borrow().clone() {
        return Err(problem);
    }

    let result = part.ingress.submit(record.clone()).await.map_err(|rejection| match Problem::from(rejection) {
        // An earlier attempt of this request may have reached the supers.
        problem if problem.code == Code::WrongCluster => problem.hint(other_cluster_hint(&record)),
        problem => problem,
    })?;

    match result {
        OrderResult::At { sequence, batch, fee } => Ok(Ok(OrderedRecord { record, sequence, batch, fee })),
        OrderResult::Refused(rejection) if matches!(*rejection, Rejection::Expired { .. }) => {
            // The supers forget the digest of an expired record once it is sealed.
            let found = find_sealed(part, node, record.digest()).await?;
            Ok(found.map(|found| OrderedRecord::sealed(record, &found)).ok_or(*rejection))
        }
        OrderResult::Refused(rejection) => Err(refusal(*rejection, record.author)),
    }
}

/// A record for the restored cluster has another digest, so a blind repeat could be sealed a second time.
pub(crate) fn other_cluster_hint(record: &Record) -> Hint {
    hint![
        "if you submitted it before a restore, it may be sealed: see ",
        ActionKind::GetRecord.of([record.digest()]),
        ". Only if it is unknown there, submit it for the cluster that ",
        ActionKind::GetStatus,
        " names",
    ]
}

/// Why the supers have not ordered a record.
fn refusal(rejection: Rejection, author: NodeId) -> Problem {
    let Rejection::Insufficient { needed, balance } = rejection else { return rejection.into() };

    let fee = pluralize(&needed, "point", "points");
    let detail = format!("the fee for this record is {fee}, and the author's wallet has {balance}");
    let lack = pluralize(&needed.0.saturating_sub(balance.0), "point", "points");
    Problem { detail, ..rejection.into() }.hint(hint![
        "nothing was charged. A member fills this wallet with ",
        ActionKind::Claim.of(["POINTS".to_owned(), author.to_string()]),
        ", or with ",
        ActionKind::Transfer,
        format!(". It lacks {lack}; a new wallet also pays guardrails.wallet_fee, by default 1 point"),
        ". Then send the same record again, because a copy that got no answer may still be accepted",
    ])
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

#[cfg(test)]
mod tests {
    use api::directory::{ValidatorEntry, ValidatorSet};
    use net::keys::NodeKey;

    use super::*;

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
