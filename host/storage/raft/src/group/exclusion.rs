//! Stops a replica that is excluded from its group, and stores the exclusion for later starts.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use kernel::{ClusterId, NodeId};
use openraft::async_runtime::WatchReceiver as _;
use store::Exclusion;

use super::{Core, Group, GroupError, Inner};
use crate::types::{RaftPlace, place};

impl Group {
    /// Why this super is excluded from its group; `None` if it is not. An excluded super does not vote, acknowledge,
    /// lead or answer until its data folder is emptied.
    pub fn exclusion(&self) -> Option<Exclusion> {
        self.inner.core.get()?.introducer.progress.exclusion()
    }

    /// Excludes this super, because another one of its group has restored a backup.
    pub fn exclude_as_replaced(&self, by: NodeId, cluster: ClusterId) {
        if let Some(core) = self.inner.core.get() {
            core.introducer.progress.exclude(Exclusion::Replaced { by, cluster });
        }
    }

    /// Excludes this super until its next start, because that start would lack what it writes to this file.
    pub fn exclude_for_gone_file(&self, file: &str) {
        if let Some(core) = self.inner.core.get() {
            core.introducer.progress.exclude(Exclusion::FileGone { file: file.into() });
        }
    }

    /// The index of the committed entry that lists the members, and their replica ids; `None` before this super has joined.
    pub fn committed_replicas(&self) -> Option<(u64, Vec<u64>)> {
        let members =
            Arc::clone(&self.inner.core.get()?.raft.server_metrics().borrow_watched().committed_membership_config);
        Some((members.log_id().as_ref()?.index, members.nodes().map(|(id, _)| *id).collect()))
    }

    /// Excludes this super if the [`Self::committed_replicas`] of another voter are newer than its own, and lack it.
    pub fn exclude_if_removed(&self, at: u64, replicas: &[u64]) {
        let Some(core) = self.inner.core.get() else { return };
        let known_at = core.members().log_id().as_ref().map_or(0, |place| place.index);
        if at > known_at.max(core.id) && !replicas.contains(&core.id) {
            core.introducer.progress.exclude(Exclusion::Removed { at, reason: String::new() });
        }
    }

    /// Waits until this super is excluded from its group.
    pub fn wait_until_excluded(&self) -> BoxFuture<'_, Exclusion> {
        Box::pin(async move {
            if let Some(core) = self.inner.running().await {
                let mut excluded = core.introducer.progress.subscribe_exclusion();
                if let Ok(why) = excluded.wait_for(Option::is_some).await
                    && let Some(why) = why.clone()
                {
                    return why;
                }
            }
            std::future::pending().await
        })
    }
}

impl Core {
    /// The error of a call during which openraft has stopped. The node of an excluded replica keeps running.
    pub(crate) fn stop_error(&self) -> GroupError {
        if self.introducer.progress.exclusion().is_some() { GroupError::Excluded } else { GroupError::Stopped }
    }

    /// Excludes this replica if the leader of a term has other entries in place of applied ones. openraft takes every
    /// entry at a committed index for its own, and would continue this log with the other history.
    pub(crate) fn check_history(
        &self,
        term: u64,
        entries: impl IntoIterator<Item = RaftPlace>,
    ) -> Result<(), Exclusion> {
        let metrics = self.raft.metrics();
        let (own_term, applied) = {
            let now = metrics.borrow_watched();
            (now.current_term, now.last_applied.as_ref().map(place))
        };
        // The leader of an earlier term may have entries that were never committed. openraft rejects that leader.
        let Some(applied) = applied.filter(|_| term >= own_term) else { return Ok(()) };

        // Terms never fall along a log, so no entry up to the applied one can have a later term.
        let mut entries = entries.into_iter().map(|entry| place(&entry));
        let Some(other) = entries.find(|entry| entry.index <= applied.index && entry.term > applied.term) else {
            return Ok(());
        };

        let why = Exclusion::Diverged { common: other.index.saturating_sub(1), committed: applied.index };
        self.introducer.progress.exclude(why.clone());
        Err(why)
    }
}

impl Inner {
    /// Runs until the group stops.
    pub(crate) async fn watch_exclusion(inner: Arc<Self>) {
        let run = async {
            let Some(core) = inner.running().await else { return };
            let mut excluded = core.introducer.progress.subscribe_exclusion();
            let Ok(why) = excluded.wait_for(Option::is_some).await.map(|why| why.clone()) else { return };
            let Some(why) = why else { return };

            tracing::error!(replica = core.id, "{why}");
            let is_lasting = !matches!(why, Exclusion::FileGone { .. });
            if is_lasting && let Err(error) = core.machine.log().store_exclusion(why).await {
                tracing::error!(%error, "cannot store the exclusion; it must be detected again after a restart");
            }
            if let Err(error) = core.raft.shutdown().await {
                tracing::debug!(%error, "the Raft core had already stopped");
            }
        };
        inner.until_stopping(run).await;
    }
}
