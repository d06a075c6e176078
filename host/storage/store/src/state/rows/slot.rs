//! A slot: its active policy, its scheduled one, and its faults.

use kernel::RowWrite;
use kernel::model::policies::{Slot, SlotRow};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::tables::SLOTS;
use crate::error::StoreError;

const TABLE: &str = "slots";

/// The stored number of a slot, which is also its encoding.
pub(crate) const fn number(slot: Slot) -> u64 {
    match slot {
        Slot::Reward => 0,
        Slot::Ban => 1,
        Slot::Signing => 2,
        Slot::Check => 3,
    }
}

/// The slot of a stored number.
pub(crate) fn of_number(number: u64) -> Option<Slot> {
    Slot::ALL.into_iter().find(|slot| self::number(*slot) == number)
}

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, SLOTS, |key, bytes| {
        let slot = of_number(key).ok_or_else(|| StoreError::damaged(TABLE, key, "no such slot"))?;
        take(RowWrite::Slot(slot, Box::new(decode(TABLE, key, bytes)?)));
        Ok(())
    })
}

pub(crate) fn write(transaction: &WriteTransaction, slot: Slot, row: &SlotRow) -> Result<(), StoreError> {
    let bytes = encode(TABLE, row)?;
    transaction.open_table(SLOTS)?.insert(number(slot), bytes.as_slice())?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use kernel::model::policies::{ScheduledActivation, ShadowRun};
    use kernel::{LogIndex, RoundId};

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    fn any(draw: &mut Draw) -> SlotRow {
        SlotRow {
            active: draw.maybe(Draw::digest),
            previous: draw.maybe(Draw::digest),
            builtin: draw.maybe(Draw::digest),
            scheduled: draw.maybe(|draw| ScheduledActivation {
                policy: draw.maybe(Draw::digest),
                round: RoundId(draw.number()),
                is_rollback: draw.coin(),
                emergency: draw.coin(),
            }),
            faults: draw.some(|draw| RoundId(draw.number())),
            deadline_faults: draw.number() as u32,
            has_held_moves: draw.coin(),
            file_policy: draw.maybe(Draw::digest),
            faults_total: draw.number(),
            moves_accepted: RoundId(draw.number()),
            shadow: draw.maybe(|draw| ShadowRun {
                policy: draw.digest(),
                since: LogIndex(draw.number()),
                round: RoundId(draw.number()),
            }),
            deadline_leaders: None,
            // Rows that were written before feature levels existed lack these fields. The fixture checks that such rows
            // keep their encoding.
            raised_limits: None,
            limiting_setting: None,
            last_rollback: None,
            faults_in_a_row: None,
            failures: None,
            only_saved: None,
            present: None,
            saved: None,
            has_decided: None,
            previous_has_decided: None,
            rolled_back: None,
            large_deductions: None,
        }
    }

    #[test]
    fn a_slot_round_trips() {
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "d715f3ea17461be8");
    }

    #[test]
    fn the_number_of_a_slot_is_that_of_its_encoding() {
        for slot in Slot::ALL {
            assert_eq!(of_number(number(slot)), Some(slot));
            assert_eq!(minicbor::to_vec(slot).unwrap(), [number(slot) as u8]);
        }
    }
}
