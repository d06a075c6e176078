//! Stores keyframes: copies of the state at a fixed interval of rounds. Every replica stores its own. If a keyframe
//! cannot be stored, later rounds are replayed from the keyframe before it. A failing disk is detected when the next
//! commands are applied.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use kernel::RoundId;
use parking_lot::Mutex;
use store::Store;

use crate::blocking::BlockingMode;
use crate::log::LogView;

/// Stores keyframes when they are due.
#[derive(Debug)]
pub(crate) struct KeyframeWriter {
    /// The last settled round when a keyframe was last requested.
    last_keyframe: Mutex<RoundId>,
    /// Number of requests that no stored keyframe has followed yet. A writer runs while there are any.
    requests: Arc<AtomicUsize>,
}

impl KeyframeWriter {
    pub(crate) fn new(settled: RoundId) -> Self {
        Self { last_keyframe: Mutex::new(settled), requests: Arc::default() }
    }

    /// Stores a keyframe if one is due. The log stays open until the keyframe is stored: when the end of the log is
    /// reported, nothing may use the store any more.
    pub(crate) fn store_if_due(&self, settled: RoundId, store: &Arc<Store>, log: &LogView, blocking: BlockingMode) {
        {
            let mut last_keyframe = self.last_keyframe.lock();
            if !store::keyframe_is_due(settled, *last_keyframe) {
                return;
            }
            *last_keyframe = settled;
        }
        if self.requests.fetch_add(1, Ordering::AcqRel) > 0 {
            return;
        }
        let (store, requests, open) = (Arc::clone(store), Arc::clone(&self.requests), log.keep_open());
        let write = move || {
            serve(&requests, || match store.store_keyframe() {
                Ok(index) => tracing::debug!(index = index.map(|index| index.0), "stored a keyframe"),
                Err(error) => tracing::warn!(%error, "storing a keyframe of the state failed"),
            });
            drop(store);
            drop(open);
        };
        match blocking {
            BlockingMode::Inline => write(),
            BlockingMode::OnThreads => {
                if let Err(error) = std::thread::Builder::new().name("keyframe".into()).spawn(write) {
                    tracing::warn!(%error, "cannot start a thread for a keyframe");
                    self.requests.store(0, Ordering::Release);
                }
            }
        }
    }
}

/// Calls `write` until a call has started after the last request. A replica that catches up can pass the next interval
/// during a write, and no later entry may come to start another writer.
fn serve(requests: &AtomicUsize, mut write: impl FnMut()) {
    let mut waiting = requests.load(Ordering::Acquire);
    while waiting > 0 {
        write();
        waiting = requests.fetch_sub(waiting, Ordering::AcqRel) - waiting;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_during_a_write_share_one_more_write() {
        for (during_first_write, expected_writes) in [(0, 1), (1, 2), (3, 2)] {
            let (requests, mut writes) = (AtomicUsize::new(1), 0);
            serve(&requests, || {
                writes += 1;
                requests.fetch_add(if writes == 1 { during_first_write } else { 0 }, Ordering::AcqRel);
            });
            assert_eq!((writes, requests.into_inner()), (expected_writes, 0));
        }
    }
}
