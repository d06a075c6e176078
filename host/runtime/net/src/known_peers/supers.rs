//! Decides which supers a node dials, and which of them may announce a restored cluster.
//!
//! The config names the supers of the day on which it was written. The cluster's own list is newer, so it overrides the
//! config: see `protocol.md#identity`. An entry that the owner adds to the config afterwards applies until the list
//! changes again, and so do the addresses of a new token. That is how a node finds supers that have all moved.

use std::collections::BTreeSet;
use std::path::Path;

use config::{PeerAddress, parse_address};
use kernel::NodeId;
use serde::{Deserialize, Serialize};

use super::{KnownData, KnownPeers, KnownPeersError};
use crate::dial::host_port;

/// Maximum number of removed keys that a node stores. It forgets the oldest one first.
const MAX_REMOVED: usize = 64;
/// Maximum number of addresses from tokens that a node stores. It forgets the oldest one first.
const MAX_TOKEN_SUPERS: usize = 32;

/// The supers of a cluster, as a welcome or a directory lists them.
#[derive(Clone, Debug)]
pub struct SuperList {
    /// The cluster, as `id#genesis`.
    pub cluster: String,
    /// The log index that the list reflects; `None` from a super that does not send it.
    pub index: Option<u64>,
    /// The supers, each with its key.
    pub supers: Vec<PeerAddress>,
    /// Whether the list is from a super that takes part in rounds. A directory may be days old.
    pub is_live: bool,
}

/// The newest list, and the keys that it overrides. Entries are text, so that a damaged one spoils no other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct StoredSupers {
    cluster: String,
    index: u64,
    /// `KEY@HOST:PORT`.
    listed: Vec<String>,
    /// Keys that the cluster has removed, the oldest first. The node does not dial them.
    removed: Vec<String>,
    /// Keys of the config that the list lacks. The node dials them, because they may still join the group. They cannot
    /// announce a restore, because they may have been removed before this node saw a list.
    unlisted: Vec<String>,
    /// Whether a live list has confirmed `index` since the start. An index that is too high would otherwise block all
    /// lists for good, for example after a super's old data was put back.
    #[serde(skip)]
    is_confirmed: bool,
}

impl KnownData {
    fn listed(&self) -> Vec<PeerAddress> {
        let stored = self.supers.iter().flat_map(|stored| &stored.listed);
        let listed: Vec<PeerAddress> = stored.filter_map(|entry| parse_address(entry).ok()).collect();
        if listed.is_empty() { self.directory_supers.clone() } else { listed }
    }

    /// The key that a node must prove at an address: the one in the entry, or the first one seen there.
    fn pinned_key(&self, to: &PeerAddress) -> Option<NodeId> {
        to.key.or_else(|| NodeId::parse(self.keys.get(&host_port(to))?).ok())
    }

    fn is_removed(&self, key: NodeId) -> bool {
        self.supers.as_ref().is_some_and(|stored| stored.removed.contains(&key.to_string()))
    }

    /// Whether `to` can be dialled, and none of `supers` leads to the same key at the same address.
    fn adds_to(&self, supers: &[PeerAddress], to: &PeerAddress) -> bool {
        let covers = |other: &PeerAddress| {
            (&other.host, other.port) == (&to.host, to.port)
                && self.pinned_key(other).is_none_or(|key| Some(key) == self.pinned_key(to))
        };
        !is_listen_only(to) && !supers.iter().any(covers)
    }

    /// Takes over a list unless it is outdated. Returns whether anything but the index has changed.
    pub(super) fn learn(&mut self, list: &SuperList) -> bool {
        if list.supers.is_empty() || self.cluster.as_ref().is_some_and(|ours| *ours != list.cluster) {
            return false;
        }

        let listed: Vec<String> = list.supers.iter().map(ToString::to_string).collect();
        let mut next = self.supers.clone().unwrap_or_default();
        let is_same_cluster = next.cluster == list.cluster;
        let index = list.index.unwrap_or(next.index);
        // A damaged file can have an index without its list. Any list is better than none.
        let is_outdated = is_same_cluster && index < next.index && (next.is_confirmed || !list.is_live);
        if is_outdated && !self.listed().is_empty() {
            return false;
        }

        next.index = index;
        next.is_confirmed |= list.is_live;
        let has_changed = !is_same_cluster || next.listed != listed;
        if has_changed {
            let keys: Vec<String> = list.supers.iter().filter_map(|to| Some(to.key?.to_string())).collect();
            // A restored cluster begins with one super. The others usually return with their keys.
            if is_same_cluster {
                next.removed.extend(self.listed().iter().filter_map(|to| Some(to.key?.to_string())));
            }
            next.removed.retain(|key| !keys.contains(key));
            next.removed.drain(..next.removed.len().saturating_sub(MAX_REMOVED));

            let configured = self.configured.iter().filter_map(|to| Some(to.key?.to_string()));
            next.unlisted = configured.filter(|key| !keys.contains(key) && !next.removed.contains(key)).collect();
            next.cluster = list.cluster.clone();
            next.listed = listed;
        }
        self.supers = Some(next);

        // An unchanged directory may come from a bootstrap node that has lost the supers too.
        if (has_changed || list.is_live) && !self.token_supers.is_empty() {
            self.token_supers.clear();
            return true;
        }
        has_changed
    }
}

impl KnownPeers {
    /// For a node that stores nothing: of the file in its data folder, it uses only the supers that tokens have added.
    pub fn in_memory_with_token_supers(data_dir: &Path) -> Self {
        let stored = Self::read_only(data_dir);
        let known = Self::in_memory();
        known.lock().token_supers.clone_from(&stored.lock().token_supers);
        known
    }

    /// Stores the supers of a token that this node would not dial yet, and returns them. A token only adds addresses,
    /// so an old one neither hides a current super nor brings back a removed one.
    pub fn add_token_supers(&self, supers: &[PeerAddress]) -> Result<Vec<PeerAddress>, KnownPeersError> {
        let dialled = self.supers();
        let mut added = supers.to_vec();
        {
            let data = self.lock();
            added.retain(|to| to.key.is_some_and(|key| !data.is_removed(key)) && data.adds_to(&dialled, to));
        }
        if added.is_empty() {
            return Ok(added);
        }

        self.change(|data| {
            data.token_supers.extend(added.iter().map(ToString::to_string));
            data.token_supers.drain(..data.token_supers.len().saturating_sub(MAX_TOKEN_SUPERS));
        })?;
        Ok(added)
    }

    /// Sets the supers of the config.
    pub fn set_configured(&self, supers: &[PeerAddress]) {
        self.lock().configured = supers.to_vec();
        self.changes.send_replace(());
    }

    /// Sets the supers of the directory in the data folder. They apply as long as no readable list is stored.
    pub fn set_directory_supers(&self, supers: Vec<PeerAddress>) {
        self.lock().directory_supers = supers;
        self.changes.send_replace(());
    }

    /// Stores a list of supers, unless the node has a newer one.
    pub fn learn_supers(&self, list: &SuperList) {
        self.remember(|data| data.learn(list));
    }

    /// The addresses to dial: those of the config and of tokens that belong to no removed super, then those of the
    /// newest list. A super can have several, because the config's may be the only one that works from this machine.
    pub fn supers(&self) -> Vec<PeerAddress> {
        let data = self.lock();
        let is_current = |to: &&PeerAddress| !data.pinned_key(to).is_some_and(|key| data.is_removed(key));
        let of_tokens: Vec<PeerAddress> = data.token_supers.iter().filter_map(|to| parse_address(to).ok()).collect();

        let mut supers: Vec<PeerAddress> = Vec::new();
        for to in data.configured.iter().chain(&of_tokens).filter(is_current).chain(&data.listed()) {
            if data.adds_to(&supers, to) {
                supers.push(to.clone());
            }
        }
        supers
    }

    /// The key of the super at an address, as far as this node knows it.
    pub fn expected_key(&self, to: &PeerAddress) -> Option<NodeId> {
        let data = self.lock();
        let is_at = |listed: &PeerAddress| (&listed.host, listed.port) == (&to.host, to.port);
        data.pinned_key(to).or_else(|| data.listed().into_iter().find(is_at)?.key)
    }

    /// The keys in the newest list.
    pub fn listed_keys(&self) -> BTreeSet<NodeId> {
        self.lock().listed().iter().filter_map(|to| to.key).collect()
    }

    /// Whether the cluster has removed the super with this key.
    pub fn is_removed(&self, key: NodeId) -> bool {
        self.lock().is_removed(key)
    }

    /// The keys that may announce that the cluster was restored from a backup. Callers read them before they dial,
    /// because dialling pins a new key, and any stranger could claim a restore.
    pub fn restore_signers(&self) -> BTreeSet<NodeId> {
        let data = self.lock();
        let configured = data.configured.iter().filter_map(|to| match &data.supers {
            Some(stored) => to.key.filter(|key| !data.is_removed(*key) && !stored.unlisted.contains(&key.to_string())),
            None => data.pinned_key(to),
        });
        configured.chain(data.listed().iter().filter_map(|to| to.key)).collect()
    }
}

/// Whether an address is only for listening and cannot be dialled.
fn is_listen_only(to: &PeerAddress) -> bool {
    to.host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use kernel::{ClusterId, Genesis};

    use super::*;
    use crate::keys::NodeKey;
    use crate::known_peers::{CHECKSUM, KNOWN_FILE};

    fn id(seed: u8) -> NodeId {
        NodeKey::from_seed(&[seed; 32]).id()
    }

    fn at(seed: u8) -> PeerAddress {
        PeerAddress { key: Some(id(seed)), host: format!("10.0.0.{seed}"), port: 7001 }
    }

    fn cluster(genesis: u8) -> ClusterId {
        ClusterId { id: "lab".into(), genesis: Genesis([genesis; 16]) }
    }

    fn list(index: u64, seeds: &[u8]) -> SuperList {
        let supers = seeds.iter().copied().map(at).collect();
        SuperList { cluster: cluster(1).to_string(), index: Some(index), supers, is_live: true }
    }

    fn start(dir: &Path, configured: &[PeerAddress]) -> KnownPeers {
        let known = KnownPeers::open(dir).unwrap();
        known.set_configured(configured);
        if known.cluster().is_none() {
            known.pin_cluster(&cluster(1)).unwrap();
        }
        known
    }

    #[test]
    fn learned_supers_are_dialled_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let known = start(dir.path(), &[at(1)]);
        let mut welcome = list(5, &[1, 2, 3]);
        welcome.supers.push(PeerAddress { host: "0.0.0.0".into(), ..at(4) });
        known.learn_supers(&welcome);
        assert_eq!(start(dir.path(), &[at(1)]).supers(), [1, 2, 3].map(at));
    }

    #[test]
    fn an_older_directory_replaces_a_damaged_list_in_a_file_without_a_checksum() {
        let dir = tempfile::tempdir().unwrap();
        let known = start(dir.path(), &[]);
        known.learn_supers(&list(9, &[1, 2]));
        let text = serde_json::to_string(&*known.lock()).unwrap();
        std::fs::write(dir.path().join(KNOWN_FILE), text.replace("\"listed", "\"liqted")).unwrap();

        let known = start(dir.path(), &[]);
        known.set_directory_supers(vec![at(1)]);
        assert_eq!(known.supers(), [at(1)]);

        let known = start(dir.path(), &[]);
        known.learn_supers(&SuperList { is_live: false, ..list(8, &[1, 2]) });
        assert_eq!(known.supers(), [1, 2].map(at));
    }

    #[test]
    fn a_removed_super_is_neither_dialled_nor_trusted_until_it_is_added_again() {
        let dir = tempfile::tempdir().unwrap();
        let by_name = PeerAddress { key: None, host: "three.test".into(), port: 7001 };
        let config = [at(1), at(3), by_name];
        let known = start(dir.path(), &config);
        known.pin_key("three.test:7001", id(3)).unwrap();
        known.learn_supers(&list(5, &[1, 2, 3]));
        known.learn_supers(&list(9, &[1, 2, 4]));
        known.learn_supers(&list(8, &[1, 2, 3]));

        let known = start(dir.path(), &config);
        known.learn_supers(&SuperList { is_live: false, ..list(8, &[1, 2, 3]) });
        assert_eq!(known.supers(), [1, 2, 4].map(at), "neither a lagging super nor an old directory brings it back");
        assert_eq!(known.restore_signers(), [1, 2, 4].map(id).into());
        known.learn_supers(&list(12, &[1, 2, 3]));
        assert_eq!(known.restore_signers(), [1, 2, 3].map(id).into());
    }

    #[test]
    fn a_configured_super_that_no_list_has_named_is_dialled_but_cannot_announce_a_restore() {
        let dir = tempfile::tempdir().unwrap();
        let config = [at(1), at(2), PeerAddress { key: None, ..at(3) }];
        let known = start(dir.path(), &config);
        known.learn_supers(&list(5, &[1]));
        known.pin_key("10.0.0.3:7001", id(3)).unwrap();
        assert_eq!((known.supers(), known.restore_signers()), (config.to_vec(), [id(1)].into()));
    }

    #[test]
    fn an_edit_of_the_config_after_the_last_list_applies() {
        let dir = tempfile::tempdir().unwrap();
        start(dir.path(), &[at(1)]).learn_supers(&list(5, &[1, 2]));
        let moved = PeerAddress { port: 7011, ..at(2) };
        let new_key = PeerAddress { key: Some(id(9)), ..at(1) };
        let known = start(dir.path(), &[moved.clone(), new_key.clone()]);

        // A bootstrap node still has the directory from before the restore.
        known.learn_supers(&SuperList { is_live: false, ..list(7, &[1, 2]) });
        assert_eq!(known.supers(), [moved, new_key, at(1), at(2)]);
        assert_eq!(known.restore_signers(), [1, 2, 9].map(id).into());
    }

    #[test]
    fn a_restore_removes_no_super_and_starts_the_index_again() {
        let dir = tempfile::tempdir().unwrap();
        let known = start(dir.path(), &[at(1), at(2)]);
        known.learn_supers(&list(500, &[1, 2]));
        assert!(known.follow_restored(&cluster(2), &[cluster(1).genesis]).unwrap());
        known.learn_supers(&SuperList { cluster: cluster(2).to_string(), ..list(3, &[1]) });
        known.learn_supers(&list(600, &[1, 2, 3]));
        assert_eq!((known.supers(), known.listed_keys()), (vec![at(1), at(2)], [id(1)].into()));
    }

    #[test]
    fn a_stored_index_that_is_too_high_does_not_block_a_live_list() {
        let dir = tempfile::tempdir().unwrap();
        start(dir.path(), &[]).learn_supers(&list(9_000, &[1]));
        let known = start(dir.path(), &[]);
        known.learn_supers(&list(7, &[1, 2]));
        assert_eq!(known.supers(), [1, 2].map(at));
    }

    #[test]
    fn the_list_is_forgotten_with_its_cluster() {
        let dir = tempfile::tempdir().unwrap();
        start(dir.path(), &[]).learn_supers(&list(5, &[1, 2]));
        let file = dir.path().join(KNOWN_FILE);
        let mut json: serde_json::Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
        json.as_object_mut().unwrap().retain(|field, _| field != "cluster" && field != CHECKSUM);
        std::fs::write(&file, json.to_string()).unwrap();
        assert_eq!(start(dir.path(), &[at(7)]).supers(), [at(7)]);
    }

    #[test]
    fn a_list_that_cannot_be_written_applies_and_is_written_later() {
        let dir = tempfile::tempdir().unwrap();
        let known = start(dir.path(), &[]);
        let file = dir.path().join(KNOWN_FILE);
        std::fs::remove_file(&file).unwrap();
        std::fs::create_dir(&file).unwrap();
        known.learn_supers(&list(5, &[1]));
        assert_eq!(known.supers(), [at(1)]);

        std::fs::remove_dir(&file).unwrap();
        known.learn_supers(&list(6, &[1]));
        assert_eq!(start(dir.path(), &[]).supers(), [at(1)]);
    }

    #[test]
    fn a_token_adds_supers_until_the_next_list_but_no_removed_one() {
        let dir = tempfile::tempdir().unwrap();
        let known = start(dir.path(), &[at(1)]);
        known.learn_supers(&list(5, &[1, 2]));
        known.learn_supers(&list(6, &[1]));
        let moved = PeerAddress { port: 7011, ..at(1) };

        assert_eq!(known.add_token_supers(&[moved.clone(), at(3)]).unwrap(), [moved.clone(), at(3)]);
        assert_eq!(known.add_token_supers(&[at(1), at(2)]).unwrap(), [], "a container repeats its first token");
        assert_eq!(KnownPeers::in_memory_with_token_supers(dir.path()).supers(), [moved.clone(), at(3)]);

        let known = start(dir.path(), &[at(1)]);
        known.learn_supers(&SuperList { is_live: false, ..list(7, &[1]) });
        assert_eq!(known.supers(), [at(1), moved, at(3)]);
        assert_eq!(known.restore_signers(), [id(1)].into());

        known.learn_supers(&list(9, &[3, 4]));
        assert_eq!(start(dir.path(), &[at(1)]).supers(), [3, 4].map(at));
    }
}
