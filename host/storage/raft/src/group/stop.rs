//! Stops a replica. A leader transfers leadership first, so that the others need not wait for an election timeout.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::Instant;
use wire::raft::RefusalCode;

use super::{Group, Inner};
use crate::members::ChangeError;

/// Why a replica cannot continue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupFailure {
    /// The log or the state cannot be read or written.
    #[error("{0}")]
    Storage(String),
    /// openraft has panicked, as it does when one of its invariants is violated.
    #[error(
        "Raft has stopped at a failed assertion, which this super's log shows. If a super was started from an old copy \
         of its disk, follow \"An old copy of a disk\" in the manual. Otherwise restart the node, and report the bug"
    )]
    Panic,
}

impl Group {
    /// Transfers leadership, if this replica has it and another voter can take over within `within`, then stops.
    /// Commands that may be in the log get [`GroupError::Unknown`](super::GroupError::Unknown).
    pub fn stop(&self, within: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let inner = &self.inner;
            if let Some(core) = inner.core.get()
                && !inner.stopping.is_cancelled()
            {
                match inner.transfer_leadership(core, None, Instant::now() + within).await {
                    Ok(leader) => tracing::info!(%leader, "leadership transferred"),
                    Err(ChangeError::Refused { code: RefusalCode::NotLeader | RefusalCode::OnlyVoter, .. }) => {}
                    Err(error) => tracing::warn!(
                        %error,
                        "leadership transfer failed; a new leader will be elected after the timeout"
                    ),
                }
            }

            Inner::shut_down(inner, true).await;
        })
    }

    /// Stops at once, as if the machine had failed: the others elect a leader after the election timeout.
    pub fn kill(&self) -> BoxFuture<'_, ()> {
        Box::pin(Inner::shut_down(&self.inner, false))
    }
}

impl Group {
    /// Waits until the group fails, and returns the reason. Never returns if the group was stopped on purpose.
    pub fn wait_until_failed(&self) -> BoxFuture<'_, GroupFailure> {
        Box::pin(async move {
            let inner = &self.inner;
            if let Some(core) = inner.running().await {
                let mut metrics = core.raft.metrics();
                loop {
                    let state = metrics.borrow_and_update().running_state.clone();
                    if inner.stopping.is_cancelled() {
                        break;
                    }
                    // An excluded replica stops on purpose, and its node keeps running to report the reason.
                    if core.introducer.progress.exclusion().is_some() {
                        break;
                    }
                    if let Err(error) = state {
                        return GroupFailure::Storage(error_chain(&error));
                    }

                    let changed = tokio::select! {
                        biased;
                        why = inner.disk_failure.wait() => return GroupFailure::Storage(why.clone()),
                        changed = metrics.changed() => changed,
                    };
                    if changed.is_err()
                        && !inner.stopping.is_cancelled()
                        && core.introducer.progress.exclusion().is_none()
                    {
                        // Every other end of the core updates the metrics first.
                        return GroupFailure::Panic;
                    }
                }
            }

            std::future::pending().await
        })
    }
}

/// An error with its causes, each once.
fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let cause_text = error.to_string();
        if !text.contains(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        cause = error.source();
    }
    text
}

impl Inner {
    async fn shut_down(inner: &Arc<Self>, writes_checkpoint: bool) {
        inner.stopping.cancel();
        // If the replica was never started, this closes its files.
        drop(inner.unstarted.lock().take());
        // This waits for a start that is under way.
        let _never_started = inner.core.get_or_try_init(|| async { Err(()) }).await;

        if let Some(core) = inner.core.get()
            && let Err(error) = core.raft.shutdown().await
        {
            tracing::error!(%error, "the Raft core did not stop cleanly");
        }

        if writes_checkpoint
            && let Some(core) = inner.core.get()
            && let Err(error) = core.machine.checkpoint().await
        {
            tracing::warn!(%error, "cannot store the state; the next start restores it from the log");
        }

        let end = inner.log_end.lock().take();
        if let Some(end) = end {
            end.wait().await;
        }
        inner.stopped.cancel();
    }
}
