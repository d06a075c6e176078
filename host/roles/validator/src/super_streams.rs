//! A validator's streams to the supers. The leader sends batches to sign, and the validator returns the signatures that
//! it has gathered as the collector. It has a stream to every super, so that a new leader can reach it at once.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use config::PeerAddress;
use kernel::records::attempts::LostAttempts;
use kernel::{ClusterId, FeatureLevel, NodeId};
use net::call::CallError;
use net::dial::{Dialer, host_port};
use net::directory_cache::Supers;
use net::retry::RetryDelay;
use parking_lot::Mutex;
use records::sync::RecordSync;
use store::StoreError;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;
use wire::pb::intake_client::IntakeClient;
use wire::records::{
    FromValidator, MESSAGE_BYTES, ToValidator, UnsealedBatch, ValidatorHello, read_super_message,
    write_validator_message,
};
use wire::rejection::{RecordRejection, RejectionCode};

use crate::policy_loader::PolicyLoader;
use crate::reports::Reports;
use crate::signer::Signer;

/// The first wait between two attempts.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(500);
/// The longest wait between two attempts.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);
/// A stream that ends sooner counts as a failure, because each new one carries the policies and open batches again.
const STABLE_AFTER: Duration = Duration::from_secs(3);
/// Maximum number of messages that wait for one super.
const OUTBOUND_CAPACITY: usize = 256;
/// After this time without a message, the validator sends a heartbeat. If no answer arrives within the same time, it
/// disconnects.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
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

/// Removes a super from the view when its stream ends, also if the stream's task is aborted.
struct ViewEntry<'a> {
    streams: &'a SuperStreams,
    address: &'a str,
}

impl Drop for ViewEntry<'_> {
    fn drop(&mut self) {
        self.streams.change_view(|view| view.disconnect(self.address));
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
    /// Notified if the directory may be outdated.
    pub stale: Arc<Notify>,
    /// The validator's status.
    pub view: watch::Sender<ValidatorView>,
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
                    self.stale.notify_one();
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
            let result = match self.dialer.connect(&to).await {
                Ok((_, key)) if self.dialer.known.is_removed(key) => Err(StreamError::Removed),
                Ok((channel, key)) => match locks.of(key).try_lock_owned() {
                    Ok(_guard) => self.stream(&to, channel, key).await,
                    Err(_) => {
                        drop(channel);
                        drop(locks.of(key).lock_owned().await);
                        Ok(())
                    }
                },
                Err(error) => Err(error.into()),
            };

            match result {
                Ok(()) if began.elapsed() >= STABLE_AFTER => retry.reset(),
                Ok(()) => {}
                Err(error) => {
                    let why = error.to_string();
                    if last_error.as_ref() != Some(&why) {
                        tracing::warn!(%address, why, "stream to a super failed; reconnecting");
                        last_error = Some(why);
                    }
                }
            }
            sleep(retry.after_failure()).await;
        }
    }

    /// Runs one stream from its hello to its end. Returns an error if the super refuses the stream, does not answer, or
    /// sends an invalid message.
    async fn stream(&self, to: &PeerAddress, channel: Channel, key: NodeId) -> Result<(), StreamError> {
        let address = &host_port(to);
        let _entry = ViewEntry { streams: self, address };
        let mut client = IntakeClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES)
            .max_encoding_message_size(MESSAGE_BYTES);
        let (out, outbound) = mpsc::channel(OUTBOUND_CAPACITY);
        let send = |message: FromValidator| out.try_send(write_validator_message(&message)).is_ok();

        // A super needs this index only when it becomes the leader, to send the later seals. So it is not sent with
        // each batch, but while the super does not lead.
        let complete_to = self.signer.feed().complete_to();
        let report_stored = || send(FromValidator::StoredUpTo(*complete_to.borrow()));

        let mut handshake = Some(self.handshake_lock.lock().await);
        let stores = self.sync.stores();
        let known_lost = stores.current().lost_attempts()?;
        let holdings = stores.holdings()?;
        send(FromValidator::Hello(ValidatorHello {
            cluster: self.cluster.to_string(),
            lost: known_lost.clone(),
            stored_up_to: holdings.as_of,
            name: self.name.clone(),
            software: env!("CARGO_PKG_VERSION").to_owned(),
            level: FeatureLevel::NEWEST,
            holdings: Some(holdings.clone()),
        }));

        // The timeout matters, because the other streams wait for this handshake.
        let answer = timeout(HEARTBEAT_INTERVAL, client.sign(ReceiverStream::new(outbound)))
            .await
            .map_err(|_| StreamError::NoAnswer)?;
        let answer = answer.map_err(CallError::Status)?;
        self.dialer.known.time().update_from(answer.metadata());
        let mut inbound = answer.into_inner();

        let folder = self.folder.clone();
        let cluster = self.cluster.clone();
        let imported_keys = self.sync.imported_keys().subscribe();
        let reports =
            Reports { out: out.clone(), stores: stores.clone(), reported: holdings, folder, cluster, imported_keys };
        let _reporting = AbortOnDropHandle::new(tokio::spawn(reports.run()));
        let loader = PolicyLoader::new(
            self.signer.clone(),
            self.dialer.clone(),
            PeerAddress { key: Some(key), ..to.clone() },
            out.clone(),
        );

        let mut is_accepted = false;
        let mut heartbeat_sent = false;
        // Whether this super is the leader, and the validators whose equivocation was reported to it.
        let mut is_leader = false;
        let mut reported = BTreeSet::new();
        loop {
            let next = match timeout(HEARTBEAT_INTERVAL, inbound.message()).await {
                Ok(Ok(Some(next))) => {
                    heartbeat_sent = false;
                    next
                }
                Ok(Ok(None)) => break,
                Ok(Err(status)) if !is_accepted => return Err(CallError::Status(status).into()),
                Ok(Err(_)) => break,
                Err(_) if !is_accepted || heartbeat_sent => return Err(StreamError::NoAnswer),
                Err(_) => {
                    heartbeat_sent = true;
                    if !(report_stored() && send(FromValidator::Alive)) {
                        break;
                    }
                    continue;
                }
            };

            match read_super_message(next).map_err(CallError::Malformed)? {
                ToValidator::Welcome { cluster, lost } => {
                    if cluster != self.cluster.to_string() {
                        return Err(StreamError::OtherCluster { theirs: cluster, ours: self.cluster.clone() });
                    }
                    self.handle_welcome(known_lost.as_ref(), lost).await?;
                    is_accepted = true;
                    drop(handshake.take());
                    tracing::info!(%address, "connected to a super");
                    self.change_view(|view| {
                        view.supers.push(address.to_owned());
                        view.refused = None;
                    });
                }
                ToValidator::Refused(rejection) => {
                    if rejection.code == RejectionCode::WrongCluster {
                        // The cluster may have been restored from a backup. If so, a new directory shows it.
                        self.stale.notify_one();
                    }
                    let error = StreamError::Refused(rejection);
                    self.change_view(|view| view.refused = Some(error.to_string()));
                    return Err(error);
                }
                ToValidator::IsLeader(leads) => {
                    is_leader = leads;
                    reported = BTreeSet::new();
                    if !leads {
                        report_stored();
                    }
                    self.change_view(|view| {
                        if leads {
                            view.leader = Some(key);
                            view.leader_address = Some(address.to_owned());
                        } else if view.leader == Some(key) {
                            view.leader = None;
                        }
                    });
                }
                ToValidator::SigningSetup(set) => {
                    // The leader sends the setup again when the validators or the supers have changed.
                    self.stale.notify_one();
                    self.signer.apply_setup(*set);
                }
                ToValidator::Policy { digest, component, config, wasi_answers } => {
                    self.signer.spawn(Arc::clone(&loader).prepare(digest, component, config, wasi_answers));
                }
                ToValidator::LargePolicy { digest, component, config, wasi_answers } => {
                    self.signer.spawn(Arc::clone(&loader).prepare_large(digest, component, config, wasi_answers));
                }
                ToValidator::Batch(open) => {
                    let (batch, contents) = Arc::unwrap_or_clone(open).into_parts();
                    self.signer.start_evaluation(batch, contents);
                }
                ToValidator::BecomeCollector { batch, attempt } => {
                    let signer = self.signer.clone();
                    let out = out.clone();
                    self.signer.spawn(async move {
                        let result = match signer.gather(batch, attempt).await {
                            Ok(seal) => FromValidator::Seal(Box::new(seal)),
                            Err(reason) => FromValidator::Unsealed(UnsealedBatch::new(
                                batch,
                                attempt,
                                reason.to_string(),
                                reason.into_codes(),
                            )),
                        };
                        let _gone = out.send(write_validator_message(&result)).await;
                    });
                }
                ToValidator::Sealed(batch) => {
                    self.signer.detect_equivocation(&batch);
                    // Store the batch in the background. Batches that arrive meanwhile can then share its transaction.
                    let signer = self.signer.clone();
                    let sync = self.sync.clone();
                    self.signer.spawn(async move {
                        if !signer.store_sealed(*batch).await {
                            sync.report_gap();
                        }
                    });
                }
                ToValidator::EarlierSeal(seal) => {
                    self.signer.spawn(self.sync.clone().store_earlier_seal(*seal));
                }
                ToValidator::Alive => {}
            }

            for evidence in self.signer.equivocations().into_iter().filter(|_| is_leader) {
                if reported.insert(evidence.validator) {
                    send(FromValidator::Evidence(Box::new(evidence)));
                }
            }
        }

        if is_accepted { Ok(()) } else { Err(StreamError::NoWelcome) }
    }

    /// Stores the attempts from which this validator abstains. `reported`: those in its hello.
    async fn handle_welcome(&self, reported: Option<&LostAttempts>, welcome: LostAttempts) -> Result<(), StreamError> {
        let lost = LostAttempts::after_welcome(reported, welcome);
        if reported != Some(&lost) {
            let store = Arc::clone(self.sync.stores().current());
            let row = lost.clone();
            let stored = tokio::task::spawn_blocking(move || store.set_lost_attempts(&row));
            stored.await.map_err(|_| StreamError::StorePanicked)??;
            if lost.last_batch > 0 {
                tracing::info!(
                    batch = lost.last_batch,
                    "this validator has lost its signature table; not signing the existing attempts up to this batch"
                );
            }
        }

        self.signer.abstain_from(lost);
        Ok(())
    }
}
