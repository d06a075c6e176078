//! The set of validators, its quorum, and the removal of validators that equivocate.

use crate::base::limits::{FORMER_VALIDATORS, REASON_BYTES, VALIDATOR_SETS, VALIDATORS};
use crate::model::access::TrustedRole;
use crate::model::policies::Slot;
use crate::model::records::{Evidence, PolicyReadiness, Validator, ValidatorConnected};
use crate::{
    ChangeLogEntry, ChangeSubject, ClusterEvent, Decision, Effects, Feature, NodeId, Operation, PolicyEventKind,
    Rejection, Reply, RowWrite, State, is_name,
};

impl State {
    /// Whether an operation can end the present set.
    pub fn may_end_set(&self, operation: &Operation) -> bool {
        if let Operation::AddValidator(validator) = operation {
            return self.validators.get(&validator.node).is_none();
        }
        if let Operation::UsePermit { applicant, .. } = operation {
            return applicant.role == TrustedRole::Validator && self.validators.get(&applicant.node).is_none();
        }
        matches!(operation, Operation::RemoveValidator(_))
    }

    /// Ends the present version of the set, and starts one with the validators as they are now.
    fn start_set_version(&mut self) {
        self.end_tenure();

        let validators = &mut self.validators;
        validators.version += 1;
        validators.sets.push((validators.version, validators.set.iter().map(|validator| validator.node).collect()));
        if !self.meta.level.has(Feature::KeptRecords) {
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
        let malformed = |what: &str| Err(Rejection::Malformed { what: what.to_string() });
        if !validator.name.is_empty() && !is_name(&validator.name) {
            return malformed("the name: at most 32 of a-z, 0-9 and -");
        }
        if validator.address.is_empty() || validator.address.len() > REASON_BYTES {
            return malformed("the address: host:port of its gRPC");
        }
        if self.meta.has_seat(validator.node)
            || self.members.get(&validator.node).is_some_and(|member| !member.hot.queue_state.is_out())
        {
            return Err(Rejection::WrongRole);
        }

        let known = self.validators.get(&validator.node);
        if known.is_some_and(|known| known.name == validator.name && known.address == validator.address) {
            return Ok(Reply::Changed { count: 0 });
        }
        if known.is_none() && self.validators.set.len() >= VALIDATORS {
            return Err(Rejection::Full { what: format!("the set: at most {VALIDATORS} validators") });
        }
        if known.is_none() && self.has(Feature::KeptRecords) {
            self.validators.check_keys(self.validators.set.len() + 1)?;
        }

        let has_connected =
            known.is_some_and(|known| known.has_connected) || self.validators.former.contains(&validator.node);
        let from = known.map_or_else(String::new, |known| known.address.clone());
        // A new name or address does not start a new version of the set, so earlier signatures stay valid.
        let is_new = known.is_none();

        let set = &mut self.validators;
        set.set.retain(|old| old.node != validator.node);
        set.set.push(Validator { has_connected, ..validator.clone() });
        set.set.sort_unstable_by_key(|validator| validator.node);
        set.former.retain(|old| *old != validator.node);
        if is_new {
            self.start_set_version();
        }

        self.store_validators(effects);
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
        self.validators.check_keys(set.len())?;

        self.validators.set = set.iter().map(|it| Validator { has_connected: false, ..it.clone() }).collect();
        self.start_set_version();
        self.store_validators(effects);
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
        let from = self.validators.get(&node).ok_or(Rejection::UnknownValidator)?.address.clone();
        self.drop_validator(node, effects);
        self.store_validators(effects);
        decision.log_change(ChangeSubject::Validator(node), from, String::new(), effects);
        Ok(Reply::Changed { count: 1 })
    }

    /// Removes a validator that signed two roots. Evidence of another cluster, or against a key that is not in the set,
    /// is refused.
    pub(crate) fn apply_evidence(&mut self, evidence: &Evidence, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.advance_time(evidence.now_ms);
        let (attestation, _) = evidence.check().map_err(|why| Rejection::Unsigned { why: why.to_string() })?;
        if attestation.cluster != self.meta.cluster {
            return Err(Rejection::Unsigned { why: "the attestations are for another cluster".into() });
        }

        let from = self.validators.get(&evidence.validator).ok_or(Rejection::UnknownValidator)?.address.clone();
        self.drop_validator(evidence.validator, effects);
        let reason = format!("signed two roots for batch {}, attempt {}", attestation.batch, attestation.attempt);
        let change = ChangeLogEntry::new(ChangeSubject::Equivocation(evidence.validator), from, String::new());
        self.store_validators(effects);
        effects.add_change(ChangeLogEntry { now_ms: self.meta.stamp_ms, reason, ..change });
        Ok(Reply::Changed { count: 1 })
    }

    fn drop_validator(&mut self, node: NodeId, effects: &mut Effects) {
        let set = &mut self.validators;
        let has_connected = set.get(&node).is_some_and(|validator| validator.has_connected);
        set.set.retain(|validator| validator.node != node);
        if has_connected {
            set.former.push(node);
            let over = set.former.len().saturating_sub(FORMER_VALIDATORS);
            set.former.drain(..over);
        }
        self.start_set_version();

        // The validator's acknowledgements of policies are dropped as well.
        for (digest, row) in self.policies.iter_mut().filter(|(_, row)| row.slot == Slot::Signing) {
            let before = (row.ready_validators.len(), row.unready_validators.len());
            row.ready_validators.retain(|able| *able != node);
            row.unready_validators.retain(|(unable, _)| *unable != node);
            if before != (row.ready_validators.len(), row.unready_validators.len()) {
                effects.writes.push(RowWrite::Policy(*digest, Some(Box::new(row.clone()))));
            }
        }
    }

    pub(super) fn store_validators(&self, effects: &mut Effects) {
        effects.writes.push(RowWrite::Validators(Box::new(self.validators.clone())));
        effects.events.push(ClusterEvent::Validators { version: self.validators.version });
    }

    pub(crate) fn mark_connected(
        &mut self,
        connected: ValidatorConnected,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let set = &mut self.validators;
        let row = set.set.iter_mut().find(|row| row.node == connected.validator).ok_or(Rejection::UnknownValidator)?;
        if !core::mem::replace(&mut row.has_connected, true) {
            effects.writes.push(RowWrite::Validators(Box::new(set.clone())));
        }
        Ok(Reply::Done)
    }

    pub(crate) fn store_readiness(
        &mut self,
        readiness: &PolicyReadiness,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let validator = self.validators.get(&readiness.validator).ok_or(Rejection::UnknownValidator)?;
        let name = if validator.name.is_empty() { validator.node.short() } else { validator.name.clone() };
        let row = self.policies.get_mut(&readiness.policy).filter(|row| row.slot == Slot::Signing);
        let row = row.ok_or(Rejection::UnknownPolicy)?;

        let before = (row.ready_validators.clone(), row.unready_validators.clone());
        row.ready_validators.retain(|node| *node != readiness.validator);
        row.unready_validators.retain(|(node, _)| *node != readiness.validator);
        let why = readiness.error.as_deref().map(|why| crate::rules::policies::stage::truncate(why, REASON_BYTES));
        match why {
            None => row.ready_validators.push(readiness.validator),
            Some(why) => row.unready_validators.push((readiness.validator, why.to_string())),
        }
        row.ready_validators.sort_unstable();
        row.unready_validators.sort_unstable();

        if before == (row.ready_validators.clone(), row.unready_validators.clone()) {
            return Ok(Reply::Done);
        }

        effects.writes.push(RowWrite::Policy(readiness.policy, Some(Box::new(row.clone()))));
        effects.events.push(ClusterEvent::Policy {
            slot: Slot::Signing,
            policy: Some(readiness.policy),
            kind: if why.is_none() { PolicyEventKind::Ready } else { PolicyEventKind::Unready },
            round: self.meta.settled,
            detail: match why {
                Some(why) => format!("{name}: {why}"),
                None => name,
            },
        });
        Ok(Reply::Done)
    }
}
