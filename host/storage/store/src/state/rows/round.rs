//! A settled round, in two rows. The first has the values of the round itself, for lists. The second has the columns,
//! with one entry per member, deflated. Readers that need only some members use a [`Selection`].

mod selection;

use kernel::model::members::RecordedFacts;
use kernel::model::rounds::{Exception, RoundFacts};
use kernel::{Feature, FeatureLevel, LogIndex, MemberNumber, RoundId, RoundRecord};
use minicbor::{Decode, Encode};
use redb::{ReadTransaction, ReadableTable, WriteTransaction};

use crate::disk::encoding::{decode, encode};
use crate::disk::file_format::HistoryBytes;
use crate::disk::tables::{COLUMNS, ROUNDS};
use crate::error::StoreError;
use crate::state::rows::columnar::{self, Column, LazyReader};
use crate::state::rows::pack::Packer;

pub(crate) use selection::{SelectedRound, Selection};

const TABLE: &str = "rounds";

/// The columns of a record. Members are stored as the differences between their numbers. In a queue without gaps all
/// differences are 1, which deflates to almost nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Columns {
    #[n(0)]
    pub(crate) steps: Vec<u32>,
    #[cbor(n(1), with = "minicbor::bytes")]
    pub(crate) presence: Vec<u8>,
    #[n(2)]
    pub(crate) points: Vec<i64>,
    #[n(3)]
    pub(crate) reasons: Vec<u16>,
    #[n(4)]
    pub(crate) exceptions: Option<Vec<(MemberNumber, Exception)>>,
    #[n(5)]
    pub(crate) failed_checks: Option<Vec<MemberNumber>>,
    /// [`RecordedFacts::others`]; `None` if it is empty.
    #[n(6)]
    pub(crate) facts: Option<Vec<(MemberNumber, RoundFacts)>>,
}

impl Columns {
    fn of_all_members(&mut self) -> Vec<&mut dyn Column> {
        vec![&mut self.steps, &mut self.presence, &mut self.points, &mut self.reasons]
    }
}

/// A record without its columns.
pub(crate) fn head(record: &RoundRecord) -> RoundRecord {
    RoundRecord {
        members: Vec::new(),
        presence: Vec::new(),
        points: Vec::new(),
        reasons: Vec::new(),
        exceptions: None,
        failed_checks: None,
        facts: record.facts.as_ref().map(|facts| RecordedFacts { others: Vec::new(), ..*facts }),
        slots: record.slots.clone(),
        ..*record
    }
}

pub(crate) fn columns(record: &RoundRecord) -> Columns {
    Columns {
        steps: steps_of(&record.members),
        presence: record.presence.clone(),
        points: record.points.clone(),
        reasons: record.reasons.clone(),
        exceptions: record.exceptions.clone(),
        failed_checks: record.failed_checks.clone(),
        facts: record.facts.as_ref().map(|facts| facts.others.clone()).filter(|others| !others.is_empty()),
    }
}

/// The difference between each member's number and the one before it.
fn steps_of(members: &[MemberNumber]) -> Vec<u32> {
    let mut steps = Vec::with_capacity(members.len());
    let mut before = 0;
    for number in members {
        steps.push(number.0.wrapping_sub(before));
        before = number.0;
    }
    steps
}

/// The inverse of [`steps_of`].
fn members_of(steps: impl IntoIterator<Item = u32>) -> Vec<MemberNumber> {
    let steps = steps.into_iter();
    let mut members = Vec::with_capacity(steps.size_hint().0);
    let mut number = 0_u32;
    for step in steps {
        number = number.wrapping_add(step);
        members.push(MemberNumber(number));
    }
    members
}

fn restore_columns(record: &mut RoundRecord, columns: Columns) {
    record.members = members_of(columns.steps);
    record.presence = columns.presence;
    record.points = columns.points;
    record.reasons = columns.reasons;
    record.exceptions = columns.exceptions;
    record.failed_checks = columns.failed_checks;
    if let Some(facts) = &mut record.facts {
        facts.others = columns.facts.unwrap_or_default();
    }
}

/// Stores a round; returns the space that it takes.
pub(crate) fn write(
    transaction: &WriteTransaction,
    packer: &mut Packer,
    level: FeatureLevel,
    history: &HistoryBytes,
    record: &RoundRecord,
) -> Result<u64, StoreError> {
    let key = record.round.0;
    let columns = pack_columns(packer, level, record)?;

    let mut space = 0;
    for (table, row) in [(ROUNDS, encode(TABLE, &head(record))?), (COLUMNS, columns)] {
        transaction.open_table(table)?.insert(key, row.as_slice())?;
        space += history.fill_at(record.index).row_space(row.len());
    }
    Ok(space)
}

fn pack_columns(packer: &mut Packer, level: FeatureLevel, record: &RoundRecord) -> Result<Vec<u8>, StoreError> {
    let columns = columns(record);
    if !level.has(Feature::HistoryColumns) {
        return Ok(packer.pack(&encode(TABLE, &columns)?));
    }
    columnar::pack(packer, columns, record.members.len(), Columns::of_all_members)
}

pub(crate) fn decode_head(key: u64, row: &[u8]) -> Result<RoundRecord, StoreError> {
    decode(TABLE, key, row)
}

fn decode_columns(key: u64, row: &[u8]) -> Result<Columns, StoreError> {
    columnar::unpack(TABLE, key, row, Columns::of_all_members)
}

/// A round with its columns; `None` if it is not stored.
pub(crate) fn read(reader: &ReadTransaction, round: RoundId) -> Result<Option<RoundRecord>, StoreError> {
    let rounds = reader.open_table(ROUNDS)?;
    read_from(&rounds, &reader.open_table(COLUMNS)?, round)
}

/// Only [`RoundRecord::members`]; `None` if the round is not stored.
pub(crate) fn read_members(reader: &ReadTransaction, round: RoundId) -> Result<Option<Vec<MemberNumber>>, StoreError> {
    let table = reader.open_table(COLUMNS)?;
    let Some(row) = table.get(round.0)? else { return Ok(None) };

    if let Some(mut columns) = LazyReader::open(TABLE, round.0, row.value())?
        && let Some(steps) = columns.next_column()?
    {
        return Ok(Some(members_of(steps.values().map(|step| step as u32))));
    }
    Ok(Some(members_of(decode_columns(round.0, row.value())?.steps)))
}

/// The log index at which the oldest round was settled.
pub(crate) fn oldest_index(transaction: &WriteTransaction) -> Result<Option<LogIndex>, StoreError> {
    let rounds = transaction.open_table(ROUNDS)?;
    rounds.first()?.map(|(key, row)| Ok(decode_head(key.value(), row.value())?.index)).transpose()
}

/// The oldest round with its columns, if it was settled up to a log index.
pub(crate) fn read_oldest_up_to(
    transaction: &WriteTransaction,
    index: LogIndex,
) -> Result<Option<RoundRecord>, StoreError> {
    let rounds = transaction.open_table(ROUNDS)?;
    let Some((round, _)) = oldest_up_to(&rounds, index)? else { return Ok(None) };
    read_from(&rounds, &transaction.open_table(COLUMNS)?, RoundId(round))
}

pub(crate) fn read_from<T: ReadableTable<u64, &'static [u8]>>(
    rounds: &T,
    columns_table: &T,
    round: RoundId,
) -> Result<Option<RoundRecord>, StoreError> {
    let Some(row) = rounds.get(round.0)? else { return Ok(None) };
    let mut record = decode_head(round.0, row.value())?;
    let row = columns_table.get(round.0)?.ok_or_else(|| missing_columns(round))?;
    restore_columns(&mut record, decode_columns(round.0, row.value())?);
    Ok(Some(record))
}

fn missing_columns(round: RoundId) -> StoreError {
    StoreError::damaged(TABLE, round, "its columns are missing")
}

/// Deletes the rounds that were settled up to a log index; returns the space that they took.
pub(crate) fn drop_up_to(
    transaction: &WriteTransaction,
    history: &HistoryBytes,
    index: LogIndex,
) -> Result<u64, StoreError> {
    let mut rounds = transaction.open_table(ROUNDS)?;
    let mut columns_table = transaction.open_table(COLUMNS)?;
    let mut freed = 0;
    loop {
        let Some((key, settled_at)) = oldest_up_to(&rounds, index)? else { return Ok(freed) };
        for table in [&mut rounds, &mut columns_table] {
            if let Some(row) = table.remove(key)? {
                freed += history.fill_at(settled_at).row_space(row.value().len());
            }
        }
    }
}

fn oldest_up_to(
    rounds: &impl ReadableTable<u64, &'static [u8]>,
    index: LogIndex,
) -> Result<Option<(u64, LogIndex)>, StoreError> {
    let Some((key, row)) = rounds.first()? else { return Ok(None) };
    let settled_at = decode_head(key.value(), row.value())?.index;
    Ok((settled_at <= index).then(|| (key.value(), settled_at)))
}

#[cfg(test)]
pub(crate) mod tests {
    use kernel::model::policies::{Fault, FaultKind, Slot};
    use kernel::model::rounds::GuardResult;
    use kernel::{Points, SlotRecord, Term};

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    pub(crate) fn any(draw: &mut Draw) -> RoundRecord {
        let mut number = 0;
        let members: Vec<MemberNumber> = draw.some(|draw| {
            number += 1 + draw.below(3) as u32;
            MemberNumber(number)
        });
        let slot = |draw: &mut Draw| SlotRecord {
            slot: draw.one_of(&[Slot::Reward, Slot::Ban]),
            policy: draw.maybe(Draw::digest),
            input: draw.maybe(Draw::digest),
            fault: draw.maybe(|draw| Fault::new(FaultKind::Trap, &draw.text())),
            called: draw.coin(),
            fuel: draw.number(),
        };

        RoundRecord {
            round: RoundId(draw.number()),
            term: Term(draw.number()),
            now_ms: draw.number(),
            index: LogIndex(draw.number()),
            digest: draw.digest(),
            guard_result: GuardResult {
                causes: draw.below(16) as u8,
                missing: draw.number() as u32,
                ..GuardResult::default()
            },
            counts: (draw.number() as u32, draw.number() as u32, draw.number() as u32),
            slots: draw.some(slot),
            settings_version: draw.number(),
            issued: Points(draw.number() as i64),
            moves: draw.number() as u32,
            deferred: draw.number() as u32,
            held: draw.number() as u32,
            clamped: draw.number() as u32,
            presence: members.iter().map(|_| draw.below(3) as u8).collect(),
            points: members.iter().map(|_| draw.number() as i64).collect(),
            reasons: members.iter().map(|_| draw.number() as u16).collect(),
            exceptions: None,
            members,
            checks: None,
            failed_checks: None,
            facts: None,
            banned: None,
            left: None,
        }
    }

    #[test]
    fn exceptions_are_a_fifth_column_that_rounds_without_them_lack() {
        let row = |exceptions| {
            let (steps, presence, points, reasons) = Default::default();
            encode(TABLE, &Columns { steps, presence, points, reasons, exceptions, failed_checks: None, facts: None })
                .unwrap()
        };
        assert_eq!(row(None), [0x84, 0x80, 0x40, 0x80, 0x80]);
        assert_eq!(
            row(Some(vec![(MemberNumber(7), Exception::BanHeld)])),
            [0x85, 0x80, 0x40, 0x80, 0x80, 0x81, 0x82, 7, 1]
        );
    }

    #[test]
    fn a_round_round_trips() {
        check::round_trip(
            |draw| head(&any(draw)),
            |row| encode(TABLE, row),
            |bytes| decode_head(0, bytes),
            "9c1a826bcebea0e7",
        );
        let of = |draw: &mut Draw| columns(&any(draw));
        check::round_trip(of, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "29ce09d913f8980a");

        for seed in 0..100 {
            let mut record = any(&mut Draw::new(seed));
            record.failed_checks = record.members.first().map(|number| vec![*number]);
            let mut back = head(&record);
            restore_columns(&mut back, columns(&record));
            assert_eq!(back, record);
        }
    }
}
