//! Notes the [tenure](crate::model::records::tenure) of each set of validators: the numbers and times of all that it has
//! sealed. After the set has ended, its keys prove nothing outside that tenure.
//!
//! The present set's tenure grows with each seal, so it has a field of its own in `state.records`. When the set ends, the
//! tenure moves to `validators.limits`. A restore drops the present tenure, because the set may have sealed more after the
//! backup. The set then stays *open*: it counts up to the [end of its incarnation](super::incarnation_end).

use crate::model::records::{Certificate, ProofScope, SetLimits, Tenure};
use crate::{Effects, Feature, FeatureLevel, State};

impl State {
    /// Adds a sealed proof to the tenure of the present set.
    pub(crate) fn extend_tenure(&mut self, proof: &ProofScope<'_>) {
        if self.has(Feature::Tenures) {
            self.records.extend_tenure(proof);
        }
    }

    /// Stores the tenure of the present set, which is about to end.
    pub(super) fn end_tenure(&mut self) {
        let version = self.records.validators.version;
        if version == 0 || !self.has(Feature::Tenures) {
            return;
        }

        // If a certificate has proved that the cluster lost records, the set has sealed more than is noted here.
        let noted = self.records.replace_tenure(None).unwrap_or_default();
        let tenure = if self.has_lost_records() { Tenure::UNLIMITED } else { noted };
        self.records.validators_mut().limits.get_or_insert_default().tenures.insert(version, tenure);
    }

    /// Makes the tenure of an ended set unlimited, because a certificate proves a batch of that set that the cluster has lost.
    pub(crate) fn lift_tenure(&mut self, lost: &Certificate, effects: &mut Effects) {
        let limits = self.records.validators_mut().limits.as_mut();
        if let Some(tenure) = limits.and_then(|limits| limits.tenures.get_mut(&lost.attestation.set_version)) {
            *tenure = Tenure::UNLIMITED;
            self.publish_keys(effects);
        }
    }

    /// When the cluster reaches [`Feature::Tenures`], limits all its sets to the numbers that are sealed by now.
    pub(crate) fn begin_tenures(&mut self, from: FeatureLevel, effects: &mut Effects) {
        if from.has(Feature::Tenures) || !self.has(Feature::Tenures) || self.records.validators.version == 0 {
            return;
        }

        self.records.replace_tenure(Some(self.assumed_tenure()));
        self.records.validators_mut().limits = Some(self.assumed_limits());
        self.publish_keys(effects);
    }

    /// The limits of the ended sets of a state that has noted no tenures.
    pub(super) fn assumed_limits(&self) -> SetLimits {
        let tenure = self.assumed_tenure();
        let ended =
            self.records.validators.sets.iter().filter(|(version, _)| *version < self.records.validators.version);
        SetLimits { tenures: ended.map(|(version, _)| (*version, tenure)).collect(), ..SetLimits::default() }
    }

    /// For a set whose tenure was never noted: it cannot have sealed more than the cluster has sealed by now.
    fn assumed_tenure(&self) -> Tenure {
        if self.has_lost_records() {
            return Tenure::UNLIMITED;
        }

        // The newest batches may still be open.
        let mut last_record = self.records.counters.sequence;
        let mut last_batch = self.records.counters.batch;
        while let Some(open) = self.records.batches.get(&last_batch).filter(|batch| batch.sealed.is_none()) {
            last_record = open.first_sequence - 1;
            last_batch -= 1;
        }
        Tenure::unknown(last_record, last_batch, self.ledger.statement.map_or(0, |last| last.round.0))
    }

    /// Stores the validators after a change of tenures or withdrawals, and makes all nodes fetch the directory.
    pub(super) fn publish_keys(&mut self, effects: &mut Effects) {
        if self.has(Feature::Tenures) {
            self.records.note_changed_keys(effects.index);
        }
        self.announce_validators(effects);
    }
}
