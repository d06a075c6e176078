//! Checks that replicas agree, by comparing hashes of the whole state.

use kernel::State;

use super::Oracle;
use crate::raft::Id;

/// Entries between two comparisons. States are also compared after each settlement.
const HASH_INTERVAL: u64 = 8;

/// A hash of all data on which replicas must agree.
fn hash(state: &State) -> u64 {
    let all = state.canonical_bytes();
    let (words, rest) = all.as_chunks::<8>();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    words.iter().chain([&last]).fold(all.len() as u64, |hash, word| {
        let hash = (hash ^ u64::from_le_bytes(*word)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        hash ^ hash >> 29
    })
}

impl Oracle {
    /// Size of the state in bytes.
    pub(crate) fn state_bytes(&self) -> u64 {
        self.state.canonical_bytes().len() as u64
    }

    /// Stores the hash of the oracle's state after an entry.
    pub(super) fn store_hash(&mut self, index: u64, settles: bool) {
        if settles || index.is_multiple_of(HASH_INTERVAL) {
            self.hashes.insert(index, hash(&self.state));
        }
    }

    /// Compares a replica's state after an entry with the oracle's.
    pub(crate) fn check_same_state(&mut self, id: Id, index: u64, state: &State) {
        // Only commands have a hash, because membership entries do not change the state.
        if let Some(expected) = self.hashes.get(&index)
            && *expected != hash(state)
        {
            self.report_violation(format!("super {id} has a wrong state at entry {index}"));
        }
    }
}
