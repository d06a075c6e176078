//! Nodes that trust this super's key, but belong to another cluster of the same name. They show that the super has created a
//! new cluster on an empty disk, where no file could prevent that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::view::{Alert, AlertCode};
use kernel::base::format::pluralize;
use kernel::{ClusterId, NodeId, State};
use parking_lot::Mutex;
use tokio::time::Instant;

/// Anybody can make keys, so their number is limited.
const MAX_NODES: usize = 100;
/// A refused node tries again within this time.
const RETRY_WITHIN: Duration = Duration::from_secs(1_800);

/// Each such node with its cluster and its last attempt. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct OtherCluster(Arc<Mutex<BTreeMap<NodeId, (ClusterId, Instant)>>>);

impl OtherCluster {
    /// Notes a node that was refused because it names this cluster.
    pub(crate) fn note(&self, node: NodeId, named: &str, state: &State) {
        let Ok(named) = named.parse::<ClusterId>() else { return };
        let mut nodes = self.0.lock();
        // The nodes of a restored cluster follow it after one refusal.
        let is_sign = named.id == state.meta.cluster.id && state.ancestors().is_empty();
        if is_sign && (nodes.len() < MAX_NODES || nodes.contains_key(&node)) {
            nodes.insert(node, (named, Instant::now()));
        }
    }

    /// Once the cluster has more followers of its own, strangers cannot raise this alert.
    pub(super) fn alert(&self, state: &State) -> Option<Alert> {
        let mut nodes = self.0.lock();
        let has_joined = |node: &NodeId| state.members.contains_key(node) || state.validators.get(node).is_some();
        nodes.retain(|node, (_, last)| last.elapsed() < RETRY_WITHIN && !has_joined(node));

        // A timer can bring a list back into the new cluster, so listed members are no sign that it is the right one.
        let followers = state.members.values().filter(|member| !member.is_listed());
        let (cluster, _) = nodes.values().next().filter(|_| nodes.len() > followers.take(MAX_NODES).count())?;
        let count = pluralize(&nodes.len(), "node expects", "nodes expect");
        Some(AlertCode::OtherCluster.alert(
            format!("{count} the cluster {cluster} here, but this super runs the new cluster {}", state.meta.cluster),
            "if its disk was empty or not mounted, stop it, and mount the disk or run `pingward cluster restore FILE \
             --replace`. If the new cluster is wanted, each node must join it with a new token",
        ))
    }
}
