//! Finds the decisions in a super's files that a restored cluster lacks, before that super gives up its files to rejoin.
//!
//! The cluster knows how far it includes each earlier log. The commands beyond that point are executed again, because only
//! their outcomes show which of them have changed anything. [Payouts](super::payouts) are compared directly.

use core::fmt;
use std::collections::BTreeSet;

use super::branches::LogEnd;
use super::report::EXAMPLES;
use crate::base::format::pluralize;
use crate::{ChangeSubject, Command, Digest, LogIndex, Operation, PolicyStep, RowWrite, State};

/// What only the files have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Missed {
    /// Rounds are no decisions: the replaced supers settle some until they learn of the restore.
    pub rounds: u64,
    payouts: u64,
    transfers: u64,
    claims: u64,
    owner_requests: u64,
    invited_members: u64,
    /// Lines of the change log, except for payouts.
    changes: u64,
    /// Some lines of the change log, the payouts first.
    examples: Vec<ChangeSubject>,
}

impl State {
    /// Whether a cluster with these log ends includes this state.
    pub fn is_covered_by(&self, cluster: &[LogEnd]) -> bool {
        !self.is_created() || is_covered(self.log_end(), cluster)
    }
}

fn is_covered(end: LogEnd, cluster: &[LogEnd]) -> bool {
    cluster.iter().any(|known| known.covers(end))
}

impl Missed {
    /// Applies the next command of the files to `state`, and counts it if the cluster lacks it.
    pub fn replay(&mut self, state: &mut State, index: LogIndex, command: &Command, cluster: &[LogEnd]) {
        let next_member = state.meta.next_number;
        let outcome = state.apply(index, command);
        // `add_recovered` checks the steps of a restore as a whole.
        let is_recovery = matches!(command.operation(), Some(Operation::Recover(_)));
        if outcome.reply.is_err() || is_recovery || state.is_covered_by(cluster) {
            return;
        }

        if matches!(command, Command::Settle(_)) {
            self.rounds += 1;
        } else if matches!(command, Command::Transfer(_)) {
            self.transfers += 1;
        } else if matches!(command, Command::Claim(_)) {
            self.claims += 1;
        } else if matches!(command, Command::Owner(_)) {
            self.owner_requests += 1;
        } else if let Command::Join(join) = command {
            // Any other node can simply join again.
            self.invited_members += u64::from(join.invitation.is_some() && state.meta.next_number != next_member);
        } else {
            for write in outcome.writes {
                if let RowWrite::Change(line) = write
                    && let Some(subject) = line.about().filter(outlasts_a_restore)
                    && !matches!(subject, ChangeSubject::Payout(_))
                {
                    self.add_change(subject);
                }
            }
        }
    }

    /// Counts the restore that began the files' incarnation, if it read files that the cluster does not include.
    pub fn add_recovered(&mut self, files: &State, cluster: &[LogEnd]) {
        if files.earlier_log_ends().any(|end| !is_covered(end, cluster)) {
            self.add_change(ChangeSubject::Restore);
        }
    }

    /// Counts the payouts of the files that are not among the cluster's [fingerprints](State::payout_fingerprints).
    pub fn add_payouts(&mut self, files: &State, cluster: &BTreeSet<Digest>) {
        for payout in files.payouts_outside(cluster) {
            self.payouts += 1;
            self.examples.insert(0, ChangeSubject::Payout(payout.name.clone()));
            self.examples.truncate(EXAMPLES);
        }
    }

    fn add_change(&mut self, subject: ChangeSubject) {
        self.changes += 1;
        self.examples.push(subject);
        self.examples.truncate(EXAMPLES);
    }

    pub fn has_decisions(&self) -> bool {
        *self != Self { rounds: self.rounds, ..Self::default() }
    }
}

/// False for what the supers do on their own, and for what matters only while their group runs.
const fn outlasts_a_restore(subject: &ChangeSubject) -> bool {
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

/// Lists the decisions.
impl fmt::Display for Missed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds = [
            (self.payouts, "payout", "payouts"),
            (self.transfers, "transfer", "transfers"),
            (self.claims, "claim", "claims"),
            (self.owner_requests, "request of an owner", "requests of owners"),
            (self.invited_members, "invited member", "invited members"),
            (self.changes, "change", "changes"),
        ];
        let present = kinds.iter().filter(|(count, ..)| *count > 0);
        let counts: Vec<String> = present.map(|(count, one, many)| pluralize(count, one, many)).collect();
        f.write_str(&counts.join(", "))?;

        if !self.examples.is_empty() {
            let examples: Vec<String> = self.examples.iter().map(ToString::to_string).collect();
            write!(f, " (including {})", examples.join("; "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::points::payout::tests::{close, with_address};
    use crate::signed_requests::tests::id;
    use crate::testing;
    use crate::transcripts::world::{World, node};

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
            let index = LogIndex(state.meta.applied.0 + 1);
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
            testing::start_term(world.term.0 + 1, world.state.meta.seats[0].holder.node, world.now_ms),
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
