//! The alert and the series about the copies of sealed records.

use kernel::State;
use kernel::model::records::Validator;
use kernel::rules::records::copies::{Copies, ValidatorCounts};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use rest::metrics::Series;

use crate::findings::{Answer, Answers};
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

/// The two degrees of the problem.
pub(super) enum FewCopies {
    Scarce { records: u64, wanted: usize, incomplete: Vec<String> },
    Lost { records: u64 },
}

impl CopiesHealth {
    pub(super) fn of(state: &State, copies: &Copies) -> Self {
        let validators =
            state.records.validators.set.iter().map(|row| (row.clone(), copies.counts_of(&row.node))).collect();
        let counts = || state.records.validators.set.iter().map(|row| copies.counts_of(&row.node));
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
    pub(super) fn few_copies(&self, leads: bool) -> Answers<FewCopies> {
        let answer = match self.shortage() {
            None => Answer::Absent,
            Some(_) if !leads => Answer::Unknown,
            Some(shortage) => Answer::Present(shortage),
        };
        Answers::from(answer).conclusive_if(!self.is_uncertain)
    }

    fn shortage(&self) -> Option<FewCopies> {
        if self.lost > 0 {
            return Some(FewCopies::Lost { records: self.lost });
        }

        let lacking = self.validators.iter().filter(|(_, counts)| counts.is_some_and(|counts| counts.missing > 0));
        let incomplete = lacking.map(|(validator, _)| validator.display_name()).collect();
        (self.scarce > 0).then_some(FewCopies::Scarce { records: self.scarce, wanted: self.wanted, incomplete })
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
    use crate::alerts::Wording as _;

    #[test]
    fn the_alert_names_lost_records_first_and_then_the_incomplete_validators() {
        let validator = |name: &str, missing| {
            let row =
                Validator { node: NodeId([1; 32]), name: name.into(), address: String::new(), has_connected: true };
            (row, Some(ValidatorCounts { stored: 0, missing }))
        };
        let validators = vec![validator("old", 0), validator("new", 7)];
        let complete = CopiesHealth { is_uncertain: false, lost: 0, scarce: 0, wanted: 2, validators };
        assert!(complete.shortage().is_none());

        let copying = CopiesHealth { scarce: 7, ..complete };
        assert_eq!(
            copying.shortage().unwrap().alert().summary,
            "fewer than 2 validators store 7 sealed records; incomplete: new"
        );

        let lost = CopiesHealth { lost: 1, validators: Vec::new(), ..copying }.shortage().unwrap().alert();
        assert_eq!(lost.summary, "no validator stores 1 sealed record");
        assert!(lost.hint.contains("record import") && lost.hint.contains("record accept-loss"), "{lost:?}");
    }
}
