//! The set of validators, its quorum, and the removal of validators that equivocate.

use crate::base::limits::{FORMER_VALIDATORS, REASON_BYTES, VALIDATOR_SETS, VALIDATORS};
use crate::model::access::TrustedRole;
use crate::model::policies::Slot;
use crate::model::records::{Evidence, PolicyReadiness, Validator, ValidatorConnected};
use crate::{
    ChangeLogEntry, ChangeSubject, ClusterEvent, Decision, Effects, Feature, NodeId, Operation, PolicyEventKind,
    Rejection, Reply, State, is_name,
};

impl State {
    /// Whether an operation can end the present set.
    pub fn may_end_set(&self, operation: &Operation) -> bool {
        if let Operation::AddValidator(validator) = operation {
            return self.records.validators.get(&validator.node).is_none();
        }
        if let Operation::UsePermit { applicant, .. } = operation {
            return applicant.role == TrustedRole::Validator && self.records.validators.get(&applicant.node).is_none();
        }
        matches!(operation, Operation::RemoveValidator(_))
    }

    /// Ends the present version of the set, and starts one with the validators as they are now.
    fn start_set_version(&mut self) {
        self.end_tenure();

        let validators = self.records.validators_mut();
        validators.version += 1;
        validators.sets.push((validators.version, validators.set.iter().map(|validator| validator.node).collect()));
        if !self.settings.level.has(Feature::KeptRecords) {
            let over = validators.sets.len().saturating_sub(VALIDATOR_SETS);
            validators.sets.drain(..over);
        }
    }

    pub(crate) fn add_validator(
        &mut self,
        validator: &Validator,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let malformed = |what: &str| Err(Rejection::malformed(what));
        if !validator.name.is_empty() && !is_name(&validator.name) {
            return malformed("the name: at most 32 of a-z, 0-9 and -");
        }
        if validator.address.is_empty() || validator.address.len() > REASON_BYTES {
            return malformed("the address: host:port of its gRPC");
        }
        if self.group.has_seat(validator.node)
            || self.members.get(&validator.node).is_some_and(|member| !member.hot.queue_state.is_out())
        {
            return Err(Rejection::WrongRole);
        }

        let known = self.records.validators.get(&validator.node);
        if known.is_some_and(|known| known.name == validator.name && known.address == validator.address) {
            return Ok(Reply::Changed { count: 0 });
        }
        if known.is_none() && self.records.validators.set.len() >= VALIDATORS {
            return Err(Rejection::Full { what: format!("the set: at most {VALIDATORS} validators") });
        }
        if known.is_none() && self.has(Feature::KeptRecords) {
            self.records.validators.check_keys(self.records.validators.set.len() + 1)?;
        }

        let has_connected =
            known.is_some_and(|known| known.has_connected) || self.records.validators.former.contains(&validator.node);
        let from = known.map_or_else(String::new, |known| known.address.clone());
        // A new name or address does not start a new version of the set, so earlier signatures stay valid.
        let is_new = known.is_none();

        let set = self.records.validators_mut();
        set.set.retain(|old| old.node != validator.node);
        set.set.push(Validator { has_connected, ..validator.clone() });
        set.set.sort_unstable_by_key(|validator| validator.node);
        set.former.retain(|old| *old != validator.node);
        if is_new {
            self.start_set_version();
        }

        self.announce_validators(effects);
        decision.log_change(ChangeSubject::Validator(validator.node), from, validator.address.clone(), effects);
        Ok(Reply::Changed { count: 1 })
    }

    /// Makes the validators of an earlier incarnation the first set of this one.
    pub(crate) fn start_validators(
        &mut self,
        set: &[Validator],
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<(), Rejection> {
        self.require(Feature::ReturningNodes)?;
        self.records.validators.check_keys(set.len())?;

        self.records.validators_mut().set =
            set.iter().map(|it| Validator { has_connected: false, ..it.clone() }).collect();
        self.start_set_version();
        self.announce_validators(effects);
        for validator in set {
            decision.log_change(
                ChangeSubject::Validator(validator.node),
                String::new(),
                validator.address.clone(),
                effects,
            );
        }
        Ok(())
    }

    pub(crate) fn remove_validator(
        &mut self,
        node: NodeId,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let from = self.records.validators.get(&node).ok_or(Rejection::UnknownValidator)?.address.clone();
        self.drop_validator(node);
        self.announce_validators(effects);
        decision.log_change(ChangeSubject::Validator(node), from, String::new(), effects);
        Ok(Reply::Changed { count: 1 })
    }

    /// Removes a validator that signed two roots. Evidence of another cluster, or against a key that is not in the set,
    /// is refused.
    pub(crate) fn apply_evidence(&mut self, evidence: &Evidence, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.advance_time(evidence.now_ms);
        let (attestation, _) = evidence.check().map_err(|why| Rejection::Unsigned { why: why.to_string() })?;
        if attestation.cluster != self.group.cluster {
            return Err(Rejection::Unsigned { why: "the attestations are for another cluster".into() });
        }

        let from = self.records.validators.get(&evidence.validator).ok_or(Rejection::UnknownValidator)?.address.clone();
        self.drop_validator(evidence.validator);
        let reason = format!("signed two roots for batch {}, attempt {}", attestation.batch, attestation.attempt);
        let change = ChangeLogEntry::new(ChangeSubject::Equivocation(evidence.validator), from, String::new());
        self.announce_validators(effects);
        effects.add_change(ChangeLogEntry { now_ms: self.clock.stamp_ms, reason, ..change });
        Ok(Reply::Changed { count: 1 })
    }

    fn drop_validator(&mut self, node: NodeId) {
        let set = self.records.validators_mut();
        let has_connected = set.get(&node).is_some_and(|validator| validator.has_connected);
        set.set.retain(|validator| validator.node != node);
        if has_connected {
            set.former.push(node);
            let over = set.former.len().saturating_sub(FORMER_VALIDATORS);
            set.former.drain(..over);
        }
        self.start_set_version();

        // The validator's acknowledgements of policies are dropped as well.
        self.policies.forget_validator(node);
    }

    pub(super) fn announce_validators(&self, effects: &mut Effects) {
        effects.events.push(ClusterEvent::Validators { version: self.records.validators.version });
    }

    pub(crate) fn mark_connected(&mut self, connected: ValidatorConnected) -> Result<Reply, Rejection> {
        let set = self.records.validators_mut();
        let row = set.set.iter_mut().find(|row| row.node == connected.validator).ok_or(Rejection::UnknownValidator)?;
        row.has_connected = true;
        Ok(Reply::Done)
    }

    pub(crate) fn store_readiness(
        &mut self,
        readiness: &PolicyReadiness,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let validator = self.records.validators.get(&readiness.validator).ok_or(Rejection::UnknownValidator)?;
        let name = if validator.name.is_empty() { validator.node.short() } else { validator.name.clone() };
        if self.policies.get(&readiness.policy).is_none_or(|row| row.slot != Slot::Signing) {
            return Err(Rejection::UnknownPolicy);
        }

        let why = readiness.error.as_deref().map(|why| crate::rules::policies::stage::truncate(why, REASON_BYTES));
        if !self.policies.note_readiness(&readiness.policy, readiness.validator, why) {
            return Ok(Reply::Done);
        }

        effects.events.push(ClusterEvent::Policy {
            slot: Slot::Signing,
            policy: Some(readiness.policy),
            kind: if why.is_none() { PolicyEventKind::Ready } else { PolicyEventKind::Unready },
            round: self.rounds.settled,
            detail: match why {
                Some(why) => format!("{name}: {why}"),
                None => name,
            },
        });
        Ok(Reply::Done)
    }
}
