//! Measures history for [`kernel::replay::history_reach`].

use kernel::base::limits::CHUNK_BYTES;
use kernel::replay::history_reach::HistoryUsage;
use kernel::{Command, LogIndex};
use redb::{ReadTransaction, ReadableDatabase as _, ReadableTable as _};

use super::AUDIT_DIVISOR;
use crate::disk::file_format;
use crate::disk::tables::{COLUMNS, ENTRIES, ROUNDS};
use crate::error::{StoreError, disk_error};
use crate::state::rows::{entry, keyframe, meta, pieces, round};
use crate::{KEYFRAME_ROUNDS, Store, keyframe_rounds};

/// Number of recent rounds whose median is the typical size. A wave of joins does not change a median.
const SAMPLED_ROUNDS: usize = 15;
const MIN_SAMPLED_ROUNDS: usize = 3;
/// Once this many bytes are measured, the least number of rounds is enough.
const SAMPLED_BYTES: u64 = 4 << 20;

impl Store {
    /// The extent of history, and how fast it grows. Queued results are left out, so that this causes no write.
    pub fn history_usage(&self) -> Result<HistoryUsage, StoreError> {
        let reader = self.database.begin_read()?;
        let meta = meta::read(&reader)?.unwrap_or_default();
        let rounds = reader.open_table(ROUNDS)?;
        let first = rounds.first()?;
        let oldest = first.map(|(key, row)| round::decode_head(key.value(), row.value())).transpose()?;

        Ok(HistoryUsage {
            oldest: oldest.as_ref().map_or(meta.settled.next(), |record| record.round),
            oldest_ms: oldest.map(|record| meta.clock().ordered_ms(record.index, record.now_ms)),
            newest: meta.settled,
            bytes: file_format::read_history_size(&reader)?.span,
            recent_round_bytes: recent_round_bytes(&reader)?,
            share_percent: 100 - 100 / AUDIT_DIVISOR,
            keyframe_rounds: KEYFRAME_ROUNDS,
        })
    }
}

/// The median space of a recent round with the commands after it, and its part of a keyframe.
fn recent_round_bytes(reader: &ReadTransaction) -> Result<Option<u64>, StoreError> {
    let open = |table| reader.open_table(table).map_err(disk_error);
    let rounds = open(ROUNDS)?;
    let columns = open(COLUMNS)?;
    let entries = open(ENTRIES)?;
    let history = file_format::read_history_size(reader)?;

    let mut sizes = Vec::<u64>::new();
    let mut next_settlement = None;
    let mut members = 0_usize;
    for row in rounds.iter()?.rev().take(SAMPLED_ROUNDS + 1) {
        let (key, head) = row?;
        let record = round::decode_head(key.value(), head.value())?;
        let index = record.index.0;
        let (up, down, unknown) = record.counts;
        members = members.max(up as usize + down as usize + unknown as usize);
        // Commands may still follow the newest round.
        let Some(end) = next_settlement.replace(index) else { continue };

        let fill = history.fill_at(LogIndex(index));
        let mut size = fill.row_space(head.value().len());
        size += columns.get(key.value())?.map_or(0, |row| fill.row_space(row.value().len()));
        let mut largest = None;
        for row in entries.range(index..end)? {
            let (key, row) = row?;
            let space = pieces::space(row.value(), fill);
            size += space;
            if key.value() > index && space <= 2 * CHUNK_BYTES as u64 {
                largest = largest.max(Some((space, key.value())));
            }
        }

        // The upload of a large component can last for most of these rounds, and would then pass for growth.
        if let Some((_, at)) = largest
            && matches!(entry::read(reader, LogIndex(at))?, Some(Command::Chunk(_)))
        {
            continue;
        }
        sizes.push(size);
        if sizes.len() >= MIN_SAMPLED_ROUNDS && sizes.iter().sum::<u64>() >= SAMPLED_BYTES {
            break;
        }
    }

    sizes.sort_unstable();
    let keyframe = keyframe::typical_space(reader)?;
    if sizes.len() < MIN_SAMPLED_ROUNDS {
        return Ok(None);
    }
    Ok(sizes.get(sizes.len() / 2).map(|median| median + keyframe / keyframe_rounds(members)))
}
