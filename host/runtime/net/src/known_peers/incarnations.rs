//! Decides when a node moves to another incarnation of its cluster. See `protocol.md#identity`.
//!
//! Incarnations form a tree, because any backup can be restored at any time. A restored cluster knows only the path
//! from the root to itself. So the node stores its own path, and looks for an incarnation that is on both.

use config::PeerAddress;
use kernel::{ClusterId, Genesis};

use super::{KnownData, KnownPeers, KnownPeersError, SuperList};
use crate::dial::host_port;

/// Maximum number of earlier incarnations that a node stores.
const MAX_EARLIER: usize = 256;

fn ancestor_names<'a>(cluster: &'a ClusterId, ancestors: &'a [Genesis]) -> impl Iterator<Item = String> + 'a {
    ancestors.iter().map(|genesis| ClusterId { id: cluster.id.clone(), genesis: *genesis }.to_string())
}

impl KnownData {
    fn add_earlier(&mut self, names: impl IntoIterator<Item = String>) {
        for name in names {
            self.earlier.retain(|other| *other != name);
            self.earlier.push(name);
        }
        self.earlier.drain(..self.earlier.len().saturating_sub(MAX_EARLIER));
    }

    fn add_ancestors(&mut self, cluster: &ClusterId, ancestors: &[Genesis]) {
        self.add_earlier(ancestor_names(cluster, ancestors));
        self.knows_ancestors = true;
    }

    fn move_to(&mut self, cluster: &ClusterId) {
        let name = cluster.to_string();
        let left = self.cluster.replace(name.clone());
        self.add_earlier(left);
        self.earlier.retain(|other| *other != name);
        self.knows_ancestors = false;
    }
}

impl KnownPeers {
    /// Whether this node has left an incarnation, or belongs to a descendant of it.
    pub fn is_earlier(&self, cluster: &ClusterId) -> bool {
        self.lock().earlier.contains(&cluster.to_string())
    }

    /// Whether an incarnation with these ancestors is a restore of this node's cluster that the node has not been in.
    pub fn may_follow(&self, restored: &ClusterId, ancestors: &[Genesis]) -> bool {
        let Some(own) = self.cluster() else { return false };
        if own.id != restored.id || own == *restored || ancestors.is_empty() || self.is_earlier(restored) {
            return false;
        }

        let data = self.lock();
        // A node that has not learned its ancestors relies on the super, which it trusts.
        !data.knows_ancestors
            || ancestors.contains(&own.genesis)
            || ancestor_names(restored, ancestors).any(|name| data.earlier.contains(&name))
    }

    /// Switches to a restored incarnation, if the node [may follow](Self::may_follow) it. `ancestors` must come from one
    /// of [`Self::restore_signers`]. Returns whether the node then belongs to the restored incarnation.
    pub fn follow_restored(&self, restored: &ClusterId, ancestors: &[Genesis]) -> Result<bool, KnownPeersError> {
        let Some(from) = self.cluster() else { return Ok(false) };
        if !self.may_follow(restored, ancestors) {
            return Ok(from == *restored);
        }

        self.change(|data| {
            data.move_to(restored);
            data.add_ancestors(restored, ancestors);
        })?;

        tracing::info!(%from, to = %restored, "the cluster was restored from a backup; restarting to join it");
        self.lock().is_restart_due = true;
        self.restart_if_due();
        Ok(true)
    }

    /// Stores the ancestors that a welcome or a directory names, if `cluster` is this node's incarnation.
    pub fn learn_ancestors(&self, cluster: &ClusterId, ancestors: &[Genesis]) {
        self.remember(|data| {
            let is_new = !data.knows_ancestors && data.cluster == Some(cluster.to_string());
            if is_new {
                data.add_ancestors(cluster, ancestors);
            }
            is_new
        });
    }

    /// Switches to a cluster by the owner's decision. The node then trusts `supers`, even those that were removed.
    pub fn join_cluster(&self, cluster: &ClusterId, supers: &[PeerAddress]) -> Result<(), KnownPeersError> {
        self.change(|data| {
            data.move_to(cluster);
            data.urls.clear();
            data.keys.extend(supers.iter().filter_map(|to| Some((host_port(to), to.key?.to_string()))));
            let list =
                SuperList { cluster: cluster.to_string(), index: Some(0), supers: supers.to_vec(), is_live: false };
            data.learn(&list);
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::keys::NodeKey;

    fn lab(genesis: u8) -> ClusterId {
        ClusterId { id: "lab".into(), genesis: Genesis([genesis; 16]) }
    }

    fn follows(known: &KnownPeers, genesis: u8, ancestors: &[u8]) -> bool {
        let ancestors: Vec<Genesis> = ancestors.iter().map(|genesis| lab(*genesis).genesis).collect();
        known.follow_restored(&lab(genesis), &ancestors).unwrap()
    }

    #[test]
    fn a_node_follows_restores_of_its_cluster_in_any_order_and_never_returns() {
        let dir = tempfile::tempdir().unwrap();
        let restart = CancellationToken::new();
        let start = || KnownPeers::open(dir.path()).unwrap().with_restart(Some(restart.clone()));
        assert!(!follows(&start(), 2, &[1]), "the node belongs to no cluster yet");

        start().pin_cluster(&lab(1)).unwrap();
        assert!(!start().may_follow(&ClusterId { id: "other".into(), ..lab(2) }, &[lab(1).genesis]));
        assert!(!follows(&start(), 2, &[]), "a cluster that was created again");
        assert!(!start().is_restarting());

        for (genesis, ancestors) in [(2, &[1][..]), (3, &[1]), (4, &[1, 2]), (5, &[1]), (7, &[1, 3, 6])] {
            assert!(follows(&start(), genesis, ancestors), "{genesis}");
            assert_eq!(start().cluster(), Some(lab(genesis)));
        }
        assert!(start().is_restarting());

        for (genesis, ancestors) in [(1, &[][..]), (2, &[1]), (5, &[1]), (6, &[1, 3]), (9, &[8])] {
            assert!(!follows(&start(), genesis, ancestors), "{genesis}");
        }
    }

    #[test]
    fn a_node_that_joined_after_a_restore_follows_an_older_backup() {
        let known = KnownPeers::in_memory();
        known.pin_cluster(&lab(2)).unwrap();
        assert!(known.may_follow(&lab(3), &[lab(1).genesis]));
        known.learn_ancestors(&lab(2), &[lab(1).genesis]);
        assert!(!follows(&known, 9, &[8]), "a backup of another cluster with the same id");
        assert!(follows(&known, 3, &[1]));
    }

    #[test]
    fn a_removed_super_stays_removed_through_restores_until_the_owner_joins_it() {
        let [one, two] = [1, 2].map(|seed| PeerAddress {
            key: Some(NodeKey::from_seed(&[seed; 32]).id()),
            host: format!("10.0.0.{seed}"),
            port: 7001,
        });

        let known = KnownPeers::in_memory();
        known.set_configured(&[one.clone(), two.clone()]);
        known.pin_cluster(&lab(1)).unwrap();
        let learn = |genesis, supers| {
            known.learn_supers(&SuperList { cluster: lab(genesis).to_string(), index: Some(5), supers, is_live: true });
        };

        learn(1, vec![one.clone(), two.clone()]);
        learn(1, vec![one.clone()]);
        for genesis in [2, 3] {
            assert!(follows(&known, genesis, &[1]));
            learn(genesis, vec![one.clone()]);
            assert_eq!(known.restore_signers(), one.key.into_iter().collect());
        }

        known.join_cluster(&lab(4), std::slice::from_ref(&two)).unwrap();
        assert_eq!((known.cluster(), known.restore_signers()), (Some(lab(4)), two.key.into_iter().collect()));
    }
}
