//! Reports to systemd, for units with `Type=notify` and `WatchdogSec=`. Without systemd, nothing is sent.

use std::sync::Arc;

use sd_notify::NotifyState;
use tokio::sync::watch;

use crate::context::Context;

pub(super) fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::debug!(%error, "cannot notify systemd");
    }
}

/// Tells the watchdog that the node's tasks run, and that a super's state is not locked for good. A lost majority or
/// network does not count, because a restart would not help. `node` is `None` while the node starts.
pub(super) async fn feed_watchdog(node: watch::Receiver<Option<Arc<Context>>>) {
    let Some(limit) = sd_notify::watchdog_enabled() else { return };
    loop {
        let group = node.borrow().as_ref().and_then(|node| Some(node.as_super()?.group.clone()));
        if tokio::task::spawn_blocking(move || group.map(|group| group.read(|_| ()))).await.is_ok() {
            notify(&[NotifyState::Watchdog]);
        }
        tokio::time::sleep(limit / 4).await;
    }
}
