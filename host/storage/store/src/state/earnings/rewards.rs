//! Assigns the points of rounds to periods.
//!
//! A stored day and its subtotals all begin with the day's first round, so the difference of two of them has the points
//! of the rounds in between. Single rounds are read only where no such difference fits into one period.

use std::collections::BTreeSet;
use std::ops::Range;

use kernel::{MemberNumber, RoundId, RoundRecord};
use redb::{ReadOnlyTable, ReadableTable as _};

use super::{Caveat, Tally};
use crate::disk::encoding::each_u64_row;
use crate::disk::tables::{COLUMNS, DAY_POINTS, DAYS, ROUNDS, SUBTOTAL_POINTS, SUBTOTALS};
use crate::error::StoreError;
use crate::state::account::first_round;
use crate::state::rows::day::{self, Day, Settled};
use crate::state::rows::round::{SelectedRound, Selection};
use crate::state::rows::{subtotal, sums};

/// The sums of a day up to some round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Total {
    day: Day,
    /// The first round of the quarter of an hour in which this total, or the next subtotal, ends.
    since: Option<Settled>,
    is_subtotal: bool,
}

/// The rounds of a day after one total, up to the end of another. Either all of them are deleted, or none is.
#[derive(Clone, Copy, Debug)]
struct Piece {
    /// `None` if the piece begins with its day.
    after: Option<Total>,
    end: Total,
}

impl Piece {
    fn rounds(&self) -> Range<RoundId> {
        self.after.map_or(self.end.day.first.round, |after| after.day.last.round.next())..self.end.day.last.round.next()
    }

    /// The first round, or the latest round before it whose time is known.
    fn start(&self) -> Settled {
        let Some(after) = self.after else { return self.end.day.first };
        let is_closer = |since: &Settled| since.round == after.day.last.round.next();
        self.end.since.filter(is_closer).unwrap_or(after.day.last)
    }
}

/// Adds the rewards and deductions of `members`, each with the position of its earner. `oldest` is the first round
/// whose points are stored.
pub(super) fn add(
    tally: &mut Tally<'_>,
    members: &BTreeSet<(MemberNumber, usize)>,
    oldest: RoundId,
) -> Result<(), StoreError> {
    let totals = totals(tally)?;
    let deleted_until = totals.iter().filter(|total| !total.is_subtotal).map(|total| total.day.last.round).max();
    let mut rewards = Rewards::new(tally, members)?;

    let mut next = oldest;
    let mut previous = None::<Total>;
    for end in totals {
        let piece = Piece { after: previous.filter(|previous| previous.day.first == end.day.first), end };
        let rounds = piece.rounds();
        // A subtotal is useless if the start of its day is no longer stored.
        if rounds.is_empty() || rounds.start < next {
            continue;
        }

        rewards.add_rounds(next..rounds.start)?;
        rewards.add_piece(piece, Some(end.day.last.round) <= deleted_until)?;
        next = rounds.end;
        previous = Some(end);
    }

    rewards.add_rounds(next..RoundId(u64::MAX))?;
    rewards.flush()
}

/// All stored days, and the subtotals that have rounds of the periods, in the order of their last rounds.
fn totals(tally: &Tally<'_>) -> Result<Vec<Total>, StoreError> {
    let first = tally.keys.0.index.0;
    let last = tally.keys.1.index.0;
    let mut totals = Vec::new();
    let subtotals = tally.reader.open_table(SUBTOTALS)?;
    for row in subtotals.range(first..)? {
        let (key, row) = row?;
        let subtotal = subtotal::decode_row(key.value(), row.value())?;
        totals.push(Total { day: subtotal.day, since: Some(subtotal.since), is_subtotal: true });
        if key.value() > last {
            break;
        }
    }

    let subtotals = totals.len();
    each_u64_row(tally.reader, DAYS, |key, row| {
        let day = day::decode_row(key, row)?;
        let subtotals = totals.get(..subtotals).unwrap_or_default();
        let next = subtotals.get(subtotals.partition_point(|total| total.day.last.round < day.last.round));
        totals.push(Total { day, since: next.and_then(|next| next.since), is_subtotal: false });
        Ok(())
    })?;

    totals.sort_by_key(|total| total.day.last.round);
    Ok(totals)
}

type Table<K> = ReadOnlyTable<K, &'static [u8]>;
/// The points that each member earned and lost.
type Points = Vec<(u64, u64)>;

struct Rewards<'a, 'b> {
    tally: &'a mut Tally<'b>,
    /// In ascending order.
    members: Vec<MemberNumber>,
    selection: Selection,
    /// The position of each member's earner.
    earners: Vec<usize>,
    /// The stored rounds that lie in the periods.
    wanted: Range<RoundId>,
    rounds: Table<u64>,
    columns: Table<u64>,
    day_points: Table<&'static [u8]>,
    subtotal_points: Table<&'static [u8]>,
    /// Pieces with the same place are joined before their points are read.
    joined: Option<(Piece, usize)>,
    /// The total that was read last. The next piece usually begins there.
    last_read: Option<(Total, Points)>,
}

impl<'a, 'b> Rewards<'a, 'b> {
    fn new(tally: &'a mut Tally<'b>, members: &BTreeSet<(MemberNumber, usize)>) -> Result<Self, StoreError> {
        let reader = tally.reader;
        let rounds = reader.open_table(ROUNDS)?;
        let first_at = |place: usize| {
            let is_there =
                |record: &RoundRecord| tally.place(tally.clock.ordered_ms(record.index, record.now_ms)) >= place;
            first_round(&rounds, is_there)
        };
        let wanted = first_at(1)?..first_at(tally.edges_ms.len())?;

        let (members, earners): (Vec<_>, Vec<_>) = members.iter().copied().unzip();
        Ok(Self {
            tally,
            selection: Selection::rewards_of(&members),
            members,
            earners,
            wanted,
            rounds,
            columns: reader.open_table(COLUMNS)?,
            day_points: reader.open_table(DAY_POINTS)?,
            subtotal_points: reader.open_table(SUBTOTAL_POINTS)?,
            joined: None,
            last_read: None,
        })
    }

    fn add_piece(&mut self, piece: Piece, is_deleted: bool) -> Result<(), StoreError> {
        let first_ms = self.tally.time_ms(&piece.start());
        let last_ms = self.tally.time_ms(&piece.end.day.last);
        let place = self.tally.place(last_ms);
        if self.tally.place(first_ms) == place {
            match &mut self.joined {
                Some((joined, at)) if *at == place && piece.after == Some(joined.end) => joined.end = piece.end,
                Some(_) | None => {
                    self.flush()?;
                    self.joined = Some((piece, place));
                }
            }
            return Ok(());
        }
        if !is_deleted {
            return self.add_rounds(piece.rounds());
        }

        self.flush()?;
        let points = self.read_piece(piece)?;
        if points.iter().any(|points| *points != (0, 0)) {
            self.tally.warn(first_ms, last_ms, Caveat::DividedSum);
        }
        self.credit(self.tally.place(first_ms.midpoint(last_ms)), points);
        Ok(())
    }

    fn flush(&mut self) -> Result<(), StoreError> {
        if let Some((piece, place)) = self.joined.take()
            && (1..self.tally.edges_ms.len()).contains(&place)
        {
            let points = self.read_piece(piece)?;
            self.credit(place, points);
        }
        Ok(())
    }

    fn read_piece(&mut self, piece: Piece) -> Result<Points, StoreError> {
        let before = match (piece.after, self.last_read.take()) {
            (None, _) => Vec::new(),
            (Some(after), Some((read, points))) if read == after => points,
            (Some(after), _) => self.read_total(after)?,
        };

        let mut points = self.read_total(piece.end)?;
        self.last_read = Some((piece.end, points.clone()));
        for (points, before) in points.iter_mut().zip(before) {
            *points = (points.0.saturating_sub(before.0), points.1.saturating_sub(before.1));
        }
        Ok(points)
    }

    fn read_total(&self, total: Total) -> Result<Points, StoreError> {
        if total.is_subtotal {
            sums::of_members(&self.subtotal_points, total.day.last.index, &self.members)
        } else {
            sums::of_members(&self.day_points, total.day.first.index, &self.members)
        }
    }

    fn add_rounds(&mut self, rounds: Range<RoundId>) -> Result<(), StoreError> {
        for round in rounds.start.max(self.wanted.start).0..rounds.end.min(self.wanted.end).0 {
            if self.tally.is_exhausted() {
                break;
            }
            let selected = self.selection.read(&self.rounds, &self.columns, RoundId(round))?;
            let Some(SelectedRound { record, queue_len }) = selected else { continue };
            self.tally.cost += subtotal::reading_cost(queue_len);

            let points_of = |member: &MemberNumber| {
                let points = record.members.binary_search(member).ok().and_then(|at| record.points.get(at));
                points.map_or((0, 0), |points| ((*points).max(0).unsigned_abs(), (*points).min(0).unsigned_abs()))
            };
            let points = self.members.iter().map(points_of).collect();
            self.credit(self.tally.place(self.tally.clock.ordered_ms(record.index, record.now_ms)), points);
        }
        Ok(())
    }

    fn credit(&mut self, place: usize, points: Points) {
        for (earner, (earned, lost)) in self.earners.iter().zip(points) {
            if let Some(income) = self.tally.income(*earner, place) {
                income.rewards = income.rewards.saturating_add_unsigned(earned);
                income.deductions = income.deductions.saturating_sub_unsigned(lost);
            }
        }
    }
}
