//! The series of a validator: its connections, its signatures and the rounds that it checks.

use api::status::{AlertCode, SigningPolicyView};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use rest::metrics::Series;

use crate::statements::Progress;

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

pub(crate) fn add_progress(series: &mut Series, progress: &Progress, policy: Option<SigningPolicyView>) {
    let help = "The last round that this validator has derived itself";
    series.add_gauge("validator_checked_round", help, Some(progress.checked.0));

    let problems = Family::<[(&str, &str); 1], Gauge>::default();
    for (kind, code) in [("refused", AlertCode::StatementRefused), ("unchecked", AlertCode::StatementUnchecked)] {
        let is_open = progress.alert.as_ref().is_some_and(|alert| alert.code == code.name());
        problems.get_or_create(&[("kind", kind)]).set(i64::from(is_open));
    }
    series.add("validator_statement_problem", "1 if this validator signs no statements, by the cause", problems);

    let active = Family::<[(&str, String); 1], Gauge>::default();
    if let Some(policy) = policy {
        active.get_or_create(&[("digest", policy.digest.into())]).set(i64::from(policy.name.is_some()));
    }
    series.add("validator_signing_policy", "The active signing policy: 1 if it runs on this validator", active);
}
