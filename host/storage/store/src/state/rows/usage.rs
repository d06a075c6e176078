//! The number of records and bytes of an author in a day.

use kernel::model::records::{Usage, UsageKey};
use kernel::{NodeId, RowWrite};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, encode, hex};
use crate::disk::tables::USAGE;
use crate::error::StoreError;
use crate::state::rows::each_bytes_row;

const TABLE: &str = "usage";

fn key_bytes(key: &UsageKey) -> Vec<u8> {
    [key.day.to_be_bytes().as_slice(), &key.author.0].concat()
}

fn read_key(bytes: &[u8]) -> Option<UsageKey> {
    let (day, author) = bytes.split_first_chunk()?;
    Some(UsageKey { day: u64::from_be_bytes(*day), author: NodeId(author.try_into().ok()?) })
}

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_bytes_row(reader, USAGE, |key, bytes| {
        let key = read_key(key).ok_or_else(|| StoreError::damaged(TABLE, hex(key), "its key has the wrong length"))?;
        take(RowWrite::Usage(key, Some(decode(TABLE, key.author, bytes)?)));
        Ok(())
    })
}

pub(crate) fn write(transaction: &WriteTransaction, key: &UsageKey, row: Option<&Usage>) -> Result<(), StoreError> {
    let mut table = transaction.open_table(USAGE)?;
    let key = key_bytes(key);
    match row {
        Some(row) => table.insert(key.as_slice(), encode(TABLE, row)?.as_slice())?,
        None => table.remove(key.as_slice())?,
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    #[test]
    fn usage_round_trips() {
        check::keys(|draw| UsageKey { day: draw.number(), author: NodeId(draw.digest().0) }, key_bytes, read_key);
        let make = |draw: &mut Draw| Usage { records: draw.number(), bytes: draw.number() };
        check::round_trip(make, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "08c2a974acaf0490");
    }
}
