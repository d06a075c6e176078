//! Pending changes: policies of the config file that the cluster does not accept yet. A task activates each one as soon
//! as it can. See `protocol.md#policies-in-the-config-file`.
//!
//! Waiting causes no entry in the log. Pending changes are not stored: a restarted super reads its file again.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;

use config::PolicySource;
use kernel::policies::decide::Slot;
use kernel::{AuthMethod, ClusterEvent, Digest, Operation, Rejection, Reply, RoundId, State};
use parking_lot::MutexGuard;
use tokio::sync::broadcast::error::RecvError;
use tokio_util::sync::CancellationToken;

use super::config_file::log_result;
use super::staging::{digest_of, unexpected_reply};
use super::waiting::{Obstacle, Waiting};
use super::{PolicyError, PolicyManager, ProposalResult, Scheduled, lines};
use crate::group::GroupError;

/// How often a change that waits is compared with the state.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A policy that is to become the active one of its slot.
#[derive(Clone)]
pub(super) struct PendingChange {
    slot: Slot,
    pub policy: Digest,
    source: PolicySource,
    /// The component, to stage it again if the candidate expires or is displaced.
    bytes: Arc<[u8]>,
    by: AuthMethod,
    /// The slot's target when the change began. Any other target is a later decision, which the change must not undo.
    replaces: Option<Digest>,
    /// What the last attempt waited for; `None` before the first attempt.
    obstacle: Option<Obstacle>,
    /// The last settled round when the cluster last rejected a step.
    rejected_in: Option<RoundId>,
}

impl PendingChange {
    pub fn new(state: &State, slot: Slot, source: &PolicySource, bytes: Arc<[u8]>, by: AuthMethod) -> Self {
        let (policy, replaces) = (digest_of(&bytes, &source.config), state.slot(slot).row.target());
        Self { slot, policy, source: source.clone(), bytes, by, replaces, obstacle: None, rejected_in: None }
    }

    /// The result if the state leaves nothing to propose; `None` = the policy must be staged or activated.
    fn result_in(&mut self, state: &State) -> Option<ProposalResult> {
        let row = &state.slot(self.slot).row;
        let target = row.target();
        if target == Some(self.policy) {
            return Some(ProposalResult::Unchanged { policy: self.policy });
        }
        // An automatic return is no decision against this change, which may be the correction of the failed policy.
        let has_returned = row.failures().iter().any(|it| it.caused_rollback && Some(it.policy) == self.replaces);
        if row.scheduled.map_or(has_returned, |scheduled| scheduled.is_rollback) {
            self.replaces = target;
        }
        if target != self.replaces {
            return Some(ProposalResult::OverriddenByCluster { file: self.policy, active: row.active });
        }
        // Each rejection is an entry in the log, so a rejected step is repeated only once a round.
        let rejection = self.obstacle.clone().filter(|_| self.rejected_in == Some(state.meta.settled));
        let obstacle = rejection.or_else(|| Obstacle::of(state, self.slot, self.policy))?;
        Some(self.wait_for(obstacle))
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
    /// The policies of this super's config file that the cluster does not accept yet.
    pub fn waiting(&self) -> Vec<Waiting> {
        let waiting = |change: &PendingChange| {
            Some(Waiting { slot: change.slot, policy: change.policy, obstacle: change.obstacle.clone()? })
        };
        self.pending().values().filter_map(waiting).collect()
    }

    pub(super) fn pending(&self) -> MutexGuard<'_, BTreeMap<Slot, PendingChange>> {
        self.inner.pending.lock()
    }

    /// Activates pending changes as soon as the cluster accepts them, until the node drains.
    ///
    /// # Errors
    /// [`PolicyError`] when the group has ended.
    pub async fn run_pending_changes(self, draining: CancellationToken) -> Result<(), PolicyError> {
        let mut events = self.inner.group.events();
        let mut ticks = tokio::time::interval(RETRY_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let work = async {
            loop {
                tokio::select! {
                    _ = ticks.tick() => {}
                    event = events.recv() => match event {
                        Ok(event) if !matches!(*event, ClusterEvent::Policy { .. }) => continue,
                        Ok(_) | Err(RecvError::Lagged(_)) => {}
                        Err(RecvError::Closed) => return Ok(()),
                    },
                }
                let _guard = self.inner.change_lock.lock().await;
                let changes: Vec<PendingChange> = self.pending().values().cloned().collect();
                for change in changes {
                    self.advance_file_change(change).await?;
                }
            }
        };
        tokio::select! {
            biased;
            () = draining.cancelled() => Ok(()),
            result = work => result,
        }
    }

    /// Advances a change of the config file, logs what is new, and keeps the change pending while it waits. The caller
    /// holds the change lock.
    pub(super) async fn advance_file_change(&self, mut change: PendingChange) -> Result<ProposalResult, PolicyError> {
        let (slot, waited_for) = (change.slot, change.obstacle.as_ref().map(discriminant));
        let mut result = self.advance(&mut change).await?;
        // A refused policy is not marked, so that it is tried again when the file is read again.
        if !matches!(result, ProposalResult::Waiting(_) | ProposalResult::Refused { .. })
            && let Err(error) = self.mark_applied(slot, change.policy).await
        {
            result = self.result_of_error(&mut change, error)?;
        }
        let is_waiting = matches!(result, ProposalResult::Waiting(_));
        if !is_waiting || waited_for != change.obstacle.as_ref().map(discriminant) {
            log_result(slot, &change.source, &result);
        }
        if is_waiting {
            self.pending().insert(slot, change);
        } else {
            self.pending().remove(&slot);
        }
        Ok(result)
    }

    /// Stages and activates a policy as far as the cluster accepts now. It never waits for other nodes' answers, and
    /// fails only when the group has ended.
    pub(super) async fn advance(&self, change: &mut PendingChange) -> Result<ProposalResult, PolicyError> {
        self.stage_and_activate(change).await.or_else(|error| self.result_of_error(change, error))
    }

    async fn stage_and_activate(&self, change: &mut PendingChange) -> Result<ProposalResult, PolicyError> {
        let (group, slot, policy) = (&self.inner.group, change.slot, change.policy);
        if let Some(result) = group.read(|state| change.result_in(state)) {
            return Ok(result);
        }
        if !group.read(|state| state.policies.get(&policy).is_some_and(|row| row.slot == slot))
            && let Err(findings) =
                self.stage(slot, Arc::clone(&change.bytes), &change.source.config, change.by, None).await?
        {
            return Ok(change.refused(lines(&findings)));
        }
        // A super that is behind must not overlook an operator's decision.
        group.linearizable().await?;
        if let Some(result) = group.read(|state| change.result_in(state)) {
            return Ok(result);
        }
        let name = group.read(|state| {
            let row = state.policies.get(&policy);
            row.map(|row| format!("{} {}", row.description.name, row.description.version)).unwrap_or_default()
        });
        let operation = Operation::Activate { slot, policy, round: None };
        let reply = self.operate(change.by, &change.source.component.to_string(), operation).await?;
        let Reply::From { round: first_round, memory_empty, strikes_reset } = reply else {
            return Err(unexpected_reply("activating", &reply));
        };
        Ok(ProposalResult::Scheduled(Scheduled { policy, name, first_round, memory_empty, strikes_reset }))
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
            PolicyError::Group(_) => {}
        }
        Ok(change.wait_for(Obstacle::FailedStep(error.to_string())))
    }
}

#[cfg(test)]
mod tests {
    use config::Component;
    use kernel::policies::decide::{Fault, FaultKind};
    use kernel::round::Presence;
    use kernel::{Answer, Command, Settings, testing};

    use super::*;
    use crate::test_cluster::TestCluster;

    fn settle_with_fault(cluster: &mut TestCluster) {
        let (state, policy) = (&cluster.state, &cluster.policy);
        let report = testing::report(state, |_| Presence::Up);
        let mut settle = testing::settlement(state, report, policy, policy, state.meta.settled_ms + 1_000);
        settle.ban.answer = Answer::Fault(Fault::new(FaultKind::Trap, "unreachable"));
        assert!(cluster.apply(Command::Settle(Box::new(settle))).is_some());
    }

    #[test]
    fn a_change_outlasts_an_automatic_return_that_it_did_not_see_coming() {
        let mut cluster = TestCluster::new(Settings::default(), 1);
        let source = PolicySource { component: Component::Builtin("corrected".into()), config: "{}".into() };
        let mut change = PendingChange::new(&cluster.state, Slot::Ban, &source, Arc::from([1]), AuthMethod::File);
        for _ in 0..4 {
            settle_with_fault(&mut cluster);
        }
        let row = &cluster.state.slot(Slot::Ban).row;
        assert!(row.scheduled.is_none() && row.active != change.replaces, "the return is over");
        assert!(change.result_in(&cluster.state).is_none(), "the policy is still to be staged");
    }
}
