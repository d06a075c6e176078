//! Stores the rows of a snapshot. They come in the order of their keys, so they are appended in batches.

use std::io::Read;
use std::mem::take;

use redb::WriteTransaction;

use super::{TABLES, Table, not_a_snapshot, read_rows, unknown_table};
use crate::disk::append::append;
use crate::error::StoreError;

/// The memory at which a batch is stored, in bytes.
const BATCH_BYTES: usize = 1 << 20;

pub(super) fn store_rows(transaction: &WriteTransaction, snapshot: &mut dyn Read) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    read_rows(snapshot, &mut |table, key, value| {
        if table != batch.table || batch.bytes >= BATCH_BYTES {
            take(&mut batch).store(transaction)?;
        }

        batch.table = table;
        batch.bytes += key.len() + value.len() + 2 * size_of::<Vec<u8>>();
        batch.keys.push(key);
        batch.values.push(value);
        Ok(())
    })?;
    batch.store(transaction)
}

/// Consecutive rows of one table.
#[derive(Default)]
struct Batch {
    /// The position in [`TABLES`].
    table: usize,
    keys: Vec<Vec<u8>>,
    values: Vec<Vec<u8>>,
    bytes: usize,
}

impl Batch {
    fn store(self, transaction: &WriteTransaction) -> Result<(), StoreError> {
        let rows = self.keys.iter().map(Vec::as_slice).zip(self.values);
        match *TABLES.get(self.table).ok_or_else(unknown_table)? {
            Table::Numbered(table) => {
                let mut table = transaction.open_table(table)?;
                append(&mut table, rows.map(|(key, value)| Ok((parse_key(key)?, value))))
            }
            Table::Named(table) => {
                let mut table = transaction.open_table(table)?;
                append(&mut table, rows.map(Ok))
            }
        }
    }
}

fn parse_key(key: &[u8]) -> Result<u64, StoreError> {
    let bytes = key.try_into().map_err(|_| not_a_snapshot("a key has the wrong length"))?;
    Ok(u64::from_be_bytes(bytes))
}
