//! Nodes that trust this super's key, but belong to another cluster of the same name. They show that the super has created a
//! new cluster on an empty disk, where no file could prevent that, or that a backup of such a cluster was restored.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kernel::base::limits::REFUSED_WAIT_MS;
use kernel::{ClusterId, NodeId, State};
use parking_lot::Mutex;
use tokio::time::Instant;

/// Anybody can make keys, so their number is limited.
const MAX_NODES: usize = 100;
/// A refused node tries again within this time.
const RETRY_WITHIN: Duration = Duration::from_secs(1_800);

/// The longest time between two attempts: the node's wait, and the time to connect.
const RETRY_PERIOD: Duration = Duration::from_millis(REFUSED_WAIT_MS + 10_000);

/// A number of nodes expect another cluster than the one that this super runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedCluster {
    pub(crate) nodes: usize,
    pub(crate) expected: ClusterId,
    pub(crate) running: ClusterId,
}

/// Each such node with its cluster and its last attempt. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct OtherCluster(Arc<Mutex<BTreeMap<NodeId, (ClusterId, Instant)>>>);

impl OtherCluster {
    /// Notes a node that was refused because it names this cluster.
    pub(crate) fn note(&self, node: NodeId, named: &str, state: &State) {
        let Ok(named) = named.parse::<ClusterId>() else { return };
        let mut nodes = self.0.lock();
        // The nodes of an ancestor follow this cluster after one refusal.
        let is_sign = named.id == state.group.cluster.id && !state.ancestors().contains(&named.genesis);
        if is_sign && (nodes.len() < MAX_NODES || nodes.contains_key(&node)) {
            nodes.insert(node, (named, Instant::now()));
        }
    }

    /// Forgets a node that names this super's cluster. It has followed a restore, even if it may not join yet.
    pub(crate) fn forget(&self, node: &NodeId) {
        self.0.lock().remove(node);
    }

    /// Whether each refused node has had the time to try again. Followers that answer show that this is their cluster, so
    /// the right restore needs no long wait.
    pub(crate) fn is_complete(watched: Duration, has_answering_follower: bool) -> bool {
        has_answering_follower || watched >= RETRY_PERIOD
    }

    /// Once the cluster has more followers of its own, strangers cannot raise this alert.
    pub(crate) fn expected(&self, state: &State) -> Option<ExpectedCluster> {
        let mut nodes = self.0.lock();
        let has_joined =
            |node: &NodeId| state.members.contains_key(node) || state.records.validators.get(node).is_some();
        nodes.retain(|node, (_, last)| last.elapsed() < RETRY_WITHIN && !has_joined(node));

        // A timer can bring a list back into the new cluster, so listed members are no sign that it is the right one.
        let followers = state.members.values().filter(|member| !member.is_listed());
        let (cluster, _) = nodes.values().next().filter(|_| nodes.len() > followers.take(MAX_NODES).count())?;
        Some(ExpectedCluster { nodes: nodes.len(), expected: cluster.clone(), running: state.group.cluster.clone() })
    }
}

#[cfg(test)]
mod tests {
    use kernel::Genesis;
    use kernel::model::restore::RestoreHistory;

    use super::*;

    #[test]
    fn a_restore_ends_the_alert_only_for_the_nodes_that_follow_it() {
        let lab = |genesis| ClusterId { id: "lab".into(), genesis: Genesis([genesis; 16]) };
        let mut state = State::default();
        state.group.for_test().cluster = lab(3);
        state.restores.for_test().history =
            Some(RestoreHistory { ancestors: vec![lab(2).genesis], ..RestoreHistory::default() });
        let refused = OtherCluster::default();
        let node = NodeId([1; 32]);

        refused.note(node, &lab(2).to_string(), &state);
        assert_eq!(refused.expected(&state), None, "the node of an ancestor follows");

        refused.note(node, &lab(1).to_string(), &state);
        assert_eq!(refused.expected(&state).unwrap().expected, lab(1));

        refused.forget(&node);
        assert_eq!(refused.expected(&state), None);
    }
}
