//! Writes a validator's batches to disk, before the validator signs them and again when they are sealed. There is only
//! one writer, so that all waiting batches share one disk sync.

use std::collections::BTreeSet;
use std::sync::Arc;

use kernel::model::records::validators::least_quorum;
use kernel::model::records::{Batch, BatchContents, Certificate, SealedBatch, StoredSeal, VerifiedSignatures};
use kernel::{Digest, NodeId};
use records::feed::SealedFeed;
use store::{KEEP_SIGNED_ROOTS, PendingBatch, Records, SealResult, SignPermission, StoreError};
use tokio::sync::{mpsc, oneshot};

use super::Signer;

/// Maximum number of batches in one durable transaction.
const MAX_BATCHES_PER_WRITE: usize = 16;

/// A batch that waits to be written.
pub(super) enum PendingWrite {
    /// Persist the batch before it is signed.
    Persist {
        batch: u64,
        attempt: u32,
        first_sequence: u64,
        root: Digest,
        contents: Arc<BatchContents>,
        answer: oneshot::Sender<Result<SignPermission, Arc<StoreError>>>,
    },
    /// Check and store the batch after it was sealed. If that is not possible, `done` is dropped.
    Seal { seal: Box<ReceivedSeal>, done: oneshot::Sender<()> },
}

/// A seal from the leader, with everything that its check needs.
pub(super) struct ReceivedSeal {
    seal: Box<StoredSeal>,
    ordered_ms: u64,
    certificate: Certificate,
    /// The records, unless only the store has them.
    contents: Option<Arc<BatchContents>>,
    /// The keys of the set that signed, if this validator knows its version.
    set: Option<BTreeSet<NodeId>>,
    verified: VerifiedSignatures,
}

impl Signer {
    /// Stores a sealed batch with its records. Returns `false` if that is not possible, for example because the records
    /// are missing. The batch must then be fetched from another validator.
    pub async fn store_sealed(&self, batch: Batch) -> bool {
        let certificate = batch.certificate(&self.inner.cluster);
        let (Some(seal), Some(certificate)) = (batch.sealed, certificate) else { return true };

        let seal = {
            let mut state = self.lock();
            state.newest_seal = state.newest_seal.max(Some(seal.log_index));
            Box::new(ReceivedSeal {
                contents: state.evaluations.remove(&batch.number).map(|evaluation| Arc::clone(&evaluation.contents)),
                set: state.validators.of_version(seal.set_version),
                verified: state.witness.verified_signatures(&certificate.attestation),
                ordered_ms: batch.ordered_ms,
                certificate,
                seal,
            })
        };
        self.notify_changed();

        let (done, is_done) = oneshot::channel();
        self.inner.writes.send(PendingWrite::Seal { seal, done }).await.is_ok() && is_done.await.is_ok()
    }
}

impl ReceivedSeal {
    /// Joins the seal and its records. `None` if the records are missing, or if the seal does not verify.
    fn check(self, store: &Records) -> Option<SealedBatch> {
        let Self { seal, ordered_ms, certificate, contents, set, verified } = self;
        let number = certificate.attestation.batch;
        let contents = contents.or_else(|| {
            let stored = store.contents(number);
            stored
                .inspect_err(|error| tracing::error!(batch = number, %error, "cannot read a sealed batch"))
                .ok()?
                .map(Arc::new)
        })?;

        let batch = SealedBatch {
            log_index: seal.log_index,
            previous: seal.previous,
            ordered_ms,
            certificate,
            verdicts: seal.verdicts(),
            records: contents.records.iter().map(|submitted| submitted.record.clone().into()).collect(),
        };

        if let Some(set) = set
            && let Err(why) = batch.check_with(&set, least_quorum(set.len()), &verified)
        {
            tracing::error!(batch = number, %why, "sealed batch does not verify; not storing it");
            return None;
        }
        Some(batch)
    }
}

/// Writes all waiting batches, several in one durable transaction.
pub(super) async fn write_all(store: Arc<Records>, feed: SealedFeed, mut pending: mpsc::Receiver<PendingWrite>) {
    loop {
        let mut all = Vec::new();
        if pending.recv_many(&mut all, MAX_BATCHES_PER_WRITE).await == 0 {
            return;
        }

        let store = Arc::clone(&store);
        let feed = feed.clone();
        let written = tokio::task::spawn_blocking(move || write(&store, &feed, all));
        // If writing panics, the waiting callers get an error, because their channels are dropped.
        let _ = written.await;
    }
}

fn write(store: &Records, feed: &SealedFeed, all: Vec<PendingWrite>) {
    let mut unsigned = Vec::new();
    let mut sealed = Vec::new();
    for write in all {
        match write {
            PendingWrite::Persist { batch, attempt, first_sequence, root, contents, answer } => {
                match store.can_store(batch, first_sequence, &contents) {
                    Ok(true) => unsigned.push((batch, attempt, root, contents, answer)),
                    Ok(false) => drop(answer.send(Ok(SignPermission::NumbersTaken))),
                    Err(error) => drop(answer.send(Err(Arc::new(error)))),
                }
            }
            PendingWrite::Seal { seal, done } => sealed.extend(seal.check(store).map(|batch| (batch, done))),
        }
    }

    // Readers of the feed need the store if a batch arrives before the previous one.
    sealed.sort_by_key(|(batch, _)| batch.log_index);
    let (sealed, done): (Vec<_>, Vec<_>) = sealed.into_iter().unzip();
    let pending_batches: Vec<_> = unsigned
        .iter()
        .map(|(batch, attempt, root, contents, _)| PendingBatch {
            batch: *batch,
            attempt: *attempt,
            root: *root,
            contents,
        })
        .collect();

    let permissions = match store.persist_and_seal(&pending_batches, &sealed, KEEP_SIGNED_ROOTS) {
        Ok((permissions, results)) => {
            if !sealed.is_empty() {
                publish(store, feed, sealed.into_iter().zip(results));
            }
            for done in done {
                let _gone = done.send(());
            }
            permissions.into_iter().map(Ok).collect()
        }
        Err(error) => {
            tracing::error!(%error, "cannot write batches; neither signing nor storing them");
            vec![Err(Arc::new(error)); unsigned.len()]
        }
    };

    for ((.., answer), permission) in unsigned.into_iter().zip(permissions) {
        let _gone = answer.send(permission);
    }
}

/// Announces the batches that the store has accepted as new.
fn publish(store: &Records, feed: &SealedFeed, results: impl Iterator<Item = (SealedBatch, SealResult)>) {
    let new = results.filter_map(|(batch, result)| {
        if result == SealResult::Conflict {
            tracing::error!(
                batch = batch.number(),
                "sealed batch contradicts itself or a stored batch; not storing it"
            );
        }
        (result == SealResult::New).then_some(batch)
    });

    // If the store cannot tell how complete it is, the feed keeps its index.
    feed.publish(new, store.complete_to().unwrap_or_default());
}
