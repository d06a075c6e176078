//! The snapshots that a leader is sending. Their receivers need the log from the snapshot's end on: without it, a
//! transfer that takes long would be followed by another one, for ever.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    /// The log index at which the snapshot ends.
    pub(crate) index: u64,
    pub(crate) sent_bytes: u64,
    pub(crate) is_installed: bool,
}

/// The latest transfer to each replica, by replica id. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transfers {
    latest: Arc<Mutex<BTreeMap<u64, Transfer>>>,
    /// Why the last transfer to a replica failed.
    failures: Arc<Mutex<BTreeMap<u64, String>>>,
}

impl Transfers {
    pub(super) fn begin(&self, to: u64, index: u64) -> RunningTransfer<'_> {
        RunningTransfer { transfers: self, to, transfer: Transfer { index, sent_bytes: 0, is_installed: false } }
    }

    /// How much of a snapshot was sent to a replica that has not installed it yet.
    pub(crate) fn sent_bytes(&self, to: u64) -> Option<u64> {
        self.latest.lock().get(&to).filter(|transfer| !transfer.is_installed).map(|transfer| transfer.sent_bytes)
    }

    pub(crate) fn failure(&self, to: u64) -> Option<String> {
        self.failures.lock().get(&to).cloned()
    }

    pub(super) fn show_failure(&self, to: u64, why: String) -> ShownFailure {
        self.failures.lock().insert(to, why);
        ShownFailure { transfers: self.clone(), to }
    }

    pub(crate) fn retain(&self, mut keep: impl FnMut(u64, Transfer) -> bool) {
        self.latest.lock().retain(|to, transfer| keep(*to, *transfer));
    }
}

/// Lists a failure until it is dropped.
#[derive(Debug)]
pub(super) struct ShownFailure {
    transfers: Transfers,
    to: u64,
}

impl Drop for ShownFailure {
    fn drop(&mut self) {
        self.transfers.failures.lock().remove(&self.to);
    }
}

/// Lists a transfer from its first piece on. If this is dropped before the snapshot is installed, the entry is removed.
pub(super) struct RunningTransfer<'a> {
    transfers: &'a Transfers,
    to: u64,
    transfer: Transfer,
}

impl RunningTransfer<'_> {
    pub(super) const fn sent_bytes(&self) -> u64 {
        self.transfer.sent_bytes
    }

    pub(super) fn add_piece(&mut self, bytes: usize) {
        self.transfer.sent_bytes += bytes as u64;
        self.publish();
    }

    pub(super) fn finish(mut self) {
        self.transfer.is_installed = true;
        self.publish();
    }

    fn publish(&self) {
        self.transfers.latest.lock().insert(self.to, self.transfer);
    }
}

impl Drop for RunningTransfer<'_> {
    fn drop(&mut self) {
        if !self.transfer.is_installed {
            self.transfers.latest.lock().remove(&self.to);
        }
    }
}
