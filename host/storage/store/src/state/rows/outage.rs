//! The outages that have ended, in the order in which they were stored.
//!
//! Invariant: they stay as long as the days of [`presence`], and do not count towards the limits of
//! history.

use std::ops::{Bound, ControlFlow};

use kernel::model::members::OutageRow;
use kernel::{LogIndex, MemberNumber, RowWrite};
use redb::{ReadableTable, ReadableTableMetadata as _, WriteTransaction};

use crate::disk::encoding::{decode, encode, hex};
use crate::disk::tables::OUTAGES;
use crate::error::StoreError;
use crate::state::history::max_deletions;
use crate::state::rows::presence;
use crate::{Direction, Seek, Store};

const TABLE: &str = "outages";
/// Most rows: two a day for each of 10,000 members.
const MAX_ROWS: u64 = 2_000_000;

/// The position of an outage in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OutageKey {
    pub index: LogIndex,
    pub number: MemberNumber,
}

impl OutageKey {
    pub const fn of(row: &OutageRow) -> Self {
        Self { index: row.index, number: row.number }
    }

    fn bytes(self) -> Vec<u8> {
        [self.index.0.to_be_bytes().as_slice(), &self.number.0.to_be_bytes()].concat()
    }
}

/// Stores the outages among the writes of a commit, and deletes old ones. Call this after the days are updated.
pub(crate) fn write_all(transaction: &WriteTransaction, writes: &[RowWrite]) -> Result<(), StoreError> {
    write_within(transaction, writes, MAX_ROWS)
}

fn write_within(transaction: &WriteTransaction, writes: &[RowWrite], max_rows: u64) -> Result<(), StoreError> {
    let mut table = transaction.open_table(OUTAGES)?;
    let mut added = 0;
    for write in writes {
        if let RowWrite::Outage(row) = write {
            table.insert(OutageKey::of(row).bytes().as_slice(), encode(TABLE, row)?.as_slice())?;
            added += 1;
        }
    }

    let days_ms = presence::stored_time(transaction)?;
    for _ in 0..max_deletions(added) {
        let oldest = table.first()?.map(|(key, row)| decode_row(key.value(), row.value()));
        let Some(oldest) = oldest.transpose()? else { break };
        // A date in the future, from a wrong clock, must not keep all later rows.
        let is_expired = days_ms.as_ref().is_some_and(|days| !days.contains(&oldest.stored_ms));
        if !is_expired && table.len()? <= max_rows {
            break;
        }
        table.pop_first()?;
    }
    Ok(())
}

fn decode_row(key: &[u8], row: &[u8]) -> Result<OutageRow, StoreError> {
    decode(TABLE, hex(key), row)
}

impl Store {
    /// Passes the outages beyond a position to `visit`, in the direction of `seek`, until it breaks.
    pub fn scan_outages(
        &self,
        seek: Seek<OutageKey>,
        visit: &mut dyn FnMut(OutageRow) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        let table = self.reader()?.open_table(OUTAGES)?;
        let key = seek.key().bytes();
        let position = Bound::Excluded(key.as_slice());
        let direction = seek.direction();
        let range = match direction {
            Direction::Forward => (position, Bound::Unbounded),
            Direction::Backward => (Bound::Unbounded, position),
        };

        let mut rows = table.range(range)?;
        while let Some(row) = if direction == Direction::Forward { rows.next() } else { rows.next_back() } {
            let (key, row) = row?;
            if visit(decode_row(key.value(), row.value())?).is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Passes one member's outages to `visit`, from this row back to its oldest one, until it breaks.
    pub fn follow_outages(
        &self,
        newest: OutageKey,
        visit: &mut dyn FnMut(OutageRow) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        let table = self.reader()?.open_table(OUTAGES)?;
        let mut next = Some(newest.index);
        while let Some(index) = next {
            let key = OutageKey { index, ..newest }.bytes();
            let Some(row) = table.get(key.as_slice())? else { break };
            let row = decode_row(&key, row.value())?;
            next = row.previous.filter(|previous| *previous < index);
            if visit(row).is_break() {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kernel::model::members::{Outage, OutageCause, OutageKind};
    use kernel::{FeatureLevel, Meta, RoundId, RoundRecord};

    use super::*;
    use crate::disk::begin;
    use crate::disk::encoding::check;
    use crate::state::rows::day::DAY_MS;
    use crate::state::rows::pack::Packer;
    use crate::state::rows::round;
    use crate::tests::draw::Draw;
    use crate::{Disk, PRESENCE_DAYS};

    fn any(draw: &mut Draw) -> OutageRow {
        let cause = draw.maybe(|draw| OutageCause::FailedCheck { text: draw.text(), timed_reason: draw.maybe(|_| 3) });
        let outage = Outage {
            round: RoundId(draw.number()),
            from_ms: draw.number(),
            until_ms: Some(draw.number()),
            kind: draw.one_of(&[OutageKind::Down, OutageKind::Doubtful, OutageKind::Maintenance]),
            cause: cause.unwrap_or(OutageCause::Stopped),
            has_never_served: draw.coin(),
            count: draw.number() as u32,
            between_ms: draw.number(),
        };

        OutageRow {
            index: LogIndex(draw.number()),
            number: MemberNumber(7),
            node: draw.node(),
            name: draw.text(),
            outage,
            previous: draw.maybe(|draw| LogIndex(draw.number())),
            stored_ms: draw.number(),
        }
    }

    #[test]
    fn rows_round_trip() {
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode_row(&[], bytes), "4424eb8b46cedad7");
    }

    #[test]
    fn outages_stay_as_long_as_the_days_and_within_their_limit() {
        for (max_rows, expected) in [(MAX_ROWS, PRESENCE_DAYS), (5, 5)] {
            let store = Store::open(&Disk::memory(), 0).unwrap();
            let transaction = begin(&store.database).unwrap();
            let draw = &mut Draw::new(1);
            let packer = &mut Packer::new();

            for day in 1..=100 {
                let now_ms = day * DAY_MS;
                let record =
                    RoundRecord { round: RoundId(day), now_ms, members: Vec::new(), ..round::tests::any(draw) };
                let row = OutageRow {
                    index: LogIndex(day),
                    previous: Some(LogIndex(day - 1)),
                    stored_ms: now_ms,
                    ..any(draw)
                };
                let meta = Meta { level: FeatureLevel::NEWEST, ..Meta::default() };
                let writes =
                    [RowWrite::Outage(row.into()), RowWrite::Round(record.into()), RowWrite::Meta(meta.into())];
                presence::add_rounds(&transaction, packer, &writes).unwrap();
                write_within(&transaction, &writes, max_rows).unwrap();
            }
            transaction.commit().unwrap();

            let mut days = Vec::new();
            let mut visit = |row: OutageRow| {
                days.push(row.index.0);
                ControlFlow::Continue(())
            };
            store.follow_outages(OutageKey { index: LogIndex(100), number: MemberNumber(7) }, &mut visit).unwrap();
            assert_eq!(days, Vec::from_iter((101 - expected..=100).rev()));
        }
    }
}
