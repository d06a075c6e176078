//! An operator activates a policy, runs it as a shadow, or names it in the config file.

use super::Activation;
use super::memory::handover::Switch;
use crate::model::policies::{PolicyChangeKind, ShadowRun, Slot, SlotRow};
use crate::{
    ChangeSubject, ClusterEvent, Cure, Decision, Digest, Effects, Feature, PolicyEventKind, PolicyStep, Rejection,
    Reply, State,
};

impl State {
    pub(crate) fn activate_by_operator(
        &mut self,
        activation: Activation,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let Activation { slot, policy, emergency, .. } = activation;
        let SlotRow { active, scheduled, .. } = self.slot(slot).row;
        let reply = self.activate(activation, decision.by, effects)?;

        let is_repeated = self.has(Feature::IdempotentOperations)
            && scheduled.is_some()
            && scheduled == self.slot(slot).row.scheduled;
        if let Reply::From { round, .. } = reply
            && !is_repeated
            && active != Some(policy)
        {
            let subject = ChangeSubject::Policy(slot, PolicyStep::Scheduled { round, emergency });
            decision.log(self.policy_change(subject, PolicyChangeKind::Activation, active, Some(policy)), effects);
        }
        Ok(reply)
    }

    /// Starts or ends a shadow: a staged policy that runs beside the active one without effect.
    pub(crate) fn set_shadow(
        &mut self,
        slot: Slot,
        policy: Option<Digest>,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if slot == Slot::Signing {
            return Err(Cure::TestPolicy.of("the slot: a signing policy cannot run as a simulation"));
        }
        if slot == Slot::Check {
            return Err(Cure::TryCheck.of("the slot: a check cannot run as a simulation"));
        }
        if policy.is_some_and(|policy| self.policies.get(&policy).is_none_or(|row| row.slot != slot)) {
            return Err(Rejection::UnknownPolicy);
        }

        let since = effects.index;
        let settled = self.rounds.settled;
        let memory_empty = policy.map_or(0, |policy| self.memory_empty(slot, policy, Switch::Activation));
        let strikes_reset = policy.map_or(0, |policy| self.strikes_reset(slot, policy, Switch::Activation));
        let row = self.policies.row_mut(slot);
        if policy.is_some() && policy == row.active {
            let what = "digest: this policy is active; name a staged one";
            return Err(Rejection::malformed(what));
        }

        let reply = Reply::From { round: settled.next(), memory_empty, strikes_reset };
        let before = row.shadow.map(|shadow| shadow.policy);
        // A repeated request changes nothing.
        if before == policy {
            return Ok(reply);
        }

        let old = SlotRow { shadow: row.shadow, ..SlotRow::default() };
        row.shadow = policy.map(|policy| ShadowRun { policy, since, round: settled });
        self.note_unused(slot, &old);

        let format_digest = |policy: Option<Digest>| policy.map_or_else(String::new, |policy| policy.to_string());
        decision.log_change(
            ChangeSubject::Policy(slot, PolicyStep::Shadow),
            format_digest(before),
            format_digest(policy),
            effects,
        );
        effects.events.push(ClusterEvent::Policy {
            slot,
            policy: policy.or(before),
            kind: if policy.is_some() { PolicyEventKind::Shadow } else { PolicyEventKind::ShadowEnded },
            round: settled.next(),
            detail: String::new(),
        });
        Ok(reply)
    }

    pub(crate) fn store_file_policy(
        &mut self,
        slot: Slot,
        policy: Digest,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let row = self.policies.row_mut(slot);
        let from = row.file_policy.replace(policy);
        if from != Some(policy) {
            let from = from.map_or_else(String::new, |digest| digest.to_string());
            decision.log_change(ChangeSubject::Policy(slot, PolicyStep::InFile), from, policy.to_string(), effects);
        }
        Ok(Reply::Done)
    }
}
