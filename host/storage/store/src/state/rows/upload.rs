//! A part of an incomplete component. The key is the digest, followed by the part's offset unless that is 0. The row has
//! the component's final size in four bytes, then the bytes of the part.

use kernel::{Digest, RowWrite};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{hex, key32};
use crate::disk::tables::UPLOADS;
use crate::error::StoreError;
use crate::state::rows::each_bytes_row;

const TABLE: &str = "uploads";

fn encode(size: u32, bytes: &[u8]) -> Vec<u8> {
    let mut row = size.to_be_bytes().to_vec();
    row.extend_from_slice(bytes);
    row
}

fn decode(key: &[u8], row: &[u8]) -> Result<(u32, Vec<u8>), StoreError> {
    let (size, bytes) =
        row.split_first_chunk().ok_or_else(|| StoreError::damaged(TABLE, hex(key), "its size is missing"))?;
    Ok((u32::from_be_bytes(*size), bytes.to_vec()))
}

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_bytes_row(reader, UPLOADS, |key, row| {
        let (digest, offset) = match key.split_last_chunk() {
            Some((digest, offset)) if digest.len() == size_of::<Digest>() => (digest, u32::from_be_bytes(*offset)),
            _ => (key, 0),
        };
        take(RowWrite::Upload(Digest(key32(TABLE, digest)?), offset, Some(decode(key, row)?)));
        Ok(())
    })
}

pub(crate) fn write(
    transaction: &WriteTransaction,
    digest: &Digest,
    offset: u32,
    upload: Option<&(u32, Vec<u8>)>,
) -> Result<(), StoreError> {
    let mut key = digest.0.to_vec();
    if offset > 0 {
        key.extend(offset.to_be_bytes());
    }

    let mut table = transaction.open_table(UPLOADS)?;
    match upload {
        Some((size, bytes)) => table.insert(key.as_slice(), encode(*size, bytes).as_slice())?,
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
    fn an_upload_round_trips() {
        let any = |draw: &mut Draw| (draw.number() as u32, draw.some(|draw| draw.next() as u8));
        check::round_trip(any, |(size, bytes)| Ok(encode(*size, bytes)), |row| decode(b"key", row), "9e60aa3318c3a1e3");
    }
}
