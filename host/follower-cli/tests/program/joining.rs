//! A follower joins a real super and earns points: as this program, and inside another service.

use std::path::Path;
use std::process::Stdio;

use config::{Config, PeerAddress, Role};
use follower::Node;
use kernel::{NodeId, Settings, State};
use net::joining::token::JoinToken;
use net::keys::NodeKey;
use node::StartOptions;
use supernode::SuperPart;
use supernode::group::Group;
use test_cluster::kit::strikes::assert_no_strike;
use test_cluster::kit::{Process, TIMEOUT, stretched, until};

use crate::{embed, program, run, run_ok};

struct Cluster {
    super_1: Node,
    group: Group,
}

impl Cluster {
    async fn start(dir: &Path) -> Self {
        let settings =
            Settings { interval_ms: stretched(1_000), ping_timeout_ms: stretched(500), ..Settings::default() };
        let config = Config { settings, ..Config::in_memory(Role::Super, "super-1", &dir.join("super-1")) };
        let super_1 = node::start(config, StartOptions::default()).await.unwrap();
        let group = super_1.context().part::<SuperPart>().unwrap().group.clone();
        Self { super_1, group }
    }

    fn token(&self, role: Role, secret: Vec<u8>) -> JoinToken {
        let grpc = self.super_1.grpc_address().unwrap();
        let address =
            PeerAddress { key: Some(self.super_1.context().node), host: grpc.ip().to_string(), port: grpc.port() };
        let cluster = self.group.read(|state| state.group.cluster.clone());
        JoinToken { role, cluster, supers: vec![address], secret, expires_ms: None }
    }

    /// Writes the files of a follower into the folder `mine`, and returns its key.
    fn join(&self, dir: &Path) -> NodeId {
        let token = self.token(Role::Follower, Vec::new());
        // The super runs in this process, so it does not answer while the test is paused.
        let (code, notes) = until("an answer of the super", || {
            let outcome = run(dir, &format!("join {token} --dir mine --rest 127.0.0.1:0 --no-run"));
            Some(outcome).filter(|(_, notes)| !notes.contains("no super of `lab` answers"))
        });
        assert_eq!(code, Some(0), "{notes}");

        NodeKey::load(&dir.join("mine/node.key")).unwrap().id()
    }

    async fn wait_until(&self, condition: impl Fn(&State) -> bool) {
        let mut applied = self.group.applied();
        let waiting = async {
            while !self.group.read(&condition) {
                applied.changed().await.unwrap();
            }
        };
        tokio::time::timeout(TIMEOUT, waiting).await.unwrap();
    }
}

fn has_earned(state: &State, node: &NodeId) -> bool {
    state.members.get(node).is_some_and(|member| member.hot.earned.0 > 0)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_program_joins_earns_and_claims() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(dir.path()).await;
    let key = cluster.join(dir.path());
    let _follower =
        Process::spawn("mine", dir.path(), &mut program(dir.path(), "run --config mine/node.toml"), Stdio::piped());
    cluster.wait_until(|state| has_earned(state, &key)).await;

    run_ok(dir.path(), &format!("claim --yes --key mine/node.key --amount 1 --api {}", cluster.super_1.rest_address()));
    assert_eq!(cluster.group.read(|state| state.ledger.wallets.get(&key).unwrap().balance.0), 1);
    cluster.super_1.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_running_program_has_no_token_in_the_list_of_processes() {
    // A program in an emulator cannot execute itself.
    if std::env::var("PINGWARD_FOLLOWER").is_ok_and(|line| line.contains(' ')) {
        return;
    }

    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(dir.path()).await;
    let key = cluster.join(dir.path());
    let token = cluster.token(Role::Follower, Vec::new()).to_string();
    let mut join = program(dir.path(), &format!("join {token} --dir mine"));
    let follower = Process::spawn("mine", dir.path(), &mut join, Stdio::piped());
    cluster.wait_until(|state| has_earned(state, &key)).await;

    let shown = std::fs::read_to_string(format!("/proc/{}/cmdline", follower.id())).unwrap();
    assert!(shown.contains("mine/node.toml") && !shown.contains(&token), "{shown}");
    cluster.super_1.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_embedded_follower_earns_and_says_goodbye() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(dir.path()).await;
    let key = cluster.join(dir.path());
    let service = cluster.wait_until(|state| has_earned(state, &key));
    embed::with_follower(&dir.path().join("mine/node.toml"), service).await.unwrap();
    cluster.wait_until(|state| !state.members.queue.contains(&key)).await;
    assert_no_strike(&cluster.super_1.rest_address().to_string(), "mine", ..);
    cluster.super_1.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_token_of_another_role_is_rejected_and_leaves_no_files() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(dir.path()).await;
    let token = cluster.token(Role::Validator, vec![7; 24]);
    let (code, error) = run(dir.path(), &format!("join {token} --dir mine"));
    assert!(code != Some(0) && error.contains("cannot run a validator"), "{error}");
    assert!(!dir.path().join("mine").exists());
    cluster.super_1.kill().await;
}
