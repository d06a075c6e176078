//! What a restore does to members, and how it brings back those of a later state.

use crate::model::members::{Absence, FormerMember, KeyStatus, Labels, OwnerChange, OwnerData, OwnerKey, QueueState};
use crate::model::points::PayoutAddress;
use crate::model::rounds::Presence;
use crate::{ClusterEvent, Effects, Feature, Join, NodeId, State};

impl State {
    /// Removes all members from the queue without a strike. Standing, points, age and memory stay.
    pub(crate) fn detach_members(&mut self) {
        let settled = self.rounds.settled;
        for member in self.members.values_mut() {
            let queue_state = match member.hot.queue_state {
                QueueState::Out | QueueState::OutOutdated => continue,
                QueueState::Entering | QueueState::Queued | QueueState::Leaving => QueueState::Out,
                QueueState::Outdated => QueueState::OutOutdated,
            };
            let hot = &mut *member.hot;
            hot.queue_state = queue_state;
            hot.left_at = settled;
            hot.absence = Absence::RemovedBySupers;
            (hot.presence, hot.trusted_up, hot.rtt_us) = (Presence::Unknown, false, 0);
        }

        self.members.replace_queue(Vec::new());
        self.members.forget_joins();
    }

    pub(crate) fn change_owner_data(&mut self, node: NodeId, change: impl FnOnce(&mut OwnerData)) -> bool {
        let Some(member) = self.members.get_mut(&node) else { return false };
        change(member.profile.owner.get_or_insert_default());
        true
    }

    /// `false` if the key is no member's.
    pub(crate) fn recover_labels(&mut self, node: &NodeId, labels: Option<Labels>) -> bool {
        self.members.get_mut(node).map(|member| member.profile.labels = labels).is_some()
    }

    pub(crate) fn recover_member(&mut self, join: &Join, former_keys: &[(NodeId, u64)]) -> bool {
        let node = join.node;
        let settled = self.rounds.settled;
        // The later state may have had a larger table, and the points of its members need their rows.
        let is_full =
            !self.has(Feature::RestoreBranches) && self.members.len() as u64 >= self.settings.active.known_members();
        if is_full || self.members.contains_key(&node) || self.trusted_nodes().any(|(other, ..)| other == node) {
            return false;
        }

        let group = self.members.enter_network(&join.node, &join.ip);
        self.add_member(join, group, join.now_ms);
        self.restore_owner(node);
        if matches!(self.key_status(&node), Some(KeyStatus::Admitted(_))) {
            self.set_key_status(node, None);
        }

        let Some(member) = self.members.get_mut(&node) else { return false };
        member.hot.left_at = settled;
        member.hot.absence = Absence::RemovedBySupers;
        member.profile.change_service(settled, |_, data| data.declared.clone_from(&join.service));
        if !former_keys.is_empty() {
            member.profile.owner.get_or_insert_default().former_keys = Some(former_keys.into());
        }

        true
    }

    pub(crate) fn recover_owner(
        &mut self,
        node: NodeId,
        owner: Option<OwnerKey>,
        address: Option<PayoutAddress>,
        effects: &mut Effects,
    ) {
        let now_ms = self.clock.stamp_ms;
        if let Some(key) = owner.as_ref().map(|owner| owner.key) {
            self.set_owner(node, key, effects);
            effects.events.push(ClusterEvent::Owner { node, now_ms, change: OwnerChange::OwnerSet(key) });
        }

        if let Some(member) = self.members.get_mut(&node) {
            let data = member.profile.owner.get_or_insert_default();
            (data.key, data.payout_address) = (owner, address);
        } else {
            let former = FormerMember { removed_ms: now_ms, owner, payout_address: address };
            self.ledger.set_former_member(node, Some(former), now_ms);
        }
    }

    pub(crate) fn recover_key(&mut self, old: NodeId, new: NodeId, effects: &mut Effects) -> bool {
        if !self.is_free_key(&new) {
            return false;
        }

        if self.members.contains_key(&old) {
            self.replace_key(old, new, effects);
        } else {
            self.set_key_status(old, Some(KeyStatus::Replaced { time_ms: self.clock.stamp_ms, by: new }));
        }
        true
    }
}
