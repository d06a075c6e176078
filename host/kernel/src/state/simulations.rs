//! The changes that only simulations make: they take over from the real state, or assume what no command has done.

use super::State;
use crate::model::members::{Labels, OwnerKey, QueueState, Window};
use crate::model::policies::Slot;
use crate::{NodeId, Points, Settings};

/// A member at the start of a policy's test case.
#[derive(Debug)]
pub struct AssumedMember {
    /// `None` keeps its age.
    pub age: Option<u32>,
    pub strikes: u16,
    pub class: u32,
    pub labels: Option<Labels>,
    pub owner: Option<NodeId>,
    pub earned: Points,
}

impl State {
    /// Takes over the limits of policies.
    pub(crate) fn copy_limits(&mut self, settings: &Settings) {
        self.settings.0.active.copy_limits(settings);
    }

    /// Takes over the requests for approvals.
    pub(crate) fn copy_requests(&mut self, real: &Self) {
        self.approvals.0.requests.clone_from(&real.approvals.requests);
        self.attachments.clone_from(&real.attachments);
    }

    /// Takes over the change that is scheduled for a slot, with its policy.
    pub(crate) fn copy_schedule(&mut self, real: &Self, slot: Slot) {
        let from = &real.slot(slot).row;
        let row = &mut self.policies.0.unmarked_slot(slot).row;
        row.scheduled = from.scheduled;
        row.last_rollback.clone_from(&from.last_rollback);
        if let Some((digest, policy)) = from.target().and_then(|digest| real.policies.get_key_value(&digest)) {
            self.policies.0.by_digest.load(*digest, Some(policy.clone()));
        }
    }

    /// Takes over what a member's owner has asked for.
    pub(crate) fn copy_owner_data(&mut self, real: &Self, node: &NodeId) {
        if let Some((member, real)) = self.members.get_mut(node).zip(real.members.get(node)) {
            member.profile.owner.clone_from(&real.profile.owner);
        }
    }

    pub(crate) const fn drop_schedule(&mut self, slot: Slot) {
        self.policies.0.unmarked_slot(slot).row.scheduled = None;
    }

    pub fn assume_member(&mut self, node: &NodeId, assumed: AssumedMember) {
        let Some(member) = self.members.get_mut(node) else { return };
        member.hot.age = assumed.age.unwrap_or(member.hot.age);
        member.hot.strikes = assumed.strikes;
        member.profile.class = assumed.class;
        member.profile.labels = assumed.labels;
        if let Some(owner) = assumed.owner {
            member.profile.owner.get_or_insert_default().key = Some(OwnerKey::new(owner));
        }

        let missing = assumed.earned.minus(member.hot.earned);
        self.ledger.pass_on(&mut member.hot, missing);
    }

    /// Replaces a member's windows of maintenance, without notice and quota.
    pub fn assume_maintenance(&mut self, node: &NodeId, windows: Vec<Window>) {
        if let Some(member) = self.members.get_mut(node) {
            member.profile.owner.get_or_insert_default().windows = windows;
        }
    }

    /// Lets a member of the queue leave, without a limit on its goodbyes.
    pub fn assume_goodbye(&mut self, node: &NodeId) {
        if let Some(member) = self.members.get_mut(node).filter(|member| member.hot.queue_state == QueueState::Queued) {
            member.hot.queue_state = QueueState::Leaving;
        }
    }
}
