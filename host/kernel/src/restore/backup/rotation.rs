//! Decides which backups of a folder a new one replaces.
//!
//! A timer retries a run that fails many times a day. Its backups must neither push the complete ones out of the folder,
//! nor fill the disk.

use core::num::NonZeroUsize;

use super::inventory::Outcome;

/// What a backup is worth in its folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grade {
    Complete,
    /// It lacks records, or may lack some.
    Incomplete,
    /// It has only a state, because the folder has another history, or may have one.
    OtherHistory,
}

impl From<Outcome> for Grade {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Complete(_) => Self::Complete,
            Outcome::Gap | Outcome::Uncompared => Self::Incomplete,
            Outcome::OtherHistory | Outcome::Behind => Self::OtherHistory,
        }
    }
}

/// The positions of the `earlier` backups, oldest first, that are deleted once the `new` one is on disk.
pub fn replaced(earlier: &[Grade], new: Grade, keep: NonZeroUsize) -> Vec<usize> {
    if new == Grade::Complete {
        return beyond(earlier, keep.get() - 1);
    }

    // Every backup of the other history stays, even an incomplete one.
    let is_replaced = |grade: Grade| grade == Grade::OtherHistory || grade == new;
    earlier.len().checked_sub(1).filter(|_| earlier.last().copied().is_some_and(is_replaced)).into_iter().collect()
}

/// The positions of those that may go earlier, if the disk has no space for the `new` one. A disk has space for only one
/// more backup than are kept, and a run that failed or was killed may have taken that.
pub fn surplus(earlier: &[Grade], new: Grade, keep: NonZeroUsize) -> Vec<usize> {
    if new == Grade::OtherHistory { replaced(earlier, new, keep) } else { beyond(earlier, keep.get()) }
}

/// All but the best `count` backups.
fn beyond(earlier: &[Grade], count: usize) -> Vec<usize> {
    // The sort is stable, so the incomplete backups go first, and then the oldest ones.
    let mut positions: Vec<usize> = (0..earlier.len()).collect();
    positions.sort_by_key(|position| earlier.get(*position) == Some(&Grade::Complete));
    positions.truncate(earlier.len().saturating_sub(count));
    positions
}

#[cfg(test)]
mod tests {
    use super::Grade::{Complete, Incomplete, OtherHistory};
    use super::*;

    fn deleted(earlier: &[Grade], new: Grade, keep: usize) -> Vec<usize> {
        replaced(earlier, new, NonZeroUsize::new(keep).unwrap())
    }

    fn deleted_for_space(earlier: &[Grade], new: Grade, keep: usize) -> Vec<usize> {
        surplus(earlier, new, NonZeroUsize::new(keep).unwrap())
    }

    #[test]
    fn an_incomplete_backup_replaces_only_a_previous_incomplete_one() {
        assert!(deleted(&[], Incomplete, 1).is_empty());
        assert!(deleted(&[Complete, Incomplete, Complete], Incomplete, 1).is_empty());
        assert_eq!(deleted(&[Incomplete, Complete, Incomplete], Incomplete, 1), [2]);
        assert_eq!(deleted(&[Complete, Incomplete], Incomplete, 7), [1]);
    }

    #[test]
    fn a_gap_costs_no_older_backup_when_the_retry_succeeds() {
        assert_eq!(deleted(&[Complete, Complete, Complete], Complete, 3), [0]);
        assert_eq!(deleted(&[Complete, Complete, Complete, Incomplete], Complete, 3), [3, 0]);
        assert_eq!(deleted(&[Complete, Incomplete, Complete], Complete, 3), [1]);
        assert!(deleted(&[Complete, Incomplete], Complete, 3).is_empty());
    }

    #[test]
    fn no_backup_of_another_history_is_deleted() {
        for rule in [deleted, deleted_for_space] {
            for outcome in [Outcome::OtherHistory, Outcome::Behind] {
                assert!(rule(&[Complete, Complete, Incomplete], outcome.into(), 1).is_empty());
            }
            assert_eq!(rule(&[Complete, Incomplete, OtherHistory], OtherHistory, 1), [2]);
        }
    }

    #[test]
    fn a_full_disk_costs_only_what_exceeds_the_limit() {
        assert!(deleted_for_space(&[Complete, Incomplete], Incomplete, 2).is_empty());
        assert_eq!(deleted_for_space(&[Complete, Complete, Incomplete], Incomplete, 2), [2]);
        assert_eq!(deleted_for_space(&[Complete, Complete, Complete], Incomplete, 2), [0]);
    }
}
