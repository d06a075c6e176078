//! Stores the state in the background. Commands do not wait for this, because the log already has them.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::Inner;
use crate::machine::CHECKPOINT_BYTES;

/// The longest time between applying an entry and the start of its checkpoint. Every round changes the rows of all
/// members, so a checkpoint that covers several rounds writes hardly more than that of one.
pub const CHECKPOINT_DELAY: Duration = Duration::from_secs(30);

impl Inner {
    /// Runs until the group stops, or a write fails. The replica then stops at its next entry.
    pub(crate) async fn write_checkpoints(inner: Arc<Self>) {
        let run = async {
            let Some(core) = inner.running().await else { return };
            loop {
                core.machine.wait_for_backlog(1).await;
                let _is_early = timeout(CHECKPOINT_DELAY, core.machine.wait_for_backlog(CHECKPOINT_BYTES)).await;
                if let Err(error) = core.machine.checkpoint().await {
                    return tracing::error!(%error, "writing the state failed; this node must be restarted");
                }
            }
        };
        inner.until_stopping(run).await;
    }
}
