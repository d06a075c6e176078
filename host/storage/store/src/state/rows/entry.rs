//! A command of the log as history stores it: deflated CBOR. From feature level 5 on, a [`settlement`] has a form of
//! its own, and a large row is split into [`pieces`]. From level 10 on, a small settlement uses a [`dictionary`].
//! A batch of records whose bodies would not shrink is not deflated.
//!
//! Below level 5, a settlement has the round-trip times of each super twice: in the report, and in the partial report that the super
//! signed. They are nearly random and hardly deflate, so they are stored once, and restored when the entry is read.

use std::ops::RangeInclusive;

use kernel::base::cbor::Codec as _;
use kernel::model::records::Order;
use kernel::model::rounds::PartialReport;
use kernel::{Command, Feature, FeatureLevel, LogIndex, Seat, Settle};
use minicbor::{Decode, Encode};
use redb::{ReadTransaction, ReadableTable as _, WriteTransaction};

use crate::disk::append::append;
use crate::disk::encoding::{decode, encode};
use crate::disk::file_format::HistoryBytes;
use crate::disk::tables::{ENTRIES, ENTRY_PIECES};
use crate::error::StoreError;
use crate::state::commit::AppliedCommand;
use crate::state::history::Quota;
use crate::state::rows::pack::{self, Packer};
use crate::state::rows::settlement::{self, Measurements};
use crate::state::rows::{dictionary, pieces};

const TABLE: &str = "entries";

/// Only the first 64 seats of a report are deduplicated, because `deduplicated` has one bit for each.
const SEATS: usize = 64;
/// A batch with fewer bytes of payloads is always deflated. That takes little time, and its headers shrink.
const SMALL_BATCH_BYTES: usize = 4 << 10;

#[derive(Clone, Debug, PartialEq, Encode, Decode)]
struct StoredCommand {
    /// Bit i is set if the round-trip times of the report's i-th seat are stored only in the partial report.
    #[n(0)]
    deduplicated: u64,
    #[cbor(n(1), with = "kernel::base::cbor")]
    command: Command,
}

/// The start of a [`StoredCommand`] in which nothing is deduplicated: an array of two, and 0. The command follows.
const UNCHANGED_HEAD: &[u8] = &[0x82, 0];

/// Encodes the row of an entry. `bytes` is the CBOR of the command, if that exists already.
fn pack(
    packer: &mut Packer,
    level: FeatureLevel,
    command: &Command,
    bytes: Option<&[u8]>,
) -> Result<Vec<u8>, StoreError> {
    let stored = match (command, bytes) {
        (Command::Settle(settle), _) if level.has(Feature::HistoryColumns) => return settlement::pack(packer, settle),
        (Command::Settle(settle), _) => {
            let mut settle = settle.clone();
            let deduplicated = deduplicate_round_trips(&mut settle);
            encode(TABLE, &StoredCommand { deduplicated, command: Command::Settle(settle) })?
        }
        (_, None) => return pack(packer, level, command, Some(&command.to_cbor())),
        (Command::Order(order), Some(bytes)) if !is_worth_deflating(order) => {
            return Ok([&[pack::PLAIN], UNCHANGED_HEAD, bytes].concat());
        }
        (_, Some(bytes)) => [UNCHANGED_HEAD, bytes].concat(),
    };

    Ok(packer.pack(&stored))
}

/// Deflating random bytes takes about ten times as long as deflating repetitive ones, and saves nothing.
fn is_worth_deflating(order: &Order) -> bool {
    let records = || order.records.iter().map(|submitted| &submitted.record);
    let payload_bytes: usize = records().map(|record| record.payload.len()).sum();
    if payload_bytes < SMALL_BATCH_BYTES {
        return true;
    }

    let random = records().filter(|record| pack::looks_random(record.body()));
    let random_bytes: usize = random.map(|record| record.body().len()).sum();
    random_bytes <= payload_bytes / 2
}

/// The whole row of an entry, from its value in the table.
pub(crate) fn whole_row(reader: &ReadTransaction, stored: &[u8]) -> Result<Vec<u8>, StoreError> {
    dictionary::inflate(reader, pieces::join(reader, ENTRY_PIECES, stored)?)
}

/// Decodes the command of a [`whole_row`].
pub(crate) fn unpack(key: u64, row: &[u8]) -> Result<Command, StoreError> {
    if let Some(settle) = settlement::unpack(key, row)? {
        return Ok(Command::Settle(Box::new(settle)));
    }

    let StoredCommand { deduplicated, mut command } = decode(TABLE, key, &pack::unpack(TABLE, key, row)?)?;
    if let Command::Settle(settle) = &mut command {
        restore_round_trips(settle, deduplicated);
    }
    Ok(command)
}

fn deduplicate_round_trips(settle: &mut Settle) -> u64 {
    let mut deduplicated = 0;
    for at in 0..settle.report.seats.len().min(SEATS) {
        let Some(seat) = settle.report.seats.get(at).filter(|seat| !seat.rtt.is_empty()) else { continue };
        if round_trips(settle, seat.seat).is_some_and(|twin| twin == seat.rtt) {
            deduplicated |= 1 << at;
            if let Some(seat) = settle.report.seats.get_mut(at) {
                seat.rtt.clear();
            }
        }
    }
    deduplicated
}

fn restore_round_trips(settle: &mut Settle, deduplicated: u64) {
    for at in (0..SEATS).filter(|at| deduplicated & 1 << at != 0) {
        let twin = settle.report.seats.get(at).and_then(|seat| round_trips(settle, seat.seat));
        if let (Some(seat), Some(twin)) = (settle.report.seats.get_mut(at), twin) {
            seat.rtt = twin;
        }
    }
}

/// The round-trip times in the first partial report of a seat.
fn round_trips(settle: &Settle, seat: Seat) -> Option<Vec<u16>> {
    let partials = settle.partials.iter().filter_map(|signed| PartialReport::from_cbor(&signed.payload).ok());
    partials.filter(|partial| partial.seat == seat).map(|partial| partial.rtt).next()
}

/// Stores entries; returns the space that they take.
pub(crate) fn write_all(
    transaction: &WriteTransaction,
    packer: &mut Packer,
    level: FeatureLevel,
    history: &HistoryBytes,
    entries: &[AppliedCommand<'_>],
) -> Result<u64, StoreError> {
    let mut table = transaction.open_table(ENTRIES)?;
    let mut space = 0;
    let rows = entries.iter().map(|AppliedCommand { index, command, bytes }| {
        let mut row = pack(packer, level, command, *bytes)?;
        if let Command::Settle(settle) = command
            && level.has(Feature::CompactHistory)
        {
            row = dictionary::deflate(transaction, packer, *index, settle.round, row, &mut space)?;
        }

        let row = pieces::split(transaction, ENTRY_PIECES, level, row)?;
        space += pieces::space(&row, history.fill_at(*index));
        Ok((index.0, row))
    });
    append(&mut table, rows)?;
    Ok(space)
}

/// The command of an entry; `None` if it is not stored.
pub(crate) fn read(reader: &ReadTransaction, index: LogIndex) -> Result<Option<Command>, StoreError> {
    let table = reader.open_table(ENTRIES)?;
    table.get(index.0)?.map(|row| unpack(index.0, &whole_row(reader, row.value())?)).transpose()
}

/// The measurements of the member at a position of a settlement's queue; `None` if the settlement is not stored.
pub(crate) fn read_measurements(
    reader: &ReadTransaction,
    index: LogIndex,
    at: usize,
) -> Result<Option<Measurements>, StoreError> {
    let table = reader.open_table(ENTRIES)?;
    let Some(row) = table.get(index.0)? else { return Ok(None) };
    unpack_measurements(index.0, &whole_row(reader, row.value())?, at)
}

fn unpack_measurements(key: u64, row: &[u8], at: usize) -> Result<Option<Measurements>, StoreError> {
    if let Some(measurements) = settlement::unpack_measurements(key, row, at)? {
        return Ok(Some(measurements));
    }

    // Below feature level 5, a row can only be decoded as a whole.
    let Command::Settle(settle) = unpack(key, row)? else { return Ok(None) };
    Ok(Some(Measurements::of(&settle.report, at)))
}

/// Whether an entry is still stored.
pub(crate) fn is_stored(reader: &ReadTransaction, index: LogIndex) -> Result<bool, StoreError> {
    let table = reader.open_table(ENTRIES)?;
    Ok(table.get(index.0)?.is_some())
}

/// Passes the entries after `after` up to `last` to `take`, oldest first, until `take` returns `false`. Returns `false`
/// if `take` ended the iteration.
pub(crate) fn each(
    reader: &ReadTransaction,
    after: LogIndex,
    last: LogIndex,
    mut take: impl FnMut(LogIndex, Command) -> bool,
) -> Result<bool, StoreError> {
    let table = reader.open_table(ENTRIES)?;
    if after >= last {
        return Ok(true);
    }

    for row in table.range(after.0.saturating_add(1)..=last.0)? {
        let (key, row) = row?;
        if !take(LogIndex(key.value()), unpack(key.value(), &whole_row(reader, row.value())?)?) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Deletes the oldest entries up to a log index, as many as `quota` allows. Returns their indexes and their space.
pub(crate) fn drop_oldest(
    transaction: &WriteTransaction,
    history: &HistoryBytes,
    up_to: LogIndex,
    quota: Quota<'_>,
) -> Result<Option<(RangeInclusive<LogIndex>, u64)>, StoreError> {
    let mut table = transaction.open_table(ENTRIES)?;
    let first = table.first()?.map_or(0, |(key, _)| key.value());
    let rows = table.range(..=up_to.0.max(first))?;
    let sizes = rows.map(|row| {
        row.map(|(key, value)| (key.value(), pieces::space(value.value(), history.fill_at(LogIndex(key.value())))))
    });
    let Some((last, space)) = quota.take(sizes)? else { return Ok(None) };

    // Entries and their pieces are stored in the same order.
    let mut pieces_end = 0;
    let note_pieces = |_, row: &[u8]| {
        pieces_end = pieces::keys(row).end.max(pieces_end);
        false
    };
    table.retain_in(..=last, note_pieces)?;
    pieces::delete(transaction, ENTRY_PIECES, 0..pieces_end)?;
    Ok(Some((LogIndex(first)..=LogIndex(last), space)))
}

#[cfg(test)]
mod tests {
    use kernel::model::records::{Record, SubmittedRecord};

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;
    use crate::tests::player::Player;

    /// A settlement with the same round-trip times in its report and its partial report.
    fn settlement() -> Box<Settle> {
        let draw = &mut Draw::new(3);
        let mut settle = Box::new(Player::new(1).settlement());
        let mut partial: PartialReport = minicbor::decode(&settle.partials[0].payload).unwrap();
        partial.rtt = (0..20_000).map(|_| draw.next() as u16).collect();
        settle.report.seats[0].rtt = partial.rtt.clone();
        settle.partials[0].payload = minicbor::to_vec(&partial).unwrap();
        settle
    }

    #[test]
    fn an_entry_round_trips() {
        // Use only the first command of each player. It does not depend on the kernel's decisions, so changes of the
        // kernel do not change the fixture.
        let any = |draw: &mut Draw| StoredCommand {
            deduplicated: draw.number(),
            command: Player::at_level(FeatureLevel(0), draw.next()).command(),
        };
        check::round_trip(any, |row| encode(TABLE, row), |row| decode(TABLE, 0, row), "dd40a09060e89e24");
    }

    #[test]
    fn played_commands_round_trip() {
        let mut player = Player::new(8);
        for _ in 0..200 {
            let command = player.step().entry.command;
            for level in [FeatureLevel::FOUR, FeatureLevel::NEWEST] {
                let row = pack(&mut Packer::new(), level, &command, None).unwrap();
                assert_eq!(unpack(0, &row).unwrap(), command);
                assert_eq!(pack(&mut Packer::new(), level, &command, Some(&command.to_cbor())).unwrap(), row);
            }
        }
    }

    #[test]
    fn a_batch_is_deflated_unless_it_is_large_and_mostly_random() {
        let mut draw = Draw::new(1);
        let author = draw.node();
        let random: Vec<u8> = (0..65_536).map(|_| draw.next() as u8).collect();
        let text = b"The quick brown fox jumps over the lazy dog. ".repeat(1_000);

        let is_plain = |bodies: &[&[u8]]| {
            let mut order = Order::default();
            for body in bodies {
                let record = Record::new(author, [b"{}\n".as_slice(), *body].concat(), None);
                order.records.push(SubmittedRecord { record, forward: 0, expires_ms: 1 });
            }

            let command = Command::Order(Box::new(order));
            let row = pack(&mut Packer::new(), FeatureLevel::NEWEST, &command, None).unwrap();
            assert_eq!(unpack(0, &row).unwrap(), command);
            row[0] == pack::PLAIN
        };

        assert!(is_plain(&[random.as_slice()]));
        assert!(is_plain(&random.chunks(256).collect::<Vec<_>>()));
        assert!(!is_plain(&[&random[..1_000]]));
        assert!(!is_plain(&[&random[..8_000], text.as_slice(), b"".as_slice()]));
    }

    #[test]
    fn identical_round_trips_are_stored_once() {
        let mut settle = settlement();
        let command = Command::Settle(settle.clone());
        let row = pack(&mut Packer::new(), FeatureLevel::FOUR, &command, None).unwrap();
        assert!(row.len() < 50_000, "two random bytes per member, not four: {}", row.len());
        assert_eq!(unpack(0, &row).unwrap(), command);
        assert_eq!(deduplicate_round_trips(&mut settle), 1);
        assert!(settle.report.seats[0].rtt.is_empty());
    }

    #[test]
    fn different_round_trips_are_both_stored() {
        let mut settle = settlement();
        settle.report.seats[0].rtt[0] ^= 1;
        let command = Command::Settle(settle);
        assert_eq!(unpack(0, &pack(&mut Packer::new(), FeatureLevel::FOUR, &command, None).unwrap()).unwrap(), command);
    }
}
