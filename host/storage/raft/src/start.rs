//! Starts a replica. It creates a cluster, continues where it stopped, continues the state of an older release that
//! wrote no log, or waits for an offer.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures_util::future::BoxFuture;
use kernel::{CreateCluster, NodeId, State};
use openraft::errors::{InitializeError, RaftError};
use openraft::{Config, Raft, SnapshotPolicy};
use parking_lot::Mutex;
use store::{Disk, Identity, Replica, SpoolLocation, Store};
use tokio::runtime::Handle;
use tokio::sync::{OnceCell, SetOnce, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use wire::raft::APPEND_ENTRIES;

use crate::blocking::BlockingMode;
use crate::dial::Dialer;
use crate::fence::Fence;
use crate::group::{Core, Group, Inner, Leadership, Timing};
use crate::introduce::Introducer;
use crate::log::LogEnd;
use crate::machine::Watcher;
use crate::network::{Calls, Connector, Network};
use crate::offer::{OfferError, ReplicaOffer};
use crate::open::{OpenError, OpenReplica, ReplicaFiles};
use crate::propose::Waiting;
use crate::runtime;
use crate::service::Roster;
use crate::time::{ClusterClock, SystemClock, WallClock};
use crate::view::{StateView, ViewWatcher};

/// Entries between two snapshots: those of a few minutes in a busy cluster. The log is purged only up to a snapshot.
const SNAPSHOT_ENTRIES: u64 = 8_192;
/// Entries before a snapshot that stay in the log, so that a replica that was away briefly needs no snapshot.
const KEPT_ENTRIES: u64 = 4_096;
/// Minimum number of entries that are purged at once.
const PURGED_ENTRIES: u64 = 512;
/// Limit of the log in bytes: entries have up to 32 MiB, and disk space is limited.
const LOG_BYTES: u64 = 256 << 20;
/// Commands that may wait to enter the log. When this many wait, further proposers are delayed.
const WAITING: u64 = 4_096;
/// The transfer of a snapshot fails if the receiver accepts no piece for this long.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for a super that creates a cluster, or for the only voter of a group, to become leader.
const LEAD_WITHIN: Duration = Duration::from_secs(30);

/// How much of the log is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRetention {
    /// Entries between two snapshots.
    pub snapshot_entries: u64,
    /// Entries before a snapshot that stay in the log, so that a replica that was away briefly needs no snapshot.
    pub kept_entries: u64,
    /// Minimum number of entries that are purged at once.
    pub purged_entries: u64,
    /// Maximum size of the log, bytes. Above it, the older half is purged, even if `kept_entries` asks for more.
    pub max_bytes: u64,
}

impl Default for LogRetention {
    fn default() -> Self {
        Self {
            snapshot_entries: SNAPSHOT_ENTRIES,
            kept_entries: KEPT_ENTRIES,
            purged_entries: PURGED_ENTRIES,
            max_bytes: LOG_BYTES,
        }
    }
}

/// The files, connections and settings with which a replica is opened.
pub struct GroupOptions {
    /// The super's key.
    pub key: NodeId,
    /// `host:port` of its gRPC server, as the others reach it.
    pub address: String,
    pub log: Disk,
    /// The store with its state.
    pub store: Arc<Store>,
    /// Where snapshots are stored while they are transferred.
    pub spool_location: SpoolLocation,
    /// Connects to the other replicas.
    pub connector: Arc<dyn Connector>,
    /// Decides which supers may be replicas before the log names the members.
    pub roster: Arc<dyn Roster>,
    /// The heartbeat interval and the election timeouts.
    pub timing: Timing,
    /// How much of the log is kept.
    pub log_retention: LogRetention,
    /// Where blocking work runs.
    pub blocking: BlockingMode,
    /// The watcher that is notified of applied entries.
    pub watcher: Arc<dyn Watcher>,
    /// The command with which an empty super creates its cluster, if it may. A super that is not empty must belong to a
    /// cluster with the same id. The founder's name is this super's display name, even if it creates no cluster.
    pub create_cluster: CreateCluster,
    /// Whether an empty super may create a cluster; otherwise it waits for an offer.
    pub may_create_cluster: bool,
}

impl fmt::Debug for GroupOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupOptions")
            .field("key", &self.key)
            .field("cluster", &self.create_cluster.cluster)
            .finish_non_exhaustive()
    }
}

/// Why a super cannot start its replica.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Opening its files failed.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The store belongs to another cluster or key.
    #[error(transparent)]
    Identity(#[from] store::IdentityError),
    /// openraft did not start.
    #[error("starting the group failed: {0}")]
    Core(String),
    /// This super did not become leader in time.
    #[error(
        "this super is the only voter and did not become leader within {} s: is its disk slow?",
        LEAD_WITHIN.as_secs()
    )]
    LeaderTimeout,
    /// The replica is already running.
    #[error("this replica is already running")]
    AlreadyRunning,
}

/// A replica that is not running yet.
pub(crate) struct UnstartedReplica {
    key: NodeId,
    files: ReplicaFiles,
    spool_location: SpoolLocation,
    view: Arc<StateView>,
    dialer: Dialer,
    /// The address at which others reach this super.
    address: String,
    blocking: BlockingMode,
    log_retention: LogRetention,
    /// The id that its cluster must have.
    cluster: String,
}

impl Group {
    /// Opens this super's replica. A super that may create its cluster, and the only voter of a group, leads when this
    /// returns. Any other super follows, or waits for an offer: see [`Group::wait_until_joined`].
    pub fn open(options: GroupOptions) -> BoxFuture<'static, Result<Self, StartError>> {
        Self::open_with_clock(options, Arc::new(SystemClock))
    }

    /// The same as [`Group::open`], with another wall clock than the machine's.
    pub fn open_with_clock(
        options: GroupOptions,
        wall: Arc<dyn WallClock>,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::open_replica(options, wall))
    }

    async fn open_replica(options: GroupOptions, wall: Arc<dyn WallClock>) -> Result<Self, StartError> {
        let files = ReplicaFiles::open(&options.log, Arc::clone(&options.store))?;
        let dialer = Dialer::new(Arc::clone(&options.connector));
        let log_disk = options.log.to_string();
        let state = files.state();
        check(&options, state, files.identity())?;

        let voters = files.members()?.voters;
        let identity = match files.identity() {
            Some(identity) => Some(identity.clone()),
            None if state.is_created() => {
                Some(Identity { cluster: state.group.cluster.clone(), replica: 0, key: options.key })
            }
            None if options.may_create_cluster => {
                Some(Identity { cluster: options.create_cluster.cluster.clone(), replica: 0, key: options.key })
            }
            None => None,
        };
        let creates_cluster = !state.is_created()
            && options.may_create_cluster
            && identity.as_ref().is_some_and(|identity| identity.replica == 0);

        let time = Arc::new(ClusterClock::new(state, files.last_index(), wall));
        let view = Arc::new(StateView::new(Arc::clone(&time), options.watcher));
        let create_cluster = match &identity {
            Some(identity) if creates_cluster => {
                Some(CreateCluster { cluster: identity.cluster.clone(), ..options.create_cluster.clone() })
            }
            Some(_) | None => None,
        };

        let unstarted = UnstartedReplica {
            key: options.key,
            files,
            spool_location: options.spool_location.clone(),
            view: Arc::clone(&view),
            dialer: dialer.clone(),
            address: options.address.clone(),
            blocking: options.blocking,
            log_retention: options.log_retention,
            cluster: options.create_cluster.cluster.id,
        };

        let inner = Arc::new(Inner {
            key: options.key,
            address: options.address,
            name: options.create_cluster.founder.name,
            run: runtime::random_u64(),
            roster: options.roster,
            spool_location: options.spool_location,
            view,
            runtime: Handle::current(),
            calls: Calls::new(dialer, Handle::current()),
            waiting: Waiting::default(),
            timing: options.timing,
            blocking: options.blocking,
            leadership: watch::Sender::new(Leadership::default()),
            time,
            core: OnceCell::new(),
            running: SetOnce::new(),
            unstarted: Mutex::new(Some(unstarted)),
            log_end: Mutex::new(None),
            create_cluster,
            change_lock: tokio::sync::Mutex::new(()),
            latest_change: Mutex::default(),
            is_disk_stalled: AtomicBool::new(false),
            disk_failure: SetOnce::new(),
            change_origin: Mutex::default(),
            stopping: CancellationToken::new(),
            stopped: CancellationToken::new(),
        });

        let group = Self { inner };
        group.spawn_tasks(options.log_retention, log_disk);

        if let Some(identity) = identity {
            // A voter that is not the only one has to wait for the others, even if the state does not list them yet.
            let is_only_voter = if voters.is_empty() { creates_cluster } else { voters == [[identity.replica]] };
            let started = Box::pin(group.start_replica(&identity, creates_cluster, is_only_voter)).await;
            if let Err(error) = started {
                group.kill().await;
                return Err(error);
            }
        }
        Ok(group)
    }

    /// Starts the background tasks, which run until the group stops. `log_disk` names the disk in messages.
    fn spawn_tasks(&self, log_retention: LogRetention, log_disk: String) {
        let inner = || Arc::clone(&self.inner);
        runtime::spawn(Box::pin(Inner::watch_leadership(inner())));
        runtime::spawn(Box::pin(Inner::watch_answers(inner())));
        runtime::spawn(Box::pin(Inner::watch_joint(inner())));
        runtime::spawn(Box::pin(Inner::watch_members(inner())));
        runtime::spawn(Box::pin(Inner::watch_log(inner(), log_retention)));
        runtime::spawn(Box::pin(Inner::write_checkpoints(inner())));
        runtime::spawn(Box::pin(Inner::watch_exclusion(inner())));
        runtime::spawn(Box::pin(Inner::watch_disk(inner(), log_disk)));
        runtime::spawn(Box::pin(Inner::watch_clocks(inner())));
        runtime::spawn(Box::pin(Inner::watch_health(inner())));
        runtime::spawn(Box::pin(Inner::keep_connections(inner())));
        runtime::spawn(Box::pin(Inner::watch_addresses(inner())));
    }

    /// Starts the replica. Creates the cluster if requested. The only voter of a group also waits until it leads.
    async fn start_replica(
        &self,
        identity: &Identity,
        creates_cluster: bool,
        is_only_voter: bool,
    ) -> Result<(), StartError> {
        let core = self.inner.start(identity).await?;
        if creates_cluster {
            let founder =
                Replica { key: self.inner.key, address: self.inner.address.clone(), name: self.inner.name.clone() };
            match core.raft.initialize(BTreeMap::from([(0, founder)])).await {
                // An earlier start initialised the group, and the machine failed before that start was complete.
                Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
                Err(error) => return Err(core_error(error)),
            }
        }

        if !is_only_voter || core.introducer.progress.exclusion().is_some() {
            return Ok(());
        }

        // There is no other voter to wait for.
        core.raft.trigger().elect(false).await.map_err(core_error)?;
        let mut leadership = self.leadership();
        let wait_for_leadership = async {
            tokio::select! {
                ready = leadership.wait_for(|now| now.ready) => {
                    ready.map(|_| ()).map_err(|_| StartError::LeaderTimeout)
                }
                // The most likely cause is a full disk.
                why = self.wait_until_failed() => Err(core_error(why)),
            }
        };
        timeout(LEAD_WITHIN, wait_for_leadership).await.unwrap_or(Err(StartError::LeaderTimeout))
    }
}

fn core_error(error: impl fmt::Display) -> StartError {
    StartError::Core(error.to_string())
}

/// Checks that the state, the log and the config name the same cluster and the same key.
fn check(options: &GroupOptions, state: &State, identity: Option<&Identity>) -> Result<(), StartError> {
    let configured = &options.create_cluster.cluster.id;
    let cluster_of_state = state.is_created().then_some(&state.group.cluster);
    let clusters = [cluster_of_state, identity.map(|identity| &identity.cluster)];
    // A state without a log belongs to the super that created the cluster.
    let founder = state.group.seats.first().map(|row| row.holder.node).filter(|_| identity.is_none());
    let key = identity.map(|identity| identity.key).or(founder);
    Ok(store::check_identity(clusters.into_iter().flatten(), key, configured, options.key)?)
}

impl UnstartedReplica {
    /// The identity that a leader gave this replica; `None` without an offer.
    pub(crate) fn offered_identity(&self) -> Option<Identity> {
        self.files.identity().cloned()
    }

    /// Accepts an offer. A later offer replaces it, as long as the log and the state are empty.
    pub(crate) fn accept_offer(&mut self, offer: &ReplicaOffer) -> Result<(), OfferError> {
        if offer.cluster.id != self.cluster {
            return Err(OfferError::OtherCluster { configured: self.cluster.clone(), group: offer.cluster.clone() });
        }
        let identity = Identity { cluster: offer.cluster.clone(), replica: offer.replica, key: self.key };
        Ok(self.files.accept_offer(identity)?)
    }

    pub(crate) async fn start(self, identity: &Identity, timing: Timing) -> Result<(Core, LogEnd), StartError> {
        let watcher = Arc::new(ViewWatcher(Arc::downgrade(&self.view)));
        let is_fenced = self.files.is_fenced();
        let OpenReplica { log, machine, log_end: end, progress } =
            self.files.start(identity.clone(), self.spool_location, self.blocking, watcher)?;
        self.view.set_machine(machine.clone());

        let fence = Fence::new(machine.clone(), is_fenced);
        let introducer = Introducer::new(identity, self.address, log.view(), self.dialer.clone(), progress, fence);
        let introducer = Arc::new(introducer);
        let network =
            Network::new(Arc::clone(&introducer), Arc::clone(machine.state_check()), self.dialer, self.blocking);

        let config = config(timing, self.log_retention)?;
        let raft =
            Raft::new(identity.replica, config, network.clone(), log, machine.clone()).await.map_err(core_error)?;
        Ok((Core { id: identity.replica, raft, machine, network, introducer }, end))
    }
}

fn config(timing: Timing, log_retention: LogRetention) -> Result<Arc<Config>, StartError> {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    // The election timeout has two parts. openraft first waits until the leader's lease expires, which takes
    // `election_timeout_max`. Only then does the randomly drawn timeout start.
    let lease = timing.lease();
    // openraft also uses this part as the time limit for a vote. The rest of the lease is the range of the draw. It must
    // be wide, or distant candidates would split the votes again and again.
    let random_part = lease / 2;

    let config = Config {
        cluster_name: "pingward".into(),
        heartbeat_interval: ms(timing.heartbeat),
        election_timeout_min: ms(random_part),
        election_timeout_max: ms(lease),
        enable_pre_vote: Some(true),
        // A leader that restarts must be elected again, in a new term: it has lost what it knew of the other replicas.
        enable_leader_restore: Some(false),
        max_payload_entries: APPEND_ENTRIES as u64,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(log_retention.snapshot_entries),
        // Only `Inner::watch_log` purges.
        max_in_snapshot_log_to_keep: u64::MAX,
        // A replica that lacks more entries than are kept gets a snapshot.
        replication_lag_threshold: log_retention.snapshot_entries.saturating_add(log_retention.kept_entries),
        install_snapshot_timeout: ms(SNAPSHOT_TIMEOUT),
        api_channel_size: Some(WAITING),
        api_batch_capacity: Some(WAITING),
        backoff: Some("50ms 100ms 200ms ..1s".into()),
        ..Config::default()
    };
    config.validate().map(Arc::new).map_err(core_error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elections_start_within_the_configured_timeouts() {
        let ms = Duration::from_millis;
        for heartbeat in [ms(50), ms(20), ms(500)] {
            let timing = Timing::from_heartbeat(heartbeat);
            let config = config(timing, LogRetention::default()).unwrap();
            let lease = config.election_timeout_max;
            assert!(ms(lease + config.election_timeout_min) >= timing.election_min, "{timing:?}");
            assert!(ms(lease + config.election_timeout_max) <= timing.election_max, "{timing:?}");
        }
    }
}
