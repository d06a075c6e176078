//! Keys and numbers of members that were removed. Rounds name members by number, so their rewards could not be found
//! otherwise.
//!
//! One table has three rows per member. The first byte of a row's key says by what it is sorted. The rows of
//! [replaced keys](super::replaced_key) and of [past owners](super::past_owner) follow them.

use kernel::{LogIndex, MemberNumber, NodeId};
use redb::{ReadTransaction, ReadableTable, WriteTransaction};

use crate::Store;
use crate::disk::encoding::{hex, key32};
use crate::disk::space::row_space;
use crate::disk::tables::PAST_MEMBERS;
use crate::error::StoreError;
use crate::state::history::put_named;
use crate::state::rows::replaced_key;

const TABLE: &str = "past members";
const BY_INDEX: u8 = 0;
const BY_NODE: u8 = 1;
const BY_NUMBER: u8 = 2;

/// The rows by node and by number.
fn lookup_rows(node: &NodeId, number: MemberNumber) -> [(Vec<u8>, &[u8]); 2] {
    let number = number.0.to_be_bytes();
    [([&[BY_NODE], node.0.as_slice(), &number].concat(), &[]), ([&[BY_NUMBER], number.as_slice()].concat(), &node.0)]
}

/// The number with which every key ends.
pub(super) fn number_of(key: &[u8]) -> Result<MemberNumber, StoreError> {
    let bytes = key.last_chunk().ok_or_else(|| StoreError::damaged(TABLE, hex(key), "its key is too short"))?;
    Ok(MemberNumber(u32::from_be_bytes(*bytes)))
}

/// Stores a member that was removed at a log index; returns the space that it takes.
pub(crate) fn write(
    transaction: &WriteTransaction,
    index: LogIndex,
    node: &NodeId,
    number: MemberNumber,
) -> Result<u64, StoreError> {
    let key = [&[BY_INDEX], index.0.to_be_bytes().as_slice(), &number.0.to_be_bytes()].concat();
    let mut space = put_named(transaction, PAST_MEMBERS, &key, &node.0)?;
    for (key, value) in lookup_rows(node, number) {
        space += put_named(transaction, PAST_MEMBERS, &key, value)?;
    }
    Ok(space)
}

/// Deletes the oldest member that was removed before a log index; returns the space that it took, or 0 if none was.
pub(crate) fn drop_oldest_below(transaction: &WriteTransaction, index: LogIndex) -> Result<u64, StoreError> {
    let mut table = transaction.open_table(PAST_MEMBERS)?;
    let end = [&[BY_INDEX], index.0.to_be_bytes().as_slice()].concat();
    let oldest = table.first()?.map(|(key, node)| (key.value().to_vec(), node.value().to_vec()));
    let Some((key, node)) = oldest.filter(|(key, _)| *key < end) else { return Ok(0) };

    let node = NodeId(key32(TABLE, &node)?);
    let mut freed = 0;
    for (key, value) in lookup_rows(&node, number_of(&key)?).into_iter().chain([(key, node.0.as_slice())]) {
        table.remove(key.as_slice())?;
        freed += row_space(key.len(), value.len());
    }
    Ok(freed)
}

/// The numbers that a key, or one that it has replaced, had before it was removed.
pub(crate) fn numbers(reader: &ReadTransaction, node: &NodeId) -> Result<Vec<MemberNumber>, StoreError> {
    let table = reader.open_table(PAST_MEMBERS)?;
    let mut numbers = Vec::new();
    for node in replaced_key::leading_to(reader, node)?.iter().map(|row| &row.old).chain([node]) {
        let [(first, _), _] = lookup_rows(node, MemberNumber(0));
        let [(last, _), _] = lookup_rows(node, MemberNumber(u32::MAX));
        for row in table.range(first.as_slice()..=last.as_slice())? {
            numbers.push(number_of(row?.0.value())?);
        }
    }
    Ok(numbers)
}

impl Store {
    /// The numbers that a key, or one that it has replaced, had before it was removed.
    pub fn past_numbers(&self, node: &NodeId) -> Result<Vec<MemberNumber>, StoreError> {
        numbers(&self.reader()?, node)
    }

    /// The keys of removed members; `None` for a number that is not stored.
    pub fn past_members(&self, numbers: &[MemberNumber]) -> Result<Vec<Option<NodeId>>, StoreError> {
        let table = self.reader()?.open_table(PAST_MEMBERS)?;
        let node = |number: &MemberNumber| {
            let key = [&[BY_NUMBER], number.0.to_be_bytes().as_slice()].concat();
            let row = table.get(key.as_slice())?;
            row.map(|row| key32(TABLE, row.value()).map(NodeId)).transpose()
        };
        numbers.iter().map(node).collect()
    }
}
