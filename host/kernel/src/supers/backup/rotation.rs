//! Decides which backups of a folder a new one replaces.
//!
//! A backup has a *gap* if it lacks sealed records. A timer retries such a run many times a day, and must not push the
//! complete backups out of the folder.

use core::num::NonZeroUsize;

/// The positions of the earlier backups to delete. `earlier_gaps` says for each one, oldest first, whether it has a gap.
pub fn replaced(earlier_gaps: &[bool], has_gap: bool, keep: NonZeroUsize) -> Vec<usize> {
    if has_gap {
        let previous = earlier_gaps.iter().enumerate().next_back();
        return previous.filter(|(_, had_gap)| **had_gap).map(|(position, _)| position).into_iter().collect();
    }

    // The sort is stable, so the backups with gaps go first, and then the oldest ones.
    let mut positions: Vec<usize> = (0..earlier_gaps.len()).collect();
    positions.sort_by_key(|position| earlier_gaps.get(*position) != Some(&true));
    positions.truncate(earlier_gaps.len().saturating_sub(keep.get() - 1));
    positions
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deleted(earlier_gaps: &[bool], has_gap: bool, keep: usize) -> Vec<usize> {
        replaced(earlier_gaps, has_gap, NonZeroUsize::new(keep).unwrap())
    }

    #[test]
    fn a_backup_with_a_gap_replaces_only_a_previous_one_with_a_gap() {
        assert!(deleted(&[], true, 1).is_empty());
        assert!(deleted(&[false, true, false], true, 1).is_empty());
        assert_eq!(deleted(&[true, false, true], true, 1), [2]);
        assert_eq!(deleted(&[false, true], true, 7), [1]);
    }

    #[test]
    fn a_gap_costs_no_older_backup_when_the_retry_succeeds() {
        assert_eq!(deleted(&[false, false, false], false, 3), [0]);
        assert_eq!(deleted(&[false, false, false, true], false, 3), [3, 0]);
        assert_eq!(deleted(&[false, true, false], false, 3), [1]);
        assert!(deleted(&[false, true], false, 3).is_empty());
    }
}
