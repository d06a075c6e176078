//! The alert about backups that have stopped.

use kernel::State;
use kernel::restore::backup::is_overdue;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OldBackup {
    /// `None` if there was none since the cluster was created or restored.
    pub(super) last_ms: Option<u64>,
    pub(super) max_age_hours: u64,
}

/// A `max_age_hours` of 0 turns the alert off.
pub(super) fn old_backup(state: &State, now_ms: u64, max_age_hours: u64) -> Option<OldBackup> {
    let is_old = max_age_hours > 0 && state.is_created() && is_overdue(state.backup_age_ms(now_ms), max_age_hours);
    is_old.then_some(OldBackup { last_ms: state.restores.last_backup_ms, max_age_hours })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::Wording as _;

    #[test]
    fn only_a_set_limit_raises_the_alert() {
        let mut state = State::default();
        state.group.for_test().cluster = kernel::testing::cluster_id();
        assert_eq!(old_backup(&state, 0, 0), None);
        assert!(old_backup(&state, 0, 26).unwrap().alert().summary.contains("no complete backup"));

        state.restores.for_test().last_backup_ms = Some(0);
        assert_eq!(old_backup(&state, 26 * 3_600_000, 26), None);
        assert!(old_backup(&state, 26 * 3_600_000 + 1, 26).unwrap().alert().summary.contains("26 hours"));
    }
}
