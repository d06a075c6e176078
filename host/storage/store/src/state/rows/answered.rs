//! An operator's request with an idempotency key, and its answer.

use kernel::model::access::AnsweredRequest;
use kernel::{LogIndex, RowWrite};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::tables::ANSWERED;
use crate::error::StoreError;

const TABLE: &str = "answered";

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, ANSWERED, |key, bytes| {
        take(RowWrite::Answered(LogIndex(key), Some(decode(TABLE, key, bytes)?)));
        Ok(())
    })
}

pub(crate) fn write(
    transaction: &WriteTransaction,
    index: LogIndex,
    row: Option<&AnsweredRequest>,
) -> Result<(), StoreError> {
    let mut table = transaction.open_table(ANSWERED)?;
    match row {
        Some(row) => table.insert(index.0, encode(TABLE, row)?.as_slice())?,
        None => table.remove(index.0)?,
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use kernel::{Reply, RoundId};

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    #[test]
    fn an_answered_request_round_trips() {
        let any = |draw: &mut Draw| AnsweredRequest {
            key: draw.digest(),
            request: draw.digest(),
            now_ms: draw.number(),
            settled: RoundId(draw.number()),
            reply: Reply::Changed { count: draw.number() },
            undone_by_restore: false,
        };
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "a08d6b89d3df19fe");
    }
}
