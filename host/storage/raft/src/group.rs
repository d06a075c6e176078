//! The group of supers, seen from one of them: proposes commands, reads the state, watches the leader, changes members.
//!
//! A single super is a group of one, and runs the same code.
//!
//! Invariants: a command is answered only when a majority has it on disk, and an unknown result is reported as unknown.
//! A leader opens rounds only after it has applied an entry of its own term: by then it has every earlier settlement.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::BoxFuture;
use kernel::rules::time::clock::Stamp;
use kernel::{ClusterEvent, Command, CreateCluster, LogIndex, NodeId, Rejection, Reply, RoundId, State, Term};
use openraft::Raft;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use store::{Identity, Replica, SpoolLocation};
use tokio::sync::{OnceCell, SetOnce, broadcast, watch};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use wire::pb::Route;
use wire::raft::MembershipChange;

use crate::blocking::BlockingMode;
use crate::introduce::Introducer;
use crate::log::LogEnd;
use crate::machine::Machine;
use crate::members::ChangeOrigin;
use crate::network::{Calls, Network};
use crate::offer::{AcceptedOffer, OfferError, ReplicaOffer};
use crate::propose::Waiting;
use crate::service::{self, Caller, RaftServer, Roster};
use crate::start::{StartError, UnstartedReplica};
use crate::time::ClusterClock;
use crate::types::{StoredMembership, Types};
use crate::view::StateView;

pub use kernel::rules::group::elections::Timing;
pub use wire::GroupError;

mod addresses;
pub(crate) mod checkpoints;
mod clocks;
mod disk;
mod exclusion;
mod health;
mod joint;
mod leadership;
pub(crate) mod leadership_transfer;
mod log;
mod quorum_loss;
mod standby;
pub(crate) mod stop;

#[cfg(test)]
pub(crate) mod tests;

/// A group of supers, seen from one of them. Clones share the same replica.
#[derive(Clone, Debug)]
pub struct Group {
    pub(crate) inner: Arc<Inner>,
}

/// The parts of a replica, besides openraft's own tasks.
pub(crate) struct Inner {
    pub(crate) key: NodeId,
    pub(crate) address: String,
    /// The display name of this super.
    pub(crate) name: String,
    /// A random number for each process run. It distinguishes two processes that run with copies of one disk.
    pub(crate) run: u64,
    pub(crate) roster: Arc<dyn Roster>,
    pub(crate) spool_location: SpoolLocation,
    pub(crate) view: Arc<StateView>,
    /// The runtime in which the group was opened. Tasks that several callers wait for run there, and never on the
    /// threads of an API request that happened to come first.
    pub(crate) runtime: tokio::runtime::Handle,
    pub(crate) calls: Calls,
    pub(crate) waiting: Waiting,
    pub(crate) timing: Timing,
    pub(crate) blocking: BlockingMode,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) time: Arc<ClusterClock>,
    pub(crate) core: OnceCell<Core>,
    /// Set when the core runs: wakes the tasks that wait for it.
    pub(crate) running: SetOnce<()>,
    /// The files and settings of a replica that was not started yet.
    pub(crate) unstarted: Mutex<Option<UnstartedReplica>>,
    /// To wait until the log has closed its file.
    pub(crate) log_end: Mutex<Option<LogEnd>>,
    /// The command that creates the cluster; `None` where this super creates none.
    pub(crate) create_cluster: Option<CreateCluster>,
    /// Held during a membership change: only one runs at a time.
    pub(crate) change_lock: tokio::sync::Mutex<()>,
    /// The change that took `change_lock` last, with its target; `None` for a transfer of leadership.
    pub(crate) latest_change: Mutex<Option<(MembershipChange, Option<u64>)>>,
    /// Whether the disk of this replica has stopped answering.
    pub(crate) is_disk_stalled: AtomicBool,
    /// A failure of the disk that openraft does not see. The node stops because of it: see [`Group::wait_until_failed`].
    pub(crate) disk_failure: SetOnce<String>,
    /// The origin of the latest membership change, until the state contains the change.
    pub(crate) change_origin: Mutex<ChangeOrigin>,
    pub(crate) stopping: CancellationToken,
    pub(crate) stopped: CancellationToken,
}

impl fmt::Debug for Inner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let replica = self.core.get().map(|core| core.id);
        f.debug_struct("Group").field("key", &self.key).field("replica", &replica).finish_non_exhaustive()
    }
}

/// A running replica.
#[derive(Clone)]
pub(crate) struct Core {
    pub(crate) id: u64,
    pub(crate) raft: Raft<Types, Machine>,
    pub(crate) machine: Machine,
    pub(crate) network: Network,
    pub(crate) introducer: Arc<Introducer>,
}

/// The current leader, and whether this super may open rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Leadership {
    /// The Raft term.
    pub term: Term,
    /// The leader, as far as this super knows; `None` while none is known.
    pub leader: Option<NodeId>,
    /// Whether this super leads and has applied an entry of this term, and so everything that was settled before.
    pub ready: bool,
}

/// How far this super has applied the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Applied {
    /// Log index of the last applied command.
    pub index: LogIndex,
    /// The last settled round.
    pub settled: RoundId,
}

impl Group {
    /// Proposes a command, forwarding it to the leader if necessary, and waits until it is applied and durable. A
    /// rejection is an answer too.
    pub fn propose(&self, command: Command) -> BoxFuture<'_, Result<Result<Reply, Rejection>, GroupError>> {
        Box::pin(Inner::propose(&self.inner, command))
    }

    /// Proposes several commands, in this order as long as the leader stays the same, and waits for all. Answers are in
    /// the order of the commands.
    pub fn propose_many(
        &self,
        commands: Vec<Command>,
    ) -> BoxFuture<'_, Vec<Result<Result<Reply, Rejection>, GroupError>>> {
        Box::pin(Inner::propose_many(&self.inner, commands))
    }

    /// Reads the state after the last command applied here. Keep `f` short: no command is applied while it runs.
    pub fn read<T>(&self, f: impl FnOnce(&State) -> T) -> T {
        self.inner.view.read(f)
    }

    /// Like [`Group::read`], but returns `f` instead of waiting while commands are applied.
    pub fn try_read<T, F: FnOnce(&State) -> T>(&self, f: F) -> Result<T, F> {
        match self.inner.view.try_lock() {
            Some(state) => Ok(f(&state)),
            None => Err(f),
        }
    }

    /// The rows for the statement of the settlement with this log index. `None` unless it is one of the last two that
    /// this process has applied.
    pub fn statement_state(&self, index: LogIndex) -> Option<Arc<State>> {
        self.inner.view.statement_state(index)
    }

    /// Waits until this super has applied every command acknowledged anywhere before the call: later reads are
    /// linearizable. Returns the log index that it waited for.
    pub fn linearizable(&self) -> BoxFuture<'_, Result<LogIndex, GroupError>> {
        Box::pin(Inner::linearizable(&self.inner))
    }

    /// The current leadership, and its changes.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.subscribe()
    }

    /// How far this super has applied the log. The receiver is notified of each change.
    pub fn applied(&self) -> watch::Receiver<Applied> {
        self.inner.view.applied()
    }

    /// Subscribes to the events of commands that are applied after this call. Replayed entries cause no events, and
    /// neither do entries from an earlier term.
    pub fn events(&self) -> broadcast::Receiver<Arc<ClusterEvent>> {
        self.inner.view.events()
    }

    /// The timestamp for a command that is proposed now, ms since 1970.
    pub fn now_ms(&self) -> u64 {
        self.stamp().now_ms
    }

    /// The cluster's time for other nodes, ms since 1970; `None` while it may lag by this super's downtime.
    pub fn certain_now_ms(&self) -> Option<u64> {
        self.inner.time.certain_now_ms()
    }

    /// The timestamp for a command that is proposed now, with the error of this machine's clock if it is above the
    /// limit. See `protocol.md#time`.
    pub fn stamp(&self) -> Stamp {
        self.inner.time.stamp()
    }

    /// The gRPC service that answers the other replicas. Each request needs a [`Caller`].
    pub fn server(&self) -> RaftServer {
        service::server(Arc::clone(&self.inner))
    }

    /// Why commands currently get no answer; `None` where this super knows of no problem.
    pub fn problem(&self) -> Option<String> {
        if self.inner.is_disk_stalled.load(Ordering::Acquire) {
            return Some("the disk of this super does not answer".into());
        }
        let members = self.members().ok()?;
        let voters = members.iter().filter(|member| member.voter).count();
        let answering = members.iter().filter(|member| member.voter && member.reachable == Some(true)).count();
        (answering <= voters / 2)
            .then(|| format!("{answering} of {voters} supers answer, {} are needed", voters / 2 + 1))
    }

    /// Waits until this super has the state of a cluster. An empty super receives it after it is added to a group.
    pub fn wait_until_joined(&self) -> BoxFuture<'_, Result<(), GroupError>> {
        Box::pin(async move {
            let mut applied = self.applied();
            loop {
                if self.read(State::is_created) {
                    return Ok(());
                }
                tokio::select! {
                    biased;
                    () = self.inner.stopping.cancelled() => return Err(GroupError::Stopped),
                    changed = applied.changed() => changed.map_err(|_| GroupError::Stopped)?,
                }
            }
        })
    }

    /// Whether this replica votes, by the last membership entry in its own log.
    pub fn is_voter(&self) -> bool {
        self.inner.core.get().is_some_and(|core| core.members().membership().voter_ids().any(|id| id == core.id))
    }

    /// Whether a replica, voter or learner, has this key.
    pub fn has_member(&self, key: &NodeId) -> bool {
        self.inner.core.get().is_some_and(|core| core.members().nodes().any(|(_, replica)| replica.key == *key))
    }

    /// Where this super stores snapshots in transfer.
    pub fn spool_location(&self) -> &SpoolLocation {
        &self.inner.spool_location
    }

    /// The id of this replica; `None` before it belongs to a group.
    pub fn replica(&self) -> Option<u64> {
        self.inner.core.get().map(|core| core.id)
    }

    /// Fires when the group no longer uses the disk.
    pub fn stopped(&self) -> CancellationToken {
        self.inner.stopped.clone()
    }
}

impl Core {
    /// The members according to the last membership entry in this replica's log, committed or not.
    pub(crate) fn members(&self) -> Arc<StoredMembership> {
        Arc::clone(&self.raft.server_metrics().borrow_watched().membership_config)
    }

    pub(crate) fn replica(&self, id: u64) -> Option<Replica> {
        self.members().membership().get_node(&id).cloned()
    }

    pub(crate) fn route(&self, to: u64) -> Route {
        self.introducer.route(to)
    }
}

impl Inner {
    /// Starts a task in the group's own runtime.
    pub(crate) fn spawn<T: Send + 'static>(&self, task: BoxFuture<'static, T>) -> tokio::task::JoinHandle<T> {
        let _entered = self.runtime.enter();
        crate::runtime::spawn(task)
    }

    /// Returns this replica's core if `id` is its own. After an offer, the first message starts the replica.
    pub(crate) async fn core_for(self: &Arc<Self>, caller: Caller, id: u64) -> Result<&Core, Status> {
        if self.stopping.is_cancelled() {
            return Err(Status::unavailable("this replica is stopping"));
        }
        if let Some(core) = self.core.get() {
            return if core.id == id { Ok(core) } else { Err(wrong_replica(core.id, id)) };
        }
        if !self.roster.admits(&caller.0) {
            return Err(Status::permission_denied(format!("{} is not among the supers that this one knows", caller.0)));
        }

        let offered = self.unstarted.lock().as_ref().map(UnstartedReplica::offered_identity);
        match offered.ok_or_else(|| Status::unavailable("this replica is starting"))? {
            Some(offered) if offered.replica == id => {
                // The start has its own task. If it were dropped with the caller's request, its files would be gone.
                let inner = Arc::clone(self);
                let start = tokio::spawn(async move { inner.start(&offered).await.map(drop) });
                if let Ok(Err(error)) = start.await {
                    return Err(Status::unavailable(error.to_string()));
                }
                self.core.get().ok_or_else(|| Status::unavailable("this replica is stopping"))
            }
            Some(offered) => Err(wrong_replica(offered.replica, id)),
            None => Err(Status::failed_precondition("this super is empty and was not invited")),
        }
    }

    /// Waits until this replica runs, and returns its core. If it is never started, this waits forever.
    pub(crate) async fn running(&self) -> Option<&Core> {
        self.running.wait().await;
        self.core.get()
    }

    /// Runs `work` until it ends or the group stops.
    pub(crate) async fn until_stopping(&self, work: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            () = self.stopping.cancelled() => {}
            () = work => {}
        }
    }

    /// Starts this replica, once.
    pub(crate) async fn start(&self, identity: &Identity) -> Result<&Core, StartError> {
        let core = self
            .core
            .get_or_try_init(|| async {
                let unstarted = self.unstarted.lock().take();
                let unstarted = unstarted.ok_or(StartError::AlreadyRunning)?;
                let (core, end) = Box::pin(unstarted.start(identity, self.timing)).await?;
                *self.log_end.lock() = Some(end);
                Ok::<_, StartError>(core)
            })
            .await?;

        // It is already set if the core was running before this call.
        let _ = self.running.set(());
        Ok(core)
    }

    /// Handles the offer of a leader that wants this super as a replica of its group.
    pub(crate) async fn handle_offer(&self, caller: Caller, offer: &ReplicaOffer) -> Result<AcceptedOffer, OfferError> {
        let accepted = AcceptedOffer { name: self.name.clone(), run: self.run };
        if let Some(core) = self.core.get() {
            let cluster = &core.machine.identity().cluster;
            if core.id == offer.replica && *cluster == offer.cluster {
                return Ok(accepted);
            }
            return Err(OfferError::AlreadyReplica { replica: core.id, cluster: cluster.clone() });
        }

        if offer.check_only {
            let ours = self.unstarted.lock().as_ref().and_then(UnstartedReplica::offered_identity);
            return match ours {
                Some(ours) if ours.replica == offer.replica && ours.cluster == offer.cluster => Ok(accepted),
                Some(ours) => Err(OfferError::OtherOffer { replica: ours.replica, cluster: ours.cluster }),
                None => Err(OfferError::NoOffer),
            };
        }

        let mut unstarted = self.unstarted.lock();
        let unstarted = unstarted.as_mut().ok_or(OfferError::Starting)?;
        unstarted.accept_offer(offer)?;
        tracing::info!(by = %caller.0, cluster = %offer.cluster, replica = offer.replica, "invited into a group");
        Ok(accepted)
    }

    pub(crate) fn core(&self) -> Result<&Core, GroupError> {
        if self.stopping.is_cancelled() {
            return Err(GroupError::Stopped);
        }
        let core = self.core.get().ok_or(GroupError::NotInGroup)?;
        if core.introducer.progress.exclusion().is_some() {
            return Err(GroupError::Excluded);
        }
        Ok(core)
    }
}

fn wrong_replica(ours: u64, requested: u64) -> Status {
    Status::failed_precondition(format!("this is replica {ours}, not {requested}"))
}
