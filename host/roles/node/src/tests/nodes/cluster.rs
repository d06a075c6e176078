//! Tests several supers and their followers in one process.

use std::collections::BTreeMap;

use follower::FollowerPart;
use follower::role::OBSERVERS;
use kernel::base::limits::SEATS;
use kernel::round::Presence;

use super::*;

mod alerts;
mod checks;
mod divergence;
mod forgeries;
mod policies;
mod repair;

/// Supers that were started one after the other and added to the group of the first.
pub(super) struct TestCluster {
    dir: TempDir,
    supers: Vec<Super>,
    settings: Settings,
}

struct Super {
    key: NodeKey,
    config: Config,
    disks: Disks,
    node: Option<Node>,
}

impl TestCluster {
    /// Starts with one super that creates the cluster.
    async fn new(interval_ms: u64) -> Self {
        // The longest possible timeout, because this process runs many nodes.
        let settings = Settings { interval_ms, ping_timeout_ms: interval_ms / 2, ..Settings::default() };
        let mut cluster = Self { dir: tempfile::tempdir().unwrap(), supers: Vec::new(), settings };
        cluster.start_new().await;
        cluster
    }

    /// A group of `count` voters.
    pub(super) async fn of(count: usize, interval_ms: u64) -> Self {
        let mut cluster = Self::new(interval_ms).await;
        while cluster.supers.len() < count {
            cluster.start_new().await;
            cluster.add(cluster.supers.len() - 1).await;
        }
        cluster
    }

    /// Starts another super: the first creates the cluster, the others wait.
    async fn start_new(&mut self) {
        let number = self.supers.len() as u8 + 1;
        let name = format!("super-{number}");
        let mut config = Config::in_memory(Role::Super, &name, &self.dir.path().join(&name));
        config.settings = self.settings.clone();
        config.configured_settings = vec![("round.interval_ms".into(), self.settings.interval_ms.to_string())];
        config.supers = self.supers.iter().map(Super::at).collect();
        let key = NodeKey::from_seed(&[number; 32]);
        self.supers.push(Super { key, config, disks: Disks::memory(), node: None });
        let at = self.supers.len() - 1;
        self.start(at).await;
        // A restarted super must listen on the same address.
        let supernode = &mut self.supers[at];
        supernode.config.grpc = supernode.node().grpc_address().unwrap();
    }

    pub(super) async fn start(&mut self, at: usize) {
        let supernode = &mut self.supers[at];
        let options = StartOptions {
            disk: Some(supernode.disks.clone()),
            key: Some(supernode.key.clone()),
            ..StartOptions::default()
        };
        supernode.node = Some(crate::start(supernode.config.clone(), options).await.unwrap());
    }

    /// The config with which a super starts.
    pub(super) fn config_mut(&mut self, at: usize) -> &mut Config {
        &mut self.supers[at].config
    }

    pub(super) async fn kill(&mut self, at: usize) {
        self.supers[at].node.take().unwrap().kill().await;
    }

    /// Adds a waiting super, and makes it a voter.
    async fn add(&self, at: usize) {
        let (key, address) = (self.supers[at].key.id(), self.supers[at].config.grpc.to_string());
        let leader = self.leader().await;
        leader.add(key, address).await.unwrap();
        let promoted = timeout(HANG, async {
            // The super has to catch up first.
            while let Err(error) = leader.promote(key).await {
                // On a busy machine, a super that has just answered may seem unreachable.
                let temporary = ["later", "answer", "bring one back first"];
                assert!(temporary.iter().any(|words| error.to_string().contains(words)), "{error}");
                tokio::task::yield_now().await;
            }
        });
        promoted.await.unwrap();
    }

    /// The leader's handle of the group.
    pub(super) async fn leader(&self) -> Group {
        let (_, group) = self.leading().await;
        group
    }

    /// The index of the leader in `supers`, and its handle of the group.
    pub(super) async fn leading(&self) -> (usize, Group) {
        timeout(HANG, async {
            loop {
                for (at, supernode) in self.supers.iter().enumerate() {
                    let Some(node) = &supernode.node else { continue };
                    let group = group(node);
                    if group.leadership().borrow().ready
                        && group.leadership().borrow().leader == Some(supernode.key.id())
                    {
                        return (at, group);
                    }
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        })
        .await
        .unwrap()
    }

    pub(super) async fn follower(&self, number: u8) -> Node {
        let supers = self.supers.iter().map(Super::at).collect();
        let name = format!("follower-{number}");
        let dir = self.dir.path().join(&name);
        let config = Config { supers, ..Config::in_memory(Role::Follower, &name, &dir) };
        let key = Some(follower_key(number));
        crate::start(config, StartOptions { key, ..StartOptions::default() }).await.unwrap()
    }

    pub(super) async fn followers(&self, count: u8) -> Vec<Node> {
        let mut all = Vec::new();
        for number in 0..count {
            all.push(self.follower(number).await);
        }
        all
    }

    /// The running supers.
    pub(super) fn supers(&self) -> Vec<&Node> {
        self.supers.iter().filter_map(|supernode| supernode.node.as_ref()).collect()
    }

    /// The addresses of the supers.
    pub(super) fn addresses(&self) -> Vec<PeerAddress> {
        self.supers.iter().map(Super::at).collect()
    }

    pub(super) fn folder(&self, name: &str) -> std::path::PathBuf {
        self.dir.path().join(name)
    }

    /// Stops all running supers.
    pub(super) async fn stop(self) {
        for supernode in self.supers {
            if let Some(node) = supernode.node {
                node.stop().await.unwrap();
            }
        }
    }

    /// Waits until `more` further rounds are settled on every running super.
    async fn rounds(&self, more: u64) {
        let running: Vec<Group> =
            self.supers.iter().filter_map(|supernode| supernode.node.as_ref()).map(group).collect();
        let goal = running.iter().map(|group| group.read(|state| state.meta.settled.0)).max().unwrap() + more;
        for group in running {
            let mut applied = group.applied();
            timeout(HANG, applied.wait_for(|applied| applied.settled.0 >= goal)).await.unwrap().unwrap();
        }
    }
}

impl Super {
    fn node(&self) -> &Node {
        self.node.as_ref().unwrap()
    }

    fn at(&self) -> PeerAddress {
        let at = self.config.grpc;
        PeerAddress { key: Some(self.key.id()), host: at.ip().to_string(), port: at.port() }
    }
}

/// Waits until a group's state meets a condition.
async fn until(group: &Group, condition: impl Fn(&State) -> bool) {
    let mut applied = group.applied();
    let is_met = timeout(HANG, async {
        while !group.read(&condition) {
            applied.changed().await.unwrap();
        }
    });
    if is_met.await.is_err() {
        let status = group.read(|state| {
            let rows =
                state.policies.values().map(|row| (row.slot, row.ready_seats.clone(), row.unready_seats.clone()));
            (state.meta.settled, state.meta.term, rows.collect::<Vec<_>>())
        });
        panic!("the condition was never met: {status:?}");
    }
}

fn all_up(state: &State, count: usize) -> bool {
    let up = state.queued().filter(|(_, member)| member.hot.presence == Presence::Up).count();
    up == count && state.queue.len() == count
}

/// Checks that all members have a good standing and no strikes.
fn assert_all_good(group: &Group) {
    group.read(|state| {
        for (node, member) in state.members.iter() {
            assert_eq!((member.hot.standing, member.hot.strikes), (Standing::Good, 0), "{node}");
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn three_supers_lose_no_follower_when_one_of_them_dies() {
    let mut cluster = TestCluster::of(3, 1_000).await;
    let followers = cluster.followers(6).await;
    let leader = cluster.leader().await;
    until(&leader, |state| all_up(state, 6)).await;
    cluster.rounds(2).await;
    // Each follower is attached to two of the three supers, and each super reports.
    for node in &followers {
        let view = node.context().part::<FollowerPart>().unwrap().view.clone();
        let attached = view.borrow().supers.iter().filter(|link| link.attached).count();
        assert_eq!(attached, OBSERVERS);
    }
    let seats =
        leader.read(|state| state.meta.seats.iter().map(|row| (row.seat.0, row.reported)).collect::<BTreeMap<_, _>>());
    assert_eq!(seats, BTreeMap::from([(0, true), (1, true), (2, true)]), "{SEATS} seats at most");
    assert_all_good(&leader);

    // After the leader has died, another super becomes the leader. It learns of all followers.
    let (dead, old_leader) = cluster.leading().await;
    let settled = old_leader.read(|state| state.meta.settled);
    cluster.kill(dead).await;
    let leader = cluster.leader().await;
    until(&leader, |state| state.meta.settled.0 >= settled.0 + 3 && all_up(state, 6)).await;
    cluster.rounds(8).await;
    assert_all_good(&leader);

    // The dead super restarts with its disk and reports again.
    cluster.start(dead).await;
    let restarted = cluster.supers[dead].key.id();
    until(&leader, |state| state.meta.seats.iter().any(|row| row.holder.node == restarted && row.reported)).await;
    cluster.rounds(3).await;
    assert_all_good(&cluster.leader().await);
    let states: Vec<_> =
        cluster.supers.iter().map(|supernode| group(supernode.node()).read(|state| state.members.len())).collect();
    assert_eq!(states, [6, 6, 6]);
    for node in followers {
        node.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_stops_transfers_leadership_even_if_a_super_is_dead() {
    let mut cluster = TestCluster::of(3, 1_000).await;
    let (at, _) = cluster.leading().await;
    let dead = (at + 1) % 3;
    cluster.kill(dead).await;
    cluster.rounds(1).await;
    // A round is open, and messages about it to the dead super are retried.
    cluster.supers[at].node.take().unwrap().stop().await.unwrap();
    // With two of three supers there is a majority again.
    cluster.start(dead).await;
    let (next, group) = cluster.leading().await;
    assert_ne!(next, at);
    let settled = group.read(|state| state.meta.settled.0);
    until(&group, |state| state.meta.settled.0 > settled + 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_super_follows_a_leader_that_joined_while_it_was_down() {
    let mut cluster = TestCluster::of(3, 500).await;
    let away = (cluster.leading().await.0 + 1) % 3;
    cluster.kill(away).await;
    cluster.start_new().await;
    cluster.add(3).await;
    let newest = cluster.supers[3].key.id();
    let transferred = timeout(HANG, async {
        while cluster.leading().await.0 != 3 {
            let _may_fail_under_load = cluster.leader().await.transfer_leadership(Some(newest)).await;
            tokio::task::yield_now().await;
        }
    });
    transferred.await.unwrap();
    cluster.start(away).await;
    until(&group(cluster.supers[away].node()), |state| state.meta.seats.len() == 4).await;
    cluster.stop().await;
}
