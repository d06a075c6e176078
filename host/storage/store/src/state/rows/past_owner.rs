//! Earlier owners of members. A key owned a node from the previous such row of that node until its own row.
//!
//! They share the table and the lifetime of [past members](super::past_member), with three rows for each.

use kernel::model::members::PastOwner;
use kernel::{Command, Feature, FeatureLevel, LogIndex, Meta, NodeId};
use redb::{ReadTransaction, ReadableTable, WriteTransaction};

use crate::Store;
use crate::disk::encoding::{decode, encode, hex};
use crate::disk::space::row_space;
use crate::disk::tables::PAST_MEMBERS;
use crate::error::StoreError;
use crate::state::commit::AppliedCommand;
use crate::state::history::put_named;
use crate::state::rows::meta;

const TABLE: &str = "past owners";
const BY_INDEX: u8 = 5;
const BY_OWNER: u8 = 6;
const BY_NODE: u8 = 7;
/// The key of the row that has [`Store::owners_known_since`].
const KNOWN_SINCE: &[u8] = &[8];

fn keys(row: &PastOwner) -> [Vec<u8>; 3] {
    let index = row.index.0.to_be_bytes();
    let number = row.number.0.to_be_bytes();
    let key = |order: u8, key: &[u8]| [&[order], key, &index, &number].concat();
    [key(BY_INDEX, &[]), key(BY_OWNER, &row.owner.0), key(BY_NODE, &row.node.0)]
}

/// Stores a past owner; returns the space that it takes.
pub(crate) fn write(transaction: &WriteTransaction, row: &PastOwner) -> Result<u64, StoreError> {
    let value = encode(TABLE, row)?;
    keys(row).iter().map(|key| put_named(transaction, PAST_MEMBERS, key, &value)).sum()
}

/// Whether owners can change at this level without leaving such a row.
const fn forgets_owners(level: FeatureLevel) -> bool {
    level.has(Feature::OwnerKeys) && !level.has(Feature::PastOwners)
}

/// Stores the time if the entries end a level that [forgets owners](forgets_owners). Call it before `metas`, the last one
/// first, replace the stored row.
pub(crate) fn write_start_if_among<'a>(
    transaction: &WriteTransaction,
    entries: &[AppliedCommand<'_>],
    metas: impl Iterator<Item = &'a Meta>,
) -> Result<(), StoreError> {
    if !entries.iter().any(|entry| matches!(entry.command, Command::RaiseLevel(_))) {
        return Ok(());
    }

    let stored = meta::stored(transaction)?.map(|meta| (meta.level, meta.stamp_ms));
    let steps: Vec<_> = metas.map(|meta| (meta.level, meta.stamp_ms)).chain(stored).collect();
    for ((after, time_ms), (before, _)) in steps.iter().zip(steps.iter().skip(1)) {
        if forgets_owners(*before) && after.has(Feature::PastOwners) {
            put_named(transaction, PAST_MEMBERS, KNOWN_SINCE, &encode(TABLE, time_ms)?)?;
        }
    }
    Ok(())
}

/// Deletes the oldest past owner before a log index; returns the space that it took, or 0 if there is none.
pub(crate) fn drop_oldest_below(transaction: &WriteTransaction, index: LogIndex) -> Result<u64, StoreError> {
    let mut table = transaction.open_table(PAST_MEMBERS)?;
    let end = [&[BY_INDEX], index.0.to_be_bytes().as_slice()].concat();
    let oldest = table.range([BY_INDEX].as_slice()..end.as_slice())?.next();
    let oldest = oldest.transpose()?.map(|(key, row)| (key.value().to_vec(), row.value().to_vec()));
    let Some((key, value)) = oldest else { return Ok(0) };

    let mut freed = 0;
    for key in keys(&decode(TABLE, hex(&key), &value)?) {
        table.remove(key.as_slice())?;
        freed += row_space(key.len(), value.len());
    }
    Ok(freed)
}

fn read(reader: &ReadTransaction, order: u8, key: &NodeId) -> Result<Vec<PastOwner>, StoreError> {
    let [first, last] = [0, u8::MAX].map(|byte| [&[order], key.0.as_slice(), &[byte; 12]].concat());
    let table = reader.open_table(PAST_MEMBERS)?;
    let mut rows = Vec::new();
    for row in table.range(first.as_slice()..=last.as_slice())? {
        let (key, row) = row?;
        rows.push(decode(TABLE, hex(key.value()), row.value())?);
    }
    Ok(rows)
}

/// The owners that a member lost while it had this key, oldest first.
pub(crate) fn of_node(reader: &ReadTransaction, node: &NodeId) -> Result<Vec<PastOwner>, StoreError> {
    read(reader, BY_NODE, node)
}

impl Store {
    /// The members that an owner key has lost, oldest first.
    pub fn past_nodes(&self, owner: &NodeId) -> Result<Vec<PastOwner>, StoreError> {
        read(&self.reader()?, BY_OWNER, owner)
    }

    /// The time before which owners may have changed without a record, ms since 1970; 0 if there is no such time.
    pub fn owners_known_since(&self) -> Result<u64, StoreError> {
        let reader = self.reader()?;
        if meta::read(&reader)?.is_some_and(|meta| forgets_owners(meta.level)) {
            return Ok(u64::MAX);
        }
        let table = reader.open_table(PAST_MEMBERS)?;
        let row = table.get(KNOWN_SINCE)?;
        row.map_or(Ok(0), |row| decode(TABLE, hex(KNOWN_SINCE), row.value()))
    }
}

#[cfg(test)]
mod tests {
    use kernel::MemberNumber;

    use super::*;
    use crate::Disk;
    use crate::disk::begin;

    #[test]
    fn only_rows_before_the_stored_history_are_deleted() {
        let store = Store::open(&Disk::memory(), 0).unwrap();
        let owner = NodeId([1; 32]);
        let node = NodeId([2; 32]);
        let row =
            |at| PastOwner { owner, node, number: MemberNumber(3), name: "n".into(), index: LogIndex(at), now_ms: 4 };

        let transaction = begin(&store.database).unwrap();
        let [space, _] = [5, 6].map(|at| write(&transaction, &row(at)).unwrap());
        assert_eq!([6, 6].map(|at| drop_oldest_below(&transaction, LogIndex(at)).unwrap()), [space, 0]);
        transaction.commit().unwrap();

        assert_eq!(store.past_nodes(&owner).unwrap(), [row(6)]);
        assert_eq!(of_node(&store.reader().unwrap(), &node).unwrap(), [row(6)]);
        assert!(encode(TABLE, &row(6)).unwrap().ends_with(&[3, 0x61, b'n', 6, 4]), "the encoding is fixed");
    }
}
