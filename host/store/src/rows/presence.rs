//! The presence of the network and of each member, summed up by day (UTC), from feature level 6 on. Rounds are deleted
//! too soon for a status page, and the sums of [days](super::day) have only points.
//!
//! Invariant: at most [`PRESENCE_DAYS`] days are stored. They do not count towards the limits of history.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::RangeInclusive;

use kernel::round::Presence;
use kernel::{MemberNumber, RoundId, RoundRecord, RowWrite};
use minicbor::{Decode, Encode};
use redb::{ReadTransaction, ReadableTable, ReadableTableMetadata as _, WriteTransaction};

use crate::Store;
use crate::error::{StoreError, disk_error};
use crate::rows::columnar::{self, Column};
use crate::rows::day::DAY_MS;
use crate::rows::pack::Packer;
use crate::rows::{decode, each_u64_row, encode};
use crate::tables::{MEMBER_PRESENCE, PRESENCE};

const TABLE: &str = "presence";
/// Number of days that are stored.
pub const PRESENCE_DAYS: u64 = 90;
/// Members per row. Reading a member inflates one row per day.
const BLOCK_MEMBERS: u32 = 1_024;

/// Rounds of one member, or their sums over all members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PresenceSums {
    #[n(0)]
    pub up: u64,
    #[n(1)]
    pub down: u64,
    /// Without a fair chance to answer. For a single member, also in the queue in a suspect round, as for its uptime.
    #[n(2)]
    pub unknown: u64,
    /// Outside of the queue: banned, or left.
    #[n(3)]
    pub out: u64,
}

/// The rounds that were settled on one day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PresenceDay {
    /// Days since 1970.
    #[n(0)]
    pub day: u64,
    #[n(1)]
    pub rounds: u64,
    #[n(2)]
    last: RoundId,
    #[n(3)]
    pub sums: PresenceSums,
}

impl PresenceDay {
    fn add(&mut self, record: &RoundRecord) {
        let (up, down, unknown) = record.counts;
        (self.rounds, self.last) = (self.rounds + 1, record.round);
        self.sums.up += u64::from(up);
        self.sums.down += u64::from(down);
        self.sums.unknown += u64::from(unknown);
        self.sums.out += u64::from(record.banned.unwrap_or(0)) + u64::from(record.left.unwrap_or(0));
    }

    /// The number of this day's rounds within a range.
    fn rounds_in(&self, range: &RangeInclusive<RoundId>) -> u64 {
        let first = self.last.next().0.saturating_sub(self.rounds).max(range.start().0);
        self.last.min(*range.end()).next().0.saturating_sub(first)
    }
}

/// The rounds of a block of members, by position in the block. All columns have the same length.
#[derive(Clone, Debug, Default, Encode, Decode)]
struct Block {
    #[n(0)]
    up: Vec<u32>,
    #[n(1)]
    down: Vec<u32>,
    #[n(2)]
    unknown: Vec<u32>,
}

impl Block {
    fn columns(&mut self) -> Vec<&mut dyn Column> {
        vec![&mut self.up, &mut self.down, &mut self.unknown]
    }

    fn read(table: &impl ReadableTable<u64, &'static [u8]>, key: u64) -> Result<Self, StoreError> {
        let Some(row) = table.get(key).map_err(disk_error)? else { return Ok(Self::default()) };
        columnar::unpack(TABLE, key, row.value(), Self::columns)
    }

    fn add(&mut self, member: MemberNumber, presence: Presence, is_suspect: bool) {
        let at = (member.0 % BLOCK_MEMBERS) as usize;
        if self.up.len() <= at {
            for column in [&mut self.up, &mut self.down, &mut self.unknown] {
                column.resize(at + 1, 0);
            }
        }
        let column = match presence {
            Presence::Up if !is_suspect => &mut self.up,
            Presence::Down if !is_suspect => &mut self.down,
            Presence::Up | Presence::Down | Presence::Unknown => &mut self.unknown,
        };
        if let Some(rounds) = column.get_mut(at) {
            *rounds = rounds.saturating_add(1);
        }
    }

    /// The sums of a member that was expected in `rounds` rounds.
    fn sums(&self, member: MemberNumber, rounds: u64) -> PresenceSums {
        let of = |column: &[u32]| u64::from(column.get((member.0 % BLOCK_MEMBERS) as usize).copied().unwrap_or(0));
        let (up, down, unknown) = (of(&self.up), of(&self.down), of(&self.unknown));
        PresenceSums { up, down, unknown, out: rounds.saturating_sub(up + down + unknown) }
    }
}

fn block_key(day: u64, member: MemberNumber) -> u64 {
    day << 32 | u64::from(member.0 / BLOCK_MEMBERS)
}

/// Adds the rounds among the writes of a commit to their days.
pub(crate) fn add_rounds(
    transaction: &WriteTransaction,
    packer: &mut Packer,
    writes: &[RowWrite],
) -> Result<(), StoreError> {
    let records: Vec<&RoundRecord> = writes
        .iter()
        .filter_map(|write| if let RowWrite::Round(record) = write { Some(&**record) } else { None })
        .collect();
    for records in records.chunk_by(|a, b| a.now_ms / DAY_MS == b.now_ms / DAY_MS) {
        let Some(day) = records.first().map(|record| record.now_ms / DAY_MS) else { continue };
        add_to_day(transaction, packer, day, records)?;
    }
    Ok(())
}

fn add_to_day(
    transaction: &WriteTransaction,
    packer: &mut Packer,
    day: u64,
    records: &[&RoundRecord],
) -> Result<(), StoreError> {
    let mut days = transaction.open_table(PRESENCE).map_err(disk_error)?;
    let mut members = transaction.open_table(MEMBER_PRESENCE).map_err(disk_error)?;
    let stored = days.get(day).map_err(disk_error)?.map(|row| decode(TABLE, day, row.value())).transpose()?;
    let mut network = stored.unwrap_or(PresenceDay { day, ..PresenceDay::default() });
    let mut blocks = BTreeMap::<u64, Block>::new();
    for record in records {
        network.add(record);
        let (is_suspect, mut codes) = (record.guard_result.is_suspect(), record.presence.iter());
        for numbers in record.members.chunk_by(|a, b| a.0 / BLOCK_MEMBERS == b.0 / BLOCK_MEMBERS) {
            let Some(key) = numbers.first().map(|number| block_key(day, *number)) else { continue };
            let block = match blocks.entry(key) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(Block::read(&members, key)?),
            };
            for (number, code) in numbers.iter().zip(&mut codes) {
                block.add(*number, Presence::from_code(*code), is_suspect);
            }
        }
    }
    days.insert(day, encode(TABLE, &network)?.as_slice()).map_err(disk_error)?;
    for (key, block) in blocks {
        let len = block.up.len();
        members.insert(key, columnar::pack(packer, block, len, Block::columns)?.as_slice()).map_err(disk_error)?;
    }

    // Later days exist only if the cluster's time was set back, and their dates were wrong.
    days.retain_in(day + 1.., |_, _| false).map_err(disk_error)?;
    members.retain_in(block_key(day + 1, MemberNumber(0)).., |_, _| false).map_err(disk_error)?;
    // Days are deleted by their number and not by their age, so that a wrong clock does not delete all of them.
    if days.len().map_err(disk_error)? > PRESENCE_DAYS {
        let oldest = days.pop_first().map_err(disk_error)?.map_or(0, |(key, _)| key.value());
        members.retain_in(..block_key(oldest + 1, MemberNumber(0)), |_, _| false).map_err(disk_error)?;
    }
    Ok(())
}

impl Store {
    /// The stored days of the network, oldest first.
    pub fn presence_days(&self) -> Result<Vec<PresenceDay>, StoreError> {
        read_days(&self.reader()?)
    }

    /// The stored days of a member that was expected in the queue in a range of rounds, oldest first.
    pub fn member_presence_days(
        &self,
        member: MemberNumber,
        expected: &RangeInclusive<RoundId>,
    ) -> Result<Vec<PresenceDay>, StoreError> {
        let reader = self.reader()?;
        let (mut days, blocks) = (read_days(&reader)?, reader.open_table(MEMBER_PRESENCE).map_err(disk_error)?);
        for day in &mut days {
            day.sums = Block::read(&blocks, block_key(day.day, member))?.sums(member, day.rounds_in(expected));
        }
        Ok(days)
    }
}

fn read_days(reader: &ReadTransaction) -> Result<Vec<PresenceDay>, StoreError> {
    let mut days = Vec::new();
    each_u64_row(reader, PRESENCE, |key, row| decode(TABLE, key, row).map(|day| days.push(day)))?;
    Ok(days)
}

#[cfg(test)]
mod tests {
    use kernel::round::GuardResult;

    use super::*;
    use crate::rows::{hex, round};
    use crate::tests::draw::Draw;
    use crate::{Disk, commit};

    #[test]
    fn the_encoding_is_fixed() {
        let sums = PresenceSums { up: 4, down: 5, unknown: 6, out: 7 };
        let day = PresenceDay { day: 1, rounds: 2, last: RoundId(3), sums };
        assert_eq!(hex(&encode(TABLE, &day).unwrap()).to_string(), "840102038404050607");
        let block = Block { up: vec![1], down: vec![2], unknown: vec![3] };
        assert_eq!(hex(&encode(TABLE, &block).unwrap()).to_string(), "83810181028103");
    }

    #[test]
    fn the_newest_days_stay_and_a_wrong_clock_costs_one_of_them() {
        let store = Store::open(&Disk::memory(), 0).unwrap();
        let (members, up) = ([0, 5_000].map(MemberNumber), Presence::Up.code());
        let round = |(round, day): (u64, u64)| {
            let (round, now_ms, members, presence) = (RoundId(round), day * DAY_MS, members.into(), vec![up; 2]);
            RowWrite::Round(Box::new(RoundRecord {
                round,
                now_ms,
                members,
                presence,
                guard_result: GuardResult::default(),
                ..round::tests::any(&mut Draw::new(1))
            }))
        };
        let writes: Vec<RowWrite> = (1..).zip((1..=100).chain([5_000, 100])).map(round).collect();
        let transaction = commit::begin(&store.database).unwrap();
        add_rounds(&transaction, &mut Packer::new(), &writes).unwrap();
        assert_eq!(transaction.open_table(MEMBER_PRESENCE).unwrap().len().unwrap(), 2 * 89);
        transaction.commit().unwrap();
        let days = store.member_presence_days(members[1], &(RoundId(1)..=RoundId(102))).unwrap();
        let expected = (12..100).map(|day| (day, 1)).chain([(100, 2)]);
        assert!(days.iter().map(|day| (day.day, day.sums.up)).eq(expected), "{days:?}");
    }
}
