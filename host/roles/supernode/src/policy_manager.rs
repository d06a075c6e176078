//! Replaces a policy in a running cluster. See `protocol.md#policy-changes`.
//!
//! A *policy* is a WebAssembly component with a config; it decides, for example, who is paid. Any super can become the
//! leader and must then run the policy, but compiling can take minutes. So a change has several steps, and the old
//! policy keeps deciding until the last one takes effect:
//!
//! ```text
//! step       where             what happens
//! admit      this super        checks, compiles and tests the component
//! upload     through the log   every super receives the bytes, in pieces
//! stage      through the log   component and config become a candidate, which decides nothing yet
//! ready      through the log   each super reports that it has compiled the candidate
//! activate   through the log   the candidate gets its first round; a majority must be ready
//! ```
//!
//! A signing policy runs on the validators, so a quorum of them must be ready too. If the cluster has *approvers*,
//! enough of those keys must sign the digest of the candidate before the activation.
//!
//! This module does the I/O, and [`kernel::rules::policies`] accepts or rejects the commands. Start reading at `staging`,
//! which drives a change. `compiling` runs on every super, and keeps the policies of the state compiled.
//!
//! These steps are the same for all sources: the API, the config file at a start or SIGHUP, and the demo's `swap`. If a
//! policy fails admission, the active policy stays and the caller gets the findings. Before an activation, `verdict` says
//! what speaks against the policy.

mod compiling;
mod config_file;
mod credentials;
pub(crate) mod file_alerts;
mod pending;
mod staging;
mod upload;
mod verdict;
mod waiting;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use api::problem::{Code, Problem};
use kernel::model::policies::{LimitSettings, Slot};
use kernel::rules::policies::upload::is_large;
use kernel::{AuthMethod, Command, Digest, NodeId, Operate, Operation, Ready, Rejection, Reply, Seat, State};
use parking_lot::Mutex;
use policy::{Engine, Environment, Findings, Loader, PreparedPolicy, Purpose};
use store::{Store, StoreError};
use tokio::task::JoinError;

use crate::group::{Group, GroupError};

pub use config_file::ReloadResult;
pub use credentials::CREDENTIAL_CHECK;
pub use file_alerts::FileAlerts;
pub(crate) use staging::sample_request;
pub use staging::{ProposalResult, Scheduled, Staged};
pub(crate) use verdict::CheckTrial;
pub use verdict::{Assessment, Candidate};
pub use waiting::{Obstacle, Waiting};

/// Stack size of the thread that runs policies: the guest's stack, the engine's frames, and a reserve.
pub(crate) const STACK_BYTES: usize = 8 << 20;

/// Compiles the cluster's policies on one super, and proposes new policies to the group. Clones share the compiled
/// policies.
#[derive(Clone)]
pub struct PolicyManager {
    inner: Arc<Inner>,
}

struct Inner {
    group: Group,
    /// The history on which candidates are rehearsed.
    store: Arc<Store>,
    /// Limits the verdicts that are computed at a time, because readers can ask for them.
    assessing: tokio::sync::Semaphore,
    checker: Mutex<Option<Arc<dyn CheckTrial>>>,
    node: NodeId,
    loader: Loader,
    /// The policies whose compilation has failed. An entry has no effect once `loader` has the policy.
    failures: Mutex<BTreeMap<Digest, compiling::Retry>>,
    /// Keeps two reloads from mixing their activations. Requests do not take it, and no large component is compiled under it.
    change_lock: tokio::sync::Mutex<()>,
    /// One upload at a time for small components, and one for large ones, which must not delay an urgent correction.
    small_upload_lock: tokio::sync::Mutex<()>,
    large_upload_lock: tokio::sync::Mutex<()>,
    /// Whether something compiles the policies that are missing, as it does from a super's start on.
    compiles_missing: AtomicBool,
    /// Makes [`PolicyManager::run`] try failed compilations again.
    retry: tokio::sync::watch::Sender<()>,
    /// `None` until the start has loaded the config. Code that also reads the state takes this lock first.
    file: Mutex<Option<config_file::LoadedFile>>,
    /// The time limit of policies that a test has set.
    #[cfg(any(test, feature = "testing"))]
    deadline_ms: Mutex<Option<u64>>,
}

/// Why a policy or a setting could not be changed, apart from mistakes in the policy itself.
#[derive(Debug, thiserror::Error)]
pub enum PolicyError {
    /// The group has no leader or is stopping, for example.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// The cluster rejected a step.
    #[error("{step} was rejected: {}", describe_rejection(.reject))]
    Rejected {
        /// The step that was rejected.
        step: &'static str,
        /// The reason.
        reject: Rejection,
    },
    /// The thread that read, checked or compiled a component panicked.
    #[error("compiling ended without a result")]
    Compiler,
    /// The history for a rehearsal cannot be read.
    #[error(transparent)]
    History(#[from] StoreError),
}

impl From<PolicyError> for Problem {
    fn from(error: PolicyError) -> Self {
        match error {
            PolicyError::Group(error) => error.into(),
            PolicyError::Rejected { reject, .. } => reject.into(),
            PolicyError::History(error) => rest::store_failed(error),
            PolicyError::Compiler => {
                tracing::error!("the thread that checks a policy panicked");
                Self::of(Code::Internal)
            }
        }
    }
}

impl PolicyManager {
    /// Starts without compiled policies.
    pub fn new(group: Group, store: Arc<Store>, node: NodeId, engine: Engine) -> Self {
        let inner = Inner {
            group,
            store,
            assessing: tokio::sync::Semaphore::new(2),
            checker: Mutex::default(),
            node,
            loader: Loader::new(engine),
            failures: Mutex::default(),
            change_lock: tokio::sync::Mutex::new(()),
            small_upload_lock: tokio::sync::Mutex::new(()),
            large_upload_lock: tokio::sync::Mutex::new(()),
            compiles_missing: AtomicBool::new(false),
            retry: tokio::sync::watch::Sender::new(()),
            file: Mutex::default(),
            #[cfg(any(test, feature = "testing"))]
            deadline_ms: Mutex::new(None),
        };
        Self { inner: Arc::new(inner) }
    }

    /// The limits with which policies run on this super: those of the cluster, unless a test sets the time limit.
    pub fn limits(&self, cluster: LimitSettings) -> LimitSettings {
        #[cfg(any(test, feature = "testing"))]
        if let Some(deadline_ms) = *self.inner.deadline_ms.lock() {
            return LimitSettings { deadline_ms, ..cluster };
        }
        cluster
    }

    /// Simulates a slow or a fast machine: each policy gets this much wall-clock time.
    #[cfg(any(test, feature = "testing"))]
    pub fn set_deadline_ms(&self, deadline_ms: u64) {
        *self.inner.deadline_ms.lock() = Some(deadline_ms);
    }

    /// A policy of `state`, if it can run on this super now.
    pub fn prepared(&self, state: &State, policy: &Digest, purpose: Purpose) -> Option<PreparedPolicy> {
        self.prepared_in(Environment::of(state, policy), policy, purpose)
    }

    /// Like [`Self::prepared`], with the limits that will apply when a candidate decides its first round.
    pub fn prepared_for_trial(&self, state: &State, policy: &Digest) -> Option<PreparedPolicy> {
        self.prepared_in(Environment::of_candidate(state, policy), policy, Purpose::Live)
    }

    fn prepared_in(&self, environment: Environment, policy: &Digest, purpose: Purpose) -> Option<PreparedPolicy> {
        self.inner.loader.get(policy, purpose, Environment { limits: self.limits(environment.limits), ..environment })
    }

    /// Whether a policy can run on this super now.
    pub fn is_prepared(&self, policy: &Digest) -> bool {
        self.inner.loader.is_ready(policy)
    }

    /// Whether a policy of the state still waits for its first compilation since this super has started.
    pub fn is_compiling(&self, policy: &Digest) -> bool {
        let has_failed = self.inner.failures.lock().contains_key(policy);
        self.inner.compiles_missing.load(Ordering::Relaxed) && !has_failed && !self.is_prepared(policy)
    }

    /// Whether this super cannot settle a round yet, because it is compiling an active policy.
    pub fn is_compiling_active(&self, state: &State) -> bool {
        Slot::ALL.into_iter().filter_map(|slot| state.slot(slot).row.active).any(|policy| self.is_compiling(&policy))
    }

    /// The components whose cached code must outlast any number of candidates.
    fn essential_components(&self) -> Vec<Digest> {
        self.inner.group.read(|state| {
            let policies = Slot::ALL.into_iter().flat_map(|slot| compiling::essential_policies(&state.slot(slot).row));
            policies.filter_map(|policy| state.policies.get(&policy)).map(|row| row.component).collect()
        })
    }

    /// Runs work that may compile a component of this size, on a thread that may block.
    async fn with_loader<T: Send + 'static>(
        &self,
        size: usize,
        work: impl FnOnce(&Loader) -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        if is_large(size) {
            tracing::info!(
                bytes = size,
                "loading a large component; unless it is compiled already, this can take minutes"
            );
        }

        let loader = self.inner.loader.clone();
        let essential = self.essential_components();
        let run = move || {
            loader.engine().keep_cached(&essential);
            work(&loader)
        };
        tokio::task::spawn_blocking(run).await
    }

    /// Reports to the group that a policy can run on this super, unless the state already contains this
    /// acknowledgement.
    async fn acknowledge(&self, policy: Digest) -> Result<(), PolicyError> {
        let seat = self.seat();
        let is_missing = self.inner.group.read(|state| {
            state.policies.get(&policy).is_some_and(|row| seat.is_some_and(|seat| !row.ready_seats.contains(&seat)))
        });
        if let Some(seat) = seat.filter(|_| is_missing) {
            self.propose("acknowledging", Command::Ready(Ready { seat, policy })).await?;
        }
        Ok(())
    }

    /// This super's seat in its group; `None` if it has none.
    pub fn seat(&self) -> Option<Seat> {
        let node = self.inner.node;
        self.inner.group.read(|state| state.group.seats.iter().find(|row| row.holder.node == node).map(|row| row.seat))
    }

    async fn operate(&self, by: AuthMethod, reason: &str, operation: Operation) -> Result<Reply, PolicyError> {
        // If the reason is too long, keep its end, because a file's path ends with its name.
        let reason: String = reason.chars().rev().take(100).collect::<Vec<_>>().into_iter().rev().collect();
        let operate = Operate { by, reason, now_ms: self.inner.group.now_ms(), operation, author: None };
        self.propose("the operation", Command::Operate(operate)).await
    }

    async fn propose(&self, step: &'static str, command: Command) -> Result<Reply, PolicyError> {
        self.inner.group.propose(command).await?.map_err(|reject| PolicyError::Rejected { step, reject })
    }
}

/// Ignores errors after which the caller retries, for example because the group has no leader. Only the end of the
/// group is returned as an error.
fn ignore_retryable(result: Result<(), PolicyError>) -> Result<(), PolicyError> {
    match result {
        Err(error @ PolicyError::Group(GroupError::Stopped)) => Err(error),
        Err(error) => {
            tracing::debug!(%error, "the group has not accepted a step; retrying");
            Ok(())
        }
        Ok(()) => Ok(()),
    }
}

fn lines(findings: &Findings) -> Vec<String> {
    findings.0.iter().map(ToString::to_string).collect()
}

/// The reason and the remedy of a rejection, with the same text as in the API.
pub(crate) fn describe_rejection(reject: &Rejection) -> String {
    Problem::from(reject.clone()).summary()
}
