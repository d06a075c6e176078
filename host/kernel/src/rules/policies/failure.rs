//! Remembers the faults of a slot's policies until an operator activates or rolls back a policy, and decides when a
//! slot counts as failing. Nothing is stored below feature level 7.
//!
//! A fault's message is only in the round's record. Releases word it differently, so it cannot be part of the state.

use crate::base::limits::{FAILING_MS, FAILING_ROLLBACK_MS, FAULT_WINDOW_ROUNDS};
use crate::model::checks::CheckMode;
use crate::model::policies::{FaultKind, FaultSeries, PolicyFailure, Slot, SlotRow};
use crate::{Feature, State};

impl SlotRow {
    /// The failures since an operator last chose the slot's policy, oldest first.
    pub fn failures(&self) -> &[PolicyFailure] {
        self.failures.as_deref().unwrap_or_default()
    }

    /// Notes that the active policy stays, although its faults had scheduled a rollback.
    pub(super) fn note_cancelled_rollback(&mut self) {
        for failure in self.failures.iter_mut().flatten().filter(|failure| Some(failure.policy) == self.active) {
            failure.caused_rollback = false;
        }
    }
}

impl State {
    /// Stores a fault of the slot's active policy in the last settled round.
    pub(crate) fn note_failure(&mut self, slot: Slot, kind: Option<FaultKind>, rolls_back: bool) {
        if !self.has(Feature::PolicyFailures) {
            return;
        }

        let Some((policy, active)) = self.active(slot) else { return };
        let name = active.description.name.clone();
        let round = self.rounds.settled;
        let time_ms = self.rounds.settled_ms;
        let has_series = slot != Slot::Signing && self.has(Feature::GuardedPolicies);
        let series = has_series.then(|| self.continue_series(slot));

        let row = self.policies.row_mut(slot);
        let failures = row.failures.get_or_insert_default();
        // The list stays short: it has one entry for each kind, and an activation empties it.
        let earlier = failures.iter().position(|failure| failure.policy == policy && failure.kind == kind);
        let earlier = earlier.map(|at| failures.remove(at));
        let caused_rollback = rolls_back || earlier.is_some_and(|failure| failure.caused_rollback);

        failures.push(PolicyFailure { policy, name, kind, round, time_ms, caused_rollback, series });
    }

    /// The series of faults after one more in the last settled round.
    fn continue_series(&self, slot: Slot) -> FaultSeries {
        match self.recent_failure(slot).and_then(|failure| failure.series) {
            Some(series) => FaultSeries { rounds: series.rounds.saturating_add(1), ..series },
            None => FaultSeries { first_round: self.rounds.settled, rounds: 1 },
        }
    }

    /// The latest recent failure of a slot. One that caused an automatic rollback is recent for longer, and has
    /// priority unless the active policy fails too.
    pub fn recent_failure(&self, slot: Slot) -> Option<&PolicyFailure> {
        let is_recent = |failure: &&PolicyFailure| {
            let period_ms = if failure.caused_rollback { FAILING_ROLLBACK_MS } else { FAILING_MS };
            self.rounds.settled_ms.saturating_sub(failure.time_ms) < period_ms
                || self.rounds.settled.since(failure.round) < FAULT_WINDOW_ROUNDS
        };
        let row = &self.slot(slot).row;
        let priority = |failure: &&PolicyFailure| (Some(failure.policy) == row.active, failure.caused_rollback);
        row.failures().iter().filter(is_recent).max_by_key(priority)
    }

    /// Whether a policy of the slot has failed recently. Below feature level 7, only the last rounds are known.
    pub fn is_failing(&self, slot: Slot) -> bool {
        if self.has(Feature::PolicyFailures) {
            return self.recent_failure(slot).is_some();
        }
        let row = &self.slot(slot).row;
        let is_called = slot != Slot::Check || self.check_mode() != CheckMode::Off;
        is_called && (row.faults_in_a_row.is_some() || !row.faults.is_empty())
    }

    /// Moves the times of failures back with the cluster's time, so that they do not stay recent until it returns.
    pub(crate) fn rewind_failures(&mut self, to_ms: u64) {
        for slot in Slot::ALL {
            for failure in self.policies.row_mut(slot).failures.iter_mut().flatten() {
                failure.time_ms = failure.time_ms.min(to_ms);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcripts::world::{SimulatedRound, World, policy};
    use crate::{Command, FeatureLevel, Operation, RoundId, Settings};

    /// `row:3,5` decides from round 3 on, and `strikes` is the previous policy.
    fn world(interval_ms: u64) -> World {
        world_at(FeatureLevel::NEWEST, interval_ms)
    }

    fn world_at(level: FeatureLevel, interval_ms: u64) -> World {
        let mut world = World::at_level(level, Settings { interval_ms, ..Settings::default() }, &["strikes"]);
        world.apply(Command::Join(world.join("A"))).reply.unwrap();
        world.stage("row:3,5", true);
        settle(&mut world, 1, None);
        world.operate("", Operation::Activate { slot: Slot::Ban, policy: policy("row:3,5"), round: None });
        settle(&mut world, 1, None);
        world
    }

    fn settle(world: &mut World, rounds: usize, ban_fault: Option<FaultKind>) {
        for _ in 0..rounds {
            world.settle(&SimulatedRound { ban_fault, ..SimulatedRound::default() }).reply.unwrap();
        }
    }

    #[test]
    fn one_fault_is_recent_for_fifteen_minutes_and_at_least_ten_rounds() {
        for (interval_ms, rounds) in [(60_000, 15), (3_600_000, 10)] {
            let mut world = world(interval_ms);
            settle(&mut world, 1, Some(FaultKind::Deadline));
            settle(&mut world, rounds - 1, None);
            assert!(world.state.is_failing(Slot::Ban) && !world.state.is_failing(Slot::Reward));

            settle(&mut world, 1, None);
            assert!(!world.state.is_failing(Slot::Ban));
            assert_eq!(world.state.slot(Slot::Ban).row.failures().len(), 1, "the fault is still listed");
        }
    }

    #[test]
    fn a_failing_policy_stays_and_its_series_has_faults_of_all_kinds_until_the_alert_ends() {
        let mut world = world(60_000);
        let series = |world: &World| world.state.recent_failure(Slot::Ban).unwrap().series.unwrap();
        settle(&mut world, 12, Some(FaultKind::Trap));
        settle(&mut world, 2, None);
        settle(&mut world, 12, Some(FaultKind::Deadline));
        assert_eq!(world.state.slot(Slot::Ban).row.target(), Some(policy("row:3,5")));
        assert_eq!(series(&world), FaultSeries { first_round: RoundId(3), rounds: 24 });

        settle(&mut world, 15, None);
        settle(&mut world, 1, Some(FaultKind::Trap));
        assert_eq!(series(&world), FaultSeries { first_round: RoundId(44), rounds: 1 });
    }

    #[test]
    fn an_automatic_rollback_is_recent_for_a_day_and_listed_until_an_activation() {
        let mut world = world_at(FeatureLevel(15), 3_600_000);
        settle(&mut world, 4, Some(FaultKind::Trap));
        settle(&mut world, 23, None);
        assert_ne!(world.state.slot(Slot::Ban).row.active, Some(policy("row:3,5")));
        let failure = world.state.recent_failure(Slot::Ban).unwrap();
        assert_eq!((failure.policy, failure.round, failure.caused_rollback), (policy("row:3,5"), RoundId(6), true));

        settle(&mut world, 1, None);
        assert!(!world.state.is_failing(Slot::Ban));
        assert_eq!(world.state.slot(Slot::Ban).row.failures().len(), 1);

        world.stage("row:2,4", true);
        let activate = Operation::Activate { slot: Slot::Ban, policy: policy("row:2,4"), round: None };
        world.operate("corrected", activate).reply.unwrap();
        settle(&mut world, 2, None);
        assert_eq!(world.state.slot(Slot::Ban).row.failures, None);
    }

    #[test]
    fn a_fault_of_the_active_policy_comes_before_an_earlier_rollback() {
        let mut world = world_at(FeatureLevel(15), 10_000);
        settle(&mut world, 4, Some(FaultKind::Trap));
        settle(&mut world, 2, None);

        assert_eq!(world.state.recent_failure(Slot::Ban).unwrap().policy, policy("row:3,5"));
        settle(&mut world, 1, Some(FaultKind::Trap));
        assert_eq!(world.state.recent_failure(Slot::Ban).unwrap().policy, policy("strikes"));
    }

    #[test]
    fn a_rewind_moves_the_time_of_a_failure() {
        let mut world = world(10_000);
        settle(&mut world, 1, Some(FaultKind::Trap));
        world.state.rewind_failures(5);
        assert_eq!(world.state.slot(Slot::Ban).row.failures()[0].time_ms, 5);
    }

    #[test]
    fn an_earlier_level_stores_no_failure_but_knows_the_last_rounds() {
        let mut world = World::at_level(FeatureLevel::SIX, Settings::default(), &["row:3,5"]);
        settle(&mut world, 1, Some(FaultKind::Trap));
        settle(&mut world, 1, None);
        assert!(world.state.is_failing(Slot::Ban));
        assert_eq!(world.state.slot(Slot::Ban).row.failures, None);
    }
}
