//! Purges the log. openraft's own rule counts no bytes, although a few thousand large entries would fill a disk. It also
//! purges the entries that the receiver of a snapshot needs next.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::RaftDataMetrics;

use super::{Core, Inner};
use crate::start::LogRetention;
use crate::types::Types;

impl Inner {
    /// Purges old entries at the start and after each snapshot, and the older half of the log whenever it has too many
    /// bytes. Only entries that a snapshot covers are purged. Taking a snapshot costs almost nothing, because it is a
    /// view of the store. Runs until the group stops.
    pub(crate) async fn watch_log(inner: Arc<Self>, retention: LogRetention) {
        let run = async {
            let Some(core) = inner.running().await else { return };

            // openraft takes a snapshot only after a number of entries since the last one, and each start takes one.
            // A super that restarts often would never reach that number.
            let applied = core.machine.last_applied().applied;
            if let Some(last) = applied.and_then(|applied| applied.index.checked_sub(retention.kept_entries))
                && core.raft.trigger().purge_log(last).await.is_err()
            {
                return;
            }

            let mut metrics = core.raft.data_metrics();
            // The last requests to openraft, which carries them out when it can.
            let mut snapshot_requested = None;
            let mut purge_requested = None;
            loop {
                let (applied, snapshot, last) = {
                    let now = metrics.borrow_and_update();
                    let last = spare_receivers(core, &now, retention, last_to_purge(core, &now, retention));
                    (now.last_applied.as_ref().map(|at| at.index), now.snapshot.as_ref().map(|at| at.index), last)
                };

                let request = match last {
                    Some(_) if snapshot < last && snapshot_requested != applied => {
                        snapshot_requested = applied;
                        core.raft.trigger().snapshot().await
                    }
                    Some(index) if snapshot >= last && purge_requested < last => {
                        purge_requested = last;
                        core.raft.trigger().purge_log(index).await
                    }
                    Some(_) | None => Ok(()),
                };
                if request.is_err() || metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        inner.until_stopping(run).await;
    }
}

/// The last entry that is beyond the limits of the log.
fn last_to_purge(core: &Core, now: &RaftDataMetrics<Types>, retention: LogRetention) -> Option<u64> {
    let log = core.machine.log();
    if log.bytes() > retention.max_bytes {
        return log.last_to_purge(retention.max_bytes / 2).min(now.last_applied.as_ref().map(|at| at.index));
    }

    let first = now.purged.as_ref().map_or(0, |at| at.index.saturating_add(1));
    let last = now.snapshot.as_ref()?.index.checked_sub(retention.kept_entries)?;
    if last.saturating_add(1) < first.saturating_add(retention.purged_entries) {
        return None;
    }
    Some(last)
}

/// Lowers `last`, so that the receivers of snapshots can catch up from the log. Forgets those that have caught up.
fn spare_receivers(
    core: &Core,
    now: &RaftDataMetrics<Types>,
    retention: LogRetention,
    last: Option<u64>,
) -> Option<u64> {
    let wanted = last?;
    let log_bytes = core.machine.log().bytes();

    let mut allowed = wanted;
    core.network.transfers().retain(|replica, transfer| {
        // Without progress, the receiver has left the group, or this replica no longer leads.
        let Some(matched) = now.replication.as_ref().and_then(|all| all.get(&replica)) else { return false };
        let stored = matched.as_ref().map_or(0, |at| at.index).max(transfer.index);

        // A longer log would cost more than another snapshot.
        let is_affordable = log_bytes <= retention.max_bytes.saturating_add(transfer.sent_bytes);
        let is_spared = stored < wanted && is_affordable;
        if is_spared {
            allowed = allowed.min(stored);
        }
        is_spared || !transfer.is_installed
    });
    Some(allowed)
}
