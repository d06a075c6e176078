//! The set of validators, in a single row.

use kernel::RowWrite;
use kernel::model::records::Validators;
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::tables::VALIDATORS;
use crate::error::StoreError;

const TABLE: &str = "validators";
const KEY: u64 = 0;

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, VALIDATORS, |key, bytes| {
        take(RowWrite::Validators(Box::new(decode(TABLE, key, bytes)?)));
        Ok(())
    })
}

pub(crate) fn write(transaction: &WriteTransaction, row: &Validators) -> Result<(), StoreError> {
    let bytes = encode(TABLE, row)?;
    transaction.open_table(VALIDATORS)?.insert(KEY, bytes.as_slice())?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use kernel::model::records::Validator;

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    #[test]
    fn a_set_round_trips() {
        let validator = |draw: &mut Draw| Validator {
            node: draw.node(),
            name: draw.text(),
            address: draw.text(),
            has_connected: draw.coin(),
        };
        let any = |draw: &mut Draw| Validators {
            version: draw.number(),
            set: draw.some(validator),
            former: draw.some(Draw::node),
            sets: draw.some(|draw| (draw.number(), draw.some(Draw::node))),
            earlier: None,
            past: None,
            limits: None,
            restore_end: None,
        };
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "cc856c7eab8d2595");
    }
}
