//! Settles rounds in states that are never stored: those of [shadows](crate::replay::shadow) and
//! [backtests](crate::replay::backtest).
//!
//! A simulation reuses the reports of real rounds, but its queue and standings can differ from the real ones. So
//! [`Report::reorder`] fits a report to the simulated queue, and other functions add what supers would have seen.
//!
//! Invariant: a simulation runs the code of [`State::apply`], so its guard, guardrails and probation are those of a
//! cluster. It leaves out only the work that serves the disk, readers and other supers.

use core::iter::Peekable;

use crate::model::members::{Member, QueueState};
use crate::model::policies::interface::presence;
use crate::model::policies::{PolicyRow, Slot};
use crate::model::rounds::{Bits, Indexed, Presence, Report, fact};
use crate::rules::rounds::calls::DecisionInputs;
use crate::{
    AuthMethod, Command, Digest, Effects, LogIndex, Mode, Move, NodeId, Operate, Operation, Outcome, RoundRecord,
    RowWrite, Settle, Standing, State,
};

/// Runs the active policies of a simulation on their inputs, and builds the settlement.
pub type Decide<'a> = dyn FnMut(DecisionInputs) -> Settle + 'a;

/// How a simulation differs from a cluster, apart from its policies. The default is no difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Rules {
    /// Every round is trusted.
    pub ignores_guard: bool,
    /// An operator accepts at once whatever the cluster asks about: held moves, and in a trace the loss of members.
    pub accepts: bool,
}

/// What a simulation needs to settle a round.
pub(crate) struct NextRound {
    /// The log index of the settlement.
    pub(crate) index: LogIndex,
    pub(crate) report: Report,
    pub(crate) now_ms: u64,
    pub(crate) seed: Digest,
}

impl State {
    /// Executes a command without checking its signatures. The outcome must not be stored.
    pub(super) fn simulate(&mut self, index: LogIndex, command: &Command) -> Outcome {
        self.execute(Effects::new(index, Mode::Simulated), command)
    }

    /// Applies a command of history. The state changes as in [`State::apply`], but the outcome must not be stored,
    /// because its writes are incomplete.
    pub fn replay(&mut self, index: LogIndex, command: &Command) -> Outcome {
        self.execute(Effects::new(index, Mode::Replayed), command)
    }

    /// Lets a policy decide from the next round on. It inherits memory as in a real activation.
    pub(crate) fn activate_candidate(&mut self, slot: Slot, policy: Digest, row: &PolicyRow) {
        let settled = self.rounds.settled;
        self.policies.assume_scheduled(policy, row, settled.next());

        // The rounds may be from before an upgrade, whose rules would misread the candidate's schema.
        let effects = &mut Effects::default();
        let original_level = self.settings.set_level(self.settings.level.max(row.schema().feature().level()));
        self.upgrade_memory(original_level);
        self.activate_scheduled(slot, settled.next(), effects);
        self.settings.set_level(original_level);

        // Members that the active policy excluded do not count towards the new policy's cap.
        self.policies.accept_moves(slot, settled);
    }

    /// What a move of the last settlement imposed. A ban that is served as a suspension counts as a ban.
    pub(crate) fn imposed_by(&self, moved: &Move) -> Standing {
        let serves_ban = self.members.get(&moved.node).is_some_and(|member| member.hot.serves_ban);
        if serves_ban { Standing::Banned } else { moved.to }
    }

    /// Whether faults end the simulation of a policy. In rounds of an earlier feature level, they may have replaced it.
    pub(crate) fn has_failed_too_often(&self, slot: Slot, policy: Digest) -> bool {
        let row = &self.slot(slot).row;
        let is_replaced = row.active != Some(policy) || row.scheduled.is_some_and(|scheduled| scheduled.is_rollback);
        is_replaced || row.has_failed_too_often(self.settings.active.return_faults)
    }

    /// A live follower asks to return when its suspension is due. The real report shows whether it asked only if the
    /// same suspension is due in reality too. Otherwise, this assumes that it asked. `real` has not settled the
    /// report's round yet.
    pub(crate) fn add_return_requests(&self, report: &mut Report, real: &Self) {
        for (at, (node, member)) in self.queued().enumerate() {
            let presence = report.presence(at);
            if !member.asks_to_return(self.rounds.settled, presence) {
                continue;
            }

            let Some(real_member) = real.members.get(node) else { continue };
            let is_due_too = real_member.hot.excluded_at == member.hot.excluded_at
                && real_member.asks_to_return(self.rounds.settled, presence);
            if !is_due_too {
                report.return_requests.set(at);
            }
        }
    }

    /// No super pings a member that the real policy has banned. If it stays away after that ban, it counts as down,
    /// because a milder policy would otherwise never judge it. `real` has settled the report's round.
    pub(crate) fn mark_down_after_bans(&self, report: &mut Report, real: &Self) {
        for (at, node) in self.members.queue.iter().enumerate() {
            if report.presence(at) == Presence::Unknown
                && real.members.get(node).is_some_and(|member| member.stays_away_after_ban(real))
                && let (Some(code), Some(facts)) = (report.presence.get_mut(at), report.facts.get_mut(at))
            {
                *code = Presence::Down.code();
                *facts = fact::ABSENT;
            }
        }
    }

    /// Decides and settles the next round.
    pub(crate) fn simulate_round(&mut self, round: NextRound, rules: Rules, decide: &mut Decide<'_>) -> Outcome {
        let NextRound { index, mut report, now_ms, seed } = round;
        if rules.ignores_guard {
            report.guard_result.causes = 0;
        }

        let settle = decide(DecisionInputs::gather(self, report, Vec::new(), now_ms).simulated(seed));
        let outcome = self.simulate(index, &Command::Settle(Box::new(settle)));
        if rules.accepts && self.slot(Slot::Ban).row.has_held_moves {
            self.simulate_operator(Operation::AcceptMoves(Slot::Ban));
        }
        outcome
    }

    pub(crate) fn simulate_operator(&mut self, operation: Operation) {
        let operate = Operate {
            by: AuthMethod::Socket,
            reason: String::from("simulated"),
            now_ms: self.clock.stamp_ms,
            operation,
            author: None,
        };
        self.simulate(self.group.applied, &Command::Operate(operate));
    }
}

impl Member {
    /// Whether the member's ban is over, and a live follower would have connected again by now.
    pub(crate) fn stays_away_after_ban(&self, state: &State) -> bool {
        // A follower waits up to a tenth longer than its ban, and then needs some rounds to connect.
        let reconnect_rounds = self.hot.until.since(self.hot.left_at) / 10 + state.settings.active.grace_rounds;
        self.hot.queue_state == QueueState::Out
            && self.ban(state.rounds.settled).is_some_and(|ban| state.rounds.settled > ban.until.plus(reconnect_rounds))
    }

    /// Whether a banned member is missing for another reason than its ban: it was down before, or has not returned.
    pub fn is_missing_despite_ban(&self, state: &State) -> bool {
        let hot = &self.hot;
        let is_by_policy = self.profile.decided_by.is_some();
        let was_silent = if is_by_policy {
            // A policy bans in a round, and the member was not up in that round.
            hot.last_up < hot.excluded_at
        } else {
            // An operator's ban closes the connection at once, and the member leaves the queue with the next round.
            // So the ban explains one silent round, but no more.
            hot.left_at.since(hot.last_up) > 1
        };
        // A member that was banned for failed checks has answered its last ping.
        let was_down = was_silent && self.profile.without_service_since.is_none();
        was_down || self.stays_away_after_ban(state)
    }
}

impl Report {
    /// Reorders the report, whose members are in `order`, for `queue`. Both are sorted by key. Members that are missing
    /// from the report are unknown.
    pub fn reorder(&self, order: &[NodeId], queue: &[NodeId]) -> Self {
        let mut positions = SortedLookup::new(order.iter().zip(0..));
        let old_positions: Vec<Option<usize>> = queue.iter().map(|node| positions.get(node)).collect();

        let mut returns = Bits::zeros(queue.len());
        for (at, old) in old_positions.iter().enumerate() {
            if old.is_some_and(|old| self.return_requests.get(old)) {
                returns.set(at);
            }
        }

        let mut addresses = Vec::new();
        for address in &self.addresses {
            if let Some(index) = new_position(address.index, order, queue) {
                addresses.push(Indexed { index, value: address.value.clone() });
            }
        }

        let seats = self.seats.iter().map(|seat| {
            let rtt = if seat.rtt.is_empty() { Vec::new() } else { column(&seat.rtt, &old_positions, 0) };
            crate::model::rounds::SeatReport { rtt, ..seat.clone() }
        });
        let checks = self.checks.as_ref().map(|checks| checks.select(queue.len(), |at| *old_positions.get(at)?));

        let mut report = Self {
            round: self.round,
            term: self.term,
            presence: column(&self.presence, &old_positions, presence::UNKNOWN),
            facts: column(&self.facts, &old_positions, 0),
            pinged: column(&self.pinged, &old_positions, 0),
            answered: column(&self.answered, &old_positions, 0),
            data: column(&self.data, &old_positions, 0),
            addresses,
            return_requests: returns,
            seats: seats.collect(),
            guard_result: self.guard_result,
            checks: checks.map(Box::new),
            excuses: None,
            readings: self.readings.select(queue.len(), |at| *old_positions.get(at)?),
        };

        for (at, old) in old_positions.iter().enumerate() {
            if let Some(excuse) = old.and_then(|old| self.stored_excuse(old)) {
                report.set_excuse(at, excuse);
            }
        }
        report
    }
}

/// The position in `queue` of the member at `old_position` in `order`.
fn new_position(old_position: u32, order: &[NodeId], queue: &[NodeId]) -> Option<u32> {
    let node = order.get(old_position as usize)?;
    let position = queue.binary_search(node).ok()?;
    u32::try_from(position).ok()
}

/// A column in the new order. Members without an old position get `missing`.
fn column<T: Copy>(from: &[T], old_positions: &[Option<usize>], missing: T) -> Vec<T> {
    old_positions.iter().map(|old| old.and_then(|at| from.get(at).copied()).unwrap_or(missing)).collect()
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
