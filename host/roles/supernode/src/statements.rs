//! The flow of statements. See `protocol.md#statements`.
//!
//! 1. Each validator reads the leader's history, derives all balances and standings, and signs their root
//!    (the crate `validator`).
//! 2. The leader serves that history, and proposes a statement once a quorum has signed it ([`service`]).
//! 3. Any super rebuilds the tree of a sealed statement from history, and returns proofs from it (the crate `routes`).

use std::collections::BTreeMap;
use std::sync::Arc;

use kernel::NodeId;
use parking_lot::{Mutex, MutexGuard};
use wire::statements::AuditReport;

pub mod service;

/// The last report of each validator to this super. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct AuditReports(Arc<Mutex<BTreeMap<NodeId, AuditReport>>>);

impl AuditReports {
    /// The last report of a validator.
    pub fn get(&self, validator: &NodeId) -> Option<AuditReport> {
        self.lock().get(validator).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, AuditReport>> {
        self.0.lock()
    }
}
