//! The sums of a [day] as they stood at the end of each quarter of an hour. Midnight is at such a time in
//! every time zone, so the points of a local day follow from a few subtotals.
//!
//! They are written with the rounds, from feature level 5 on; the newest one grows until its quarter of an hour ends.
//! Each counts from the start of its day: that of 00:30 covers 00:00 to 00:30. So deleting one loses no points.
//!
//! A subtotal's space counts like that of a ledger line: as
//! history until its last round is deleted, and then towards the [limits of statements](crate::state::statement_limits).

use std::collections::BTreeMap;

use kernel::{Feature, LogIndex, RoundId, RoundRecord, RowWrite};
use minicbor::{Decode, Encode};
use redb::{ReadableTable, WriteTransaction};

use crate::disk::encoding::{decode, encode};
use crate::disk::space::row_space;
use crate::disk::tables::{COLUMNS, DAY_POINTS, ROUNDS, SUBTOTAL_POINTS, SUBTOTALS};
use crate::error::StoreError;
use crate::state::history::put_numbered;
use crate::state::rows::day::{self, Day, Settled};
use crate::state::rows::pack::Packer;
use crate::state::rows::round;
use crate::state::rows::sums::{self, Sums};

const TABLE: &str = "subtotals";
const QUARTER_HOUR_MS: u64 = 900_000;
/// How much of the rounds that an earlier release has stored one commit adds up, in the unit of [`reading_cost`].
const CATCH_UP_COST: usize = 200_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Subtotal {
    /// The rounds that are added up.
    #[n(0)]
    pub(crate) day: Day,
    /// The first of them in the last quarter of an hour.
    #[n(1)]
    pub(crate) since: Settled,
}

/// The work to read a round, in entries of its columns. Its head counts like 200 of them.
pub(crate) const fn reading_cost(queue_len: usize) -> usize {
    queue_len + 200
}

pub(crate) fn decode_row(key: u64, row: &[u8]) -> Result<Subtotal, StoreError> {
    decode(TABLE, key, row)
}

/// Adds up the stored rounds that follow the newest subtotal: all of those in `writes`, unless many older ones are still
/// waiting. Adjusts the `space` of history.
pub(crate) fn catch_up(
    transaction: &WriteTransaction,
    packer: &mut Packer,
    writes: &[RowWrite],
    space: &mut u64,
) -> Result<(), StoreError> {
    let fresh: BTreeMap<RoundId, &RoundRecord> = writes
        .iter()
        .filter_map(|write| if let RowWrite::Round(record) = write { Some((record.round, &**record)) } else { None })
        .collect();
    if fresh.is_empty() {
        return Ok(());
    }

    let rounds = transaction.open_table(ROUNDS)?;
    let columns = transaction.open_table(COLUMNS)?;
    let mut running = Running::resume(transaction)?;

    let next = running.day.map_or(0, |day| day.last.round.next().0);
    let mut cost = 0;
    for row in rounds.range(next..)? {
        let round = RoundId(row?.0.value());
        if let Some(record) = fresh.get(&round) {
            running.add(transaction, packer, record, space)?;
        } else if cost < CATCH_UP_COST
            && let Some(record) = round::read_from(&rounds, &columns, round)?
        {
            cost += reading_cost(record.members.len());
            running.add(transaction, packer, &record, space)?;
        } else {
            break;
        }
    }

    running.write(transaction, packer, space)
}

/// The sums of the latest day, while rounds are added.
#[derive(Default)]
struct Running {
    day: Option<Day>,
    sums: Sums,
    /// The first round of the quarter of an hour that the next round may continue.
    since: Option<Settled>,
    /// The key under which the sums are stored, if no round was added since.
    stored_at: Option<LogIndex>,
}

impl Running {
    fn resume(transaction: &WriteTransaction) -> Result<Self, StoreError> {
        let subtotals = transaction.open_table(SUBTOTALS)?;
        let newest = subtotals.last()?;
        let newest = newest.map(|(key, row)| decode_row(key.value(), row.value())).transpose()?;
        let deleted = day::newest(transaction)?;
        let rounds_deleted = deleted.map(|day| day.last.round);

        // Rounds may have been deleted before they were added up here. Their day has them then.
        if let Some(Subtotal { day, since }) = newest.filter(|newest| Some(newest.day.last.round) > rounds_deleted) {
            let sums = Sums::read(transaction, SUBTOTAL_POINTS, day.last.index)?;
            return Ok(Self { day: Some(day), sums, since: Some(since), stored_at: Some(day.last.index) });
        }

        let Some(day) = deleted else { return Ok(Self::default()) };
        Ok(Self { day: Some(day), sums: Sums::read(transaction, DAY_POINTS, day.first.index)?, ..Self::default() })
    }

    fn add(
        &mut self,
        transaction: &WriteTransaction,
        packer: &mut Packer,
        record: &RoundRecord,
        space: &mut u64,
    ) -> Result<(), StoreError> {
        let round = Day::of(record);
        let day = self.day.filter(|day| day.continues_with(&round) && day.last.round.next() == record.round);
        let quarter = |settled: &Settled| settled.now_ms / QUARTER_HOUR_MS;
        let since = self.since.filter(|since| day.is_some() && quarter(since) == quarter(&round.last));

        match (since, self.stored_at) {
            // A new quarter of an hour begins, so the last subtotal is complete.
            (None, _) => self.write(transaction, packer, space)?,
            // The stored subtotal grows, and will get a new key.
            (Some(_), Some(index)) => *space = space.saturating_sub(delete(transaction, index)?),
            (Some(_), None) => {}
        }

        if day.is_none() {
            self.sums = Sums::default();
        }
        self.sums.add(record);
        self.day = Some(Day { last: round.last, ..day.unwrap_or(round) });
        self.since = since.or(Some(round.first));
        self.stored_at = None;
        Ok(())
    }

    fn write(&self, transaction: &WriteTransaction, packer: &mut Packer, space: &mut u64) -> Result<(), StoreError> {
        if let (Some(day), Some(since), None) = (self.day, self.since, self.stored_at) {
            let index = day.last.index;
            *space += put_numbered(transaction, SUBTOTALS, index.0, &encode(TABLE, &Subtotal { day, since })?)?
                + self.sums.write(transaction, packer, Feature::HistoryColumns.level(), SUBTOTAL_POINTS, index)?;
        }
        Ok(())
    }
}

/// The space of the subtotal that ends at a log index; 0 if none does.
pub(crate) fn space_at(transaction: &WriteTransaction, last: LogIndex) -> Result<u64, StoreError> {
    let subtotals = transaction.open_table(SUBTOTALS)?;
    let Some(row) = subtotals.get(last.0)? else { return Ok(0) };
    Ok(row_space(8, row.value().len()) + sums::space(transaction, SUBTOTAL_POINTS, last)?)
}

pub(crate) fn oldest(transaction: &WriteTransaction) -> Result<Option<Subtotal>, StoreError> {
    let subtotals = transaction.open_table(SUBTOTALS)?;
    subtotals.first()?.map(|(key, row)| decode_row(key.value(), row.value())).transpose()
}

/// Deletes the subtotal that ends at a log index; returns the space that it took.
pub(crate) fn delete(transaction: &WriteTransaction, last: LogIndex) -> Result<u64, StoreError> {
    let mut subtotals = transaction.open_table(SUBTOTALS)?;
    let Some(row) = subtotals.remove(last.0)? else { return Ok(0) };
    Ok(row_space(8, row.value().len()) + sums::delete(transaction, SUBTOTAL_POINTS, last)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::hex;

    #[test]
    fn the_encoding_is_fixed() {
        let settled = |n| Settled { round: RoundId(n), index: LogIndex(n + 1), now_ms: n + 2 };
        let subtotal = Subtotal { day: Day { first: settled(1), last: settled(7), policy: None }, since: settled(4) };
        assert_eq!(hex(&encode(TABLE, &subtotal).unwrap()).to_string(), "8282830102038307080983040506");
        fuzz::round_trip([subtotal], |row| encode(TABLE, row).unwrap(), |bytes| decode_row(0, bytes).ok());
    }
}
