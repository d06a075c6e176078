//! One stream from a validator to a super, from its hello to its end.
//!
//! ```text
//! validator                   super
//! hello               -->
//!                     <--     welcome, or a refusal
//!                     <--     whether it leads; the validators and the signing policies
//!                     <--     a batch; for one validator, the task to collect its signatures
//! the signatures      -->
//!                     <--     the sealed batch
//! ```
//!
//! Work on batches and policies runs in other tasks, so that it never delays the next message or a heartbeat.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use config::PeerAddress;
use kernel::model::records::{Batch, Certificate};
use kernel::rules::records::attempts::LostAttempts;
use kernel::rules::records::copies::Holdings;
use kernel::{FeatureLevel, LogIndex, NodeId};
use net::call::CallError;
use net::dial::host_port;
use tokio::sync::{MutexGuard, mpsc, watch};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::Streaming;
use tonic::transport::Channel;
use wire::pb;
use wire::pb::intake_client::IntakeClient;
use wire::records::{
    FromValidator, MESSAGE_BYTES, ToValidator, UnsealedBatch, ValidatorHello, read_super_message,
    write_validator_message,
};
use wire::rejection::{RecordRejection, RejectionCode};

use super::{StreamError, SuperStreams};
use crate::policy_loader::PolicyLoader;
use crate::reports::Reports;

/// Maximum number of messages that wait for one super.
const OUTBOUND_CAPACITY: usize = 256;
/// After this time without a message, the validator sends a heartbeat. If no answer arrives within the same time, it
/// disconnects.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

/// Runs the stream to the super with this key. Returns an error if the super refuses the stream, does not answer, or
/// sends an invalid message.
pub(super) async fn run(
    streams: &SuperStreams,
    to: &PeerAddress,
    channel: Channel,
    key: NodeId,
) -> Result<(), StreamError> {
    let address = &host_port(to);
    let _entry = ViewEntry { streams, address };
    let mut client =
        IntakeClient::new(channel).max_decoding_message_size(MESSAGE_BYTES).max_encoding_message_size(MESSAGE_BYTES);
    let (out, outbound) = mpsc::channel(OUTBOUND_CAPACITY);
    let policy_source = PeerAddress { key: Some(key), ..to.clone() };
    let loader = PolicyLoader::new(streams.signer.clone(), streams.dialer.clone(), policy_source, out.clone());

    // The welcome on another stream can change the lost attempts, so they are read only under the lock.
    let handshake = streams.handshake_lock.lock().await;
    let stores = streams.sync.stores();
    let known_lost = stores.current().lost_attempts()?;
    let holdings = stores.holdings()?;
    let mut stream = Stream {
        streams,
        address,
        key,
        out,
        loader,
        complete_to: streams.signer.feed().complete_to(),
        known_lost,
        handshake: Some(handshake),
        is_leader: false,
        reported_validators: BTreeSet::new(),
    };
    stream.send_hello(holdings.clone());

    // The timeout matters, because the other streams wait for this handshake.
    let call = client.sign(ReceiverStream::new(outbound));
    let answer = timeout(HEARTBEAT_INTERVAL, call).await.map_err(|_| StreamError::NoAnswer)?;
    let answer = answer.map_err(CallError::Status)?;
    streams.dialer.known.time().update_from(answer.metadata());
    let mut inbound = answer.into_inner();

    let _reporting = stream.start_reports(holdings);
    while let Some(message) = stream.next_message(&mut inbound).await? {
        stream.handle(message).await?;
        stream.report_equivocations();
    }

    if stream.is_accepted() { Ok(()) } else { Err(StreamError::NoWelcome) }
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

/// The state of one stream.
struct Stream<'a> {
    streams: &'a SuperStreams,
    /// The super's address.
    address: &'a str,
    /// The super's key.
    key: NodeId,
    out: mpsc::Sender<pb::FromValidator>,
    loader: Arc<PolicyLoader>,
    /// The log index up to which the validator has stored all sealed batches.
    complete_to: watch::Receiver<LogIndex>,
    /// The lost attempts in the hello.
    known_lost: Option<LostAttempts>,
    /// [`SuperStreams::handshake_lock`], until the super's welcome.
    handshake: Option<MutexGuard<'a, ()>>,
    /// Whether the super is the leader.
    is_leader: bool,
    /// The validators whose equivocation was reported to the super since it became the leader.
    reported_validators: BTreeSet<NodeId>,
}

impl Stream<'_> {
    /// Whether the super has sent its welcome.
    const fn is_accepted(&self) -> bool {
        self.handshake.is_none()
    }

    /// Returns false if the stream has ended, or too many messages wait.
    fn send(&self, message: &FromValidator) -> bool {
        self.out.try_send(write_validator_message(message)).is_ok()
    }

    fn send_hello(&self, holdings: Holdings) {
        self.send(&FromValidator::Hello(ValidatorHello {
            cluster: self.streams.cluster.to_string(),
            lost: self.known_lost.clone(),
            stored_up_to: holdings.as_of,
            name: self.streams.name.clone(),
            software: env!("CARGO_PKG_VERSION").to_owned(),
            level: FeatureLevel::NEWEST,
            holdings,
            newest_seal: self.newest_seal(),
        }));
    }

    /// Proves to a super on an old disk that it has lost batches. One unreadable batch must not keep this validator from
    /// signing others, so the hello then has no certificate.
    fn newest_seal(&self) -> Option<Box<Certificate>> {
        let newest = self.streams.sync.stores().current().newest_within(1..=u64::MAX, 0, 1);
        let newest = newest.inspect_err(|error| tracing::warn!(%error, "cannot read the newest sealed batch"));
        newest.ok()?.pop().map(|batch| Box::new(batch.certificate))
    }

    /// A super needs this index only when it becomes the leader, to send the later seals. So it is not sent with each
    /// batch, but while the super does not lead.
    fn send_stored_index(&self) -> bool {
        let index = *self.complete_to.borrow();
        self.send(&FromValidator::StoredUpTo(index))
    }

    /// Reports changes of the stored records until the handle is dropped. `reported`: the holdings in the hello.
    fn start_reports(&self, reported: Holdings) -> AbortOnDropHandle<()> {
        let reports = Reports {
            out: self.out.clone(),
            stores: self.streams.sync.stores().clone(),
            reported,
            folder: self.streams.folder.clone(),
            cluster: self.streams.cluster.clone(),
            reach: self.streams.reach.clone(),
            imported_keys: self.streams.sync.imported_keys().subscribe(),
        };
        AbortOnDropHandle::new(tokio::spawn(reports.run()))
    }

    /// Waits for the super's next message; `None` if the stream has ended.
    async fn next_message(&self, inbound: &mut Streaming<pb::ToValidator>) -> Result<Option<ToValidator>, StreamError> {
        let mut received = timeout(HEARTBEAT_INTERVAL, inbound.message()).await;

        // After its welcome, a super may have nothing to send. Its answer to a heartbeat shows that it works.
        let is_silent = received.is_err();
        if is_silent && self.is_accepted() {
            let has_sent_heartbeat = self.send_stored_index() && self.send(&FromValidator::Alive);
            if !has_sent_heartbeat {
                return Ok(None);
            }
            received = timeout(HEARTBEAT_INTERVAL, inbound.message()).await;
        }

        match received.map_err(|_| StreamError::NoAnswer)? {
            Ok(Some(message)) => Ok(Some(read_super_message(message).map_err(CallError::Malformed)?)),
            Ok(None) => Ok(None),
            // After the welcome, a broken stream is the usual sign of a super that stops. A new stream will show more.
            Err(_) if self.is_accepted() => Ok(None),
            Err(status) => Err(CallError::Status(status).into()),
        }
    }

    async fn handle(&mut self, message: ToValidator) -> Result<(), StreamError> {
        let SuperStreams { signer, sync, directory_cache, .. } = self.streams;
        match message {
            ToValidator::Welcome { cluster, lost } => self.handle_welcome(cluster, lost).await?,
            ToValidator::Refused(rejection) => return Err(self.handle_refusal(rejection)),
            ToValidator::IsLeader(is_leader) => self.handle_leadership(is_leader),
            ToValidator::SigningSetup(setup) => {
                // The leader sends the setup again when the validators or the supers have changed.
                directory_cache.require(setup.keys_changed_at);
                directory_cache.stale().notify_one();
                signer.apply_setup(*setup);
            }
            ToValidator::Policy { digest, component, config, wasi_answers } => {
                signer.spawn(Arc::clone(&self.loader).prepare(digest, component, config, wasi_answers));
            }
            ToValidator::LargePolicy { digest, component, config, wasi_answers } => {
                signer.spawn(Arc::clone(&self.loader).prepare_large(digest, component, config, wasi_answers));
            }
            ToValidator::Batch(open) => {
                let (batch, contents) = Arc::unwrap_or_clone(open).into_parts();
                signer.start_evaluation(batch, contents);
            }
            ToValidator::BecomeCollector { batch, attempt } => self.collect_signatures(batch, attempt),
            ToValidator::Sealed(batch) => self.store_sealed(batch),
            ToValidator::EarlierSeal(seal) => {
                signer.spawn(sync.clone().store_earlier_seal(*seal));
            }
            ToValidator::Alive => {}
        }
        Ok(())
    }

    async fn handle_welcome(&mut self, cluster: String, lost: LostAttempts) -> Result<(), StreamError> {
        let ours = &self.streams.cluster;
        if cluster != ours.to_string() {
            return Err(StreamError::OtherCluster { theirs: cluster, ours: ours.clone() });
        }

        // The hello of the next stream must have the lost attempts, so they are stored before that handshake can begin.
        self.store_lost_attempts(lost).await?;
        self.handshake = None;

        tracing::info!(address = %self.address, "connected to a super");
        self.streams.change_view(|view| {
            view.supers.push(self.address.to_owned());
            view.refused = None;
        });
        Ok(())
    }

    /// Stores the attempts from which this validator abstains, because it may have signed them with a lost disk.
    async fn store_lost_attempts(&self, from_welcome: LostAttempts) -> Result<(), StreamError> {
        let known = self.known_lost.as_ref();
        let lost = LostAttempts::after_welcome(known, from_welcome);
        let has_changed = known != Some(&lost);
        if has_changed {
            let store = Arc::clone(self.streams.sync.stores().current());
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

        self.streams.signer.abstain_from(lost);
        Ok(())
    }

    /// Shows the refusal in the validator's status, and returns it as the stream's error.
    fn handle_refusal(&self, rejection: RecordRejection) -> StreamError {
        // The cluster may have been restored from a backup. If so, a new directory shows it.
        if rejection.code == RejectionCode::WrongCluster {
            self.streams.directory_cache.stale().notify_one();
        }

        let error = StreamError::Refused(rejection);
        self.streams.change_view(|view| view.refused = Some(error.to_string()));
        error
    }

    fn handle_leadership(&mut self, is_leader: bool) {
        // A super that lost its leadership may not have committed the evidence, so it gets all of it again.
        self.is_leader = is_leader;
        self.reported_validators.clear();
        if !is_leader {
            self.send_stored_index();
        }

        // The new leader's message can arrive before that of the old one, so a super clears only its own entry.
        self.streams.change_view(|view| {
            if is_leader {
                view.leader = Some(self.key);
                view.leader_address = Some(self.address.to_owned());
            } else if view.leader == Some(self.key) {
                view.leader = None;
            }
        });
    }

    /// Asks the other validators to sign a batch. Sends the super their signatures, or why there are too few.
    fn collect_signatures(&self, batch: u64, attempt: u32) {
        let signer = self.streams.signer.clone();
        let out = self.out.clone();
        self.streams.signer.spawn(async move {
            let result = match signer.gather(batch, attempt).await {
                Ok(seal) => FromValidator::Seal(Box::new(seal)),
                Err(reason) => {
                    FromValidator::Unsealed(UnsealedBatch::new(batch, attempt, reason.to_string(), reason.into_codes()))
                }
            };
            let _gone = out.send(write_validator_message(&result)).await;
        });
    }

    fn store_sealed(&self, batch: Box<Batch>) {
        self.streams.signer.detect_equivocation(&batch);

        // The batch is stored in the background. Batches that arrive meanwhile can then share its transaction.
        let signer = self.streams.signer.clone();
        let sync = self.streams.sync.clone();
        self.streams.signer.spawn(async move {
            let is_stored = signer.store_sealed(*batch).await;
            if !is_stored {
                sync.report_gap();
            }
        });
    }

    /// Only the leader can have a validator removed that signed two roots. It gets the evidence against each one once.
    fn report_equivocations(&mut self) {
        if !self.is_leader {
            return;
        }

        for evidence in self.streams.signer.equivocations() {
            let is_new = self.reported_validators.insert(evidence.validator);
            if is_new {
                self.send(&FromValidator::Evidence(Box::new(evidence)));
            }
        }
    }
}
