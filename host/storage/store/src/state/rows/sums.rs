//! The points that each member earned and lost in some rounds. [Days](super::day) and [subtotals](super::subtotal) store
//! them in the same way, each in a table of its own: one row for each log index and block of members.

use std::collections::BTreeMap;

use kernel::{Feature, FeatureLevel, LogIndex, MemberNumber, RoundRecord};
use minicbor::{Decode, Encode};
use redb::{ReadableTable, WriteTransaction};

use crate::disk::encoding::{encode, hex};
use crate::disk::space::row_space;
use crate::disk::tables::BytesTable;
use crate::error::StoreError;
use crate::state::history::put_named;
use crate::state::rows::columnar::{self, Column};
use crate::state::rows::pack::Packer;

const TABLE: &str = "sums";
/// Members per row. Reading an account inflates one row per day.
const BLOCK_MEMBERS: u32 = 2_048;

/// The points of a block of members, by position in the block. Zeros at the end are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
struct Block {
    #[n(0)]
    earned: Vec<u64>,
    #[n(1)]
    lost: Vec<u64>,
}

impl Block {
    fn columns(&mut self) -> Vec<&mut dyn Column> {
        vec![&mut self.earned, &mut self.lost]
    }

    fn pack(&self, packer: &mut Packer, level: FeatureLevel) -> Result<Vec<u8>, StoreError> {
        if !level.has(Feature::HistoryColumns) {
            return Ok(packer.pack(&encode(TABLE, self)?));
        }
        columnar::pack(packer, self.clone(), self.earned.len(), Self::columns)
    }

    fn add(&mut self, member: MemberNumber, points: i64) {
        let column = if points > 0 { &mut self.earned } else { &mut self.lost };
        let at = (member.0 % BLOCK_MEMBERS) as usize;
        column.resize(column.len().max(at + 1), 0);
        if let Some(sum) = column.get_mut(at) {
            *sum = sum.saturating_add(points.unsigned_abs());
        }
    }

    fn points(&self, member: MemberNumber) -> (u64, u64) {
        let of = |column: &[u64]| column.get((member.0 % BLOCK_MEMBERS) as usize).copied().unwrap_or(0);
        (of(&self.earned), of(&self.lost))
    }
}

fn block_key(index: LogIndex, block: u32) -> Vec<u8> {
    [index.0.to_be_bytes().as_slice(), &block.to_be_bytes()].concat()
}

fn decode_block(key: &[u8], row: &[u8]) -> Result<Block, StoreError> {
    columnar::unpack(TABLE, hex(key), row, Block::columns)
}

/// The sums of all members, in memory.
#[derive(Debug, Default)]
pub(crate) struct Sums(BTreeMap<u32, Block>);

impl Sums {
    /// Reads the sums that are stored under a log index.
    pub(crate) fn read(transaction: &WriteTransaction, table: BytesTable, index: LogIndex) -> Result<Self, StoreError> {
        let mut blocks = BTreeMap::new();
        each_block(transaction, table, index, |key, row| {
            let number =
                key.last_chunk().ok_or_else(|| StoreError::damaged(TABLE, hex(key), "its key is too short"))?;
            blocks.insert(u32::from_be_bytes(*number), decode_block(key, row)?);
            Ok(())
        })?;
        Ok(Self(blocks))
    }

    pub(crate) fn add(&mut self, record: &RoundRecord) {
        for (member, points) in record.members.iter().zip(&record.points).filter(|(_, points)| **points != 0) {
            self.0.entry(member.0 / BLOCK_MEMBERS).or_default().add(*member, *points);
        }
    }

    /// Stores the sums under a log index; returns the space that they take.
    pub(crate) fn write(
        &self,
        transaction: &WriteTransaction,
        packer: &mut Packer,
        level: FeatureLevel,
        table: BytesTable,
        index: LogIndex,
    ) -> Result<u64, StoreError> {
        let mut space = 0;
        for (number, block) in &self.0 {
            space += put_named(transaction, table, &block_key(index, *number), &block.pack(packer, level)?)?;
        }
        Ok(space)
    }
}

/// The points that some members earned and lost, by the sums under a log index. With ascending members, each row is
/// inflated only once.
pub(crate) fn of_members(
    table: &impl ReadableTable<&'static [u8], &'static [u8]>,
    index: LogIndex,
    members: &[MemberNumber],
) -> Result<Vec<(u64, u64)>, StoreError> {
    let mut points = Vec::with_capacity(members.len());
    for members in members.chunk_by(|a, b| a.0 / BLOCK_MEMBERS == b.0 / BLOCK_MEMBERS) {
        let Some(first) = members.first() else { continue };
        let key = block_key(index, first.0 / BLOCK_MEMBERS);
        let row = table.get(key.as_slice())?;
        let block = row.map(|row| decode_block(&key, row.value())).transpose()?.unwrap_or_default();
        points.extend(members.iter().map(|member| block.points(*member)));
    }
    Ok(points)
}

/// The space that the sums under a log index take.
pub(crate) fn space(transaction: &WriteTransaction, table: BytesTable, index: LogIndex) -> Result<u64, StoreError> {
    let mut space = 0;
    each_block(transaction, table, index, |key, row| {
        space += row_space(key.len(), row.len());
        Ok(())
    })?;
    Ok(space)
}

/// Deletes the sums under a log index; returns the space that they took.
pub(crate) fn delete(transaction: &WriteTransaction, table: BytesTable, index: LogIndex) -> Result<u64, StoreError> {
    let mut keys = Vec::new();
    let mut freed = 0;
    each_block(transaction, table, index, |key, row| {
        freed += row_space(key.len(), row.len());
        keys.push(key.to_vec());
        Ok(())
    })?;

    let mut table = transaction.open_table(table)?;
    for key in keys {
        table.remove(key.as_slice())?;
    }
    Ok(freed)
}

fn each_block(
    transaction: &WriteTransaction,
    table: BytesTable,
    index: LogIndex,
    mut take_row: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let table = transaction.open_table(table)?;
    let [first, last] = [0, u32::MAX].map(|block| block_key(index, block));
    for row in table.range(first.as_slice()..=last.as_slice())? {
        let (key, row) = row?;
        take_row(key.value(), row.value())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_is_fixed() {
        let block = Block { earned: vec![0, 7], lost: vec![1] };
        assert_eq!(hex(&encode(TABLE, &block).unwrap()).to_string(), "828200078101");
        let rows = |block: &Block| [4, 5].map(|level| block.pack(&mut Packer::new(), FeatureLevel(level)).unwrap());
        let large = Block { earned: (0..600).collect(), lost: Vec::new() };
        fuzz::check([rows(&block), rows(&large)].concat(), |row| decode_block(&[], row).is_ok());
    }
}
