//! The queue: the members that are pinged. It changes only when a round is settled or the cluster is restored.
//!
//! At a settlement, members that said goodbye, were banned or became outdated leave the queue, and members that joined
//! enter it. A member that has been out of the queue for `forget_days` is forgotten, and its points go to its
//! wallet. Keys cost nothing, so abandoned ones would otherwise fill the table of members and their network's quota.

use alloc::vec::Vec;

use crate::base::id::{MemberNumber, NodeId, RoundId};
use crate::base::limits::{BLOCK_MEMBERS, REMOVED_MEMBERS};
use crate::base::standing::Standing;
use crate::base::units::Points;
use crate::machine::features::FeatureLevel;
use crate::machine::outcome::{ClusterEvent, MemberStatus, RowWrite};
use crate::machine::state::{Effects, State};
use crate::members::{ABSENCE_COUNTED, Hot, QueueState, network};
use crate::policies::Memory;
use crate::policies::decide::Slot;
use crate::round::Presence;

impl State {
    /// Moves members in and out of the queue, and forgets members that left long ago.
    pub(crate) fn update_queue(&mut self, round: RoundId, fx: &mut Effects) {
        let keep_rounds = self.meta.settings.rounds_in_days(self.meta.settings.forget_days);
        let confirmed_ms = self.meta.confirmed_ms();
        let removes_abandoned = self.has_level(FeatureLevel::FIVE);
        let payout_wait = self.payout_wait();
        let mut queue = Vec::with_capacity(self.queue.len() + self.meta.joins as usize);
        let mut disconnected = Vec::new();
        let mut forgotten = Vec::new();
        for (node, member) in self.members.iter_mut() {
            // Nearly all members simply stay. Their profiles need not be read.
            let Hot { queue_state, standing, is_overridden, excused_absence_rounds, last_up, age, .. } = member.hot;
            // Not every policy bans a member that is gone.
            let is_abandoned = removes_abandoned
                && excused_absence_rounds == ABSENCE_COUNTED
                && round.since(last_up).min(age.into()) > keep_rounds;
            if queue_state == QueueState::Queued && standing != Standing::Banned && !is_overridden && !is_abandoned {
                queue.push(*node);
                continue;
            }
            let rounds_absent = member.rounds_absent(round);
            // The same holds for those that have left, until they can be forgotten.
            if queue_state.is_out() && rounds_absent <= keep_rounds && !is_overridden {
                continue;
            }
            let has_unexpired_request = member.has_unexpired_request(confirmed_ms);
            let awaits_payout = payout_wait.holds(member, round);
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
                QueueState::Queued if is_abandoned => QueueState::Out,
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
            } else if (hot.earned == Points::ZERO || removes_abandoned && forgotten.len() < REMOVED_MEMBERS)
                && rounds_absent > keep_rounds
                && !has_unexpired_request
                && !awaits_payout
                // If rounds have become longer, the member may have left less than `forget_days` ago. It must not be
                // forgotten while its last claim can be retried, because the retry would count as a new claim.
                && member.profile.claim.as_ref().is_none_or(|claim| claim.expires_ms <= confirmed_ms)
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

    /// Deletes all rows of a member, except for its wallet.
    pub(crate) fn forget_member(&mut self, node: NodeId, fx: &mut Effects) {
        if self.has_level(FeatureLevel::FIVE) {
            self.move_to_wallet(node, fx);
        }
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
    fn a_member_that_no_policy_bans_leaves_the_queue_after_a_long_absence() {
        let mut world = World::create(Settings { interval_ms: 3_600_000, forget_days: 1, ..Settings::default() }, &[]);
        world.raise_level(FeatureLevel::FIVE);
        world.apply(Command::Join(world.join("A")));
        (0..2).for_each(|_| drop(world.settle(&SimulatedRound::default())));
        let mut absent_rounds = 0;
        while !world.state.queue.is_empty() && absent_rounds < 100 {
            let mut settle =
                world.settlement(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() });
            (settle.report.pinged, settle.report.facts) = (vec![0], vec![crate::round::fact::ABSENT]);
            world.apply(Command::Settle(Box::new(settle))).reply.unwrap();
            absent_rounds += 1;
        }
        assert_eq!(absent_rounds, 25);
    }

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
