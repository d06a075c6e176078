//! Tags: optimistic concurrency control for operators.
//!
//! A tag is a digest of a part of the state. A client that reads the part gets its tag. A decision that names a tag
//! applies only if the part still has that tag. `apply` checks this, so no other change can happen in between.
//!
//! Tags cover only data that operators change; [`Target`] lists it. Strikes and points change in every round, so a tag
//! that covered them would soon be outdated. A few rounds do change a tag: that of the policies at a fault and after a
//! switch, and that of a member when its ban or suspension begins, or when it returns from one.

use minicbor::Encode;

use crate::base::cbor;
use crate::model::operation_properties::Target;
use crate::model::policies::SlotRow;
use crate::{Digest, Effects, Feature, NodeId, Operate, Operation, Rejection, Reply, Standing, State};

impl State {
    /// The tag of the active and the scheduled settings.
    pub fn settings_tag(&self) -> Digest {
        let settings = (&self.settings.version, &self.settings.active, &self.settings.next);
        match &self.settings.versions_next {
            Some(versions) => tag(1, &(settings, versions)),
            None => tag(1, &settings),
        }
    }

    /// The tag of the slots, of all policies that are staged or in use, and of the supers that must acknowledge them.
    pub fn policies_tag(&self) -> Digest {
        // A policy may get its first member or take points at any time, which must not make an operator's request stale.
        let slots: Vec<_> = self
            .policies
            .slots
            .iter()
            .map(|slot| SlotRow { has_decided: None, large_deductions: None, ..slot.row.clone() })
            .collect();
        let policies: Vec<_> = self.policies.iter().collect();
        let seats: Vec<_> = self.group.seats.iter().map(|row| (row.seat, row.holder.node)).collect();
        match &self.approvals.approvers {
            Some(approvers) => tag(2, &(slots, policies, seats, approvers)),
            None => tag(2, &(slots, policies, seats)),
        }
    }

    /// The tag of a member's class, its labels and the [decisions](Target::Decisions) about it; `None` if there is no such member.
    pub fn member_tag(&self, node: &NodeId) -> Option<Digest> {
        let member = self.members.get(node)?;
        let profile = &member.profile;
        let labels = member.labels();
        if self.has(Feature::SafeDefaults) {
            let ban = member.imposed_ban(self.rounds.settled).map(|ban| (ban.until, ban.reason));
            let is_suspended = member.imposed_standing() == Standing::Suspended;
            let decisions = (ban, is_suspended, member.operator_windows(), profile.approved_endpoint());
            return Some(tag(3, &(node, profile.number, profile.class, labels, decisions)));
        }
        if self.has(Feature::LabelsInTag) && !labels.is_empty() {
            return Some(tag(3, &(node, profile.number, profile.class, labels)));
        }
        Some(tag(3, &(node, profile.number, profile.class)))
    }

    /// The tag of the set of validators, with their names and addresses.
    pub fn validators_tag(&self) -> Digest {
        // Validators with limits give up records all the time, which must not make an operator's request stale.
        if self.has(Feature::ReturnedRecords) && self.records.validators.past.is_some() {
            let mut validators = self.records.validators.clone();
            validators.past = None;
            return tag(4, &validators);
        }
        tag(4, &self.records.validators)
    }

    /// The tag of a key's admission, expulsion or replacement. A key without any of them has a tag too.
    pub fn key_tag(&self, key: &NodeId) -> Digest {
        tag(5, &(key, self.key_status(key)))
    }

    /// The tag of the named operators, and of the join tokens that end with theirs.
    pub fn operators_tag(&self) -> Digest {
        let permits = self.access.permits.iter().flatten().filter(|permit| permit.creator.is_some());
        let digests: Vec<Digest> = permits.map(|permit| permit.digest).collect();
        tag(6, &(&self.access.operators, digests))
    }

    /// The tag of the first page's texts.
    pub fn page_tag(&self) -> Digest {
        tag(7, &self.settings.page)
    }

    /// Whether changes of this data accept a tag at the cluster's feature level.
    pub fn accepts_tag(&self, target: Target) -> bool {
        match target {
            Target::Settings | Target::Policies | Target::Class(_) | Target::Validators => true,
            Target::Labels(_) => self.has(Feature::LabelsInTag),
            Target::Decisions(_) | Target::Key(_) | Target::Operators | Target::Page => self.has(Feature::SafeDefaults),
        }
    }

    fn target_of(&self, operation: &Operation) -> Option<Target> {
        operation.properties().target.filter(|target| self.accepts_tag(*target))
    }

    /// The tag of the data that an operation changes; `None` if that data has no tag.
    pub fn tag_for(&self, operation: &Operation) -> Option<Digest> {
        match self.target_of(operation)? {
            Target::Settings => Some(self.settings_tag()),
            Target::Policies => Some(self.policies_tag()),
            Target::Class(node) | Target::Labels(node) | Target::Decisions(node) => self.member_tag(&node),
            Target::Validators => Some(self.validators_tag()),
            Target::Key(key) => Some(self.key_tag(&key)),
            Target::Operators => Some(self.operators_tag()),
            Target::Page => Some(self.page_tag()),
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
            None => Err(Rejection::malformed("the tag: this operation does not accept one")),
        }
    }
}

fn tag<T: Encode<()>>(kind: u8, part: &T) -> Digest {
    Digest::of(&cbor::to_bytes((kind, part)))
}

#[cfg(test)]
mod tests;
