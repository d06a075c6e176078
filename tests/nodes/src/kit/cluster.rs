//! A group of supers, with storage in memory.

use std::time::Duration;

use config::{Config, PeerAddress, Role};
use kernel::{Operation, Reply, RoundId, Settings};
use net::keys::NodeKey;
use node::StartOptions;
use server::Node;
use supernode::group::{Disks, Group};
use tempfile::TempDir;
use test_support::stretch::stretched;
use tokio::time::timeout;

use super::requests::{decide, repeat};
use super::{HANG, end, follower_key, group, rounds_of, start_super};

/// With the default, a busy machine causes elections, and idle supers take the processor from other tests.
const HEARTBEAT_MS: u64 = 200;
/// Pause before a test asks a group again.
pub const POLL: Duration = Duration::from_millis(20);

/// Supers that were started one after the other and added to the group of the first.
pub struct TestCluster {
    pub dir: TempDir,
    pub supers: Vec<Super>,
    settings: Settings,
}

pub struct Super {
    pub key: NodeKey,
    pub config: Config,
    pub disks: Disks,
    pub node: Option<Node>,
}

impl TestCluster {
    /// Starts with one super that creates the cluster.
    async fn new(interval_ms: u64) -> Self {
        let settings = rounds_of(interval_ms);
        let mut cluster = Self { dir: tempfile::tempdir().unwrap(), supers: Vec::new(), settings };
        cluster.start_new().await;
        cluster
    }

    /// A group of `count` voters.
    pub async fn of(count: usize, interval_ms: u64) -> Self {
        let mut cluster = Self::new(interval_ms).await;
        while cluster.supers.len() < count {
            cluster.start_new().await;
            cluster.add(cluster.supers.len() - 1).await;
        }
        cluster
    }

    /// Starts another super: the first creates the cluster, the others wait.
    pub async fn start_new(&mut self) {
        let number = self.supers.len() as u8 + 1;
        let name = format!("super-{number}");
        let mut config = Config::in_memory(Role::Super, &name, &self.dir.path().join(&name));
        config.heartbeat_ms = stretched(HEARTBEAT_MS);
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

    pub async fn start(&mut self, at: usize) {
        let supernode = &mut self.supers[at];
        let started = start_super(supernode.config.clone(), supernode.key.clone(), supernode.disks.clone());
        supernode.node = Some(started.await.unwrap());
    }

    /// The config with which a super starts.
    pub fn config_mut(&mut self, at: usize) -> &mut Config {
        &mut self.supers[at].config
    }

    pub async fn kill(&mut self, at: usize) {
        self.supers[at].node.take().unwrap().kill().await;
    }

    /// Adds a waiting super, and makes it a voter.
    pub async fn add(&self, at: usize) {
        let key = self.supers[at].key.id();
        let address = self.supers[at].config.grpc.to_string();
        let add = async || {
            let leader = self.leader().await;
            if leader.has_member(&key) { Ok(()) } else { leader.add(key, address.clone()).await.map(drop) }
        };
        repeat(add).await.unwrap();
        repeat(async || self.leader().await.promote(key).await).await.unwrap();
    }

    pub async fn remove(&self, at: usize) {
        let key = self.supers[at].key.id();
        let remove = async || {
            let leader = self.leader().await;
            if leader.has_member(&key) { leader.remove(key).await.map(drop) } else { Ok(()) }
        };
        repeat(remove).await.unwrap();
    }

    pub async fn transfer_leadership(&self, to: usize) {
        let key = self.supers[to].key.id();
        let transfer = async || {
            let (at, leader) = self.leading().await;
            if at == to { Ok(()) } else { leader.transfer_leadership(Some(key)).await.map(drop) }
        };
        repeat(transfer).await.unwrap();
    }

    /// The leader's handle of the group.
    pub async fn leader(&self) -> Group {
        let (_, group) = self.leading().await;
        group
    }

    /// The index of the leader in `supers`, and its handle of the group.
    pub async fn leading(&self) -> (usize, Group) {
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
                tokio::time::sleep(POLL).await;
            }
        })
        .await
        .unwrap()
    }

    pub async fn follower(&self, number: u8) -> Node {
        let supers = self.supers.iter().map(Super::at).collect();
        let name = format!("follower-{number}");
        let dir = self.dir.path().join(&name);
        let config = Config { supers, ..Config::in_memory(Role::Follower, &name, &dir) };
        let key = Some(follower_key(number));
        node::start(config, StartOptions { key, ..StartOptions::default() }).await.unwrap()
    }

    pub async fn followers(&self, count: u8) -> Vec<Node> {
        let mut all = Vec::new();
        for number in 0..count {
            all.push(self.follower(number).await);
        }
        all
    }

    /// The running supers.
    pub fn supers(&self) -> Vec<&Node> {
        self.supers.iter().filter_map(|supernode| supernode.node.as_ref()).collect()
    }

    /// The addresses of the supers.
    pub fn addresses(&self) -> Vec<PeerAddress> {
        self.supers.iter().map(Super::at).collect()
    }

    pub fn folder(&self, name: &str) -> std::path::PathBuf {
        self.dir.path().join(name)
    }

    /// Ends all running supers, none of which may have failed. The leader of a group is killed, because it would wait
    /// five seconds for a stopped super to take over.
    pub async fn stop(self) {
        let is_group = self.supers.len() > 1;
        let nodes = self.supers.into_iter().filter_map(|supernode| supernode.node);
        let (leaders, others): (Vec<_>, Vec<_>) =
            nodes.partition(|node| is_group && group(node).leadership().borrow().leader == Some(node.context().node));

        end(others).await;
        for leader in leaders {
            assert_eq!(leader.tasks().failure(), None);
            leader.kill().await;
        }
    }

    /// Waits until `more` further rounds are settled on every running super. Returns the last of them; a later round
    /// may be missing on some supers.
    pub async fn rounds(&self, more: u64) -> RoundId {
        let running: Vec<Group> =
            self.supers.iter().filter_map(|supernode| supernode.node.as_ref()).map(group).collect();
        let goal = running.iter().map(|group| group.read(|state| state.rounds.settled.0)).max().unwrap() + more;
        for group in running {
            let mut applied = group.applied();
            timeout(HANG, applied.wait_for(|applied| applied.settled.0 >= goal)).await.unwrap().unwrap();
        }
        RoundId(goal)
    }
}

impl Super {
    pub fn node(&self) -> &Node {
        self.node.as_ref().unwrap()
    }

    pub fn at(&self) -> PeerAddress {
        let at = self.config.grpc;
        PeerAddress { key: Some(self.key.id()), host: at.ip().to_string(), port: at.port() }
    }
}

pub async fn operate(cluster: &TestCluster, operation: Operation) -> Reply {
    decide(&cluster.leader().await, operation).await.unwrap()
}
