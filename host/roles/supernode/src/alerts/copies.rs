//! The alert and the series about the copies of sealed records.

use api::view::{Alert, AlertCode};
use kernel::State;
use kernel::base::format::pluralize;
use kernel::records::copies::{Copies, ValidatorCounts};
use kernel::records::validators::Validator;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use rest::metrics::Series;

use super::Findings;
use crate::metrics::{ByNode, gauge_value};

#[derive(Clone, Debug, Default)]
pub struct CopiesHealth {
    /// Records without a copy.
    lost: u64,
    /// Whether some records have enough copies only if a validator that has not reported stores them. That raises no
    /// alert, but ends none either.
    is_uncertain: bool,
    /// Records with fewer than `wanted` copies, but at least one.
    scarce: u64,
    wanted: usize,
    /// The validators of the set, with their counts if those are known.
    validators: Vec<(Validator, Option<ValidatorCounts>)>,
}

impl CopiesHealth {
    pub(super) fn of(state: &State, copies: &Copies) -> Self {
        let validators = state.validators.set.iter().map(|row| (row.clone(), copies.counts_of(&row.node))).collect();
        let counts = || state.validators.set.iter().map(|row| copies.counts_of(&row.node));
        let complete = counts().flatten().filter(|counts| counts.stored >= copies.sealed()).count();
        let has_unreported = counts().any(|counts| counts.is_none());

        Self {
            lost: copies.lost().len(),
            is_uncertain: has_unreported && copies.sealed() > 0 && complete < copies.wanted(),
            scarce: copies.scarce().len(),
            wanted: copies.wanted(),
            validators,
        }
    }

    /// Only the leader raises the alert, but validators report their copies to all supers.
    pub(super) fn findings(&self, leads: bool) -> Findings {
        let alert = self.alert();
        let mut findings = Findings::default();
        findings.rule_out_others(AlertCode::RecordsFewCopies, !self.is_uncertain && (leads || alert.is_none()));
        findings.extend(alert.filter(|_| leads));
        findings
    }

    /// Scarce and lost records are two degrees of one problem.
    fn alert(&self) -> Option<Alert> {
        let records = |count: &u64| pluralize(count, "sealed record", "sealed records");
        if self.lost > 0 {
            let hint = "add a validator that has them with `pingward validators add`, or give one a backup with `pingward \
                        record import FILE`; a follower may still have them. If no copy is left, `pingward record \
                        accept-loss --reason TEXT` ends this alert";
            let alert = AlertCode::RecordsFewCopies.alert(format!("no validator stores {}", records(&self.lost)), hint);
            return Some(alert.graded(1, "copies", "none"));
        }
        if self.scarce == 0 {
            return None;
        }

        let lacking = self.validators.iter().filter(|(_, counts)| counts.is_some_and(|counts| counts.missing > 0));
        let lacking: Vec<String> = lacking.map(|(validator, _)| validator.display_name()).collect();
        let alert = AlertCode::RecordsFewCopies.alert(
            format!(
                "fewer than {} validators store {}; incomplete: {}",
                self.wanted,
                records(&self.scarce),
                lacking.join(", ")
            ),
            "running validators copy them, so remove and stop none meanwhile; `pingward validators list` shows the \
             progress. If there is none, read the logs of the incomplete validators",
        );
        Some(alert.graded(0, "copies", "few"))
    }

    pub(crate) fn add_to(&self, series: &mut Series) {
        let stored = Family::<ByNode, Gauge>::default();
        let missing = Family::<ByNode, Gauge>::default();
        for (validator, counts) in &self.validators {
            let Some(counts) = counts else { continue };
            let label = ByNode { node: validator.node.to_string(), name: validator.name.clone() };
            stored.get_or_create(&label).set(gauge_value(counts.stored));
            missing.get_or_create(&label).set(gauge_value(counts.missing));
        }

        series.add("validators_records_stored", "Sealed records that a validator stores, by its last report", stored);
        series.add("validators_records_missing", "Sealed records that a validator lacks within its limits", missing);
        let help = "Sealed records that some validators store, but fewer than a quorum";
        series.add_gauge("records_scarce", help, Some(self.scarce));
        series.add_gauge("records_lost", "Sealed records that no validator stores", Some(self.lost));
    }
}

#[cfg(test)]
mod tests {
    use kernel::NodeId;

    use super::*;

    #[test]
    fn the_alert_names_lost_records_first_and_then_the_incomplete_validators() {
        let validator = |name: &str, missing| {
            let row =
                Validator { node: NodeId([1; 32]), name: name.into(), address: String::new(), has_connected: true };
            (row, Some(ValidatorCounts { stored: 0, missing }))
        };
        let validators = vec![validator("old", 0), validator("new", 7)];
        let complete = CopiesHealth { is_uncertain: false, lost: 0, scarce: 0, wanted: 2, validators };
        assert_eq!(complete.alert(), None);

        let copying = CopiesHealth { scarce: 7, ..complete };
        assert_eq!(copying.alert().unwrap().summary, "fewer than 2 validators store 7 sealed records; incomplete: new");

        let lost = CopiesHealth { lost: 1, validators: Vec::new(), ..copying }.alert().unwrap();
        assert_eq!(lost.summary, "no validator stores 1 sealed record");
        assert!(lost.hint.contains("record import") && lost.hint.contains("record accept-loss"), "{lost:?}");
    }
}
