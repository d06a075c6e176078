//! The memory that a policy has stored for 256 members, without further encoding.

use kernel::RowWrite;
use kernel::policies::decide::Slot;
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::each_u64_row;
use crate::disk::tables::MEMORY;
use crate::error::StoreError;
use crate::state::rows::slot;

const TABLE: &str = "memory";

/// The key of a row. The lower 32 bits are the block (member number / 256), and the slot begins at bit 33. Bit 32 is
/// `saved`: whether this is the memory of the previous policy, stored for a rollback.
fn key(slot: Slot, saved: bool, block: u32) -> u64 {
    slot::number(slot) << 33 | u64::from(saved) << 32 | u64::from(block)
}

fn of_key(key: u64) -> Option<(Slot, bool, u32)> {
    let slot = slot::of_number(key >> 33)?;
    Some((slot, key & 1 << 32 != 0, u32::try_from(key & u64::from(u32::MAX)).ok()?))
}

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, MEMORY, |key, bytes| {
        let (slot, saved, block) = of_key(key).ok_or_else(|| StoreError::damaged(TABLE, key, "no such slot"))?;
        take(RowWrite::Memory { slot, saved, block, bytes: Some(bytes.to_vec()) });
        Ok(())
    })
}

pub(crate) fn write(
    transaction: &WriteTransaction,
    slot: Slot,
    saved: bool,
    block: u32,
    bytes: Option<&[u8]>,
) -> Result<(), StoreError> {
    let mut table = transaction.open_table(MEMORY)?;
    match bytes {
        Some(bytes) => table.insert(key(slot, saved, block), bytes)?,
        None => table.remove(key(slot, saved, block))?,
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    #[test]
    fn keys_of_memory_round_trip() {
        let any = |draw: &mut Draw| (draw.one_of(&Slot::ALL), draw.coin(), draw.number() as u32);
        let bytes = |(slot, saved, block): &(Slot, bool, u32)| key(*slot, *saved, *block).to_be_bytes().to_vec();
        let of_bytes = |bytes: &[u8]| of_key(u64::from_be_bytes(bytes.try_into().ok()?));
        check::keys(any, bytes, of_bytes);
        assert_eq!(of_key(4 << 33), None, "no such slot");
    }
}
