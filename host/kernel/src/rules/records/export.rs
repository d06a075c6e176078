//! Decides which records an export has left out, and why.

use super::copies::Holdings;
use crate::model::records::RecordSet;

/// What a node knows about all records at one moment.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    pub own: Holdings,
    /// The records that the node should store, and does not.
    pub missing: RecordSet,
    /// The records that the supers list as sealed, and as given up.
    pub sealed: RecordSet,
    pub given_up: RecordSet,
}

impl Inventory {
    /// Every record that is known to have been sealed.
    pub fn all(&self) -> RecordSet {
        let others = [&self.own.stored, &self.own.deleted, &self.missing, &self.given_up];
        others.into_iter().fold(self.sealed.clone(), RecordSet::union)
    }
}

/// The records that an export does not have. Only the `missing` ones make it fail.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Omissions {
    pub missing: RecordSet,
    pub deleted: RecordSet,
    pub given_up: RecordSet,
}

impl Omissions {
    /// `due` was sealed when the export began. The export has `read` its records between `before` and `after`.
    pub fn of(due: &RecordSet, read: &RecordSet, before: &Inventory, after: &Inventory) -> Self {
        // A record that was stored all the time and was not read precedes the export's start.
        let always_stored = before.own.stored.clone().intersection(&after.own.stored);
        let absent = due.clone().without(read).without(&always_stored);

        // A record that is stored by now has filled a gap behind the reader.
        let wanted = after.missing.clone().union(&after.own.stored);
        let missing = absent.clone().intersection(&wanted);

        let on_purpose = absent.without(&missing);
        let given_up = on_purpose.clone().intersection(&after.given_up).without(&after.own.deleted);
        Self { missing, deleted: on_purpose.without(&given_up), given_up }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Genesis;

    fn set(sequences: &[u64]) -> RecordSet {
        sequences.iter().map(|sequence| (Genesis([1; 16]), *sequence..=*sequence)).collect()
    }

    fn inventory(stored: &[u64], deleted: &[u64], missing: &[u64]) -> Inventory {
        let own = Holdings { stored: set(stored), deleted: set(deleted), ..Holdings::default() };
        Inventory { own, missing: set(missing), ..Inventory::default() }
    }

    #[test]
    fn a_gap_that_is_filled_behind_the_reader_is_missing() {
        let before = inventory(&[1, 3], &[], &[2, 4, 5]);
        let after = inventory(&[1, 2, 3, 4], &[], &[5]);

        let omissions = Omissions::of(&before.all(), &set(&[1, 3, 4]), &before, &after);
        assert_eq!(omissions, Omissions { missing: set(&[2, 5]), ..Omissions::default() });
    }

    #[test]
    fn records_before_the_start_and_newer_ones_are_not_missing() {
        let before = inventory(&[1, 2], &[], &[]);
        let after = inventory(&[1, 2, 4], &[], &[3]);

        assert_eq!(Omissions::of(&before.all(), &set(&[2]), &before, &after), Omissions::default());
    }

    #[test]
    fn records_that_are_gone_on_purpose_are_named_unless_they_were_read() {
        let before = Inventory { given_up: set(&[1, 5]), ..inventory(&[2, 3, 4], &[1], &[]) };
        let after = Inventory { given_up: set(&[1, 5]), ..inventory(&[4], &[1, 2, 3], &[]) };

        let omissions = Omissions::of(&before.all(), &set(&[2, 4]), &before, &after);
        assert_eq!(omissions, Omissions { missing: set(&[]), deleted: set(&[1, 3]), given_up: set(&[5]) });
    }
}
