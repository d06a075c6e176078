//! Detects equivocation. A validator remembers what the others signed, and proves when one of them signs two roots for
//! the same batch and attempt.

use std::collections::BTreeMap;

use super::certificate::{Attestation, Certificate};
use super::validators::{Evidence, SignedAttestation};
use crate::{NodeId, Signature};

/// Maximum number of stored attestations. When it is reached, attestations of the oldest batch are dropped first. It
/// is enough for 64 validators and 64 batches: the maximum size of a set, and the maximum of `records.handed_out`.
const MAX_ATTESTATIONS: usize = 4_096;

/// Attestations by batch, attempt and validator. Callers check the signatures first.
#[derive(Clone, Debug, Default)]
pub struct Witness {
    attestations: BTreeMap<(u64, u32, NodeId), (Attestation, Signature)>,
}

/// Valid signatures from a [`Witness`], each with its signer and the attestation that it covers.
#[derive(Clone, Debug, Default)]
pub struct VerifiedSignatures(BTreeMap<NodeId, (Attestation, Signature)>);

impl VerifiedSignatures {
    pub(super) fn contains(&self, validator: &NodeId, attestation: &Attestation, signature: &Signature) -> bool {
        self.0.get(validator).is_some_and(|(signed, known)| (signed, known) == (attestation, signature))
    }
}

impl Witness {
    /// Adds an attestation. Returns evidence if the validator signed another root before. The evidence has no time yet;
    /// the leader sets it.
    pub fn record_attestation(
        &mut self,
        validator: NodeId,
        attestation: &Attestation,
        signature: Signature,
    ) -> Option<Evidence> {
        let key = (attestation.batch, attestation.attempt, validator);
        if let Some(evidence) = self.find_evidence(validator, attestation, signature) {
            return Some(evidence);
        }

        if self.attestations.len() >= MAX_ATTESTATIONS && !self.attestations.contains_key(&key) {
            self.attestations.pop_first();
        }
        self.attestations.entry(key).or_insert_with(|| (attestation.clone(), signature));
        None
    }

    /// Whether any validator signed another root for the same batch and attempt.
    pub fn has_conflict(&self, expected: &Attestation) -> bool {
        self.of_attempt(expected).any(|(_, (attestation, _))| attestation.root != expected.root)
    }

    /// The stored signatures for the same batch and attempt.
    pub fn verified_signatures(&self, attestation: &Attestation) -> VerifiedSignatures {
        VerifiedSignatures(self.of_attempt(attestation).map(|(node, signed)| (node, signed.clone())).collect())
    }

    fn of_attempt(&self, of: &Attestation) -> impl Iterator<Item = (NodeId, &(Attestation, Signature))> {
        let [first, last] = [0, u8::MAX].map(|byte| (of.batch, of.attempt, NodeId([byte; 32])));
        self.attestations.range(first..=last).map(|((.., node), signed)| (*node, signed))
    }

    /// Evidence against validators that signed this certificate and another root before.
    pub fn detect_equivocation(&self, certificate: &Certificate) -> Vec<Evidence> {
        let signatures = certificate.signatures.iter();
        let evidence_against =
            |(node, signature): &(NodeId, Signature)| self.find_evidence(*node, &certificate.attestation, *signature);
        signatures.filter_map(evidence_against).collect()
    }

    fn find_evidence(&self, validator: NodeId, attestation: &Attestation, signature: Signature) -> Option<Evidence> {
        let (earlier, earlier_signature) =
            self.attestations.get(&(attestation.batch, attestation.attempt, validator))?;
        let signed =
            |attestation: &Attestation, signature| SignedAttestation { payload: attestation.payload(), signature };
        let evidence = Evidence {
            validator,
            first: signed(earlier, *earlier_signature),
            second: signed(attestation, signature),
            now_ms: 0,
        };
        if evidence.check().is_ok() { Some(evidence) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use ed25519_dalek::{Signer as _, SigningKey};

    use super::*;
    use crate::base::envelope::{ATTESTATION_TYPE, pae};
    use crate::model::records::certificate::ProofError;
    use crate::{ClusterId, Digest, Genesis};

    struct Key(SigningKey);

    impl Key {
        fn id(&self) -> NodeId {
            NodeId(self.0.verifying_key().to_bytes())
        }

        fn sign(&self, attestation: &Attestation) -> Signature {
            Signature(self.0.sign(&pae(ATTESTATION_TYPE, &attestation.payload())).to_bytes())
        }
    }

    fn signer(number: u8) -> Key {
        Key(SigningKey::from_bytes(&[number; 32]))
    }

    fn attestation(batch: u64, root: Digest) -> Attestation {
        Attestation {
            cluster: ClusterId { id: "lab".into(), genesis: Genesis([7; 16]) },
            batch,
            attempt: 0,
            set_version: 1,
            policy: Digest([9; 32]),
            first_sequence: 1,
            count: 1,
            root,
        }
    }

    #[test]
    fn equivocation_is_detected_and_a_repeated_signature_is_not() {
        let key = signer(1);
        let mut witness = Witness::default();
        let truth = attestation(7, Digest([1; 32]));
        let lie = Attestation { root: Digest([2; 32]), ..truth.clone() };
        let later = Attestation { set_version: truth.set_version + 1, ..truth.clone() };
        let again = Attestation { attempt: 1, ..lie.clone() };
        for honest in [&truth, &truth, &later, &again] {
            assert_eq!(witness.record_attestation(key.id(), honest, key.sign(honest)), None);
        }
        assert!(!witness.has_conflict(&truth) && witness.has_conflict(&lie), "another root was signed");

        let evidence = witness.record_attestation(key.id(), &lie, key.sign(&lie)).unwrap();
        let (one, other) = evidence.check().unwrap();
        assert_eq!((evidence.validator, one.root, other.root), (key.id(), truth.root, lie.root));

        // An attestation of another validator, or with an invalid signature, proves nothing.
        assert_eq!(witness.record_attestation(signer(2).id(), &lie, signer(2).sign(&lie)), None);
        assert_eq!(witness.record_attestation(key.id(), &lie, signer(2).sign(&lie)), None);
    }

    #[test]
    fn a_certificate_proves_the_equivocation_of_a_signer() {
        let liar = signer(1);
        let honest = signer(2);
        let mut witness = Witness::default();
        let truth = attestation(7, Digest([1; 32]));
        let lie = Attestation { root: Digest([2; 32]), ..truth.clone() };
        assert_eq!(witness.record_attestation(liar.id(), &lie, liar.sign(&lie)), None);

        let signatures = [&liar, &honest].map(|key| (key.id(), key.sign(&truth))).to_vec();
        let certificate = Certificate { attestation: truth.clone(), signatures, times: None };
        let evidence = witness.detect_equivocation(&certificate);
        assert_eq!(evidence.iter().map(|item| item.validator).collect::<Vec<_>>(), [liar.id()]);

        // The same signature also proves it as a single attestation, without the certificate.
        assert_eq!(
            witness.record_attestation(liar.id(), &truth, liar.sign(&truth)).map(|evidence| evidence.validator),
            Some(liar.id())
        );
    }

    #[test]
    fn only_the_same_signature_of_the_same_signer_and_attestation_is_not_verified_again() {
        let known = signer(1);
        let other = signer(2);
        let mut witness = Witness::default();
        let truth = attestation(7, Digest([1; 32]));
        // No verification accepts this signature, so a certificate with it passes only if none takes place.
        let stored = Signature([3; 64]);
        witness.record_attestation(known.id(), &truth, stored);
        let set = [known.id(), other.id()].into();
        let verified = witness.verified_signatures(&truth);

        let check = |attestation: &Attestation, signatures: &[(NodeId, Signature)]| {
            let certificate =
                Certificate { attestation: attestation.clone(), signatures: signatures.to_vec(), times: None };
            certificate.check_with(&set, 2, &verified)
        };

        let first = (known.id(), stored);
        let second = (other.id(), other.sign(&truth));
        assert_eq!(check(&truth, &[first, second]), Ok(()));
        assert_eq!(check(&truth, &[first]), Err(ProofError::Quorum { signatures: 1, needed: 2 }));
        assert_eq!(check(&truth, &[first, first]), Err(ProofError::DuplicateSigner(known.id())));
        assert_eq!(check(&truth, &[first, (other.id(), stored)]), Err(ProofError::Signature(other.id())));
        assert_eq!(check(&truth, &[(known.id(), Signature([4; 64])), second]), Err(ProofError::Signature(known.id())));

        for changed in [attestation(7, Digest([2; 32])), Attestation { set_version: 2, ..truth.clone() }] {
            let signatures = [first, (other.id(), other.sign(&changed))];
            assert_eq!(check(&changed, &signatures), Err(ProofError::Signature(known.id())));
        }
    }

    #[test]
    fn memory_is_bounded_and_the_oldest_batch_is_dropped_first() {
        let key = signer(1);
        let mut witness = Witness::default();
        let signed = key.sign(&attestation(0, Digest([1; 32])));
        for batch in 0..2 * MAX_ATTESTATIONS as u64 {
            witness.record_attestation(key.id(), &attestation(batch, Digest([1; 32])), signed);
        }
        assert_eq!(
            (witness.attestations.len(), witness.attestations.first_key_value().unwrap().0.0),
            (MAX_ATTESTATIONS, MAX_ATTESTATIONS as u64)
        );
    }
}
