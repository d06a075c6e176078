//! The queue: the members that are pinged. It changes only when a round is settled or the cluster is restored.
//!
//! At a settlement, members that said goodbye, were banned or became outdated leave the queue, and members that joined
//! enter it. A member that has been out of the queue for `forget_days` is forgotten, unless its points wait for a
//! payout. Keys cost nothing, so abandoned ones would otherwise fill the table of members.

use crate::base::limits::REMOVED_MEMBERS;
use crate::model::members::{Absence, Hot, KeyStatus, Member, QueueState};
use crate::model::points::Wallet;
use crate::model::points::payout::PayoutWait;
use crate::model::policies::Slot;
use crate::model::rounds::{Presence, RoundFacts};
use crate::{ClusterEvent, Effects, Feature, MemberStatus, NodeId, Points, RoundId, Standing, State};

/// What the settlement of one round does with the place of each member.
#[derive(Clone, Copy)]
pub(crate) struct QueueRule {
    round: RoundId,
    keep_rounds: u64,
    removes_abandoned: bool,
    payout_wait: PayoutWait,
}

impl QueueRule {
    pub(crate) fn next_state(&self, hot: &Hot) -> QueueState {
        // Not every policy bans a member that is gone.
        let is_abandoned = self.removes_abandoned
            && hot.absence == Absence::Counted
            && self.round.since(hot.last_up).min(hot.age.into()) > self.keep_rounds;
        match hot.queue_state {
            QueueState::Out | QueueState::OutOutdated => hot.queue_state,
            _ if hot.standing == Standing::Banned => QueueState::Out,
            QueueState::Queued if is_abandoned => QueueState::Out,
            QueueState::Queued | QueueState::Entering => QueueState::Queued,
            QueueState::Leaving => QueueState::Out,
            QueueState::Outdated => QueueState::OutOutdated,
        }
    }

    /// Whether the member is forgotten at a confirmed time, ms since 1970.
    fn forgets(&self, member: &Member, confirmed_ms: u64) -> bool {
        // Nearly all members fail the first two tests, so their profiles need not be read.
        member.hot.queue_state.is_out()
            && member.rounds_absent(self.round) > self.keep_rounds
            && !member.is_on_list()
            && (self.removes_abandoned || member.hot.earned == Points::ZERO)
            && !self.payout_wait.keeps(member, self.round)
            && !member.has_unexpired_request(confirmed_ms)
            // If rounds have become longer, the member may have left less than `forget_days` ago. It must not be
            // forgotten while its last claim can be retried, because the retry would count as a new claim.
            && member.profile.claim.as_ref().is_none_or(|claim| claim.expires_ms <= confirmed_ms)
    }
}

/// Whether the member must stay, because nothing else tells a sync which server was expelled.
pub(super) fn is_expelled_server(member: &Member, wallet: Option<&Wallet>) -> bool {
    member.is_listed() && matches!(wallet.and_then(|wallet| wallet.status.as_deref()), Some(KeyStatus::Expelled { .. }))
}

impl State {
    pub(crate) fn queue_rule(&self, round: RoundId) -> QueueRule {
        let settings = &self.settings.active;
        QueueRule {
            round,
            keep_rounds: settings.rounds_in_days(settings.forget_days),
            removes_abandoned: self.has(Feature::AbandonedMembersLeave),
            payout_wait: self.payout_wait(),
        }
    }

    /// Moves members in and out of the queue, and forgets members that left long ago.
    pub(crate) fn update_queue(&mut self, round: RoundId, effects: &mut Effects) {
        self.queue_listed_members(effects);
        let rule = self.queue_rule(round);
        let confirmed_ms = self.clock.confirmed_ms();
        let mut queue = Vec::with_capacity(self.members.queue.len() + self.members.joins as usize);
        let mut disconnected = Vec::new();
        let mut forgotten = Vec::new();
        let mut served_bans = Vec::new();

        let keeps_expelled_servers = self.has(Feature::SafeDefaults);

        for (node, member) in self.members.iter_mut() {
            // Members with points write more rows, so the rest of them waits for the next settlements.
            if rule.forgets(member, confirmed_ms)
                && !(keeps_expelled_servers && is_expelled_server(member, self.ledger.wallets.get(node)))
                && (member.hot.earned == Points::ZERO || forgotten.len() < REMOVED_MEMBERS)
            {
                forgotten.push(*node);
                continue;
            }
            if member.has_served_ban(round) {
                served_bans.push(*node);
            }

            let hot = &mut member.hot;
            let before = hot.queue_state;
            let after = rule.next_state(hot);
            if after == QueueState::Queued {
                queue.push(*node);
                if before == QueueState::Entering {
                    // The member may connect to other supers than before it left.
                    hot.last_pinged_by = 0;
                    hot.absence = Absence::NONE;
                    hot.is_unseen_since_outage = false;
                    if let Some(seen) = &mut hot.last_seen {
                        seen.facts = RoundFacts::default();
                    }
                }
            } else if !before.is_out() {
                hot.left_at = round;
                hot.presence = Presence::Unknown;
                hot.trusted_up = false;
                hot.rtt_us = 0;
                disconnected.push(*node);
            }

            if after != before || hot.is_overridden {
                (hot.queue_state, hot.is_overridden) = (after, false);
            }
        }

        for node in forgotten {
            self.forget_member(node, effects);
        }
        for node in served_bans {
            self.end_ban(node, self.clock.stamp_ms, effects);
        }

        self.members.replace_queue(queue);
        if !disconnected.is_empty() {
            effects.events.push(ClusterEvent::Disconnect(disconnected));
        }
    }

    /// Deletes all rows of a member, except for its wallet.
    pub(crate) fn forget_member(&mut self, node: NodeId, effects: &mut Effects) {
        if self.has(Feature::RemovalToWallet) {
            self.move_to_wallet(node, effects);
        }
        self.end_ownership(node, effects);

        let Some(member) = self.members.forget(&node) else { return };
        let number = member.profile.number;
        member.close_outages(&node, self.clock.stamp_ms, effects);
        for slot in Slot::ALL {
            self.policies.clear_memories(slot, number);
        }
    }

    /// The status that a member receives after a settlement.
    pub fn member_status(&self, node: &NodeId) -> Option<MemberStatus> {
        let member = self.members.get(node)?;
        Some(MemberStatus {
            node: *node,
            round: self.rounds.settled,
            presence: member.hot.presence,
            standing: member.hot.standing,
            reason: member.profile.reason.clone(),
            earned: member.hot.earned,
            wallet: self.wallet_balance(node),
            until: Some(member.hot.until).filter(|until| *until > RoundId(0)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RowWrite;
    use crate::model::policies::MemoryPlace;
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{Command, Operation, Settings};

    #[test]
    fn a_member_that_no_policy_bans_leaves_the_queue_after_a_long_absence() {
        let mut world = World::create(Settings { interval_ms: 3_600_000, forget_days: 1, ..Settings::default() }, &[]);
        world.apply(Command::Join(world.join("A")));
        (0..2).for_each(|_| drop(world.settle(&SimulatedRound::default())));

        let mut absent_rounds = 0;
        while !world.state.members.queue.is_empty() && absent_rounds < 100 {
            let mut settle =
                world.settlement(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() });
            (settle.report.pinged, settle.report.facts) = (vec![0], vec![crate::model::rounds::fact::ABSENT]);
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
        let deletion = RowWrite::Memory { slot: Slot::Ban, place: MemoryPlace::PRESENT, block: 0, bytes: None };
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
        assert_eq!(
            writes,
            [&RowWrite::Memory { slot: Slot::Ban, place: MemoryPlace::PRESENT, block: 0, bytes: stored }]
        );
    }
}
