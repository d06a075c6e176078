//! Replicates sealed records. A certificate proves a batch wherever it comes from, so a node takes batches from any
//! validator, and from an import. See `protocol.md#records`.
//!
//! A follower gets new batches by [`follow`]ing one validator, and a validator gets them from the leader. Beside that,
//! both [`repair`] their gaps, and [`ask`] validators for what a client wants meanwhile.
//!
//! A *certificate* is the signatures of a quorum of validators. The *directory*, which a super signs, lists their keys
//! and the sealed records. A node compares that list with its store to find its gaps:
//!
//! ```text
//! sealed, says the directory        1..=900
//! deleted here to save space        1..=100
//! stored here                       101..=500, 601..=900
//! missing, and therefore fetched    501..=600
//! ```
//!
//! A restore from a backup starts a new *incarnation* of the cluster. Each incarnation has its own store, and the
//! records of earlier ones are copied too.

mod absence;
mod ask;
mod backlog;
mod earlier_seal;
mod follow;
mod inventory;
mod repair;
mod stream;
mod turn_delay;
mod unstored;
mod withdrawn;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::directory::{Directory, ValidatorSet};
use api::records::RecordRange;
use config::PeerAddress;
use futures_util::future::BoxFuture;
use kernel::model::records::{Certificate, ProofError, ProofScope, RecordSet, SealedBatch};
use kernel::rules::records::copies::Holdings;
use kernel::{ClusterId, Genesis};
use net::dial::Dialer;
use net::pace::Window;
use parking_lot::Mutex;
use store::{KEEP_SIGNED_ROOTS, SealResult, StoreError};
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use trust::{SetError, Signers};

use crate::feed::SealedFeed;
use crate::stores::RecordStores;

pub use ask::AskError;

/// Time to wait for a newer directory.
const DIRECTORY_TIMEOUT: Duration = Duration::from_secs(5);
/// Why the validators send no records, and what to do.
pub(crate) const REFUSAL: &str =
    "the network is closed, and this node is neither a member nor a validator; ask an operator to admit or add it";

/// How a node gets its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncMode {
    /// A follower that stores none, and fetches single ones on request.
    OnRequest,
    /// A follower that streams all of them.
    Follower,
    /// A validator, which gets new batches from the leader.
    Validator,
}

/// Copies sealed batches, and fetches single records. Clones share their state.
#[derive(Clone)]
pub struct RecordSync {
    dialer: Dialer,
    /// The addresses of the validators, the keys that may sign, and the records that are sealed.
    directory: watch::Receiver<Option<Arc<Directory>>>,
    /// Notified if the directory is outdated.
    stale: Arc<Notify>,
    stores: RecordStores,
    feed: SealedFeed,
    cluster: ClusterId,
    mode: SyncMode,
    state: Arc<Mutex<SyncState>>,
    /// Notified when a sealed batch is known to be missing.
    gap: Arc<Notify>,
    connections: ask::Connections,
    imported_keys: watch::Sender<Option<Vec<u8>>>,
}

#[derive(Default)]
struct SyncState {
    /// What any validator stored, and what all of them had deleted, when they were last asked.
    offered: Holdings,
    /// The records that some validator then kept for a withdrawn set, and that none offered.
    withdrawn: RecordSet,
    /// The offered records that the directory listed as given up at that time.
    returned: RecordSet,
    /// Whether new batches arrive as they are sealed.
    is_current: bool,
    /// Whether a validator has a stream to the leader, which sends the new seals.
    has_leader: bool,
    /// Until when this node is known to have had all batches of its validator, in the cluster's time, ms since 1970.
    current_until_ms: Option<u64>,
    /// Whether a validator has refused this node's key, and none has accepted it since.
    is_refused: bool,
    /// When a search last requested a newer directory.
    refreshed: Option<std::time::Instant>,
    /// The last sequence number of a skipped [`backlog`], until the node has tried to copy it.
    skipped_to: Option<u64>,
    /// For each incarnation, the batches of a write that has failed.
    unstored: BTreeMap<Genesis, Arc<[SealedBatch]>>,
}

/// Why a batch or a record from elsewhere was not accepted.
#[derive(Debug, thiserror::Error)]
pub enum AcceptError {
    #[error("the records belong to {0}, which is neither this cluster nor one that it was restored from")]
    OtherCluster(ClusterId),
    #[error("this node does not know version {version} of the validator set of {cluster}")]
    UnknownSet { cluster: ClusterId, version: u64 },
    #[error("batch {batch}: {source}")]
    Set { batch: u64, source: SetError },
    #[error("batch {batch}: {source}")]
    Proof { batch: u64, source: ProofError },
    #[error("batch {batch}: it contradicts itself or the batches stored here")]
    Conflict { batch: u64 },
    #[error("checking the batches failed")]
    Panicked,
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl RecordSync {
    /// `directory` and `stale` are those of the directory cache.
    pub fn new(
        mode: SyncMode,
        dialer: Dialer,
        cluster: ClusterId,
        (directory, stale): (watch::Receiver<Option<Arc<Directory>>>, Arc<Notify>),
        stores: RecordStores,
        feed: SealedFeed,
    ) -> Self {
        let state = Arc::default();
        let gap = Arc::default();
        let connections = ask::Connections::default();
        let imported_keys = watch::Sender::new(None);
        Self { dialer, directory, stale, stores, feed, cluster, mode, state, gap, connections, imported_keys }
    }

    pub const fn stores(&self) -> &RecordStores {
        &self.stores
    }

    /// The signed directory that came with the latest import. A validator forwards it to the supers.
    pub const fn imported_keys(&self) -> &watch::Sender<Option<Vec<u8>>> {
        &self.imported_keys
    }

    pub const fn mode(&self) -> SyncMode {
        self.mode
    }

    /// Whether new batches arrive as they are sealed.
    pub fn is_current(&self) -> bool {
        self.state.lock().is_current
    }

    #[cfg(test)]
    pub(crate) fn set_current(&self) {
        self.state.lock().is_current = true;
    }

    /// Reports that a validator's stream to the leader has begun or ended.
    pub fn set_has_leader(&self, has_leader: bool) {
        self.state.lock().has_leader = has_leader;
    }

    pub fn is_refused(&self) -> bool {
        self.state.lock().is_refused
    }

    /// Time since a follower was last known to have all batches of its validator, ms; `None` if it is unknown.
    pub fn behind_ms(&self) -> Option<u64> {
        self.state.lock().current_until_ms.map(|until_ms| self.dialer.known.time().now_ms().saturating_sub(until_ms))
    }

    /// Reports that a sealed batch is missing here.
    pub fn report_gap(&self) {
        self.stale.notify_one();
        self.gap.notify_one();
    }

    /// The sealed records that a node with these holdings is known to lack, without the [deleted](Self::deleted) ones.
    pub fn missing(&self, own: &Holdings) -> RecordSet {
        self.sealed().without(&own.stored).without(&self.deleted(own))
    }

    /// The sealed records that a node with these holdings lacks on purpose: they are beyond its limits, or given up.
    pub fn deleted(&self, own: &Holdings) -> RecordSet {
        self.given_up().union(&own.deleted).union(&self.withdrawn(own)).without(&own.stored)
    }

    /// All records that the supers or the validators have reported as sealed.
    fn sealed(&self) -> RecordSet {
        let listed = self.listed(|validators| &validators.sealed).union(&self.given_up());
        listed.union(&self.state.lock().offered.stored)
    }

    /// The records that no validator stores or wants.
    fn given_up(&self) -> RecordSet {
        let listed = self.listed(|validators| &validators.given_up);
        let mut state = self.state.lock();
        // Once the supers list a deletion, only their list counts, because an import can bring the records back.
        state.offered.deleted = std::mem::take(&mut state.offered.deleted).without(&listed);
        listed.union(&state.offered.deleted).union(&state.withdrawn).without(&state.returned)
    }

    fn listed(&self, ranges: fn(&ValidatorSet) -> &Vec<RecordRange>) -> RecordSet {
        match self.directory.borrow().as_ref() {
            Some(directory) => RecordRange::to_set(ranges(&directory.validators)),
            None => RecordSet::default(),
        }
    }

    /// The records that this node is known to lack; `None` if it stores none, or cannot read its stores.
    pub fn missing_here(&self) -> Option<RecordSet> {
        self.stores.holdings().ok().filter(|_| self.mode != SyncMode::OnRequest).map(|own| self.missing(&own))
    }

    /// The incarnations with records here or elsewhere, the oldest first and the current one last.
    pub fn incarnations(&self) -> Vec<Genesis> {
        let listed = self.directory.borrow().as_ref().map(|it| it.earlier_incarnations()).unwrap_or_default();
        let stored = self.stores.all().into_iter().map(|records| records.genesis());
        let mut all: Vec<_> =
            stored.filter(|genesis| *genesis != self.cluster.genesis && !listed.contains(genesis)).collect();
        all.extend(listed);
        all.push(self.cluster.genesis);
        all
    }

    /// Copies batches until `stop`.
    pub fn run(self, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let following = async {
                if self.mode == SyncMode::Follower {
                    self.follow().await;
                }
            };
            let copying = async {
                tokio::join!(
                    following,
                    self.repair(),
                    self.pass_gaps(),
                    self.retry_unstored(),
                    self.track_withdrawals()
                )
            };
            stop.run_until_cancelled(Box::pin(copying)).await;
        })
    }

    /// A validator answers no pings, so it needs no pacing.
    const fn first_window(&self) -> Window {
        if matches!(self.mode, SyncMode::Validator) { Window::LARGEST } else { Window::SMALLEST }
    }

    /// The addresses of the other validators.
    fn validators(&self) -> Vec<PeerAddress> {
        let all = self.directory.borrow().as_ref().map(|directory| directory.validator_addresses());
        all.into_iter().flatten().filter(|to| to.key != Some(self.dialer.key.id())).collect()
    }

    /// Finds something in the directory, and fetches a newer one if that lacks it.
    pub(crate) async fn look_up<T>(&self, find: impl Fn(&Directory) -> Option<T>) -> Option<T> {
        let mut directory = self.directory.clone();
        let finding = async {
            loop {
                if let Some(found) = directory.borrow_and_update().as_deref().and_then(&find) {
                    return Some(found);
                }
                self.stale.notify_one();
                directory.changed().await.ok()?;
            }
        };

        timeout(DIRECTORY_TIMEOUT, finding).await.ok()?
    }

    /// The keys that must have signed a certificate. Only an unknown set is worth a wait for a newer directory.
    async fn signers_of(&self, certificate: &Certificate) -> Result<Signers, AcceptError> {
        let proof = ProofScope::of_batch(certificate);
        let found = self.look_up(|directory| match trust::signers_of(directory, &proof) {
            Err(SetError::Unknown(_)) => None,
            decided => Some(decided),
        });
        if let Some(decided) = found.await {
            return decided.map_err(|source| AcceptError::Set { batch: certificate.attestation.batch, source });
        }

        let cluster = proof.cluster.clone();
        let version = proof.set_version;
        let name = cluster.to_string();
        let is_listed = self.directory.borrow().as_ref().is_some_and(|directory| directory.has_incarnation(&name));
        if is_listed || self.incarnations().contains(&cluster.genesis) {
            return Err(AcceptError::UnknownSet { cluster, version });
        }
        Err(AcceptError::OtherCluster(cluster))
    }

    /// Checks sealed batches of any incarnation, and stores them without their refused bodies. Returns the result for
    /// each batch that is not withdrawn, in order. Stores none if the certificate of one is invalid.
    pub(crate) async fn accept(&self, received: Vec<SealedBatch>) -> Result<Vec<SealResult>, AcceptError> {
        let mut batches = Vec::with_capacity(received.len());
        let mut signers = Vec::with_capacity(received.len());
        for batch in received {
            match self.signers_of(&batch.certificate).await {
                // An honest validator sends such a batch if it has an older directory.
                Err(AcceptError::Set { source: SetError::Withdrawn(_), .. }) => continue,
                found => signers.push(found?),
            }
            batches.push(batch);
        }

        let sync = self.clone();
        let stored = tokio::task::spawn_blocking(move || {
            for (batch, Signers { keys, quorum }) in batches.iter_mut().zip(&signers) {
                batch.check(keys, *quorum).map_err(|source| AcceptError::Proof { batch: batch.number(), source })?;
                batch.withhold_refused();
            }

            let mut results = Vec::new();
            for batches in batches.chunk_by(|one, next| one.genesis() == next.genesis()) {
                results.extend(sync.store(batches).inspect_err(|error| sync.keep_unstored(batches, error))?);
            }

            match batches.iter().zip(&results).find(|(_, result)| **result == SealResult::Conflict) {
                Some((batch, _)) => Err(AcceptError::Conflict { batch: batch.number() }),
                None => Ok(results),
            }
        });
        stored.await.map_err(|_| AcceptError::Panicked)?
    }

    /// Stores checked batches of one incarnation in one durable write.
    pub(crate) fn store(&self, batches: &[SealedBatch]) -> Result<Vec<SealResult>, StoreError> {
        let Some(genesis) = batches.first().map(SealedBatch::genesis) else { return Ok(Vec::new()) };
        let store = self.stores.get_or_create(genesis)?;

        // A follower's stream leaves the pruning to the periodic check, which spares each batch a second write.
        let newest = store.newest_seal()?;
        let are_newest = genesis == self.cluster.genesis && batches.iter().all(|batch| batch.log_index > newest);
        let must_prune = self.stores.totals().is_ok_and(|all| self.stores.retention().is_far_exceeded(all.bytes));
        let results = if self.mode == SyncMode::Follower && are_newest && !must_prune {
            store.seal(batches, KEEP_SIGNED_ROOTS)?
        } else {
            self.stores.seal_within_limits(&store, batches)?
        };

        if genesis == self.cluster.genesis {
            let new = batches.iter().zip(&results).filter(|(_, result)| **result == SealResult::New);
            self.feed.publish(new.map(|(batch, _)| batch.clone()), store.complete_to()?);
        }
        Ok(results)
    }
}

/// Spreads the load: it picks the validator to start with, and varies the waits between turns.
fn random_number() -> usize {
    let mut bytes = [0; 2];
    // Without random bytes, start with the first validator.
    let _is_random = getrandom::fill(&mut bytes).is_ok();
    usize::from(u16::from_le_bytes(bytes))
}
