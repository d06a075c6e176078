//! When the leader logs the records that all validators have deleted.
//!
//! Validators at their limits delete a batch for each new one. While they all report a deletion themselves, its log
//! entry can wait. It is urgent once a validator is new, empty or has a higher limit, or the records would count as lost.

use crate::model::records::RecordSet;

/// Time between two log entries that are not urgent, ms.
const INTERVAL_MS: u64 = 60_000;

/// The leader's memory of the deletions that the state lacks.
#[derive(Debug, Default)]
pub struct DeletionLog {
    unlogged: RecordSet,
    next_entry_ms: u64,
}

impl DeletionLog {
    /// The records to log now. `reported` are those that all validators report as deleted, and `logged` those that the
    /// state has given up. `now_ms` is from a monotonic clock.
    pub fn due(&mut self, reported: &RecordSet, logged: &RecordSet, now_ms: u64) -> RecordSet {
        self.unlogged = self.unlogged.clone().union(reported).without(logged);

        let is_urgent = !self.unlogged.clone().without(reported).is_empty();
        if self.unlogged.is_empty() || now_ms < self.next_entry_ms && !is_urgent {
            return RecordSet::default();
        }

        self.next_entry_ms = now_ms.saturating_add(INTERVAL_MS);
        self.unlogged.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Genesis;

    #[test]
    fn steady_deletions_share_an_entry_until_a_validator_stops_reporting_them() {
        let up_to = |last| RecordSet::of(Genesis([1; 16]), 1..=last);
        let mut log = DeletionLog::default();
        let mut due = |reported, logged, now_ms| log.due(&up_to(reported), &up_to(logged), now_ms).len();

        assert_eq!(due(1, 0, 0), 1);
        assert_eq!(due(2, 1, 500), 0);
        assert_eq!(due(3, 1, INTERVAL_MS), 2);
        assert_eq!(due(7, 3, INTERVAL_MS + 500), 0);
        assert_eq!(due(0, 3, INTERVAL_MS + 1_000), 4);
        assert_eq!(due(0, 3, INTERVAL_MS + 1_500), 4, "the proposal has failed");
        assert_eq!(due(0, 7, INTERVAL_MS + 2_000), 0);
    }
}
