//! The earlier incarnations, and the signs of lost history.

use crate::model::points::PayoutError;
use crate::model::restore::{MissingRounds, RestoreReport};
use crate::{ClusterId, Feature, Genesis, Rejection, State};

impl State {
    /// The ancestors to send to a node that names `cluster`; empty for another id. The node's incarnation may be younger
    /// than the backup, so only the node can find out whether both have an ancestor in common.
    pub fn ancestors_for(&self, cluster: &str) -> Vec<Genesis> {
        let named = cluster.parse::<ClusterId>().ok().filter(|named| named.id == self.group.cluster.id);
        named.map_or_else(Vec::new, |_| self.ancestors().to_vec())
    }

    /// Genesis of each earlier incarnation of this cluster, the latest last.
    pub fn ancestors(&self) -> &[Genesis] {
        self.restores.history.as_ref().map_or(&[], |restored| &restored.ancestors)
    }

    pub(crate) fn check_hold(&self) -> Result<(), PayoutError> {
        if self.unconfirmed_restore().is_some() && self.check_confirmable().is_ok() {
            return Err(PayoutError::UnconfirmedRestore);
        }
        if self.has_lost_history() { Err(PayoutError::MissingRounds) } else { Ok(()) }
    }

    /// Whether a validator has reported history that the cluster lacks, so that the cluster must be restored.
    pub fn has_lost_history(&self) -> bool {
        self.missing_rounds().next().is_some()
    }

    /// Whether a certificate has proved that the cluster would give sealed numbers to other records.
    pub fn has_lost_records(&self) -> bool {
        self.missing_rounds().any(|missing| missing.sealed_batch.is_some())
    }

    pub(crate) fn check_record_numbers(&self) -> Result<(), Rejection> {
        if self.has_lost_records() { Err(Rejection::LostHistory) } else { Ok(()) }
    }

    /// The reports of validators that no admin has confirmed.
    pub fn missing_rounds(&self) -> impl Iterator<Item = &MissingRounds> {
        self.restores.missing_rounds.iter().flatten().filter(|missing| !missing.is_confirmed)
    }

    pub(crate) fn check_confirmable(&self) -> Result<(), Rejection> {
        if self.has(Feature::LostHistory) && self.has_lost_history() { Err(Rejection::LostHistory) } else { Ok(()) }
    }

    /// The report of the last restore, until an admin confirms it.
    pub fn unconfirmed_restore(&self) -> Option<&RestoreReport> {
        self.restores.history.as_ref()?.report.as_ref()
    }
}
