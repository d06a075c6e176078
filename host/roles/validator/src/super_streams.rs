//! A validator's streams to the supers. The leader sends batches to sign, and the validator returns the signatures that
//! it has gathered as the collector. It has a stream to every super, so that a new leader can reach it at once.
//!
//! This file decides which streams exist, and reconnects them. `stream.rs` has what happens on one of them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use config::PeerAddress;
use kernel::{ClusterId, NodeId};
use local::retry::RetryDelay;
use net::call::CallError;
use net::dial::{Dialer, host_port};
use net::directory_cache::{DirectoryCache, Supers};
use parking_lot::Mutex;
use records::sync::RecordSync;
use store::StoreError;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use wire::rejection::RecordRejection;

use crate::self_checks::LatestReach;
use crate::signer::Signer;

mod stream;

/// The first wait between two attempts.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(500);
/// The longest wait between two attempts.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);
/// A stream that ends sooner counts as a failure, because each new one carries the policies and open batches again.
const STABLE_AFTER: Duration = Duration::from_secs(3);
const LEADER_SEARCH_INTERVAL: Duration = Duration::from_secs(2);

/// Why a stream to a super failed.
#[derive(Debug, thiserror::Error)]
enum StreamError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("the cluster has removed this super")]
    Removed,
    #[error("the super does not answer")]
    NoAnswer,
    #[error("this super belongs to {theirs}, this validator to {ours}")]
    OtherCluster { theirs: String, ours: ClusterId },
    #[error("refused ({}): {}", .0.code.name(), .0.detail)]
    Refused(RecordRejection),
    #[error("the super ended the stream before its welcome")]
    NoWelcome,
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("the store failed")]
    StorePanicked,
}

/// The status of a validator, for the API and the demo.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidatorView {
    /// The addresses of the supers to which the validator is connected.
    pub supers: Vec<String>,
    /// The current leader, if the validator is connected to it.
    pub leader: Option<NodeId>,
    /// The address of the super that led last.
    pub leader_address: Option<String>,
    /// Why a super refused the validator's last hello; `None` after a super has accepted one.
    pub refused: Option<String>,
}

impl ValidatorView {
    fn disconnect(&mut self, address: &str) {
        self.supers.retain(|known| known != address);
        self.leader.take_if(|_| self.leader_address.as_deref() == Some(address));
    }
}

impl server::SuperLinks for ValidatorView {
    fn leader(&self) -> Option<NodeId> {
        self.leader
    }
}

/// One lock for each super, held by the stream to it. A super can be known under two addresses, and two streams to it
/// would replace each other for ever.
#[derive(Clone, Default)]
struct StreamLocks(Arc<Mutex<BTreeMap<NodeId, Arc<tokio::sync::Mutex<()>>>>>);

impl StreamLocks {
    fn of(&self, key: NodeId) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock();
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(key).or_default())
    }
}

/// Everything that a validator's streams need.
#[derive(Clone)]
pub struct SuperStreams {
    /// Connects to supers.
    pub dialer: Dialer,
    /// The validator's display name.
    pub name: String,
    /// The validator's cluster.
    pub cluster: ClusterId,
    /// Evaluates and signs batches.
    pub signer: Signer,
    /// Has the sealed batches and the signature table, and fetches missing batches from other validators.
    pub sync: RecordSync,
    /// The data folder; `None` if the validator stores nothing there.
    pub folder: Option<PathBuf>,
    /// The supers to connect to.
    pub supers: Supers,
    /// Is told when the directory may be outdated.
    pub directory_cache: DirectoryCache,
    /// The validator's status.
    pub view: watch::Sender<ValidatorView>,
    /// Which of the other validators answer.
    pub reach: LatestReach,
    /// Allows one handshake at a time, because the first welcome decides which attempts a validator with a new signature
    /// table must not sign.
    pub handshake_lock: Arc<tokio::sync::Mutex<()>>,
}

impl SuperStreams {
    /// Maintains a stream to every super until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        let mut streams: BTreeMap<String, tokio::task::AbortHandle> = BTreeMap::new();
        let mut tasks = JoinSet::new();
        let locks = StreamLocks::default();
        let mut supers = self.supers.clone();

        loop {
            // Supers join and leave, so the streams follow the latest list of them.
            let wanted: BTreeMap<String, PeerAddress> =
                supers.borrow_and_update().iter().map(|to| (to.to_string(), to.clone())).collect();
            streams.retain(|entry, task| {
                let is_needed = wanted.contains_key(entry) && !task.is_finished();
                if !is_needed {
                    task.abort();
                }
                is_needed
            });
            for (entry, to) in wanted {
                streams.entry(entry).or_insert_with(|| tasks.spawn(self.clone().maintain(to, locks.clone())));
            }

            tokio::select! {
                () = stop.cancelled() => return,
                // The leader may be a super that has joined since the directory was fetched.
                () = sleep(LEADER_SEARCH_INTERVAL) => if self.view.borrow().leader.is_none() {
                    self.directory_cache.stale().notify_one();
                },
                changed = supers.changed() => if changed.is_err() {
                    stop.cancelled().await;
                    return;
                },
            }
        }
    }

    fn change_view(&self, change: impl FnOnce(&mut ValidatorView)) {
        self.view.send_modify(|view| {
            change(view);
            self.sync.set_has_leader(view.leader.is_some());
        });
    }

    /// Maintains a stream to one super, and reconnects after errors.
    async fn maintain(self, to: PeerAddress, locks: StreamLocks) {
        let address = host_port(&to);
        let mut retry = RetryDelay::new(FIRST_RETRY_DELAY, MAX_RETRY_DELAY);
        let mut last_error = None;

        loop {
            let began = Instant::now();
            match self.connect(&to, &locks).await {
                Ok(()) if began.elapsed() >= STABLE_AFTER => retry.reset(),
                Ok(()) => {}
                // A super that is down fails every attempt in the same way, which would fill the log.
                Err(error) => {
                    let why = error.to_string();
                    let is_new_error = last_error.as_ref() != Some(&why);
                    if is_new_error {
                        tracing::warn!(%address, why, "stream to a super failed; reconnecting");
                        last_error = Some(why);
                    }
                }
            }
            sleep(retry.after_failure()).await;
        }
    }

    /// Connects to a super, and returns when the stream to it has ended.
    async fn connect(&self, to: &PeerAddress, locks: &StreamLocks) -> Result<(), StreamError> {
        let (channel, key) = self.dialer.connect(to).await?;
        if self.dialer.known.is_removed(key) {
            return Err(StreamError::Removed);
        }

        // Another task may have a stream to this super under another address. This one is needed only when that ends.
        let Ok(_only_stream) = locks.of(key).try_lock_owned() else {
            drop(channel);
            drop(locks.of(key).lock_owned().await);
            return Ok(());
        };
        stream::run(self, to, channel, key).await
    }
}
