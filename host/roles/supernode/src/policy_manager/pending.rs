//! Stages and activates one policy, step by step, as far as the cluster accepts it. Waiting causes no entry in the log.

use std::sync::Arc;
use std::time::Duration;

use api::kinds::ConcernKind;
use api::view::PolicyConcern;
use config::PolicySource;
use futures_util::FutureExt as _;
use kernel::model::policies::Slot;
use kernel::model::settings::config_file::{FileKey, FileValue};
use kernel::rules::policies::Switch;
use kernel::{AuthMethod, Digest, Operation, Rejection, Reply, RoundId, State};
use parking_lot::Mutex;
use policy::{Findings, compiles_quickly};
use tokio_util::task::AbortOnDropHandle;

use super::staging::{Staged, digest_of, unexpected_reply};
use super::waiting::{Obstacle, Waiting};
use super::{PolicyError, PolicyManager, ProposalResult, Scheduled, lines};
use crate::group::GroupError;

/// How often a change that waits is compared with the state.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(1);

type StagingResult = Result<Result<Staged, Findings>, PolicyError>;

/// A policy that is to become the active one of its slot.
#[derive(Clone)]
pub(super) struct PendingChange {
    slot: Slot,
    pub policy: Digest,
    source: PolicySource,
    /// The component, to stage it again if the candidate expires or is displaced.
    bytes: Arc<[u8]>,
    by: AuthMethod,
    /// What the last attempt waited for; `None` before the first attempt.
    obstacle: Option<Obstacle>,
    /// The last settled round when the cluster last rejected a step.
    rejected_in: Option<RoundId>,
    /// The last verdict, if it made the edit of a config file wait.
    held: Option<HeldVerdict>,
    /// The task that stages a slow component. It ends with the last copy of this change.
    staging: Arc<Mutex<Option<AbortOnDropHandle<StagingResult>>>>,
}

/// The concerns that make an edit wait, and the state in which they were found.
#[derive(Clone)]
struct HeldVerdict {
    concerns: Vec<PolicyConcern>,
    settled: RoundId,
    settings_version: u64,
}

impl HeldVerdict {
    /// Other limits may cure a fault, and another round may bring a missing result. Any other concern stays, because a
    /// harmful policy must not pass in the one round that happens to suit it.
    fn is_current(&self, state: &State) -> bool {
        let has_result = self.concerns.iter().any(|concern| concern.kind != ConcernKind::NoResult);
        self.settings_version == state.meta.settings_version && (has_result || self.settled == state.meta.settled)
    }
}

impl PendingChange {
    pub fn new(slot: Slot, source: &PolicySource, bytes: Arc<[u8]>, by: AuthMethod) -> Self {
        let policy = digest_of(&bytes, &source.config);
        Self {
            slot,
            policy,
            source: source.clone(),
            bytes,
            by,
            obstacle: None,
            rejected_in: None,
            held: None,
            staging: Arc::default(),
        }
    }

    pub fn is_slow(&self) -> bool {
        !compiles_quickly(self.bytes.len())
    }

    /// Stops staging a component that nobody wants any more.
    pub fn end_staging(&self) {
        *self.staging.lock() = None;
    }

    /// The result if the slot has the policy, or if the file no longer asks for it.
    pub fn ending(&self, state: &State) -> Option<ProposalResult> {
        let row = &state.slot(self.slot).row;
        let is_pending = state.is_pending_edit(&FileKey::Policy(self.slot), &FileValue::Policy(self.policy));
        if row.target() == Some(self.policy) {
            Some(ProposalResult::Unchanged { policy: self.policy })
        } else if self.by == AuthMethod::File && !is_pending {
            Some(ProposalResult::OverriddenByCluster { file: self.policy, active: row.active })
        } else {
            None
        }
    }

    /// The result if the state leaves nothing to propose; `None` = the policy must be staged or activated.
    fn result_in(&mut self, state: &State) -> Option<ProposalResult> {
        if let Some(ending) = self.ending(state) {
            return Some(ending);
        }
        // Each rejection is an entry in the log, so a rejected step is repeated only once a round.
        let rejection = self.obstacle.clone().filter(|_| self.rejected_in == Some(state.meta.settled));
        let obstacle = rejection.or_else(|| Obstacle::of(state, self.slot, self.policy));
        let obstacle = obstacle.or_else(|| self.concerns_in(state))?;
        Some(self.wait_for(obstacle))
    }

    /// `None` also if the candidate has been removed. It must be staged again, so that an operator can confirm it.
    fn concerns_in(&self, state: &State) -> Option<Obstacle> {
        let held = self.held.as_ref().filter(|held| held.is_current(state))?;
        state.policies.contains_key(&self.policy).then(|| Obstacle::Concerns(held.concerns.clone()))
    }

    fn wait_for(&mut self, obstacle: Obstacle) -> ProposalResult {
        self.obstacle = Some(obstacle.clone());
        ProposalResult::Waiting(Waiting { slot: self.slot, policy: self.policy, obstacle })
    }

    fn refused(&self, findings: Vec<String>) -> ProposalResult {
        ProposalResult::Refused { component: self.source.component.to_string(), findings }
    }
}

impl PolicyManager {
    /// Stages and activates a policy as far as the cluster accepts now. It never waits for other nodes' answers, and
    /// fails only when the group has ended.
    pub(super) async fn advance(&self, change: &mut PendingChange) -> Result<ProposalResult, PolicyError> {
        let result = self.stage_and_activate(change).await;
        // A rejection is no problem if another super or an operator was first.
        if matches!(result, Err(PolicyError::Rejected { .. }))
            && self.inner.group.linearizable().await.is_ok()
            && let Some(ending) = self.inner.group.read(|state| change.ending(state))
        {
            return Ok(ending);
        }

        result.or_else(|error| self.result_of_error(change, error))
    }

    async fn stage_and_activate(&self, change: &mut PendingChange) -> Result<ProposalResult, PolicyError> {
        let group = &self.inner.group;
        let slot = change.slot;
        let policy = change.policy;
        if let Some(result) = group.read(|state| change.result_in(state)) {
            return Ok(result);
        }

        // A super that is behind must not stage an edit that has ended.
        group.linearizable().await?;
        let needs_staging = group.read(|state| {
            change.ending(state).is_none() && state.policies.get(&policy).is_none_or(|row| row.slot != slot)
        });
        if needs_staging || change.staging.lock().is_some() {
            match self.stage_change(change).await.transpose()? {
                None => return Ok(change.wait_for(Obstacle::Compiling)),
                Some(Err(findings)) => return Ok(change.refused(lines(&findings))),
                Some(Ok(_)) => {}
            }
        }

        // This super's own acknowledgement may complete the majority.
        group.linearizable().await?;
        if let Some(result) = group.read(|state| change.result_in(state)) {
            return Ok(result);
        }

        // The founder's first file is exempt: there is no other policy to keep, and no node to harm.
        if change.by == AuthMethod::File
            && !group.read(|state| state.lacks_first_policy(slot))
            && let Some(obstacle) = Box::pin(self.ask_for_verdict(change)).await?
        {
            return Ok(change.wait_for(obstacle));
        }

        let described = group.read(|state| {
            let row = state.policies.get(&policy)?;
            let name = format!("{} {}", row.description.name, row.description.version);
            Some((name, Box::new(state.handover_to(slot, policy, row.schema(), Switch::Activation))))
        });
        let Some((name, handover)) = described else {
            return Err(PolicyError::Rejected { step: "activating", reject: Rejection::UnknownPolicy });
        };

        let operation = Operation::Activate { slot, policy, round: None };
        let reply = self.operate(change.by, &change.source.component.to_string(), operation).await?;
        let Reply::From { round: first_round, .. } = reply else {
            return Err(unexpected_reply("activating", &reply));
        };
        Ok(ProposalResult::Scheduled(Scheduled { policy, name, first_round, handover }))
    }

    /// Why the verdict makes an edit wait; `None` if its policy has passed.
    async fn ask_for_verdict(&self, change: &mut PendingChange) -> Result<Option<Obstacle>, PolicyError> {
        if self.is_compiling(&change.policy) {
            return Ok(Some(Obstacle::Compiling));
        }

        let (settled, settings_version) =
            self.inner.group.read(|state| (state.meta.settled, state.meta.settings_version));
        let Some(candidate) = self.candidate(change.policy).await else {
            return Err(PolicyError::Rejected { step: "activating", reject: Rejection::UnknownPolicy });
        };
        let mut concerns = self.assess(&candidate).await?.verdict.concerns;
        concerns.retain(PolicyConcern::stops_change);
        if concerns.is_empty() {
            return Ok(None);
        }

        change.held = Some(HeldVerdict { concerns: concerns.clone(), settled, settings_version });
        Ok(Some(Obstacle::Concerns(concerns)))
    }

    /// `None` while a slow component is staged in a task of its own, so that other changes go on.
    async fn stage_change(&self, change: &PendingChange) -> Option<StagingResult> {
        let manager = self.clone();
        let PendingChange { slot, source, bytes, by, .. } = change.clone();
        let stage = async move { manager.stage_candidate(slot, bytes, &source.config, false, by, None).await };
        if !change.is_slow() {
            return Some(stage.await);
        }

        let mut staging = change.staging.lock();
        let task = staging.get_or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(stage)));
        let ended = task.now_or_never()?;
        *staging = None;
        Some(ended.unwrap_or(Err(PolicyError::Compiler)))
    }

    /// Decides whether a failed step ends the change or is repeated.
    fn result_of_error(&self, change: &mut PendingChange, error: PolicyError) -> Result<ProposalResult, PolicyError> {
        match error {
            PolicyError::Group(GroupError::Stopped) => return Err(error),
            PolicyError::Compiler | PolicyError::Rejected { reject: Rejection::Malformed { .. }, .. } => {
                return Ok(change.refused(vec![error.to_string()]));
            }
            PolicyError::Rejected { .. } => {
                change.rejected_in = Some(self.inner.group.read(|state| state.meta.settled));
            }
            PolicyError::Group(_) | PolicyError::History(_) => {}
        }
        Ok(change.wait_for(Obstacle::FailedStep(error.to_string())))
    }
}
