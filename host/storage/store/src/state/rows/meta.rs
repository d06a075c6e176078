//! The single row with [`Meta`]: the cluster's small values and the last applied log index.

use kernel::{FeatureLevel, LogIndex, Meta, RowWrite};
use redb::{ReadTransaction, ReadableTable, WriteTransaction};

use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::file_format;
use crate::disk::tables::META;
use crate::error::StoreError;

const TABLE: &str = "meta";
const KEY: u64 = 0;

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, META, |key, bytes| {
        take(RowWrite::Meta(Box::new(decode(TABLE, key, bytes)?)));
        Ok(())
    })
}

pub(crate) fn write(transaction: &WriteTransaction, meta: &Meta) -> Result<(), StoreError> {
    if meta.level > FeatureLevel::default() {
        file_format::raise_format(transaction, meta.level)?;
    }
    let bytes = encode(TABLE, meta)?;
    transaction.open_table(META)?.insert(KEY, bytes.as_slice())?;
    Ok(())
}

/// The row, read in a write transaction; `None` on a new disk.
pub(crate) fn stored(transaction: &WriteTransaction) -> Result<Option<Meta>, StoreError> {
    let table = transaction.open_table(META)?;
    table.get(KEY)?.map(|row| decode(TABLE, KEY, row.value())).transpose()
}

/// The last applied log index; 0 on a new disk.
pub(crate) fn applied(transaction: &WriteTransaction) -> Result<LogIndex, StoreError> {
    Ok(stored(transaction)?.map_or(LogIndex(0), |meta| meta.applied))
}

/// The feature level of the stored state.
pub(crate) fn level(transaction: &WriteTransaction) -> Result<FeatureLevel, StoreError> {
    Ok(stored(transaction)?.map(|meta| meta.level).unwrap_or_default())
}

/// The row; `None` on a new disk.
pub(crate) fn read(reader: &ReadTransaction) -> Result<Option<Meta>, StoreError> {
    let table = reader.open_table(META)?;
    table.get(KEY)?.map(|row| decode(TABLE, KEY, row.value())).transpose()
}

/// The last applied log index, read in a read transaction.
pub(crate) fn read_applied(reader: &ReadTransaction) -> Result<LogIndex, StoreError> {
    Ok(read(reader)?.map_or(LogIndex(0), |meta| meta.applied))
}

#[cfg(test)]
mod tests {
    use kernel::model::points::CompensationKeys;
    use kernel::model::policies::Tariff;
    use kernel::model::records::Counters;
    use kernel::model::rounds::SeatRow;
    use kernel::{ClusterId, FeatureLevel, Genesis, MemberNumber, Points, RoundId, Seat, Settings, Super, Term};

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    fn settings(draw: &mut Draw) -> Settings {
        Settings { interval_ms: draw.number(), return_faults: draw.number(), ..Settings::legacy_defaults() }
    }

    fn seat(draw: &mut Draw) -> SeatRow {
        SeatRow {
            seat: Seat(draw.below(8) as u8),
            holder: Super { node: draw.node(), name: draw.text(), address: draw.text() },
            reported: draw.coin(),
            open_since_ms: draw.number(),
            grace_until: RoundId(draw.number()),
            load_rounds: draw.number() as u32,
            first_base: RoundId(draw.number()),
        }
    }

    fn any(draw: &mut Draw) -> Meta {
        Meta {
            applied: LogIndex(draw.number()),
            cluster: ClusterId { id: draw.text(), genesis: Genesis([draw.below(256) as u8; 16]) },
            term: Term(draw.number()),
            leader: draw.maybe(Draw::node),
            stamp_ms: draw.number(),
            settled: RoundId(draw.number()),
            settled_ms: draw.number(),
            settled_term: Term(draw.number()),
            settled_digest: draw.digest(),
            suspect: draw.coin(),
            suspect_rounds: draw.number() as u32,
            trusted: RoundId(draw.number()),
            seats: draw.some(seat),
            settings: settings(draw),
            settings_version: draw.number(),
            settings_next: draw.maybe(|draw| (RoundId(draw.number()), settings(draw))),
            tariff: Tariff {
                overclaim_bp: draw.number() as u32,
                overclaim_min: draw.number() as u32,
                record_fee: draw.number() as u32,
                record_fee_kib: draw.number() as u32,
            },
            treasury: Points(-(draw.number() as i64 >> 1)),
            issued: Points(draw.number() as i64),
            next_number: MemberNumber(draw.number() as u32),
            joins: draw.number() as u32,
            group_joins: draw.some(|draw| (draw.number() as u32, draw.number() as u32)),
            file_settings: draw.some(|draw| (draw.text(), draw.text())),
            tariff_policy: draw.maybe(Draw::digest),
            unused_components: draw.some(|draw| (draw.digest(), RoundId(draw.number()))),
            removed_seats: draw.some(seat),
            membership_index: LogIndex(draw.number()),
            records: Counters {
                sequence: draw.number(),
                batch: draw.number(),
                sealed: draw.number(),
                sealed_at: LogIndex(draw.number()),
                signed: draw.number(),
                refused: draw.number(),
            },
            // At level 0, the row has the same bytes as in releases without feature levels.
            level: FeatureLevel::default(),
            compensated: CompensationKeys::default(),
            restored: None,
            versions_next: None,
            file_owner: None,
            config_files: None,
            policy_usage: None,
            holdings_digest: None,
            statement: None,
            calendar: None,
            page: None,
            permits: None,
            time: None,
            operators: None,
            approvers: None,
            key_replacements: None,
            forgeries: None,
            last_credit: None,
            usual_times: None,
            away_clock_ms: None,
            shortening: None,
            tenure: None,
            keys_changed_at: None,
            spot_checked: None,
            last_backup_ms: None,
            missing_rounds: None,
            unknown_lines_through: None,
            pool_renewal: None,
            change_requests: None,
        }
    }

    #[test]
    fn small_values_round_trip() {
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "6e1a2962e18a6969");
    }
}
