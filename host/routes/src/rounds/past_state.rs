//! The past state that was restored last. Clients read the inputs of a round in pages and slot by slot, and often go on
//! with the next round.
//!
//! The state after a committed log index never changes, so nothing here can become stale.

use std::sync::Arc;

use kernel::{LogIndex, State};
use parking_lot::Mutex;
use store::{Store, StoreError};

/// One state, with the log index for which it was restored.
#[derive(Default)]
pub struct PastState(Mutex<Option<(LogIndex, Arc<State>)>>);

impl PastState {
    /// Like [`Store::state_at`]. Blocks the thread, also while another request restores a state.
    pub(crate) fn at(&self, store: &Store, index: LogIndex) -> Result<Option<Arc<State>>, StoreError> {
        let mut last = self.0.lock();
        if let Some((_, state)) = last.as_ref().filter(|(at, _)| *at == index) {
            return Ok(Some(Arc::clone(state)));
        }

        let known = last.take().map(|(_, state)| Arc::unwrap_or_clone(state));
        let state = store.state_from(known, index)?.map(Arc::new);
        *last = state.clone().map(|state| (index, state));
        Ok(state)
    }
}

#[cfg(test)]
mod tests {
    use kernel::Settings;
    use store::Disk;
    use supernode::test_cluster::TestCluster;

    use super::*;

    #[test]
    fn each_index_gets_its_own_state_and_a_repeated_one_is_not_restored_again() {
        let mut cluster = TestCluster::new(Settings::default(), 3);
        let earlier = cluster.state.meta();
        cluster.settle(0);
        let later = cluster.state.meta();

        let store = Store::open(&Disk::memory(), u64::MAX).unwrap();
        let (entries, outcomes): (Vec<_>, Vec<_>) = cluster.log.into_iter().unzip();
        let writes: Vec<_> = outcomes.into_iter().flat_map(|outcome| outcome.writes).collect();
        store.commit(&entries, &writes).unwrap();

        let past = PastState::default();
        for meta in [&earlier, &later, &earlier] {
            let [first, again] = [(); 2].map(|()| past.at(&store, meta.applied).unwrap().unwrap());
            assert_eq!(first.meta(), *meta);
            assert!(Arc::ptr_eq(&first, &again));
        }
        assert!(past.at(&store, LogIndex(later.applied.0 + 1)).unwrap().is_none());
    }
}
