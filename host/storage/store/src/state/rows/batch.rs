//! A batch of records: its number and log index, the policy that evaluates it, the digests of its records, and its seal.

use std::sync::Arc;

use kernel::RowWrite;
use kernel::model::records::Batch;
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::tables::BATCHES;
use crate::error::StoreError;

const TABLE: &str = "batches";

fn decode_row(key: u64, bytes: &[u8]) -> Result<Batch, StoreError> {
    let batch: Batch = decode(TABLE, key, bytes)?;
    if batch.number == key {
        Ok(batch)
    } else {
        Err(StoreError::damaged(TABLE, key, format!("it contains batch {}", batch.number)))
    }
}

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, BATCHES, |key, bytes| {
        take(RowWrite::Batch(key, Some(Arc::new(decode_row(key, bytes)?))));
        Ok(())
    })
}

pub(crate) fn write(transaction: &WriteTransaction, number: u64, row: Option<&Batch>) -> Result<(), StoreError> {
    let mut table = transaction.open_table(BATCHES)?;
    match row {
        Some(row) => table.insert(number, encode(TABLE, row)?.as_slice())?,
        None => table.remove(number)?,
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use kernel::model::records::{BatchEntry, StoredSeal};
    use kernel::{LogIndex, Points, RoundId};

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    fn sealed(draw: &mut Draw) -> StoredSeal {
        StoredSeal {
            log_index: LogIndex(draw.number()),
            previous: LogIndex(draw.number()),
            set_version: draw.number(),
            root: draw.digest(),
            codes: draw.some(|draw| draw.number() as u16),
            reasons: draw.some(|draw| (draw.number() as u16, draw.text())),
            signatures: draw.some(|draw| (draw.node(), draw.signature())),
            times: None,
        }
    }

    fn any(draw: &mut Draw) -> Batch {
        Batch {
            number: draw.number(),
            log_index: LogIndex(draw.number()),
            ordered_ms: draw.number(),
            round: RoundId(draw.number()),
            set_size: draw.number() as u32,
            policy: draw.digest(),
            attempt: draw.number() as u32,
            first_sequence: draw.number(),
            count: draw.number() as u32,
            bytes: draw.number(),
            expires_ms: draw.number(),
            records: draw.some(|draw| BatchEntry {
                digest: draw.digest(),
                author: draw.node(),
                fee: Points(draw.number() as i64),
            }),
            sealed: draw.maybe(|draw| Box::new(sealed(draw))),
            disputed: None,
        }
    }

    #[test]
    fn a_batch_round_trips() {
        let of_bytes = |bytes: &[u8]| decode::<Batch>(TABLE, 0, bytes);
        check::round_trip(any, |row| encode(TABLE, row), of_bytes, "cd83f1ee8abc2040");
    }

    #[test]
    fn a_batch_stored_under_another_number_is_rejected() {
        let batch = Batch { number: 7, ..any(&mut Draw::new(1)) };
        let bytes = encode(TABLE, &batch).unwrap();
        assert_eq!(decode_row(7, &bytes).unwrap(), batch);
        assert!(matches!(decode_row(8, &bytes), Err(StoreError::Damaged { table: "batches", .. })));
    }
}
