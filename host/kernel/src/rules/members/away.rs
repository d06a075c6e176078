//! The time for which each follower has been switched off. Policies see only the queue, so they could not count it.
//! See `protocol.md#goodbye`.
//!
//! The cluster has one clock, which advances by the length of a round, and each member has a stopwatch on it. So a
//! member that stays away is not stored again in each round, and a jump of the cluster's time changes nothing.

use crate::model::members::{Absence, Member, QueueState};
use crate::{Feature, NodeId, RoundRecord, Standing, State};

impl State {
    /// Whether a follower is out of the queue by its owner's choice, and without declared maintenance.
    fn is_away(&self, node: &NodeId, member: &Member, now_ms: u64) -> bool {
        member.hot.queue_state == QueueState::Out
            && member.hot.standing != Standing::Banned
            // Nobody knows whether such a follower is off, or cannot find the supers.
            && member.hot.absence != Absence::RemovedBySupers
            && !member.is_listed()
            && self.may_return(node, member)
            && !self.is_in_maintenance(member, now_ms)
    }

    /// Counts a round, before its settlement changes the queue.
    pub(crate) fn count_time_away(&mut self, record: &RoundRecord) {
        if self.members.len() == self.members.queue.len() || !self.has(Feature::TimeAway) {
            return;
        }

        let clock_ms = self.members.away_clock_ms.unwrap_or(0);
        let has_changed = |(node, member): &(&NodeId, &Member)| {
            member.hot.away.is_running != self.is_away(node, member, record.now_ms)
        };
        let changed: Vec<NodeId> = self.members.iter().filter(has_changed).map(|(node, _)| *node).collect();
        for node in changed {
            let Some(member) = self.members.get_mut(&node) else { continue };
            member.hot.away = member.hot.away.toggled(clock_ms);
        }

        let could_return = !record.guard_result.is_suspect() && self.check_queue_capacity(false, false).is_ok();
        if could_return {
            self.members.advance_away_clock(self.settings.active.interval_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::model::members::OwnerAction;
    use crate::model::rounds::cause;
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{Command, Leave, Operation, RowWrite, Settings};

    /// A cluster with rounds of 10 s, whose member A has just left.
    fn cluster() -> World {
        let mut world = World::create(Settings::default(), &[]);
        join_and_leave(&mut world);
        world
    }

    fn join_and_leave(world: &mut World) {
        world.apply(Command::Join(world.join("A"))).reply.unwrap();
        seconds_away_after(world, 3, 0);
        world.apply(Command::Leave(Leave { node: node("A"), now_ms: world.now_ms })).reply.unwrap();
        seconds_away_after(world, 1, 0);
    }

    fn seconds_away_after(world: &mut World, rounds: u32, causes: u8) -> u64 {
        for _ in 0..rounds {
            world.settle(&SimulatedRound { causes, ..SimulatedRound::default() }).reply.unwrap();
        }
        world.state.away_ms(&world.state.members[&node("A")]) / 1_000
    }

    #[test]
    fn absences_add_up_without_storing_the_member_in_each_round() {
        let mut world = cluster();
        assert_eq!(seconds_away_after(&mut world, 4, 0), 40);
        let writes = world.settle(&SimulatedRound::default()).writes;
        assert!(!writes.iter().any(|write| matches!(write, RowWrite::Hot(..))));
        join_and_leave(&mut world);
        assert_eq!(seconds_away_after(&mut world, 2, 0), 70);
    }

    #[test]
    fn the_supers_faults_and_a_ban_are_no_time_away() {
        let mut world = cluster();
        assert_eq!(seconds_away_after(&mut world, 3, cause::LAG), 0);
        world.now_ms += 3_600_000;
        assert_eq!(seconds_away_after(&mut world, 1, 0), 10, "a pause of the cluster is one round");
        world.change_meta(|meta| meta.settings.members = 1);
        world.apply(Command::Join(world.join("B"))).reply.unwrap();
        assert_eq!(seconds_away_after(&mut world, 3, 0), 10, "the queue is full");

        let mut world = cluster();
        world.operate("abuse", Operation::Ban { node: node("A"), rounds: 2 }).reply.unwrap();
        assert_eq!(seconds_away_after(&mut world, 5, 0), 0);
    }

    #[test]
    fn maintenance_is_no_time_away() {
        let mut world = cluster();
        let window = OwnerAction::DeclareMaintenance { start_ms: None, duration_ms: 100_000 };
        world.apply(world.owner_request(node("A"), window)).reply.unwrap();
        assert_eq!(seconds_away_after(&mut world, 12, 0), 10, "only the round before the window counts");
        assert_eq!(seconds_away_after(&mut world, 3, 0), 40);
    }
}
