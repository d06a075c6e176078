//! When a leader may open a round, and when a super accepts followers.
//!
//! A leader opens round *n* under three conditions. An entry of its own term is applied, so that it knows all earlier
//! settlements. The policies that will decide *n* are compiled on its machine. Round *n* - 2 is settled, so that at
//! most two rounds are open. If the leader has to wait for that settlement, the delay counts as its own lag.
//!
//! A super is *open*, which means that it accepts followers, while it takes part in rounds. If it receives no rounds,
//! or if its last report was not used, its pings do not count. It then closes and disconnects its followers, so that
//! they can reach another super. They must do so before the grace period of this super ends, which began with the first
//! missing report. So the super closes after two intervals without a round, or after one unused report. Waiting for a
//! second unused report would leave too little time.
//!
//! Invariant: both decisions depend only on what the caller passes in. This module reads no clock.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::base::limits::{IDLE_INTERVALS, STORED_QUEUES};
use crate::model::policies::Slot;
use crate::model::rounds::{OpenRound, SeatRow};
use crate::{Digest, NodeId, RoundId, State, Term};

/// The reason why a leader does not open a round yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitReason {
    /// No entry of its own term is applied yet, or there is a newer leader.
    Term,
    /// A policy that will decide the round is not compiled here. Leadership should be transferred to a super that has
    /// it.
    Prepared,
    /// This round must be settled first.
    Settlement(RoundId),
    /// The next round is not due before this time, µs.
    Due(u64),
}

/// Decides when a leader opens the next round of its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoundOpener {
    term: Term,
    /// The last round that the leader opened.
    opened: Option<RoundId>,
    /// When the leader opened that round, µs.
    opened_us: u64,
    /// When the next round is due, µs.
    due_us: u64,
    /// Whether all of [`needed_policies`] are compiled here.
    prepared: bool,
}

impl RoundOpener {
    /// Starts the term of a new leader. Its first round is due at once.
    pub const fn new(term: Term, now_us: u64) -> Self {
        Self { term, opened: None, opened_us: now_us, due_us: now_us, prepared: true }
    }

    /// The leader's term.
    pub const fn term(&self) -> Term {
        self.term
    }

    /// Sets whether all of [`needed_policies`] are compiled here.
    pub const fn set_prepared(&mut self, prepared: bool) {
        self.prepared = prepared;
    }

    /// When the next round is due, µs; `None` while it waits for a settlement or a policy.
    pub fn due_us(&self, settled: RoundId) -> Option<u64> {
        if !self.prepared || self.next(settled).since(settled) > 2 {
            return None;
        }
        Some(self.due_us)
    }

    /// The round that may be opened now, and how long it waited after it was due, µs.
    pub fn openable_round(&self, now_us: u64, state: &State) -> Result<(OpenRound, u64), WaitReason> {
        let settled = state.rounds.settled;
        let round = self.next(settled);
        if state.group.term != self.term {
            return Err(WaitReason::Term);
        }
        if !self.prepared {
            return Err(WaitReason::Prepared);
        }
        if round.since(settled) > 2 {
            return Err(WaitReason::Settlement(settled.next()));
        }
        if now_us < self.due_us {
            return Err(WaitReason::Due(self.due_us));
        }

        // The first round of a new leader is never late. The guard notices the change of leader by the term.
        let waited_us = if self.opened.is_some() { now_us - self.due_us } else { 0 };
        Ok((OpenRound { round, term: self.term, base: settled }, waited_us))
    }

    /// Notes that a round was opened. The next one is due one interval from now, even if this one was late, because
    /// its walk may take the full interval.
    pub const fn note_opened(&mut self, round: RoundId, now_us: u64, interval_us: u64) {
        self.opened = Some(round);
        self.opened_us = now_us;
        self.due_us = now_us.saturating_add(interval_us);
    }

    /// Applies a shorter interval to the next round. If the round would already be late with this interval, it is due
    /// now, so that the change causes no lag.
    pub fn apply_shorter_interval(&mut self, now_us: u64, interval_us: u64) {
        self.due_us = self.due_us.min(self.opened_us.saturating_add(interval_us).max(now_us));
    }

    fn next(&self, settled: RoundId) -> RoundId {
        self.opened.unwrap_or(settled).max(settled).next()
    }
}

/// The policies that decide the next two rounds: the active ones, and those that are scheduled for one of these rounds.
pub fn needed_policies(state: &State) -> Vec<Digest> {
    let next = state.rounds.settled.next();
    let policies_of = |slot: Slot| {
        let row = &state.slot(slot).row;
        // The round after the next one may be opened before the next is settled.
        let scheduled = row.scheduled.filter(|scheduled| scheduled.round <= next.next());
        [row.active, scheduled.and_then(|scheduled| scheduled.policy)]
    };

    let mut all: Vec<Digest> = Slot::OF_ROUNDS.into_iter().flat_map(policies_of).flatten().collect();
    all.sort_unstable();
    all.dedup();
    all
}

/// Decides whether a super is open, which means that it accepts followers. Also remembers the lag that the super must
/// still report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Availability {
    /// When the leader last opened a round.
    last_round_us: Option<u64>,
    /// Since when the super is open, µs; `None` if it is closed.
    open_since_us: Option<u64>,
    /// Partial reports that were sent, of rounds that are not settled yet: the round, and the lag that would be lost
    /// with the report.
    unsettled_reports: VecDeque<(RoundId, u64)>,
    /// Whether this super sent a report and the round was settled without it. True until a settlement includes a report
    /// of this super.
    is_report_lost: bool,
    /// The worst lag that is not reported yet, µs.
    unreported_lag_us: u64,
    /// Whether nearly all followers were silent in the last walk.
    lost_followers: bool,
}

impl Availability {
    /// Notes that the leader opened a round. `at_us`: the earliest time at which the message may have arrived. A
    /// message that is read after a pause of this process may have arrived when the pause began.
    pub fn note_round(&mut self, at_us: u64) {
        self.last_round_us = self.last_round_us.max(Some(at_us));
    }

    /// Call this when the interval becomes shorter. The time without a new round is then counted from now, because a
    /// longer time was normal before.
    pub fn apply_shorter_interval(&mut self, now_us: u64) {
        self.last_round_us = self.last_round_us.map(|last_us| last_us.max(now_us));
    }

    /// Notes that a partial report with this lag was sent. Pass its walk's own lag to [`Availability::note_lag`] first.
    ///
    /// A lag stays pending only with the first report that contains it. While a super is down, each walk begins before
    /// the last round is settled. If a repetition renewed the lag, all further rounds would be suspect.
    pub fn note_report(&mut self, round: RoundId, lag_us: u64) {
        // The report contains all of the lag if it is equal in ms, because reports have no smaller unit.
        let mut new_lag_us = 0;
        if lag_us / 1_000 >= self.unreported_lag_us / 1_000 {
            new_lag_us = core::mem::take(&mut self.unreported_lag_us);
        }
        self.unsettled_reports.push_back((round, new_lag_us));

        // At most two rounds are open, but a new leader may open the same rounds again, which adds reports.
        if self.unsettled_reports.len() > STORED_QUEUES
            && let Some((_, lost_lag_us)) = self.unsettled_reports.pop_front()
        {
            self.note_lag(lost_lag_us);
        }
    }

    /// Notes that a walk is over. `lost`: nearly all followers were silent in it. Returns whether followers answer
    /// again after a walk in which nearly all were silent. The caller must then report a new opening time. This begins
    /// a grace period, in which the remaining followers can reconnect.
    pub const fn note_walk_end(&mut self, lost: bool) -> bool {
        core::mem::replace(&mut self.lost_followers, lost) && !lost
    }

    /// Whether nearly all followers were silent in the last completed walk.
    pub const fn lost_followers(&self) -> bool {
        self.lost_followers
    }

    /// Notes a delay of this super, during a walk or between walks.
    pub fn note_lag(&mut self, lag_us: u64) {
        self.unreported_lag_us = self.unreported_lag_us.max(lag_us);
    }

    /// The largest lag that no settled report contains yet, µs. The next walk starts with this lag. So if a report is
    /// lost, the next one repeats its lag. Followers may have disconnected because of the lag, and the super gets a
    /// grace period for it only when a settled report contains it.
    pub fn pending_lag_us(&self) -> u64 {
        self.unsettled_reports.iter().map(|(_, lag_us)| *lag_us).fold(self.unreported_lag_us, u64::max)
    }

    /// Notes that a round was settled. `row`: this super's seat after the settlement, `None` without one.
    pub fn note_settlement(&mut self, round: RoundId, row: Option<&SeatRow>) {
        let Some(row) = row else { return };
        let (covered, later): (VecDeque<_>, VecDeque<_>) =
            self.unsettled_reports.drain(..).partition(|(reported, _)| *reported <= round);
        self.unsettled_reports = later;

        // Only a report that is used ends the doubt. A round for which this super sent none is no evidence.
        let has_sent_report = covered.iter().any(|(reported, _)| *reported == round);
        self.is_report_lost = !row.reported && (self.is_report_lost || has_sent_report);

        // The leader has not seen the lag in these reports, so the next one must repeat it.
        if !row.reported {
            covered.into_iter().for_each(|(_, lag_us)| self.note_lag(lag_us));
        }
    }

    /// Updates and returns whether this super is open. When it closes, the caller must disconnect all followers and
    /// must not report the current rounds. `row`: the super's seat, `None` without one.
    pub fn update(&mut self, now_us: u64, interval_us: u64, row: Option<&SeatRow>) -> bool {
        let idle_us = interval_us.saturating_mul(IDLE_INTERVALS);
        let is_receiving = self.last_round_us.is_some_and(|last_us| now_us.saturating_sub(last_us) < idle_us);
        let is_open = row.is_some() && is_receiving && !self.is_report_lost;
        self.open_since_us = if is_open { self.open_since_us.or(Some(now_us)) } else { None };
        is_open
    }

    /// Since when this super is open, µs; `None` if it is closed.
    pub const fn open_since_us(&self) -> Option<u64> {
        self.open_since_us
    }

    /// When [`Availability::update`] must be called next without a new event, µs; `None` while the super is closed.
    pub fn due_us(&self, interval_us: u64) -> Option<u64> {
        let idle_us = interval_us.saturating_mul(IDLE_INTERVALS);
        self.open_since_us.and(self.last_round_us).map(|last_us| last_us.saturating_add(idle_us))
    }
}

/// The queues after the last settlements. A walk covers the queue after its base, even if a later round has been
/// settled.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Queues {
    queues: VecDeque<(RoundId, Arc<[NodeId]>)>,
}

impl Queues {
    /// Stores the queue of a state. Repeated calls with the same state have no effect.
    pub fn store(&mut self, state: &State) {
        if self.queues.back().is_some_and(|(round, _)| *round >= state.rounds.settled) {
            return;
        }
        self.queues.push_back((state.rounds.settled, state.members.queue.clone()));
        while self.queues.len() > STORED_QUEUES {
            self.queues.pop_front();
        }
    }

    /// The queue after a settlement; `None` if the settlement is not applied here yet, or is too old.
    pub fn get(&self, base: RoundId) -> Option<&Arc<[NodeId]>> {
        self.queues.iter().find(|(round, _)| *round == base).map(|(_, queue)| queue)
    }
}

#[cfg(test)]
mod tests;
