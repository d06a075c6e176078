//! Clusters with the program's real Raft: `raft::Group` on redb, and gRPC between replicas over connections in this
//! process.
//!
//! Supers, followers, faults and the oracle are the same as with the model; only the replicated log differs. A super
//! applies the entries that its own store reports as applied, and compares the result with the replica's state in
//! memory.
//!
//! Runs are deterministic: openraft's random numbers come from [`raft::seed`], tasks are woken in a fixed order, and
//! disks are in memory and written synchronously. So, unlike in the model, a flush takes no time. The replica of a
//! paused super keeps running, but is disconnected from its peers.

mod connection;
pub(crate) mod continents;
mod damage;
mod group;
mod machine;
mod network;
mod notifications;
mod replica;

use std::time::Duration;

pub(crate) use group::MembershipChange;
use machine::Machine;
pub(crate) use network::RealNetwork;
pub(crate) use notifications::CommandPurpose;
pub(crate) use notifications::Notification;
pub(crate) use replica::Replica;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::raft::Id;

/// Heartbeats are most events of a run, so whole clusters have fewer than by default.
const HEARTBEAT: Duration = Duration::from_millis(300);

/// The additional state of a simulation with the real Raft.
#[derive(Debug)]
pub(crate) struct RealRaft {
    /// Start of the simulated time.
    begin: Instant,
    notify_tx: mpsc::UnboundedSender<Notification>,
    notify_rx: Option<mpsc::UnboundedReceiver<Notification>>,
    network: RealNetwork,
    timing: raft::Timing,
    /// Machines by number of the super.
    machines: Vec<Machine>,
    wanted: Option<MembershipChange>,
    /// Whether a membership change is in progress.
    changing: bool,
    /// The last round whose settlement was acknowledged.
    acknowledged: kernel::RoundId,
}

impl RealRaft {
    /// Starts the simulated time at tokio's current time.
    pub(crate) fn new(seed: u64) -> Self {
        let (notify_tx, notify_rx) = mpsc::unbounded_channel();
        Self {
            begin: Instant::now(),
            notify_tx,
            notify_rx: Some(notify_rx),
            network: RealNetwork::new(seed),
            timing: raft::Timing::from_heartbeat(HEARTBEAT),
            machines: Vec::new(),
            wanted: None,
            changing: false,
            acknowledged: kernel::RoundId(0),
        }
    }

    pub(crate) fn take_notifications(&mut self) -> mpsc::UnboundedReceiver<Notification> {
        self.notify_rx.take().expect("a simulation runs only once")
    }

    pub(crate) fn network(&self) -> RealNetwork {
        self.network.clone()
    }

    fn machine(&self, id: Id) -> &Machine {
        &self.machines[usize::from(id)]
    }
}
