//! What the validators have reported of their audits. Statements, records and alerts all read it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kernel::{NodeId, Term};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use wire::statements::AuditReport;

use crate::group::Group;

/// A running validator reports within this time after a super's group has begun to work, because it tries to connect every ten seconds.
pub(crate) const FIRST_REPORT_WITHIN: Duration = Duration::from_secs(15);

/// The last report of each validator to this super, with the term in which it arrived. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct AuditReports {
    reports: Arc<Mutex<BTreeMap<NodeId, (Term, AuditReport)>>>,
    /// Changes when a validator has reported for the first time.
    first_report: watch::Sender<()>,
    /// When this process first saw a working group.
    started: Arc<OnceLock<Instant>>,
}

impl AuditReports {
    /// The last report of a validator.
    pub fn get(&self, validator: &NodeId) -> Option<AuditReport> {
        self.lock().get(validator).map(|(_, report)| report.clone())
    }

    /// Stores a report that has arrived in this term. Returns whether it is the validator's first.
    pub(crate) fn insert(&self, validator: NodeId, term: Term, report: AuditReport) -> bool {
        self.lock().insert(validator, (term, report)).is_none()
    }

    /// Wakes those who wait for first reports, and forgets the nodes that are no longer validators.
    pub(crate) fn note_first(&self, is_validator: impl Fn(&NodeId) -> bool) {
        self.lock().retain(|node, _| is_validator(node));
        self.first_report.send_replace(());
    }

    /// The last report of each validator.
    pub(crate) fn all(&self) -> Vec<(NodeId, AuditReport)> {
        self.lock().iter().map(|(node, (_, report))| (*node, report.clone())).collect()
    }

    /// The last report of a validator, if it arrived in this term.
    pub(crate) fn of_term(&self, validator: &NodeId, term: Term) -> Option<AuditReport> {
        self.lock().get(validator).filter(|(arrived, _)| *arrived == term).map(|(_, report)| report.clone())
    }

    /// Ends when the group works for the first time, which begins the time in which validators can report.
    pub(crate) async fn watch_start(&self, group: &Group) {
        while group.linearizable().await.is_err() {
            sleep(Duration::from_secs(1)).await;
        }
        self.started();
    }

    fn started(&self) -> Instant {
        *self.started.get_or_init(Instant::now)
    }

    /// Whether a running validator may not have reached this super yet.
    pub(crate) fn is_shortly_after_start(&self) -> bool {
        self.started.get().is_none_or(|started| started.elapsed() < FIRST_REPORT_WITHIN)
    }

    /// Waits for the validators that may still report, shortly after a start, that this super runs on old data.
    pub async fn wait_for_first(&self, validators: &BTreeSet<NodeId>) {
        let mut changes = self.first_report.subscribe();
        let has_all = |(): &()| validators.iter().all(|validator| self.lock().contains_key(validator));
        let _some_are_down = timeout_at(self.started() + FIRST_REPORT_WITHIN, changes.wait_for(has_all)).await;
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, (Term, AuditReport)>> {
        self.reports.lock()
    }
}

#[cfg(test)]
mod tests {
    use kernel::RoundId;

    use super::*;

    #[test]
    fn a_report_is_current_only_in_its_term() {
        let (reports, validator) = (AuditReports::default(), NodeId([1; 32]));
        let signatures = Vec::new();
        let report =
            AuditReport { checked: RoundId(1), settlement: None, problem: None, is_difference: false, signatures };
        reports.insert(validator, Term(1), report);

        assert!(reports.of_term(&validator, Term(1)).is_some());
        assert!(reports.of_term(&validator, Term(3)).is_none());
    }
}
