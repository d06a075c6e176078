//! Breaks the tie between two replicas whose pre-votes cross on the wire.
//!
//! Each would grant the other's pre-vote, and then vote for itself. Between continents, that would split more than half
//! of all elections. So the one with the lower id refuses, unless its log is shorter. Refusing a pre-vote is always safe.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::types::RaftPlace;

/// The end of this replica's log in each pre-vote that waits for its answer, by receiver. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rivals(Arc<Mutex<BTreeMap<u64, Option<RaftPlace>>>>);

/// Lasts while a pre-vote is in flight.
pub(super) struct OpenPreVote<'a>(&'a Rivals, u64);

impl Rivals {
    pub(super) fn ask(&self, to: u64, log_end: Option<RaftPlace>) -> OpenPreVote<'_> {
        self.0.lock().insert(to, log_end);
        OpenPreVote(self, to)
    }

    /// Whether the replica `own` refuses a pre-vote, because its own one to the sender takes precedence.
    pub(crate) fn precedes(&self, own: u64, sender: u64, senders_log_end: Option<RaftPlace>) -> bool {
        own < sender && self.0.lock().get(&sender).is_some_and(|log_end| *log_end >= senders_log_end)
    }
}

impl Drop for OpenPreVote<'_> {
    fn drop(&mut self) {
        self.0.0.lock().remove(&self.1);
    }
}
