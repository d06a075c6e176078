//! Supers, validators and bootstrap nodes announce themselves to all supers, so that every super can list them with
//! their version and REST address. Followers send the same data in their hello.
//!
//! An announcement is part of a request for the directory. It is only shown, so nothing depends on it, and it is not
//! replicated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use config::{PeerAddress, Role};
use futures_util::future::{BoxFuture, join_all};
use kernel::{NodeId, ProtocolVersion};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use wire::pb::intake_client::IntakeClient;
use wire::records::{self, NodeInfo};
use wire::{pb, version};

use crate::call::{CallError, answer_within};
use crate::dial::Dialer;

/// Interval between the announcements of a node.
const INTERVAL: Duration = Duration::from_secs(60);
/// Interval while a super has not answered yet.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Timeout for the answer of a super.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// A node without a new announcement for this time is forgotten.
const VALIDITY: Duration = Duration::from_secs(5 * 60);
/// Maximum number of nodes. Any key can announce itself, so the memory must be limited. A newer announcement replaces
/// the oldest one.
const MAX_NODES: usize = 256;

/// The nodes that announced themselves to this super. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct AnnouncedNodes {
    own: Option<(NodeId, NodeInfo)>,
    nodes: Arc<Mutex<BTreeMap<NodeId, (Instant, NodeInfo)>>>,
}

impl AnnouncedNodes {
    /// Creates the list of a super, which contains the super itself.
    pub fn of_super(node: NodeId, info: NodeInfo) -> Self {
        Self { own: Some((node, info)), nodes: Arc::default() }
    }

    /// Stores the announcement of a node.
    pub fn insert(&self, node: NodeId, info: NodeInfo) {
        let mut nodes = self.nodes.lock();
        nodes.insert(node, (Instant::now(), info));
        if nodes.len() > MAX_NODES {
            let oldest = nodes.iter().min_by_key(|(_, (at, _))| *at).map(|(node, _)| *node);
            oldest.and_then(|oldest| nodes.remove(&oldest));
        }
    }

    /// The nodes whose announcement is still valid.
    pub fn current(&self) -> BTreeMap<NodeId, NodeInfo> {
        let mut nodes = self.nodes.lock();
        nodes.retain(|_, (at, _)| at.elapsed() < VALIDITY);
        nodes.iter().map(|(node, (_, info))| (*node, info.clone())).chain(self.own.clone()).collect()
    }
}

/// What a node of this release says about itself.
pub fn own_info(role: Role, name: &str, rest: std::net::SocketAddr) -> NodeInfo {
    NodeInfo {
        role: role.name().into(),
        name: name.into(),
        software: version::SOFTWARE.into(),
        version: ProtocolVersion::OURS.to_string(),
        rest: rest.to_string(),
    }
}

/// When each super has last answered. Each answer carries the directory, so a dead super must not cause more calls
/// to the others.
#[derive(Default)]
struct Schedule {
    answered: BTreeMap<String, Instant>,
}

impl Schedule {
    fn due(&mut self, mut supers: Vec<PeerAddress>) -> Vec<PeerAddress> {
        self.answered.retain(|_, at| at.elapsed() < INTERVAL);
        supers.retain(|to| !self.answered.contains_key(&to.to_string()));
        supers
    }

    fn add_answer(&mut self, from: &PeerAddress) {
        self.answered.insert(from.to_string(), Instant::now());
    }
}

/// Announces this node to the supers that `supers` returns, until `stop` is cancelled.
pub fn run(
    dialer: Dialer,
    cluster_id: String,
    supers: Box<dyn Fn() -> Vec<PeerAddress> + Send + Sync>,
    info: NodeInfo,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let announcing = async {
            let mut schedule = Schedule::default();
            loop {
                let targets = schedule.due(supers());
                let answers = join_all(targets.iter().map(|to| announce(&dialer, &cluster_id, to, &info))).await;
                for (to, answer) in targets.iter().zip(answers) {
                    match answer {
                        Ok(()) => schedule.add_answer(to),
                        Err(why) => tracing::debug!(%to, why = why.to_string(), "cannot announce this node"),
                    }
                }
                sleep(RETRY_INTERVAL).await;
            }
        };

        tokio::select! {
            () = stop.cancelled() => {}
            () = announcing => {}
        }
    })
}

async fn announce(dialer: &Dialer, cluster_id: &str, to: &PeerAddress, info: &NodeInfo) -> Result<(), CallError> {
    let (channel, _) = dialer.connect(to).await?;
    let mut client = IntakeClient::new(channel).max_decoding_message_size(records::MESSAGE_BYTES);
    let request = pb::DirectoryRequest { cluster: cluster_id.into(), about: Some(records::write_node_info(info)) };
    answer_within(ANSWER_TIMEOUT, client.directory(request)).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(name: &str) -> NodeInfo {
        own_info(Role::Bootstrap, name, ([127, 0, 0, 1], 8080).into())
    }

    #[tokio::test(start_paused = true)]
    async fn announcements_expire() {
        let nodes = AnnouncedNodes::default();
        nodes.insert(NodeId([1; 32]), info("a"));
        tokio::time::advance(VALIDITY / 2).await;
        nodes.insert(NodeId([2; 32]), info("b"));
        assert_eq!(nodes.current().len(), 2);
        tokio::time::advance(VALIDITY / 2).await;
        assert_eq!(nodes.current().into_keys().collect::<Vec<_>>(), [NodeId([2; 32])]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_number_of_nodes_is_limited() {
        let nodes = AnnouncedNodes::default();
        for n in 0..=MAX_NODES {
            let mut key = [0; 32];
            key[..8].copy_from_slice(&(n as u64).to_be_bytes());
            nodes.insert(NodeId(key), info("a"));
            tokio::time::advance(Duration::from_millis(1)).await;
        }

        let current = nodes.current();
        assert_eq!((current.len(), current.contains_key(&NodeId([0; 32]))), (MAX_NODES, false));
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_super_that_has_not_answered_is_called_again_early() {
        let supers = ["alive:1", "dead:1"].map(|address| config::parse_address(address).unwrap());
        let mut schedule = Schedule::default();
        schedule.add_answer(&supers[0]);

        tokio::time::advance(RETRY_INTERVAL).await;
        assert_eq!(schedule.due(supers.to_vec()), supers[1..]);

        tokio::time::advance(INTERVAL).await;
        assert_eq!(schedule.due(supers.to_vec()), supers);
    }
}
