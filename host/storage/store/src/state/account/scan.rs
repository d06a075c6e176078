//! Chooses the rounds that are read for an account. A member's sums only grow within a day, so it has no points between
//! two equal [subtotals](subtotal), and those rounds are passed in one step.

use std::ops::Range;

use kernel::{LogIndex, MemberNumber, RoundId};
use redb::{ReadOnlyTable, ReadTransaction, ReadableTable as _};

use super::Source;
use crate::disk::tables::{ROUNDS, SUBTOTAL_POINTS, SUBTOTALS};
use crate::error::StoreError;
use crate::page::Direction;
use crate::state::rows::{round, subtotal, sums};

type Table<K> = ReadOnlyTable<K, &'static [u8]>;

pub(super) struct RoundScan<'a> {
    numbers: &'a [MemberNumber],
    direction: Direction,
    /// The rounds that are still to come.
    left: Range<u64>,
    /// Rounds in some of which the member has points.
    active: Range<u64>,
    rounds: Table<u64>,
    subtotals: Table<u64>,
    subtotal_points: Table<&'static [u8]>,
}

/// Consecutive rounds that end with a subtotal.
struct Stretch {
    rounds: Range<u64>,
    has_points: bool,
}

impl<'a> RoundScan<'a> {
    pub(super) fn new(
        reader: &ReadTransaction,
        numbers: &'a [MemberNumber],
        rounds: Range<u64>,
        direction: Direction,
    ) -> Result<Self, StoreError> {
        Ok(Self {
            numbers,
            direction,
            left: rounds,
            active: 0..0,
            rounds: reader.open_table(ROUNDS)?,
            subtotals: reader.open_table(SUBTOTALS)?,
            subtotal_points: reader.open_table(SUBTOTAL_POINTS)?,
        })
    }

    pub(super) fn next_source(&mut self) -> Result<Option<Source>, StoreError> {
        let Some((round, index)) = self.first_stored(self.left.clone(), self.direction)? else { return Ok(None) };

        let stretch = if self.active.contains(&round) { None } else { self.stretch_around(round, index)? };
        let (passed, source) = match stretch {
            Some(Stretch { rounds, has_points: false }) => {
                let idle = rounds.start.max(self.left.start)..rounds.end.min(self.left.end);
                let from_end =
                    if self.direction == Direction::Forward { Direction::Backward } else { Direction::Forward };
                let (last, last_index) = self.first_stored(idle, from_end)?.unwrap_or((round, index));
                (last, Source::Idle(last_index))
            }
            Some(Stretch { rounds, has_points: true }) => {
                self.active = rounds;
                (round, Source::Round(RoundId(round)))
            }
            None => (round, Source::Round(RoundId(round))),
        };

        match self.direction {
            Direction::Forward => self.left.start = passed + 1,
            Direction::Backward => self.left.end = passed,
        }
        Ok(Some(source))
    }

    /// The first of these rounds that is stored, in a direction, with the log index of its settlement.
    fn first_stored(&self, rounds: Range<u64>, direction: Direction) -> Result<Option<(u64, LogIndex)>, StoreError> {
        let row = direction.order(self.rounds.range(rounds)?).next().transpose()?;
        let Some((key, row)) = row else { return Ok(None) };
        Ok(Some((key.value(), round::decode_head(key.value(), row.value())?.index)))
    }

    /// `None` if no subtotal has the round, as in the history of early releases.
    fn stretch_around(&self, round: u64, index: LogIndex) -> Result<Option<Stretch>, StoreError> {
        let row = self.subtotals.range(index.0..)?.next().transpose()?;
        let Some((key, row)) = row else { return Ok(None) };
        let day = subtotal::decode_row(key.value(), row.value())?.day;
        if round < day.first.round.0 {
            return Ok(None);
        }

        let end = day.last.round.next().0;
        let points = sums::of_members(&self.subtotal_points, day.last.index, self.numbers)?;
        let has_points = points.iter().any(|points| *points != (0, 0));

        let row = self.subtotals.range(..index.0)?.next_back().transpose()?;
        let previous = row.map(|(key, row)| subtotal::decode_row(key.value(), row.value())).transpose()?;
        let Some(previous) = previous.filter(|previous| has_points && previous.day.first == day.first) else {
            return Ok(Some(Stretch { rounds: day.first.round.0..end, has_points }));
        };

        let before = sums::of_members(&self.subtotal_points, previous.day.last.index, self.numbers)?;
        Ok(Some(Stretch { rounds: previous.day.last.round.next().0..end, has_points: points != before }))
    }
}
