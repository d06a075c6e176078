//! Starts whole nodes in one process, and waits for their state. The tests in `slow` use this module too.

use std::time::Duration;

use config::Config;
use kernel::model::access::Proof;
use kernel::{Command, Settings, State};
use net::keys::NodeKey;
use node::StartOptions;
use serde_json::Value;
use server::Node;
use supernode::SuperPart;
use supernode::group::{Disks, Group};
use test_support::stretch::stretched;
use tokio::time::timeout;

pub mod cluster;
pub mod config_file;
pub mod records;
pub mod requests;

/// Timeout that only detects hangs. No test depends on its length.
pub const HANG: Duration = Duration::from_secs(120);

/// Settings with stretched rounds. The timeout is the longest possible one, because this process runs many nodes.
pub fn rounds_of(interval_ms: u64) -> Settings {
    let interval_ms = stretched(interval_ms);
    Settings { interval_ms, ping_timeout_ms: interval_ms / 2, ..Settings::default() }
}

/// Starts a super whose policies do not reach their time limit, however busy this machine is.
pub async fn start_super(config: Config, key: NodeKey, disks: Disks) -> anyhow::Result<Node> {
    let options = StartOptions { disk: Some(disks), key: Some(key), ..StartOptions::default() };
    let node = node::start(config, options).await?;
    node.context().part::<SuperPart>().unwrap().policies.set_deadline_ms(60_000);
    Ok(node)
}

pub fn group(node: &Node) -> Group {
    node.context().part::<SuperPart>().unwrap().group.clone()
}

pub fn follower_key(number: u8) -> NodeKey {
    NodeKey::from_seed(&[100 + number; 32])
}

/// Signs a payload, after adding the cluster and an expiry.
pub fn sign(group: &Group, payload_type: &str, mut payload: Value, signers: &[&NodeKey]) -> Proof {
    payload["cluster"] = group.read(|state| state.group.cluster.to_string()).into();
    payload["expires_ms"] = (group.now_ms() + 600_000).into();
    let payload = payload.to_string().into_bytes();
    let signatures = signers.iter().map(|key| (key.id(), key.sign(payload_type, &payload))).collect();
    Proof::new(payload, signatures)
}

/// The command that an honest super builds from a signed request.
pub fn signed(group: &Group, payload_type: &str, payload: Value, signers: &[&NodeKey]) -> Command {
    let cluster = group.read(|state| state.group.cluster.clone());
    sign(group, payload_type, payload, signers).command(payload_type, &cluster, group.now_ms(), None).unwrap()
}

/// Waits until the state meets a condition.
pub async fn until<T>(node: &Node, what: &str, condition: impl Fn(&State) -> Option<T>) -> T {
    let group = group(node);
    let mut applied = group.applied();
    let value = timeout(HANG, async {
        loop {
            applied.borrow_and_update();
            if let Some(value) = group.read(&condition) {
                return value;
            }
            tokio::select! {
                changed = applied.changed() => changed.unwrap(),
                why = node.wait_until_failed() => panic!("the node failed while the test waited for {what}: {why}"),
            }
        }
    });

    match value.await {
        Ok(value) => value,
        Err(_) => panic!(
            "timeout while waiting for {what}; {:?}",
            group.read(|s| (s.rounds.settled, s.members.queue.len(), s.rounds.suspect))
        ),
    }
}

pub async fn end(nodes: Vec<Node>) {
    for node in nodes {
        node.stop().await.unwrap();
    }
}
