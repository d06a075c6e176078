//! A super's machine: its disks, its clock and its processes.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use kernel::{ClusterId, Command, CreateCluster, LogIndex, NodeId, RowWrite, State, Super as Holder, testing};
use raft::{BlockingMode, Group, GroupOptions, LogRetention, Roster, WallClock, Watcher};
use store::lossy::{Failure, LossyDisk, Power};
use store::{
    Disk, Identity, LastApplied, LogChange, LogFile, LogPosition, Membership, Replica as Member, SpoolLocation, Store,
    StoreError, Vote,
};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::{Notification, RealRaft, Replica};
use crate::net::address;
use crate::raft::Id;
use crate::supers::START_MS;
use crate::world::World;
use crate::{MS, Micros, PlantedBug};

/// A short log retention, so that a replica that was down needs a snapshot.
const LOG_RETENTION: LogRetention =
    LogRetention { snapshot_entries: 100, kept_entries: 20, purged_entries: 10, max_bytes: 64 << 20 };
/// Disk limit of the history, too high to be reached. The simulation reads all applied commands from the history, so
/// none may be deleted.
const HISTORY_BYTES: u64 = 1 << 40;
/// The term of the initial entries.
const TERM: u64 = 1;
/// Number of disk operations that no run reaches.
const NEVER: u64 = 1 << 60;

/// The machine of a super, which survives its processes.
#[derive(Debug)]
pub(crate) struct Machine {
    key: NodeId,
    power: Arc<Power>,
    pub(super) log: Arc<LossyDisk>,
    pub(super) state: Arc<LossyDisk>,
    clock: Arc<Clock>,
    /// The highest applied index that any process has reported, and that of the current process.
    ever_applied: u64,
    applied: u64,
}

/// A machine's wall clock.
#[derive(Debug)]
struct Clock {
    begin: Instant,
    offset_ms: AtomicI64,
}

impl WallClock for Clock {
    fn now_ms(&self) -> u64 {
        let now_us = self.begin.elapsed().as_micros() as Micros;
        (START_MS + now_us / MS).saturating_add_signed(self.offset_ms.load(Ordering::Relaxed))
    }
}

/// Admits every super as a replica.
#[derive(Debug)]
struct AdmitAll;

impl Roster for AdmitAll {
    fn admits(&self, _: &NodeId) -> bool {
        true
    }
}

/// Reports applied entries to the simulation.
struct AppliedWatcher {
    id: Id,
    run_number: u32,
    notify_tx: mpsc::UnboundedSender<Notification>,
}

impl Watcher for AppliedWatcher {
    fn on_applied(&self, batch: &raft::Batch) {
        let (id, run_number) = (self.id, self.run_number);
        let Some(at) = batch.last_applied.applied else { return };
        let membership_index = batch.last_applied.membership_at.map_or(0, |at| at.index);
        // Fails only if the simulation has ended.
        let _ = self.notify_tx.send(Notification::Applied {
            id,
            run_number,
            index: at.index,
            membership_index,
            installed: batch.from_snapshot,
        });
    }

    fn on_events(&self, _: Vec<kernel::ClusterEvent>) {}
}

/// A started process: its replica, and the state on its disk.
pub(crate) struct StartedProcess {
    pub(crate) replica: Replica,
    pub(crate) applied: u64,
    /// The index of the last entry in its state or its log.
    stored: u64,
    /// Index of the last membership entry.
    pub(crate) membership_index: u64,
    pub(crate) state: State,
}

impl RealRaft {
    /// Adds a machine with empty disks.
    pub(crate) fn new_machine(&mut self, key: NodeId) {
        let power = Arc::new(Power::default());
        let (log, state) = (LossyDisk::new(&power), LossyDisk::new(&power));
        let clock = Arc::new(Clock { begin: self.begin, offset_ms: AtomicI64::new(0) });
        self.machines.push(Machine { key, power, log, state, clock, ever_applied: 0, applied: 0 });
    }

    /// Gives a stopped machine empty disks.
    pub(super) fn replace_disks(&mut self, id: Id) {
        self.new_machine(self.machine(id).key);
        self.machines.swap_remove(usize::from(id));
    }

    pub(crate) fn set_clock(&self, id: Id, offset_ms: i64) {
        self.machine(id).clock.offset_ms.store(offset_ms, Ordering::Relaxed);
    }

    /// Writes the initial entries to every disk, as already applied.
    pub(crate) fn write_initial_entries(&self, commands: &[Command]) {
        let mut state = State::default();
        let mut writes: Vec<RowWrite> = Vec::new();
        let entries: Vec<(LogIndex, &Command)> = (1..).map(LogIndex).zip(commands).collect();
        for (index, command) in &entries {
            writes.extend(state.apply(*index, command).writes);
        }
        let last = LogPosition { term: TERM, index: commands.len() as u64 };
        let replicas: Vec<(u64, Member)> = (0..)
            .zip(&self.machines)
            .map(|(id, machine)| {
                let member = Member { key: machine.key, address: address(id), name: String::new() };
                (u64::from(id), member)
            })
            .collect();
        let voters = vec![replicas.iter().map(|(id, _)| *id).collect()];
        let membership = Membership { voters, replicas };
        let mark =
            LastApplied { applied: Some(last), membership_at: Some(LogPosition { term: TERM, index: 0 }), membership };
        for (replica, machine) in (0..).zip(&self.machines) {
            let store = Store::open(&Disk::lossy(&machine.state), HISTORY_BYTES).expect("a new store");
            store.commit_log(&entries, &writes, &mark).expect("the first commit");
            let (log, _) = LogFile::open(&Disk::lossy(&machine.log)).expect("a new log");
            let identity = Identity { cluster: state.group.cluster.clone(), replica, key: machine.key };
            log.bind(&identity, Some(Vote { term: TERM, replica: 0, committed: true })).expect("a new log");
            log.write(&[LogChange::Purge(last)], Some(last), Some(last)).expect("a new log");
        }
    }

    /// Starts a process with the contents of a machine's disks.
    pub(crate) fn start(
        &mut self,
        id: Id,
        run_number: u32,
        bug: PlantedBug,
        cluster: ClusterId,
    ) -> Result<StartedProcess, StoreError> {
        let machine = &self.machines[usize::from(id)];
        // The simulated disk draws random numbers to decide which unsynced data survives a power failure. The highest
        // possible numbers lose all of it. The store's own tests cover partial losses.
        machine.power.restart(&[&machine.log, &machine.state], &mut |end| end - 1);
        if bug == PlantedBug::SettledTwice && id == 1 && run_number > 1 {
            settle_again(&Disk::lossy(&machine.state))?;
        }
        if bug == PlantedBug::LyingDisk {
            machine.power.fail_at(NEVER, Failure::LyingSync);
        }
        let store = Arc::new(Store::open(&Disk::lossy(&machine.state), HISTORY_BYTES)?);
        let state = store.load()?;
        let mark = store.last_applied()?;
        let index = |place: Option<LogPosition>| place.map_or(0, |place| place.index);
        let (applied, membership_index) = (index(mark.applied), index(mark.membership_at));
        let log_end = LogFile::open(&Disk::lossy(&machine.log))?.1.last;
        let stored = applied.max(index(log_end));
        let founder = Holder { node: machine.key, name: String::new(), address: address(id) };
        let settings = kernel::Settings::default();
        let parts = GroupOptions {
            key: machine.key,
            address: address(id),
            log: Disk::lossy(&machine.log),
            store: Arc::clone(&store),
            spool_location: SpoolLocation::memory(),
            connector: self.network.connector(id, machine.key),
            roster: Arc::new(AdmitAll),
            timing: self.timing,
            log_retention: LOG_RETENTION,
            blocking: BlockingMode::Inline,
            watcher: Arc::new(AppliedWatcher { id, run_number, notify_tx: self.notify_tx.clone() }),
            create_cluster: CreateCluster { cluster, founder, ..testing::creation(machine.key, settings, 0) },
            may_create_cluster: false,
        };
        let (clock, notify_tx) = (Arc::clone(&machine.clock), self.notify_tx.clone());
        tokio::spawn(async move {
            let opened = Group::open_with_clock(parts, clock).await.map_err(|error| error.to_string());
            let _ = notify_tx.send(Notification::Opened { id, run_number, group: Box::new(opened) });
        });
        Ok(StartedProcess { replica: Replica::new(machine.key, store), applied, stored, membership_index, state })
    }

    /// Connects an opened replica to the network, and watches its leadership and failures.
    pub(super) fn serve(&self, id: Id, run_number: u32, group: &Group) {
        self.network.start_server(id, self.machine(id).key, &address(id), group.server());
        let (leadership, notify_tx) = (group.leadership(), self.notify_tx.clone());
        tokio::spawn(report_leadership(id, run_number, leadership, notify_tx));
        let (group, notify_tx) = (group.clone(), self.notify_tx.clone());
        tokio::spawn(async move {
            let stopped = group.stopped();
            tokio::select! {
                biased;
                () = stopped.cancelled() => {}
                error = group.wait_until_failed() => {
                    drop(notify_tx.send(Notification::Failed { id, run_number, error: error.to_string() }));
                }
            }
        });
    }

    /// Ends a process. With `loses_unsynced`, unsynced data is lost. With `is_machine_down`, peers get no answer.
    pub(crate) fn crash(
        &self,
        id: Id,
        replica: Replica,
        (loses_unsynced, is_machine_down): (bool, bool),
        bug: PlantedBug,
    ) {
        let machine = self.machine(id);
        let failure = match (loses_unsynced, bug) {
            (true, PlantedBug::LyingDisk) => Failure::LyingSync,
            (true, _) => Failure::PowerCut,
            (false, _) => Failure::Refusal,
        };
        machine.power.fail_at(1, failure);
        self.network.stop_server(id, &address(id), is_machine_down);
        if let Some(group) = replica.into_group() {
            tokio::spawn(async move { group.kill().await });
        }
    }
}

async fn report_leadership(
    id: Id,
    run_number: u32,
    mut leadership: tokio::sync::watch::Receiver<raft::Leadership>,
    notify_tx: mpsc::UnboundedSender<Notification>,
) {
    loop {
        let current = *leadership.borrow_and_update();
        if notify_tx.send(Notification::LeadershipChanged { id, run_number, leadership: current }).is_err()
            || leadership.changed().await.is_err()
        {
            return;
        }
    }
}

/// The deliberate bug [`PlantedBug::SettledTwice`]: applies the last settlement again, on the disk. Like the start
/// that follows, it fails if the run has flipped a bit there.
fn settle_again(disk: &Disk) -> Result<(), StoreError> {
    let store = Store::open(disk, HISTORY_BYTES)?;
    let mut state = store.load()?;
    let Some(settle) = store.settlement(state.rounds.settled)? else { return Ok(()) };
    let at = state.group.applied;
    state.rounds.for_test().settled = kernel::RoundId(settle.round.0 - 1);
    let outcome = state.apply(at, &Command::Settle(Box::new(settle)));
    if outcome.reply.is_ok() {
        let writes: Vec<RowWrite> = outcome
            .writes
            .into_iter()
            .filter(|write| !matches!(write, RowWrite::Round(_) | RowWrite::Line(_)))
            .collect();
        store.commit_log(&[], &writes, &store.last_applied()?)?;
    }
    Ok(())
}

impl World {
    /// Checks that a machine still has every entry that it has ever applied, in its state or in its log.
    pub(crate) fn check_start(&mut self, id: Id, started: &StartedProcess) {
        let machine = &mut self.real.as_mut().expect("it is real").machines[usize::from(id)];
        machine.applied = started.applied;
        if started.stored < machine.ever_applied {
            self.oracle.report_violation(format!("super {id} lost applied entries: it is at entry {}", started.stored));
        }
    }

    /// Checks that the applied index of a running process never decreases.
    pub(crate) fn check_applied_index(&mut self, id: Id, applied: u64, is_running: bool) {
        let machine = &mut self.real.as_mut().expect("it is real").machines[usize::from(id)];
        machine.ever_applied = machine.ever_applied.max(applied);
        if is_running && applied < std::mem::replace(&mut machine.applied, applied) {
            self.oracle.report_violation(format!("super {id} lost applied entries: it is at entry {applied}"));
        }
    }
}
