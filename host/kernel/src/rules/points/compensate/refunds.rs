//! Finds the deductions of a reward policy that no compensation has given back yet.
//!
//! A policy can take points from every member in every round, which would be far too many lines. So a member gets one
//! line for all its deductions in a [period](period_from). The line has the round of the latest of them.
//!
//! A paid line therefore covers the deduction of its own round, and with its further points the earlier ones of the
//! period. Periods have fixed borders, so this holds wherever an earlier search has begun or ended.
//!
//! Invariant: paying the lines of a search leaves nothing for the next search of the same rounds.

use core::ops::RangeInclusive;

use crate::{MemberNumber, NodeId, Points, Rejection, RoundId, RoundRecord, State};

/// A search reads the columns of each round, so this bounds the time of one request.
const PERIOD_ROUNDS: u64 = 4_096;

/// The rounds from `first` to the end of its period.
pub fn period_from(first: RoundId) -> RangeInclusive<u64> {
    first.0..=first.0.div_ceil(PERIOD_ROUNDS).max(1).saturating_mul(PERIOD_ROUNDS)
}

/// Sums up the deductions of one period.
#[derive(Debug)]
pub struct RefundSearch<'a> {
    state: &'a State,
    /// By member number.
    members: Vec<MemberSums>,
    compensated: Points,
    /// The earliest round with a deduction that was not given back.
    earliest_open: Option<RoundId>,
}

#[derive(Clone, Copy, Debug, Default)]
struct MemberSums {
    open: Points,
    /// The latest round that has added to `open`.
    round: RoundId,
    /// The points of paid lines that are left for earlier deductions.
    surplus: Points,
}

/// The points that one member has not got back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refund {
    pub round: RoundId,
    pub node: NodeId,
    pub points: Points,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refunds {
    /// Ordered by round, because the cluster forgets the paid lines of the oldest rounds first.
    pub lines: Vec<Refund>,
    /// The deducted points that compensations for these rounds have covered.
    pub compensated: Points,
    /// The points of members that were removed since, which no compensation can reach.
    pub of_removed_members: Points,
}

impl<'a> RefundSearch<'a> {
    pub const fn new(state: &'a State) -> Self {
        Self { state, members: Vec::new(), compensated: Points::ZERO, earliest_open: None }
    }

    /// Adds a round that the policy has decided. The rounds must come newest first.
    pub fn add_round(&mut self, record: &RoundRecord) {
        let has_paid_lines = self.state.has_paid_lines_for(record.round);
        for (number, points) in record.members.iter().zip(&record.points).filter(|(_, points)| **points < 0) {
            let paid = if has_paid_lines { self.paid_for(*number, record.round) } else { None };
            self.add_deduction(*number, record.round, Points::ZERO.minus(Points(*points)), paid);
        }
    }

    fn paid_for(&self, number: MemberNumber, round: RoundId) -> Option<Points> {
        self.state.paid_for(*self.state.members.numbers.get(&number)?, round).reduce(Points::plus)
    }

    fn add_deduction(&mut self, number: MemberNumber, round: RoundId, taken: Points, paid: Option<Points>) {
        let at = number.0 as usize;
        self.members.resize(self.members.len().max(at + 1), MemberSums::default());
        let sums = self.members.get_mut(at).expect("the list has just been made long enough");

        // A member is paid only once for a round, so even a smaller line settles that round.
        sums.surplus = sums.surplus.plus(paid.map_or(Points::ZERO, |paid| paid.max(taken)));
        let covered = taken.min(sums.surplus);
        sums.surplus = sums.surplus.minus(covered);
        self.compensated = self.compensated.plus(covered);

        if covered < taken {
            sums.open = sums.open.plus(taken.minus(covered));
            sums.round = sums.round.max(round);
            self.earliest_open = Some(round);
        }
    }

    /// Fails if the cluster no longer knows whether some of the deductions were given back.
    pub fn finish(self) -> Result<Refunds, Rejection> {
        if let Some(through) = self.state.possibly_paid_through()
            && self.earliest_open.is_some_and(|earliest| earliest <= through)
        {
            return Err(Rejection::PossiblyPaid { through });
        }

        let mut refunds = Refunds { compensated: self.compensated, ..Refunds::default() };
        for (number, sums) in (0..).zip(self.members).filter(|(_, sums)| sums.open > Points::ZERO) {
            match self.state.members.numbers.get(&MemberNumber(number)) {
                Some(node) => refunds.lines.push(Refund { round: sums.round, node: *node, points: sums.open }),
                None => refunds.of_removed_members = refunds.of_removed_members.plus(sums.open),
            }
        }
        refunds.lines.sort_by_key(|line| line.round);
        Ok(refunds)
    }
}

#[cfg(test)]
mod tests;
