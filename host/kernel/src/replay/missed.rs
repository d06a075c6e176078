//! Finds the decisions in a super's files that a restored cluster lacks, before that super gives up its files.

use core::fmt;
use std::collections::BTreeSet;

use crate::base::format::pluralize;
use crate::model::restore::report::EXAMPLES;
use crate::restore::branches::LogEnd;
use crate::restore::missed::{is_covered, outlasts_a_restore};
use crate::{ChangeSubject, Command, Digest, LogIndex, Operation, RowWrite, State};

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

impl Missed {
    /// Applies the next command of the files to `state`, and counts it if the cluster lacks it.
    pub fn replay(&mut self, state: &mut State, index: LogIndex, command: &Command, cluster: &[LogEnd]) {
        let next_member = state.members.next_number;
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
            self.invited_members += u64::from(join.invitation.is_some() && state.members.next_number != next_member);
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
