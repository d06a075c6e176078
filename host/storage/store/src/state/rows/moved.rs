//! A change of standing. It is stored for longer than the columns of its round, because the reason for a ban must stay
//! readable.

use kernel::{LogIndex, Move, NodeId, RoundId};
use redb::{ReadableTable, WriteTransaction};

use crate::disk::encoding::{decode, encode, hex};
use crate::disk::space::row_space;
use crate::disk::tables::{MOVES, MOVES_BY_NODE};
use crate::error::StoreError;
use crate::state::history::put_named;
use crate::state::read::MoveKey;

const TABLE: &str = "moves";

/// Bytes of a key, in either order.
pub(crate) const KEY_BYTES: usize = 48;

impl MoveKey {
    /// The key that sorts by time.
    pub(crate) fn to_bytes(self) -> [u8; KEY_BYTES] {
        join(&[&self.round.0.to_be_bytes(), &self.index.0.to_be_bytes(), &self.node.0])
    }

    /// The key that sorts by node, then by time.
    pub(crate) fn to_bytes_by_node(self) -> [u8; KEY_BYTES] {
        join(&[&self.node.0, &self.round.0.to_be_bytes(), &self.index.0.to_be_bytes()])
    }

    /// Decodes a key that sorts by time.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (round, rest) = bytes.split_first_chunk()?;
        let (index, node) = rest.split_first_chunk()?;
        Some(Self {
            round: RoundId(u64::from_be_bytes(*round)),
            index: LogIndex(u64::from_be_bytes(*index)),
            node: NodeId(node.try_into().ok()?),
        })
    }

    /// Decodes a key that sorts by node.
    pub(crate) fn from_bytes_by_node(bytes: &[u8]) -> Option<Self> {
        let (node, rest) = bytes.split_first_chunk::<32>()?;
        Self::from_bytes(&[rest, node].concat())
    }
}

/// Joins the parts.
fn join<const N: usize>(parts: &[&[u8]]) -> [u8; N] {
    let mut whole = [0; N];
    for (to, from) in whole.iter_mut().zip(parts.iter().copied().flatten()) {
        *to = *from;
    }
    whole
}

/// Stores a move; returns the space that it takes.
pub(crate) fn write(transaction: &WriteTransaction, row: &Move) -> Result<u64, StoreError> {
    let key = MoveKey::of(row);
    Ok(put_named(transaction, MOVES, &key.to_bytes(), &encode(TABLE, row)?)?
        + put_named(transaction, MOVES_BY_NODE, &key.to_bytes_by_node(), &[])?)
}

pub(crate) fn decode_row(key: &[u8], row: &[u8]) -> Result<Move, StoreError> {
    decode(TABLE, hex(key), row)
}

/// The log index of the oldest move.
pub(crate) fn oldest(transaction: &WriteTransaction) -> Result<Option<LogIndex>, StoreError> {
    let table = transaction.open_table(MOVES)?;
    let first = table.first()?;
    first.map(|(key, _)| parse(key.value()).map(|key| key.index)).transpose()
}

/// Deletes the oldest move; returns the space that it took.
pub(crate) fn drop_oldest(transaction: &WriteTransaction) -> Result<u64, StoreError> {
    let mut table = transaction.open_table(MOVES)?;
    let Some((key, row)) = table.pop_first()? else { return Ok(0) };
    let of_node = parse(key.value())?.to_bytes_by_node();
    transaction.open_table(MOVES_BY_NODE)?.remove(of_node.as_slice())?;
    Ok(row_space(KEY_BYTES, row.value().len()) + row_space(KEY_BYTES, 0))
}

fn parse(key: &[u8]) -> Result<MoveKey, StoreError> {
    MoveKey::from_bytes(key).ok_or_else(|| StoreError::damaged(TABLE, hex(key), "its key has the wrong length"))
}

#[cfg(test)]
mod tests {
    use kernel::{AuthMethod, MoveCause, Standing};

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    fn any(draw: &mut Draw) -> Move {
        use Standing::{Banned, Good, Probation, Suspended, Warned};
        let standings = [Good, Warned, Suspended, Banned, Probation];
        Move {
            index: LogIndex(draw.number()),
            node: draw.node(),
            round: RoundId(draw.number()),
            now_ms: draw.number(),
            from: draw.one_of(&standings),
            to: draw.one_of(&standings),
            strikes: draw.number() as u16,
            until: draw.maybe(|draw| RoundId(draw.number())),
            interval_ms: None,
            reason: draw.text(),
            by: match draw.below(3) {
                0 => MoveCause::Policy(draw.digest()),
                1 => MoveCause::Host,
                _ => MoveCause::Operator(AuthMethod::Token),
            },
        }
    }

    #[test]
    fn a_move_round_trips() {
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode_row(&[], bytes), "974b874fd0b20840");

        let timed = Move { interval_ms: Some(10_000), ..any(&mut Draw::new(1)) };
        assert_eq!(decode_row(&[], &encode(TABLE, &timed).unwrap()).unwrap(), timed);
    }

    #[test]
    fn moves_are_in_order_of_time() {
        check::keys(|draw| MoveKey::of(&any(draw)), |key| key.to_bytes().to_vec(), MoveKey::from_bytes);
        let key = MoveKey::of(&any(&mut Draw::new(1)));
        assert_eq!(MoveKey::from_bytes_by_node(&key.to_bytes_by_node()), Some(key));
        assert_eq!(MoveKey::from_bytes(&[0; 47]), None);
    }
}
