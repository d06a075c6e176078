//! Tracks how far each replica has stored the log, so that a replica that lost data is detected before it votes.
//!
//! Raft is safe only while every replica keeps what it acknowledged. A replica whose files were replaced by an older
//! copy breaks this without noticing it. So each replica stores, in its log's file, how far the others have stored the
//! log. When another replica has restarted, its own report is compared with that. Replicas also exchange what they know
//! of each other, so that a loss can be detected even after the leader that knew of it is gone.
//!
//! Only flushed data is acknowledged, so a crash is never taken for a loss. The term of the vote comes first in each
//! comparison, because a new leader may truncate entries that a replica acknowledged to an earlier one.
//!
//! A loss stays undetected if every replica that knew of the lost entries has failed for good.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use store::{Exclusion, LogPosition, Progress};
use tokio::sync::watch;

/// Maximum number of replicas in the table: more than a group has, even during changes.
const MAX_REPLICAS: usize = 32;

/// How far all replicas have stored the log, as far as this replica knows.
#[derive(Debug)]
pub struct ProgressTable {
    rows: Mutex<Rows>,
    exclusion: watch::Sender<Option<Exclusion>>,
}

#[derive(Debug)]
struct Rows {
    own: Progress,
    others: BTreeMap<u64, Progress>,
    /// Whether the file lacks the latest rows.
    changed: bool,
}

impl ProgressTable {
    pub(crate) fn new(own: Progress, others: Vec<Progress>, exclusion: Option<Exclusion>) -> Self {
        let others = others.into_iter().map(|row| (row.replica, row)).collect();
        let rows = Mutex::new(Rows { own, others, changed: false });
        Self { rows, exclusion: watch::Sender::new(exclusion) }
    }

    /// Why this replica is excluded from the group; `None` if it is not.
    pub(crate) fn exclusion(&self) -> Option<Exclusion> {
        self.exclusion.borrow().clone()
    }

    pub(crate) fn subscribe_exclusion(&self) -> watch::Receiver<Option<Exclusion>> {
        self.exclusion.subscribe()
    }

    /// Excludes this replica. The first reason stays.
    pub(crate) fn exclude(&self, why: Exclusion) {
        self.exclusion.send_if_modified(|now| {
            let first = now.is_none();
            now.get_or_insert(why);
            first
        });
    }

    /// Records that another replica acknowledged the log up to an entry, or a vote, in a leader's term.
    pub(crate) fn record_acknowledged(&self, replica: u64, last: LogPosition) {
        let mut rows = self.rows.lock();
        let row = rows.others.entry(replica).or_insert(Progress { replica, ..Progress::default() });
        if last > row.last {
            row.last = last;
            rows.changed = true;
        }
    }

    /// All rows, to be sent to another replica. `last` is how far this replica has stored the log.
    pub(crate) fn report(&self, last: LogPosition) -> Vec<Progress> {
        let rows = self.rows.lock();
        std::iter::once(Progress { last, ..rows.own }).chain(rows.others.values().copied()).collect()
    }

    /// Merges the rows that another replica sent.
    pub(crate) fn merge_reports(
        &self,
        sender: u64,
        reports: impl IntoIterator<Item = Progress>,
    ) -> Result<(), Exclusion> {
        let mut result = Ok(());
        for report in reports {
            let lost = self.merge_report(report, report.replica == sender);
            if report.replica == sender
                && let Some(lost) = lost
            {
                result = Err(lost);
            }
        }
        result
    }

    /// Merges one row. If `is_own_report`, the row describes its sender, so it contains the sender's latest start.
    /// Returns what the replica lost, if anything.
    fn merge_report(&self, report: Progress, is_own_report: bool) -> Option<Exclusion> {
        let mut rows = self.rows.lock();
        if report.replica == rows.own.replica {
            let lost = detect_loss(&report, &rows.own)?;
            drop(rows);
            self.exclude(lost);
            return None;
        }

        let Some(stored) = rows.others.get(&report.replica).copied() else {
            if rows.others.len() < MAX_REPLICAS {
                rows.others.insert(report.replica, report);
                rows.changed = true;
            }
            return None;
        };

        let (older, newer) =
            if report.starts < stored.starts && !is_own_report { (report, stored) } else { (stored, report) };
        let lost = detect_loss(&older, &newer);
        // The older row is the proof of a loss, and stays.
        let row = if lost.is_some() { older } else { Progress { last: older.last.max(newer.last), ..newer } };
        if row != stored {
            rows.others.insert(row.replica, row);
            rows.changed = true;
        }
        lost
    }

    /// Removes replicas that left the group: their ids are never used again.
    pub(crate) fn retain(&self, members: impl Fn(u64) -> bool) {
        self.rows.lock().others.retain(|replica, _| members(*replica));
    }

    /// The rows of the other replicas, if the file lacks the latest.
    pub(crate) fn take_changes(&self) -> Option<Vec<Progress>> {
        let mut rows = self.rows.lock();
        std::mem::take(&mut rows.changed).then(|| rows.others.values().copied().collect())
    }
}

/// What a replica lost between its last known progress and its latest start; `None` if nothing.
fn detect_loss(known: &Progress, started: &Progress) -> Option<Exclusion> {
    if (known.starts, known.run) == (started.starts, started.run) {
        return None;
    }
    // Each start is counted on disk first, so a repeated number means a copied disk.
    let is_copy = started.starts <= known.starts;
    if is_copy || started.at_start < known.last {
        Some(Exclusion::Incomplete { acknowledged: known.last.index, last: started.at_start.index })
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(term: u64, index: u64) -> LogPosition {
        LogPosition { term, index }
    }

    const fn start(replica: u64, starts: u64, run: u64, at_start: LogPosition) -> Progress {
        Progress { replica, starts, run, at_start, last: at(at_start.term, 0) }
    }

    fn table() -> ProgressTable {
        ProgressTable::new(start(1, 1, 10, at(1, 5)), Vec::new(), None)
    }

    #[test]
    fn a_replica_that_has_all_it_acknowledged_is_accepted() {
        let table = table();
        assert_eq!(table.merge_reports(2, [start(2, 1, 20, at(1, 5))]), Ok(()));
        table.record_acknowledged(2, at(1, 9));
        assert_eq!(table.merge_reports(2, [start(2, 2, 21, at(1, 9))]), Ok(()), "a crash");
        assert_eq!(table.merge_reports(2, [start(2, 3, 22, at(2, 6))]), Ok(()), "a later leader truncated its log");
        assert_eq!(
            table.merge_reports(2, [start(2, 5, 24, at(2, 6))]),
            Ok(()),
            "a start that no other replica noticed"
        );
    }

    #[test]
    fn a_replica_that_lost_what_it_acknowledged_is_rejected() {
        for (restored, last) in [(start(2, 2, 21, at(1, 8)), 8), (start(2, 2, 21, at(0, 12)), 12)] {
            let table = table();
            table.merge_reports(2, [start(2, 1, 20, at(1, 5))]).unwrap();
            table.record_acknowledged(2, at(1, 9));
            let lost = Exclusion::Incomplete { acknowledged: 9, last };
            for _ in 0..2 {
                assert_eq!(table.merge_reports(2, [restored]), Err(lost.clone()));
            }
        }

        let table = table();
        table.merge_reports(2, [start(2, 2, 21, at(1, 5))]).unwrap();
        assert!(table.merge_reports(2, [start(2, 2, 99, at(1, 5))]).is_err(), "a copy from before the latest start");
        assert!(table.merge_reports(2, [start(2, 1, 20, at(1, 5))]).is_err(), "an older copy");
    }

    #[test]
    fn a_replica_learns_from_any_other_that_it_lost_data() {
        let witness = table();
        let third = ProgressTable::new(start(3, 1, 30, at(1, 5)), vec![], None);
        let restored = ProgressTable::new(start(2, 2, 21, at(1, 7)), vec![], None);
        witness.record_acknowledged(2, at(1, 9));

        // The third replica met the restored one first, before it knew of the loss.
        assert_eq!(third.merge_reports(2, restored.report(at(1, 0))), Ok(()));
        assert_eq!(third.merge_reports(1, witness.report(at(1, 9))), Ok(()));
        assert!(third.merge_reports(2, restored.report(at(1, 0))).is_err());

        assert_eq!(restored.exclusion(), None);
        restored.merge_reports(3, third.report(at(1, 0))).unwrap();
        assert_eq!(restored.exclusion(), Some(Exclusion::Incomplete { acknowledged: 9, last: 7 }));
    }
}
