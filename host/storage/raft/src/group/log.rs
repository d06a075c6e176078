//! Limits the log where openraft does not: in bytes, because a few thousand large entries would fill a disk, and across
//! restarts.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver as _;

use super::Inner;
use crate::start::LogRetention;

impl Inner {
    /// Purges old entries at the start, and the older half of the log whenever it has too many bytes. Only entries that
    /// a snapshot covers are purged. Taking a snapshot costs almost nothing, because it is a view of the store. Runs
    /// until the group stops.
    pub(crate) async fn watch_log(inner: Arc<Self>, retention: LogRetention) {
        let max_bytes = retention.max_bytes;
        let run = async {
            let Some(core) = inner.running().await else { return };
            // openraft purges only after a number of entries since the last snapshot, and each start takes a snapshot.
            // A super that restarts often would never reach that number.
            let applied = core.machine.last_applied().applied;
            if let Some(last) = applied.and_then(|applied| applied.index.checked_sub(retention.kept_entries))
                && core.raft.trigger().purge_log(last).await.is_err()
            {
                return;
            }
            let mut metrics = core.raft.data_metrics();
            // The last requests to openraft, which carries them out when it can.
            let (mut snapshot_requested, mut purge_requested) = (None, None);
            loop {
                let (applied, snapshot) = {
                    let now = metrics.borrow_and_update();
                    (now.last_applied.as_ref().map(|at| at.index), now.snapshot.as_ref().map(|at| at.index))
                };
                let log = core.machine.log();
                if log.bytes() > max_bytes {
                    let last = log.last_to_purge(max_bytes / 2).min(applied);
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
                    if request.is_err() {
                        return;
                    }
                }
                if metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        inner.until_stopping(run).await;
    }
}
