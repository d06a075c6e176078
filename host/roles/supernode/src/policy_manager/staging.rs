//! Brings a new policy into the cluster: reads it, admits it, uploads it, stages it and schedules it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use config::{Component, PolicySource, builtin};
use kernel::base::limits::COMPONENT_BYTES;
use kernel::model::checks::{Request, Seed, exchange};
use kernel::model::policies::{LimitSettings, MemorySchema, Slot};
use kernel::rules::policies::memory::handover::Handover;
use kernel::rules::policies::upload::is_large;
use kernel::{AuthMethod, Author, Command, Digest, Feature, Rejection, Removed, Reply, RoundId, Stage};
use net::cluster_time::system_time_ms;
use policy::{Admitted, Findings, PreparedPolicy, admit_for_cluster};

use super::pending::{PendingChange, RETRY_INTERVAL};
use super::{Obstacle, PolicyError, PolicyManager, Waiting, ignore_retryable};

/// How long a swap waits until enough supers and validators have compiled its policy.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// The result of proposing a policy for a slot.
#[derive(Clone, Debug)]
pub enum ProposalResult {
    /// The policy is already active or scheduled.
    Unchanged { policy: Digest },
    /// The config file names another policy than the cluster, and the cluster's policy applies. See
    /// `protocol.md#the-config-file`.
    OverriddenByCluster {
        /// The policy in the file.
        file: Digest,
        /// The active policy; `None` = the slot is neutral.
        active: Option<Digest>,
    },
    /// The policy will be active from a later round on.
    Scheduled(Scheduled),
    /// The policy is not accepted by the cluster yet; the active policy stays meanwhile.
    Waiting(Waiting),
    /// The policy cannot be read or failed admission; the active policy stays.
    Refused {
        /// The file or the builtin that contains the policy.
        component: String,
        /// The reasons and their remedies, one line each.
        findings: Vec<String>,
    },
}

/// A policy that was scheduled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scheduled {
    pub policy: Digest,
    /// Its name and version.
    pub name: String,
    /// The first round that it decides.
    pub first_round: RoundId,
    /// The memory that it gets.
    pub handover: Box<Handover>,
}

/// A policy that was staged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Staged {
    pub policy: Digest,
    /// Number of members with memory of the active policy that this policy would not take over.
    pub memory_empty: u64,
    /// Number of members whose strikes this policy would not take over.
    pub strikes_reset: u64,
    /// The candidate that was removed because the slot had reached its limit of candidates.
    pub removed: Option<Removed>,
}

impl PolicyManager {
    /// Stages a policy and schedules it for its slot, from the earliest round that the cluster's settings allow.
    ///
    /// # Errors
    /// [`PolicyError`] when the group has ended. An invalid component is not an error: the result is then
    /// [`ProposalResult::Refused`].
    pub async fn swap(&self, slot: Slot, source: &PolicySource, by: AuthMethod) -> Result<ProposalResult, PolicyError> {
        let bytes = match self.read_source(source).await? {
            Ok(bytes) => bytes,
            Err(refused) => return Ok(refused),
        };

        let mut change = PendingChange::new(slot, source, bytes, by);
        let mut began = Instant::now();
        loop {
            let guard = self.inner.change_lock.lock().await;
            let result = self.advance(&mut change).await?;
            drop(guard);

            match result {
                ProposalResult::Waiting(Waiting { obstacle: Obstacle::Compiling, .. }) => {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                    began = Instant::now();
                }
                ProposalResult::Waiting(Waiting { obstacle, .. })
                    if !matches!(obstacle, Obstacle::Approvers { .. }) && began.elapsed() < READY_TIMEOUT =>
                {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                result => return Ok(result),
            }
        }
    }

    /// Stages a component with a config as a candidate of a slot. This super admits and replicates it; then each super
    /// compiles and acknowledges it. `config` is canonical JSON. Returns the findings if the component fails admission.
    /// See `protocol.md#policy-changes`.
    pub async fn stage_candidate(
        &self,
        slot: Slot,
        bytes: Arc<[u8]>,
        config: &str,
        declare_public: bool,
        by: AuthMethod,
        author: Option<Author>,
    ) -> Result<Result<Staged, Findings>, PolicyError> {
        let limits = self.inner.group.read(|state| state.latest_settings().policy_limits());
        let admitted = match self.admit(slot, Arc::clone(&bytes), config.to_string(), declare_public, limits).await? {
            Ok(admitted) => admitted,
            Err(findings) => return Ok(Err(findings)),
        };

        let schema = MemorySchema::new(&admitted.description, admitted.component);
        self.require(slot.feature().max(admitted.description.feature()).max(schema.feature()))?;

        let is_long = is_large(bytes.len()) && !self.is_in_use(admitted.component);
        let lock = if is_long { &self.inner.large_upload_lock } else { &self.inner.small_upload_lock };
        let _guard = lock.lock().await;

        let policy = admitted.digest;
        self.upload(admitted.component, &bytes).await?;
        let stage = Stage {
            slot,
            component: admitted.component,
            config: config.to_string(),
            description: admitted.description.clone(),
            by,
            now_ms: self.inner.group.now_ms(),
            author,
        };

        // Cache the compiled policy before the state contains it. Otherwise the task that watches the state would
        // compile it again.
        self.inner.loader.insert(&admitted);
        let reply = match self.propose("staging", Command::Stage(stage)).await {
            Ok(reply) => reply,
            Err(error) => {
                if !self.inner.group.read(|state| state.policies.contains_key(&policy)) {
                    self.inner.loader.retain(|digest| *digest != policy);
                }
                return Err(error);
            }
        };
        let Reply::Staged { memory_empty, strikes_reset, removed, .. } = reply else {
            return Err(unexpected_reply("staging", &reply));
        };

        // The leader can answer before this super has applied the command, and the next steps read the local state.
        self.inner.group.linearizable().await?;
        ignore_retryable(self.acknowledge(policy).await)?;
        Ok(Ok(Staged { policy, memory_empty, strikes_reset, removed }))
    }

    /// Refuses to stage a policy whose feature a super of the group may not know.
    fn require(&self, feature: Feature) -> Result<(), PolicyError> {
        if self.inner.group.read(|state| state.has(feature)) {
            return Ok(());
        }
        let what = format!("the policy: it needs feature level {}; upgrade all supers first", feature.level());
        Err(PolicyError::Rejected { step: "staging", reject: Rejection::malformed(what) })
    }

    /// Checks a component for admission, without changing anything. Only `declare_public` admits a check with a new
    /// credential in its headers.
    ///
    /// # Errors
    /// [`PolicyError::Compiler`] when the compiling thread panicked.
    pub async fn admit(
        &self,
        slot: Slot,
        bytes: Arc<[u8]>,
        config: String,
        declare_public: bool,
        limits: LimitSettings,
    ) -> Result<Result<Admitted, Findings>, PolicyError> {
        let result = self.admit_to_sandbox(slot, bytes, config.clone(), limits).await?;
        if slot == Slot::Check
            && !declare_public
            && let Ok(admitted) = &result
            && let Some(finding) = Box::pin(self.find_new_credential(admitted, &config, limits)).await?
        {
            return Ok(Err(Findings(vec![finding])));
        }
        Ok(result)
    }

    pub(super) async fn admit_to_sandbox(
        &self,
        slot: Slot,
        bytes: Arc<[u8]>,
        config: String,
        limits: LimitSettings,
    ) -> Result<Result<Admitted, Findings>, PolicyError> {
        let group = self.inner.group.clone();
        self.with_loader(bytes.len(), move |loader| {
            let policy = Digest::of_policy(Digest::of(&bytes), Digest::of(config.as_bytes()));
            let wasi_answers = group.read(|state| state.wasi_answers(&policy));
            admit_for_cluster(loader.engine(), slot, &bytes, &config, &limits, wasi_answers)
        })
        .await
        .map_err(|_| PolicyError::Compiler)
    }

    pub(super) async fn read_source(
        &self,
        source: &PolicySource,
    ) -> Result<Result<Arc<[u8]>, ProposalResult>, PolicyError> {
        let refused = |finding: String| {
            Ok(Err(ProposalResult::Refused { component: source.component.to_string(), findings: vec![finding] }))
        };

        match &source.component {
            Component::Builtin(name) => match builtin::find(name) {
                Some(builtin) => Ok(Ok(builtin.component.into())),
                None => {
                    let hint = builtin::unknown_name_hint(name);
                    refused(format!("there is no builtin policy with this name; {hint}"))
                }
            },
            Component::File(path) => {
                let path = path.clone();
                let read =
                    tokio::task::spawn_blocking(move || config::input::read_bytes(&path, COMPONENT_BYTES as u64)).await;
                match read.map_err(|_| PolicyError::Compiler)? {
                    Ok(bytes) => Ok(Ok(bytes.into())),
                    Err(error) if config::input::is_too_large(&error) => {
                        refused(format!("{error}; build it with optimisation and without debug information"))
                    }
                    Err(error) if error.kind() == std::io::ErrorKind::IsADirectory => {
                        refused(format!("it is a folder: {}", Component::FOLDER_HINT))
                    }
                    Err(error) => {
                        refused(format!("the file cannot be read: {error}; check the path and its permissions"))
                    }
                }
            }
        }
    }
}

pub(super) fn unexpected_reply(step: &'static str, reply: &Reply) -> PolicyError {
    let what = format!("unexpected reply to {step}: {reply:?}");
    PolicyError::Rejected { step, reject: Rejection::malformed(what) }
}

pub(super) fn digest_of(bytes: &[u8], config: &str) -> Digest {
    Digest::of_policy(Digest::of(bytes), Digest::of(config.as_bytes()))
}

/// A request that a check would send, which shows what it needs of a super.
pub(crate) async fn sample_request(check: PreparedPolicy, config: &str) -> Option<Request> {
    let config = config.to_owned();
    let prepare = move || exchange::prepare(&check, &config, system_time_ms(), &[Seed::default()]);
    tokio::task::spawn_blocking(|| policy::attempts::repeat(prepare)).await.ok()?.result.ok()?.pop()
}
