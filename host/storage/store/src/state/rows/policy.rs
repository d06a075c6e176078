//! A policy that is staged or in use.

use kernel::model::policies::PolicyRow;
use kernel::{Digest, RowWrite};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, encode, hex, key32};
use crate::disk::tables::POLICIES;
use crate::error::StoreError;
use crate::state::rows::each_bytes_row;

const TABLE: &str = "policies";

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_bytes_row(reader, POLICIES, |key, bytes| {
        let row = decode(TABLE, hex(key), bytes)?;
        take(RowWrite::Policy(Digest(key32(TABLE, key)?), Some(Box::new(row))));
        Ok(())
    })
}

pub(crate) fn write(transaction: &WriteTransaction, key: &Digest, row: Option<&PolicyRow>) -> Result<(), StoreError> {
    let mut table = transaction.open_table(POLICIES)?;
    match row {
        Some(row) => table.insert(key.0.as_slice(), encode(TABLE, row)?.as_slice())?,
        None => table.remove(key.0.as_slice())?,
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use kernel::model::policies::{Description, Slot};
    use kernel::{RoundId, Seat};

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    fn any(draw: &mut Draw) -> PolicyRow {
        PolicyRow {
            // The digest of the encoding is that of the released slots.
            slot: draw.one_of(&[Slot::Reward, Slot::Ban, Slot::Signing]),
            component: draw.digest(),
            config: draw.text(),
            config_digest: draw.digest(),
            description: Description {
                name: draw.text(),
                version: draw.text(),
                memory_bytes: draw.number() as u32,
                memory_schema: draw.text(),
                reasons: draw.some(Draw::text),
                extra: draw.some(Draw::text),
                transport: None,
                reads_authors: false,
                answers_wasi: false,
                answers_clock: false,
                answers_seed: false,
            },
            ready_seats: draw.some(|draw| Seat(draw.below(8) as u8)),
            staged: RoundId(draw.number()),
            unused_since: RoundId(draw.number()),
            unready_seats: draw.some(|draw| (Seat(draw.below(8) as u8), draw.text())),
            ready_validators: draw.some(Draw::node),
            unready_validators: draw.some(|draw| (draw.node(), draw.text())),
            approvals: None,
        }
    }

    #[test]
    fn a_policy_round_trips() {
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "a097d061ec136eb4");
    }
}
