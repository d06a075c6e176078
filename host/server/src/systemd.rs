//! Reports to systemd, for units with `Type=notify` and `WatchdogSec=`. Without systemd, nothing is sent.

use std::sync::Arc;

use crate::Replica;
use sd_notify::NotifyState;
use tokio::sync::watch;

pub(super) fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::debug!(%error, "cannot notify systemd");
    }
}

/// Tells the watchdog that the node's tasks run, and that a super's state is not locked for good. A lost majority or
/// network does not count, because a restart would not help. `replica` is `None` while the node starts, and on
/// other roles.
pub(super) async fn feed_watchdog(replica: watch::Receiver<Option<Arc<dyn Replica>>>) {
    let Some(limit) = sd_notify::watchdog_enabled() else { return };
    loop {
        let replica = replica.borrow().clone();
        if tokio::task::spawn_blocking(move || replica.map(|replica| replica.wait_for_state())).await.is_ok() {
            notify(&[NotifyState::Watchdog]);
        }
        tokio::time::sleep(limit / 4).await;
    }
}
