//! A group with the default timing, whose supers are up to 400 ms apart. Its leaders die, and it is restored on one super
//! while the others are away, and then return.
//!
//! This cluster has no members and no rounds, so that the default heartbeat costs little. The program asks a silent super
//! for its incarnation over a service outside of Raft; here the operator's script does that, after Raft alone was tested.

use std::collections::BTreeMap;
use std::time::Duration;

use kernel::base::random::Random;
use kernel::model::restore::RecordBackup;
use kernel::{Command, Entry, FeatureLevel, Genesis, LogIndex, NodeId, Restore, Settings, State, Super, testing};
use net::keys::NodeKey;
use raft::{Group, Timing};
use store::{Disk, SpoolLocation, Store};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::{Notification, RealRaft, Replica};
use crate::net::address;
use crate::raft::Id;
use crate::random::Draw as _;
use crate::supers::START_MS;
use crate::{MS, Micros, PlantedBug, RunResult};

const FAILOVERS: usize = 4;
/// From a leader's death to the next write: the longest election timeout, and this many round trips.
const FAILOVER_ROUND_TRIPS: u32 = 8;
/// In a group of five, three candidates can still split the votes. Each further election takes at most this long.
const SECOND_ELECTION: Duration = Duration::from_secs(3);
/// The time in which a group must keep its leader, and in which old supers try to reach the restored one.
const QUIET: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(20);
/// A wait that takes longer has failed.
const PATIENCE: Duration = Duration::from_secs(60);

/// The error is a violation.
type Checked<T = ()> = Result<T, String>;

struct Cluster {
    raft: RealRaft,
    notifications: mpsc::UnboundedReceiver<Notification>,
    keys: Vec<NodeId>,
    running: BTreeMap<Id, (Replica, Group)>,
    round_trip: Duration,
    random: Random,
    starts: u32,
    counts: BTreeMap<&'static str, u64>,
}

pub(crate) async fn run(seed: u64) -> RunResult {
    let (mut cluster, begin) = (Cluster::new(seed), Instant::now());
    let violation = cluster.run().await.err();
    let (simulated_us, digest) = (begin.elapsed().as_micros() as Micros, cluster.raft.network.digest());
    RunResult { seed, simulated_us, events: 0, digest, counts: cluster.counts, violation, lines: Vec::new() }
}

impl Cluster {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let mut raft = RealRaft { timing: Timing::default(), ..RealRaft::new(seed) };
        let round_trip_us = random.one_of(&[0, 150, 300, 400, 400]) * MS;
        raft.network.set_distance(round_trip_us / 2);
        let keys: Vec<NodeId> = (0..random.one_of(&[3, 3, 5])).map(|n| NodeKey::from_seed(&[n; 32]).id()).collect();
        keys.iter().for_each(|key| raft.new_machine(*key));
        let supers = (0..).zip(&keys).map(|(id, key)| holder(id, *key)).collect();
        raft.write_initial_entries(&[
            testing::create(testing::creation(keys[0], Settings::default(), START_MS)),
            testing::update_supers(0, supers, START_MS),
            testing::raise_level(FeatureLevel::NEWEST, START_MS),
        ]);
        let (notifications, round_trip) = (raft.take_notifications(), Duration::from_micros(round_trip_us));
        Self {
            raft,
            notifications,
            keys,
            running: BTreeMap::new(),
            round_trip,
            random,
            starts: 0,
            counts: BTreeMap::new(),
        }
    }

    async fn run(&mut self) -> Checked {
        for id in 0..self.keys.len() as Id {
            self.start(id).await?;
        }
        for _ in 0..FAILOVERS {
            let leader = self.keep_leader().await?;
            self.fail_over(leader).await?;
        }
        self.restore().await
    }

    fn count(&mut self, what: &'static str, count: u64) {
        *self.counts.entry(what).or_default() += count;
    }

    async fn start(&mut self, id: Id) -> Checked<Group> {
        self.starts += 1;
        let started = self.raft.start(id, self.starts, PlantedBug::Nothing, testing::cluster_id());
        let replica = started.map_err(|error| format!("super {id} does not start: {error}"))?.replica;
        loop {
            if let Some(Notification::Opened { group, .. }) = self.notifications.recv().await {
                let group = (*group)?;
                self.raft.serve(id, self.starts, &group);
                self.running.insert(id, (replica, group.clone()));
                return Ok(group);
            }
        }
    }

    async fn kill(&mut self, id: Id) {
        let (replica, group) = self.running.remove(&id).expect("it runs");
        self.raft.crash(id, replica, (false, self.random.chance_bp(5_000)), PlantedBug::Nothing);
        group.kill().await;
    }

    fn leader(&self) -> Option<(Id, Group)> {
        let leads = |group: &Group| group.leadership().borrow().ready;
        self.running.iter().find(|(_, (_, group))| leads(group)).map(|(id, (_, group))| (*id, group.clone()))
    }

    /// Waits until a leader has committed a command.
    async fn write(&self) -> Checked<(Id, Group)> {
        until("a write", async || {
            let (id, group) = self.leader()?;
            write(&group).await.then_some((id, group))
        })
        .await
    }

    async fn keep_leader(&self) -> Checked<Id> {
        let (leader, group) = self.write().await?;
        let before = *group.leadership().borrow();
        sleep(QUIET).await;
        let is_kept = *group.leadership().borrow() == before;
        is_kept.then_some(leader).ok_or_else(|| format!("the leader changed without a fault, at {:?}", self.round_trip))
    }

    async fn fail_over(&mut self, leader: Id) -> Checked {
        self.kill(leader).await;
        let began = Instant::now();
        self.write().await?;
        let took = began.elapsed();
        let usual = Timing::default().election_max + POLL * 10 + self.round_trip * FAILOVER_ROUND_TRIPS;
        if took > usual + if self.keys.len() > 3 { SECOND_ELECTION } else { Duration::ZERO } {
            return Err(format!("a failover of {} supers took {took:?}, at {:?}", self.keys.len(), self.round_trip));
        }
        self.count("failovers", 1);
        self.count("ms of failovers", took.as_millis() as u64);
        self.start(leader).await.map(drop)
    }

    async fn restore(&mut self) -> Checked {
        self.keep_leader().await?;
        let chosen = self.random.below(self.keys.len() as u64) as Id;
        let others: Vec<Id> = self.running.keys().copied().filter(|id| *id != chosen).collect();
        let (replica, _) = &self.running[&chosen];
        let (last_applied, backup) = replica.store().snapshot(&SpoolLocation::memory()).expect("a snapshot");
        let backup = store::Backup::of_spool(backup).expect("a backup");
        for id in self.running.keys().copied().collect::<Vec<_>>() {
            self.kill(id).await;
        }
        self.raft.replace_disks(chosen);
        let store = Store::open(&Disk::lossy(&self.raft.machine(chosen).state), u64::MAX).expect("a new store");
        store.restore_backup(&backup, &()).expect("an empty store");
        let founder = holder(chosen, self.keys[usize::from(chosen)]);
        let restore = Restore { genesis: Genesis([99; 16]), founder, now_ms: START_MS, level: FeatureLevel::NEWEST };
        let (index, command) =
            (LogIndex(last_applied.applied.map_or(0, |at| at.index) + 1), Command::Restore(Box::new(restore)));
        let writes = store.load().expect("a state").apply(index, &command).writes;
        store.commit(&[Entry { index, command }], &writes).expect("a new store");
        drop(store);

        // The old majority goes on, and reaches a higher term and a longer log than the restored super.
        for id in &others {
            self.start(*id).await?;
        }
        self.write().await?;
        let restored = self.start(chosen).await?;
        let term =
            until("the restored leader", async || write(&restored).await.then(|| restored.leadership().borrow().term))
                .await?;
        sleep(QUIET).await;
        if restored.exclusion().is_some() || restored.leadership().borrow().term != term || !write(&restored).await {
            return Err(format!("old supers have disturbed the restored one: {:?}", restored.exclusion()));
        }
        for id in others {
            self.rejoin(id, &restored).await?;
        }
        self.count("restores", 1);
        let leader = self.keep_leader().await?;
        self.fail_over(leader).await
    }

    async fn rejoin(&mut self, id: Id, restored: &Group) -> Checked {
        let (old, lineage) = (self.running[&id].1.clone(), restored.read(State::lineage));
        if !old.read(State::lineage).is_replaced_by(&lineage) {
            return Err(format!("super {id} does not count as replaced"));
        }
        old.exclude_as_replaced(restored.read(|state| state.group.seats[0].holder.node), lineage.cluster.clone());
        if write(&old).await {
            return Err(format!("super {id} has decided after it was replaced"));
        }
        self.kill(id).await;
        self.raft.replace_disks(id);
        let (group, key) = (self.start(id).await?, self.keys[usize::from(id)]);
        until("a new learner", async || restored.add(key, address(id)).await.ok()).await?;
        until("a new voter", async || restored.promote(key).await.ok()).await?;
        self.count("old supers that have rejoined", 1);
        let has_state = group.read(|state| state.group.cluster == lineage.cluster);
        has_state.then_some(()).ok_or_else(|| format!("super {id} votes with another incarnation"))
    }
}

fn holder(id: Id, node: NodeId) -> Super {
    Super { node, name: String::new(), address: address(id) }
}

/// Whether the group has committed a command.
async fn write(group: &Group) -> bool {
    matches!(group.propose(Command::RecordBackup(RecordBackup { now_ms: START_MS })).await, Ok(Ok(_)))
}

async fn until<T>(what: &str, ask: impl AsyncFn() -> Option<T>) -> Checked<T> {
    let asking = async {
        loop {
            match ask().await {
                Some(answer) => return answer,
                None => sleep(POLL).await,
            }
        }
    };
    timeout(PATIENCE, asking).await.map_err(|_| format!("waited in vain for {what}"))
}
