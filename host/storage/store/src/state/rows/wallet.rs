//! The balance of a key, and its last transfer.

use kernel::model::points::Wallet;
use kernel::{NodeId, RowWrite};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, encode, hex, key32};
use crate::disk::tables::WALLETS;
use crate::error::StoreError;
use crate::state::rows::each_bytes_row;

const TABLE: &str = "wallets";

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_bytes_row(reader, WALLETS, |key, bytes| {
        let row = decode(TABLE, hex(key), bytes)?;
        take(RowWrite::Wallet(NodeId(key32(TABLE, key)?), Some(row)));
        Ok(())
    })
}

pub(crate) fn write(transaction: &WriteTransaction, key: &NodeId, row: Option<&Wallet>) -> Result<(), StoreError> {
    let mut table = transaction.open_table(WALLETS)?;
    match row {
        Some(row) => table.insert(key.0.as_slice(), encode(TABLE, row)?.as_slice())?,
        None => table.remove(key.0.as_slice())?,
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use kernel::model::points::LastTransfer;
    use kernel::{Points, Transferred};

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    fn without_transfer(draw: &mut Draw) -> Wallet {
        Wallet {
            balance: Points(draw.number() as i64),
            empty_since_ms: draw.maybe(Draw::number),
            transfer: None,
            retired_ms: None,
            status: None,
            former: None,
        }
    }

    #[test]
    fn a_wallet_round_trips() {
        let check = |make: fn(&mut Draw) -> Wallet, fixture| {
            check::round_trip(make, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), fixture);
        };
        check(without_transfer, "1f2f3f6a543400d1");

        let with_transfer = |draw: &mut Draw| Wallet {
            transfer: draw.maybe(|draw| LastTransfer {
                sequence: draw.number(),
                digest: draw.digest(),
                answer: Transferred {
                    amount: Points(draw.number() as i64),
                    credited: Points(draw.number() as i64),
                    wallet: Points(draw.number() as i64),
                },
                expires_ms: draw.number(),
                to: None,
                receipts: None,
            }),
            ..without_transfer(draw)
        };
        check(with_transfer, "adb1c52785cea7fc");
    }
}
