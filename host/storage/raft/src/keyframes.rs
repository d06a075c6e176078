//! Stores keyframes: copies of the state at intervals of rounds. Every replica stores its own. If a keyframe
//! cannot be stored, later rounds are replayed from the keyframe before it. A failing disk is detected when the next
//! commands are applied.
//!
//! Invariant: each interval gets a keyframe, however fast a replica catches up. The settlement that begins an interval
//! ends its batch, and that batch waits for the keyframe of the interval before.

use std::sync::Arc;
use std::thread::JoinHandle;

use kernel::Command;
use openraft::EntryPayload;
use parking_lot::Mutex;
use store::{Store, keyframe_rounds};

use crate::blocking::BlockingMode;
use crate::log::LogView;
use crate::types::RaftEntry;

pub(crate) fn is_due_after(entry: &RaftEntry) -> bool {
    let EntryPayload::Normal(command) = &entry.payload else { return false };
    let Command::Settle(settle) = &**command else { return false };
    settle.round.0.is_multiple_of(keyframe_rounds(settle.report.presence.len()))
}

/// Stores one keyframe at a time, while further entries are applied.
#[derive(Debug, Default)]
pub(crate) struct KeyframeWriter {
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl KeyframeWriter {
    /// Begins to store a keyframe. The log stays open until the keyframe is stored: when the end of the log is
    /// reported, nothing may use the store any more.
    pub(crate) fn start(&self, store: &Arc<Store>, log: &LogView, blocking: BlockingMode) {
        let store = Arc::clone(store);
        let open = log.keep_open();
        let write = move || {
            match store.store_keyframe() {
                Ok(Some(index)) => tracing::debug!(index = index.0, "stored a keyframe"),
                Ok(None) => tracing::warn!("the state is too large for a keyframe; replays need an earlier one"),
                Err(error) => tracing::warn!(%error, "storing a keyframe of the state failed"),
            }
            drop(store);
            drop(open);
        };

        match blocking {
            BlockingMode::Inline => write(),
            BlockingMode::OnThreads => match std::thread::Builder::new().name("keyframe".into()).spawn(write) {
                Ok(thread) => *self.thread.lock() = Some(thread),
                Err(error) => tracing::warn!(%error, "cannot start a thread for a keyframe"),
            },
        }
    }

    /// Blocks until the last keyframe is stored, or has failed.
    pub(crate) fn wait(&self) {
        let Some(thread) = self.thread.lock().take() else { return };
        if thread.join().is_err() {
            tracing::warn!("storing a keyframe of the state panicked");
        }
    }
}
