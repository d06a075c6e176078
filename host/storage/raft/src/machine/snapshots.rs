//! Takes, checks and installs snapshots of the state.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use kernel::rules::group::divergence::StateCheck;
use openraft::RaftSnapshotBuilder;
use store::Spool;

use super::{Machine, Shared};
use crate::log::error_chain;
use crate::types::{Snapshot, SnapshotMeta, Types, place, raft_last_applied};

impl Machine {
    /// Checks that a received snapshot is complete, belongs to this cluster, and ends at the entry that `meta` names.
    /// Reads the whole snapshot. Call this before installing it: an invalid snapshot stops the replica.
    pub async fn check_snapshot(&self, meta: &SnapshotMeta, spool: &Spool) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        let spool = spool.clone();
        let last = meta.last_log_id.as_ref().map(place);
        let check = move || {
            let checked = shared.store.check_snapshot(&spool, &shared.identity.cluster, last);
            checked.map_err(|error| io::Error::other(error_chain(&error)))
        };
        self.shared.blocking.run(check).await
    }
}

impl Shared {
    pub(super) fn install(&self, meta: &SnapshotMeta, spool: &Spool) -> io::Result<()> {
        let began = Instant::now();
        let failed = |error: store::StoreError| io::Error::other(error_chain(&error));
        tracing::info!(bytes = spool.len(), "installing the leader's snapshot");

        // Readers must not wait for minutes: they would block all tasks, and a watchdog would end the process.
        let mut update = self.state.update_copy();
        let last = meta.last_log_id.as_ref().map(place);
        let last_applied = self.store.install(spool, &self.identity.cluster, last).map_err(failed)?;
        *update.state() = self.store.load().map_err(failed)?;
        *self.state_check.lock() = StateCheck::new(update.state());
        self.early_replies().clear();

        let applied = update.finish(|state| self.applied_batch(state, last_applied, 0, began, true));
        self.publish(&applied);
        tracing::info!(seconds = began.elapsed().as_secs(), "installed the leader's snapshot");

        if let Some(needed) = self.store.needed_history_limit().map_err(failed)? {
            tracing::warn!(
                needed,
                "the leader's history exceeds history.max_bytes; raise it and restart, or this super deletes the oldest part"
            );
        }
        Ok(())
    }

    /// A snapshot of the state. It is made durable here, so that the purge that follows does not delay the Raft core.
    pub(super) async fn snapshot(self: &Arc<Self>) -> io::Result<Snapshot> {
        let shared = Arc::clone(self);
        let open = self.log.keep_open();
        let take = move || {
            let taken = shared.count_write(|| shared.store.snapshot(&shared.spool_location));
            drop((shared, open));
            taken.map_err(|error| io::Error::other(error_chain(&error)))
        };

        let (last_applied, snapshot) = self.blocking.run(take).await?;
        let (last_log_id, last_membership) = raft_last_applied(last_applied).map_err(io::Error::other)?;
        Ok(Snapshot { meta: SnapshotMeta { last_log_id, last_membership }, snapshot })
    }
}

/// Makes snapshots: views of the store, which become bytes when they are first read.
#[derive(Clone)]
pub struct SnapshotBuilder {
    pub(super) shared: Arc<Shared>,
}

impl std::fmt::Debug for SnapshotBuilder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SnapshotBuilder")
    }
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = Spool;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        self.shared.snapshot().await
    }
}

#[cfg(test)]
mod tests {
    use openraft::storage::RaftStateMachine as _;
    use store::Disk;
    use store::lossy::{LossyDisk, Power};

    use super::*;
    use crate::BlockingMode;
    use crate::testing::{Node, SuperSetup, in_time};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_state_stays_readable_while_a_snapshot_is_installed() {
        let power = Arc::new(Power::default());
        let setup = SuperSetup { state: Disk::lossy(&LossyDisk::new(&power)), ..SuperSetup::new(0) };
        let node =
            Node::start_with(&Arc::default(), &setup, true, |options| options.blocking = BlockingMode::OnThreads).await;
        let mut machine = node.group.inner.core().unwrap().machine.clone();
        let shared = Arc::clone(&machine.shared);
        let Snapshot { meta, snapshot } = shared.snapshot().await.unwrap();

        power.freeze();
        let installing = tokio::spawn(async move { machine.install_snapshot(&meta, snapshot).await });
        while shared.state.try_update().is_some() && !installing.is_finished() {
            tokio::task::yield_now().await;
        }
        let is_readable = shared.state.try_read().is_some();
        power.thaw();

        assert!(is_readable);
        in_time(installing).await.unwrap().unwrap();
    }
}
