//! A payout: its summary, which is a row of the state, and its rows. Both are stored permanently, outside of the limits of
//! history.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use kernel::model::points::{Payout, PayoutRow};
use kernel::{Digest, NodeId, RowWrite};
use redb::{ReadTransaction, ReadableTable as _, WriteTransaction};

use crate::Store;
use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::tables::{PAYOUT_ROWS, PAYOUTS};
use crate::error::StoreError;
use crate::state::history::put_numbered;
use crate::state::rows::pack::{self, Packer};

const TABLE: &str = "payouts";
const ROWS_TABLE: &str = "payout rows";
/// Rows of a payout per row of the table. Their positions follow from this number, so it must never change.
const BLOCK_ROWS: usize = 256;
/// Most entries of all cached indexes together. They take 32 MiB.
const CACHED_ENTRIES: usize = 4 << 20;

/// The first bytes of each node's and owner's key in a payout, each with a block that has the key; sorted.
type Index = Arc<[(u32, u32)]>;

/// The indexes of the payouts that were searched, by the digest of their rows. The rows never change, so an index is built at
/// the first search, and needs no table.
#[derive(Debug, Default)]
pub(crate) struct Indexes(Mutex<BTreeMap<Digest, Index>>);

const fn prefix(&NodeId([a, b, c, d, ..]): &NodeId) -> u32 {
    u32::from_be_bytes([a, b, c, d])
}

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, PAYOUTS, |key, bytes| {
        take(RowWrite::Payout(Box::new(decode(TABLE, key, bytes)?)));
        Ok(())
    })
}

pub(crate) fn write(transaction: &WriteTransaction, payout: &Payout) -> Result<(), StoreError> {
    put_numbered(transaction, PAYOUTS, payout.number.into(), &encode(TABLE, payout)?).map(drop)
}

/// The key of the block that has the row at a position.
fn block_key(payout: u32, position: usize) -> u64 {
    (u64::from(payout) << 32) | u64::from(u32::try_from(position / BLOCK_ROWS).unwrap_or(u32::MAX))
}

pub(crate) fn write_rows(
    transaction: &WriteTransaction,
    packer: &mut Packer,
    payout: u32,
    rows: &[PayoutRow],
) -> Result<(), StoreError> {
    for (block, rows) in rows.chunks(BLOCK_ROWS).enumerate() {
        let row = packer.pack(&encode(ROWS_TABLE, &rows)?);
        put_numbered(transaction, PAYOUT_ROWS, block_key(payout, block * BLOCK_ROWS), &row)?;
    }
    Ok(())
}

impl Store {
    /// The rows of a payout whose node or owner has one of these keys, each after its position.
    pub fn payout_rows_of(
        &self,
        payout: &Payout,
        keys: &BTreeSet<NodeId>,
    ) -> Result<Vec<(usize, PayoutRow)>, StoreError> {
        let index = self.payout_index(payout)?;
        let mut blocks = BTreeSet::new();
        for wanted in keys.iter().map(prefix) {
            let entries = index.iter().skip(index.partition_point(|(prefix, _)| *prefix < wanted));
            blocks.extend(entries.take_while(|(prefix, _)| *prefix == wanted).map(|(_, block)| *block as usize));
        }

        let mut found = Vec::new();
        for start in blocks.into_iter().map(|block| block * BLOCK_ROWS) {
            let rows = (start..).zip(self.payout_rows(payout.number, start..start + BLOCK_ROWS)?);
            found.extend(
                rows.filter(|(_, row)| {
                    keys.contains(&row.node) || row.owner.is_some_and(|owner| keys.contains(&owner))
                }),
            );
        }
        Ok(found)
    }

    fn payout_index(&self, payout: &Payout) -> Result<Index, StoreError> {
        let cache = || self.payout_indexes.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(index) = cache().get(&payout.digest) {
            return Ok(Arc::clone(index));
        }

        let rows = self.all_payout_rows(payout.number)?;
        if rows.len() != payout.paid.members as usize {
            return Err(StoreError::damaged(ROWS_TABLE, u64::from(payout.number), "some rows are missing"));
        }

        let mut entries = BTreeSet::new();
        for (rows, block) in rows.chunks(BLOCK_ROWS).zip(0_u32..) {
            let keys = rows.iter().flat_map(|row| [Some(row.node), row.owner]).flatten();
            entries.extend(keys.map(|key| (prefix(&key), block)));
        }

        let index: Index = entries.into_iter().collect();
        let mut cache = cache();
        cache.insert(payout.digest, Arc::clone(&index));
        // Readers go through the payouts in order, so dropping the oldest index would make every search miss.
        while cache.values().map(|index| index.len()).sum::<usize>() > CACHED_ENTRIES {
            cache.pop_last();
        }
        Ok(index)
    }

    /// All rows of a payout; none if it is not stored.
    pub fn all_payout_rows(&self, payout: u32) -> Result<Vec<PayoutRow>, StoreError> {
        self.payout_rows(payout, 0..usize::MAX)
    }

    /// The rows of a payout at some positions, which count from 0.
    pub fn payout_rows(&self, payout: u32, positions: Range<usize>) -> Result<Vec<PayoutRow>, StoreError> {
        let mut rows = Vec::new();
        if positions.is_empty() {
            return Ok(rows);
        }

        let table = self.reader()?.open_table(PAYOUT_ROWS)?;
        let keys = block_key(payout, positions.start)..=block_key(payout, positions.end - 1);
        for block in table.range(keys)? {
            let (key, block) = block?;
            let bytes = pack::unpack(ROWS_TABLE, key.value(), block.value())?;
            rows.extend(decode::<Vec<PayoutRow>>(ROWS_TABLE, key.value(), &bytes)?);
        }
        Ok(rows.into_iter().skip(positions.start % BLOCK_ROWS).take(positions.len()).collect())
    }
}

#[cfg(test)]
mod tests {
    use kernel::model::points::{PayoutAddress, Share};
    use kernel::{LogIndex, Points, RoundId};

    use super::*;
    use crate::Disk;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    fn any_row(draw: &mut Draw) -> PayoutRow {
        PayoutRow {
            node: draw.node(),
            name: draw.text(),
            owner: draw.maybe(Draw::node),
            address: PayoutAddress::parse(&format!("account-{}", draw.number())).unwrap(),
            points: Points(draw.number() as i64),
            points_before: None,
        }
    }

    fn any_payout(draw: &mut Draw) -> Payout {
        let share = |draw: &mut Draw| Share { members: draw.number() as u32, points: Points(draw.number() as i64) };
        Payout {
            number: draw.number() as u32,
            name: draw.text(),
            index: LogIndex(draw.number()),
            round: RoundId(draw.number()),
            time_ms: draw.number(),
            minimum: Points(draw.number() as i64),
            paid: share(draw),
            without_address: share(draw),
            below_minimum: share(draw),
            expelled: share(draw),
            digest: draw.digest(),
            until_ms: None,
            price: None,
            returned: None,
        }
    }

    #[test]
    fn a_payout_round_trips() {
        check::round_trip(any_payout, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "b7c71947d9dd6408");
    }

    #[test]
    fn rows_round_trip() {
        let any = |draw: &mut Draw| draw.some(any_row);
        check::round_trip(any, |rows| encode(TABLE, rows), |bytes| decode(TABLE, 0, bytes), "42f91fc803946777");
    }

    #[test]
    fn the_rows_of_a_node_and_of_an_owner_are_found_in_every_block() {
        let draw = &mut Draw::new(1);
        let mut rows: Vec<_> = (0..600).map(|_| any_row(draw)).collect();
        let node = NodeId([1; 32]);
        let owner = NodeId([2; 32]);
        (rows[0].owner, rows[256].node, rows[599].owner) = (Some(owner), node, Some(owner));
        // The index knows only the first bytes of a key.
        rows[300].node = node;
        rows[300].node.0[31] = 0;

        let store = Store::open(&Disk::memory(), 0).unwrap();
        store.commit(&[], &[RowWrite::PayoutRows(1, rows[..].into())]).unwrap();
        let payout = Payout { number: 1, paid: Share { members: 600, points: Points(1) }, ..any_payout(draw) };
        let found = store.payout_rows_of(&payout, &[node, owner].into()).unwrap();
        assert_eq!(found, [0, 256, 599].map(|position| (position, rows[position].clone())));
    }

    #[test]
    fn any_part_of_the_rows_can_be_read() {
        let draw = &mut Draw::new(1);
        let rows: Vec<_> = (0..600).map(|_| any_row(draw)).collect();
        let store = Store::open(&Disk::memory(), 0).unwrap();
        let writes = [(1, &rows[..]), (2, &[][..]), (3, &rows[..1])];
        store.commit(&[], &writes.map(|(number, rows)| RowWrite::PayoutRows(number, rows.into()))).unwrap();

        for (number, rows) in writes {
            assert_eq!(store.all_payout_rows(number).unwrap(), rows);
        }

        for positions in [0..0, 0..1, 255..257, 256..512, 300..600, 599..600] {
            assert_eq!(store.payout_rows(1, positions.clone()).unwrap(), rows[positions]);
        }
        assert_eq!(store.payout_rows(1, 590..5_000).unwrap(), rows[590..]);
        assert_eq!(store.payout_rows(1, 600..5_000).unwrap(), []);
    }
}
