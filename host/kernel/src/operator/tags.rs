//! Tags: optimistic concurrency control for operators.
//!
//! A tag is a digest of a part of the state. A client that reads the part gets its tag. A decision that names a tag
//! applies only if the part still has that tag. `apply` checks this, so no other change can happen in between.
//!
//! Tags cover only data that operators change: settings, policies, validators, and the class and labels of a member.
//! Strikes and points change in every round, so a tag that covered them would soon be outdated. A few rounds do
//! change the tag of the policies, because they write the row of a slot: for example at a fault, and after a switch.

use minicbor::Encode;

use crate::base::cbor;
use crate::operator::properties::Target;
use crate::policies::SlotRow;
use crate::{Digest, Effects, Feature, NodeId, Operate, Operation, Rejection, Reply, State};

impl State {
    /// The tag of the active and the scheduled settings.
    pub fn settings_tag(&self) -> Digest {
        let meta = &self.meta;
        let settings = (&meta.settings_version, &meta.settings, &meta.settings_next);
        match &meta.versions_next {
            Some(versions) => tag(1, &(settings, versions)),
            None => tag(1, &settings),
        }
    }

    /// The tag of the slots, of all policies that are staged or in use, and of the supers that must acknowledge them.
    pub fn policies_tag(&self) -> Digest {
        // A policy may get its first member at any time, which must not make an operator's request stale.
        let slots: Vec<_> = self.slots.iter().map(|slot| SlotRow { has_decided: None, ..slot.row.clone() }).collect();
        let policies: Vec<_> = self.policies.iter().collect();
        let seats: Vec<_> = self.meta.seats.iter().map(|row| (row.seat, row.holder.node)).collect();
        match &self.meta.approvers {
            Some(approvers) => tag(2, &(slots, policies, seats, approvers)),
            None => tag(2, &(slots, policies, seats)),
        }
    }

    /// The tag of a member's class and labels; `None` if there is no such member.
    pub fn member_tag(&self, node: &NodeId) -> Option<Digest> {
        let member = self.members.get(node)?;
        let profile = &member.profile;
        let labels = member.labels();
        if self.has(Feature::LabelsInTag) && !labels.is_empty() {
            return Some(tag(3, &(node, profile.number, profile.class, labels)));
        }
        Some(tag(3, &(node, profile.number, profile.class)))
    }

    /// The tag of the set of validators, with their names and addresses.
    pub fn validators_tag(&self) -> Digest {
        // Validators with limits give up records all the time, which must not make an operator's request stale.
        if self.has(Feature::ReturnedRecords) && self.validators.past.is_some() {
            let mut validators = self.validators.clone();
            validators.past = None;
            return tag(4, &validators);
        }
        tag(4, &self.validators)
    }

    fn target_of(&self, operation: &Operation) -> Option<Target> {
        let has_tag = |target: &Target| self.has(Feature::LabelsInTag) || !matches!(target, Target::Labels(_));
        operation.properties().target.filter(has_tag)
    }

    /// The tag of the data that an operation changes; `None` if that data has no tag.
    pub fn tag_for(&self, operation: &Operation) -> Option<Digest> {
        match self.target_of(operation)? {
            Target::Settings => Some(self.settings_tag()),
            Target::Policies => Some(self.policies_tag()),
            Target::Class(node) | Target::Labels(node) => self.member_tag(&node),
            Target::Validators => Some(self.validators_tag()),
        }
    }

    /// Applies a decision, if its subject still has the expected tag.
    pub(crate) fn operate_if(
        &mut self,
        expected: Digest,
        operate: &Operate,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        match self.tag_for(&operate.operation) {
            Some(tag) if tag != expected && effects.checks_tags() => Err(Rejection::Changed { tag }),
            Some(_) => self.operate(operate, effects),
            // An unknown member has no tag. `operate` rejects the decision with the reason.
            None if self.target_of(&operate.operation).is_some() => self.operate(operate, effects),
            None => Err(Rejection::Malformed { what: "the tag: this operation does not accept one".into() }),
        }
    }
}

fn tag<T: Encode<()>>(kind: u8, part: &T) -> Digest {
    Digest::of(&cbor::to_bytes((kind, part)))
}

#[cfg(test)]
mod tests;
