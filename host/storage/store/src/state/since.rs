//! Since when history is complete. Its oldest part is deleted when it reaches its limit.

use kernel::{LogIndex, RoundId};
use redb::{ReadTransaction, ReadableTable};

use crate::Store;
use crate::disk::tables::{CHANGES, DAYS, MOVES, ROUNDS};
use crate::error::StoreError;
use crate::state::account::first_round;
use crate::state::rows::day::{Day, Settled};
use crate::state::rows::{change, day, moved, round};

/// The oldest item that a list still has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Since {
    /// The round of the item; `None` if it is not known, or if no round was settled before it.
    pub round: Option<RoundId>,
    /// The time of the item, ms since 1970.
    pub now_ms: u64,
}

impl Store {
    /// The oldest settled round. `None` if no round is stored.
    pub fn rounds_since(&self) -> Result<Option<Since>, StoreError> {
        let table = self.reader()?.open_table(ROUNDS)?;
        let Some((key, row)) = table.first()? else { return Ok(None) };
        let record = round::decode_head(key.value(), row.value())?;
        Ok(Some(Since { round: Some(record.round), now_ms: record.now_ms }))
    }

    /// The round since which the lines of all accounts are complete; `None` if no round is stored.
    pub fn lines_since(&self) -> Result<Option<Since>, StoreError> {
        Ok(oldest_summed(&self.reader()?)?.map(|first| Since { round: Some(first.round), now_ms: first.now_ms }))
    }

    /// The oldest change of standing; `None` if none is stored.
    pub fn moves_since(&self) -> Result<Option<Since>, StoreError> {
        let table = self.reader()?.open_table(MOVES)?;
        let Some((key, row)) = table.first()? else { return Ok(None) };
        let moved = moved::decode_row(key.value(), row.value())?;
        Ok(Some(Since { round: Some(moved.round).filter(|round| round.0 != 0), now_ms: moved.now_ms }))
    }

    /// The oldest line of the change log; `None` if none is stored.
    pub fn changes_since(&self) -> Result<Option<Since>, StoreError> {
        let reader = self.reader()?;
        let changes = reader.open_table(CHANGES)?;
        let Some((key, row)) = changes.first()? else { return Ok(None) };
        let change = change::decode_row(key.value(), row.value())?;
        let rounds = reader.open_table(ROUNDS)?;
        let round = last_round_before(&rounds, change.index)?;
        Ok(Some(Since { round, now_ms: change.now_ms }))
    }
}

/// The oldest round whose points are stored, alone or in the sum of a day.
pub(crate) fn oldest_summed(reader: &ReadTransaction) -> Result<Option<Settled>, StoreError> {
    if let Some(day) = day::oldest(&reader.open_table(DAYS)?)? {
        return Ok(Some(day.first));
    }
    let rounds = reader.open_table(ROUNDS)?;
    let Some((key, row)) = rounds.first()? else { return Ok(None) };
    Ok(Some(Day::of(&round::decode_head(key.value(), row.value())?).first))
}

/// The last round that was settled before a log entry; `None` if it is not stored.
fn last_round_before(
    table: &impl ReadableTable<u64, &'static [u8]>,
    index: LogIndex,
) -> Result<Option<RoundId>, StoreError> {
    let next = first_round(table, |record| record.index >= index)?;
    let round = next.0.saturating_sub(1);
    Ok(table.get(round)?.map(|_| RoundId(round)))
}
