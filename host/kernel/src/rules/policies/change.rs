//! The lines of the change log about a change of the active policy. They name both policies by their digests, under which the
//! store keeps their configs.

use super::name_of;
use crate::model::policies::PolicyChangeKind;
use crate::{ChangeLogEntry, ChangeSubject, Digest, Feature, State};

impl State {
    /// A line of the change log about a change of policies, without its author and reason.
    pub(crate) fn policy_change(
        &self,
        subject: ChangeSubject,
        kind: PolicyChangeKind,
        from: Option<Digest>,
        to: Option<Digest>,
    ) -> ChangeLogEntry {
        ChangeLogEntry {
            now_ms: self.clock.stamp_ms,
            policy_change: self.has(Feature::PolicyChangeKinds).then_some(kind),
            interval_ms: self.logged_interval_ms(),
            ..ChangeLogEntry::new(subject, name_of(from), name_of(to))
        }
    }

    /// See [`ChangeLogEntry::interval_ms`].
    pub(crate) fn logged_interval_ms(&self) -> Option<u64> {
        self.has(Feature::LoggedInterval).then_some(self.settings.active.interval_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::policies::{FaultKind, Slot};
    use crate::transcripts::world::{SimulatedRound, World, policy};
    use crate::{Command, FeatureLevel, Operation, Outcome, RowWrite, SettingChange, Settings};

    fn lines(outcome: Outcome) -> Vec<ChangeLogEntry> {
        let line = |write| if let RowWrite::Change(line) = write { Some(line) } else { None };
        outcome.writes.into_iter().filter_map(line).collect()
    }

    /// The kinds and policies of all lines, in a cluster that activates a policy, takes it back, and lets it fail.
    fn changes(level: FeatureLevel) -> Vec<(PolicyChangeKind, Digest, Digest)> {
        let mut world = World::at_level(level, Settings::default(), &["flat"]);
        world.apply(Command::Join(world.join("A"))).reply.unwrap();
        world.settle(&SimulatedRound::default());
        world.stage("count", true);

        let activate = Operation::Activate { slot: Slot::Reward, policy: policy("count"), round: None };
        let rollback = Operation::Rollback(Slot::Reward);
        let mut all = Vec::new();
        for (operation, rounds) in [(&activate, 0), (&rollback, 0), (&activate, 2), (&rollback, 2), (&activate, 2)] {
            all.extend(lines(world.operate("", operation.clone())));
            (0..rounds).for_each(|_| drop(world.settle(&SimulatedRound::default())));
        }

        let failing = SimulatedRound { reward_fault: Some(FaultKind::Trap), ..SimulatedRound::default() };
        (0..3).for_each(|_| all.extend(lines(world.settle(&failing))));

        let summary =
            |line: ChangeLogEntry| Some((line.policy_change?, line.from.parse().ok()?, line.to.parse().ok()?));
        all.into_iter().filter_map(summary).collect()
    }

    #[test]
    fn a_line_has_both_policies_and_tells_a_rollback_from_an_activation() {
        use PolicyChangeKind::{Activation, AutomaticRollback, Cancellation, Rollback};
        let on = |kind| (kind, policy("flat"), policy("count"));
        let back = |kind| (kind, policy("count"), policy("flat"));
        let expected = [
            on(Activation),
            back(Cancellation),
            on(Activation),
            back(Rollback),
            on(Activation),
            back(AutomaticRollback),
        ];
        assert_eq!(changes(FeatureLevel(15)), expected);
        assert_eq!(changes(FeatureLevel::NEWEST), expected[..5]);
        assert_eq!(changes(FeatureLevel::FOUR), [], "supers of earlier releases store the same rows");
    }

    #[test]
    fn the_line_of_a_setting_has_the_length_of_a_round() {
        let mut world = World::create(Settings::default(), &[]);
        let change = SettingChange { key: "guardrails.probation_rounds".into(), value: "4".into() };
        let line = lines(world.operate("", Operation::ChangeSettings(vec![change]))).remove(0);
        assert_eq!((&*line.from, &*line.to, line.interval_ms), ("10", "4", Some(10_000)));
    }
}
