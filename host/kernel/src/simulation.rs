//! Settles rounds in states that are never stored: those of [shadows](crate::shadow) and [backtests](crate::backtest).
//!
//! Invariant: a simulation runs the code of [`State::apply`], so its guard, guardrails and probation are those of a
//! cluster. It leaves out only the work that serves the disk and other supers.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::iter::Peekable;

use crate::columns::DecisionInputs;
use crate::command::{AuthMethod, Command, Operate, Operation, Settle};
use crate::decide::Slot;
use crate::id::{Digest, LogIndex, NodeId, RoundId};
use crate::members::Member;
use crate::outcome::{Outcome, RoundRecord, RowWrite};
use crate::policies::{PolicyRow, ScheduledActivation};
use crate::round::{Presence, Report};
use crate::standing::Standing;
use crate::state::{Effects, State};

/// Runs the active policies of a simulation on their inputs, and builds the settlement.
pub type Decide<'a> = dyn FnMut(DecisionInputs) -> Settle + 'a;

/// The purpose for which a command is applied. No decision depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(crate) enum Mode {
    /// The outcome is stored.
    #[default]
    Stored,
    /// The state is exact, but the writes are incomplete. The columns of a round's record have the order of the queue.
    Replayed,
    /// Like `Replayed`, but no digests are computed, and changes of memory are not deflated.
    Simulated,
}

/// How a simulation differs from a cluster, apart from its policies. The default is no difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Rules {
    /// Every round is trusted.
    pub ignores_guard: bool,
    /// An operator accepts at once whatever the cluster asks about: held moves, and in a trace the loss of members.
    pub accepts: bool,
}

impl State {
    /// Applies a command of history. The state changes as in [`State::apply`], but the outcome must not be stored,
    /// because its writes are incomplete.
    pub fn replay(&mut self, index: LogIndex, command: &Command) -> Outcome {
        self.apply_in(Mode::Replayed, index, command)
    }

    /// Lets a policy decide from the next round on. It inherits memory as in a real activation.
    pub(crate) fn activate_candidate(&mut self, slot: Slot, policy: Digest, row: &PolicyRow) {
        let settled = self.meta.settled;
        self.policies.entry(policy).or_insert_with(|| row.clone());
        self.slot_mut(slot).row.scheduled = Some(ScheduledActivation::activation(settled.next(), policy));
        self.activate_scheduled(slot, settled.next(), &mut Effects::default());
        // Members that the active policy excluded do not count towards the new policy's cap.
        self.slot_mut(slot).row.moves_accepted = settled;
    }

    /// Whether the cluster replaces the policy, because it has failed too often.
    pub(crate) fn rolls_back(&self, slot: Slot, policy: Digest) -> bool {
        let row = &self.slot(slot).row;
        row.active != Some(policy) || row.scheduled.is_some_and(|scheduled| scheduled.is_rollback)
    }

    /// Decides and settles the next round.
    pub(crate) fn simulate_round(
        &mut self,
        index: LogIndex,
        mut report: Report,
        (now_ms, seed): (u64, Digest),
        rules: Rules,
        decide: &mut Decide<'_>,
    ) -> Outcome {
        if rules.ignores_guard {
            report.guard_result.causes = 0;
        }
        let settle = decide(DecisionInputs::gather(self, report, Vec::new(), now_ms).simulated(seed));
        let outcome = self.apply_in(Mode::Simulated, index, &Command::Settle(Box::new(settle)));
        if rules.accepts && self.slot(Slot::Ban).row.has_held_moves {
            self.simulate_operator(Operation::AcceptMoves(Slot::Ban));
        }
        outcome
    }

    pub(crate) fn simulate_operator(&mut self, operation: Operation) {
        let operate = Operate {
            by: AuthMethod::Socket,
            reason: String::from("simulated"),
            now_ms: self.meta.stamp_ms,
            operation,
        };
        self.apply_in(Mode::Simulated, self.meta.applied, &Command::Operate(operate));
    }
}

impl Member {
    /// Whether the member's follower asks to end its suspension, in the round after `settled`.
    pub(crate) fn asks_to_return(&self, settled: RoundId, presence: Presence) -> bool {
        self.hot.standing == Standing::Suspended && self.hot.until <= settled && presence == Presence::Up
    }
}

/// The record of the round that a command settled.
pub(crate) fn record(outcome: &Outcome) -> Option<&RoundRecord> {
    outcome
        .writes
        .iter()
        .rev()
        .find_map(|write| if let RowWrite::Round(record) = write { Some(&**record) } else { None })
}

/// Looks up ascending keys in a sorted sequence, in one pass.
pub(crate) struct SortedLookup<I: Iterator>(Peekable<I>);

impl<'a, T, I: Iterator<Item = (&'a NodeId, T)>> SortedLookup<I> {
    pub(crate) fn new(items: I) -> Self {
        Self(items.peekable())
    }

    /// The value of a key, which must be higher than all keys that were looked up before.
    pub(crate) fn get(&mut self, node: &NodeId) -> Option<T> {
        while self.0.next_if(|(key, _)| *key < node).is_some() {}
        self.0.next_if(|(key, _)| *key == node).map(|(_, value)| value)
    }

    /// The lowest key that can still be looked up.
    pub(crate) fn next_key(&mut self) -> Option<NodeId> {
        self.0.peek().map(|(key, _)| **key)
    }
}
