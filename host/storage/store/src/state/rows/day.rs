//! The points of deleted rounds, added up per member. One sum covers the rounds of one day (UTC) under one reward
//! policy, so that every point can still be traced to a policy. [Subtotals](super::subtotal) divide a day further.

use kernel::model::policies::Slot;
use kernel::{Digest, LogIndex, MemberNumber, RoundId, RoundRecord};
use minicbor::{Decode, Encode};
use redb::{ReadableTable, WriteTransaction};

use crate::disk::encoding::{decode, encode};
use crate::disk::space::row_space;
use crate::disk::tables::{DAY_POINTS, DAYS};
use crate::error::StoreError;
use crate::state::history::put_numbered;
use crate::state::rows::meta;
use crate::state::rows::pack::Packer;
use crate::state::rows::sums::{self, Sums};

const TABLE: &str = "days";
/// Length of a day, ms.
pub(crate) const DAY_MS: u64 = 86_400_000;

/// The settlement of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Settled {
    #[n(0)]
    pub(crate) round: RoundId,
    #[n(1)]
    pub(crate) index: LogIndex,
    #[n(2)]
    pub(crate) now_ms: u64,
}

/// Rounds whose points are added up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Day {
    #[n(0)]
    pub(crate) first: Settled,
    #[n(1)]
    pub(crate) last: Settled,
    /// The reward policy of all these rounds.
    #[n(2)]
    pub(crate) policy: Option<Digest>,
}

impl Day {
    /// A day with only this round.
    pub(crate) fn of(record: &RoundRecord) -> Self {
        let settled = Settled { round: record.round, index: record.index, now_ms: record.now_ms };
        let policy = record.slot_record(Slot::Reward).and_then(|part| part.policy);
        Self { first: settled, last: settled, policy }
    }

    pub(crate) fn continues_with(&self, next: &Self) -> bool {
        self.policy == next.policy && self.first.now_ms / DAY_MS == next.last.now_ms / DAY_MS
    }

    /// The points that a member earned and lost in these rounds.
    pub(crate) fn points(
        &self,
        table: &impl ReadableTable<&'static [u8], &'static [u8]>,
        member: MemberNumber,
    ) -> Result<(u64, u64), StoreError> {
        Ok(sums::of_members(table, self.first.index, &[member])?.first().copied().unwrap_or_default())
    }
}

pub(crate) fn decode_row(key: u64, row: &[u8]) -> Result<Day, StoreError> {
    decode(TABLE, key, row)
}

/// Adds up deleted rounds in memory, so that a commit that deletes many rounds writes each row once.
#[derive(Debug, Default)]
pub(crate) struct DeletedRounds(Vec<(Day, Sums)>);

impl DeletedRounds {
    /// Adds the round that follows those added so far.
    pub(crate) fn add(&mut self, transaction: &WriteTransaction, record: &RoundRecord) -> Result<(), StoreError> {
        let round = Day::of(record);
        if self.0.is_empty()
            && let Some(day) = newest(transaction)?.filter(|day| day.continues_with(&round))
        {
            self.0.push((day, Sums::read(transaction, DAY_POINTS, day.first.index)?));
        }

        let (day, mut sums) = self.0.pop_if(|(day, _)| day.continues_with(&round)).unwrap_or((round, Sums::default()));
        sums.add(record);
        self.0.push((Day { last: round.last, ..day }, sums));
        Ok(())
    }

    /// Stores the sums, and adjusts the `space` that they take.
    pub(crate) fn write(
        self,
        transaction: &WriteTransaction,
        packer: &mut Packer,
        space: &mut u64,
    ) -> Result<(), StoreError> {
        for (day, sums) in self.0 {
            let freed = delete(transaction, day.first.index)?;
            let taken = put_numbered(transaction, DAYS, day.first.index.0, &encode(TABLE, &day)?)?
                + sums.write(transaction, packer, meta::level(transaction)?, DAY_POINTS, day.first.index)?;
            *space = (*space + taken).saturating_sub(freed);
        }
        Ok(())
    }
}

/// The day of the round that was deleted last.
pub(crate) fn newest(transaction: &WriteTransaction) -> Result<Option<Day>, StoreError> {
    let days = transaction.open_table(DAYS)?;
    days.last()?.map(|(key, row)| decode_row(key.value(), row.value())).transpose()
}

pub(crate) fn oldest(days: &impl ReadableTable<u64, &'static [u8]>) -> Result<Option<Day>, StoreError> {
    days.first()?.map(|(key, row)| decode_row(key.value(), row.value())).transpose()
}

/// Deletes the day that begins at a log index; returns the space that it took.
pub(crate) fn delete(transaction: &WriteTransaction, first: LogIndex) -> Result<u64, StoreError> {
    let mut days = transaction.open_table(DAYS)?;
    let Some(row) = days.remove(first.0)? else { return Ok(0) };
    Ok(row_space(8, row.value().len()) + sums::delete(transaction, DAY_POINTS, first)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::hex;

    #[test]
    fn the_encoding_is_fixed() {
        let settled = |n| Settled { round: RoundId(n), index: LogIndex(n + 1), now_ms: n + 2 };
        let day = Day { first: settled(1), last: settled(4), policy: None };
        assert_eq!(hex(&encode(TABLE, &day).unwrap()).to_string(), "828301020383040506");
    }
}
