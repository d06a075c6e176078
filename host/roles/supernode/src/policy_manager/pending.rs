//! Stages and activates one policy, step by step, as far as the cluster accepts it. Waiting causes no entry in the log.

use std::sync::Arc;
use std::time::Duration;

use api::kinds::ConcernKind;
use api::policies::PolicyConcern;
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
    last_attempt: Attempt,
    verdict: Verdict,
    /// The copies of a change share it, so its task ends with the last of them.
    staging: Arc<Mutex<Staging>>,
}

/// What to do next for a change.
enum Step {
    /// Nothing can be proposed now.
    Report(ProposalResult),
    Stage,
    AskForVerdict,
    Activate,
}

#[derive(Clone)]
enum Attempt {
    NotRejected,
    /// Each rejection is an entry in the log, so the step is repeated only after the next round.
    Rejected {
        settled: RoundId,
        why: String,
    },
}

/// The verdict on the edit of a config file. It outlasts the candidate, which may be displaced and staged again.
#[derive(Clone)]
enum Verdict {
    NotHeld,
    Held(HeldVerdict),
}

/// A slow component is staged in a task of its own, so that other changes go on.
#[derive(Default)]
enum Staging {
    #[default]
    Idle,
    Running(AbortOnDropHandle<StagingResult>),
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
        self.settings_version == state.settings.version && (has_result || self.settled == state.rounds.settled)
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
            last_attempt: Attempt::NotRejected,
            verdict: Verdict::NotHeld,
            staging: Arc::default(),
        }
    }

    pub fn is_slow(&self) -> bool {
        !compiles_quickly(self.bytes.len())
    }

    /// Stops staging a component that nobody wants any more.
    pub fn end_staging(&self) {
        *self.staging.lock() = Staging::Idle;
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

    fn next_step(&self, state: &State) -> Step {
        if let Some(ending) = self.ending(state) {
            return Step::Report(ending);
        }
        if let Some(obstacle) = self.obstacle_in(state) {
            return Step::Report(self.waiting_for(obstacle));
        }

        let is_staged = state.policies.get(&self.policy).is_some_and(|row| row.slot == self.slot);
        if !is_staged || matches!(*self.staging.lock(), Staging::Running(_)) {
            return Step::Stage;
        }

        // The founder's first file is exempt: there is no other policy to keep, and no node to harm.
        let needs_verdict = self.by == AuthMethod::File && !state.lacks_first_policy(self.slot);
        if needs_verdict { Step::AskForVerdict } else { Step::Activate }
    }

    fn obstacle_in(&self, state: &State) -> Option<Obstacle> {
        if let Attempt::Rejected { settled, why } = &self.last_attempt
            && *settled == state.rounds.settled
        {
            return Some(Obstacle::FailedStep(why.clone()));
        }
        Obstacle::of(state, self.slot, self.policy).or_else(|| self.concerns_in(state))
    }

    /// `None` also if the candidate has been removed. It must be staged again, so that an operator can confirm it.
    fn concerns_in(&self, state: &State) -> Option<Obstacle> {
        let Verdict::Held(held) = &self.verdict else { return None };
        let applies = held.is_current(state) && state.policies.contains_key(&self.policy);
        applies.then(|| Obstacle::Concerns(held.concerns.clone()))
    }

    const fn waiting_for(&self, obstacle: Obstacle) -> ProposalResult {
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
        if let Step::Report(result) = group.read(|state| change.next_step(state)) {
            return Ok(result);
        }

        // A super that is behind must not stage an edit that has ended.
        group.linearizable().await?;
        if matches!(group.read(|state| change.next_step(state)), Step::Stage) {
            match self.stage_change(change).await.transpose()? {
                None => return Ok(change.waiting_for(Obstacle::Compiling)),
                Some(Err(findings)) => return Ok(change.refused(lines(&findings))),
                Some(Ok(_)) => {}
            }
        }

        // This super's own acknowledgement may complete the majority.
        group.linearizable().await?;
        match group.read(|state| change.next_step(state)) {
            Step::Report(result) => Ok(result),
            Step::Stage => Err(displaced()),
            Step::AskForVerdict => match Box::pin(self.ask_for_verdict(change)).await? {
                Some(obstacle) => Ok(change.waiting_for(obstacle)),
                None => self.activate_change(change).await,
            },
            Step::Activate => self.activate_change(change).await,
        }
    }

    async fn activate_change(&self, change: &PendingChange) -> Result<ProposalResult, PolicyError> {
        let PendingChange { slot, policy, .. } = *change;
        let described = self.inner.group.read(|state| {
            let row = state.policies.get(&policy)?;
            let name = format!("{} {}", row.description.name, row.description.version);
            Some((name, Box::new(state.handover_to(slot, policy, row.schema(), Switch::Activation))))
        });
        let (name, handover) = described.ok_or_else(displaced)?;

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

        let (settled, settings_version) = self.inner.group.read(|state| (state.rounds.settled, state.settings.version));
        let candidate = self.candidate(change.policy).await.ok_or_else(displaced)?;
        let mut concerns = self.assess(&candidate).await?.verdict.concerns;
        concerns.retain(PolicyConcern::stops_change);
        if concerns.is_empty() {
            return Ok(None);
        }

        change.verdict = Verdict::Held(HeldVerdict { concerns: concerns.clone(), settled, settings_version });
        Ok(Some(Obstacle::Concerns(concerns)))
    }

    /// `None` while a slow component is still being staged.
    async fn stage_change(&self, change: &PendingChange) -> Option<StagingResult> {
        let manager = self.clone();
        let PendingChange { slot, source, bytes, by, .. } = change.clone();
        let stage = async move { manager.stage_candidate(slot, bytes, &source.config, false, by, None).await };
        if !change.is_slow() {
            return Some(stage.await);
        }

        let mut staging = change.staging.lock();
        let mut task = match std::mem::take(&mut *staging) {
            Staging::Idle => AbortOnDropHandle::new(tokio::spawn(stage)),
            Staging::Running(task) => task,
        };
        let Some(ended) = (&mut task).now_or_never() else {
            *staging = Staging::Running(task);
            return None;
        };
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
                let settled = self.inner.group.read(|state| state.rounds.settled);
                change.last_attempt = Attempt::Rejected { settled, why: error.to_string() };
            }
            PolicyError::Group(_) | PolicyError::History(_) => {}
        }
        Ok(change.waiting_for(Obstacle::FailedStep(error.to_string())))
    }
}

/// Another candidate has taken the policy's place since it was staged.
const fn displaced() -> PolicyError {
    PolicyError::Rejected { step: "activating", reject: Rejection::UnknownPolicy }
}
