//! Sealing of batches: a quorum of the validator set has signed the root, which makes the records final.
//!
//! The *root* is the Merkle hash over the records and their verdicts. A refused record is final too, and keeps its
//! sequence number. A *quorum* is more than two thirds of the validators; `records.quorum` can require more.
//!
//! One validator collects the signatures, and the supers need not trust it. A [`Seal`] contains no root, only the
//! policy's code for each record. Every super computes the root from those codes and the ordered records, and verifies
//! the signatures against it. A changed verdict gives another root, for which the signatures are invalid.
//!
//! ```text
//! records      r1   r2   r3
//! codes        0    2    0    r1 and r3 are signed; r2 is refused with the policy's second reason
//! signatures   a, b, d        3 of 4 validators: the batch is sealed
//! ```
//!
//! The seal also removes the records' bodies from the supers' state. Each signer has stored them before it signed.

use crate::model::policies::Slot;
use crate::model::records::certificate::leaves;
use crate::model::records::review::{POLICY_FAULT, POLICY_FAULT_REASON, verdicts};
use crate::model::records::{Attestation, Batch, Certificate, ProofScope, Proofs, Seal, StoredSeal, tree};
use crate::{ClusterEvent, ClusterId, Digest, Effects, Feature, Rejection, Reply, State};

impl Batch {
    /// The attestation of the batch's current attempt with this root, for this version of the set.
    pub fn attestation(&self, cluster: &ClusterId, set_version: u64, root: Digest) -> Attestation {
        Attestation {
            cluster: cluster.clone(),
            batch: self.number,
            attempt: self.attempt,
            set_version,
            policy: self.policy,
            first_sequence: self.first_sequence,
            count: self.count,
            root,
        }
    }

    /// Its certificate; `None` while it is not sealed.
    pub fn certificate(&self, cluster: &ClusterId) -> Option<Certificate> {
        let sealed = self.sealed.as_ref()?;
        let attestation = self.attestation(cluster, sealed.set_version, sealed.root);
        Some(Certificate { attestation, signatures: sealed.signatures.clone(), times: sealed.times.clone() })
    }

    /// The proofs of its records; `None` while it is not sealed, and after its digests have been dropped.
    pub fn proofs(&self, cluster: &ClusterId) -> Option<Proofs> {
        let sealed = self.sealed.as_ref()?;
        let certificate = self.certificate(cluster)?;
        let verdicts = sealed.verdicts();
        let leaves = leaves(self.first_sequence, self.records.iter().map(|entry| entry.digest).zip(&verdicts));
        if leaves.is_empty() { None } else { Some(Proofs::new(certificate, verdicts, leaves)) }
    }
}

impl State {
    /// The attestation of a batch with these codes. `None` if the policy does not have a code, or if the numbers of
    /// codes and records differ.
    pub fn attestation(&self, batch: &Batch, codes: &[u16]) -> Option<Attestation> {
        let reasons = self.policies.get(&batch.policy).map_or(&[][..], |row| &row.description.reasons);
        let verdicts = verdicts(codes, reasons).filter(|verdicts| verdicts.len() == batch.records.len())?;
        let digests = batch.records.iter().map(|entry| entry.digest);
        let root = tree::root(leaves(batch.first_sequence, digests.zip(&verdicts)));
        Some(batch.attestation(&self.group.cluster, self.records.validators.version, root))
    }

    /// Seals a batch that a quorum of the validator set has signed. Repeating it for a sealed batch changes nothing.
    pub(crate) fn seal(&mut self, seal: &Seal, effects: &mut Effects) -> Result<Reply, Rejection> {
        let batch = self.records.batches.get(&seal.batch).ok_or(Rejection::UnknownBatch)?;
        if batch.sealed.is_some() {
            return Ok(Reply::Done);
        }
        self.check_record_numbers()?;
        if seal.attempt != batch.attempt {
            return Err(Rejection::StaleAttempt { attempt: batch.attempt });
        }
        if seal.set_version != self.records.validators.version {
            return Err(Rejection::StaleSet { version: self.records.validators.version });
        }

        // Compute the root here, so that the signatures also prove the verdicts.
        let unsigned = |why: &str| Rejection::Unsigned { why: why.to_string() };
        let attestation = self
            .attestation(batch, &seal.codes)
            .ok_or_else(|| unsigned("the verdicts do not match the batch and the signing policy"))?;
        let root = attestation.root;

        let mut signatures = seal.signatures.clone();
        signatures.sort_unstable_by_key(|(node, _)| *node);
        let times = seal.times.clone().filter(|_| self.has(Feature::SignedTimes));
        let certificate = Certificate { attestation, signatures, times };
        certificate
            .check_ordered_ms(batch.ordered_ms)
            .and_then(|()| certificate.check(&self.records.validators.keys(), self.quorum()))
            .map_err(|why| unsigned(&why.to_string()))?;

        let number = seal.batch;
        let described = self.policies.get(&batch.policy).map_or(&[][..], |row| &row.description.reasons);
        let mut used: Vec<u16> = seal.codes.iter().copied().filter(|code| *code != 0).collect();
        used.sort_unstable();
        used.dedup();
        let text = |code: u16| described.get(usize::from(code) - 1).map_or(POLICY_FAULT_REASON, |text| text.as_str());
        let reasons = used.into_iter().map(|code| (code, text(code).to_string())).collect();

        self.extend_tenure(&ProofScope::of_batch(&certificate));
        let sealed = StoredSeal {
            log_index: effects.index,
            previous: self.records.counters.sealed_at,
            set_version: seal.set_version,
            root,
            codes: seal.codes.clone(),
            reasons,
            signatures: certificate.signatures,
            times: certificate.times,
        };
        let batch = self.records.seal(number, sealed).ok_or(Rejection::UnknownBatch)?;
        if seal.codes.contains(&POLICY_FAULT) && self.slot(Slot::Signing).row.active == Some(batch.policy) {
            self.note_failure(Slot::Signing, None, false);
        }
        effects.events.push(ClusterEvent::Sealed(batch));
        Ok(Reply::Done)
    }
}
