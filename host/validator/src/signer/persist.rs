//! Writes a validator's batches to disk, before the validator signs them and again when they are sealed. There is only
//! one writer, so that all waiting batches share one disk sync.

use std::sync::Arc;

use kernel::base::id::Digest;
use kernel::records::order::{Batch, BatchContents};
use kernel::records::sealed_batch::SealedBatch;
use kernel::records::validators::least_quorum;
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
        root: Digest,
        contents: Arc<BatchContents>,
        answer: oneshot::Sender<Result<SignPermission, Arc<StoreError>>>,
    },
    /// Store the batch after it was sealed.
    Seal { batch: Box<SealedBatch>, answer: oneshot::Sender<Result<SealResult, Arc<StoreError>>> },
}

impl Signer {
    /// Stores a sealed batch with its records. Returns `false` if that is not possible, for example because the records
    /// are missing. The batch must then be fetched from another validator.
    pub async fn store_sealed(&self, batch: Batch) -> bool {
        let number = batch.number;
        let evaluation = {
            let mut state = self.lock();
            state.newest_seal = state.newest_seal.max(batch.sealed.as_ref().map(|sealed| sealed.log_index));
            state.evaluations.remove(&number)
        };
        let contents = evaluation.as_ref().map(|evaluation| Arc::clone(&evaluation.contents));
        drop(evaluation);
        self.notify_changed();
        let certificate = batch.certificate(&self.inner.cluster);
        let (Some(sealed), Some(certificate)) = (batch.sealed, certificate) else { return true };
        let store = Arc::clone(&self.inner.store);
        let set = self.lock().validators.of_version(sealed.set_version);
        let sealed_batch = tokio::task::spawn_blocking(move || {
            let contents = match contents {
                Some(contents) => contents,
                None => match store.contents(number)? {
                    Some(contents) => Arc::new(contents),
                    None => return Ok(None),
                },
            };
            let sealed_batch = SealedBatch {
                log_index: sealed.log_index,
                previous: sealed.previous,
                ordered_ms: batch.ordered_ms,
                certificate,
                verdicts: sealed.verdicts(),
                records: contents.records.iter().map(|submitted| submitted.record.clone()).collect(),
            };
            if let Some(set) = set
                && let Err(why) = sealed_batch.check(&set, least_quorum(set.len()))
            {
                tracing::error!(batch = number, %why, "sealed batch does not verify; not storing it");
                return Ok(None);
            }
            Ok::<_, StoreError>(Some(sealed_batch))
        });
        let batch = match sealed_batch.await {
            Ok(Ok(Some(sealed_batch))) => Box::new(sealed_batch),
            Ok(Ok(None)) | Err(_) => return false,
            Ok(Err(error)) => {
                tracing::error!(batch = number, %error, "cannot read a sealed batch");
                return false;
            }
        };
        let (answer_tx, answer) = oneshot::channel();
        if self.inner.writes.send(PendingWrite::Seal { batch, answer: answer_tx }).await.is_err() {
            return false;
        }
        match answer.await {
            Ok(Ok(result)) => {
                if result == SealResult::Conflict {
                    tracing::error!(
                        batch = number,
                        "sealed batch contradicts itself or a stored batch; not storing it"
                    );
                }
                self.publish_stored();
                true
            }
            // The writer has logged the error.
            Ok(Err(_)) | Err(_) => false,
        }
    }

    /// Publishes the log index up to which all sealed batches are stored.
    pub fn publish_stored(&self) {
        if let Ok(at) = self.inner.store.complete_to() {
            self.inner.sealed.send_replace(at);
        }
    }
}

/// Writes all waiting batches, several in one durable transaction.
pub(super) async fn write_all(store: Arc<Records>, mut pending: mpsc::Receiver<PendingWrite>) {
    while let Some(first) = pending.recv().await {
        let mut all = vec![first];
        while all.len() < MAX_BATCHES_PER_WRITE {
            match pending.try_recv() {
                Ok(next) => all.push(next),
                Err(_) => break,
            }
        }
        let store = Arc::clone(&store);
        let written = tokio::task::spawn_blocking(move || write(&store, all));
        // If writing panics, the waiting callers get an error, because their channels are dropped.
        let _ = written.await;
    }
}

fn write(store: &Records, all: Vec<PendingWrite>) {
    let (mut unsigned, mut sealed_batches, mut seal_answers) = (Vec::new(), Vec::new(), Vec::new());
    for write in all {
        match write {
            PendingWrite::Persist { batch, attempt, root, contents, answer } => {
                unsigned.push((batch, attempt, root, contents, answer));
            }
            PendingWrite::Seal { batch, answer } => {
                sealed_batches.push(*batch);
                seal_answers.push(answer);
            }
        }
    }
    let pending_batches: Vec<_> = unsigned
        .iter()
        .map(|(batch, attempt, root, contents, _)| PendingBatch {
            batch: *batch,
            attempt: *attempt,
            root: *root,
            contents,
        })
        .collect();
    let (permissions, seal_results) = match store.persist_and_seal(&pending_batches, &sealed_batches, KEEP_SIGNED_ROOTS)
    {
        Ok((permissions, results)) => {
            (permissions.into_iter().map(Ok).collect(), results.into_iter().map(Ok).collect())
        }
        Err(error) => {
            tracing::error!(%error, "cannot write batches; neither signing nor storing them");
            let error = Arc::new(error);
            (vec![Err(Arc::clone(&error)); unsigned.len()], vec![Err(error); seal_answers.len()])
        }
    };
    for ((.., answer), permission) in unsigned.into_iter().zip(permissions) {
        let _gone = answer.send(permission);
    }
    for (answer, result) in seal_answers.into_iter().zip(seal_results) {
        let _gone = answer.send(result);
    }
}
