//! The queue: the members that are pinged. It changes only when a round is settled or the cluster is restored.
//!
//! At a settlement, members that said goodbye, were banned or became outdated leave the queue, and members that joined
//! enter it. A member that has been out of the queue for `forget_days` and has no earned points is forgotten. Keys cost
//! nothing, so the table of members would otherwise grow without end.

use alloc::vec::Vec;

use crate::base::id::{MemberNumber, NodeId, RoundId};
use crate::base::limits::BLOCK_MEMBERS;
use crate::base::standing::Standing;
use crate::base::units::Points;
use crate::machine::outcome::{ClusterEvent, MemberStatus, RowWrite};
use crate::machine::state::{Effects, State};
use crate::members::{Hot, QueueState, network};
use crate::policies::Memory;
use crate::policies::decide::Slot;
use crate::round::Presence;

impl State {
    /// Moves members in and out of the queue, and forgets members that left long ago.
    pub(crate) fn update_queue(&mut self, round: RoundId, fx: &mut Effects) {
        let keep_rounds = self.meta.settings.rounds_in_days(self.meta.settings.forget_days);
        let stamp_ms = self.meta.stamp_ms;
        let mut queue = Vec::with_capacity(self.queue.len() + self.meta.joins as usize);
        let mut disconnected = Vec::new();
        let mut forgotten = Vec::new();
        for (node, member) in self.members.iter_mut() {
            // Nearly all members simply stay. Their profiles need not be read.
            let Hot { queue_state, standing, is_overridden, .. } = member.hot;
            if queue_state == QueueState::Queued && standing != Standing::Banned && !is_overridden {
                queue.push(*node);
                continue;
            }
            let rounds_absent = member.rounds_absent(round);
            let has_unexpired_request = member.has_unexpired_request(stamp_ms);
            let hot = &mut member.hot;
            let before = hot.queue_state;
            hot.queue_state = match before {
                QueueState::Out | QueueState::OutOutdated => before,
                _ if hot.standing == Standing::Banned => QueueState::Out,
                QueueState::Entering => {
                    // The member may connect to other supers than before it left.
                    (hot.last_pinged_by, hot.excused_absence_rounds) = (0, 0);
                    QueueState::Queued
                }
                QueueState::Queued => QueueState::Queued,
                QueueState::Leaving => QueueState::Out,
                QueueState::Outdated => QueueState::OutOutdated,
            };
            if hot.queue_state == QueueState::Queued {
                queue.push(*node);
            } else if !before.is_out() {
                hot.left_at = round;
                hot.presence = Presence::Unknown;
                hot.trusted_up = false;
                hot.rtt_us = 0;
                disconnected.push(*node);
            } else if hot.earned == Points::ZERO
                && rounds_absent > keep_rounds
                && !has_unexpired_request
                // If rounds have become longer, the member may have left less than `forget_days` ago. It must not be
                // forgotten while its last claim can be retried, because the retry would count as a new claim.
                && member.profile.claim.as_ref().is_none_or(|claim| claim.expires_ms <= stamp_ms)
            {
                forgotten.push(*node);
                continue;
            }
            if hot.queue_state != before || hot.is_overridden {
                hot.is_overridden = false;
                fx.store_hot(member.profile.number);
            }
        }
        for node in forgotten {
            self.forget_member(node, fx);
        }
        self.queue = queue.into();
        if !disconnected.is_empty() {
            fx.events.push(ClusterEvent::Disconnect(disconnected));
        }
    }

    /// Deletes all rows of a member.
    pub(crate) fn forget_member(&mut self, node: NodeId, fx: &mut Effects) {
        let Some(member) = self.members.remove(&node) else { return };
        let number = member.profile.number;
        self.numbers.remove(&number);
        self.leave_network_group(network(&member.profile.ip));
        fx.writes.push(RowWrite::Profile(node, None));
        fx.store_hot(number);
        for slot in Slot::ALL {
            for saved in [false, true] {
                self.clear_memory(slot, saved, number, fx);
            }
        }
    }

    /// Clears a policy's memory of a member. `saved`: whether to clear the saved memory of the previous policy instead
    /// of the active policy's memory.
    pub(crate) fn clear_memory(&mut self, slot: Slot, saved: bool, number: MemberNumber, fx: &mut Effects) {
        let block = number.0 / BLOCK_MEMBERS;
        let state = self.slot_mut(slot);
        let memory = if saved { &mut state.saved_memory } else { &mut state.memory };
        if memory.clear(number) {
            memory.drop_if_zero(block);
            if saved && memory.blocks.is_empty() {
                // The row size of saved memory follows from its blocks. Without blocks it is 0, as after a restart.
                *memory = Memory::default();
            }
            fx.cleared_blocks.insert((slot, saved, block));
        }
    }

    /// The status that a member receives after a settlement.
    #[must_use]
    pub fn member_status(&self, node: &NodeId) -> Option<MemberStatus> {
        let member = self.members.get(node)?;
        Some(MemberStatus {
            node: *node,
            round: self.meta.settled,
            presence: member.hot.presence,
            standing: member.hot.standing,
            reason: member.profile.reason.clone(),
            earned: member.hot.earned,
            wallet: self.wallets.get(node).map_or(Points::ZERO, |wallet| wallet.balance),
            until: Some(member.hot.until).filter(|until| *until > RoundId(0)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::command::{Command, Operation};
    use crate::machine::settings::Settings;
    use crate::scripts::world::{SimulatedRound, World, node};

    #[test]
    fn a_memory_block_is_deleted_with_its_last_row() {
        let mut world = World::create(Settings::default(), &["strikes"]);
        let join = world.join("A");
        world.apply(Command::Join(join));
        world.settle(&SimulatedRound::default());
        world.settle(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() });
        assert_eq!(world.state.slot(Slot::Ban).memory.blocks.len(), 1);
        let lifted = world.operate("", Operation::LiftNodes(vec![node("A")]));
        assert!(world.state.slot(Slot::Ban).memory.blocks.is_empty());
        let deletion = RowWrite::Memory { slot: Slot::Ban, saved: false, block: 0, bytes: None };
        assert!(lifted.writes.contains(&deletion));
    }

    #[test]
    fn a_memory_block_is_stored_once_however_many_rows_are_cleared() {
        let mut world = World::create(Settings::default(), &["strikes"]);
        for name in ["A", "B", "C"] {
            let join = world.join(name);
            world.apply(Command::Join(join));
        }
        world.settle(&SimulatedRound::default());
        let down = ["A", "B", "C"].map(node).into();
        world.settle(&SimulatedRound { down, ..SimulatedRound::default() });
        let lifted = world.operate("", Operation::LiftNodes(vec![node("A"), node("B")]));
        let stored = world.state.slot(Slot::Ban).memory.blocks.get(&0).cloned();
        assert!(stored.is_some(), "the memory of C stays");
        let is_memory = |write: &&RowWrite| matches!(write, RowWrite::Memory { .. });
        let writes: Vec<_> = lifted.writes.iter().filter(is_memory).collect();
        assert_eq!(writes, [&RowWrite::Memory { slot: Slot::Ban, saved: false, block: 0, bytes: stored }]);
    }
}
