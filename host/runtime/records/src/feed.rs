//! Passes each sealed batch that a node has stored to its readers: streams to other nodes, events, and requests that
//! wait for a record. All readers share one copy in memory. Only a reader that is behind reads the store.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use futures_util::FutureExt as _;
use kernel::model::records::{Proofs, SealedBatch, SealedRecord};
use kernel::{Digest, LogIndex};
use rest::capacity::blocking;
use store::{Records, StoreError};
use tokio::sync::{broadcast, watch};
use wire::records::{RecordWithProof, record_with_shared_proofs};

/// Maximum number of batches that wait for the slowest reader. It is enough for two writes of a node that catches up.
const CAPACITY: usize = 32;
/// Maximum size of a read from the store, bytes.
pub const PAGE_BYTES: usize = 2 << 20;
/// Maximum number of batches in one read.
pub const PAGE_BATCHES: usize = 64;

/// The sealed batches of one node, as it stores them. Clones share the readers.
#[derive(Clone, Debug)]
pub struct SealedFeed {
    complete_to: watch::Sender<LogIndex>,
    batches: broadcast::Sender<Arc<SharedBatch>>,
}

/// A sealed batch whose readers share its Merkle tree.
#[derive(Debug)]
pub struct SharedBatch {
    batch: SealedBatch,
    proofs: OnceLock<Proofs>,
    /// The index of each record. Every waiting request searches every new batch.
    indexes: OnceLock<BTreeMap<Digest, u32>>,
}

impl SharedBatch {
    fn new(batch: SealedBatch) -> Arc<Self> {
        Arc::new(Self { batch, proofs: OnceLock::new(), indexes: OnceLock::new() })
    }

    fn find(&self, digest: Digest) -> Option<RecordWithProof> {
        let indexes = self.indexes.get_or_init(|| self.records.iter().map(SealedRecord::digest).zip(0..).collect());
        let index = *indexes.get(&digest)?;
        record_with_shared_proofs(self, self.proofs.get_or_init(|| self.batch.proofs()), index)
    }
}

impl Deref for SharedBatch {
    type Target = SealedBatch;
    fn deref(&self) -> &SealedBatch {
        &self.batch
    }
}

impl Default for SealedFeed {
    fn default() -> Self {
        Self { complete_to: watch::Sender::new(LogIndex(0)), batches: broadcast::Sender::new(CAPACITY) }
    }
}

impl SealedFeed {
    /// Announces batches that are newly stored, and the store's [`Records::complete_to`] after them.
    pub fn publish(&self, batches: impl IntoIterator<Item = SealedBatch>, complete_to: LogIndex) {
        // The batches come first. A reader that saw the index first would read them from the store.
        for batch in batches {
            let _has_readers = self.batches.send(SharedBatch::new(batch));
        }
        // A validator has two writers, whose calls can overtake each other.
        self.complete_to.send_if_modified(|known| std::mem::replace(known, complete_to.max(*known)) < complete_to);
    }

    /// Begins with a newly opened store. It can have fewer batches than one that was deleted.
    pub fn start_at(&self, complete_to: LogIndex) {
        self.complete_to.send_replace(complete_to);
    }

    /// The log index up to which all sealed batches are stored.
    pub fn complete_to(&self) -> watch::Receiver<LogIndex> {
        self.complete_to.subscribe()
    }

    /// Receives the batches that are stored from now on.
    pub fn subscribe(&self) -> NewBatches {
        NewBatches(self.batches.subscribe())
    }

    /// Reads all batches after a log index, first the stored ones and then each new one.
    pub fn read_after(&self, position: LogIndex, store: Arc<Records>) -> SealedReader {
        let new = self.subscribe();
        let complete_to = self.complete_to();
        SealedReader { position, read_to: position, newest: position, new, complete_to, store }
    }
}

/// New batches in the order in which they were stored. On a validator, that can differ from the order of their seals.
#[derive(Debug)]
pub struct NewBatches(broadcast::Receiver<Arc<SharedBatch>>);

impl NewBatches {
    /// Waits for the next batch. `None` if this reader was too slow and has missed some; it can continue after them.
    pub async fn next(&mut self) -> Option<Arc<SharedBatch>> {
        match self.0.recv().await {
            Ok(batch) => Some(batch),
            Err(broadcast::error::RecvError::Lagged(_)) => None,
            Err(broadcast::error::RecvError::Closed) => std::future::pending().await,
        }
    }

    /// Waits for a record. `None` if this reader has missed batches: the caller must then search the store.
    pub async fn wait_for(&mut self, digest: Digest) -> Option<RecordWithProof> {
        loop {
            if let Some(found) = self.next().await?.find(digest) {
                return Some(found);
            }
        }
    }

    /// Waits for a record that was submitted after this subscription began. Calls `search_store` only if the feed may
    /// never bring the record, because a proof from the store reads and hashes all bodies of its batch again.
    pub(crate) async fn wait_or_search<E, F>(
        mut self,
        digest: Digest,
        may_be_repeated: bool,
        search_store: impl Fn() -> F,
    ) -> Result<RecordWithProof, E>
    where
        F: Future<Output = Result<Option<RecordWithProof>, E>>,
    {
        // A repeated record may have been stored long ago, so only the batches that have already arrived are tried.
        let announced =
            if may_be_repeated { self.wait_for(digest).now_or_never().flatten() } else { self.wait_for(digest).await };
        if let Some(found) = announced {
            return Ok(found);
        }

        loop {
            // Subscribe first, so that no batch is stored unnoticed between the search and the wait.
            self.0 = self.0.resubscribe();
            if let Some(found) = search_store().await? {
                return Ok(found);
            }
            if let Some(found) = self.wait_for(digest).await {
                return Ok(found);
            }
        }
    }
}

/// Why a [`SealedReader`] failed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("reading the store panicked")]
    Panicked,
}

/// Reads sealed batches in the order of their seals, with the gaps that [`Records::after`] has.
#[derive(Debug)]
pub struct SealedReader {
    /// Log index of the last batch that was returned.
    position: LogIndex,
    /// The store has no further batch up to this log index. It is above `position` after pruned or skipped batches.
    read_to: LogIndex,
    /// The highest log index among the batches that arrived out of order.
    newest: LogIndex,
    new: NewBatches,
    complete_to: watch::Receiver<LogIndex>,
    store: Arc<Records>,
}

impl SealedReader {
    /// Log index of the last batch that was returned.
    pub const fn position(&self) -> LogIndex {
        self.position
    }

    /// Whether the store may have batches that were not returned yet, also behind a gap.
    pub fn is_behind(&self) -> bool {
        self.newest.max(*self.complete_to.borrow()) > self.read_to.max(self.position)
    }

    /// Waits for at least one batch. Cancelling the call loses none.
    pub async fn next(&mut self) -> Result<Vec<Arc<SharedBatch>>, ReadError> {
        loop {
            let position = self.position;
            let read_to = self.read_to.max(self.position);
            let complete_to = async { self.complete_to.wait_for(|to| *to > read_to).await.map(|to| *to) };
            let complete_to = tokio::select! {
                biased;
                batch = self.new.next() => {
                    let Some(batch) = batch else { continue };
                    if batch.previous == position {
                        self.position = batch.log_index;
                        return Ok(vec![batch]);
                    }
                    self.newest = self.newest.max(batch.log_index);
                    continue;
                }
                Ok(complete_to) = complete_to => complete_to,
            };

            let store = Arc::clone(&self.store);
            let page = blocking(move || store.after(position, PAGE_BYTES, PAGE_BATCHES));
            let page = page.await.map_err(|_| ReadError::Panicked)??;
            match page.last() {
                Some(last) => {
                    self.position = last.log_index;
                    return Ok(page.into_iter().map(SharedBatch::new).collect());
                }
                None => self.read_to = complete_to,
            }
        }
    }
}

#[cfg(test)]
mod tests;
