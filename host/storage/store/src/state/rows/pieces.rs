//! Splits large rows, from feature level 5 on. The engine gives such a row a number of pages that is a power of two, and
//! so wastes up to half of them.
//!
//! The pieces go to the end of a second table, where four of them fill a page. The row keeps their keys, and the bytes
//! after the last whole piece.

use std::ops::Range;

use kernel::{Feature, FeatureLevel};
use redb::{ReadTransaction, ReadableTable, WriteTransaction};

use crate::disk::append::append;
use crate::disk::tables::U64Table;
use crate::error::{StoreError, disk_error};
use crate::state::history::Fill;
use crate::state::rows::pack::SPLIT;

const TABLE: &str = "pieces";
/// A page of 4,096 bytes has a head of 4, and 12 for the key and length of each row.
const PIECE_BYTES: usize = 1_011;
/// The space of a piece: a quarter of a page, and of that page's entry in the tree.
const PIECE_SPACE: u64 = 1_040;
/// A read reserves memory for at most this number of pieces, because a damaged row can name any number.
const RESERVED_PIECES: u64 = 4_096;

/// Stores the pieces of a row in `table`, and returns what is left of the row.
pub(crate) fn split(
    transaction: &WriteTransaction,
    table: U64Table,
    level: FeatureLevel,
    row: Vec<u8>,
) -> Result<Vec<u8>, StoreError> {
    let (pieces, tail) = row.as_chunks::<PIECE_BYTES>();
    if !level.has(Feature::RowPieces) || pieces.is_empty() {
        return Ok(row);
    }
    let mut table = transaction.open_table(table)?;
    let first = table.last()?.map_or(0, |(key, _)| key.value() + 1);
    append(&mut table, pieces.iter().enumerate().map(|(at, piece)| Ok((first + at as u64, piece.as_slice()))))?;
    Ok([&[SPLIT][..], &first.to_be_bytes(), &(pieces.len() as u32).to_be_bytes(), tail].concat())
}

/// The keys of a stored row's pieces, and the bytes that follow them.
fn parse(stored: &[u8]) -> (Range<u64>, &[u8]) {
    let parts = || {
        let (first, rest) = stored.strip_prefix(&[SPLIT])?.split_first_chunk()?;
        let first = u64::from_be_bytes(*first);
        let (count, tail) = rest.split_first_chunk()?;
        Some((first..first.checked_add(u32::from_be_bytes(*count).into())?, tail))
    };
    parts().unwrap_or((0..0, stored))
}

/// The row that was passed to [`split`].
pub(crate) fn join(reader: &ReadTransaction, table: U64Table, stored: &[u8]) -> Result<Vec<u8>, StoreError> {
    if keys(stored).is_empty() {
        return Ok(stored.to_vec());
    }
    join_from(&reader.open_table(table)?, stored)
}

/// Like [`join`], with an open table of pieces.
pub(crate) fn join_from(table: &impl ReadableTable<u64, &'static [u8]>, stored: &[u8]) -> Result<Vec<u8>, StoreError> {
    let (keys, tail) = parse(stored);
    let count = (keys.end - keys.start).min(RESERVED_PIECES) as usize;
    let mut row = Vec::with_capacity(count * PIECE_BYTES + tail.len());
    if !keys.is_empty() {
        for piece in table.range(keys.clone())? {
            row.extend_from_slice(piece?.1.value());
        }
    }
    if row.len() as u64 != (keys.end - keys.start) * PIECE_BYTES as u64 {
        return Err(StoreError::damaged(TABLE, keys.start, "a piece of a row is missing"));
    }

    row.extend_from_slice(tail);
    Ok(row)
}

/// The keys of a stored row's pieces; empty if it is not split.
pub(crate) fn keys(stored: &[u8]) -> Range<u64> {
    parse(stored).0
}

/// The space that a stored row takes with its pieces.
pub(crate) fn space(stored: &[u8], fill: Fill) -> u64 {
    let keys = keys(stored);
    fill.row_space(stored.len()) + (keys.end - keys.start) * PIECE_SPACE
}

pub(crate) fn delete(transaction: &WriteTransaction, table: U64Table, keys: Range<u64>) -> Result<(), StoreError> {
    if keys.is_empty() {
        return Ok(());
    }
    transaction.open_table(table)?.retain_in(keys, |_, _| false).map_err(disk_error)
}
