//! A group of one, run by openraft: concurrent commands share a flush, and a restart continues from the files.

use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kernel::{ClusterEvent, Rejection};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{Config, OptionalSend, Raft, SnapshotPolicy};
use store::lossy::{Failure, LossyDisk, Power};
use store::{Disk, Replica, Spool, SpoolLocation};

use super::{Disks, create_cluster, identity, join, newest_level, replica, start_term};
use crate::types::{RaftVote, Snapshot, Types};
use crate::{Batch, BlockingMode, LogEnd, Machine, Watcher};

/// A network without other replicas.
struct NoNetwork;

fn no_replica() -> Unreachable<Types> {
    Unreachable::new(&std::io::Error::other("no other replica"))
}

impl RaftNetworkFactory<Types> for NoNetwork {
    type Network = Self;

    async fn new_client(&mut self, _: u64, _: &Replica) -> Self {
        Self
    }
}

impl RaftNetworkV2<Types> for NoNetwork {
    type SnapshotData = Spool;

    async fn append_entries(
        &mut self,
        _: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        Err(no_replica().into())
    }

    async fn vote(&mut self, _: VoteRequest<Types>, _: RPCOption) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Err(no_replica().into())
    }

    async fn full_snapshot(
        &mut self,
        _: RaftVote,
        _: Snapshot,
        _: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Err(no_replica().into())
    }
}

/// Collects the notifications.
#[derive(Default)]
struct Recorder {
    applied: Mutex<Vec<Batch>>,
    events: AtomicUsize,
}

impl Watcher for Recorder {
    fn on_applied(&self, batch: &Batch) {
        self.applied.lock().unwrap().push(batch.clone());
    }

    fn on_events(&self, events: Vec<ClusterEvent>) {
        self.events.fetch_add(events.len(), Ordering::Relaxed);
    }
}

type SingleRaft = Raft<Types, Machine>;

async fn start(disks: &Disks, recorder: Arc<Recorder>) -> (SingleRaft, Machine, LogEnd) {
    let files = disks.files();
    let new = files.identity().is_none();
    let opened = files.start(identity(0), SpoolLocation::memory(), BlockingMode::OnThreads, recorder).unwrap();

    let config = Config {
        heartbeat_interval: 20,
        election_timeout_min: 50,
        election_timeout_max: 90,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(200),
        max_in_snapshot_log_to_keep: 50,
        purge_batch_size: 10,
        ..Config::default()
    };
    let config = Arc::new(config.validate().unwrap());

    let raft = SingleRaft::new(0, config, NoNetwork, opened.log, opened.machine.clone()).await.unwrap();
    if new {
        raft.initialize([(0, replica(0))].into_iter().collect::<std::collections::BTreeMap<_, _>>()).await.unwrap();
    }
    raft.wait(Some(Duration::from_secs(20))).current_leader(0, "it leads").await.unwrap();
    (raft, opened.machine, opened.log_end)
}

async fn write(raft: &SingleRaft, command: kernel::Command) -> Result<kernel::Reply, Rejection> {
    raft.client_write(command.into()).await.unwrap().data
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_commands_share_flushes() {
    let power = Arc::new(Power::default());
    let disks = Disks { log: Disk::lossy(&LossyDisk::new(&power)), state: Disk::lossy(&LossyDisk::new(&power)) };
    let recorder = Arc::new(Recorder::default());
    let (raft, machine, end) = start(&disks, Arc::clone(&recorder)).await;

    write(&raft, create_cluster()).await.unwrap();
    write(&raft, newest_level()).await.unwrap();
    write(&raft, start_term(1)).await.unwrap();
    assert_eq!(write(&raft, create_cluster()).await, Err(Rejection::AlreadyFounded));

    let before = recorder.applied.lock().unwrap().len();
    let tasks: Vec<_> = (0..1_000)
        .map(|number| {
            let raft = raft.clone();
            tokio::spawn(async move { raft.client_write(join(number).into()).await.unwrap() })
        })
        .collect();
    for task in tasks {
        task.await.unwrap();
    }

    let all_batches = recorder.applied.lock().unwrap().clone();
    let batches = all_batches.len() - before;
    assert!(batches < 120, "1000 commands took {batches} transactions");
    let last = all_batches.last().unwrap();
    assert_eq!(last.last_applied, machine.last_applied());
    assert_eq!(machine.read(|state| (state.group.applied, state.members.len())).0, last.index);
    assert!(recorder.events.load(Ordering::Relaxed) > 0);

    raft.shutdown().await.unwrap();
    drop((raft, machine));
    end.wait().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_continues_from_the_files_and_the_log_stays_short() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name| Disk::file(folder.path().join(name));
    let disks = Disks { log: file("raft.redb"), state: file("state.redb") };
    let mut states = Vec::new();

    for run in 0..3 {
        let (raft, machine, end) = start(&disks, Arc::default()).await;
        if let Some(before) = states.last() {
            // Like a node, wait until the entries after the last checkpoint are committed again.
            raft.write_blank().await.unwrap();
            assert_eq!(&machine.read(Clone::clone), before, "run {run}");
        } else {
            write(&raft, create_cluster()).await.unwrap();
            write(&raft, newest_level()).await.unwrap();
        }

        for number in 0..300 {
            let _ = write(&raft, join(run * 1_000 + number)).await;
        }
        states.push(machine.read(Clone::clone));
        let purged = |metrics: &openraft::RaftMetrics<Types>| metrics.purged.is_some_and(|place| place.index > 100);
        raft.wait(Some(Duration::from_secs(20))).metrics(purged, "the log is purged").await.unwrap();

        raft.shutdown().await.unwrap();
        let store = Arc::clone(machine.store());
        drop((raft, machine));
        end.wait().await;
        // The task that applies entries ends after the shutdown has returned. The file must close here, not there.
        while Arc::strong_count(&store) > 1 {
            tokio::task::yield_now().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_failure_stops_the_group() {
    let power = Arc::new(Power::default());
    let disks = Disks { log: Disk::lossy(&LossyDisk::new(&power)), state: Disk::lossy(&LossyDisk::new(&power)) };
    let (raft, machine, _end) = start(&disks, Arc::default()).await;
    write(&raft, create_cluster()).await.unwrap();
    write(&raft, newest_level()).await.unwrap();
    let before = machine.read(Clone::clone);

    power.fail_at(1, Failure::Refusal);
    assert!(raft.client_write(join(1).into()).await.is_err());
    let ended = |metrics: &openraft::RaftMetrics<Types>| metrics.running_state.is_err();
    let _ = raft.wait(Some(Duration::from_secs(20))).metrics(ended, "it has stopped").await;
    assert!(raft.client_write(join(2).into()).await.is_err());
    assert_eq!(machine.read(Clone::clone), before, "nothing can be read that is not on disk");
}
