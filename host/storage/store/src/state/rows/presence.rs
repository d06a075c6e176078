//! The [conditions](Condition) of the network and of each member, summed up by day (UTC), from feature level 6 on.
//! Rounds are deleted too soon for a status page, and the sums of [days](super::day) have only points.
//!
//! An uptime is a share of *weights*. A round weighs its length in ms, and earlier rounds get an [assumed](assumed_length_ms) one.
//!
//! Invariant: at most [`PRESENCE_DAYS`] days are stored. They do not count towards the limits of history.
//!
//! Invariant: all supers have the same sums. So the feature level of each round decides whether and how it counts.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::{Range, RangeInclusive};

use kernel::model::rounds::{Condition, ConditionCounts, Presence};
use kernel::rules::members::reliability::assumed_length_ms;
use kernel::{Feature, FeatureLevel, MemberNumber, RoundId, RoundRecord, RowWrite};
use minicbor::{Decode, Encode};
use redb::{ReadTransaction, ReadableTable, ReadableTableMetadata as _, WriteTransaction};

use crate::Store;
use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::tables::{MEMBER_PRESENCE, PRESENCE};
use crate::error::StoreError;
use crate::state::rows::columnar::{self, Column};
use crate::state::rows::day::DAY_MS;
use crate::state::rows::pack::Packer;

const TABLE: &str = "presence";
/// Number of days that are stored.
pub const PRESENCE_DAYS: u64 = 90;
/// Members per row. Reading a member inflates one row per day.
const BLOCK_MEMBERS: u32 = 1_024;

/// The rounds that were settled on one day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PresenceDay {
    /// Days since 1970.
    #[n(0)]
    pub day: u64,
    #[n(1)]
    pub rounds: u64,
    #[n(2)]
    last: RoundId,
    #[n(3)]
    pub sums: ConditionCounts,
    /// `None` until a round of feature level 7 is added.
    #[n(4)]
    pauses: Option<Pauses>,
    /// `None` until a round of feature level 15 is added.
    #[n(5)]
    weights: Option<Weights>,
}

/// The rounds of a day by their lengths.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Weights {
    #[n(0)]
    sums: ConditionCounts,
    /// Each length in ms, with its number of rounds in a row; oldest first, and never empty.
    #[n(1)]
    lengths: Vec<(u32, u64)>,
}

impl Weights {
    fn add(&mut self, conditions: &ConditionCounts, length_ms: u32) {
        self.sums.add_all(&conditions.weighed(length_ms));
        match self.lengths.last_mut() {
            Some((last_ms, rounds)) if *last_ms == length_ms => *rounds += 1,
            Some(_) | None => self.lengths.push((length_ms, 1)),
        }
    }
}

/// The times in which the cluster settled no round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct Pauses {
    #[n(0)]
    last_round_ms: u64,
    /// The longest pause before the last round.
    #[n(1)]
    longest_ms: u64,
}

impl PresenceDay {
    /// `has_earlier_days` is false on the first day, whose hours before the first round are no pause.
    fn add(&mut self, record: &RoundRecord, has_earlier_days: bool) {
        if let Some(length_ms) = record.length_ms() {
            self.weights_or_assumed(length_ms).add(&record.network_conditions(), length_ms);
        }

        if record.facts.is_some() {
            self.sums.add_all(&record.network_conditions());
            let start_ms = if has_earlier_days && self.rounds == 0 { self.day * DAY_MS } else { record.now_ms };
            let before = self.pauses.unwrap_or(Pauses { last_round_ms: start_ms, longest_ms: 0 });
            let longest_ms = before.longest_ms.max(record.now_ms.saturating_sub(before.last_round_ms));
            self.pauses = Some(Pauses { last_round_ms: record.now_ms, longest_ms });
        } else {
            self.sums.add_all(&network_at_level_six(record));
        }

        self.rounds += 1;
        self.last = record.round;
    }

    /// If the day's rounds have no length yet, they get one that follows from the interval of a later round.
    fn weights_or_assumed(&mut self, interval_ms: u32) -> &mut Weights {
        self.weights.get_or_insert_with(|| {
            let length_ms = assumed_length_ms(self.rounds, DAY_MS, interval_ms.into());
            Weights { sums: self.sums.weighed(length_ms), lengths: vec![(length_ms, self.rounds)] }
        })
    }

    /// The weights of [`Self::sums`]. While no stored round has a length, each weighs 1.
    pub fn weights(&self) -> ConditionCounts {
        self.weights.as_ref().map_or(self.sums, |weights| weights.sums)
    }

    /// The weight of the day's first round.
    fn first_weight(&self) -> u32 {
        self.weights.as_ref().and_then(|weights| weights.lengths.first()).map_or(1, |(length_ms, _)| *length_ms)
    }

    /// The longest time of this day, up to `now_ms`, in which the cluster settled no round, ms; `None` if it is unknown.
    pub fn longest_pause_ms(&self, now_ms: u64) -> Option<u64> {
        let end_ms = now_ms.min((self.day + 1) * DAY_MS);
        self.pauses.map(|pauses| pauses.longest_ms.max(end_ms.saturating_sub(pauses.last_round_ms)))
    }

    /// The number of this day's rounds within a range.
    fn rounds_in(&self, range: &RangeInclusive<RoundId>) -> u64 {
        overlap(self.last, self.rounds, range)
    }

    /// The weight of this day's rounds within a range.
    fn weight_in(&self, range: &RangeInclusive<RoundId>) -> u64 {
        let Some(weights) = &self.weights else { return self.rounds_in(range) };
        let mut last = self.last;
        let mut weight = 0;
        for (length_ms, rounds) in weights.lengths.iter().rev() {
            weight += overlap(last, *rounds, range) * u64::from(*length_ms);
            last = RoundId(last.0.saturating_sub(*rounds));
        }
        weight
    }
}

/// How many of the `rounds` that end with `last` are within a range.
fn overlap(last: RoundId, rounds: u64, range: &RangeInclusive<RoundId>) -> u64 {
    let first = last.next().0.saturating_sub(rounds).max(range.start().0);
    last.min(*range.end()).next().0.saturating_sub(first)
}

/// The network in a round of feature level 6, as the supers of an older release count it during an upgrade.
fn network_at_level_six(record: &RoundRecord) -> ConditionCounts {
    let (up, down, unknown) = record.counts;
    let out = u64::from(record.banned.unwrap_or(0)) + u64::from(record.left.unwrap_or(0));
    ConditionCounts { up: up.into(), down: down.into(), unobserved: unknown.into(), out, ..ConditionCounts::default() }
}

/// Like [`network_at_level_six`], for a member of the queue.
fn member_at_level_six(record: &RoundRecord, code: u8) -> Condition {
    let is_trusted = !record.guard_result.is_suspect();
    match Presence::from_code(code) {
        Presence::Up if is_trusted => Condition::Up,
        Presence::Down if is_trusted => Condition::Down,
        Presence::Up | Presence::Down | Presence::Unknown => Condition::Unobserved,
    }
}

/// A member in one round.
struct MemberCondition {
    number: MemberNumber,
    condition: Condition,
    is_queued: bool,
}

/// The members of a round that were not simply out.
fn conditions(record: &RoundRecord) -> Vec<MemberCondition> {
    let mut members = Vec::with_capacity(record.members.len());
    let Some(recorded) = &record.facts else {
        for (number, code) in record.members.iter().zip(&record.presence) {
            let condition = member_at_level_six(record, *code);
            members.push(MemberCondition { number: *number, condition, is_queued: true });
        }
        return members;
    };

    // A member of the queue without recorded facts has served.
    for number in &record.members {
        let has_facts = recorded.others.binary_search_by_key(number, |(other, _)| *other).is_ok();
        if !has_facts {
            members.push(MemberCondition { number: *number, condition: Condition::Up, is_queued: true });
        }
    }

    for (number, facts) in &recorded.others {
        let is_queued = record.members.binary_search(number).is_ok();
        members.push(MemberCondition { number: *number, condition: facts.condition, is_queued });
    }
    members
}

/// The rounds of a block of members, by position in the block. All columns have the same length. A column is `None`
/// until a member needs it. The rounds that a member was out are not stored, so that absent members cost nothing.
#[derive(Clone, Debug, Default, Encode, Decode)]
struct Block {
    #[n(0)]
    up: Vec<u32>,
    #[n(1)]
    down: Vec<u32>,
    #[n(2)]
    unobserved: Vec<u32>,
    #[n(3)]
    doubtful: Option<Vec<u32>>,
    #[n(4)]
    maintenance: Option<Vec<u32>>,
    /// Unobserved rounds at whose end the member entered the queue.
    #[n(5)]
    entering: Option<Vec<u32>>,
    /// The same columns with weights. `None` while each round of the block weighs as much as the first of its day.
    #[n(6)]
    weights: Option<Box<Block>>,
}

impl Block {
    /// The columns of the rounds, and then those of their weights.
    fn present_columns(&mut self) -> Vec<&mut Vec<u32>> {
        let mut columns = vec![&mut self.up, &mut self.down, &mut self.unobserved];
        columns.extend([&mut self.doubtful, &mut self.maintenance, &mut self.entering].into_iter().flatten());
        columns.extend(self.weights.iter_mut().flat_map(|weights| weights.present_columns()));
        columns
    }

    fn columns(&mut self) -> Vec<&mut dyn Column> {
        self.present_columns().into_iter().map(|column| column as &mut dyn Column).collect()
    }

    fn read(table: &impl ReadableTable<u64, &'static [u8]>, key: u64) -> Result<Self, StoreError> {
        let Some(row) = table.get(key)? else { return Ok(Self::default()) };
        columnar::unpack(TABLE, key, row.value(), Self::columns)
    }

    /// Adds a round of this weight, on a day whose first round has `first_weight`.
    fn add_round(&mut self, member: &MemberCondition, weight: u32, first_weight: u32) {
        if weight != first_weight && self.weights.is_none() {
            let mut weights = self.clone();
            for cell in weights.present_columns().into_iter().flatten() {
                *cell = cell.saturating_mul(first_weight);
            }
            self.weights = Some(Box::new(weights));
        }

        self.add(member, 1);
        if let Some(weights) = &mut self.weights {
            weights.add(member, weight);
        }
    }

    fn add(&mut self, member: &MemberCondition, amount: u32) {
        let at = (member.number.0 % BLOCK_MEMBERS) as usize;
        if self.up.len() <= at {
            self.present_columns().into_iter().for_each(|column| column.resize(at + 1, 0));
        }

        let len = self.up.len();
        let zeros = || vec![0; len];
        let column = match member.condition {
            Condition::Up => &mut self.up,
            Condition::Down => &mut self.down,
            Condition::Doubtful => self.doubtful.get_or_insert_with(zeros),
            Condition::Maintenance => self.maintenance.get_or_insert_with(zeros),
            Condition::Unobserved if member.is_queued => &mut self.unobserved,
            Condition::Unobserved => self.entering.get_or_insert_with(zeros),
            Condition::Out => return,
        };
        if let Some(cell) = column.get_mut(at) {
            *cell = cell.saturating_add(amount);
        }
    }

    /// The rounds of a member that was expected in the queue in a range of rounds.
    fn rounds_of(
        &self,
        member: MemberNumber,
        day: &PresenceDay,
        expected: &RangeInclusive<RoundId>,
    ) -> ConditionCounts {
        self.sums(member, 1, expected, |range| day.rounds_in(range))
    }

    /// The weights of [`Self::rounds_of`].
    fn weights_of(
        &self,
        member: MemberNumber,
        day: &PresenceDay,
        expected: &RangeInclusive<RoundId>,
    ) -> ConditionCounts {
        let (block, factor) = self.weights.as_deref().map_or((self, day.first_weight()), |weights| (weights, 1));
        block.sums(member, factor, expected, |range| day.weight_in(range))
    }

    /// A member's cells times `factor`. `size_of` measures a range of the day's rounds in the same unit.
    fn sums(
        &self,
        member: MemberNumber,
        factor: u32,
        expected: &RangeInclusive<RoundId>,
        size_of: impl Fn(&RangeInclusive<RoundId>) -> u64,
    ) -> ConditionCounts {
        // The round of the first entry precedes the expected rounds, and would otherwise hide a round that it was out.
        let first_entry = RoundId(expected.start().0.saturating_sub(1));
        let entries = cell_of(member, self.entering.as_deref().unwrap_or_default()) * u64::from(factor);
        let returns = entries.saturating_sub(size_of(&(first_entry..=first_entry)));

        let cells = ConditionCounts {
            up: cell_of(member, &self.up),
            down: cell_of(member, &self.down),
            unobserved: cell_of(member, &self.unobserved),
            out: 0,
            doubtful: cell_of(member, self.doubtful.as_deref().unwrap_or_default()),
            maintenance: cell_of(member, self.maintenance.as_deref().unwrap_or_default()),
        };
        let mut sums = cells.weighed(factor);
        sums.add(Condition::Unobserved, returns);
        ConditionCounts { out: size_of(expected).saturating_sub(sums.total()), ..sums }
    }
}

/// A member's entry in a column of its block; 0 if the column is too short.
fn cell_of(member: MemberNumber, column: &[u32]) -> u64 {
    let at = (member.0 % BLOCK_MEMBERS) as usize;
    u64::from(column.get(at).copied().unwrap_or(0))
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
    for records in counted_rounds(writes).chunk_by(|a, b| a.now_ms / DAY_MS == b.now_ms / DAY_MS) {
        let Some(day) = records.first().map(|record| record.now_ms / DAY_MS) else { continue };
        add_to_day(transaction, packer, day, records)?;
    }
    Ok(())
}

/// The rounds that were settled at feature level 6 or above. Supers end their commits at different commands, so the
/// level at the end of a commit must not decide.
fn counted_rounds(writes: &[RowWrite]) -> Vec<&RoundRecord> {
    // A settlement does not change the level, so a round before the first `Meta` row has the level of that row.
    let mut level = writes.iter().find_map(level_of).unwrap_or_default();
    let mut records = Vec::new();
    for write in writes {
        level = level_of(write).unwrap_or(level);
        if let RowWrite::Round(record) = write
            && level.has(Feature::DailyPresence)
        {
            records.push(&**record);
        }
    }
    records
}

fn level_of(write: &RowWrite) -> Option<FeatureLevel> {
    if let RowWrite::Meta(meta) = write { Some(meta.level) } else { None }
}

fn add_to_day(
    transaction: &WriteTransaction,
    packer: &mut Packer,
    day: u64,
    records: &[&RoundRecord],
) -> Result<(), StoreError> {
    let mut days = transaction.open_table(PRESENCE)?;
    let mut members = transaction.open_table(MEMBER_PRESENCE)?;
    let stored = days.get(day)?.map(|row| decode(TABLE, day, row.value())).transpose()?;
    let mut network = stored.unwrap_or(PresenceDay { day, ..PresenceDay::default() });

    let mut blocks = BTreeMap::<u64, Block>::new();
    let has_earlier_days = days.first()?.is_some_and(|(first, _)| first.value() < day);
    for record in records {
        network.add(record, has_earlier_days);
        let weight = record.length_ms().unwrap_or(1);
        let first_weight = network.first_weight();
        for rows in conditions(record).chunk_by(|a, b| a.number.0 / BLOCK_MEMBERS == b.number.0 / BLOCK_MEMBERS) {
            let Some(key) = rows.first().map(|row| block_key(day, row.number)) else { continue };
            let block = match blocks.entry(key) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(Block::read(&members, key)?),
            };
            for row in rows {
                block.add_round(row, weight, first_weight);
            }
        }
    }

    days.insert(day, encode(TABLE, &network)?.as_slice())?;
    for (key, block) in blocks {
        let len = block.up.len();
        members.insert(key, columnar::pack(packer, block, len, Block::columns)?.as_slice())?;
    }

    // Later days exist only if the cluster's time was set back, and their dates were wrong.
    days.retain_in(day + 1.., |_, _| false)?;
    members.retain_in(block_key(day + 1, MemberNumber(0)).., |_, _| false)?;
    // Days are deleted by their number and not by their age, so that a wrong clock does not delete all of them.
    if days.len()? > PRESENCE_DAYS {
        let oldest = days.pop_first()?.map_or(0, |(key, _)| key.value());
        members.retain_in(..block_key(oldest + 1, MemberNumber(0)), |_, _| false)?;
    }
    Ok(())
}

/// The time of the stored days and of the next one, ms since 1970; `None` until all [`PRESENCE_DAYS`] are in use.
pub(crate) fn stored_time(transaction: &WriteTransaction) -> Result<Option<Range<u64>>, StoreError> {
    let days = transaction.open_table(PRESENCE)?;
    if days.len()? < PRESENCE_DAYS {
        return Ok(None);
    }
    let ends = days.first()?.zip(days.last()?);
    Ok(ends.map(|((first, _), (last, _))| first.value() * DAY_MS..(last.value() + 2).saturating_mul(DAY_MS)))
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
        let mut days = read_days(&reader)?;
        let blocks = reader.open_table(MEMBER_PRESENCE)?;
        for day in &mut days {
            let block = Block::read(&blocks, block_key(day.day, member))?;
            let member_weights = block.weights_of(member, day, expected);
            day.sums = block.rounds_of(member, day, expected);
            if let Some(weights) = &mut day.weights {
                weights.sums = member_weights;
            }
        }
        Ok(days)
    }

    /// The weights of [`Store::member_presence_days`] from `first_day` on, for each of these members. It reads each block once.
    pub fn member_presence_totals(
        &self,
        members: &BTreeMap<MemberNumber, RangeInclusive<RoundId>>,
        first_day: u64,
    ) -> Result<BTreeMap<MemberNumber, ConditionCounts>, StoreError> {
        let reader = self.reader()?;
        let blocks = reader.open_table(MEMBER_PRESENCE)?;

        let mut totals: Vec<_> = members.keys().map(|member| (*member, ConditionCounts::default())).collect();
        for day in read_days(&reader)?.iter().filter(|day| day.day >= first_day) {
            let mut block = Block::default();
            let mut read_key = None;
            for ((member, total), expected) in totals.iter_mut().zip(members.values()) {
                let key = block_key(day.day, *member);
                if read_key != Some(key) {
                    block = Block::read(&blocks, key)?;
                    read_key = Some(key);
                }
                total.add_all(&block.weights_of(*member, day, expected));
            }
        }
        Ok(totals.into_iter().collect())
    }
}

fn read_days(reader: &ReadTransaction) -> Result<Vec<PresenceDay>, StoreError> {
    let mut days: Vec<PresenceDay> = Vec::new();
    each_u64_row(reader, PRESENCE, |key, row| decode(TABLE, key, row).map(|day| days.push(day)))?;

    // The days before the upgrade follow the interval at the upgrade, so that a later change leaves them alone.
    if let Some(interval_ms) = days.iter().find(|day| day.weights.is_some()).map(PresenceDay::first_weight) {
        for day in &mut days {
            day.weights_or_assumed(interval_ms);
        }
    }
    Ok(days)
}

#[cfg(test)]
mod tests {
    use kernel::model::members::RecordedFacts;
    use kernel::model::rounds::GuardResult;
    use kernel::{FeatureLevel, Meta};

    use super::*;
    use crate::Disk;
    use crate::disk::begin;
    use crate::disk::encoding::hex;
    use crate::state::rows::round;
    use crate::tests::draw::Draw;

    fn meta(level: FeatureLevel) -> RowWrite {
        RowWrite::Meta(Box::new(Meta { level, ..Meta::default() }))
    }

    #[test]
    fn the_encoding_is_fixed() {
        let sums = ConditionCounts { up: 4, down: 5, unobserved: 6, out: 7, doubtful: 8, maintenance: 9 };
        let pauses = Some(Pauses { last_round_ms: 10, longest_ms: 11 });
        let day = PresenceDay { day: 1, rounds: 2, last: RoundId(3), sums, pauses, weights: None };
        assert_eq!(hex(&encode(TABLE, &day).unwrap()).to_string(), "8501020386040506070809820a0b");
        let day = PresenceDay { weights: Some(Weights { sums, lengths: vec![(12, 13)] }), ..day };
        assert_eq!(
            hex(&encode(TABLE, &day).unwrap()).to_string(),
            "8601020386040506070809820a0b828604050607080981820c0d"
        );
        let block = Block { up: vec![1], down: vec![2], unobserved: vec![3], ..Block::default() };
        assert_eq!(hex(&encode(TABLE, &block).unwrap()).to_string(), "83810181028103");
        let block = Block { doubtful: Some(vec![4]), maintenance: Some(vec![5]), entering: Some(vec![6]), ..block };
        assert_eq!(hex(&encode(TABLE, &block).unwrap()).to_string(), "86810181028103810481058106");
        let block = Block { weights: Some(Box::default()), ..block };
        assert_eq!(hex(&encode(TABLE, &block).unwrap()).to_string(), "8781018102810381048105810683808080");
    }

    #[test]
    fn rows_without_the_later_columns_are_read_and_extended() {
        let day: PresenceDay = decode(TABLE, 1, &[0x84, 1, 2, 3, 0x84, 4, 5, 6, 7]).unwrap();
        assert_eq!(day.sums, ConditionCounts { up: 4, down: 5, unobserved: 6, out: 7, doubtful: 0, maintenance: 0 });

        let through_row = |block: Block| {
            let len = block.up.len();
            let row = columnar::pack(&mut Packer::new(), block, len, Block::columns).unwrap();
            columnar::unpack(TABLE, 1, &row, Block::columns).unwrap()
        };

        let mut block = through_row(Block { up: vec![1], down: vec![2], unobserved: vec![3], ..Block::default() });
        block.add(&MemberCondition { number: MemberNumber(0), condition: Condition::Maintenance, is_queued: false }, 1);
        block.add(&MemberCondition { number: MemberNumber(1), condition: Condition::Doubtful, is_queued: true }, 1);
        let block = through_row(block);
        assert_eq!((block.up, block.doubtful, block.maintenance), (vec![1, 0], Some(vec![0, 1]), Some(vec![1, 0])));
    }

    #[test]
    fn a_round_counts_by_its_own_level_wherever_the_commit_ends() {
        let round = |round| {
            RowWrite::Round(Box::new(RoundRecord { round: RoundId(round), ..round::tests::any(&mut Draw::new(1)) }))
        };
        let five = FeatureLevel::FIVE;
        let six = FeatureLevel::SIX;
        let commands = [
            vec![round(1), meta(five)],
            vec![round(2), meta(five)],
            vec![meta(six)],
            vec![round(3), meta(six)],
            vec![round(4), meta(six)],
        ];

        for size in 1..=commands.len() {
            let mut counted = Vec::new();
            for commit in commands.chunks(size) {
                let mut results = crate::state::pending::Results::default();
                commit.concat().into_iter().for_each(|write| results.add(write));
                counted.extend(counted_rounds(&results.writes).iter().map(|record| record.round.0));
            }
            assert_eq!(counted, [3, 4], "{size} commands in a commit");
        }
    }

    #[test]
    fn rounds_weigh_their_length_and_earlier_ones_that_at_the_upgrade() {
        const HOUR_MS: u32 = 3_600_000;
        let store = Store::open(&Disk::memory(), 0).unwrap();
        let members = [0, 5_000].map(MemberNumber);

        // The day, the number of rounds, their length, and the number of members that are up. The others are out.
        let stretches = [
            (1, 48, None, 2),
            (2, 2, None, 2),
            (3, 1, None, 2),
            (3, 2, Some(HOUR_MS), 2),
            (3, 4, Some(1_000), 1),
            (3, 1, Some(2_000), 0),
        ];
        let mut last = RoundId(0);
        for (day, rounds, length_ms, up) in stretches {
            for _ in 0..rounds {
                last = last.next();
                let network = ConditionCounts { up: up as u64, out: 2 - up as u64, ..ConditionCounts::default() };
                let record = RoundRecord {
                    round: last,
                    now_ms: day * DAY_MS,
                    members: members[..up].into(),
                    facts: Some(RecordedFacts { network, length_ms, ..RecordedFacts::default() }),
                    ..round::tests::any(&mut Draw::new(1))
                };
                let transaction = begin(&store.database).unwrap();
                let writes = [RowWrite::Round(Box::new(record)), meta(FeatureLevel::NEWEST)];
                add_rounds(&transaction, &mut Packer::new(), &writes).unwrap();
                transaction.commit().unwrap();
            }
        }

        let seconds = |weights: ConditionCounts| (weights.up / 1_000, weights.out / 1_000);
        let by_day = |days: Vec<PresenceDay>| days.iter().map(|day| seconds(day.weights())).collect::<Vec<_>>();
        let expected = RoundId(1)..=last;
        let of_member = |member| by_day(store.member_presence_days(member, &expected).unwrap());
        assert_eq!(of_member(members[0]), [(86_400, 0), (7_200, 0), (10_804, 2)], "no day outweighs a day");
        assert_eq!(of_member(members[1]), [(86_400, 0), (7_200, 0), (10_800, 6)]);
        assert_eq!(by_day(store.presence_days().unwrap()), [(172_800, 0), (14_400, 0), (21_604, 8)]);

        let totals = store.member_presence_totals(&members.map(|member| (member, expected.clone())).into(), 2).unwrap();
        assert_eq!(members.map(|member| seconds(totals[&member])), [(18_004, 2), (18_000, 6)]);
    }

    #[test]
    fn the_newest_days_stay_and_a_wrong_clock_costs_one_of_them() {
        let store = Store::open(&Disk::memory(), 0).unwrap();
        let members = [0, 5_000].map(MemberNumber);
        let up = Presence::Up.code();
        let round = |(round, day): (u64, u64)| {
            let round = RoundId(round);
            let now_ms = day * DAY_MS;
            let members = members.into();
            let presence = vec![up; 2];
            RowWrite::Round(Box::new(RoundRecord {
                round,
                now_ms,
                members,
                presence,
                guard_result: GuardResult::default(),
                facts: None,
                ..round::tests::any(&mut Draw::new(1))
            }))
        };

        let rounds = (1..).zip((1..=100).chain([5_000, 100])).map(round);
        let writes: Vec<RowWrite> = rounds.chain([meta(FeatureLevel::SIX)]).collect();
        let transaction = begin(&store.database).unwrap();
        add_rounds(&transaction, &mut Packer::new(), &writes).unwrap();
        assert_eq!(transaction.open_table(MEMBER_PRESENCE).unwrap().len().unwrap(), 2 * 89);
        transaction.commit().unwrap();

        let days = store.member_presence_days(members[1], &(RoundId(1)..=RoundId(102))).unwrap();
        let expected = (12..100).map(|day| (day, 1)).chain([(100, 2)]);
        assert!(days.iter().map(|day| (day.day, day.sums.up)).eq(expected), "{days:?}");
    }
}
