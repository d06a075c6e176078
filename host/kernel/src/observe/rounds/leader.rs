//! The leader's schedule: when to open, merge and settle a round.
//!
//! Round *n*+1 opens one interval *I* after round *n*, even if *n* is not settled. Round *n*+2 waits for the settlement
//! of *n* ([`opening`](super::opening)). A round is merged when the partial reports of all seats have arrived. If some
//! are missing, it is merged *I* + *T* after its opening, where *T* is the time for an answer to a ping.
//!
//! A new leader begins with a new [`LeaderRounds`] and drops earlier observations, because they are valid only in their
//! round and term.
//!
//! Not here: leader election, the compilation of policies, and the signatures of the leader's messages.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::merge::{self, PartialError};
use super::opening::RoundOpener;
use super::walk::Timing;
use crate::model::rounds::{OpenRound, PartialReport, Report, SignedPartialReport};
use crate::{FeatureLevel, NodeId, RoundId, Seat, State, Term};

/// The leader's next action.
#[derive(Clone, Debug)]
pub enum LeaderStep {
    /// Send this to every super, including this one.
    Open {
        open: OpenRound,
        /// The queue to walk.
        queue: Arc<[NodeId]>,
        /// How late the round opens, µs. The leader reports this as its own lag.
        waited_us: u64,
    },
    /// Merge the partial reports, decide and propose the settlement.
    Settle(Box<MergeInput>),
}

/// A round that is ready to merge: all partial reports arrived, or the deadline has passed.
#[derive(Clone, Debug)]
pub struct MergeInput {
    pub open: OpenRound,
    /// The queue that was walked.
    pub queue: Arc<[NodeId]>,
    /// The partial reports that arrived, in order of seat.
    pub partials: Vec<PartialReport>,
    /// The same reports with their signatures.
    pub signed: Vec<SignedPartialReport>,
}

impl MergeInput {
    /// Merges the partial reports, and adds the guard's result. `state` is the state that was passed to
    /// [`LeaderRounds::step`], or a later one in which no further round is settled.
    pub fn merge(&self, state: &State) -> Report {
        merge::merge(state, &self.open, &self.queue, &self.partials)
    }

    /// The feature level to which the cluster can be raised, because every voting super supports it; `None` if there is
    /// none.
    pub fn supported_level(&self, state: &State) -> Option<FeatureLevel> {
        let level_of =
            |seat: Seat| self.partials.iter().find(|partial| partial.seat == seat).map(|partial| partial.level);
        // A seat without a report has level 0 here, because its release is unknown.
        let lowest = state.group.seats.iter().map(|row| level_of(row.seat).unwrap_or_default()).min()?;
        if lowest > state.settings.level { Some(lowest) } else { None }
    }
}

#[derive(Clone, Debug)]
struct PendingRound {
    open: OpenRound,
    queue: Arc<[NodeId]>,
    /// Earliest time to merge the round, µs. Later than its opening only after a failed settlement.
    not_before_us: u64,
    /// From this time on, µs, the round is merged even if reports are missing.
    deadline_us: u64,
    partials: BTreeMap<Seat, (PartialReport, SignedPartialReport)>,
    is_settling: bool,
}

/// The open rounds of a leader during its term.
#[derive(Clone, Debug)]
pub struct LeaderRounds {
    opening: RoundOpener,
    /// Rounds that are open and not settled: at most two, ascending.
    rounds: VecDeque<PendingRound>,
}

impl LeaderRounds {
    /// Call this when the [`Command::StartTerm`](crate::Command::StartTerm) of `term` is applied. The
    /// first [`LeaderRounds::step`] opens the first round.
    pub const fn new(term: Term, now_us: u64) -> Self {
        Self { opening: RoundOpener::new(term, now_us), rounds: VecDeque::new() }
    }

    pub const fn term(&self) -> Term {
        self.opening.term()
    }

    /// Sets whether the policies of the next rounds ([`needed_policies`](super::opening::needed_policies)) are compiled
    /// here. While they are not, no round opens, and leadership should be transferred to a super that has them.
    pub const fn set_prepared(&mut self, prepared: bool) {
        self.opening.set_prepared(prepared);
    }

    /// Returns the next action. Call this again until it returns `None`. Process all waiting messages first, so that a
    /// report that has arrived is not late. The call is due at [`LeaderRounds::next_due_us`], and at once after a
    /// partial report or a settlement.
    pub fn step(&mut self, now_us: u64, state: &State) -> Option<LeaderStep> {
        if state.group.term != self.term() {
            return None;
        }

        // A settlement of the previous leader may still be applied. It replaces the round that is open here.
        let settled = state.rounds.settled;
        while self.rounds.front().is_some_and(|round| round.open.round <= settled) {
            self.rounds.pop_front();
        }

        self.apply_shorter_interval(now_us, state);
        self.next_settlement(now_us, state).or_else(|| self.open_round(now_us, state))
    }

    /// Applies a shorter interval to the open rounds. Every super ends its walk sooner
    /// ([`Walk::shorten`](super::walk::Walk::shorten)), so the leader need not wait for the old interval. The next
    /// round opens once the shorter interval is active.
    fn apply_shorter_interval(&mut self, now_us: u64, state: &State) {
        let shortest = Timing::shortest(state);
        let late_us = now_us.saturating_add(shortest.longest_us());
        for round in self.rounds.iter_mut().filter(|round| !round.is_settling) {
            round.deadline_us = round.deadline_us.min(late_us);
        }
        // Only a settlement activates the shorter interval. If no round is open, the next one must therefore open early.
        let timing = if self.rounds.is_empty() { shortest } else { Timing::of(&state.settings.active) };
        self.opening.apply_shorter_interval(now_us, timing.interval_us);
    }

    /// When [`LeaderRounds::step`] must be called next without a new event, µs; `None` while everything waits for a
    /// settlement or for policies.
    pub fn next_due_us(&self, settled: RoundId) -> Option<u64> {
        let opens = self.opening.due_us(settled);
        let first = self.rounds.iter().find(|round| round.open.round == settled.next() && !round.is_settling);
        opens.into_iter().chain(first.map(|round| round.deadline_us)).min()
    }

    /// Stores a partial report.
    pub fn add_partial(&mut self, signed: SignedPartialReport, state: &State) -> Result<(), PartialError> {
        let partial = merge::check(&signed, state)?;
        let Some(round) = self.rounds.iter_mut().find(|round| round.open == partial.open) else {
            return Err(PartialError::NotOpen { found: partial.open });
        };
        merge::check_lengths(&partial, round.queue.len())?;
        if round.is_settling || round.partials.contains_key(&partial.seat) {
            return Err(PartialError::Duplicate);
        }

        round.partials.insert(partial.seat, (partial, signed));
        Ok(())
    }

    /// Notes that the settlement of a round was rejected or could not be proposed. The round is merged again at
    /// `retry_us`, with the state at that time.
    pub fn retry_settlement(&mut self, round: RoundId, retry_us: u64) {
        if let Some(round) = self.rounds.iter_mut().find(|open| open.open.round == round) {
            round.is_settling = false;
            round.not_before_us = retry_us;
            round.deadline_us = retry_us;
        }
    }

    /// The open rounds with their queues, for a super that connects during them.
    pub fn rounds(&self) -> impl Iterator<Item = (OpenRound, &Arc<[NodeId]>)> {
        self.rounds.iter().map(|round| (round.open, &round.queue))
    }

    fn next_settlement(&mut self, now_us: u64, state: &State) -> Option<LeaderStep> {
        let round = self.rounds.front_mut().filter(|round| round.open.round == state.rounds.settled.next())?;
        let mut awaited = state.group.seats.iter().filter(|row| row.takes_part(&round.open));
        let all_arrived = awaited.all(|row| round.partials.contains_key(&row.seat));

        // A super that is down must not stop the rounds, so the leader waits for its report only until the deadline.
        let is_complete = all_arrived && now_us >= round.not_before_us;
        let is_due = is_complete || now_us >= round.deadline_us;
        if round.is_settling || !is_due {
            return None;
        }

        round.is_settling = true;
        let (partials, signed) = round.partials.values().cloned().unzip();
        Some(LeaderStep::Settle(Box::new(MergeInput {
            open: round.open,
            queue: round.queue.clone(),
            partials,
            signed,
        })))
    }

    fn open_round(&mut self, now_us: u64, state: &State) -> Option<LeaderStep> {
        let (open, waited_us) = self.opening.openable_round(now_us, state).ok()?;
        let timing = Timing::of(&state.settings.active);
        self.opening.note_opened(open.round, now_us, timing.interval_us);
        self.rounds.push_back(PendingRound {
            open,
            queue: state.members.queue.clone(),
            not_before_us: now_us,
            deadline_us: now_us.saturating_add(timing.interval_us).saturating_add(timing.timeout_us),
            partials: BTreeMap::new(),
            is_settling: false,
        });
        Some(LeaderStep::Open { open, queue: state.members.queue.clone(), waited_us })
    }
}

#[cfg(test)]
mod tests;
