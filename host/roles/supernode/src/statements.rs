//! The flow of statements. See `protocol.md#statements`.
//!
//! 1. Each validator reads the leader's history, derives all balances and standings, and signs their root
//!    (the crate `validator`).
//! 2. The leader serves that history, and proposes a statement once a quorum has signed it ([`service`]).
//! 3. Any super rebuilds the tree of a sealed statement from history, and returns proofs from it (the crate `routes`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kernel::NodeId;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use wire::statements::AuditReport;

pub mod service;

/// A running validator reports within this time after a super's start, because it tries to connect every ten seconds.
const FIRST_REPORT_WITHIN: Duration = Duration::from_secs(15);

/// The last report of each validator to this super. Clones share them.
#[derive(Clone, Debug)]
pub struct AuditReports {
    reports: Arc<Mutex<BTreeMap<NodeId, AuditReport>>>,
    /// Changes when a validator has reported for the first time.
    first_report: watch::Sender<()>,
    started: Instant,
}

impl Default for AuditReports {
    fn default() -> Self {
        Self { reports: Arc::default(), first_report: watch::Sender::default(), started: Instant::now() }
    }
}

impl AuditReports {
    /// The last report of a validator.
    pub fn get(&self, validator: &NodeId) -> Option<AuditReport> {
        self.lock().get(validator).cloned()
    }

    /// Waits for the validators that may still report, shortly after a start, that this super runs on old data.
    pub async fn wait_for_first(&self, validators: &BTreeSet<NodeId>) {
        let mut changes = self.first_report.subscribe();
        let has_all = |(): &()| validators.iter().all(|validator| self.lock().contains_key(validator));
        let _some_are_down = timeout_at(self.started + FIRST_REPORT_WITHIN, changes.wait_for(has_all)).await;
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, AuditReport>> {
        self.reports.lock()
    }
}
