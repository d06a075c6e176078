//! Stores the keys of other nodes that the config does not pin, and the cluster incarnation to which this node belongs.
//! The file `data_dir/known.json` preserves them between starts.
//!
//! Invariant: no message from an unknown node replaces a stored value. A key changes only when the operator edits the
//! file. The cluster changes only to an incarnation that was restored from its backup, and only if a super with a known
//! key announces it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use kernel::base::id::{ClusterId, Genesis, NodeId, ParseIdError};
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use crate::cluster_time::ClusterTime;
use crate::files;

/// Name of the file in the data folder.
pub const FILE: &str = "known.json";
/// The name to which an invalid file is renamed.
const UNREADABLE: &str = "known.json.unreadable";

/// The known keys and the cluster of one node. Clones share the same data.
#[derive(Clone, Debug)]
pub struct KnownPeers {
    path: Option<PathBuf>,
    data: Arc<Mutex<KnownData>>,
    time: ClusterTime,
    /// Keys of the supers in the last trusted directory.
    supers: Arc<Mutex<BTreeSet<NodeId>>>,
    restart: Option<CancellationToken>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct KnownData {
    /// The cluster, as `id#genesis`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cluster: Option<String>,
    /// The key of each address, by `host:port`.
    #[serde(default)]
    keys: BTreeMap<String, String>,
}

/// Why the content of the file is invalid.
#[derive(Debug, thiserror::Error)]
enum InvalidFile {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("the key of {address}: {source}")]
    Key { address: String, source: ParseIdError },
    #[error("cluster: {0}")]
    Cluster(#[source] ParseIdError),
}

impl KnownData {
    fn parse(bytes: &[u8]) -> Result<Self, InvalidFile> {
        let data: Self = serde_json::from_slice(bytes)?;
        for (address, key) in &data.keys {
            NodeId::parse(key).map_err(|source| InvalidFile::Key { address: address.clone(), source })?;
        }
        if let Some(cluster) = &data.cluster {
            cluster.parse::<ClusterId>().map_err(InvalidFile::Cluster)?;
        }
        Ok(data)
    }
}

/// Why a key, a cluster or the file is rejected.
#[derive(Debug, thiserror::Error)]
pub enum KnownPeersError {
    /// The node at an address has another key than before.
    #[error(
        "{address} has the key {presented}, but {remembered} was seen there before; if that super really has a new \
         key, remove its line from {file} and restart"
    )]
    OtherKey {
        /// The address, as `host:port`.
        address: String,
        /// The key that the node proved.
        presented: NodeId,
        /// The stored key.
        remembered: NodeId,
        /// The file that stores it.
        file: String,
    },
    /// Another cluster, or another incarnation of the same one.
    #[error(
        "this node belongs to cluster {remembered}, but the super belongs to {reported}; if the cluster \
         was created again on purpose, remove `cluster` from {file} and restart"
    )]
    OtherCluster {
        /// The cluster that the super belongs to.
        reported: ClusterId,
        /// The stored cluster.
        remembered: ClusterId,
        /// The file that stores it.
        file: String,
    },
    /// An I/O error.
    #[error("cannot read or write {path}")]
    Disk {
        /// The file.
        path: String,
        /// The I/O error.
        source: io::Error,
    },
}

impl KnownPeers {
    /// An empty store that is never written to disk.
    #[must_use]
    pub fn in_memory() -> Self {
        Self { path: None, data: Arc::default(), time: ClusterTime::default(), supers: Arc::default(), restart: None }
    }

    /// Opens the file in a data folder. An invalid file is renamed, and the node starts with an empty one.
    ///
    /// # Errors
    /// [`KnownPeersError::Disk`].
    pub fn open(data_dir: &Path) -> Result<Self, KnownPeersError> {
        let path = data_dir.join(FILE);
        let disk = |source| KnownPeersError::Disk { path: path.display().to_string(), source };
        let data = match std::fs::read(&path).map(|bytes| KnownData::parse(&bytes)) {
            Ok(Ok(data)) => data,
            Ok(Err(why)) => {
                let renamed = data_dir.join(UNREADABLE);
                std::fs::rename(&path, &renamed).map_err(disk)?;
                tracing::warn!(
                    file = %path.display(),
                    moved_to = %renamed.display(),
                    why = why.to_string(),
                    "invalid file renamed; trusting the next key that each super presents"
                );
                KnownData::default()
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => KnownData::default(),
            Err(source) => return Err(disk(source)),
        };
        Ok(Self { path: Some(path), data: Arc::new(Mutex::new(data)), ..Self::in_memory() })
    }

    /// A copy in memory of the file in a data folder; empty if the file is missing or invalid.
    #[must_use]
    pub fn read_only(data_dir: &Path) -> Self {
        let data = std::fs::read(data_dir.join(FILE)).ok().and_then(|bytes| KnownData::parse(&bytes).ok());
        Self { data: Arc::new(Mutex::new(data.unwrap_or_default())), ..Self::in_memory() }
    }

    /// Sets a token that is cancelled when the node must restart, because its cluster was restored from a backup.
    #[must_use]
    pub fn with_restart(self, restart: Option<CancellationToken>) -> Self {
        Self { restart, ..self }
    }

    /// Whether the node is about to restart for a restored cluster.
    #[must_use]
    pub fn is_restarting(&self) -> bool {
        self.restart.as_ref().is_some_and(CancellationToken::is_cancelled)
    }

    /// All known keys: those seen at any address, and those of the supers in the directory.
    #[must_use]
    pub fn keys(&self) -> BTreeSet<NodeId> {
        let pinned: Vec<NodeId> =
            self.read_data(|data| data.keys.values().filter_map(|key| NodeId::parse(key).ok()).collect());
        let supers = self.supers.lock().unwrap_or_else(PoisonError::into_inner);
        pinned.into_iter().chain(supers.iter().copied()).collect()
    }

    /// Replaces the keys of the supers with those of a trusted directory.
    pub fn set_supers(&self, keys: BTreeSet<NodeId>) {
        *self.supers.lock().unwrap_or_else(PoisonError::into_inner) = keys;
    }

    /// Switches to a cluster incarnation that was restored from a backup. `ancestors` are its earlier incarnations, as
    /// sent by a super with a known key. The node switches only if its own incarnation is one of them. Returns whether
    /// the node then belongs to the restored incarnation.
    ///
    /// # Errors
    /// [`KnownPeersError::Disk`].
    pub fn follow_restored(&self, restored: &ClusterId, ancestors: &[Genesis]) -> Result<bool, KnownPeersError> {
        let Some(from) = self.cluster() else { return Ok(false) };
        if from == *restored {
            return Ok(true);
        }
        if from.id != restored.id || !ancestors.contains(&from.genesis) {
            return Ok(false);
        }
        self.change(|data| data.cluster = Some(restored.to_string()))?;
        tracing::info!(%from, to = %restored, "the cluster was restored from a backup; restarting to join it");
        if let Some(restart) = &self.restart {
            restart.cancel();
        }
        Ok(true)
    }

    /// The cluster's time, which is not stored between starts.
    #[must_use]
    pub const fn time(&self) -> &ClusterTime {
        &self.time
    }

    /// The key that was first seen at an address.
    #[must_use]
    pub fn key(&self, address: &str) -> Option<NodeId> {
        self.read_data(|data| data.keys.get(address).and_then(|key| NodeId::parse(key).ok()))
    }

    /// The cluster that this node belongs to; `None` until it has joined one.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterId> {
        self.read_data(|data| data.cluster.as_ref().and_then(|cluster| cluster.parse().ok()))
    }

    /// Stores the first key seen at an address, and compares later ones with it.
    ///
    /// # Errors
    /// [`KnownPeersError::OtherKey`] if the key differs from the stored one.
    pub fn pin_key(&self, address: &str, presented: NodeId) -> Result<(), KnownPeersError> {
        match self.key(address) {
            Some(remembered) if remembered == presented => Ok(()),
            Some(remembered) => {
                Err(KnownPeersError::OtherKey { address: address.to_owned(), presented, remembered, file: self.file() })
            }
            None => self.change(|data| {
                data.keys.insert(address.to_owned(), presented.to_string());
            }),
        }
    }

    /// Stores the first cluster that this node joins, and compares later ones with it.
    ///
    /// # Errors
    /// [`KnownPeersError::OtherCluster`] if the cluster differs from the stored one.
    pub fn pin_cluster(&self, reported: &ClusterId) -> Result<(), KnownPeersError> {
        match self.cluster() {
            Some(remembered) if remembered == *reported => Ok(()),
            Some(remembered) => {
                Err(KnownPeersError::OtherCluster { reported: reported.clone(), remembered, file: self.file() })
            }
            None => self.change(|data| data.cluster = Some(reported.to_string())),
        }
    }

    /// The path of the file, or `memory`, for messages.
    #[must_use]
    pub fn file(&self) -> String {
        self.path.as_ref().map_or_else(|| "memory".to_owned(), |path| path.display().to_string())
    }

    fn read_data<T>(&self, read: impl FnOnce(&KnownData) -> T) -> T {
        read(&self.data.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn change(&self, change: impl FnOnce(&mut KnownData)) -> Result<(), KnownPeersError> {
        let mut data = self.data.lock().unwrap_or_else(PoisonError::into_inner);
        let mut next = data.clone();
        change(&mut next);
        if let Some(path) = &self.path {
            let disk = |source| KnownPeersError::Disk { path: path.display().to_string(), source };
            let text = serde_json::to_vec_pretty(&next).map_err(|error| disk(io::Error::other(error)))?;
            files::replace_file(path, &text).map_err(disk)?;
        }
        *data = next;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kernel::base::id::Genesis;

    use super::*;
    use crate::keys::NodeKey;

    fn id(seed: u8) -> NodeId {
        NodeKey::from_seed(&[seed; 32]).id()
    }

    #[test]
    fn the_first_key_and_cluster_are_kept_across_starts() {
        let dir = tempfile::tempdir().unwrap();
        let lab = ClusterId { id: "lab".into(), genesis: Genesis([1; 16]) };
        let other = ClusterId { genesis: Genesis([2; 16]), ..lab.clone() };
        let known = KnownPeers::open(dir.path()).unwrap();
        known.pin_key("a:1", id(1)).unwrap();
        known.pin_cluster(&lab).unwrap();

        let known = KnownPeers::open(dir.path()).unwrap();
        known.pin_key("a:1", id(1)).unwrap();
        let error = known.pin_key("a:1", id(2)).unwrap_err().to_string();
        assert!(error.contains("remove its line from") && error.contains("known.json"), "{error}");
        let error = known.pin_cluster(&other).unwrap_err().to_string();
        assert!(error.contains(&lab.to_string()) && error.contains(&other.to_string()), "{error}");
        assert_eq!((known.key("a:1"), known.cluster()), (Some(id(1)), Some(lab)));
    }

    #[test]
    fn an_invalid_file_is_renamed() {
        for text in ["", "{", r#"{"keys":{"a:1":"00"}}"#, r#"{"cluster":"lab"}"#] {
            let dir = tempfile::tempdir().unwrap();
            std::fs::write(dir.path().join(FILE), text).unwrap();
            let known = KnownPeers::open(dir.path()).unwrap();
            assert_eq!((known.cluster(), known.key("a:1")), (None, None));
            assert_eq!(std::fs::read_to_string(dir.path().join(UNREADABLE)).unwrap(), text);
            known.pin_key("a:1", id(1)).unwrap();
            assert_eq!(KnownPeers::open(dir.path()).unwrap().key("a:1"), Some(id(1)));
        }
    }

    #[test]
    fn a_node_follows_only_restored_incarnations_of_its_own_cluster() {
        let of = |id: &str, genesis| ClusterId { id: id.into(), genesis: Genesis([genesis; 16]) };
        let dir = tempfile::tempdir().unwrap();
        let restart = CancellationToken::new();
        let known = KnownPeers::open(dir.path()).unwrap().with_restart(Some(restart.clone()));
        let ancestors = [Genesis([1; 16]), Genesis([2; 16])];
        assert!(!known.follow_restored(&of("lab", 3), &ancestors).unwrap(), "the node belongs to no cluster yet");
        known.pin_cluster(&of("lab", 2)).unwrap();
        assert!(!known.follow_restored(&of("other", 3), &ancestors).unwrap());
        assert!(!known.follow_restored(&of("lab", 4), &[Genesis([1; 16])]).unwrap());
        assert!(!known.is_restarting());
        assert!(known.follow_restored(&of("lab", 3), &ancestors).unwrap());
        assert!(known.is_restarting() && restart.is_cancelled());
        assert!(
            !known.follow_restored(&of("lab", 2), &[Genesis([1; 16])]).unwrap(),
            "a node never returns to an old incarnation"
        );
        assert_eq!(KnownPeers::open(dir.path()).unwrap().cluster(), Some(of("lab", 3)));
    }
}
