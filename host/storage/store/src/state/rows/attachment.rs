//! The details of a request for approvals, or of the last restore.

use std::sync::Arc;

use kernel::model::access::Attachment;
use kernel::{LogIndex, RowWrite};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::tables::ATTACHMENTS;
use crate::error::StoreError;

const TABLE: &str = "attachments";

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, ATTACHMENTS, |key, bytes| {
        take(RowWrite::Attachment(LogIndex(key), Some(Arc::new(decode(TABLE, key, bytes)?))));
        Ok(())
    })
}

pub(crate) fn write(
    transaction: &WriteTransaction,
    index: LogIndex,
    row: Option<&Attachment>,
) -> Result<(), StoreError> {
    let mut table = transaction.open_table(ATTACHMENTS)?;
    match row {
        Some(row) => table.insert(index.0, encode(TABLE, row)?.as_slice())?,
        None => table.remove(index.0)?,
    };
    Ok(())
}
