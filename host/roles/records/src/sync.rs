//! Replicates sealed records. A follower, or a validator that missed some batches, streams them from a validator in the
//! order of their seals. It checks each certificate and stores the batch. See `protocol.md#records`.
//!
//! After a broken stream, a failed validator or a restart, the node resumes after the last stored batch.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use api::directory::Directory;
use config::PeerAddress;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use kernel::records::certificate::ProofError;
use kernel::records::sealed_batch::SealedBatch;
use kernel::{ClusterId, Digest, NodeId};
use net::call::CallError;
use net::dial::Dialer;
use net::retry::RetryDelay;
use store::{KEEP_SIGNED_ROOTS, Records, SealResult, StoreError};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use wire::pb;
use wire::pb::keeper_client::KeeperClient;
use wire::records::{self, RecordWithProof, SealedPart};

use crate::feed::SealedFeed;

/// The first wait when no validator sends anything; it doubles up to `MAX_RETRY_DELAY`.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(250);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);
/// Wait before a retry when all validators are at their stream limit.
const AT_LIMIT_DELAY: Duration = Duration::from_secs(60);
/// A stream without any message for this time is treated as broken.
const STREAM_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of sealed batches in one transaction.
const MAX_BATCHES_PER_WRITE: usize = 16;
/// Timeout for a single record, in addition to the requested wait.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Why the validators send no records, and what to do.
pub(crate) const REFUSAL: &str =
    "the network is closed, and this node is neither a member nor a validator; ask an operator to admit or add it";

/// Streams sealed batches, or fetches single records.
#[derive(Clone)]
pub struct RecordSync {
    /// Connects to validators.
    pub dialer: Dialer,
    /// The addresses of the validators, and the keys that may sign.
    pub directory: watch::Receiver<Option<Arc<Directory>>>,
    /// Notified if the directory is outdated.
    pub stale: Arc<Notify>,
    /// Stores the sealed batches.
    pub store: Arc<Records>,
    /// Announces the batches when they are stored.
    pub feed: SealedFeed,
    /// The cluster, as `id#genesis`.
    pub cluster: String,
    /// Whether to stream all sealed batches; if not, single records are fetched on request.
    pub streams_all: bool,
    /// Until when this node is known to have all sealed batches, in the cluster's time, ms since 1970; 0 = unknown.
    pub complete_until_ms: Arc<AtomicU64>,
    /// Whether a validator has refused this node's key, and none has accepted it since.
    pub is_refused: watch::Sender<bool>,
}

/// Why a single record could not be fetched.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("this node knows no validator")]
    NoValidator,
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("the validator sent another record")]
    OtherRecord,
    #[error("the record belongs to {0}")]
    OtherCluster(ClusterId),
    #[error(transparent)]
    UnknownSet(#[from] UnknownSet),
    #[error(transparent)]
    Proof(#[from] ProofError),
}

/// The directory lacks a version of the validator set, even after a refresh.
#[derive(Debug, thiserror::Error)]
#[error("this node does not know version {version} of the validator set")]
pub struct UnknownSet {
    pub version: u64,
}

/// Why a stream of sealed batches failed.
#[derive(Debug, thiserror::Error)]
enum StreamError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("the stream ended")]
    Ended,
    #[error("no message for too long")]
    Idle,
    #[error("the batch belongs to {0}")]
    OtherCluster(ClusterId),
    #[error(transparent)]
    UnknownSet(#[from] UnknownSet),
    #[error("batch {batch}: {source}")]
    Proof { batch: u64, source: ProofError },
    #[error("batch {batch}: it contradicts itself or the batches stored here")]
    Conflict { batch: u64 },
    #[error("checking the batches failed")]
    Panicked,
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// How a stream ended.
enum StreamEnd {
    /// The node received new batches, or already has all of them.
    NewBatches,
    /// The stream failed or had no new batch, with the reason.
    NoBatches(StreamError),
    /// The validator is at its stream limit.
    AtLimit,
}

impl RecordSync {
    /// Whether this node streams all sealed batches.
    pub const fn follows(&self) -> bool {
        self.streams_all
    }

    /// Time since this node was last known to have all sealed batches, ms; `None` if it is unknown, or if this node does
    /// not stream all batches.
    pub fn behind_ms(&self) -> Option<u64> {
        let until_ms = Some(self.complete_until_ms.load(Ordering::Relaxed)).filter(|ms| self.streams_all && *ms > 0);
        until_ms.map(|until_ms| self.dialer.known.time().now_ms().saturating_sub(until_ms))
    }

    /// Streams until `stop`. With a `trigger`, streaming starts at each notification and pauses once the store is
    /// complete.
    pub fn run(self, trigger: Option<Arc<Notify>>, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            tokio::select! {
                () = stop.cancelled() => {}
                () = self.follow(trigger) => {}
            }
        })
    }

    async fn follow(self, trigger: Option<Arc<Notify>>) {
        let (mut next, mut retry) = (random_start(), RetryDelay::new(FIRST_RETRY_DELAY, MAX_RETRY_DELAY));
        // The number of consecutive streams without new batches, and how many of them were at a stream limit.
        let (mut failures, mut at_limit) = (0, 0);
        if let Some(trigger) = &trigger {
            trigger.notified().await;
        }
        loop {
            let validators = self.validators().await;
            let at = next % validators.len().max(1);
            let Some(to) = validators.get(at) else { continue };
            let ended = self.stream(to, trigger.is_some()).await;
            // Try all other validators before this one is tried again.
            next = next.wrapping_add(1);
            match ended {
                StreamEnd::NewBatches => {
                    retry.reset();
                    (failures, at_limit) = (0, 0);
                    if let Some(trigger) = &trigger {
                        trigger.notified().await;
                    }
                    continue;
                }
                StreamEnd::NoBatches(why) => {
                    let is_denied = matches!(&why, StreamError::Call(error) if error.is_denied());
                    if is_denied && !self.is_refused.send_replace(true) {
                        tracing::warn!(validator = %to, why = REFUSAL, "validator refuses to send records");
                    }
                    tracing::debug!(validator = %to, why = why.to_string(), "stream of sealed records ended");
                    failures += 1;
                }
                StreamEnd::AtLimit => (failures, at_limit) = (failures + 1, at_limit + 1),
            }
            if failures < validators.len() {
                continue;
            }
            if at_limit == failures {
                tracing::info!("all validators are at their stream limit; fetching single records on request");
                sleep(AT_LIMIT_DELAY).await;
            } else {
                sleep(retry.after_failure()).await;
            }
            (failures, at_limit) = (0, 0);
        }
    }

    /// Waits until the directory lists other validators, and returns their addresses.
    async fn validators(&self) -> Vec<PeerAddress> {
        let (own_key, mut directory) = (self.dialer.key.id(), self.directory.clone());
        loop {
            let current = directory.borrow_and_update().clone();
            let all: Vec<PeerAddress> = current.map(|directory| directory.validator_addresses()).unwrap_or_default();
            let others: Vec<_> = all.into_iter().filter(|to| to.key != Some(own_key)).collect();
            if !others.is_empty() {
                return others;
            }
            if directory.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    async fn stream(&self, to: &PeerAddress, until_complete: bool) -> StreamEnd {
        let channel = match self.dialer.connect(to).await {
            Ok((channel, _)) => channel,
            Err(error) => return StreamEnd::NoBatches(error.into()),
        };
        let after = match self.store.complete_to() {
            Ok(at) => at,
            Err(error) => return StreamEnd::NoBatches(error.into()),
        };
        let mut client = KeeperClient::new(channel).max_decoding_message_size(records::MESSAGE_BYTES);
        let request = pb::FollowRequest { cluster: self.cluster.clone(), after: after.0 };
        let mut parts = match client.follow(request).await {
            Ok(answer) => answer.into_inner(),
            Err(status) => return StreamEnd::NoBatches(CallError::Status(status).into()),
        };
        self.is_refused.send_replace(false);
        let (mut has_new, mut is_first_write) = (false, true);
        loop {
            let part = match timeout(STREAM_TIMEOUT, parts.message()).await {
                Ok(Ok(Some(part))) => records::read_sealed_part(part),
                Ok(Ok(None) | Err(_)) | Err(_) if has_new => return StreamEnd::NewBatches,
                Ok(Ok(None)) => return StreamEnd::NoBatches(StreamError::Ended),
                Ok(Err(status)) => return StreamEnd::NoBatches(CallError::Status(status).into()),
                Err(_) => return StreamEnd::NoBatches(StreamError::Idle),
            };
            let mut batches = match part {
                Ok(SealedPart::Batch(batch)) => vec![*batch],
                Ok(SealedPart::TooManyStreams) => return StreamEnd::AtLimit,
                Ok(SealedPart::SentUpTo(_)) if until_complete => return StreamEnd::NewBatches,
                Ok(SealedPart::SentUpTo(_)) => {
                    self.complete_until_ms.store(self.dialer.known.time().now_ms(), Ordering::Relaxed);
                    continue;
                }
                Err(error) => return StreamEnd::NoBatches(CallError::Malformed(error).into()),
            };
            // Batches that arrived during the last write go into one transaction.
            let mut is_complete = false;
            while batches.len() < MAX_BATCHES_PER_WRITE {
                let Some(Ok(Some(next))) = parts.message().now_or_never() else { break };
                match records::read_sealed_part(next) {
                    Ok(SealedPart::Batch(batch)) => batches.push(*batch),
                    Ok(SealedPart::TooManyStreams | SealedPart::SentUpTo(_)) => {
                        is_complete = true;
                        break;
                    }
                    Err(error) => return StreamEnd::NoBatches(CallError::Malformed(error).into()),
                }
            }
            let ordered_ms = batches.last().map_or(0, |batch| batch.ordered_ms);
            match self.store_batches(batches, std::mem::take(&mut is_first_write)).await {
                Ok(()) if is_complete && until_complete => return StreamEnd::NewBatches,
                Ok(()) => {
                    self.complete_until_ms.fetch_max(ordered_ms, Ordering::Relaxed);
                    has_new = true;
                }
                Err(why) => {
                    tracing::warn!(validator = %to, why = why.to_string(), "sealed batch rejected");
                    return StreamEnd::NoBatches(why);
                }
            }
        }
    }

    /// Checks sealed batches and stores them in one durable transaction.
    async fn store_batches(&self, batches: Vec<SealedBatch>, is_first_write: bool) -> Result<(), StreamError> {
        let mut sets = BTreeMap::new();
        for batch in &batches {
            let signed = &batch.certificate.attestation;
            if signed.cluster.to_string() != self.cluster {
                return Err(StreamError::OtherCluster(signed.cluster.clone()));
            }
            if let Entry::Vacant(set) = sets.entry(signed.set_version) {
                set.insert(self.set_of(signed.set_version).await?);
            }
        }
        let (store, feed) = (Arc::clone(&self.store), self.feed.clone());
        let stored = tokio::task::spawn_blocking(move || {
            for batch in &batches {
                let version = batch.certificate.attestation.set_version;
                let (keys, quorum) = sets.get(&version).ok_or(UnknownSet { version })?;
                batch.check(keys, *quorum).map_err(|source| StreamError::Proof { batch: batch.number(), source })?;
            }
            // The validator no longer has the batches between our last one and the first one on the stream, so don't
            // wait for them.
            if let Some(oldest) = batches.first().filter(|_| is_first_write) {
                store.skip_to(oldest.previous)?;
            }
            let results = store.seal(&batches, KEEP_SIGNED_ROOTS)?;
            let conflict = batches.iter().zip(&results).find(|(_, result)| **result == SealResult::Conflict);
            let conflict = conflict.map(|(batch, _)| StreamError::Conflict { batch: batch.number() });
            let new = batches.into_iter().zip(results).filter(|(_, result)| *result == SealResult::New);
            feed.publish(new.map(|(batch, _)| batch), store.complete_to()?);
            conflict.map_or(Ok(()), Err)
        });
        stored.await.map_err(|_| StreamError::Panicked)?
    }

    /// The keys of a validator set, and its smallest possible quorum. If the directory lacks this version of the set, a
    /// newer directory is fetched.
    async fn set_of(&self, version: u64) -> Result<(BTreeSet<NodeId>, usize), UnknownSet> {
        let mut directory = self.directory.clone();
        let known = async {
            loop {
                let current = directory.borrow_and_update().clone();
                if let Some(set) = current.and_then(|directory| directory.set_of(version)) {
                    return set;
                }
                self.stale.notify_one();
                if directory.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        };
        timeout(FETCH_TIMEOUT, known).await.map_err(|_| UnknownSet { version })
    }

    /// Fetches one record from a validator and checks it. If the record is not sealed yet, waits up to `wait`.
    ///
    /// # Errors
    /// The [`FetchError`] of the last validator, if none has answered.
    pub fn fetch(&self, digest: Digest, wait: Duration) -> BoxFuture<'_, Result<Option<RecordWithProof>, FetchError>> {
        Box::pin(async move {
            let validators = timeout(FETCH_TIMEOUT, self.validators()).await.map_err(|_| FetchError::NoValidator)?;
            let mut last = FetchError::NoValidator;
            let mut was_answered = false;
            let start = random_start();
            for offset in 0..validators.len() {
                let Some(to) = validators.get((start + offset) % validators.len()) else { continue };
                let answer = async {
                    let (channel, _) = self.dialer.connect(to).await?;
                    let mut client = KeeperClient::new(channel).max_decoding_message_size(records::MESSAGE_BYTES);
                    let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
                    // One validator has already waited for the seal, so the others need not wait again.
                    let request =
                        records::write_fetch_request(&self.cluster, digest, if was_answered { 0 } else { wait_ms });
                    let response = client.fetch(request).await?;
                    records::read_fetch_answer(response.into_inner()).map_err(CallError::Malformed)
                };
                match timeout(wait + FETCH_TIMEOUT, answer).await {
                    Ok(Ok(Some(fetched))) => match self.check(&fetched, digest).await {
                        Ok(()) => return Ok(Some(fetched)),
                        Err(why) => {
                            tracing::warn!(
                                validator = %to, %digest, why = why.to_string(),
                                "fetched record does not verify"
                            );
                            last = why;
                        }
                    },
                    Ok(Ok(None)) => was_answered = true,
                    Ok(Err(error)) => last = error.into(),
                    Err(_) => last = CallError::Timeout.into(),
                }
            }
            if was_answered { Ok(None) } else { Err(last) }
        })
    }

    async fn check(&self, fetched: &RecordWithProof, digest: Digest) -> Result<(), FetchError> {
        if fetched.record.digest() != digest {
            return Err(FetchError::OtherRecord);
        }
        let signed = &fetched.proof.certificate.attestation;
        if signed.cluster.to_string() != self.cluster {
            return Err(FetchError::OtherCluster(signed.cluster.clone()));
        }
        let (keys, quorum) = self.set_of(signed.set_version).await?;
        fetched.proof.check(digest)?;
        Ok(fetched.proof.certificate.check(&keys, quorum)?)
    }
}

/// A random index at which to start in the list of validators, to spread the load.
fn random_start() -> usize {
    let mut bytes = [0; 2];
    // Without random bytes, start with the first validator.
    let _is_random = getrandom::fill(&mut bytes).is_ok();
    usize::from(u16::from_le_bytes(bytes))
}
