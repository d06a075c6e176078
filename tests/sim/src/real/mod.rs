//! Clusters with the program's real Raft: `raft::Group` on redb, and gRPC between replicas over connections in this
//! process. Everything runs on one tokio thread, whose clock jumps from one timer to the next.
//!
//! Supers, followers, faults and the oracle are the same as with the model; only the replicated log differs. A super
//! applies the entries that its own store reports as applied, and compares the result with the replica's state in
//! memory.
//!
//! Runs are deterministic: openraft's random numbers come from [`raft::seed`], tasks are woken in a fixed order, and
//! disks are in memory and written synchronously. So, unlike in the model, a flush takes no time. The replica of a
//! paused super keeps running, but is disconnected from its peers.

mod connection;
mod group;
mod machine;
mod network;
mod notifications;
mod replica;

pub(crate) use group::MembershipChange;
use kernel::base::random::mix;
use machine::Machine;
pub(crate) use network::RealNetwork;
pub(crate) use notifications::CommandPurpose;
use notifications::Notification;
pub(crate) use replica::Replica;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::raft::Id;
use crate::world::World;
use crate::{Micros, Options, RunResult};

/// The additional state of a simulation with the real Raft.
#[derive(Debug)]
pub(crate) struct RealRaft {
    /// Start of the simulated time.
    begin: Instant,
    notify_tx: mpsc::UnboundedSender<Notification>,
    notify_rx: Option<mpsc::UnboundedReceiver<Notification>>,
    network: RealNetwork,
    /// Machines by number of the super.
    machines: Vec<Machine>,
    wanted: Option<MembershipChange>,
    /// Whether a membership change is in progress.
    changing: bool,
    /// The last round whose settlement was acknowledged.
    acknowledged: kernel::base::id::RoundId,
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
            machines: Vec::new(),
            wanted: None,
            changing: false,
            acknowledged: kernel::base::id::RoundId(0),
        }
    }

    fn now_us(&self) -> Micros {
        self.begin.elapsed().as_micros() as Micros
    }

    pub(crate) fn network(&self) -> RealNetwork {
        self.network.clone()
    }

    fn machine(&self, id: Id) -> &Machine {
        &self.machines[usize::from(id)]
    }
}

pub(crate) fn run_seed(seed: u64, options: Options) -> RunResult {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let _seeded = raft::seed(mix(seed ^ 0x6472_6177));
    runtime.expect("a runtime").block_on(async { World::new(seed, options).run_with_real_raft().await })
}

impl World {
    /// Runs to the end, or to the first violation.
    async fn run_with_real_raft(mut self) -> RunResult {
        let end_us = self.end_us();
        let real = self.real.as_mut().expect("it is real");
        let begin = real.begin;
        let mut notify_rx = real.notify_rx.take().expect("it runs only once");
        while self.oracle.violation.is_none() {
            let due = begin + std::time::Duration::from_micros(self.next_event_us().min(end_us));
            let notification = tokio::select! {
                biased;
                received = notify_rx.recv() => received,
                () = sleep_until(due) => None,
            };
            // Timers can be late by up to a millisecond. So handle due events first: they precede the received
            // notification.
            let now_us = self.real.as_ref().expect("it is real").now_us();
            while self.oracle.violation.is_none() && self.next_event_us() <= now_us.min(end_us) {
                self.step();
            }
            if now_us >= end_us {
                self.now_us = end_us;
                self.check_recovery();
                break;
            }
            if let Some(notification) = notification {
                self.now_us = self.now_us.max(now_us);
                self.handle_notification(notification);
                self.check_invariants();
            }
        }
        let digest = self.real.as_ref().map_or(0, |real| real.network.digest());
        self.update_digest([10, digest, 0]);
        self.into_result()
    }
}
