//! Evaluates a batch: checks the records' signatures, runs the policy, and computes the root.

use std::sync::Arc;
use std::time::Duration;

use api::header;
use kernel::base::id::Digest;
use kernel::policies::decide::Policy as _;
use kernel::records::certificate::leaves;
use kernel::records::order::{Batch, BatchContents};
use kernel::records::review::{Review, judge, verdicts};
use kernel::records::tree;
use store::SignPermission;
use tokio::sync::{oneshot, watch};
use tokio::time::sleep;

use super::persist::PendingWrite;
use super::{Abstention, BatchEvaluation, JudgeResult, MAX_EVALUATIONS, PendingReason, Preparation, Ready, Signer};

/// Wait before a failed evaluation is retried.
const RETRY_DELAY: Duration = Duration::from_millis(500);

impl Signer {
    /// Starts the evaluation of a batch. Does nothing if this attempt was received before, or if too many batches are
    /// in progress.
    pub fn judge(&self, batch: Batch, contents: BatchContents) {
        let number = batch.number;
        let mut state = self.lock();
        let is_known =
            state.evaluations.get(&number).is_some_and(|evaluation| evaluation.batch.attempt == batch.attempt);
        if is_known || state.evaluations.len() >= MAX_EVALUATIONS && !state.evaluations.contains_key(&number) {
            return;
        }
        let (batch, contents) = (Arc::new(batch), Arc::new(contents));
        let (result_tx, result) = watch::channel(JudgeResult::Pending);
        let (signer, evaluated_batch, records) = (self.clone(), Arc::clone(&batch), Arc::clone(&contents));
        let abstains = number <= state.abstains_to;
        let task = tokio::spawn(async move {
            let outcome = if abstains {
                JudgeResult::Abstains(Abstention::OlderThanSignatureTable)
            } else {
                signer.evaluate(evaluated_batch, records).await
            };
            if let JudgeResult::Abstains(why) = &outcome
                && !signer.is_sealed(number)
            {
                tracing::warn!(batch = number, why = why.to_string(), "not signing this batch");
            }
            result_tx.send_replace(outcome);
            // Keep the sender alive, so that the channel closes only when the evaluation is dropped.
            std::future::pending::<()>().await;
        });
        state.evaluations.insert(number, BatchEvaluation { batch, contents, result, task: task.abort_handle() });
        drop(state);
        self.notify_changed();
    }

    /// Whether a batch is already sealed.
    fn is_sealed(&self, batch: u64) -> bool {
        matches!(self.inner.store.by_batch(batch), Ok(Some(_)))
    }

    async fn evaluate(&self, batch: Arc<Batch>, contents: Arc<BatchContents>) -> JudgeResult {
        match self.check_records(&batch, &contents).await {
            Ok(()) => {}
            Err(why) => return JudgeResult::Abstains(why),
        }
        let (codes, reasons) = self.run_policy(&batch, &contents).await;
        let Some(verdicts) = verdicts(&codes, &reasons) else {
            return JudgeResult::Abstains(Abstention::UnknownCode);
        };
        let digests = batch.records.iter().map(|record| record.digest);
        let root = tree::root(leaves(batch.first_sequence, digests.zip(&verdicts)));
        let result = loop {
            let (answer_tx, answer) = oneshot::channel();
            let (number, attempt, contents) = (batch.number, batch.attempt, Arc::clone(&contents));
            let write = PendingWrite::Persist { batch: number, attempt, root, contents, answer: answer_tx };
            if self.inner.writes.send(write).await.is_err() {
                return JudgeResult::Abstains(Abstention::Stopping);
            }
            let answer = answer.await;
            // After a disk error, wait until the disk works again, because the batch may still need this signature.
            if !matches!(answer, Ok(Err(_))) || !self.inner.store.must_reopen() {
                break answer;
            }
            while self.inner.store.must_reopen() {
                sleep(RETRY_DELAY).await;
            }
        };
        match result {
            Ok(Ok(SignPermission::Sign)) => JudgeResult::Persisted { codes: Arc::new(codes), root },
            Ok(Ok(SignPermission::AlreadySealed)) => JudgeResult::Abstains(Abstention::AlreadySealed),
            Ok(Ok(SignPermission::ConflictingRoot(signed))) => {
                tracing::error!(
                    batch = batch.number, attempt = batch.attempt, %signed, %root,
                    "refusing to sign: this validator signed another root for this batch before. A validator's data \
                     folder was copied, or the log of this cluster was forked"
                );
                JudgeResult::Abstains(Abstention::SignedOtherRoot(signed))
            }
            Ok(Err(error)) => JudgeResult::Abstains(Abstention::Store(error)),
            Err(_) => JudgeResult::Abstains(Abstention::Stopping),
        }
    }

    /// Checks that the records match the batch, and that a signature proves the author of each record.
    async fn check_records(&self, batch: &Arc<Batch>, contents: &Arc<BatchContents>) -> Result<(), Abstention> {
        let (batch, contents, cluster) = (Arc::clone(batch), Arc::clone(contents), self.inner.cluster.clone());
        let _permit = self.inner.evaluation_permits.acquire().await;
        let checked = tokio::task::spawn_blocking(move || {
            let unproven = contents.unproven(&cluster, &batch).ok_or(Abstention::OtherRecords)?;
            if let Some(record) = unproven.first() {
                return Err(Abstention::UnprovenAuthor(record.digest()));
            }
            for submitted in &contents.records {
                header::read(&submitted.record, &cluster)
                    .map_err(|why| Abstention::InvalidRecord { digest: submitted.record.digest(), why })?;
            }
            Ok(())
        });
        checked.await.unwrap_or(Err(Abstention::CheckPanicked))
    }

    /// Runs the policy and returns its codes and the texts of its reasons. Retries until the policy succeeds.
    async fn run_policy(&self, batch: &Arc<Batch>, contents: &Arc<BatchContents>) -> (Vec<u16>, Vec<String>) {
        let mut is_logged = false;
        loop {
            let Ready { policy, config } = self.prepared(&batch.policy).await;
            let (limits, contents) = (self.lock().limits, Arc::clone(contents));
            let (context, evaluated_batch) = (batch.context(), Arc::clone(batch));
            let reasons = policy.description().reasons.clone();
            let permit = self.inner.evaluation_permits.acquire().await;
            let judged = tokio::task::spawn_blocking(move || {
                let records = contents.reviewed(&evaluated_batch);
                let policy = policy.with_limits(limits);
                judge(&policy, &Review { config: &config, context, records: &records })
            });
            let judged = judged.await;
            // Release the permit before the wait, so that other batches can be evaluated.
            drop(permit);
            match judged {
                Ok((Ok(codes), ..)) => return (codes, reasons),
                Ok((Err(fault), ..)) if !is_logged => {
                    tracing::warn!(batch = batch.number, %fault, "cannot evaluate a batch; retrying");
                    is_logged = true;
                }
                Ok(_) => {}
                Err(_) => tracing::error!(batch = batch.number, "evaluating a batch panicked; retrying"),
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Why a batch has no result yet.
    pub(super) fn pending_reason(&self, batch: u64) -> PendingReason {
        let policy = self.lock().evaluations.get(&batch).map(|evaluation| evaluation.batch.policy);
        let Some(policy) = policy else { return PendingReason::NoBatch };
        match self.inner.policies.borrow().get(&policy) {
            None => PendingReason::NoPolicy,
            Some(Preparation::Compiling) => PendingReason::Compiling,
            Some(Preparation::Failed(why)) => PendingReason::PolicyFailed(why.clone()),
            Some(Preparation::Ready(_)) => PendingReason::Evaluating,
        }
    }

    /// Waits until a policy is compiled on this validator, and returns it.
    async fn prepared(&self, digest: &Digest) -> Ready {
        let mut policies = self.inner.policies.subscribe();
        loop {
            let ready = match policies.borrow_and_update().get(digest) {
                Some(Preparation::Ready(ready)) => Some(Ready::clone(ready)),
                Some(Preparation::Failed(_) | Preparation::Compiling) | None => None,
            };
            if let Some(ready) = ready {
                return ready;
            }
            if policies.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}
