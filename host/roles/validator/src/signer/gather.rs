//! Signatures: a validator signs batches at the request of a collector, gathers signatures when it is the collector
//! itself, and detects equivocation.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use kernel::base::envelope::{ATTESTATION_TYPE, TIME_TYPE};
use kernel::model::records::validators::least_quorum;
use kernel::model::records::{Attestation, Batch, Seal, SignedTime, SignedTimes};
use kernel::{Digest, NodeId, Signature};
use net::call::CallError;
use net::cluster_time::system_time_ms;
use tokio::time::timeout;
use wire::records::{AttestRequest, Attested};

use super::{AttestError, EvaluationResult, GatherError, SignatureError, Signer};

/// Maximum time that a request for a signature waits for the evaluation of the batch.
const MAX_ATTEST_WAIT: Duration = Duration::from_secs(10);
/// If a signer of the quorum gave an invalid time, the collector waits this long for each further answer. Then it
/// seals the batch without times.
const TIME_WAIT: Duration = Duration::from_millis(250);

impl Signer {
    /// Waits for a batch and the result of its evaluation; `None` after the timeout.
    async fn wait_for_result(
        &self,
        number: u64,
        attempt: u32,
        within: Duration,
    ) -> Option<(Arc<Batch>, EvaluationResult)> {
        let waiting = async {
            let mut changed = self.inner.changed.subscribe();
            loop {
                let evaluation = self
                    .lock()
                    .evaluation(number, attempt)
                    .map(|evaluation| (Arc::clone(&evaluation.batch), evaluation.result.clone()));
                if let Some((batch, mut result)) = evaluation {
                    let result = result
                        .wait_for(|result| !matches!(result, EvaluationResult::Pending))
                        .await
                        .map(|result| result.clone());
                    // An error means that the evaluation was dropped: a new attempt replaced it, or the batch was
                    // sealed.
                    if let Ok(result) = result {
                        return (batch, result);
                    }
                }

                if changed.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        };

        timeout(within, waiting).await.ok()
    }

    fn attestation(&self, batch: &Batch, root: Digest) -> Attestation {
        batch.attestation(&self.inner.cluster, self.lock().validators.version, root)
    }

    /// Records what a validator signed, to detect equivocation. The caller has checked the signature.
    fn record_attestation(&self, node: NodeId, attestation: &Attestation, signature: Signature) {
        let mut state = self.lock();
        if let Some(evidence) = state.witness.record_attestation(node, attestation, signature) {
            state.equivocations.entry(node).or_insert(evidence);
        }
    }

    /// Signs, and records the signature, so that it needs no verification when it returns in a certificate.
    fn sign(&self, attestation: &Attestation, ordered_ms: u64) -> Attested {
        let key = &self.inner.key;
        let signature = key.sign(ATTESTATION_TYPE, &attestation.payload());
        self.record_attestation(key.id(), attestation, signature);
        // The cluster's time comes from the supers. Only the validator's own clock is a second witness.
        let seen_ms = system_time_ms();
        let time_signature = key.sign(TIME_TYPE, &SignedTime::payload(attestation, ordered_ms, seen_ms));
        Attested { signature, time: SignedTime { validator: key.id(), seen_ms, signature: time_signature } }
    }

    /// Answers another validator's request for a signature. This validator signs only if its own signature table has
    /// the same root for the batch.
    pub async fn attest(&self, from: NodeId, request: &AttestRequest) -> Result<Attested, AttestError> {
        let answer = self.answer_request(from, request).await;
        let metrics = &self.inner.metrics;
        let counter = if answer.is_ok() { &metrics.signatures } else { &metrics.signatures_refused };
        counter.inc();
        answer
    }

    async fn answer_request(&self, from: NodeId, request: &AttestRequest) -> Result<Attested, AttestError> {
        #[cfg(feature = "testing")]
        if self.inner.faults.mute.load(std::sync::atomic::Ordering::Relaxed) {
            return std::future::pending().await;
        }
        if self.lock().validators.get(&from).is_none() {
            return Err(AttestError::UnknownCaller);
        }
        if !request.attestation.is_signed_by(&from, &request.signature) {
            return Err(AttestError::InvalidSignature);
        }

        let within = self.lock().collector_timeout.min(MAX_ATTEST_WAIT);
        let Attestation { batch: number, attempt, .. } = request.attestation;
        let result = self.wait_for_result(number, attempt, within).await;

        // Record only attestations for batches that this validator has received. The number of stored attestations is
        // limited, and a validator that invents batches must not displace the others.
        if let Some((batch, _)) = &result
            && batch.attempt == attempt
        {
            self.record_attestation(from, &request.attestation, request.signature);
        }

        let (batch, root) = match result {
            Some((batch, EvaluationResult::Persisted { root, .. })) => (batch, root),
            Some((_, EvaluationResult::Abstains(why))) => return Err(why.into()),
            Some((_, EvaluationResult::Pending)) | None => {
                return Err(AttestError::Abstains(self.pending_reason(number, attempt).into()));
            }
        };

        let ours = self.attestation(&batch, root);
        if ours == request.attestation {
            return Ok(self.sign(&ours, batch.ordered_ms));
        }

        if (ours.attempt, &ours.cluster) == (request.attestation.attempt, &request.attestation.cluster)
            && ours.root != request.attestation.root
        {
            tracing::error!(
                batch = ours.batch, %from, ours = %ours.root, theirs = %request.attestation.root,
                "another validator signed a different root for this batch"
            );
            return Err(AttestError::OtherRoot(ours.root));
        }
        Err(AttestError::OtherAttempt)
    }

    /// Gathers the signatures of a batch and returns its seal.
    pub async fn gather(&self, number: u64, attempt: u32) -> Result<Seal, GatherError> {
        let (quorum, timeout_per_validator, set) = {
            let state = self.lock();
            (
                state.quorum.max(least_quorum(state.validators.set.len())),
                state.collector_timeout,
                state.validators.set.clone(),
            )
        };

        let pending = || GatherError::Abstains(self.pending_reason(number, attempt).into());
        let (batch, result) = self.wait_for_result(number, attempt, timeout_per_validator).await.ok_or_else(pending)?;
        let (codes, root) = match result {
            EvaluationResult::Persisted { codes, root } => (codes, root),
            EvaluationResult::Abstains(why) => return Err(why.into()),
            EvaluationResult::Pending => return Err(pending()),
        };
        if batch.attempt != attempt {
            return Err(GatherError::AttemptEnded { requested: attempt, current: batch.attempt });
        }

        let attestation = self.attestation(&batch, root);
        let Attested { signature, time } = self.sign(&attestation, batch.ordered_ms);
        let mut signatures = vec![(self.inner.key.id(), signature)];
        let mut times = vec![time];
        self.inner.metrics.signatures.inc();

        let request = AttestRequest { signature, attestation: attestation.clone() };
        #[cfg(feature = "testing")]
        let request = if self.inner.faults.sends_wrong_root.load(std::sync::atomic::Ordering::Relaxed) {
            let wrong = Attestation { root: Digest::of(b"wrong root"), ..attestation.clone() };
            AttestRequest { signature: self.inner.key.sign(ATTESTATION_TYPE, &wrong.payload()), attestation: wrong }
        } else {
            request
        };

        let others = set.into_iter().filter(|other| other.node != self.inner.key.id());
        let mut answers: FuturesUnordered<_> = others
            .map(|other| {
                let name = other.display_name();
                let answer = self.inner.peers.request_signature(other.node, other.address, request.clone());
                async move { (other.node, name, timeout(timeout_per_validator, answer).await) }
            })
            .collect();

        let mut missing = Vec::new();
        while times.len() < quorum {
            let next = if signatures.len() < quorum {
                answers.next().await
            } else {
                timeout(TIME_WAIT, answers.next()).await.unwrap_or_default()
            };
            let Some((node, name, answer)) = next else { break };

            let why = match answer {
                Ok(Ok(Attested { signature, time })) if attestation.is_signed_by(&node, &signature) => {
                    self.record_attestation(node, &attestation, signature);
                    signatures.push((node, signature));
                    if time.validator == node && time.is_valid(&attestation, batch.ordered_ms) {
                        times.push(time);
                    }
                    continue;
                }
                Ok(Ok(_)) => {
                    tracing::warn!(batch = number, %node, "invalid signature");
                    SignatureError::Invalid
                }
                Ok(Err(why)) => why,
                Err(_) => CallError::Timeout.into(),
            };
            tracing::debug!(batch = number, %node, why = why.to_string(), "no signature");
            missing.push((name, why));
        }

        if signatures.len() < quorum {
            return Err(GatherError::NoQuorum { signatures: signatures.len(), quorum, missing, codes: codes.to_vec() });
        }

        if self.lock().witness.has_conflict(&attestation) {
            // A validator has signed another root for this batch. If it also signs this root, that proves equivocation,
            // so receive the remaining answers in the background.
            let signer = self.clone();
            let attestation = attestation.clone();
            self.spawn(async move {
                while let Some((node, _, answer)) = answers.next().await {
                    if let Ok(Ok(Attested { signature, .. })) = answer
                        && attestation.is_signed_by(&node, &signature)
                    {
                        signer.record_attestation(node, &attestation, signature);
                    }
                }
            });
        }

        #[cfg(feature = "testing")]
        if self.inner.faults.withholds_certificate.load(std::sync::atomic::Ordering::Relaxed) {
            return Err(GatherError::Withheld);
        }

        signatures.sort_unstable_by_key(|(node, _)| *node);
        times.sort_unstable_by_key(|time| time.validator);
        let times = (times.len() >= quorum).then_some(SignedTimes { ordered_ms: batch.ordered_ms, signers: times });
        let set_version = attestation.set_version;
        Ok(Seal { batch: number, attempt, set_version, codes: (*codes).clone(), signatures, times })
    }

    /// Compares the certificate of a sealed batch with the attestations that this validator has received. A signer that
    /// signed another root before has equivocated.
    pub fn detect_equivocation(&self, batch: &Batch) {
        let Some(certificate) = batch.certificate(&self.inner.cluster) else { return };
        let mut state = self.lock();
        for evidence in state.witness.detect_equivocation(&certificate) {
            state.equivocations.entry(evidence.validator).or_insert(evidence);
        }
    }
}
