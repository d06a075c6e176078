//! The memory that a policy has stored for 256 members, without further encoding.

use kernel::RowWrite;
use kernel::model::policies::{MemoryPlace, Slot};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::each_u64_row;
use crate::disk::tables::MEMORY;
use crate::error::StoreError;
use crate::state::rows::slot;

const TABLE: &str = "memory";

/// The key of a row. The *place* selects the slot's present memory, or one that is saved for a rollback.
///
/// Bits 0 to 31 are the block (member number / 256), and bits 33 to 39 the slot. Older formats have only one bit for the
/// place, so its lowest bit is bit 32, and the others begin at bit 40.
fn key(slot: Slot, MemoryPlace(place): MemoryPlace, block: u32) -> u64 {
    u64::from(place >> 1) << 40 | slot::number(slot) << 33 | u64::from(place & 1) << 32 | u64::from(block)
}

fn of_key(key: u64) -> Option<(Slot, MemoryPlace, u32)> {
    let slot = slot::of_number(key >> 33 & 0x7f)?;
    let place = u8::try_from(key >> 40 << 1 | key >> 32 & 1).ok()?;
    Some((slot, MemoryPlace(place), u32::try_from(key & u64::from(u32::MAX)).ok()?))
}

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, MEMORY, |key, bytes| {
        let (slot, place, block) = of_key(key).ok_or_else(|| StoreError::damaged(TABLE, key, "no such slot"))?;
        take(RowWrite::Memory { slot, place, block, bytes: Some(bytes.to_vec()) });
        Ok(())
    })
}

pub(crate) fn write(
    transaction: &WriteTransaction,
    slot: Slot,
    place: MemoryPlace,
    block: u32,
    bytes: Option<&[u8]>,
) -> Result<(), StoreError> {
    let mut table = transaction.open_table(MEMORY)?;
    match bytes {
        Some(bytes) => table.insert(key(slot, place, block), bytes)?,
        None => table.remove(key(slot, place, block))?,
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
        // Only the keys of one place sort like their values.
        for place in [0, 1, 2, 7].map(MemoryPlace) {
            let any = |draw: &mut Draw| (draw.one_of(&Slot::ALL), place, draw.number() as u32);
            let bytes =
                |(slot, place, block): &(Slot, MemoryPlace, u32)| key(*slot, *place, *block).to_be_bytes().to_vec();
            let of_bytes = |bytes: &[u8]| of_key(u64::from_be_bytes(bytes.try_into().ok()?));
            check::keys(any, bytes, of_bytes);
        }
        assert_eq!(key(Slot::Ban, MemoryPlace::FIRST_SAVED, 7), 3 << 32 | 7, "as earlier releases stored it");
        assert_eq!(of_key(4 << 33), None, "no such slot");
    }
}
