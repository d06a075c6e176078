//! The state machine of a replica, for openraft: applies committed entries in memory, and queues their results in the
//! store. Proposers get their answers at once, because the log is durable. A checkpoint follows in the background.
//!
//! openraft passes a few entries at a time, as they are committed, and waits for each answer. [`Machine`] applies all
//! committed entries together. When openraft passes the later ones, their answers are ready.
//!
//! Invariants: an entry is applied only when this replica's own log has it on disk. The log is purged only up to a
//! checkpoint. After a failed checkpoint, nothing more is applied.

mod batches;
mod snapshots;

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use kernel::rules::points::statement::StatementStates;
use kernel::rules::time::clock::StateTime;
use kernel::{ClusterEvent, LogIndex, Rejection, Reply, RoundId, State};
use openraft::OptionalSend;
use openraft::storage::{ApplyResponder, RaftStateMachine};
use parking_lot::{Mutex, MutexGuard, RwLock};
use store::{Identity, LastApplied, LogPosition, Spool, SpoolLocation, Store};
use tokio::sync::Notify;
use tokio_stream::{Stream, StreamExt};

use crate::blocking::BlockingMode;
use crate::divergence::SharedCheck;
use crate::keyframes::{self, KeyframeWriter};
use crate::log::{LogView, error_chain};
use crate::state_lock::{StateGuard, StateLock};
use crate::types::{RaftEntry, RaftPlace, Snapshot, SnapshotMeta, StoredMembership, Types, place, raft_last_applied};

pub use snapshots::SnapshotBuilder;

/// Maximum number of entries that are applied together, so that no reader waits long.
const MAX_BATCH: usize = 4_096;
/// A checkpoint starts early at this backlog: about 3,000 small commands.
pub(crate) const CHECKPOINT_BYTES: u64 = 4 << 20;
/// At this backlog, entries wait for the disk. It limits memory, and the work of a start after a crash.
pub(crate) const MAX_BACKLOG_BYTES: u64 = 32 << 20;

/// Receives notifications of applied entries. The thread that applies entries calls these methods one at a time, in log
/// order: they must not block.
pub trait Watcher: Send + Sync + 'static {
    /// Called when entries are applied, before their proposers get an answer.
    fn on_applied(&self, batch: &AppliedBatch);

    /// Called after [`Watcher::on_applied`], with the events of the same entries. Entries that were replayed at a
    /// start, arrived in a snapshot, or were left by the leader of an earlier term cause no call.
    fn on_events(&self, events: Vec<ClusterEvent>);

    /// Called on any thread when the applied entries are stored in the state's file.
    fn on_checkpoint(&self, _duration: Duration) {}
}

/// A watcher that ignores everything.
impl Watcher for () {
    fn on_applied(&self, _: &AppliedBatch) {}
    fn on_events(&self, _: Vec<ClusterEvent>) {}
}

/// Entries that a replica applied together, and its state after them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedBatch {
    /// The last entry, and the members at that point.
    pub last_applied: LastApplied,
    /// Log index of the last command.
    pub index: LogIndex,
    /// The last settled round.
    pub settled: RoundId,
    /// The cluster's time in the state.
    pub time: StateTime,
    /// Number of commands in this batch.
    pub commands: usize,
    /// How long applying took.
    pub duration: Duration,
    /// Whether the entries arrived as a snapshot. Their number is then unknown, and `commands` is 0.
    pub from_snapshot: bool,
}

/// The replicated state, for reading. Clones share it.
#[derive(Clone)]
pub struct Machine {
    shared: Arc<Shared>,
}

struct Shared {
    store: Arc<Store>,
    spool_location: SpoolLocation,
    identity: Identity,
    blocking: BlockingMode,
    watcher: Arc<dyn Watcher>,
    log: LogView,
    keyframes: KeyframeWriter,
    state: StateLock,
    state_check: Arc<SharedCheck>,
    statement_states: Mutex<StatementStates>,
    last_applied: RwLock<LastApplied>,
    /// Log index and result of entries that were applied before openraft passed them. At most [`MAX_BATCH`].
    early_replies: Mutex<VecDeque<(u64, Result<Reply, Rejection>)>>,
    /// Number of writes to the store that have started, and number that have finished.
    writes: (AtomicU64, AtomicU64),
    /// The backlog at which `backlog_reached` wakes the task that writes checkpoints.
    awaited_backlog: AtomicU64,
    backlog_reached: Notify,
}

impl std::fmt::Debug for Machine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Machine").field("identity", &self.shared.identity).finish_non_exhaustive()
    }
}

impl Machine {
    /// Starts with the state that was loaded from the store.
    pub(crate) fn with_state(
        store: Arc<Store>,
        state: State,
        spool_location: SpoolLocation,
        identity: Identity,
        blocking: BlockingMode,
        watcher: Arc<dyn Watcher>,
        log: LogView,
    ) -> Result<Self, store::StoreError> {
        let last_applied = RwLock::new(store.last_applied()?);
        let early_replies = Mutex::default();
        let state_check = Arc::new(SharedCheck::new(&state));
        let state = StateLock::new(state);
        log.set_applied(store.last_applied()?.applied);

        let writes = Default::default();
        let shared = Shared {
            store,
            spool_location,
            identity,
            blocking,
            watcher,
            log,
            keyframes: KeyframeWriter::default(),
            state,
            state_check,
            statement_states: Mutex::default(),
            last_applied,
            early_replies,
            writes,
            awaited_backlog: AtomicU64::new(0),
            backlog_reached: Notify::new(),
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Reads the state after the last entry that is applied. Keep `f` short: no entry is applied while it runs.
    pub fn read<T>(&self, f: impl FnOnce(&State) -> T) -> T {
        f(&self.lock_state())
    }

    pub(crate) fn lock_state(&self) -> StateGuard<'_> {
        self.shared.state.read()
    }

    pub(crate) fn try_lock_state(&self) -> Option<StateGuard<'_>> {
        self.shared.state.try_read()
    }

    pub(crate) fn statement_state(&self, index: LogIndex) -> Option<Arc<State>> {
        self.shared.statement_states.lock().get(index)
    }

    /// The last applied entry, and the members at that point.
    pub fn last_applied(&self) -> LastApplied {
        self.shared.last_applied.read().clone()
    }

    /// Where snapshots are stored while they are transferred.
    pub fn spool_location(&self) -> &SpoolLocation {
        &self.shared.spool_location
    }

    /// Makes the state durable. Entries are applied meanwhile.
    pub(crate) async fn checkpoint(&self) -> io::Result<()> {
        // When the end of the log is reported, nothing may write to the store any more.
        let shared = Arc::clone(&self.shared);
        let open = self.shared.log.keep_open();
        let write = move || {
            let written = shared.checkpoint();
            drop((shared, open));
            written
        };
        self.shared.blocking.run(write).await
    }

    /// Waits until the results that are not durable yet have reached a size. Only one task may call this.
    pub(crate) async fn wait_for_backlog(&self, bytes: u64) {
        self.shared.awaited_backlog.store(bytes, Ordering::SeqCst);
        while self.shared.store.backlog() < bytes {
            self.shared.backlog_reached.notified().await;
        }
    }

    /// The identity of the replica that has this state.
    pub(crate) fn identity(&self) -> &Identity {
        &self.shared.identity
    }

    /// Records how far the leader of a term has committed the log. This replica reports the events of that leader's
    /// later entries only.
    pub(crate) fn observe_leader(&self, term: u64, committed: Option<LogPosition>) {
        self.shared.log.observe_leader(term, committed);
    }

    /// Writes to the store: how many have finished, and how many wait for the disk.
    pub(crate) fn writes(&self) -> (u64, u64) {
        let (begun, ended) = &self.shared.writes;
        let ended = ended.load(Ordering::Acquire);
        (ended, begun.load(Ordering::Acquire).saturating_sub(ended))
    }

    pub(crate) fn state_check(&self) -> &Arc<SharedCheck> {
        &self.shared.state_check
    }

    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn damage_state(&self, damage: impl FnOnce(&mut State)) {
        let mut update = self.shared.state.update();
        damage(update.state());
        update.finish(|_| ());
    }

    /// The state machine's view of the log.
    pub(crate) fn log(&self) -> &LogView {
        &self.shared.log
    }

    /// The underlying store.
    pub fn store(&self) -> &Arc<Store> {
        &self.shared.store
    }
}

impl Shared {
    fn last_applied(&self) -> LastApplied {
        self.last_applied.read().clone()
    }

    fn early_replies(&self) -> MutexGuard<'_, VecDeque<(u64, Result<Reply, Rejection>)>> {
        self.early_replies.lock()
    }

    /// Runs a write to the store, and counts it.
    fn count_write<T>(&self, write: impl FnOnce() -> T) -> T {
        self.writes.0.fetch_add(1, Ordering::AcqRel);
        let written = write();
        self.writes.1.fetch_add(1, Ordering::AcqRel);
        written
    }

    fn checkpoint(&self) -> io::Result<()> {
        let began = Instant::now();
        self.count_write(|| self.store.checkpoint()).map_err(|error| io::Error::other(error_chain(&error)))?;
        self.watcher.on_checkpoint(began.elapsed());
        Ok(())
    }

    fn applied_batch(
        &self,
        state: &State,
        last_applied: LastApplied,
        commands: usize,
        began: Instant,
        from_snapshot: bool,
    ) -> AppliedBatch {
        let index = state.group.applied;
        let settled = state.rounds.settled;
        let time = StateTime::of(state);
        AppliedBatch { last_applied, index, settled, time, commands, duration: began.elapsed(), from_snapshot }
    }

    fn publish(&self, applied: &AppliedBatch) {
        self.log.set_applied(applied.last_applied.applied);
        self.last_applied.write().clone_from(&applied.last_applied);
        self.watcher.on_applied(applied);
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Spool;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<RaftPlace>, StoredMembership), io::Error> {
        raft_last_applied(self.last_applied()).map_err(io::Error::other)
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<(RaftEntry, Option<ApplyResponder<Types>>), io::Error>> + Unpin + OptionalSend,
    {
        loop {
            let mut batch = VecDeque::new();
            while batch.len() < MAX_BATCH
                && let Some(entry) = entries.next().await
            {
                let (entry, responder) = entry?;
                let ends_batch = keyframes::is_due_after(&entry);
                batch.push_back((entry, responder));
                if ends_batch {
                    break;
                }
            }
            if batch.is_empty() {
                return Ok(());
            }

            self.shared.answer_applied(&mut batch)?;
            if let (Some(applied), Some((next, _))) = (self.last_applied().applied, batch.front())
                && next.log_id.index > applied.index.saturating_add(1)
                && self.shared.log.bytes_from(next.log_id.index, 1) > 0
            {
                // Skipping entries of the log would give this replica another state than the others. Only openraft's
                // storage tests apply entries that the log lacks, and they leave gaps.
                let next = next.log_id.index;
                let applied = applied.index;
                return Err(io::Error::other(format!("entry {next} cannot be applied after entry {applied}")));
            }

            let Some(last) = batch.back().map(|(entry, _)| place(&entry.log_id)) else { continue };
            self.shared.log.wait_until_flushed(last).await?;
            if let Some(batch) = self.shared.try_apply(self.shared.complete_batch(batch))? {
                let shared = Arc::clone(&self.shared);
                self.shared.blocking.run(move || shared.apply_blocking(batch)).await?;
            }
        }
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder { shared: Arc::clone(&self.shared) }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Spool) -> Result<(), io::Error> {
        let shared = Arc::clone(&self.shared);
        let meta = meta.clone();
        shared.log.wait_until_all_flushed().await?;
        // This write is not counted, because it takes minutes on a healthy disk.
        self.shared.blocking.run(move || shared.install(&meta, &snapshot)).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        Ok(Some(self.shared.snapshot().await?).filter(|snapshot| snapshot.meta.last_log_id.is_some()))
    }
}
