//! The records of a batch that is not sealed, and the signed messages in which nodes forwarded them.

use std::sync::Arc;

use kernel::RowWrite;
use kernel::base::cbor::Codec as _;
use kernel::model::records::BatchContents;
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, each_u64_row};
use crate::disk::tables::CONTENTS;
use crate::error::StoreError;

const TABLE: &str = "contents";

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, CONTENTS, |key, bytes| {
        take(RowWrite::Contents(key, Some(Arc::new(decode(TABLE, key, bytes)?))));
        Ok(())
    })
}

pub(crate) fn write(
    transaction: &WriteTransaction,
    number: u64,
    row: Option<&BatchContents>,
) -> Result<(), StoreError> {
    let mut table = transaction.open_table(CONTENTS)?;
    match row {
        Some(row) => table.insert(number, row.to_cbor().as_slice())?,
        None => table.remove(number)?,
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    #[test]
    fn contents_round_trip() {
        check::round_trip(Draw::contents, |row| Ok(row.to_cbor()), |bytes| decode(TABLE, 0, bytes), "fdea0841907c6390");
    }
}
