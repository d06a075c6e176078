//! Decides which statements a validator signs. See `protocol.md#statements`.
//!
//! A validator stores no copy of the state, only a [`Checkpoint`]. After a start it gets an earlier state from a super
//! and applies the commands up to the checkpoint. It continues only if that gives the checkpoint's root.
//!
//! Invariants: a validator signs only for rounds that it has checked. It stores its checkpoint before it signs, and
//! signs nothing new up to that round, so it never signs two statements for one round.

use std::collections::{BTreeSet, VecDeque};

use minicbor::{Decode, Encode};

use super::{Auditor, Policies, Stop, compare};
use crate::model::points::{SignedStatement, Statement};
use crate::rules::points::statement::StatementTree;
use crate::{ClusterId, Command, LogIndex, NodeId, RoundId, State};

/// Number of its latest statements that a validator offers, so that a slower validator can still complete a quorum.
pub const OPEN_STATEMENTS: usize = 8;

/// Most rounds between two checkpoints. History must reach back to the checkpoint, even if statements are rare.
const CHECKPOINT_ROUNDS: u64 = 64;

/// The result of a validator's work, which it stores for its next start.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Checkpoint {
    /// The balances and standings that the validator derived for a round.
    #[n(0)]
    pub statement: Statement,
    /// The set of validators in that round.
    #[n(1)]
    pub validators: Vec<NodeId>,
}

impl Checkpoint {
    /// Whether more than a third of the validators of this checkpoint signed a statement. One of them is honest then.
    fn trusts(&self, signed: &SignedStatement) -> bool {
        let known = signed.signatures.iter().filter(|(node, _)| self.validators.contains(node));
        let valid = known.filter(|(node, signature)| signed.statement.is_signed_by(node, signature));
        3 * valid.map(|(node, _)| node).collect::<BTreeSet<_>>().len() > self.validators.len()
    }
}

/// A record that a validator has stopped signing. The validator stores it, because a restore makes the checkpoint
/// invalid. Without this record, the supers' operator could overrule the validator with a restore.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Refusal {
    #[n(0)]
    cluster: ClusterId,
    /// The validator has not got beyond this round.
    #[n(1)]
    pub round: RoundId,
    /// Whether the validator has found a wrong result, and not only a gap in history.
    #[n(2)]
    pub is_difference: bool,
    /// The validator's `statements.accept_until_round` when it stopped signing.
    #[n(3)]
    accepted: RoundId,
}

/// What a stored [`Refusal`] means at a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalState {
    /// The refusal ends when the validator gets beyond the refusal's round.
    Open,
    /// The cluster was restored since, so only the validator's operator can end the refusal.
    Final,
    /// The operator has consented, or the validator belongs to another cluster.
    Ended,
}

impl Refusal {
    /// `None` if the validator can continue without its operator once the cause is gone.
    pub fn of(stop: &Stop, cluster: &ClusterId, accepted: RoundId) -> Option<Self> {
        let (round, is_difference) = match stop {
            Stop::Difference(difference) => (difference.round, true),
            Stop::Gap { checked } => (*checked, false),
            Stop::PolicyUnavailable { .. } | Stop::NewerLevel(_) => return None,
        };
        Some(Self { cluster: cluster.clone(), round, is_difference, accepted })
    }

    /// A restore can lower the number of the round, so any new value of `accepted` is the operator's consent.
    pub fn state(&self, cluster: &ClusterId, accepted: RoundId) -> RefusalState {
        let has_consent = accepted != self.accepted && accepted > RoundId(0);
        if *cluster == self.cluster {
            RefusalState::Open
        } else if cluster.id != self.cluster.id || has_consent {
            RefusalState::Ended
        } else {
            RefusalState::Final
        }
    }
}

/// The auditor of a validator.
#[derive(Clone, Debug)]
pub struct Cosigner {
    cluster: ClusterId,
    auditor: Auditor,
    /// The statement that the state from the super must lead to; `None` once it has.
    anchor: Option<Statement>,
    checkpoint: Option<Checkpoint>,
    /// The latest derived statements, oldest first; at most [`OPEN_STATEMENTS`].
    statements: VecDeque<Statement>,
    /// The number of payouts at the last settlement.
    payouts: usize,
}

impl Cosigner {
    /// Starts from a state that a super sent, together with its latest `sealed` statement. The validator's operator
    /// accepts all rounds up to `accepted` without a check.
    ///
    /// # Errors
    /// [`Stop::Gap`] if the state is later than the checkpoint, and neither other validators nor the operator confirm
    /// it. Otherwise a super could hide a wrong round by claiming that it has deleted its history.
    pub fn start(
        cluster: ClusterId,
        state: State,
        sealed: Option<SignedStatement>,
        checkpoint: Option<Checkpoint>,
        accepted: RoundId,
    ) -> Result<Self, Stop> {
        let is_ahead = |statement: &Statement| statement.cluster == cluster && statement.round > state.rounds.settled;
        let checkpoint = checkpoint.filter(|checkpoint| checkpoint.statement.cluster == cluster);
        let checked = checkpoint.as_ref().map_or(RoundId(0), |checkpoint| checkpoint.statement.round);

        let anchor = match (&checkpoint, sealed.filter(|sealed| is_ahead(&sealed.statement))) {
            // Without a checkpoint, the validator has only the sealed statement to compare with.
            (None, sealed) => sealed.map(|sealed| sealed.statement),
            // The operator has accepted a round after both the checkpoint and the super's state.
            (Some(_), _) if accepted > checked.max(state.rounds.settled) => None,
            // The normal case: the log leads from the super's state to the checkpoint.
            (Some(own), _) if is_ahead(&own.statement) => Some(own.statement.clone()),
            // The state is too late for the checkpoint, but validators of the checkpoint signed a later statement.
            (Some(own), Some(sealed)) if own.trusts(&sealed) => Some(sealed.statement),
            (Some(_), _) => return Err(Stop::Gap { checked }),
        };

        let payouts = state.ledger.payouts.len();
        let mut auditor = Auditor::new(state);
        let anchored = anchor.as_ref().map_or(RoundId(0), |anchor| anchor.round);
        auditor.trusted_until = auditor.trusted_until.max(anchored).max(accepted);
        Ok(Self { cluster, auditor, anchor, checkpoint, statements: VecDeque::new(), payouts })
    }

    /// The derived state.
    pub const fn state(&self) -> &State {
        self.auditor.state()
    }

    /// The first round that this validator checks.
    pub fn first_round(&self) -> RoundId {
        self.auditor.trusted_until.next()
    }

    /// The checkpoint. Store it before signing [`Cosigner::statements`].
    pub const fn checkpoint(&self) -> Option<&Checkpoint> {
        self.checkpoint.as_ref()
    }

    /// The statements to sign: derived here, and not sealed yet.
    pub fn statements(&self) -> impl Iterator<Item = &Statement> {
        self.statements.iter().filter(|statement| self.state().awaits_statement(statement))
    }

    /// See [`Auditor::announce`].
    pub fn announce(&mut self, index: LogIndex, command: &Command) -> Result<(), Stop> {
        self.auditor.announce(index, command)
    }

    /// Applies the next command of the log.
    ///
    /// # Errors
    /// [`Stop`]. Checkpoint and statements of earlier rounds stay valid.
    pub fn apply(&mut self, index: LogIndex, command: &Command, policies: &mut dyn Policies) -> Result<(), Stop> {
        let before = self.state().rounds.settled;
        self.auditor.apply(index, command, policies)?;
        let round = self.state().rounds.settled;
        if round == before {
            return Ok(());
        }

        let payouts = self.state().ledger.payouts.len();
        let has_new_payout = payouts != self.payouts;
        self.payouts = payouts;

        self.check_anchor(index)?;
        let has_checked_round = self.anchor.is_none() && round > self.auditor.trusted_until;
        if has_checked_round && self.state().group.cluster == self.cluster {
            self.note_checked_round(round, has_new_payout);
        }
        Ok(())
    }

    /// Offers the round's statement, if one is due, and renews the checkpoint if necessary.
    ///
    /// A new payout always renews the checkpoint. A cluster that loses the payout then loses the checkpoint's round
    /// too, which the validator detects even after a restart.
    fn note_checked_round(&mut self, round: RoundId, has_new_payout: bool) {
        let state = self.auditor.state();
        let due = self.auditor.statements.front().filter(|statement| statement.round == round);
        let is_checkpoint_old =
            self.checkpoint.as_ref().is_none_or(|own| round.since(own.statement.round) >= CHECKPOINT_ROUNDS);
        if due.is_some() || has_new_payout || is_checkpoint_old {
            let statement = due.cloned().unwrap_or_else(|| StatementTree::of(state).statement);
            self.checkpoint =
                Some(Checkpoint { statement, validators: state.records.validators.keys().into_iter().collect() });
        }

        self.statements.extend(due.cloned());
        self.statements.drain(..self.statements.len().saturating_sub(OPEN_STATEMENTS));
    }

    /// Compares the state with the anchor and removes the anchor, if the command at `index` has settled its round.
    fn check_anchor(&mut self, index: LogIndex) -> Result<(), Stop> {
        let state = self.auditor.state();
        let round = state.rounds.settled;
        let Some(anchor) = self.anchor.as_ref().filter(|anchor| anchor.round == round) else { return Ok(()) };

        compare::statement(&StatementTree::of(state).statement, anchor).map_err(|mut found| {
            found.subject = format!("history changed after it was checked, {}", found.subject);
            found.at(round, index)
        })?;

        // The validator may have stopped before its signature reached the leader.
        let is_own = self.checkpoint.as_ref().is_some_and(|own| own.statement == *anchor);
        if is_own && state.is_statement_due() {
            self.statements.push_back(anchor.clone());
        }
        self.anchor = None;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Genesis;

    #[test]
    fn only_a_new_setting_ends_a_refusal_after_a_restore() {
        let cluster = |id: &str, genesis| ClusterId { id: id.into(), genesis: Genesis([genesis; 16]) };
        let refusal = Refusal::of(&Stop::Gap { checked: RoundId(900) }, &cluster("lab", 1), RoundId(500)).unwrap();
        let state = |id, genesis, accepted| refusal.state(&cluster(id, genesis), RoundId(accepted));

        assert_eq!([state("lab", 1, 500), state("lab", 1, 600)], [RefusalState::Open; 2]);
        assert_eq!([state("lab", 2, 500), state("lab", 2, 0)], [RefusalState::Final; 2]);
        assert_eq!([state("lab", 2, 110), state("other", 2, 500)], [RefusalState::Ended; 2]);
    }
}
