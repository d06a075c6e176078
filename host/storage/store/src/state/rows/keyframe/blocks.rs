//! Blocks of rows that keyframes share. Most of a state stays the same for long: profiles, wallets, certificates,
//! payouts, unfinished uploads, and records that wait for validators.
//!
//! Invariant: a block is stored once, under its digest, for as long as any keyframe lists it.

use kernel::{Digest, Feature};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use redb::{ReadTransaction, ReadableTable, WriteTransaction};

use crate::disk::encoding::{decode, encode};
use crate::disk::space::row_space;
use crate::disk::tables::{KEYFRAME_BLOCKS, KEYFRAME_PIECES};
use crate::error::StoreError;
use crate::state::history::Fill;
use crate::state::rows::pack::BLOCK_LIST;
use crate::state::rows::pieces;

const TABLE: &str = "keyframe blocks";
/// The average size of a block of small rows. Smaller blocks are shared more often, but deflate less.
const AVERAGE_BYTES: usize = 8 << 10;

/// The row of a keyframe that consists of blocks.
#[derive(Debug, Default, PartialEq, Encode, Decode)]
pub(super) struct BlockList {
    #[n(0)]
    pub(super) digests: Vec<Digest>,
    /// The space of the blocks that no earlier keyframe had.
    #[n(1)]
    pub(super) added_space: u64,
}

#[derive(Debug, PartialEq, Encode, Decode)]
struct StoredBlock {
    #[n(0)]
    references: u64,
    /// The result of [`pieces::split`].
    #[n(1)]
    row: ByteVec,
}

impl StoredBlock {
    fn space(&self) -> u64 {
        row_space(size_of::<Digest>(), 0) + pieces::space(&self.row, Fill::Partial)
    }
}

/// Whether a block ends after this row. No other row affects that, so a new or deleted row changes only its own block.
pub(super) fn ends_block(key: &[u8], value: &[u8]) -> bool {
    let [high, low, ..] = Digest::of(key).0;
    usize::from(u16::from_be_bytes([high, low])) % AVERAGE_BYTES < key.len() + value.len()
}

impl BlockList {
    /// `None` if the keyframe's row contains the state itself.
    pub(super) fn of_row(row: &[u8]) -> Result<Option<Self>, StoreError> {
        row.strip_prefix(&[BLOCK_LIST]).map(|bytes| decode(TABLE, "list", bytes)).transpose()
    }

    pub(super) fn to_row(&self) -> Result<Vec<u8>, StoreError> {
        Ok([&[BLOCK_LIST], encode(TABLE, self)?.as_slice()].concat())
    }

    /// Adds a reference to each block, and stores the new ones.
    pub(super) fn store(transaction: &WriteTransaction, blocks: Vec<Vec<u8>>) -> Result<Self, StoreError> {
        let mut table = transaction.open_table(KEYFRAME_BLOCKS)?;
        let mut list = Self::default();

        for bytes in blocks {
            let digest = Digest::of(&bytes);
            let block = match find(&table, &digest)? {
                Some(known) => StoredBlock { references: known.references.saturating_add(1), ..known },
                None => {
                    let row = pieces::split(transaction, KEYFRAME_PIECES, Feature::CompactHistory.level(), bytes)?;
                    let new = StoredBlock { references: 1, row: row.into() };
                    list.added_space += new.space();
                    new
                }
            };

            table.insert(digest.0.as_slice(), encode(TABLE, &block)?.as_slice())?;
            list.digests.push(digest);
        }
        Ok(list)
    }

    /// Undoes [`BlockList::store`]. Returns the space of the blocks that no other keyframe has.
    pub(super) fn release(&self, transaction: &WriteTransaction) -> Result<u64, StoreError> {
        let mut table = transaction.open_table(KEYFRAME_BLOCKS)?;
        let mut freed = 0;

        for digest in &self.digests {
            let mut block = find(&table, digest)?.ok_or_else(|| missing(digest))?;
            if block.references > 1 {
                block.references -= 1;
                table.insert(digest.0.as_slice(), encode(TABLE, &block)?.as_slice())?;
            } else {
                table.remove(digest.0.as_slice())?;
                pieces::delete(transaction, KEYFRAME_PIECES, pieces::keys(&block.row))?;
                freed += block.space();
            }
        }
        Ok(freed)
    }
}

/// A block as it was passed to [`BlockList::store`].
pub(super) fn read(reader: &ReadTransaction, digest: &Digest) -> Result<Vec<u8>, StoreError> {
    let table = reader.open_table(KEYFRAME_BLOCKS)?;
    let block = find(&table, digest)?.ok_or_else(|| missing(digest))?;
    pieces::join(reader, KEYFRAME_PIECES, &block.row)
}

fn find(
    table: &impl ReadableTable<&'static [u8], &'static [u8]>,
    digest: &Digest,
) -> Result<Option<StoredBlock>, StoreError> {
    let row = table.get(digest.0.as_slice())?;
    row.map(|row| decode(TABLE, digest, row.value())).transpose()
}

fn missing(digest: &Digest) -> StoreError {
    StoreError::damaged(TABLE, digest, "it is missing")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::hex;

    #[test]
    fn the_encoding_is_fixed() {
        let block = StoredBlock { references: 2, row: vec![7].into() };
        assert_eq!(hex(&encode(TABLE, &block).unwrap()).to_string(), "82024107");

        let list = BlockList { digests: vec![Digest([1; 32])], added_space: 3 };
        assert_eq!(hex(&list.to_row().unwrap()).to_string(), format!("0482815820{}03", "01".repeat(32)));
        fuzz::round_trip([list], |list| list.to_row().unwrap(), |row| BlockList::of_row(row).ok().flatten());
    }
}
