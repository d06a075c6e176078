//! An entry of the change log. Like moves, it uses the part of the history's disk limit that is reserved for audit
//! data.

use kernel::{ChangeLogEntry, LogIndex};
use redb::{ReadableTable, WriteTransaction};

use crate::disk::append::append;
use crate::disk::encoding::{decode, encode, hex};
use crate::disk::space::row_space;
use crate::disk::tables::CHANGES;
use crate::error::StoreError;
use crate::state::history::Quota;
use crate::state::read::LineKey;

const TABLE: &str = "changes";

/// Stores changes; returns the space that they take.
pub(crate) fn write_all<'a>(
    transaction: &WriteTransaction,
    rows: impl Iterator<Item = &'a ChangeLogEntry>,
) -> Result<u64, StoreError> {
    let mut table = transaction.open_table(CHANGES)?;
    let mut space = 0;
    let keyed: Vec<_> = rows.map(|row| (LineKey { index: row.index, part: row.part }.to_bytes(), row)).collect();
    let rows = keyed.iter().map(|(key, row)| {
        let value = encode(TABLE, row)?;
        space += row_space(key.len(), value.len());
        Ok((key.as_slice(), value))
    });
    append(&mut table, rows)?;
    Ok(space)
}

pub(crate) fn decode_row(key: &[u8], row: &[u8]) -> Result<ChangeLogEntry, StoreError> {
    decode(TABLE, hex(key), row)
}

/// Deletes the oldest changes before a log index, as many as `quota` allows. Returns the space that they took.
pub(crate) fn drop_oldest(
    transaction: &WriteTransaction,
    before: LogIndex,
    quota: Quota<'_>,
) -> Result<u64, StoreError> {
    let mut table = transaction.open_table(CHANGES)?;
    let end = LineKey { index: before, part: 0 }.to_bytes();
    let rows = table.range(..end.as_slice())?;
    let sizes =
        rows.map(|row| row.map(|(key, value)| (key.value().to_vec(), row_space(end.len(), value.value().len()))));
    let Some((last, space)) = quota.take(sizes)? else { return Ok(0) };
    table.retain_in(..=last.as_slice(), |_, _| false)?;
    Ok(space)
}

#[cfg(test)]
mod tests {
    use kernel::AuthMethod;

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    fn any(draw: &mut Draw) -> ChangeLogEntry {
        ChangeLogEntry {
            index: LogIndex(draw.number()),
            part: draw.number() as u32,
            now_ms: draw.number(),
            by: draw.maybe(|draw| {
                draw.one_of(&[AuthMethod::Token, AuthMethod::Socket, AuthMethod::File, AuthMethod::Console])
            }),
            subject: draw.text(),
            from: draw.text(),
            to: draw.text(),
            reason: draw.text(),
            operator: None,
            via: None,
            policy_change: None,
            interval_ms: None,
            typed_subject: None,
        }
    }

    #[test]
    fn a_change_round_trips() {
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode_row(&[], bytes), "54e80380ea56ff59");
    }
}
