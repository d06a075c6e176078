//! The series of a validator: its connections and its signatures.

use prometheus_client::metrics::counter::Counter;
use rest::metrics::Series;

/// The signatures that a validator has counted. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct SignerMetrics {
    /// Signatures for batches of records, including those that this validator gathered itself.
    pub signatures: Counter,
    /// Requests for a signature that this validator refused.
    pub signatures_refused: Counter,
}

/// What a validator knows about its work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SignerFigures {
    /// Whether this validator is in the active set; `None` until a leader has sent the set.
    pub is_in_set: Option<bool>,
    /// Batches that were received and are not sealed.
    pub pending_batches: usize,
    /// Signing policies that cannot run on this validator.
    pub failed_policies: usize,
    /// Log entries from the last batch that is stored without a gap to the newest seal; 0 = all batches are stored.
    /// `None` until a leader has sent a seal.
    pub missing_entries: Option<u64>,
}

impl SignerMetrics {
    /// Adds the series of a validator that is connected to `supers` supers.
    pub fn add_to(&self, series: &mut Series, figures: SignerFigures, supers: usize) {
        series.add_gauge("validator_supers_connected", "Supers that this validator is connected to", Some(supers));
        let help = "1 if this validator is in the active set";
        series.add_gauge("validator_in_set", help, figures.is_in_set.map(u32::from));

        series.add("validator_signatures", "Signatures for batches of records", self.signatures.clone());
        let help = "Requests for a signature that this validator refused";
        series.add("validator_signatures_refused", help, self.signatures_refused.clone());

        let help = "Batches that this validator has received and that are not sealed";
        series.add_gauge("validator_pending_batches", help, Some(figures.pending_batches));
        let help = "Signing policies that cannot run on this validator";
        series.add_gauge("validator_failed_policies", help, Some(figures.failed_policies));
        let help = "Log entries between the last batch stored without a gap and the newest seal; 0 if none is missing";
        series.add_gauge("validator_missing_entries", help, figures.missing_entries);
    }
}
