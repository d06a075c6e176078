//! The uptime and failures of members in the last month. One row has 256 members, and is written once an hour. The
//! kernel tests the encoding, because only the kernel can create these values.

use std::sync::Arc;

use kernel::RowWrite;
use kernel::model::members::PastBlock;
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::tables::PASTS;
use crate::error::StoreError;

const TABLE: &str = "pasts";

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, PASTS, |key, bytes| {
        let block = u32::try_from(key).map_err(|error| StoreError::damaged(TABLE, key, error))?;
        take(RowWrite::Pasts(block, Some(Arc::new(decode(TABLE, key, bytes)?))));
        Ok(())
    })
}

pub(crate) fn write(transaction: &WriteTransaction, block: u32, rows: Option<&PastBlock>) -> Result<(), StoreError> {
    let mut table = transaction.open_table(PASTS)?;
    match rows {
        Some(rows) => table.insert(u64::from(block), encode(TABLE, rows)?.as_slice())?,
        None => table.remove(u64::from(block))?,
    };
    Ok(())
}
