//! A line of the ledger, with an index row for each key whose accounts it changes. The points of a round are not lines;
//! they are in the round's columns.

use std::ops::RangeInclusive;

use kernel::model::points::Account;
use kernel::{LedgerLine, LogIndex, NodeId};
use redb::{ReadableTable, WriteTransaction};

use crate::disk::append::append;
use crate::disk::encoding::{decode, encode, hex};
use crate::disk::space::row_space;
use crate::disk::tables::{LINES, LINES_BY_KEY};
use crate::error::StoreError;
use crate::state::read::LineKey;

const TABLE: &str = "lines";

pub(crate) const KEY_BYTES: usize = 12;

impl LineKey {
    pub(crate) fn to_bytes(self) -> [u8; KEY_BYTES] {
        let mut bytes = [0; KEY_BYTES];
        for (to, from) in bytes.iter_mut().zip(self.index.0.to_be_bytes().into_iter().chain(self.part.to_be_bytes())) {
            *to = from;
        }
        bytes
    }

    #[cfg(test)]
    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (index, part) = bytes.split_first_chunk()?;
        Some(Self { index: LogIndex(u64::from_be_bytes(*index)), part: u32::from_be_bytes(part.try_into().ok()?) })
    }
}

/// The keys whose accounts a line changes, each once.
fn holders(line: &LedgerLine) -> impl Iterator<Item = NodeId> {
    let holder = |account: Account| match account {
        Account::Treasury | Account::Paid => None,
        Account::Earned(key) | Account::Wallet(key) => Some(key),
    };
    let from = holder(line.from);
    let to = holder(line.to);
    from.into_iter().chain(to.filter(|to| Some(*to) != from))
}

pub(crate) fn holder_key(holder: &NodeId, key: &[u8]) -> Vec<u8> {
    [holder.0.as_slice(), key].concat()
}

/// Stores lines; returns the space that they take.
pub(crate) fn write_all(transaction: &WriteTransaction, lines: &[&LedgerLine]) -> Result<u64, StoreError> {
    if lines.is_empty() {
        return Ok(0);
    }

    let keys: Vec<_> = lines.iter().map(|line| LineKey::of_line(line).to_bytes()).collect();
    let mut lines_by_key = transaction.open_table(LINES_BY_KEY)?;
    let mut taken = 0;
    let rows = keys.iter().zip(lines).map(|(key, line)| {
        for holder in holders(line) {
            lines_by_key.insert(holder_key(&holder, key).as_slice(), [].as_slice())?;
        }
        let row = encode(TABLE, *line)?;
        taken += space(line, &row);
        Ok((key.as_slice(), row))
    });

    append(&mut transaction.open_table(LINES)?, rows)?;
    Ok(taken)
}

pub(crate) fn decode_row(key: &[u8], row: &[u8]) -> Result<LedgerLine, StoreError> {
    decode(TABLE, hex(key), row)
}

/// The space that a line takes with its index rows.
fn space(line: &LedgerLine, row: &[u8]) -> u64 {
    row_space(KEY_BYTES, row.len()) + holders(line).count() as u64 * row_space(32 + KEY_BYTES, 0)
}

/// The space that the lines of some log entries take.
pub(crate) fn space_at(transaction: &WriteTransaction, indexes: &RangeInclusive<LogIndex>) -> Result<u64, StoreError> {
    let [first, last] =
        [(*indexes.start(), 0), (*indexes.end(), u32::MAX)].map(|(index, part)| LineKey { index, part }.to_bytes());
    let lines = transaction.open_table(LINES)?;
    let mut sum = 0;
    for row in lines.range(first.as_slice()..=last.as_slice())? {
        let (key, row) = row?;
        sum += space(&decode_row(key.value(), row.value())?, row.value());
    }
    Ok(sum)
}

pub(crate) fn oldest(transaction: &WriteTransaction) -> Result<Option<LedgerLine>, StoreError> {
    let lines = transaction.open_table(LINES)?;
    let first = lines.first()?;
    first.map(|(key, row)| decode_row(key.value(), row.value())).transpose()
}

/// Deletes the oldest line; returns the space that it took.
pub(crate) fn drop_oldest(transaction: &WriteTransaction) -> Result<u64, StoreError> {
    let mut lines = transaction.open_table(LINES)?;
    let Some((key, row)) = lines.pop_first()? else { return Ok(0) };
    let line = decode_row(key.value(), row.value())?;
    let mut lines_by_key = transaction.open_table(LINES_BY_KEY)?;
    for holder in holders(&line) {
        lines_by_key.remove(holder_key(&holder, key.value()).as_slice())?;
    }
    Ok(space(&line, row.value()))
}

/// Deletes the lines up to a log index; returns the space that they took.
pub(crate) fn drop_up_to(transaction: &WriteTransaction, index: LogIndex) -> Result<u64, StoreError> {
    let mut freed = 0;
    while oldest(transaction)?.is_some_and(|line| line.index <= index) {
        freed += drop_oldest(transaction)?;
    }
    Ok(freed)
}

#[cfg(test)]
mod tests {
    use kernel::{LineKind, Points, RoundId};

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    fn any(draw: &mut Draw) -> LedgerLine {
        let account = |draw: &mut Draw| match draw.below(3) {
            0 => Account::Treasury,
            1 => Account::Earned(draw.node()),
            _ => Account::Wallet(draw.node()),
        };
        let kinds = [
            LineKind::Reward,
            LineKind::Deduction,
            LineKind::Claim,
            LineKind::Penalty,
            LineKind::Compensation,
            LineKind::WalletFee,
        ];

        LedgerLine {
            index: LogIndex(draw.number()),
            part: draw.number() as u32,
            round: RoundId(draw.number()),
            kind: draw.one_of(&kinds),
            from: account(draw),
            to: account(draw),
            points: Points(draw.number() as i64),
            policy: draw.maybe(Draw::digest),
            reason: draw.text(),
            now_ms: draw.number(),
        }
    }

    #[test]
    fn a_line_round_trips() {
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode_row(&[], bytes), "eb9271ea7fd5480c");
    }

    #[test]
    fn lines_are_in_order_of_time() {
        check::keys(|draw| LineKey::of_line(&any(draw)), |key| key.to_bytes().to_vec(), LineKey::from_bytes);
    }

    #[test]
    fn a_line_between_accounts_of_one_key_is_found_once() {
        let key = NodeId([1; 32]);
        let mut line = LedgerLine { from: Account::Earned(key), to: Account::Wallet(key), ..any(&mut Draw::new(2)) };
        assert_eq!(holders(&line).collect::<Vec<_>>(), [key]);
        line.to = Account::Wallet(NodeId([2; 32]));
        assert_eq!(holders(&line).count(), 2);
        line.to = Account::Treasury;
        assert_eq!(holders(&line).collect::<Vec<_>>(), [key]);
    }
}
