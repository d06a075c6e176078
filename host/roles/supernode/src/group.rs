//! Connects the group of supers, which the crate `raft` implements, to one node.
//!
//! This module provides the storage and the connections to the other supers, and measures commits. The group stops when
//! the node stops, and the node stops when the group fails, for example because of a full disk. A super whose
//! files are gone leaves the group but keeps running, because its open files may be the last copy of the data.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

pub use connector::SuperConnector;
use kernel::{ClusterEvent, CreateCluster};
use local::disk_space;
use local::files::{LOG_FILE, STATE_FILE};
use local::tasks::Tasks;
pub use new_supers::learn_new_supers;
pub use raft::{Applied, Group, GroupError, Leadership, StartError};
use raft::{Batch, BlockingMode, GroupOptions, LogRetention, Timing, Watcher};
use store::{Damage, Disk, SpoolLocation, Store, StoreError};

use crate::metrics::SuperMetrics;

mod connector;
mod new_supers;

#[cfg(test)]
mod tests;

/// Time that a stopping leader gives another super to take over leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between checks whether a file is gone, or a read has found damage.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The storage of a super. Clones share the same disks.
#[derive(Clone, Debug)]
pub struct Disks {
    state: Disk,
    log: Disk,
    spool_location: SpoolLocation,
    /// The folder of the files; `None` in memory.
    folder: Option<PathBuf>,
}

impl Disks {
    /// Storage in a data folder.
    pub fn folder(folder: &Path) -> Self {
        Self {
            state: Disk::large_file(folder.join(STATE_FILE)),
            log: Disk::file(folder.join(LOG_FILE)),
            spool_location: SpoolLocation::folder(folder),
            folder: Some(folder.to_path_buf()),
        }
    }

    /// Storage in memory. The data is lost when the last clone is dropped.
    pub fn memory() -> Self {
        Self { state: Disk::memory(), log: Disk::memory(), spool_location: SpoolLocation::memory(), folder: None }
    }

    /// Opens the state.
    ///
    /// # Errors
    /// [`StoreError`] when the file is damaged, locked or of a newer release.
    pub fn open(&self, history_max_bytes: u64) -> Result<Store, StoreError> {
        Store::open(&self.state, history_max_bytes)
    }

    /// The folder of the files; `None` in memory.
    pub(crate) fn data_folder(&self) -> Option<&Path> {
        self.folder.as_deref()
    }

    /// The damage that was found in the state or the log since they were opened.
    pub(crate) fn damage(&self) -> Option<Damage> {
        self.state.damage().or_else(|| self.log.damage())
    }

    async fn wait_for_damage(&self) -> Damage {
        loop {
            if let Some(damage) = self.damage() {
                return damage;
            }
            tokio::time::sleep(FILE_CHECK_INTERVAL).await;
        }
    }

    /// The name of an open file that the next start would not find. This can block.
    fn gone_file(&self) -> std::io::Result<Option<&'static str>> {
        for (disk, name) in [(&self.state, STATE_FILE), (&self.log, LOG_FILE)] {
            if disk.is_file_gone()? {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// Excludes this super from its group when one of its files is gone.
    async fn watch_files(&self, group: &Group) -> Infallible {
        while self.folder.is_some() && group.exclusion().is_none() {
            tokio::time::sleep(FILE_CHECK_INTERVAL).await;
            let disks = self.clone();
            match tokio::task::spawn_blocking(move || disks.gone_file()).await.unwrap_or_else(|error| Err(error.into()))
            {
                Ok(Some(file)) => group.exclude_for_gone_file(file),
                Ok(None) => {}
                // The next write reports a failing disk.
                Err(error) => tracing::debug!(%error, "cannot check the data files"),
            }
        }
        std::future::pending().await
    }
}

/// The storage, connections and settings with which a group is opened.
pub struct GroupSetup {
    /// The disks, which contain the log.
    pub disks: Disks,
    /// The open state.
    pub store: Arc<Store>,
    /// Whether the store contains no cluster yet.
    pub is_empty: bool,
    /// The cluster to create, if allowed. An existing cluster must have the same id.
    pub create_cluster: CreateCluster,
    /// Whether this super may create a cluster.
    pub may_create_cluster: bool,
    /// Connects to the other supers.
    pub connector: SuperConnector,
    /// The leader's heartbeat interval.
    pub heartbeat: Duration,
    pub metrics: Arc<SuperMetrics>,
}

/// Opens this super's replica of the group, which stops after the node's tasks. Returns the group, and whether this
/// call created the cluster.
///
/// # Errors
/// [`StartError`], for example when the storage belongs to another cluster.
pub async fn open(setup: GroupSetup, tasks: &Tasks) -> Result<(Group, bool), StartError> {
    let GroupSetup { disks, store, is_empty, create_cluster, may_create_cluster, connector, heartbeat, metrics } =
        setup;
    let connector = Arc::new(connector);
    let options = GroupOptions {
        key: create_cluster.founder.node,
        address: create_cluster.founder.address.clone(),
        log: disks.log.clone(),
        store,
        spool_location: disks.spool_location.clone(),
        connector: Arc::clone(&connector) as Arc<dyn raft::Connector>,
        roster: connector,
        timing: Timing::from_heartbeat(heartbeat),
        log_retention: LogRetention::default(),
        blocking: BlockingMode::OnThreads,
        watcher: Arc::new(CommitMetrics { metrics, commands_since_checkpoint: AtomicUsize::new(0) }),
        create_cluster,
        may_create_cluster,
    };

    let group = Group::open(options).await?;
    // This is not one of the node's tasks: it must outlive them, because they use the group.
    tokio::spawn(supervise(group.clone(), tasks.clone(), disks));

    // The super that creates a cluster always has the replica id 0.
    let created = is_empty && may_create_cluster && group.replica() == Some(0);
    Ok((group, created))
}

/// Stops the group when the node stops, and the node when the group fails or a file is damaged.
async fn supervise(group: Group, tasks: Tasks, disks: Disks) {
    let killed = tasks.killed();
    let drained = tasks.drained();
    tokio::select! {
        biased;
        () = killed.cancelled() => {}
        damage = disks.wait_for_damage() => tasks.fail(damage.to_string()),
        never = disks.watch_files(&group) => match never {},
        why = group.wait_until_failed() => {
            let failure = describe_failure(&why, &disks);
            tasks.fail(disks.damage().map_or(failure, |damage| damage.to_string()));
        }
        () = drained.cancelled() => tokio::select! {
            () = killed.cancelled() => {}
            () = group.stop(TRANSFER_TIMEOUT) => return,
        },
    }

    group.kill().await;
}

fn describe_failure(failure: &raft::GroupFailure, disks: &Disks) -> String {
    let raft::GroupFailure::Storage(why) = failure else { return failure.to_string() };
    let disk = disks.folder.as_deref().map(|folder| format!(" ({})", disk_space::describe(folder)));
    format!(
        "a commit failed: {why}{}; if the disk is full, free some space or lower history.max_bytes; then restart the node",
        disk.unwrap_or_default()
    )
}

/// Records the duration and the size of commits in the metrics.
struct CommitMetrics {
    metrics: Arc<SuperMetrics>,
    commands_since_checkpoint: AtomicUsize,
}

impl Watcher for CommitMetrics {
    fn on_applied(&self, batch: &Batch) {
        self.commands_since_checkpoint.fetch_add(batch.commands, Ordering::Relaxed);
    }

    fn on_checkpoint(&self, duration: Duration) {
        if let commands @ 1.. = self.commands_since_checkpoint.swap(0, Ordering::Relaxed) {
            self.metrics.commit_seconds.observe(duration.as_secs_f64());
            self.metrics.commit_commands.observe(commands as f64);
        }
    }

    fn on_events(&self, _: Vec<ClusterEvent>) {}
}

/// A group of one super for tests: on these disks, without connections.
#[cfg(any(test, feature = "testing"))]
pub async fn open_single(
    disks: &Disks,
    store: Arc<Store>,
    create_cluster: CreateCluster,
    metrics: Arc<SuperMetrics>,
    tasks: &Tasks,
) -> Result<(Group, bool), StartError> {
    let is_empty = !store.load().map_err(raft::OpenError::from)?.is_created();
    let heartbeat = Timing::default().heartbeat;
    let disks = disks.clone();
    let setup = GroupSetup {
        disks,
        store,
        is_empty,
        create_cluster,
        may_create_cluster: true,
        connector: SuperConnector::none(),
        heartbeat,
        metrics,
    };
    open(setup, tasks).await
}
