//! How a validator signs a batch: it checks the records' signatures, runs the signing policy, persists the records with
//! the resulting root, and then signs. As the collector it gathers the other signatures. See `protocol.md#records`.
//!
//! The *root* is one hash over the batch's records and the policy's verdicts. Each validator computes it independently,
//! and signs only its own result. The *collector* is the validator that the leader has chosen for this batch.
//!
//! ```text
//! evaluate  every validator   checks the records, runs the policy, computes the root
//! persist   every validator   writes records and root to the disk
//! gather    the collector     asks the others to sign, and sends a quorum's signatures to the leader
//! ```
//!
//! Writing comes first for two reasons. A signature promises that a copy of the records exists. And a validator that
//! forgot its root in a crash might sign another one. That is *equivocation*, for which the cluster removes it.
//!
//! Invariant: the validator persists the records and the root in its signature table before it signs. It never signs
//! another root for the same batch and attempt.

mod error;
mod evaluate;
mod gather;
mod persist;
mod policy_log;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::status::SigningPolicyView;
use futures_util::future::BoxFuture;
use kernel::model::policies::{LimitSettings, Policy as _, Slot, WasiAnswers};
use kernel::model::records::{Batch, BatchContents, Evidence, Validator, Validators, Witness};
use kernel::rules::records::attempts::LostAttempts;
use kernel::{ClusterId, Digest, LogIndex, NodeId};
use net::keys::NodeKey;
use parking_lot::{Mutex, MutexGuard};
use policy::{Engine, Environment, LoadError, Loader, PreparedPolicy, Purpose};
use records::feed::SealedFeed;
use store::Records;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;
use wire::records::{AttestRequest, Attested, SigningSetup};

use crate::metrics::{SignerFigures, SignerMetrics};
use persist::{PendingWrite, write_all};
use policy_log::LogLimiter;

pub use error::{Abstention, AttestError, GatherError, PendingReason, SignatureError};

/// Maximum number of batches that wait to be written.
const WRITE_QUEUE_CAPACITY: usize = 64;
/// Maximum number of batches in progress. A leader sends fewer at a time.
const MAX_EVALUATIONS: usize = 256;

/// Requests signatures from other validators.
pub trait SignatureClient: Send + Sync + 'static {
    /// Asks another validator to sign the attestation in the request. Returns its signature, or why it did not sign.
    fn request_signature(
        &self,
        node: NodeId,
        address: String,
        request: AttestRequest,
    ) -> BoxFuture<'static, Result<Attested, SignatureError>>;
}

/// Deliberate faults of a validator. All are off by default, and only builds for tests have them.
#[derive(Debug, Default)]
pub struct ValidatorFaults {
    /// Gathers signatures but does not send the certificate.
    #[cfg(feature = "testing")]
    pub withholds_certificate: std::sync::atomic::AtomicBool,
    /// Does not answer other validators.
    #[cfg(feature = "testing")]
    pub mute: std::sync::atomic::AtomicBool,
    /// As the collector, sends a wrong root to the others.
    #[cfg(feature = "testing")]
    pub sends_wrong_root: std::sync::atomic::AtomicBool,
    /// Refuses the bodies that begin with `deep`, as if its policy had less stack.
    #[cfg(feature = "testing")]
    pub has_small_stack: std::sync::atomic::AtomicBool,
}

/// Evaluates and signs batches. Clones share their state.
#[derive(Clone)]
pub struct Signer {
    inner: Arc<Inner>,
}

struct Inner {
    key: NodeKey,
    cluster: ClusterId,
    store: Arc<Records>,
    loader: Loader,
    peers: Box<dyn SignatureClient>,
    #[cfg_attr(not(feature = "testing"), expect(dead_code, reason = "it is empty outside of tests"))]
    faults: Arc<ValidatorFaults>,
    state: Mutex<SignerState>,
    /// Changes whenever a batch is added or removed, and when a new signing setup arrives.
    changed: watch::Sender<u64>,
    /// What the leader sent with each policy that `loader` has compiled.
    policies: watch::Sender<BTreeMap<Digest, SigningPolicy>>,
    feed: SealedFeed,
    evaluation_permits: Semaphore,
    writes: mpsc::Sender<PendingWrite>,
    metrics: SignerMetrics,
    log_limiter: Mutex<LogLimiter>,
    /// Cancelled when the future that writes the batches is dropped.
    stop: CancellationToken,
}

#[derive(Clone)]
struct SigningPolicy {
    /// The canonical config.
    config: Arc<str>,
    wasi_answers: WasiAnswers,
}

#[derive(Default)]
struct SignerState {
    validators: Validators,
    quorum: usize,
    collector_timeout: Duration,
    limits: LimitSettings,
    active_policy: Option<Digest>,
    evaluations: BTreeMap<u64, BatchEvaluation>,
    /// Set at each welcome, before that super sends a batch.
    lost: LostAttempts,
    /// Log index of the newest seal that a leader has sent.
    newest_seal: Option<LogIndex>,
    /// The attestations whose signatures this validator has made or verified, to detect equivocation.
    witness: Witness,
    /// Evidence of equivocation against members of the set, until they are removed.
    equivocations: BTreeMap<NodeId, Evidence>,
}

impl SignerState {
    /// The evaluation of this or a later attempt. A collector's request can arrive before the leader's new attempt.
    fn evaluation(&self, batch: u64, attempt: u32) -> Option<&BatchEvaluation> {
        self.evaluations.get(&batch).filter(|evaluation| evaluation.batch.attempt >= attempt)
    }
}

/// A batch that was received, with its evaluation.
struct BatchEvaluation {
    batch: Arc<Batch>,
    contents: Arc<BatchContents>,
    result: watch::Receiver<EvaluationResult>,
    task: AbortHandle,
}

impl Drop for BatchEvaluation {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The result of evaluating a batch.
#[derive(Clone, Debug)]
enum EvaluationResult {
    Pending,
    /// The batch is persisted and may be signed.
    Persisted {
        codes: Arc<Vec<u16>>,
        root: Digest,
    },
    /// The validator does not sign the batch, with the reason.
    Abstains(Abstention),
}

impl Signer {
    /// Creates a signer, and a future that writes its batches. The caller must spawn the future.
    pub fn new(
        key: NodeKey,
        cluster: ClusterId,
        store: Arc<Records>,
        engine: Engine,
        peers: impl SignatureClient,
        faults: Arc<ValidatorFaults>,
        feed: SealedFeed,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (writes, pending_writes) = mpsc::channel(WRITE_QUEUE_CAPACITY);
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let inner = Inner {
            key,
            cluster,
            store: Arc::clone(&store),
            loader: Loader::new(engine),
            peers: Box::new(peers),
            faults,
            state: Mutex::default(),
            changed: watch::Sender::new(0),
            policies: watch::Sender::default(),
            feed: feed.clone(),
            evaluation_permits: Semaphore::new(cores),
            writes,
            metrics: SignerMetrics::default(),
            log_limiter: Mutex::default(),
            stop: CancellationToken::new(),
        };

        let stop = inner.stop.clone().drop_guard();
        let writing = async move {
            let _stop = stop;
            write_all(store, feed, pending_writes).await;
        };
        (Self { inner: Arc::new(inner) }, writing)
    }

    /// Runs work that holds this signer. It ends with the node, because a node that restarts in place must be able to
    /// open the file of records again.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        tokio::spawn(self.inner.stop.clone().run_until_cancelled_owned(work)).abort_handle()
    }

    fn lock(&self) -> MutexGuard<'_, SignerState> {
        self.inner.state.lock()
    }

    fn notify_changed(&self) {
        self.inner.changed.send_modify(|number| *number += 1);
    }

    /// Announces the sealed batches when they are stored.
    pub fn feed(&self) -> &SealedFeed {
        &self.inner.feed
    }

    /// The validator set that a leader sent last.
    pub fn validators(&self) -> Validators {
        self.lock().validators.clone()
    }

    /// Evidence that members of the set signed two roots for one batch.
    pub fn equivocations(&self) -> Vec<Evidence> {
        self.lock().equivocations.values().cloned().collect()
    }

    /// The signatures that this validator has counted.
    pub fn metrics(&self) -> &SignerMetrics {
        &self.inner.metrics
    }

    /// Figures about the work of this validator, for its metrics.
    pub fn figures(&self) -> SignerFigures {
        let failed_policies = self.inner.loader.failed_count();
        let stored_to = *self.feed().complete_to().borrow();

        let state = self.lock();
        SignerFigures {
            is_in_set: (state.validators.version > 0).then(|| state.validators.get(&self.inner.key.id()).is_some()),
            pending_batches: state.evaluations.len(),
            failed_policies,
            missing_entries: state.newest_seal.map(|newest| newest.0.saturating_sub(stored_to.0)),
        }
    }

    /// Sets the attempts that the validator must not sign.
    pub fn abstain_from(&self, lost: LostAttempts) {
        self.lock().lost = lost;
    }

    /// Applies the signing setup that a leader sent. Drops the compiled policies that are not part of it.
    pub fn apply_setup(&self, setup: SigningSetup) {
        let mut state = self.lock();
        // A deposed leader may still send its set, and the new leader sends the current one only once.
        if setup.validators.version < state.validators.version {
            return;
        }

        state.quorum = setup.quorum as usize;
        state.collector_timeout = Duration::from_millis(setup.collect_timeout_ms);
        state.limits = setup.limits;
        state.active_policy = setup.active_policy;
        state.validators = setup.validators;
        let SignerState { equivocations, validators, .. } = &mut *state;
        equivocations.retain(|node, _| validators.get(node).is_some());
        drop(state);

        self.inner.loader.retain(|digest| setup.policies.contains(digest));
        self.inner.policies.send_if_modified(|all| {
            let before = all.len();
            all.retain(|digest, _| setup.policies.contains(digest));
            all.len() < before
        });
        self.notify_changed();
    }

    /// The other validators of the set, and the quorum; `None` until a leader has sent a set with this validator.
    pub(crate) fn peers(&self) -> Option<(Vec<Validator>, usize)> {
        let node = self.inner.key.id();
        let state = self.lock();
        let others = state.validators.set.iter().filter(|row| row.node != node);
        state.validators.get(&node).map(|_| (others.cloned().collect(), state.quorum))
    }

    /// The policy of new batches; `None` until a leader has named one.
    pub fn active_policy(&self) -> Option<SigningPolicyView> {
        let digest = self.lock().active_policy?;
        let name = self.prepared(&digest).map(|(policy, _)| {
            let description = policy.description();
            format!("{} {}", description.name, description.version)
        });
        Some(SigningPolicyView { digest: digest.into(), name })
    }

    /// A compiled policy and its config; `None` if it cannot run on this validator now.
    fn prepared(&self, digest: &Digest) -> Option<(PreparedPolicy, Arc<str>)> {
        let SigningPolicy { config, wasi_answers } = self.inner.policies.borrow().get(digest)?.clone();
        let environment = Environment { wasi_answers, limits: self.lock().limits };
        Some((self.inner.loader.get(digest, Purpose::Signing, environment)?, config))
    }

    /// Whether a signing policy can run on this validator.
    pub fn is_prepared(&self, digest: &Digest, wasi_answers: WasiAnswers) -> bool {
        let known_answers = self.inner.policies.borrow().get(digest).map(|policy| policy.wasi_answers);
        known_answers == Some(wasi_answers) && self.inner.loader.is_ready(digest)
    }

    pub(crate) fn engine(&self) -> Engine {
        self.inner.loader.engine().clone()
    }

    pub(crate) fn prepared_components(&self) -> Vec<Digest> {
        self.inner.loader.components()
    }

    /// Compiles a signing policy.
    pub async fn prepare(
        &self,
        digest: Digest,
        component: Vec<u8>,
        config: String,
        wasi_answers: WasiAnswers,
    ) -> Result<(), LoadError> {
        if self.is_prepared(&digest, wasi_answers) {
            return Ok(());
        }

        // The policy may have been staged again with other answers of WASI. No batch may get the earlier ones.
        self.inner.policies.send_modify(|all| _ = all.remove(&digest));

        let policy = SigningPolicy { config: config.as_str().into(), wasi_answers };
        let loader = self.inner.loader.clone();
        let loaded = tokio::task::spawn_blocking(move || {
            loader.engine().keep_cached(&loader.components());
            loader.load(digest, Slot::Signing, &component, &config)
        });
        loaded.await.map_err(|_| LoadError::Panicked)??;

        self.inner.policies.send_modify(|all| _ = all.insert(digest, policy));
        Ok(())
    }
}
