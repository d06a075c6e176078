//! The super's side of the validators' streams. The leader sends the oldest unsealed batches, assigns a validator to
//! gather the signatures of each (the collector), and announces sealed batches. See `protocol.md#records`.
//!
//! Batches are replicated, the state of the streams is not. A new leader sends everything again, and validators ignore
//! batches that they have already evaluated. Certificates and evidence from validators are proposed to the group. If a
//! proposal fails, they are lost here: the next collector gathers signatures again, and validators send their evidence
//! to the next leader.

mod disk;
mod first_hellos;
mod lost_history;
mod storage;
mod stream;
mod twins;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::action::ActionKind::{AddValidator, ListValidators, RetryAllBatches};
use api::action::Hint;
use api::directory::same_cluster;
use api::hint;
use api::restore::lost_history_hint;
use kernel::model::policies::Slot;
use kernel::model::records::{Evidence, PolicyReadiness, RenewAttempt, ValidatorConnected};
use kernel::rules::records::attempts::LostAttempts;
use kernel::rules::records::collector::{Attached, CollectorStep, Collectors};
use kernel::{ClusterEvent, Command, Digest, FeatureLevel, NodeId, Rejection};
use parking_lot::Mutex;
use rest::bus::Events;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;
use wire::records::{FromValidator, ToValidator, UnsealedBatch, ValidatorHello};
use wire::rejection::{RecordRejection, RejectionCode};

use crate::bulletins::Bulletins;
use crate::group::Group;
use crate::metrics::SuperMetrics;
use crate::other_cluster::OtherCluster;
use first_hellos::FirstHellos;
use storage::ValidatorStorage;
use stream::{SentState, SharedBatches, ValidatorStream};
use twins::Replacements;

pub(crate) use disk::DiskReport;
pub use storage::SelfChecks;
pub use wire::bulletin::CollectorFailure;

/// Maximum number of messages that wait for one validator. It is enough for all batches in progress, their collector
/// assignments and some seals. A validator that exceeds it is disconnected, and receives everything again when it
/// reconnects.
const OUTBOUND_CAPACITY: usize = 1_024;
/// Within `records.turn_ms`, the leader checks this many times whether a batch needs a new collector.
const CHECKS_PER_TURN: u32 = 8;
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(10);
const MAX_CHECK_INTERVAL: Duration = Duration::from_millis(250);
const TOO_OLD: &str = "its release is too old for this policy: upgrade this validator";

/// The validators' streams to this super. Clones share them.
#[derive(Clone)]
pub struct Hub {
    inner: Arc<Inner>,
}

struct Inner {
    group: Group,
    node: NodeId,
    attached: Mutex<BTreeMap<NodeId, ValidatorStream>>,
    changed: Notify,
    /// Lock this last, after the streams and the state.
    collectors: Mutex<Collectors>,
    /// A batch stays stuck until it is sealed, also if its collectors start again, or another super leads.
    stuck: Mutex<BTreeSet<u64>>,
    /// Why the last collector of each unsealed batch failed.
    unsealed: Mutex<BTreeMap<u64, CollectorFailure>>,
    /// What each validator of the set has reported last. It stays when the stream ends.
    storage: Mutex<BTreeMap<NodeId, ValidatorStorage>>,
    /// When each validator's last message arrived. It stays when the stream ends.
    last_messages: Mutex<BTreeMap<NodeId, Instant>>,
    /// The validators of the set whose last hello was refused, because their release is too old.
    too_old: Mutex<BTreeSet<NodeId>>,
    first_hellos: FirstHellos,
    replacements: Mutex<Replacements>,
    other_cluster: OtherCluster,
    bulletins: Bulletins,
}

/// An accepted stream. Dropping it disconnects the validator from the hub.
pub struct StreamHandle {
    /// Messages to send to the validator.
    pub out: mpsc::Receiver<ToValidator>,
    number: u64,
    node: NodeId,
    hub: Hub,
}

impl Drop for StreamHandle {
    fn drop(&mut self) {
        let mut attached = self.hub.attached();
        if attached.get(&self.node).is_some_and(|stream| stream.number == self.number) {
            attached.remove(&self.node);
        }
        drop(attached);
        self.hub.inner.changed.notify_one();
    }
}

impl Hub {
    /// Creates a hub without streams.
    pub fn new(group: Group, node: NodeId) -> Self {
        let inner = Inner {
            group,
            node,
            attached: Mutex::default(),
            changed: Notify::new(),
            collectors: Mutex::default(),
            stuck: Mutex::default(),
            unsealed: Mutex::default(),
            storage: Mutex::default(),
            last_messages: Mutex::default(),
            too_old: Mutex::default(),
            first_hellos: FirstHellos::default(),
            replacements: Mutex::default(),
            other_cluster: OtherCluster::default(),
            bulletins: Bulletins::new(node),
        };
        Self { inner: Arc::new(inner) }
    }

    /// The validators and followers that this super has refused because they belong to another cluster.
    pub(crate) fn other_cluster(&self) -> &OtherCluster {
        &self.inner.other_cluster
    }

    /// What the supers tell each other. Unless this super leads, it learns there why batches wait.
    pub fn bulletins(&self) -> &Bulletins {
        &self.inner.bulletins
    }

    fn attached(&self) -> parking_lot::MutexGuard<'_, BTreeMap<NodeId, ValidatorStream>> {
        self.inner.attached.lock()
    }

    /// The batches without a quorum after `records.stuck_turns` failed turns of the whole validator set, as the leader
    /// has found them.
    pub fn stuck(&self) -> Vec<u64> {
        self.inner.stuck.lock().iter().copied().collect()
    }

    /// Why batches are not sealed yet, by batch, as the leader has found it.
    pub fn unsealed(&self) -> BTreeMap<u64, CollectorFailure> {
        self.inner.unsealed.lock().clone()
    }

    fn store_collector_failure(&self, collector: NodeId, unsealed: UnsealedBatch) {
        let UnsealedBatch { batch, attempt, reason, codes } = unsealed;
        if let Some(codes) = codes {
            self.inner
                .group
                .read(|state| self.inner.collectors.lock().report_codes(state, collector, batch, attempt, codes));
            self.inner.changed.notify_one();
        }

        let is_open = self.inner.group.read(|state| {
            let open = state.records.batches.get(&batch).filter(|_| state.records.index.pending.contains(&batch));
            open.is_some_and(|batch| batch.attempt == attempt)
        });
        if is_open {
            tracing::debug!(batch, attempt, %collector, reason, "no quorum for a batch");
            let mut all = self.inner.unsealed.lock();
            all.insert(batch, CollectorFailure { collector, reason });
        }
    }

    /// The validators with a stream to this super.
    pub fn streams(&self) -> BTreeSet<NodeId> {
        self.attached().keys().copied().collect()
    }

    /// The validators whose key two machines seem to use.
    pub(crate) fn twins(&self) -> BTreeSet<NodeId> {
        self.inner.replacements.lock().twins(Instant::now())
    }

    /// The validators that this super refuses, because their release is too old.
    pub(crate) fn too_old(&self) -> BTreeSet<NodeId> {
        let set = self.inner.group.read(|state| state.records.validators.keys());
        let mut too_old = self.inner.too_old.lock();
        too_old.retain(|node| set.contains(node));
        too_old.clone()
    }

    /// When the last message arrived from each validator of the set that has sent any to this process.
    pub(crate) fn last_messages(&self, state: &kernel::State) -> Vec<Instant> {
        let mut all = self.inner.last_messages.lock();
        all.retain(|node, _| state.records.validators.get(node).is_some());
        all.values().copied().collect()
    }

    /// The validators whose last message is younger than `age`.
    pub(crate) fn heard_within(&self, age: Duration) -> BTreeSet<NodeId> {
        self.inner.last_messages.lock().iter().filter(|(_, at)| at.elapsed() < age).map(|(node, _)| *node).collect()
    }

    /// Accepts a validator's stream. Returns the welcome message, and the messages that follow it.
    pub async fn attach(
        &self,
        node: NodeId,
        hello: &ValidatorHello,
    ) -> Result<(ToValidator, StreamHandle), RecordRejection> {
        let refused = |code, detail: String| Err(RecordRejection::new(code, detail));
        let group = &self.inner.group;
        if LostAttempts::need_current_state(hello.lost.as_ref()) && group.linearizable().await.is_err() {
            return refused(RejectionCode::NoLeader, "this super cannot confirm the last batch; connect again".into());
        }

        let (cluster, validator) = group.read(|state| {
            let validator = state
                .records
                .validators
                .get(&node)
                .map(|row| (row.has_connected, state.lost_attempts(row, hello.lost.as_ref())));
            (state.group.cluster.clone(), validator)
        });

        if cluster.id.is_empty() {
            return refused(RejectionCode::NoLeader, "this super has not joined a group yet".into());
        }
        if !same_cluster(&hello.cluster, &cluster) {
            return refused(RejectionCode::WrongCluster, self.note_other_incarnation(node, &hello.cluster).await);
        }
        let Some((has_connected, lost)) = validator else {
            self.other_cluster().forget(&node);
            let detail = format!("{node} is not in the set; add it on a super: {}", AddValidator.of([node]));
            return refused(RejectionCode::NotAValidator, detail);
        };

        // It would audit the results of this cluster by its old rules, and dispute them.
        if hello.level < FeatureLevel::OLDEST_LIVE {
            self.inner.too_old.lock().insert(node);
            let detail = "this validator's release is too old for the cluster; replace its program, and start it again";
            return refused(RejectionCode::Refused, detail.into());
        }
        self.inner.too_old.lock().remove(&node);

        if !self.compare_newest_seal(node, hello).await {
            return refused(RejectionCode::NoLeader, "this super cannot confirm the last batch; connect again".into());
        }

        if !has_connected {
            // Write this to the log before the validator signs anything. If the validator later loses its signature
            // table, the cluster knows that it may have signed batches before.
            let result = group.propose(Command::ValidatorConnected(ValidatorConnected { validator: node })).await;
            if !matches!(result, Ok(Ok(_))) {
                return refused(
                    RejectionCode::NoLeader,
                    "the group could not record the validator's first connection; connect again".into(),
                );
            }
        }

        let (out, receiver) = mpsc::channel(OUTBOUND_CAPACITY);
        static NUMBERS: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(1);
        let number = NUMBERS.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let stream = ValidatorStream {
            number,
            out,
            stored_to: hello.stored_up_to,
            level: hello.level,
            lost: lost.clone(),
            sent: SentState::default(),
        };

        self.inner.last_messages.lock().insert(node, Instant::now());
        self.inner.first_hellos.add(node);
        self.begin_reports(node, hello);
        let replaced = self.attached().insert(node, stream);
        if replaced.is_some() && self.inner.replacements.lock().note(node, Instant::now()) {
            tracing::warn!(validator = %node, "two machines seem to connect with the same key; stop one of them");
        }
        self.inner.changed.notify_one();

        let welcome = ToValidator::Welcome { cluster: cluster.to_string(), lost };
        Ok((welcome, StreamHandle { out: receiver, number, node, hub: self.clone() }))
    }

    /// Handles a message from a validator.
    pub async fn handle_message(&self, node: NodeId, message: FromValidator) {
        self.inner.last_messages.lock().insert(node, Instant::now());

        let group = &self.inner.group;
        match message {
            FromValidator::Hello(_) => {}
            FromValidator::StoredUpTo(at) => {
                if let Some(stream) = self.attached().get_mut(&node) {
                    stream.stored_to = stream.stored_to.max(at);
                }
            }
            FromValidator::Holdings(holdings) => self.update_report(node, |report| report.holdings = holdings),
            FromValidator::EarlierDirectory(envelope) => self.receive_directory(node, &envelope),
            FromValidator::DiskLow(is_low) => self.set_disk_low(node, is_low),
            FromValidator::FileGone(is_gone) => self.update_self_checks(node, |it| it.is_file_gone = Some(is_gone)),
            FromValidator::CannotWrite(cannot) => self.update_self_checks(node, |it| it.cannot_write = cannot),
            FromValidator::Unreachable(peers) => self.update_self_checks(node, |it| it.unreachable = Some(peers)),
            FromValidator::Clock(clock_ms) => self.compare_clock(node, clock_ms),
            FromValidator::Alive => {
                let out = self.attached().get(&node).map(|stream| stream.out.clone());
                if let Some(out) = out {
                    // If the queue is full, other messages show that this super is alive.
                    let _sent = out.try_send(ToValidator::Alive);
                }
            }
            FromValidator::Unsealed(unsealed) => self.store_collector_failure(node, unsealed),
            FromValidator::PolicyReadiness { policy, error } => self.propose_readiness(node, policy, error).await,
            FromValidator::Evidence(evidence) => self.report_equivocation(node, *evidence).await,
            FromValidator::Seal(seal) => {
                let batch = seal.batch;
                let is_sealed =
                    group.read(|state| state.records.batches.get(&batch).is_none_or(|batch| batch.sealed.is_some()));
                if is_sealed {
                    return;
                }

                match group.propose(Command::Seal(seal)).await {
                    Ok(Ok(_)) => {}
                    // Meanwhile the validator set or the attempt has changed, or the batch is gone. The next collector
                    // gathers signatures again if the batch is still unsealed.
                    Ok(Err(Rejection::StaleSet { .. } | Rejection::StaleAttempt { .. } | Rejection::UnknownBatch)) => {}
                    // An alert reports this.
                    Ok(Err(Rejection::LostHistory)) => tracing::debug!(batch, "not sealing; history is lost"),
                    Ok(Err(reject)) => tracing::warn!(%node, batch, ?reject, "certificate rejected"),
                    Err(error) => tracing::debug!(%node, batch, %error, "cannot write a certificate to the log"),
                }
            }
        }
    }

    /// Writes to the log whether the validator `node` can run a policy.
    async fn propose_readiness(&self, node: NodeId, policy: Digest, error: Option<String>) {
        let group = &self.inner.group;

        // An older release does not know the policy's interface, and blames the component.
        let needed = group.read(|state| state.policies.get(&policy).map(|row| row.description.feature()));
        let is_too_old =
            self.attached().get(&node).is_some_and(|stream| needed.is_some_and(|feature| !stream.level.has(feature)));
        let error = if is_too_old { Some(TOO_OLD.into()) } else { error };

        let readiness = PolicyReadiness { validator: node, policy, error };
        match group.propose(Command::PolicyReadiness(readiness)).await {
            Ok(Ok(_)) => {}
            Ok(Err(reject)) => tracing::debug!(%node, ?reject, "policy readiness of a validator rejected"),
            Err(error) => {
                tracing::debug!(%node, %error, "cannot write a validator's policy readiness to the log");
                if let Some(stream) = self.attached().get_mut(&node) {
                    stream.repeat_policy(&policy);
                }
            }
        }
    }

    /// Handles evidence of equivocation: removes a validator that signed two roots for one batch.
    async fn report_equivocation(&self, by: NodeId, evidence: Evidence) {
        let group = &self.inner.group;
        if let Err(why) = evidence.check() {
            tracing::warn!(%by, why = why.to_string(), "ignoring invalid evidence");
            return;
        }

        let validator = evidence.validator;
        if group.read(|state| state.records.validators.get(&validator).is_none()) {
            return;
        }

        if let Err(error) = self.wait_for_first_hellos().await {
            return tracing::debug!(%validator, %by, %error, "cannot write evidence to the log");
        }

        let evidence = Evidence { now_ms: group.now_ms(), ..evidence };
        match group.propose(Command::Evidence(Box::new(evidence))).await {
            Ok(Ok(_)) => tracing::warn!(%validator, %by, "removed a validator for signing conflicting roots"),
            Ok(Err(reject)) => tracing::debug!(%validator, %by, ?reject, "evidence rejected"),
            // The node `by` sends its evidence again to the next leader.
            Err(error) => tracing::debug!(%validator, %by, %error, "cannot write evidence to the log"),
        }
    }

    /// Runs until `stop`.
    pub async fn run(self, events: Events, metrics: Arc<SuperMetrics>, stop: CancellationToken) -> anyhow::Result<()> {
        tokio::select! {
            result = self.send_batches(events, metrics, stop) => result,
            never = self.log_record_facts() => match never {},
        }
    }

    /// Sends batches and assigns collectors until `stop`.
    async fn send_batches(
        &self,
        events: Events,
        metrics: Arc<SuperMetrics>,
        stop: CancellationToken,
    ) -> anyhow::Result<()> {
        let group = self.inner.group.clone();
        let node = self.inner.node;
        let mut cluster_events = group.events();
        let mut leadership = group.leadership();
        let started = Instant::now();

        loop {
            let leads = {
                let leadership = leadership.borrow_and_update();
                leadership.leader == Some(node) && leadership.ready
            };
            if !leads {
                *self.inner.collectors.lock() = Collectors::default();
                if let Some(leader) = self.bulletins().of_other_leader() {
                    *self.inner.stuck.lock() = leader.stuck.iter().copied().collect();
                    self.inner.unsealed.lock().clone_from(&leader.unsealed);
                }
            }

            let delay = self.update_streams(leads, started, &events, &metrics);
            self.deliver_earlier_seals();
            tokio::select! {
                () = stop.cancelled() => return Ok(()),
                changed = leadership.changed() => changed?,
                () = self.inner.changed.notified() => {}
                result = wait_for_change(&mut cluster_events) => result?,
                () = tokio::time::sleep(delay) => {}
            }
        }
    }

    /// Sends all pending updates, and returns the time until the next check.
    fn update_streams(&self, leads: bool, started: Instant, events: &Events, metrics: &SuperMetrics) -> Duration {
        let now_us = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
        let mut attached = self.attached();
        let (steps, turn_ms) = self.inner.group.read(|state| {
            let mut batches = SharedBatches::new();
            let mut dropped = Vec::new();
            for (node, stream) in attached.iter_mut() {
                if state.records.validators.get(node).is_none() || !stream.send_updates(state, leads, &mut batches) {
                    dropped.push(*node);
                }
            }
            for node in dropped {
                attached.remove(&node);
            }

            let validators: Attached<'_> = attached.iter().map(|(node, stream)| (*node, &stream.lost)).collect();
            let steps = if leads { self.inner.collectors.lock().tick(now_us, state, &validators) } else { Vec::new() };
            let newly_stuck: Vec<u64> = self.inner.collectors.lock().stuck().collect();
            let mut stuck = self.inner.stuck.lock();
            stuck.extend(newly_stuck);
            stuck.retain(|batch| state.records.index.pending.contains(batch));
            self.inner.unsealed.lock().retain(|batch, _| state.records.index.pending.contains(batch));

            metrics.records_pending.set(i64::try_from(state.records.index.pending.len()).unwrap_or(i64::MAX));
            (steps, state.settings.active.turn_ms)
        });

        for step in steps {
            match step {
                CollectorStep::Assign { batch, validator } => {
                    let attempt =
                        self.inner.group.read(|state| state.records.batches.get(&batch).map_or(0, |b| b.attempt));
                    if let Some(stream) = attached.get(&validator) {
                        // If the queue is full, the collector does not answer in time, and another one is assigned.
                        let _sent = stream.out.try_send(ToValidator::BecomeCollector { batch, attempt });
                    }
                }
                CollectorStep::Renew(renewal) => {
                    tokio::spawn(renew_attempt(self.inner.group.clone(), renewal));
                }
                CollectorStep::Stuck { batch, turns } => {
                    let reason = self.unsealed().remove(&batch).map(|failure| format!(" ({})", failure.reason));
                    let reason = reason.unwrap_or_default();
                    let hint = stuck_hint(self.inner.group.read(kernel::State::has_lost_history));
                    let detail = format!(
                        "batch {batch} does not get enough signatures{reason}; gathering them has failed {turns} \
                         times per validator. {hint}"
                    );
                    tracing::error!(batch, turns, "{detail}");
                    events.publish_stuck_batch(self.inner.group.now_ms(), batch, &detail);
                }
            }
        }

        (Duration::from_millis(turn_ms) / CHECKS_PER_TURN).clamp(MIN_CHECK_INTERVAL, MAX_CHECK_INTERVAL)
    }
}

/// If the proposal fails, [`Collectors`] asks for it again.
async fn renew_attempt(group: Group, renewal: RenewAttempt) {
    let batch = renewal.batch;
    let is_disputed = renewal.disputed.is_some();
    match group.propose(Command::RenewAttempt(renewal)).await {
        Ok(Ok(_)) if is_disputed => {
            tracing::warn!(batch, "started a new attempt, which refuses the records on which validators disagree");
        }
        Ok(Ok(_)) => tracing::info!(batch, "started a new attempt, because a validator has lost its data"),
        Ok(Err(reject)) => tracing::debug!(batch, ?reject, "new attempt rejected"),
        Err(error) => tracing::debug!(batch, %error, "cannot write a new attempt to the log"),
    }
}

/// The advice for an operator whose cluster has a stuck batch.
pub(crate) fn stuck_hint(has_lost_history: bool) -> Hint {
    if has_lost_history {
        return hint!["The cluster has lost history: ", lost_history_hint()];
    }
    hint![ListValidators, " shows why. Correct it, then run ", RetryAllBatches]
}

/// Waits for an event about records, validators or signing policies.
async fn wait_for_change(
    cluster_events: &mut tokio::sync::broadcast::Receiver<Arc<ClusterEvent>>,
) -> anyhow::Result<()> {
    loop {
        match cluster_events.recv().await {
            Ok(event) => match *event {
                ClusterEvent::Ordered(_) | ClusterEvent::Sealed(_) | ClusterEvent::Validators { .. } => return Ok(()),
                ClusterEvent::Policy { slot: Slot::Signing, .. } => return Ok(()),
                ClusterEvent::Policy { .. }
                | ClusterEvent::Round(_)
                | ClusterEvent::Moved(_)
                | ClusterEvent::Claimed { .. }
                | ClusterEvent::Payout(_)
                | ClusterEvent::AskOperator { .. }
                | ClusterEvent::Owner { .. }
                | ClusterEvent::Leader { .. }
                | ClusterEvent::Disconnect(_)
                | ClusterEvent::Checked(_)
                | ClusterEvent::Changed(_) => {}
            },
            Err(RecvError::Lagged(_)) => return Ok(()),
            Err(RecvError::Closed) => anyhow::bail!("the group has ended"),
        }
    }
}
