//! Finds the decisions in a super's files that a restored cluster lacks, before that super gives up its files to rejoin.
//!
//! The cluster knows how far it includes each earlier log. The commands beyond that point are executed again, because only
//! their outcomes show which of them have changed anything. [Payouts](super::payouts) are compared directly.

use super::branches::LogEnd;
use crate::{ChangeSubject, PolicyStep, State};

impl State {
    /// Whether a cluster with these log ends includes this state.
    pub fn is_covered_by(&self, cluster: &[LogEnd]) -> bool {
        !self.is_created() || is_covered(self.log_end(), cluster)
    }
}

pub(crate) fn is_covered(end: LogEnd, cluster: &[LogEnd]) -> bool {
    cluster.iter().any(|known| known.covers(end))
}

/// False for what the supers do on their own, and for what matters only while their group runs.
pub(crate) const fn outlasts_a_restore(subject: &ChangeSubject) -> bool {
    !matches!(
        subject,
        ChangeSubject::Policy(_, PolicyStep::Builtin | PolicyStep::InFile)
            | ChangeSubject::Permit(_)
            | ChangeSubject::PermitRevoked(_)
            | ChangeSubject::SuperPromoted(_)
            | ChangeSubject::SuperRemoved(_)
            | ChangeSubject::TrustedPresence
            | ChangeSubject::BatchRetried { .. }
            | ChangeSubject::BatchesRetried(_)
            | ChangeSubject::TimeSet
            | ChangeSubject::TimeConfirmed
            | ChangeSubject::FeatureLevel
            | ChangeSubject::Restore
            | ChangeSubject::RestoreConfirmed
            | ChangeSubject::MissingRounds(_)
            | ChangeSubject::SuperGivenUp(_)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::access::signed::tests::id;
    use crate::replay::missed::Missed;
    use crate::rules::points::payout::tests::{close, with_address};
    use crate::transcripts::world::{World, node};
    use crate::{Command, LogIndex, Operation, testing};

    fn restored(backup: &World, genesis: u8, files: Option<&World>) -> World {
        let mut world = backup.clone();
        world.restore_backup(genesis, files);
        world
    }

    fn missed(files: &World, commands: &[Command], cluster: &World) -> Missed {
        let payouts = cluster.state.payout_fingerprints();
        let cluster: Vec<LogEnd> = cluster.state.log_ends().collect();
        let mut state = files.state.clone();
        let mut missed = Missed::default();
        for command in commands {
            let index = LogIndex(state.group.applied.0 + 1);
            missed.replay(&mut state, index, command, &cluster);
        }
        missed.add_recovered(&state, &cluster);
        missed.add_payouts(&state, &payouts);
        missed
    }

    #[test]
    fn only_accepted_decisions_beyond_the_restored_log_count() {
        let world = with_address();
        let operate = |operation| testing::operate(operation, "", world.now_ms);
        let commands = [
            operate(Operation::SetClass { node: node("unknown"), class: 1 }),
            operate(Operation::SetClass { node: id(1), class: 1 }),
            operate(testing::close_payout(&world.state, "march", 0)),
        ];

        let cluster = restored(&world, 9, None);
        assert!(!missed(&world, &commands[..1], &cluster).has_decisions());
        let text = missed(&world, &commands, &cluster).to_string();
        assert!(text.starts_with("1 payout, 1 change (including payout march; class of "), "{text}");

        let mut later = world.clone();
        for command in &commands {
            later.apply(command.clone());
        }
        assert!(!missed(&world, &commands, &restored(&world, 9, Some(&later))).has_decisions());
    }

    #[test]
    fn the_longer_log_of_a_deposed_leader_hides_nothing() {
        let world = with_address();
        let mut deposed = world.clone();
        deposed.settle_rounds(5);
        let commands = [
            testing::start_term(world.term.0 + 1, world.state.group.seats[0].holder.node, world.now_ms),
            testing::operate(Operation::SetClass { node: id(1), class: 1 }, "", world.now_ms),
        ];
        assert!(missed(&world, &commands, &restored(&deposed, 9, None)).has_decisions());
    }

    #[test]
    fn the_longer_log_of_an_old_disk_hides_no_payout() {
        let mut files = with_address();
        let mut old_disk = files.clone();
        close(&mut files, "march");
        old_disk.settle_rounds(5);
        assert_eq!(missed(&files, &[], &restored(&old_disk, 9, None)).to_string(), "1 payout (including payout march)");
        assert!(!missed(&files, &[], &restored(&old_disk, 9, Some(&files))).has_decisions());
    }

    #[test]
    fn an_earlier_restore_counts_only_if_it_knew_more() {
        let backup = with_address();
        let mut later = backup.clone();
        close(&mut later, "march");
        let cluster = restored(&backup, 10, None);
        assert!(!missed(&restored(&backup, 9, None), &[], &cluster).has_decisions());
        assert!(missed(&restored(&backup, 9, Some(&later)), &[], &cluster).has_decisions());
    }
}
