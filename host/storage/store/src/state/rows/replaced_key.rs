//! Keys that owners have replaced. History names a member by the key that it had at the time, so these rows connect its parts.
//!
//! They share the table and the lifetime of [past members](super::past_member), with two rows for each replacement.

use std::collections::BTreeMap;

use kernel::model::members::KeyStatus;
use kernel::{LogIndex, MemberNumber, NodeId, RoundId, RowWrite};
use minicbor::{Decode, Encode};
use redb::{ReadTransaction, ReadableTable, WriteTransaction};

use crate::Store;
use crate::disk::encoding::{decode, encode, hex};
use crate::disk::space::row_space;
use crate::disk::tables::PAST_MEMBERS;
use crate::error::StoreError;
use crate::state::history::put_named;

const TABLE: &str = "replaced keys";
const BY_INDEX: u8 = 3;
const BY_NEW_KEY: u8 = 4;
/// The history of a member reaches back over at most this many keys, which limits the work for one page.
const MAX_FORMER_KEYS: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Replacement {
    #[n(0)]
    pub(crate) old: NodeId,
    #[n(1)]
    pub(crate) new: NodeId,
    /// The last round of the old key.
    #[n(2)]
    pub(crate) round: RoundId,
    /// Log index of that round's settlement, or of the step of a restore.
    #[n(3)]
    pub(crate) index: LogIndex,
}

impl Replacement {
    fn key_by_new(&self) -> Vec<u8> {
        key_by_new(&self.new, self.index)
    }
}

fn key_by_new(new: &NodeId, index: LogIndex) -> Vec<u8> {
    [&[BY_NEW_KEY], new.0.as_slice(), &index.0.to_be_bytes()].concat()
}

fn key_by_index(index: LogIndex, number: MemberNumber) -> Vec<u8> {
    [&[BY_INDEX], index.0.to_be_bytes().as_slice(), &number.0.to_be_bytes()].concat()
}

/// The replacements among the writes of a commit, by the position of the write that deletes the old key's profile. All
/// other such writes remove a member.
pub(crate) fn among(writes: &[RowWrite]) -> BTreeMap<usize, Replacement> {
    let mut successors = BTreeMap::new();
    for write in writes {
        if let RowWrite::Wallet(old, Some(wallet)) = write
            && let Some(KeyStatus::Replaced { by, .. }) = wallet.status.as_deref()
        {
            successors.insert(old, *by);
        }
    }

    // A replaced key never joins again, so its last deletion is the replacement. A settlement writes its record after that.
    let mut found = BTreeMap::new();
    let mut settlement = None;
    for (at, write) in writes.iter().enumerate().rev() {
        if let RowWrite::Round(record) = write {
            settlement = Some((record.round, record.index));
        } else if let RowWrite::Meta(meta) = write {
            // A restore replaces keys without a settlement.
            settlement = Some((meta.settled, meta.applied));
        } else if let RowWrite::Profile(old, None) = write
            && let Some((new, (round, index))) = successors.remove(old).zip(settlement)
        {
            found.insert(at, Replacement { old: *old, new, round, index });
        }
    }
    found
}

/// Stores the replacement of a member's key; returns the space that it takes.
pub(crate) fn write(
    transaction: &WriteTransaction,
    number: MemberNumber,
    row: &Replacement,
) -> Result<u64, StoreError> {
    let value = encode(TABLE, row)?;
    Ok(put_named(transaction, PAST_MEMBERS, &key_by_index(row.index, number), &value)?
        + put_named(transaction, PAST_MEMBERS, &row.key_by_new(), &value)?)
}

/// Deletes the oldest replacement before a log index; returns the space that it took, or 0 if there is none.
pub(crate) fn drop_oldest_below(transaction: &WriteTransaction, index: LogIndex) -> Result<u64, StoreError> {
    let mut table = transaction.open_table(PAST_MEMBERS)?;
    let end = key_by_index(index, MemberNumber(0));
    let oldest = table.range([BY_INDEX].as_slice()..end.as_slice())?.next();
    let oldest = oldest.transpose()?.map(|(key, row)| (key.value().to_vec(), row.value().to_vec()));
    let Some((key, value)) = oldest else { return Ok(0) };

    let row = decode::<Replacement>(TABLE, hex(&key), &value)?;
    let mut freed = 0;
    for key in [key, row.key_by_new()] {
        table.remove(key.as_slice())?;
        freed += row_space(key.len(), value.len());
    }
    Ok(freed)
}

/// The replacements that have led to a key, the latest first.
pub(crate) fn leading_to(reader: &ReadTransaction, node: &NodeId) -> Result<Vec<Replacement>, StoreError> {
    let table = reader.open_table(PAST_MEMBERS)?;
    let mut found = Vec::new();
    let mut next = 0;
    let mut new = *node;
    let mut before = LogIndex(u64::MAX);

    loop {
        // A key has several predecessors if its member was removed, and it then replaced the key of another.
        let [first, end] = [LogIndex(0), before].map(|index| key_by_new(&new, index));
        let rows = table.range(first.as_slice()..end.as_slice())?;
        for row in rows.rev().take(MAX_FORMER_KEYS - found.len()) {
            let (key, row) = row?;
            found.push(decode::<Replacement>(TABLE, hex(key.value()), row.value())?);
        }

        let Some(row) = found.get(next) else { return Ok(found) };
        new = row.old;
        before = row.index;
        next += 1;
    }
}

impl Store {
    /// The keys that members had when the log entry `index` began, for those whose key was replaced by it or later. A
    /// settlement is sorted by these keys.
    pub fn former_keys_at(&self, index: LogIndex) -> Result<BTreeMap<MemberNumber, NodeId>, StoreError> {
        let table = self.reader()?.open_table(PAST_MEMBERS)?;
        let first = key_by_index(index, MemberNumber(0));
        let mut keys = BTreeMap::new();
        for row in table.range(first.as_slice()..[BY_NEW_KEY].as_slice())? {
            let (key, row) = row?;
            let row: Replacement = decode(TABLE, hex(key.value()), row.value())?;
            keys.entry(super::past_member::number_of(key.value())?).or_insert(row.old);
        }
        Ok(keys)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    #[test]
    fn a_replacement_round_trips() {
        let any = |draw: &mut Draw| Replacement {
            old: draw.node(),
            new: draw.node(),
            round: RoundId(draw.number()),
            index: LogIndex(draw.number()),
        };
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "469cfe791f01e7f4");
    }
}
