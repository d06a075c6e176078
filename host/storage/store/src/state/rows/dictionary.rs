//! Deflates a settlement with an earlier one as its dictionary, from feature level 10 on. More than half of a small
//! settlement is the same in each round: keys, digests of policies, names, and the layout of its columns.
//!
//! Invariant: a dictionary is stored for as long as any entry between it and the next dictionary.

use kernel::{LogIndex, RoundId};
use redb::{ReadTransaction, ReadableTable as _, WriteTransaction};

use crate::disk::tables::{DICTIONARIES, ENTRIES};
use crate::error::StoreError;
use crate::state::history::Fill;
use crate::state::rows::columnar;
use crate::state::rows::pack::{self, Packer, WITH_DICTIONARY};

const TABLE: &str = "dictionaries";
/// Rounds until the next dictionary, which has the supers and policies of its time.
const RENEWAL_ROUNDS: u64 = 64;
/// A dictionary is the start of a row, where the constant parts are. Two fit into a page.
const DICTIONARY_BYTES: usize = 2_000;
/// A row of this size would gain too little for the time of a second pass.
const LARGE_ROW_BYTES: usize = 16 << 10;

/// The form in which the row of a settlement is stored. Adds a new dictionary to `space`.
pub(super) fn deflate(
    transaction: &WriteTransaction,
    packer: &mut Packer,
    index: LogIndex,
    round: RoundId,
    row: Vec<u8>,
    space: &mut u64,
) -> Result<Vec<u8>, StoreError> {
    if row.len() >= LARGE_ROW_BYTES {
        return Ok(row);
    }
    let plain = columnar::with_plain_rest(&row)?;
    if plain.len() >= LARGE_ROW_BYTES {
        return Ok(row);
    }

    let mut table = transaction.open_table(DICTIONARIES)?;
    let latest = table.last()?.map(|(key, bytes)| (key.value(), bytes.value().to_vec()));
    let (key, dictionary) = match latest {
        Some(latest) if !round.0.is_multiple_of(RENEWAL_ROUNDS) => latest,
        _ => {
            let start = plain.get(..DICTIONARY_BYTES).unwrap_or(&plain);
            table.insert(index.0, start)?;
            *space += Fill::Full.row_space(start.len());
            (index.0, start.to_vec())
        }
    };

    match packer.deflate_after(&dictionary, &plain) {
        Some(deflated) => Ok([&[WITH_DICTIONARY][..], &key.to_be_bytes(), &deflated].concat()),
        None => Ok(row),
    }
}

/// A row with the same command that needs no dictionary, as earlier releases expect it.
pub(super) fn inflate(reader: &ReadTransaction, row: Vec<u8>) -> Result<Vec<u8>, StoreError> {
    let Some(rest) = row.strip_prefix(&[WITH_DICTIONARY]) else { return Ok(row) };
    let (key, deflated) =
        rest.split_first_chunk().ok_or_else(|| StoreError::damaged(TABLE, "-", "an entry is too short"))?;
    let key = u64::from_be_bytes(*key);

    let table = reader.open_table(DICTIONARIES)?;
    let dictionary = table.get(key)?.ok_or_else(|| StoreError::damaged(TABLE, key, "it is missing"))?;
    pack::inflate_after(dictionary.value(), deflated, LARGE_ROW_BYTES)
        .ok_or_else(|| StoreError::damaged(TABLE, key, "an entry that uses it is invalid"))
}

/// Deletes the dictionaries whose entries are all deleted; returns the space that they took.
pub(crate) fn drop_unused(transaction: &WriteTransaction) -> Result<u64, StoreError> {
    let entries = transaction.open_table(ENTRIES)?;
    let mut table = transaction.open_table(DICTIONARIES)?;

    let first_used = match entries.first()? {
        Some((oldest, _)) => {
            let used = table.range(..=oldest.value())?.next_back();
            used.transpose()?.map_or(0, |(key, _)| key.value())
        }
        None => u64::MAX,
    };

    let mut freed = 0;
    let count = |_, dictionary: &[u8]| {
        freed += Fill::Full.row_space(dictionary.len());
        false
    };
    table.retain_in(..first_used, count)?;
    Ok(freed)
}
