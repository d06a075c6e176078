//! The merge of outcomes at feature levels 5 and 6.

use crate::model::checks::result::CheckOutcome;

/// One super without a result outweighed the failures at all others.
pub(crate) fn merge_outcomes(outcomes: impl Iterator<Item = CheckOutcome>) -> CheckOutcome {
    let priority = |outcome: &CheckOutcome| match outcome {
        CheckOutcome::Failed => 0,
        CheckOutcome::Unknown => 1,
        CheckOutcome::Passed => 2,
    };
    outcomes.max_by_key(priority).unwrap_or_default()
}
