//! The set of validators, its quorum, and the removal of validators that equivocate.

use core::fmt;
use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::certificate::Attestation;
use super::incarnation_end::IncarnationEnd;
use super::past::{EarlierSets, PastRecords};
use super::set_limits::SetLimits;
use crate::base::envelope::{ATTESTATION_TYPE, verify};
use crate::base::limits::{FORMER_VALIDATORS, REASON_BYTES, VALIDATOR_SETS, VALIDATORS};
use crate::operator::operate::Decision;
use crate::policies::interface::Slot;
use crate::supers::permits::TrustedRole;
use crate::{
    ChangeLogEntry, ChangeSubject, ClusterEvent, Digest, Effects, Feature, NodeId, Operation, PolicyEventKind,
    Rejection, Reply, RowWrite, Signature, State, is_name,
};

/// A validator in the set.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Validator {
    #[n(0)]
    pub node: NodeId,
    /// Its display name.
    #[n(1)]
    pub name: String,
    /// `host:port` of its gRPC, where the other validators and followers reach it.
    #[n(2)]
    pub address: String,
    /// Whether it has ever connected, and may therefore have signed batches. If it connects later with an empty table
    /// of signatures, it has lost the old table. It then abstains from the existing [`attempts`](super::attempts).
    #[n(3)]
    pub has_connected: bool,
}

impl Validator {
    /// Its name, or its key if it has none.
    pub fn display_name(&self) -> String {
        if self.name.is_empty() { self.node.to_string() } else { self.name.clone() }
    }
}

/// The set of validators.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Validators {
    /// Rises whenever a validator is added or removed; 0 = none has been added yet.
    #[n(0)]
    pub version: u64,
    /// The validators, in ascending order of key.
    #[n(1)]
    pub set: Vec<Validator>,
    /// Keys of removed validators that had connected, the last removed one at the end.
    #[n(2)]
    pub former: Vec<NodeId>,
    /// The keys of this and of earlier sets, by version, the newest last. Certificates name the version of their set.
    #[n(3)]
    pub sets: Vec<(u64, Vec<NodeId>)>,
    /// The sets of earlier incarnations of the cluster, the latest last, so that their certificates can still be
    /// verified.
    #[n(4)]
    pub earlier: Option<Vec<EarlierSets>>,
    #[n(5)]
    pub past: Option<PastRecords>,
    /// The tenures and withdrawals of `sets`.
    #[n(6)]
    pub limits: Option<SetLimits>,
    /// The end that the last restore has given. An incarnation whose sets the cluster learns later gets it too.
    #[n(7)]
    pub restore_end: Option<IncarnationEnd>,
}

impl Validators {
    pub fn keys(&self) -> BTreeSet<NodeId> {
        self.set.iter().map(|validator| validator.node).collect()
    }

    /// The keys of the set with this version; `None` if the version never existed or is no longer stored.
    pub fn of_version(&self, version: u64) -> Option<BTreeSet<NodeId>> {
        let set = self.sets.iter().rev().find(|(number, _)| *number == version);
        set.map(|(_, keys)| keys.iter().copied().collect())
    }

    /// The validator with this key.
    pub fn get(&self, node: &NodeId) -> Option<&Validator> {
        self.set.iter().find(|validator| validator.node == *node)
    }
}

/// The least number of signatures that makes a quorum of `n` validators: more than two thirds. While fewer than a third
/// of the validators are faulty, any two quorums share an honest one.
pub const fn least_quorum(n: usize) -> usize {
    2 * n / 3 + 1
}

/// A validator connects for the first time. It signs nothing before this is in the log, so that the cluster notices if
/// the validator later loses its table of signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ValidatorConnected {
    #[n(0)]
    pub validator: NodeId,
}

/// A validator has compiled and self-tested a signing policy, or cannot run it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PolicyReadiness {
    #[n(0)]
    pub validator: NodeId,
    #[n(1)]
    pub policy: Digest,
    /// Why the validator cannot run the policy; `None` if it can.
    #[n(2)]
    pub error: Option<String>,
}

/// An attestation with its signature.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignedAttestation {
    /// [`Attestation`] as CBOR, as received.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub payload: Vec<u8>,
    /// Signature over the payload.
    #[n(1)]
    pub signature: Signature,
}

/// Evidence of equivocation: a validator signed two roots for the same batch and attempt.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Evidence {
    #[n(0)]
    pub validator: NodeId,
    #[n(1)]
    pub first: SignedAttestation,
    #[n(2)]
    pub second: SignedAttestation,
    /// Time set by the leader, ms since 1970.
    #[n(3)]
    pub now_ms: u64,
}

/// Why [`Evidence`] proves nothing. The texts are part of a [`Rejection`], so all releases must agree on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EvidenceError {
    Undecodable,
    /// The attestations differ in cluster, batch or attempt.
    Unrelated,
    SameRoot,
    Signature,
}

impl fmt::Display for EvidenceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Undecodable => "an attestation cannot be decoded",
            Self::Unrelated => "the attestations are for different clusters, batches or attempts",
            Self::SameRoot => "both attestations have the same root, so they do not conflict",
            Self::Signature => "a signature does not verify",
        })
    }
}

impl core::error::Error for EvidenceError {}

impl Evidence {
    /// Returns both attestations if they prove equivocation: two roots for the same cluster, batch and attempt.
    pub fn check(&self) -> Result<(Attestation, Attestation), EvidenceError> {
        let read = |attested: &SignedAttestation| minicbor::decode::<Attestation>(&attested.payload);
        let (Ok(first), Ok(second)) = (read(&self.first), read(&self.second)) else {
            return Err(EvidenceError::Undecodable);
        };

        if (&first.cluster, first.batch, first.attempt) != (&second.cluster, second.batch, second.attempt) {
            return Err(EvidenceError::Unrelated);
        }
        if first.root == second.root {
            return Err(EvidenceError::SameRoot);
        }

        let signed = |attested: &SignedAttestation| {
            verify(&self.validator, ATTESTATION_TYPE, &attested.payload, &attested.signature)
        };
        if !signed(&self.first) || !signed(&self.second) {
            return Err(EvidenceError::Signature);
        }
        Ok((first, second))
    }
}

impl State {
    /// Number of signatures that seal a batch: the setting `records.quorum`, but at least [`least_quorum`], and at most
    /// the number of validators.
    pub fn quorum(&self) -> usize {
        self.quorum_with(self.meta.settings.quorum)
    }

    /// The [quorum](Self::quorum) with this value of the setting.
    pub fn quorum_with(&self, setting: u64) -> usize {
        let n = self.validators.set.len();
        let wanted = usize::try_from(setting).unwrap_or(n);
        wanted.clamp(least_quorum(n).min(n), n)
    }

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
        let why = readiness.error.as_deref().map(|why| crate::policies::stage::truncate(why, REASON_BYTES));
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
