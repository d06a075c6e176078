//! Decides whether a certificate proves that the cluster has lost a sealed batch. See [`hold`](crate::restore::hold).

use crate::State;
use crate::model::records::Certificate;
use crate::model::records::validators::least_quorum;

impl State {
    /// Whether a quorum has signed a batch that this incarnation has not ordered.
    pub(crate) fn lacks_sealed_batch(&self, certificate: &Certificate) -> bool {
        let attestation = &certificate.attestation;
        if attestation.cluster != self.group.cluster {
            return false;
        }

        // Roots are not compared, because each attempt can have its own.
        let is_other = self.records.batches.get(&attestation.batch).is_some_and(|own| {
            let has_other_numbers = (own.first_sequence, own.count) != (attestation.first_sequence, attestation.count);
            has_other_numbers || certificate.check_ordered_ms(own.ordered_ms).is_err()
        });
        let is_unknown = attestation.batch > self.records.counters.batch;
        (is_other || is_unknown) && self.has_current_quorum(certificate)
    }

    /// Only the current set counts, because one validator may have been the quorum of an earlier one. Other signers are
    /// ignored: the lost history may have added them.
    fn has_current_quorum(&self, certificate: &Certificate) -> bool {
        let set = self.records.validators.keys();
        let mut certificate = certificate.clone();
        certificate.signatures.retain(|(signer, _)| set.contains(signer));
        if let Some(times) = &mut certificate.times {
            times.signers.retain(|time| set.contains(&time.validator));
        }
        certificate.check(&set, least_quorum(set.len())).is_ok()
    }

    /// How many validators a super must hear after its start, before it can trust that its numbers of records are unused.
    /// A batch needs as many for its seal. A validator that has never connected has signed nothing.
    pub fn validators_to_hear(&self) -> usize {
        self.records.validators.set.iter().filter(|validator| validator.has_connected).count().min(self.quorum())
    }
}
