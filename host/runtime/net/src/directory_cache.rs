//! The directory cache: fetches the directory from a super, or from a bootstrap node if no super answers, and refreshes
//! it. The data folder has a copy, so the node can restart without a bootstrap node. See `protocol.md#identity`.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use api::directory::{Directory, parse_genesis, same_cluster_id};
use config::PeerAddress;
use futures_util::TryFutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use kernel::base::limits::ANCESTORS;
use kernel::{ClusterId, Genesis, LogIndex, NodeId};
use local::files::{replace_file, warn_unreadable};
use local::retry::RetryDelay;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use trust::DirectoryError;
use wire::stagger::first_success;

use crate::call::CallError;
use crate::dial::Dialer;
use crate::known_peers::{KnownPeers, SuperList};
use crate::platform::{self, Platform};

/// The supers to forward to. If the leader is known, it is the first.
pub type Supers = watch::Receiver<Vec<PeerAddress>>;

/// The file in the data folder with the last directory.
pub const FILE: &str = "directory.json";
/// Interval between refreshes. A directory expires after 7 days, even if it did not change.
pub const REFRESH_INTERVAL: Duration = Duration::from_secs(600);
/// The first wait between two attempts; it doubles up to `MAX_RETRY_DELAY`.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(250);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(15);

/// Each node that was asked, with its error.
pub type FetchErrors<'a> = Vec<(&'a PeerAddress, FetchError)>;

/// Why a node got no new directory.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Rejected(#[from] DirectoryError),
}

/// The cached directory of a node. Clones share it.
#[derive(Clone)]
pub struct DirectoryCache {
    inner: Arc<Inner>,
}

struct Inner {
    platform: Arc<dyn Platform>,
    dialer: Dialer,
    cluster_id: String,
    file: Option<PathBuf>,
    current: watch::Sender<Option<Arc<Directory>>>,
    /// The signed bytes, which bootstrap nodes forward.
    envelope: watch::Sender<Vec<u8>>,
    /// Notified when the directory is outdated.
    stale: Arc<Notify>,
    /// The least version that the latest announcement of a super asks for.
    required: AtomicU64,
}

impl DirectoryCache {
    /// Opens the cache. It begins with the copy in the data folder, if that copy is for this cluster.
    pub fn open(dialer: Dialer, cluster_id: &str, data_dir: Option<&Path>) -> Self {
        Self::open_on(platform::system(), dialer, cluster_id, data_dir)
    }

    /// Like [`Self::open`], with the clock and the network of `platform`.
    pub fn open_on(platform: Arc<dyn Platform>, dialer: Dialer, cluster_id: &str, data_dir: Option<&Path>) -> Self {
        let file = data_dir.map(|folder| folder.join(FILE));
        let mut current = None;
        let mut envelope = Vec::new();
        if let Some(file) = &file
            && let Ok((stored, directory)) = read_stored(file)
            && same_cluster_id(&directory.cluster, cluster_id)
        {
            // The addresses help even if the directory is from an earlier cluster incarnation.
            dialer.known.set_directory_supers(directory.super_addresses());
            let ours = dialer.known.cluster().map(|cluster| cluster.to_string());
            if ours.is_none_or(|ours| ours == directory.cluster) {
                current = Some(directory);
                envelope = stored;
            }
        }

        let inner = Inner {
            platform,
            dialer,
            cluster_id: cluster_id.into(),
            file,
            current: watch::Sender::new(current.map(Arc::new)),
            envelope: watch::Sender::new(envelope),
            stale: Arc::new(Notify::new()),
            required: AtomicU64::new(0),
        };
        Self { inner: Arc::new(inner) }
    }

    pub fn platform(&self) -> &dyn Platform {
        &*self.inner.platform
    }

    /// The node's knowledge of its cluster, which each new directory updates.
    pub fn known(&self) -> &KnownPeers {
        &self.inner.dialer.known
    }

    /// The current directory and its updates; `None` until the first one arrives.
    pub fn directory(&self) -> watch::Receiver<Option<Arc<Directory>>> {
        self.inner.current.subscribe()
    }

    /// The signed bytes of the directory and its updates; empty until the first one arrives.
    pub fn envelope(&self) -> watch::Receiver<Vec<u8>> {
        self.inner.envelope.subscribe()
    }

    /// Triggers a refresh when it is notified. Callers notify it if the directory is outdated.
    pub fn stale(&self) -> Arc<Notify> {
        Arc::clone(&self.inner.stale)
    }

    /// Refreshes the directory until it includes this log entry. One fetch may not do, because a super can lag.
    pub fn require(&self, index: LogIndex) {
        self.inner.required.store(index.0, Ordering::Relaxed);
        if self.lacks_required() {
            self.inner.stale.notify_one();
        }
    }

    fn lacks_required(&self) -> bool {
        self.inner.current.borrow().as_ref().map_or(0, |it| it.version) < self.inner.required.load(Ordering::Relaxed)
    }

    /// Fetches the directory from one node, checks it and stores it.
    pub fn fetch_from<'a>(&'a self, to: &'a PeerAddress) -> BoxFuture<'a, Result<Arc<Directory>, FetchError>> {
        Box::pin(async move {
            let signers = self.known().restore_signers();
            let known = self.known().cluster().map(|cluster| cluster.to_string());
            let cluster = known.unwrap_or_else(|| self.inner.cluster_id.clone());
            let (envelope, sender) = self.request(to, &cluster).await?;

            match self.accept(envelope.clone(), sender, &cluster, &BTreeSet::new()) {
                Err(DirectoryError::UnknownSigner(signer)) if signers.contains(&signer) => {
                    // The directory announces a restore. Its signer may have been removed while this node was away.
                    self.refresh_from_others(signer, &cluster).await;
                    let signers = &signers & &self.known().restore_signers();
                    Ok(self.accept(envelope, sender, &cluster, &signers)?)
                }
                accepted => Ok(accepted?),
            }
        })
    }

    /// Fetches the directory from the first node that has a valid one. The next node is asked after 250 ms.
    pub fn fetch_from_any<'a>(
        &'a self,
        nodes: &'a [PeerAddress],
    ) -> BoxFuture<'a, Result<Arc<Directory>, FetchErrors<'a>>> {
        let fetches = nodes.iter().map(|to| self.fetch_from(to).map_err(move |error| (to, error)));
        Box::pin(first_success(fetches.collect()))
    }

    /// Returns a node's directory, unchecked, and that node's key.
    async fn request(&self, to: &PeerAddress, cluster: &str) -> Result<(Vec<u8>, NodeId), CallError> {
        self.platform().request_directory(&self.inner.dialer, to, cluster).await
    }

    /// Asks all supers but one for the directory of this node's cluster incarnation.
    async fn refresh_from_others(&self, except: NodeId, cluster: &str) {
        let mut others = self.known().supers();
        others.retain(|to| self.known().expected_key(to) != Some(except));
        for (envelope, sender) in
            join_all(others.iter().map(|to| self.request(to, cluster))).await.into_iter().flatten()
        {
            let _rejected = self.accept(envelope, sender, cluster, &BTreeSet::new());
        }
    }

    /// Checks and stores a directory that the node `sender` sent. The signer must be that node or a super in the newest
    /// list. If there is no previous directory, the signer may be any super that the new one lists, because the
    /// sender's address comes from the config. A removed super may sign nothing.
    fn accept(
        &self,
        envelope: Vec<u8>,
        sender: NodeId,
        cluster: &str,
        restore_signers: &BTreeSet<NodeId>,
    ) -> Result<Arc<Directory>, DirectoryError> {
        let (directory, signer) = trust::open_directory(&envelope)?;
        let before = self.inner.current.borrow().clone();
        if self.known().is_removed(signer) {
            return Err(DirectoryError::RemovedSigner(signer));
        }

        let malformed = |error: &dyn std::fmt::Display| DirectoryError::Malformed(error.to_string());
        let presented: ClusterId = directory.cluster.parse().map_err(|error| malformed(&error))?;
        let ancestors: Vec<Genesis> =
            directory.ancestors.iter().filter_map(|ancestor| parse_genesis(ancestor)).collect();
        let may_follow = self.known().may_follow(&presented, &ancestors);

        // A bootstrap node may have no stored cluster. Its incarnation is then that of its directory.
        let is_restored = may_follow
            || self.known().cluster().is_none()
                && before.as_ref().is_some_and(|before| directory.is_restored_from(&before.cluster));
        if is_restored {
            trust::check_directory(&directory, signer, restore_signers, &directory.cluster, self.platform().time_ms())?;
            self.known().follow_restored(&presented, &ancestors).map_err(|error| malformed(&error))?;
        } else if before.as_ref().is_some_and(|before| before.is_restored_from(&directory.cluster)) {
            // The sender belongs to an earlier incarnation that still runs.
            return Err(DirectoryError::OtherCluster { found: directory.cluster, expected: cluster.to_owned() });
        }

        let cluster = if may_follow { directory.cluster.as_str() } else { cluster };
        let mut trusted = self.known().listed_keys();
        trusted.insert(sender);
        if before.is_none() || is_restored {
            trusted.extend(directory.super_keys());
        }
        trust::check_directory(&directory, signer, &trusted, cluster, self.platform().time_ms())?;
        self.known().learn_ancestors(&presented, &ancestors);

        let directory = Arc::new(directory);
        if before
            .as_ref()
            .is_some_and(|before| before.version > directory.version && before.cluster == directory.cluster)
        {
            // The node already has a newer directory, so there is nothing to update.
            return Ok(directory);
        }

        self.known().learn_supers(&SuperList {
            cluster: directory.cluster.clone(),
            index: Some(directory.version),
            supers: directory.super_addresses(),
            is_live: false,
        });

        let is_first = before.is_none_or(|before| before.cluster != directory.cluster);
        if let Some(file) = &self.inner.file
            && let Err(error) = store(file, &envelope, is_first.then_some(&presented))
        {
            tracing::warn!(file = %file.display(), %error, "cannot store the directory for the next start");
        }

        self.inner.envelope.send_replace(envelope);
        self.inner.current.send_replace(Some(Arc::clone(&directory)));
        Ok(directory)
    }

    /// Asks the bootstrap nodes until one sends a valid directory.
    pub fn fetch_first<'a>(&'a self, bootstrap: &'a [PeerAddress]) -> BoxFuture<'a, Arc<Directory>> {
        Box::pin(async move {
            let mut retry = RetryDelay::new(FIRST_RETRY_DELAY, MAX_RETRY_DELAY);
            let mut logged = BTreeSet::new();
            loop {
                let errors = match self.fetch_from_any(bootstrap).await {
                    Ok(directory) => return directory,
                    Err(errors) => errors,
                };

                for (to, error) in errors {
                    let why = error.to_string();
                    if logged.insert((to.to_string(), why.clone())) {
                        tracing::warn!(bootstrap = %to, why, "no directory from this bootstrap node; retrying");
                    }
                }
                sleep(retry.after_failure()).await;
            }
        })
    }

    /// Refreshes the directory from the supers, or from the bootstrap nodes if no super answers. Starts when
    /// `is_needed` becomes true. Repeats at the interval `refresh`, and whenever [`Self::stale`] is notified.
    pub fn run(
        self,
        supers: Supers,
        bootstrap: Vec<PeerAddress>,
        refresh: Duration,
        mut is_needed: watch::Receiver<bool>,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let refreshing = async {
                if is_needed.wait_for(|is_needed| *is_needed).await.is_err() {
                    std::future::pending::<()>().await;
                }

                let mut retry = RetryDelay::new(FIRST_RETRY_DELAY, MAX_RETRY_DELAY);
                let mut lagging_answers: usize = 0;
                loop {
                    let mut current = supers.borrow().clone();
                    let first = lagging_answers.checked_rem(current.len()).unwrap_or(0);
                    current.rotate_left(first);
                    let mut result = self.fetch_from_any(&current).await;
                    if result.is_err() && !bootstrap.is_empty() {
                        result = self.fetch_from_any(&bootstrap).await;
                    }
                    match result {
                        Ok(_) if self.lacks_required() => {
                            lagging_answers += 1;
                            sleep(retry.after_failure()).await;
                        }
                        Ok(_) => {
                            retry.reset();
                            lagging_answers = 0;
                            // This wait limits the rate of fetches. A notification that arrives meanwhile triggers the
                            // next fetch after it.
                            sleep(FIRST_RETRY_DELAY).await;
                            let _in_time = timeout(refresh, self.inner.stale.notified()).await;
                        }
                        Err(errors) => {
                            for (to, why) in errors {
                                tracing::debug!(%to, why = why.to_string(), "cannot fetch the directory");
                            }
                            sleep(retry.after_failure()).await;
                        }
                    }
                }
            };

            tokio::select! {
                () = stop.cancelled() => {}
                () = refreshing => {}
            }
        })
    }
}

/// Stores a directory. Before the first one of an incarnation, the stored one gets a name of its own: it may be the only
/// proof of the last validator sets before a restore.
fn store(file: &Path, envelope: &[u8], first_of: Option<&ClusterId>) -> io::Result<()> {
    if let Some(cluster) = first_of {
        let suffix = match read_stored(file) {
            Ok((_, stored)) => earlier_genesis(&stored, cluster).map(|genesis| genesis.to_string()),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidData) => None,
            // The file may be intact, and readable once an operator has corrected its owner.
            Err(_) => Some(format!("before-{}", cluster.genesis)),
        };
        if let Some(suffix) = suffix {
            std::fs::rename(file, file.with_file_name(format!("directory-{suffix}.json")))?;
        }
    }

    replace_file(file, envelope)
}

/// A stored envelope and its directory. Logs why an existing file cannot be used.
fn read_stored(file: &Path) -> io::Result<(Vec<u8>, Directory)> {
    let read = std::fs::read(file).and_then(|envelope| match trust::open_directory(&envelope) {
        Ok((directory, _)) => Ok((envelope, directory)),
        Err(error) => Err(io::Error::new(io::ErrorKind::InvalidData, error.to_string())),
    });
    read.inspect_err(|error| warn_unreadable(file, error))
}

/// The genesis of a directory, if it belongs to another incarnation of this cluster.
fn earlier_genesis(directory: &Directory, current: &ClusterId) -> Option<Genesis> {
    let cluster: ClusterId = directory.cluster.parse().ok()?;
    let is_earlier = cluster.id == current.id && cluster.genesis != current.genesis;
    is_earlier.then_some(cluster.genesis)
}

/// The last signed directory of each earlier incarnation in a data folder; at most the [`ANCESTORS`] newest.
pub fn earlier_directories(data_dir: &Path, current: &ClusterId) -> Vec<Vec<u8>> {
    let entries = std::fs::read_dir(data_dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let mut files = entries.inspect_err(|error| warn_unreadable(data_dir, error)).unwrap_or_default();

    let is_directory = |name: &str| name == FILE || name.starts_with("directory-") && name.ends_with(".json");
    files.retain(|entry| entry.file_name().to_str().is_some_and(is_directory));
    files.sort_by_cached_key(|entry| std::cmp::Reverse(entry.metadata().and_then(|data| data.modified()).ok()));

    let stored = files.iter().filter_map(|entry| read_stored(&entry.path()).ok());
    let earlier = stored.filter(|(_, directory)| earlier_genesis(directory, current).is_some());
    earlier.map(|(envelope, _)| envelope).take(ANCESTORS).collect()
}

#[cfg(test)]
mod tests {
    use api::directory::{SuperEntry, ValidatorSet};

    use super::*;
    use crate::cluster_time::system_time_ms;
    use crate::keys::NodeKey;
    use crate::network_faults::NetworkFaults;

    fn cluster(genesis: u8) -> ClusterId {
        ClusterId { id: "lab".into(), genesis: Genesis([genesis; 16]) }
    }

    fn key() -> NodeKey {
        NodeKey::from_seed(&[1; 32])
    }

    /// A signed directory of a cluster incarnation.
    fn signed(genesis: u8, ancestors: &[u8]) -> Vec<u8> {
        let node = key().id().to_string();
        let directory = Directory {
            cluster: cluster(genesis).to_string(),
            version: 1,
            time_ms: system_time_ms(),
            supers: vec![SuperEntry { node, name: "super-1".into(), address: "10.0.0.1:7001".into(), seat: 0 }],
            validators: ValidatorSet::default(),
            ancestors: ancestors.iter().map(|genesis| cluster(*genesis).to_string()).collect(),
            closed: false,
        };
        serde_json::to_vec(&key().sign_directory(&directory)).unwrap()
    }

    fn cache(known: &KnownPeers) -> DirectoryCache {
        let dialer = Dialer {
            key: NodeKey::from_seed(&[2; 32]),
            known: known.clone(),
            network_faults: NetworkFaults::default(),
        };
        DirectoryCache::open(dialer, "lab", None)
    }

    #[test]
    fn only_a_known_super_can_announce_a_restored_cluster() {
        let known = KnownPeers::in_memory();
        known.pin_cluster(&cluster(1)).unwrap();
        let cache = cache(&known);
        let ours = cluster(1).to_string();
        cache.accept(signed(1, &[]), key().id(), &ours, &BTreeSet::new()).unwrap();

        let stranger = cache.accept(signed(2, &[1]), key().id(), &ours, &BTreeSet::new());
        assert!(matches!(stranger, Err(DirectoryError::UnknownSigner(_))), "{stranger:?}");
        let other = cache.accept(signed(2, &[3]), key().id(), &ours, &[key().id()].into());
        assert!(matches!(other, Err(DirectoryError::OtherCluster { .. })), "{other:?}");
        assert_eq!(known.cluster(), Some(cluster(1)));

        cache.accept(signed(2, &[1]), key().id(), &ours, &[key().id()].into()).unwrap();
        assert_eq!(known.cluster(), Some(cluster(2)));
        assert_eq!(cache.directory().borrow().as_ref().unwrap().cluster, cluster(2).to_string());

        cache.accept(signed(4, &[1]), key().id(), &cluster(2).to_string(), &[key().id()].into()).unwrap();
        assert_eq!(known.cluster(), Some(cluster(4)), "the same backup was restored again");
    }

    #[test]
    fn the_last_directory_of_each_earlier_incarnation_stays() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE);
        let [first, second] = [signed(1, &[]), signed(2, &[1])];

        store(&file, &first, Some(&cluster(1))).unwrap();
        assert!(earlier_directories(folder.path(), &cluster(1)).is_empty());
        assert_eq!(earlier_directories(folder.path(), &cluster(2)), std::slice::from_ref(&first), "before the new one");

        store(&file, &second, Some(&cluster(2))).unwrap();
        assert_eq!(earlier_directories(folder.path(), &cluster(2)), [first]);
        assert_eq!(std::fs::read(&file).unwrap(), second);
    }

    #[test]
    fn a_bootstrap_node_rejects_an_earlier_incarnation() {
        let cache = cache(&KnownPeers::in_memory());
        cache.accept(signed(1, &[]), key().id(), "lab", &BTreeSet::new()).unwrap();
        assert!(cache.accept(signed(2, &[1]), key().id(), "lab", &BTreeSet::new()).is_err());
        cache.accept(signed(2, &[1]), key().id(), "lab", &[key().id()].into()).unwrap();
        let earlier = cache.accept(signed(1, &[]), key().id(), "lab", &BTreeSet::new());
        assert!(matches!(earlier, Err(DirectoryError::OtherCluster { .. })), "{earlier:?}");
        assert_eq!(cache.directory().borrow().as_ref().unwrap().cluster, cluster(2).to_string());
    }

    #[test]
    fn a_removed_super_signs_no_directory() {
        let known = KnownPeers::in_memory();
        known.pin_cluster(&cluster(1)).unwrap();
        let cache = cache(&known);
        let ours = cluster(1).to_string();
        cache.accept(signed(1, &[]), key().id(), &ours, &BTreeSet::new()).unwrap();

        let other = PeerAddress { key: Some(NodeKey::from_seed(&[3; 32]).id()), host: "10.0.0.3".into(), port: 7001 };
        known.learn_supers(&SuperList { cluster: ours.clone(), index: Some(2), supers: vec![other], is_live: true });

        for envelope in [signed(1, &[]), signed(2, &[1])] {
            let refused = cache.accept(envelope, key().id(), &ours, &[key().id()].into());
            assert!(matches!(refused, Err(DirectoryError::RemovedSigner(_))), "{refused:?}");
        }
        assert_eq!(known.cluster(), Some(cluster(1)));
    }

    #[test]
    fn a_directory_that_cannot_be_read_is_not_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE);
        let target = folder.path().join("target");
        // Not even root can read a link to a folder as a file.
        std::fs::create_dir(&target).unwrap();
        std::os::unix::fs::symlink(&target, &file).unwrap();

        store(&file, &signed(2, &[1]), Some(&cluster(2))).unwrap();

        let first = signed(1, &[]);
        std::fs::remove_dir(&target).unwrap();
        std::fs::write(&target, &first).unwrap();
        assert_eq!(earlier_directories(folder.path(), &cluster(2)), [first]);
    }
}
