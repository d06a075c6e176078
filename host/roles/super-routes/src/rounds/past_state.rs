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
