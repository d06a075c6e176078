//! Why a record was not found. Nothing remains of a deleted record but its sequence number, so the answer follows from
//! the records that no node could search.

use minicbor::{Decode, Encode};

use super::retention::deleted_by_all;
use crate::model::records::RecordSet;

/// The records that a search has left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Unsearched {
    /// They are sealed, or may be sealed without the node's knowledge.
    #[n(0)]
    pub records: RecordSet,
    /// The records that the node does not want: they are beyond its limits, or given up.
    #[n(1)]
    pub deleted: RecordSet,
}

/// What can be said of a record that a search has not found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Absence {
    /// All sealed records were searched.
    NeverSealed,
    /// If it was sealed, it is gone on purpose.
    Deleted,
    /// It may be among records that a validator should have.
    Unreachable,
}

impl Absence {
    /// `unsearched` is what the asking node has left out. `validators` has the answer of each validator, or `None` if it
    /// gave none.
    pub fn of(unsearched: RecordSet, given_up: &RecordSet, validators: &[Option<Unsearched>]) -> Self {
        let unsearched =
            validators.iter().flatten().fold(unsearched, |left, answer| left.intersection(&answer.records));
        if unsearched.is_empty() {
            return Self::NeverSealed;
        }

        let deleted = deleted_by_all(validators.iter().map(|answer| match answer {
            Some(answer) => answer.deleted.clone(),
            None => RecordSet::default(),
        }));
        if unsearched.without(given_up).without(&deleted).is_empty() { Self::Deleted } else { Self::Unreachable }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Genesis;

    fn up_to(last: u64) -> RecordSet {
        RecordSet::of(Genesis([1; 16]), 1..=last)
    }

    #[test]
    fn a_record_counts_as_deleted_only_if_no_validator_should_have_it() {
        let answer = |lacking, deleted| Some(Unsearched { records: up_to(lacking), deleted: up_to(deleted) });
        for (other, given_up, expected) in [
            (answer(0, 0), 0, Absence::NeverSealed),
            (answer(3, 3), 0, Absence::Deleted),
            (answer(3, 2), 0, Absence::Unreachable),
            (None, 0, Absence::Unreachable),
            (None, 4, Absence::Unreachable),
            (None, 5, Absence::Deleted),
        ] {
            let validators = [answer(5, 5), other];
            assert_eq!(Absence::of(up_to(u64::MAX), &up_to(given_up), &validators), expected, "{validators:?}");
        }
    }
}
