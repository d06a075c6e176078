//! Re-execution of a cluster's log, for `pingward audit` and for validators. See `host/docs/reference/audit.md`.
//!
//! Replicas apply a settlement as the leader proposed it. An [`Auditor`] first derives the settlement itself: it
//! verifies the signed partial reports, merges them, evaluates the guard and runs the policies.
//!
//! The leader builds a settlement from the state at [`Settle::state_index`], and other commands can enter the log
//! before the settlement does. The caller therefore announces each settlement before the commands that precede it. The
//! auditor checks it when its own state passes that index, and needs neither a second state nor a buffer of commands.
//!
//! Invariant: the log of honest supers gives no [`Stop::Difference`], whichever release wrote it.

use core::fmt;
use std::collections::VecDeque;

use crate::model::points::Statement;
use crate::model::policies::Policy;
use crate::rules::points::statement::StatementTree;
use crate::{
    Command, Digest, Feature, FeatureLevel, LogIndex, NodeId, Outcome, Rejection, RoundId, RowWrite, Settle, State,
};
use settlement::Base;

mod compare;
mod cosigner;
mod settlement;
pub mod summary;
mod verdicts;

#[cfg(test)]
mod tests;

pub use compare::StoredRows;
pub use cosigner::{Checkpoint, Cosigner, OPEN_STATEMENTS, Refusal, RefusalState};

/// Number of derived statements that wait for their seal. A seal normally follows within a round.
const DERIVED_STATEMENTS: usize = 4_096;

/// Provides compiled policies.
pub trait Policies {
    /// A policy of `state`, ready to run.
    fn get(&mut self, state: &State, policy: Digest) -> Result<Box<dyn Policy>, Box<dyn core::error::Error>>;
}

/// A value that the cluster recorded, and that re-execution does not confirm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The round of the settlement. For other commands and for states, the last settled round.
    pub round: RoundId,
    /// Log index of the command, or of the last command before the state.
    pub index: LogIndex,
    /// The affected member, wallet or super, if there is one.
    pub node: Option<NodeId>,
    /// The name of the value, such as `points from the reward policy`.
    pub subject: String,
    /// The value that the cluster recorded.
    pub recorded: String,
    /// The value that re-execution gives.
    pub derived: String,
}

impl Difference {
    fn new(subject: &str, recorded: impl ToString, derived: impl ToString) -> Box<Self> {
        let subject = subject.into();
        let recorded = recorded.to_string();
        let derived = derived.to_string();
        Box::new(Self { round: RoundId(0), index: LogIndex(0), node: None, subject, recorded, derived })
    }

    fn about(mut self: Box<Self>, node: Option<&NodeId>) -> Box<Self> {
        self.node = node.copied();
        self
    }

    fn at(mut self: Box<Self>, round: RoundId, index: LogIndex) -> Stop {
        self.round = round;
        self.index = index;
        Stop::Difference(self)
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "round {}, log index {}", self.round, self.index)?;
        if let Some(node) = self.node {
            write!(f, ", node {}", node.short())?;
        }
        write!(f, ": {}: recorded {}, derived {}", self.subject, self.recorded, self.derived)
    }
}

/// Why re-execution stops. Only [`Stop::Difference`] means that the cluster's data is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The first difference. Do not use the auditor for further commands.
    Difference(Box<Difference>),
    /// A policy cannot run here; the rest of the settlement is confirmed. The command was not applied. Repeat it, after
    /// [`Auditor::skip_policies`] if the recorded answer is acceptable.
    PolicyUnavailable {
        /// The round of the call.
        round: RoundId,
        /// The policy and the cause.
        why: String,
    },
    /// The cluster follows rules that this release does not have.
    NewerLevel(FeatureLevel),
    /// A validator cannot connect the supers' history to the state that it derived earlier.
    Gap {
        /// The round of the validator's checkpoint.
        checked: RoundId,
    },
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Difference(difference) => write!(f, "difference in {difference}"),
            Self::PolicyUnavailable { round, why } => write!(f, "round {round} cannot be checked: {why}"),
            Self::NewerLevel(level) => write!(f, "the cluster has feature level {level}, which needs a newer release"),
            Self::Gap { checked } => write!(
                f,
                "the supers' history no longer reaches back to round {checked}, and no later statement is signed by \
                 known validators"
            ),
        }
    }
}

impl core::error::Error for Stop {}

/// The work of an auditor so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Commands that were applied.
    pub commands: u64,
    /// Commands of operators that are in the change log. They have no signature, so re-execution cannot confirm their
    /// author. A super that reads its unchanged config file at a start adds none.
    pub operator_commands: u64,
    /// Claims from before feature level 5 that moved points. Their authors cannot be checked.
    pub claims: u64,
    /// Transfers from before feature level 5 that moved points.
    pub transfers: u64,
    /// Requests of owners from before feature level 5 that took effect.
    pub owner_requests: u64,
    /// Claims, transfers, requests of owners and approvals that took effect, and whose signatures are verified.
    pub signed_requests: u64,
    /// Commands that were refused because their authors had not signed them.
    pub forgeries: u64,
    /// Settlements that were derived again.
    pub rounds: u64,
    /// Partial reports whose signature was verified.
    pub reports: u64,
    /// Partial reports that settlements lack. The super failed, or the leader dropped the report.
    pub missing_reports: u64,
    /// Calls of policies that gave the recorded answer.
    pub policy_calls: u64,
    /// Calls that are recorded as faults. They are not repeated, because limits depend on machine and engine.
    pub faults: u64,
    /// Rounds in which a policy could not run here.
    pub skipped_rounds: u64,
    /// Sealed statements that equal the derived ones.
    pub statements: u64,
    /// Payouts that were closed.
    pub payouts: u64,
    /// Restores from a backup. Nobody has signed what they apply again.
    pub restores: u64,
}

impl Totals {
    fn count_command(&mut self, command: &Command, outcome: &Outcome, verifies_authors: bool) {
        self.commands += 1;
        if outcome.reply == Err(Rejection::Forged) {
            self.forgeries += 1;
            return;
        }

        self.operator_commands += u64::from(command.operation().is_some() && logs_change(outcome));
        self.payouts += u64::from(outcome.writes.iter().any(|write| matches!(write, RowWrite::PayoutRows(..))));
        self.restores += u64::from(matches!(command, Command::Restore(_)) && outcome.reply.is_ok());

        let claims = u64::from(matches!(command, Command::Claim(_)) && moves_points(outcome));
        let transfers = u64::from(matches!(command, Command::Transfer(_)) && moves_points(outcome));
        let requests =
            u64::from(matches!(command, Command::Owner(_) | Command::Approve(_)) && !outcome.events.is_empty());
        if verifies_authors {
            self.signed_requests += claims + transfers + requests;
        } else {
            self.claims += claims;
            self.transfers += transfers;
            self.owner_requests += requests;
        }
    }
}

fn logs_change(outcome: &Outcome) -> bool {
    outcome.writes.iter().any(|write| matches!(write, RowWrite::Change(_)))
}

fn moves_points(outcome: &Outcome) -> bool {
    outcome.writes.iter().any(|write| matches!(write, RowWrite::Line(_)))
}

#[derive(Clone, Debug)]
struct AnnouncedSettlement {
    index: LogIndex,
    settle: Settle,
    /// Whether the settlement has passed its check, or is trusted without one.
    is_checked: bool,
}

/// Applies a log to its own state, and checks every settlement.
#[derive(Clone, Debug)]
pub struct Auditor {
    state: State,
    trusted_until: RoundId,
    /// The last two settlements, the latest first. A round opens after one of them.
    bases: VecDeque<Base>,
    announced: Option<AnnouncedSettlement>,
    /// The derived statements, the latest first. Each is compared with the sealed one when that enters the log.
    statements: VecDeque<Statement>,
    may_skip_policies: bool,
    /// The last round that `totals` counts as skipped.
    last_skipped: Option<RoundId>,
    totals: Totals,
}

impl Auditor {
    /// Starts from the empty state, or from a trusted one. The first settlement after a trusted state is trusted too,
    /// because its round may have opened before that state.
    pub fn new(state: State) -> Self {
        Self {
            trusted_until: if state.is_created() { state.rounds.settled.next() } else { RoundId(0) },
            bases: VecDeque::from([Base::of_snapshot(&state)]),
            state,
            announced: None,
            statements: VecDeque::new(),
            may_skip_policies: false,
            last_skipped: None,
            totals: Totals::default(),
        }
    }

    /// The derived state.
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// Settlements up to this round are applied without a check; 0 = all are checked.
    pub const fn trusted_until(&self) -> RoundId {
        self.trusted_until
    }

    /// Whether the auditor has confirmed `round` by running its policies. `round` must be the last settled round.
    pub fn has_derived(&self, round: RoundId) -> bool {
        round > self.trusted_until && self.last_skipped != Some(round)
    }

    /// The work so far.
    pub const fn totals(&self) -> Totals {
        self.totals
    }

    /// Announces the command that settles the next round. Repeating the announcement changes nothing.
    ///
    /// # Errors
    /// [`Stop::Difference`] if the command is no settlement of that round.
    pub fn announce(&mut self, index: LogIndex, command: &Command) -> Result<(), Stop> {
        let round = self.state.rounds.settled.next();
        let Command::Settle(settle) = command else {
            return Err(Difference::new("kind of the command", command.kind(), "settle").at(round, index));
        };
        compare::value("round of the settlement", &settle.round, &round).map_err(|found| found.at(round, index))?;

        if !self.is_announced(index, settle) {
            let is_checked = round <= self.trusted_until;
            self.announced = Some(AnnouncedSettlement { index, settle: (**settle).clone(), is_checked });
        }
        Ok(())
    }

    /// From now on, uses the recorded answer of a policy that cannot run here, and counts the round as skipped.
    pub const fn skip_policies(&mut self) {
        self.may_skip_policies = true;
    }

    /// Applies the next command of the log.
    pub fn apply(&mut self, index: LogIndex, command: &Command, policies: &mut dyn Policies) -> Result<Outcome, Stop> {
        if self.state.settings.level > FeatureLevel::NEWEST {
            return Err(Stop::NewerLevel(self.state.settings.level));
        }
        if index <= self.state.group.applied {
            let difference =
                Difference::new("next log index", index, format!("more than {}", self.state.group.applied));
            return Err(self.at_last_command(difference));
        }

        self.check_announced(index, policies)?;
        // A seal removes its records, so its verdicts are checked first. They matter only if the seal is accepted.
        let wrong_verdict = if let Command::Seal(seal) = command { self.wrong_verdict(seal, policies)? } else { None };
        let outcome = self.state.apply(index, command);
        self.totals.count_command(command, &outcome, self.state.has(Feature::AuthorSignatures));

        let is_accepted = outcome.reply.is_ok();
        if let Command::Settle(settle) = command {
            self.check_acceptance(index, settle, is_accepted)?;
        }
        if !is_accepted {
            return Ok(outcome);
        }

        if matches!(command, Command::Settle(_)) {
            self.note_settlement();
        } else if matches!(command, Command::CreateCluster(_) | Command::Restore(_)) {
            self.bases = VecDeque::from([Base::of(&self.state)]);
        } else if let Command::SealStatement(seal) = command {
            self.check_statement(&seal.signed.statement)?;
        } else if let Some(found) = wrong_verdict {
            return Err(found.at(self.state.rounds.settled.next(), index));
        }
        Ok(outcome)
    }

    /// The derived state must accept the announced settlement, and reject any other, such as the late one of a former
    /// leader. A rejected settlement has no effect, so its content needs no check.
    fn check_acceptance(&self, index: LogIndex, settle: &Settle, is_accepted: bool) -> Result<(), Stop> {
        let recorded = if self.is_announced(index, settle) { "accepted" } else { "rejected" };
        let derived = if is_accepted { "accepted" } else { "rejected" };
        compare::value("settlement", &recorded, &derived).map_err(|found| found.at(settle.round, index))
    }

    fn is_announced(&self, index: LogIndex, settle: &Settle) -> bool {
        self.announced.as_ref().is_some_and(|announced| announced.index == index && announced.settle == *settle)
    }

    /// Checks the announced settlement once the auditor has reached the state from which the leader built it. `next`
    /// is the log index of the command that the auditor is about to apply.
    fn check_announced(&mut self, next: LogIndex, policies: &mut dyn Policies) -> Result<(), Stop> {
        let Some(AnnouncedSettlement { index, settle, is_checked }) = &mut self.announced else { return Ok(()) };
        let is_too_early = next <= settle.state_index && next < *index;
        if *is_checked || is_too_early {
            return Ok(());
        }

        // The check counts in a copy, so that a command that is repeated after an error does not count twice.
        let mut totals = self.totals;
        let unavailable = settlement::check(&self.state, &self.bases, settle, policies, &mut totals);
        if let Some(why) = unavailable.map_err(|found| found.at(settle.round, *index))? {
            if !self.may_skip_policies {
                return Err(Stop::PolicyUnavailable { round: settle.round, why });
            }
            totals.skipped_rounds += u64::from(self.last_skipped != Some(settle.round));
            self.last_skipped = Some(settle.round);
        }

        *is_checked = true;
        self.totals = totals;
        Ok(())
    }

    fn note_settlement(&mut self) {
        self.announced = None;
        self.bases.truncate(1);
        self.bases.push_front(Base::of(&self.state));
        if self.state.is_statement_due() {
            self.statements.truncate(DERIVED_STATEMENTS - 1);
            self.statements.push_front(StatementTree::of(&self.state).statement);
        }
    }

    fn check_statement(&mut self, sealed: &Statement) -> Result<(), Stop> {
        // The statement's round can be before the state from which this auditor started.
        let Some(derived) = self.statements.iter().find(|derived| derived.round == sealed.round) else { return Ok(()) };
        if self.state.rounds.settled >= self.trusted_until {
            compare::statement(sealed, derived).map_err(|found| found.at(sealed.round, self.state.group.applied))?;
            self.totals.statements += 1;
        }
        Ok(())
    }

    /// Gives a difference the last settled round and the log index of the last applied command.
    fn at_last_command(&self, difference: Box<Difference>) -> Stop {
        difference.at(self.state.rounds.settled, self.state.group.applied)
    }
}
