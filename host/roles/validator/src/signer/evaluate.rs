//! Evaluates a batch: checks the records' signatures, runs the policy, and computes the root.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::header;
use api::restore::lost_history_hint;
use compiler::policy_log::log;
use kernel::model::policies::{Fault, Policy, Slot};
use kernel::model::records::certificate::leaves;
use kernel::model::records::review::{evaluate_batch, verdicts};
use kernel::model::records::{Batch, BatchContents, Review, tree};
use kernel::{ClusterId, Digest};
use policy::{LoadStatus, PreparedPolicy};
use store::SignPermission;
use tokio::sync::{oneshot, watch};
use tokio::time::sleep;

use super::persist::PendingWrite;
use super::{Abstention, BatchEvaluation, EvaluationResult, MAX_EVALUATIONS, PendingReason, Signer};

/// Wait before a failed evaluation is retried.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Why an evaluation has no root.
enum Undecided {
    Abstains(Abstention),
    /// The records are valid, but the policy failed for a reason on this machine. Another try may succeed.
    Fault(Fault),
}

impl From<Abstention> for Undecided {
    fn from(why: Abstention) -> Self {
        Self::Abstains(why)
    }
}

impl Signer {
    /// Starts the evaluation of a batch. Does nothing if this or a later attempt was received before, or if too many
    /// batches are in progress.
    pub fn start_evaluation(&self, batch: Batch, contents: BatchContents) {
        let number = batch.number;
        let mut state = self.lock();
        let is_known = state.evaluations.get(&number).is_some_and(|evaluation| !batch.replaces(&evaluation.batch));
        if is_known || state.evaluations.len() >= MAX_EVALUATIONS && !state.evaluations.contains_key(&number) {
            return;
        }

        let batch = Arc::new(batch);
        let contents = Arc::new(contents);
        let (result_tx, result) = watch::channel(EvaluationResult::Pending);
        let signer = self.clone();
        let evaluated_batch = Arc::clone(&batch);
        let records = Arc::clone(&contents);
        let abstains = state.lost.contains(&batch);

        let task = self.spawn(async move {
            let outcome = if abstains {
                EvaluationResult::Abstains(Abstention::LostAttempt)
            } else {
                signer.evaluate(evaluated_batch, records).await
            };
            if let EvaluationResult::Abstains(why) = &outcome
                && !signer.is_sealed(number)
            {
                tracing::warn!(batch = number, why = why.to_string(), "not signing this batch");
            }

            result_tx.send_replace(outcome);
            // Keep the sender alive, so that the channel closes only when the evaluation is dropped.
            std::future::pending::<()>().await;
        });

        state.evaluations.insert(number, BatchEvaluation { batch, contents, result, task });
        drop(state);
        self.notify_changed();
    }

    /// Whether a batch is already sealed.
    fn is_sealed(&self, batch: u64) -> bool {
        matches!(self.inner.store.has_batch(batch), Ok(true))
    }

    async fn evaluate(&self, batch: Arc<Batch>, contents: Arc<BatchContents>) -> EvaluationResult {
        let (codes, root) = match self.decide(&batch, &contents).await {
            Ok(decision) => decision,
            Err(why) => return EvaluationResult::Abstains(why),
        };

        let result = loop {
            let (answer_tx, answer) = oneshot::channel();
            let number = batch.number;
            let attempt = batch.attempt;
            let first_sequence = batch.first_sequence;
            let contents = Arc::clone(&contents);
            let write =
                PendingWrite::Persist { batch: number, attempt, first_sequence, root, contents, answer: answer_tx };
            if self.inner.writes.send(write).await.is_err() {
                return EvaluationResult::Abstains(Abstention::Stopping);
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
            Ok(Ok(SignPermission::Sign)) => EvaluationResult::Persisted { codes: Arc::new(codes), root },
            Ok(Ok(SignPermission::AlreadySealed)) => EvaluationResult::Abstains(Abstention::AlreadySealed),
            Ok(Ok(SignPermission::NumbersTaken)) => {
                tracing::error!(
                    batch = batch.number,
                    hint = lost_history_hint().to_string(),
                    "refusing to sign: other records have the numbers of this batch, so the supers have lost history"
                );
                EvaluationResult::Abstains(Abstention::NumbersTaken)
            }
            Ok(Ok(SignPermission::ConflictingRoot(signed))) => {
                tracing::error!(
                    batch = batch.number, attempt = batch.attempt, %signed, %root,
                    "refusing to sign: this validator signed another root for this batch before. A validator's data \
                     folder was copied, or the log of this cluster was forked"
                );
                EvaluationResult::Abstains(Abstention::SignedOtherRoot(signed))
            }
            Ok(Err(error)) => EvaluationResult::Abstains(Abstention::Store(error)),
            Err(_) => EvaluationResult::Abstains(Abstention::Stopping),
        }
    }

    /// Checks the records and runs the policy. Returns its codes and their root. Retries until the policy succeeds.
    async fn decide(
        &self,
        batch: &Arc<Batch>,
        contents: &Arc<BatchContents>,
    ) -> Result<(Vec<u16>, Digest), Abstention> {
        let mut is_checked = false;
        let mut is_logged = false;
        loop {
            let (policy, config) = self.wait_for_policy(&batch.policy).await;
            let signer = self.clone();
            let evaluated = Arc::clone(batch);
            let contents = Arc::clone(contents);
            let permit = self.inner.evaluation_permits.acquire().await;

            // All steps share one thread. For a small batch, a switch between threads takes longer than a step.
            let decided = tokio::task::spawn_blocking(move || {
                if !is_checked {
                    check_records(&signer.inner.cluster, &evaluated, &contents)?;
                }

                let review =
                    Review { config: &config, context: evaluated.context(), records: &contents.reviewed(&evaluated) };
                let codes = signer.run_policy(&policy, &evaluated, &review).map_err(Undecided::Fault)?;
                let verdicts = verdicts(&codes, &policy.description().reasons).ok_or(Abstention::UnknownCode)?;
                let digests = evaluated.records.iter().map(|record| record.digest);
                Ok((codes, tree::root(leaves(evaluated.first_sequence, digests.zip(&verdicts)))))
            });
            let decided = decided.await;
            // Release the permit before the wait, so that other batches can be evaluated.
            drop(permit);

            match decided {
                Ok(Ok(decision)) => return Ok(decision),
                Ok(Err(Undecided::Abstains(why))) => return Err(why),
                Ok(Err(Undecided::Fault(fault))) => {
                    is_checked = true;
                    if !std::mem::replace(&mut is_logged, true) {
                        tracing::warn!(batch = batch.number, %fault, "cannot evaluate a batch; retrying");
                    }
                }
                Err(_) => tracing::error!(batch = batch.number, "evaluating a batch panicked; retrying"),
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Returns the codes of a batch, and logs the policy's lines and faults.
    fn run_policy(&self, policy: &dyn Policy, batch: &Batch, review: &Review<'_>) -> Result<Vec<u16>, Fault> {
        let evaluated = evaluate_batch(policy, review);
        let lines = self.inner.log_limiter.lock().select(batch.policy, &evaluated, Instant::now());
        for line in &lines {
            log(Slot::Signing, line);
        }

        let mut codes = evaluated.codes?;
        #[cfg(feature = "testing")]
        if self.inner.faults.has_small_stack.load(std::sync::atomic::Ordering::Relaxed) {
            for (code, _) in codes.iter_mut().zip(review.records).filter(|(_, record)| record.body.starts_with(b"deep"))
            {
                *code = kernel::model::records::review::POLICY_FAULT;
            }
        }

        if let Some(disputed) = &batch.disputed {
            tracing::warn!(
                batch = batch.number,
                records = disputed.len(),
                first_sequence = disputed.first().map(|index| batch.sequence(*index)),
                "validators disagree on records; refusing them with `policy_fault`. If the signing policy is \
                 recursive, limit its depth"
            );
        }
        batch.refuse_disputed(&mut codes);
        Ok(codes)
    }

    /// Why a batch has no result yet.
    pub(super) fn pending_reason(&self, batch: u64, attempt: u32) -> PendingReason {
        let policy = self.lock().evaluation(batch, attempt).map(|evaluation| evaluation.batch.policy);
        let Some(policy) = policy else { return PendingReason::NoBatch };
        match self.inner.loader.status(&policy) {
            None => PendingReason::NoPolicy,
            Some(LoadStatus::Compiling) => PendingReason::Compiling,
            Some(LoadStatus::Failed(why)) => PendingReason::PolicyFailed(why),
            Some(LoadStatus::Ready) => PendingReason::Evaluating,
        }
    }

    /// Waits until a policy is compiled on this validator, and returns it with its config.
    async fn wait_for_policy(&self, digest: &Digest) -> (PreparedPolicy, Arc<str>) {
        let mut policies = self.inner.policies.subscribe();
        loop {
            if let Some(prepared) = self.prepared(digest) {
                return prepared;
            }
            if policies.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}

/// Checks that the records match the batch, and that a signature proves the author of each record.
fn check_records(cluster: &ClusterId, batch: &Batch, contents: &BatchContents) -> Result<(), Abstention> {
    let unproven = contents.unproven(cluster, batch).ok_or(Abstention::OtherRecords)?;
    if let Some(record) = unproven.first() {
        return Err(Abstention::UnprovenAuthor(record.digest()));
    }

    for submitted in &contents.records {
        header::read(&submitted.record, cluster)
            .map_err(|why| Abstention::InvalidRecord { digest: submitted.record.digest(), why })?;
    }
    Ok(())
}
