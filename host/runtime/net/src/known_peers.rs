//! Stores what a node has learned: the keys that the config does not pin, its cluster incarnation, the supers and
//! their URLs, the timing of rounds, and its retirement. The file `data_dir/known.json` preserves them between
//! starts.
//!
//! Invariant: no message from an unknown node replaces a stored value. The cluster changes only to a restored
//! incarnation that one of [`KnownPeers::restore_signers`] announces, or when the owner joins with a new token.

mod incarnations;
mod supers;
mod urls;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use config::PeerAddress;
use kernel::{ClusterId, Digest, NodeId, ParseIdError};
use local::files;
use local::files::KNOWN_FILE;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use supers::StoredSupers;
pub use supers::SuperList;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::cluster_time::ClusterTime;

/// The name to which an invalid file is renamed.
const UNREADABLE: &str = "known.json.unreadable";
/// The field with the digest of all other fields. A damaged key or cluster is usually still a valid one, and would lock
/// the node out. Files of older releases lack the field.
const CHECKSUM: &str = "checksum";

/// The known keys and the cluster of one node. Clones share the same data.
#[derive(Clone, Debug)]
pub struct KnownPeers {
    path: Option<PathBuf>,
    data: Arc<Mutex<KnownData>>,
    time: ClusterTime,
    changes: watch::Sender<()>,
    restart: Option<CancellationToken>,
    /// See [`Self::without_need_to_save`].
    must_save: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct KnownData {
    /// The cluster, as `id#genesis`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cluster: Option<String>,
    /// The incarnations that this node has left, and their ancestors, as `id#genesis`, the latest last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier: Vec<String>,
    /// Whether `earlier` has the ancestors of `cluster`. Files from before release 0.13.0 lack them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    knows_ancestors: bool,
    /// The key of each address, by `host:port`.
    #[serde(default)]
    keys: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    supers: Option<StoredSupers>,
    /// The supers that tokens have added since the last list, as `KEY@HOST:PORT`, the latest last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    token_supers: Vec<String>,
    /// The public URL of each super, by its key.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    urls: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    timing: Option<RoundTiming>,
    /// This node's key, if its owner has retired it. A node with another key may use the same data folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    retired: Option<String>,
    /// The supers of the config.
    #[serde(skip)]
    configured: Vec<PeerAddress>,
    /// The supers of the directory in the data folder.
    #[serde(skip)]
    directory_supers: Vec<PeerAddress>,
    /// Whether the file lacks a change, because writing it failed.
    #[serde(skip)]
    is_unsaved: bool,
    /// Whether the node restarts once the file is saved. An earlier restart would forget the restored cluster.
    #[serde(skip)]
    is_restart_due: bool,
}

/// The times from which a follower derives its waits, as of its last welcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundTiming {
    /// Length of a round, ms.
    pub interval_ms: u64,
    /// Longest wait between two attempts to connect, ms: half a grace period.
    pub backoff_cap_ms: u64,
}

/// Why the content of the file is invalid.
#[derive(Debug, thiserror::Error)]
enum InvalidFile {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("its content does not match its checksum")]
    Checksum,
    #[error("the key of {address}: {source}")]
    Key { address: String, source: ParseIdError },
    #[error("cluster: {0}")]
    Cluster(#[source] ParseIdError),
}

/// Covers fields that this release does not know, and depends neither on their order nor on white space.
fn checksum(fields: &Map<String, Value>) -> Value {
    let mut content = Value::Object(fields.clone());
    content.sort_all_objects();
    Digest::of(content.to_string().as_bytes()).to_string().into()
}

impl KnownData {
    fn to_json(&self) -> serde_json::Result<Vec<u8>> {
        let mut fields: Map<String, Value> = serde_json::from_value(serde_json::to_value(self)?)?;
        fields.insert(CHECKSUM.into(), checksum(&fields));
        serde_json::to_vec_pretty(&fields)
    }

    fn parse(bytes: &[u8]) -> Result<Self, InvalidFile> {
        let mut fields: Map<String, Value> = serde_json::from_slice(bytes)?;
        if fields.remove(CHECKSUM).is_some_and(|stored| stored != checksum(&fields)) {
            return Err(InvalidFile::Checksum);
        }

        let mut data: Self = serde_json::from_value(fields.into())?;
        for (address, key) in &data.keys {
            NodeId::parse(key).map_err(|source| InvalidFile::Key { address: address.clone(), source })?;
        }
        if let Some(cluster) = &data.cluster {
            cluster.parse::<ClusterId>().map_err(InvalidFile::Cluster)?;
        }

        // Without `cluster`, the node may join another one, which has other supers.
        if data.cluster.is_none() {
            data.earlier = Vec::new();
            data.knows_ancestors = false;
            data.supers = None;
            data.token_supers.clear();
            data.urls.clear();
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
         key, write it into cluster.supers as {presented}@{address} and restart. If the cluster was created again, run \
         `pingward join NEW_TOKEN --no-run` instead"
    )]
    OtherKey {
        /// The address, as `host:port`.
        address: String,
        /// The key that the node proved.
        presented: NodeId,
        /// The stored key.
        remembered: NodeId,
    },
    /// Another cluster, or another incarnation of the same one.
    #[error(
        "this node belongs to cluster {remembered}, but the super belongs to {reported}; if the cluster \
         was created again on purpose, stop this node and run `pingward join` with a new token"
    )]
    OtherCluster {
        /// The cluster that the super belongs to.
        reported: ClusterId,
        /// The stored cluster.
        remembered: ClusterId,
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
    pub fn in_memory() -> Self {
        Self {
            path: None,
            data: Arc::default(),
            time: ClusterTime::default(),
            changes: watch::Sender::new(()),
            restart: None,
            must_save: true,
        }
    }

    /// Opens the file in a data folder. An invalid file is renamed, and the node starts with an empty one.
    pub fn open(data_dir: &Path) -> Result<Self, KnownPeersError> {
        let path = data_dir.join(KNOWN_FILE);
        let disk = |source| KnownPeersError::Disk { path: path.display().to_string(), source };
        let data = match std::fs::read(&path).map(|bytes| KnownData::parse(&bytes)) {
            Ok(Ok(data)) => data,
            Ok(Err(why)) => {
                let renamed = data_dir.join(UNREADABLE);
                match std::fs::rename(&path, &renamed) {
                    Ok(()) => tracing::warn!(
                        file = %path.display(),
                        moved_to = %renamed.display(),
                        why = why.to_string(),
                        "invalid file renamed; trusting the next key that each super presents"
                    ),
                    Err(error) if files::is_unwritable(&error) => {
                        tracing::warn!(file = %path.display(), why = why.to_string(), %error, "ignoring an invalid file");
                    }
                    Err(error) => return Err(disk(error)),
                }
                KnownData::default()
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => KnownData::default(),
            Err(source) => return Err(disk(source)),
        };

        Ok(Self { path: Some(path), data: Arc::new(Mutex::new(data)), ..Self::in_memory() })
    }

    /// A copy in memory of the file in a data folder; empty if the file is missing or cannot be used.
    pub fn read_only(data_dir: &Path) -> Self {
        let path = data_dir.join(KNOWN_FILE);
        let read = std::fs::read(&path).and_then(|bytes| KnownData::parse(&bytes).map_err(io::Error::other));
        let data = read.unwrap_or_else(|error| {
            files::warn_unreadable(&path, &error);
            KnownData::default()
        });

        Self { data: Arc::new(Mutex::new(data)), ..Self::in_memory() }
    }

    /// Sets a token that is cancelled when the node must restart, because its cluster was restored from a backup.
    #[must_use]
    pub fn with_restart(self, restart: Option<CancellationToken>) -> Self {
        Self { restart, ..self }
    }

    /// Lets every change apply even if it cannot be saved, because a follower must answer pings on any disk.
    #[must_use]
    pub fn without_need_to_save(self) -> Self {
        Self { must_save: false, ..self }
    }

    /// Whether the node is about to restart for a restored cluster.
    pub fn is_restarting(&self) -> bool {
        self.restart.as_ref().is_some_and(CancellationToken::is_cancelled)
    }

    /// Notifies of each change of the stored data.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// The timing of the last welcome; `None` if this node never got one.
    pub fn timing(&self) -> Option<RoundTiming> {
        self.lock().timing
    }

    /// Stores the timing of a welcome.
    pub fn learn_timing(&self, timing: RoundTiming) {
        self.remember(|data| data.timing.replace(timing) != Some(timing));
    }

    /// Whether a super has reported that the owner retired the node with this key.
    pub fn is_retired(&self, node: NodeId) -> bool {
        self.lock().retired == Some(node.to_string())
    }

    /// Stores that the owner has retired this node. The cluster forgets that after a while, and would accept the key as
    /// a new member.
    pub fn set_retired(&self, node: NodeId) {
        self.remember(|data| data.retired.replace(node.to_string()) != Some(node.to_string()));
    }

    /// The cluster's time, which is not stored between starts.
    pub const fn time(&self) -> &ClusterTime {
        &self.time
    }

    /// The key that was first seen at an address.
    pub fn key(&self, address: &str) -> Option<NodeId> {
        self.lock().keys.get(address).and_then(|key| NodeId::parse(key).ok())
    }

    /// The cluster that this node belongs to; `None` until it has joined one.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.lock().cluster.as_ref().and_then(|cluster| cluster.parse().ok())
    }

    /// Stores the first key seen at an address, and compares later ones with it.
    ///
    /// # Errors
    /// [`KnownPeersError::OtherKey`] if the key differs from the stored one.
    pub fn pin_key(&self, address: &str, presented: NodeId) -> Result<(), KnownPeersError> {
        match self.key(address) {
            Some(remembered) if remembered == presented => Ok(()),
            Some(remembered) => Err(KnownPeersError::OtherKey { address: address.to_owned(), presented, remembered }),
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
            Some(remembered) => Err(KnownPeersError::OtherCluster { reported: reported.clone(), remembered }),
            None => self.change(|data| data.cluster = Some(reported.to_string())),
        }
    }

    fn lock(&self) -> MutexGuard<'_, KnownData> {
        self.data.lock()
    }

    /// Makes a change that applies only once it is on disk, if this node must save it.
    fn change(&self, change: impl FnOnce(&mut KnownData)) -> Result<(), KnownPeersError> {
        if !self.must_save {
            self.remember(|data| {
                change(data);
                true
            });
            return Ok(());
        }

        let mut data = self.lock();
        let mut next = data.clone();
        change(&mut next);
        self.write(&next)?;
        *data = next;
        drop(data);
        self.changes.send_replace(());
        Ok(())
    }

    /// Makes a change that applies even if the disk is full. `change` returns whether it has changed anything.
    fn remember(&self, change: impl FnOnce(&mut KnownData) -> bool) {
        let mut data = self.lock();
        if !change(&mut data) && !data.is_unsaved {
            return;
        }

        let written = self.write(&data);
        let was_unsaved = std::mem::replace(&mut data.is_unsaved, written.is_err());
        drop(data);

        if let Err(error) = written
            && !was_unsaved
        {
            let error = &error as &dyn std::error::Error;
            tracing::warn!(error, "cannot store what this node has learned; a restart would lose it");
        }

        self.changes.send_replace(());
        self.restart_if_due();
    }

    fn restart_if_due(&self) {
        let data = self.lock();
        if data.is_restart_due
            && !data.is_unsaved
            && let Some(restart) = &self.restart
        {
            restart.cancel();
        }
    }

    fn write(&self, data: &KnownData) -> Result<(), KnownPeersError> {
        let Some(path) = &self.path else { return Ok(()) };
        let disk = |source| KnownPeersError::Disk { path: path.display().to_string(), source };
        let text = data.to_json().map_err(|error| disk(io::Error::other(error)))?;
        files::replace_file(path, &text).map_err(disk)
    }
}

#[cfg(test)]
mod tests {
    use kernel::Genesis;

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
        assert!(error.contains(&format!("cluster.supers as {}@a:1", id(2))), "{error}");
        let error = known.pin_cluster(&other).unwrap_err().to_string();
        assert!(error.contains(&lab.to_string()) && error.contains(&other.to_string()), "{error}");
        assert_eq!((known.key("a:1"), known.cluster()), (Some(id(1)), Some(lab)));
    }

    #[test]
    fn an_invalid_file_is_renamed() {
        for text in ["", "{", r#"{"keys":{"a:1":"00"}}"#, r#"{"cluster":"lab"}"#] {
            let dir = tempfile::tempdir().unwrap();
            std::fs::write(dir.path().join(KNOWN_FILE), text).unwrap();
            let known = KnownPeers::open(dir.path()).unwrap();
            assert_eq!((known.cluster(), known.key("a:1")), (None, None));
            assert_eq!(std::fs::read_to_string(dir.path().join(UNREADABLE)).unwrap(), text);

            known.pin_key("a:1", id(1)).unwrap();
            assert_eq!(KnownPeers::open(dir.path()).unwrap().key("a:1"), Some(id(1)));
        }
    }

    #[test]
    fn no_flipped_bit_changes_a_stored_value() {
        let cluster = ClusterId { id: "lab".into(), genesis: Genesis([1; 16]) };
        let keys = [("a:1".to_owned(), id(1).to_string())].into();
        let data = KnownData { cluster: Some(cluster.to_string()), keys, ..KnownData::default() };
        let bytes = data.to_json().unwrap();
        assert_eq!(KnownData::parse(&bytes).unwrap(), data);

        for bit in 0..8 * bytes.len() {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(KnownData::parse(&damaged).ok().is_none_or(|read| read == data), "bit {bit}");
        }

        let without_checksum = serde_json::to_vec(&data).unwrap();
        assert_eq!(KnownData::parse(&without_checksum).unwrap(), data);
    }

    #[test]
    fn the_timing_and_a_retirement_are_kept_across_starts() {
        let dir = tempfile::tempdir().unwrap();
        let known = KnownPeers::open(dir.path()).unwrap();
        let timing = RoundTiming { interval_ms: 500, backoff_cap_ms: 1_000 };
        known.learn_timing(timing);
        known.set_retired(id(1));

        let known = KnownPeers::open(dir.path()).unwrap();
        assert_eq!((known.timing(), known.is_retired(id(1)), known.is_retired(id(2))), (Some(timing), true, false));
    }

    #[test]
    fn a_follower_that_cannot_save_follows_a_restore_and_restarts_later() {
        let folder = tempfile::tempdir().unwrap();
        let restart = CancellationToken::new();
        let known = KnownPeers::open(folder.path()).unwrap().with_restart(Some(restart.clone()));
        let [old, new] = [1, 2].map(|number| ClusterId { id: "lab".into(), genesis: Genesis([number; 16]) });

        std::fs::create_dir(folder.path().join(KNOWN_FILE)).unwrap();
        known.pin_cluster(&old).unwrap_err();

        let known = known.without_need_to_save();
        known.pin_cluster(&old).unwrap();
        assert!(known.follow_restored(&new, &[old.genesis]).unwrap() && !restart.is_cancelled());

        std::fs::remove_dir(folder.path().join(KNOWN_FILE)).unwrap();
        known.learn_ancestors(&new, &[old.genesis]);
        assert!(restart.is_cancelled());
    }
}
