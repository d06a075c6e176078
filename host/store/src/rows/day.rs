//! The points of deleted rounds, added up per member. One sum covers the rounds of one day (UTC) under one reward
//! policy, so that every point can still be traced to a policy.

use std::collections::BTreeMap;

use kernel::base::id::{Digest, LogIndex, MemberNumber, RoundId};
use kernel::machine::outcome::RoundRecord;
use kernel::policies::decide::Slot;
use minicbor::{Decode, Encode};
use redb::{ReadableTable, WriteTransaction};

use crate::error::{StoreError, disk_error};
use crate::history::row_space;
use crate::rows::pack::{self, Packer};
use crate::rows::{decode, encode, hex};
use crate::tables::{DAY_POINTS, DAYS};

const TABLE: &str = "days";
/// Length of a day, ms.
pub(crate) const DAY_MS: u64 = 86_400_000;
/// Members per row. Reading an account inflates one row per day.
const BLOCK_MEMBERS: u32 = 2_048;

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

/// The points of a block of members, by position in the block. Zeros at the end are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
struct Block {
    #[n(0)]
    earned: Vec<u64>,
    #[n(1)]
    lost: Vec<u64>,
}

impl Day {
    /// A day with only this round.
    pub(crate) fn of(record: &RoundRecord) -> Self {
        let settled = Settled { round: record.round, index: record.index, now_ms: record.now_ms };
        let policy = record.slot_record(Slot::Reward).and_then(|part| part.policy);
        Self { first: settled, last: settled, policy }
    }

    fn continues_with(&self, next: &Self) -> bool {
        self.policy == next.policy && self.first.now_ms / DAY_MS == next.last.now_ms / DAY_MS
    }

    fn block_key(&self, block: u32) -> Vec<u8> {
        [self.first.index.0.to_be_bytes().as_slice(), &block.to_be_bytes()].concat()
    }

    /// The points that a member earned and lost in these rounds.
    pub(crate) fn points(
        &self,
        table: &impl ReadableTable<&'static [u8], &'static [u8]>,
        member: MemberNumber,
    ) -> Result<(u64, u64), StoreError> {
        let block = read_block(table, &self.block_key(member.0 / BLOCK_MEMBERS))?;
        let of = |column: &[u64]| column.get((member.0 % BLOCK_MEMBERS) as usize).copied().unwrap_or(0);
        Ok((of(&block.earned), of(&block.lost)))
    }
}

impl Block {
    fn add(&mut self, member: MemberNumber, points: i64) {
        let column = if points > 0 { &mut self.earned } else { &mut self.lost };
        let at = (member.0 % BLOCK_MEMBERS) as usize;
        column.resize(column.len().max(at + 1), 0);
        if let Some(sum) = column.get_mut(at) {
            *sum = sum.saturating_add(points.unsigned_abs());
        }
    }
}

fn read_block(table: &impl ReadableTable<&'static [u8], &'static [u8]>, key: &[u8]) -> Result<Block, StoreError> {
    let Some(row) = table.get(key).map_err(disk_error)? else { return Ok(Block::default()) };
    decode(TABLE, hex(key), &pack::unpack(TABLE, hex(key), row.value())?)
}

pub(crate) fn decode_row(key: u64, row: &[u8]) -> Result<Day, StoreError> {
    decode(TABLE, key, row)
}

/// Adds up rounds in memory, so that a commit that deletes many rounds writes each row once.
#[derive(Debug, Default)]
pub(crate) struct Sums {
    days: Vec<Day>,
    blocks: BTreeMap<Vec<u8>, Block>,
}

impl Sums {
    /// Adds the round that follows those added so far.
    pub(crate) fn add(&mut self, transaction: &WriteTransaction, record: &RoundRecord) -> Result<(), StoreError> {
        if self.days.is_empty() {
            let days = transaction.open_table(DAYS).map_err(disk_error)?;
            let newest = days.last().map_err(disk_error)?;
            self.days.extend(newest.map(|(key, row)| decode_row(key.value(), row.value())).transpose()?);
        }
        let round = Day::of(record);
        let day =
            self.days.pop_if(|day| day.continues_with(&round)).map_or(round, |day| Day { last: round.last, ..day });
        self.days.push(day);

        let table = transaction.open_table(DAY_POINTS).map_err(disk_error)?;
        let paid: Vec<_> = record.members.iter().zip(&record.points).filter(|(_, points)| **points != 0).collect();
        for members in paid.chunk_by(|(a, _), (b, _)| a.0 / BLOCK_MEMBERS == b.0 / BLOCK_MEMBERS) {
            let Some((first, _)) = members.first() else { continue };
            let key = day.block_key(first.0 / BLOCK_MEMBERS);
            let mut block = self.blocks.remove(&key).map_or_else(|| read_block(&table, &key), Ok)?;
            members.iter().for_each(|(member, points)| block.add(**member, **points));
            self.blocks.insert(key, block);
        }
        Ok(())
    }

    /// Stores the sums, and adjusts the `space` that they take.
    pub(crate) fn write(
        self,
        transaction: &WriteTransaction,
        packer: &mut Packer,
        space: &mut u64,
    ) -> Result<(), StoreError> {
        let mut replaced = |key: usize, old: Option<usize>, new: usize| {
            *space = (*space + row_space(key, new)).saturating_sub(old.map_or(0, |old| row_space(key, old)));
        };
        for day in self.days {
            let (mut table, row) = (transaction.open_table(DAYS).map_err(disk_error)?, encode(TABLE, &day)?);
            let old = table.insert(day.first.index.0, row.as_slice()).map_err(disk_error)?;
            replaced(8, old.map(|old| old.value().len()), row.len());
        }
        for (key, block) in self.blocks {
            let mut table = transaction.open_table(DAY_POINTS).map_err(disk_error)?;
            let row = packer.pack(&encode(TABLE, &block)?);
            let old = table.insert(key.as_slice(), row.as_slice()).map_err(disk_error)?;
            replaced(key.len(), old.map(|old| old.value().len()), row.len());
        }
        Ok(())
    }
}

/// The oldest day.
pub(crate) fn oldest(days: &impl ReadableTable<u64, &'static [u8]>) -> Result<Option<Day>, StoreError> {
    days.first().map_err(disk_error)?.map(|(key, row)| decode_row(key.value(), row.value())).transpose()
}

/// Deletes the oldest day; returns the space that it took.
pub(crate) fn drop_oldest(transaction: &WriteTransaction) -> Result<u64, StoreError> {
    let mut days = transaction.open_table(DAYS).map_err(disk_error)?;
    let Some((key, row)) = days.pop_first().map_err(disk_error)? else { return Ok(0) };
    let (end, mut freed) = (key.value().saturating_add(1).to_be_bytes(), row_space(8, row.value().len()));
    let delete = |key: &[u8], row: &[u8]| {
        freed += row_space(key.len(), row.len());
        false
    };
    transaction.open_table(DAY_POINTS).map_err(disk_error)?.retain_in(..end.as_slice(), delete).map_err(disk_error)?;
    Ok(freed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_is_fixed() {
        let settled = |n| Settled { round: RoundId(n), index: LogIndex(n + 1), now_ms: n + 2 };
        let day = Day { first: settled(1), last: settled(4), policy: None };
        assert_eq!(hex(&encode(TABLE, &day).unwrap()).to_string(), "828301020383040506");
        assert_eq!(
            hex(&encode(TABLE, &Block { earned: vec![0, 7], lost: vec![1] }).unwrap()).to_string(),
            "828200078101"
        );
    }
}
