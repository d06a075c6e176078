//! Excerpts of history, which another process replays.
//!
//! Rows stay packed. The reader decodes and applies them, so an excerpt costs a super little.

use kernel::{Command, LogIndex, RoundId, RoundRecord, Settings, State};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use redb::ReadableTable;

use crate::Store;
use crate::disk::encoding::{decode, encode};
use crate::disk::tables::{ENTRIES, KEYFRAMES, ROUNDS};
use crate::error::StoreError;
use crate::state::account::first_round;
use crate::state::audit::begins_with_creation;
use crate::state::rows::{entry, keyframe, meta, round};

const NAME: &str = "excerpt";
/// A page ends with the entry that reaches this size.
const PAGE_BYTES: usize = 1 << 20;
/// A cluster gets its policies and members during round 1, so a replay can begin with the round after it.
const FIRST_ROUND: RoundId = RoundId(2);

/// Selects rounds. All given bounds apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct RoundFilter {
    pub first_round: Option<u64>,
    pub last_round: Option<u64>,
    /// The earliest time, ms since 1970.
    pub from_ms: Option<u64>,
    /// The first time that is too late, ms since 1970.
    pub to_ms: Option<u64>,
    /// The length of the period that ends with the last selected round, ms.
    pub span_ms: Option<u64>,
}

impl RoundFilter {
    /// Whether a round is after the end.
    pub fn is_too_late(&self, round: u64, now_ms: u64) -> bool {
        self.last_round.is_some_and(|last| round > last) || self.to_ms.is_some_and(|to| now_ms >= to)
    }

    /// Whether a round is before the start. `end_ms` is the time of the last selected round.
    pub fn is_too_early(&self, round: u64, now_ms: u64, end_ms: u64) -> bool {
        self.first_round.is_some_and(|first| round < first)
            || self.from_ms.is_some_and(|from| now_ms < from)
            || self.span_ms.is_some_and(|span| now_ms.saturating_add(span) <= end_ms)
    }
}

/// The start of an excerpt.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Excerpt {
    /// The first selected round that can be replayed.
    #[n(0)]
    pub first_round: RoundId,
    /// The last selected round.
    #[n(1)]
    pub last_round: RoundId,
    /// The last log entry of the excerpt.
    #[n(2)]
    pub last_index: LogIndex,
    /// The cluster's settings, with their scheduled changes.
    #[n(3)]
    pub settings: Settings,
    /// `None` if the replay starts with the creation of the cluster.
    #[n(4)]
    keyframe: Option<ByteVec>,
    /// Whether the selected period begins before `first_round`; `None` from releases before 0.11.0.
    #[n(5)]
    pub lacks_start: Option<bool>,
}

impl Excerpt {
    /// Decodes the result of [`Store::excerpt`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, StoreError> {
        decode(NAME, "start", bytes)
    }

    /// A state from before the first round, without the bytes of components. Its entries follow in [`ExcerptPage`]s.
    pub fn state(&self) -> Result<State, StoreError> {
        self.keyframe.as_ref().map_or_else(|| Ok(State::default()), |row| keyframe::unpack(0, row))
    }
}

/// Consecutive log entries. Each one is inflated when it is read.
#[derive(Debug, Default)]
pub struct ExcerptPage(std::vec::IntoIter<(u64, ByteVec)>);

impl ExcerptPage {
    /// Decodes the result of [`Store::excerpt_page`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, StoreError> {
        decode::<Vec<_>>(NAME, "page", bytes).map(|rows| Self(rows.into_iter()))
    }
}

impl Iterator for ExcerptPage {
    type Item = Result<(LogIndex, Command), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next().map(|(index, row)| Ok((LogIndex(index), entry::unpack(index, &row)?)))
    }
}

impl Store {
    /// The encoded [`Excerpt`] for the selected rounds; `None` if none of them can be replayed.
    pub fn excerpt(&self, filter: &RoundFilter) -> Result<Option<Vec<u8>>, StoreError> {
        let reader = self.reader()?;
        let rounds = reader.open_table(ROUNDS)?;
        let keyframes = reader.open_table(KEYFRAMES)?;
        let head = |number: u64| rounds.get(number)?.map(|row| round::decode_head(number, row.value())).transpose();

        let Some(meta) = meta::read(&reader)? else { return Ok(None) };
        let clock = meta.clock();
        let time_of = |record: &RoundRecord| clock.ordered_ms(record.index, record.now_ms);
        let end = first_round(&rounds, |record| filter.is_too_late(record.round.0, time_of(record)))?;
        let Some(last) = head(end.0.saturating_sub(1))? else { return Ok(None) };

        let oldest_state = if begins_with_creation(&reader)? {
            0
        } else {
            keyframes.first()?.map_or(u64::MAX, |(index, _)| index.value())
        };
        let first = first_round(&rounds, |record| {
            record.index.0 > oldest_state && !filter.is_too_early(record.round.0, time_of(record), time_of(&last))
        })?;
        let Some(first) = head(first.max(FIRST_ROUND).0)?.filter(|first| first.round <= last.round) else {
            return Ok(None);
        };

        let keyframe = keyframes.range(..first.index.0)?.next_back().transpose()?;
        // Without an end, the excerpt also has the records that were sealed after the last round.
        let has_end = filter.last_round.is_some() || filter.to_ms.is_some();
        let previous = first.round.0.saturating_sub(1);
        let previous_ms = match head(previous)? {
            Some(record) => time_of(&record),
            None => time_of(&first).saturating_sub(meta.settings.interval_ms),
        };

        let excerpt = Excerpt {
            lacks_start: Some(!filter.is_too_early(previous, previous_ms, time_of(&last))),
            first_round: first.round,
            last_round: last.round,
            last_index: if has_end { last.index } else { meta.applied },
            settings: meta.settings_next.map_or(meta.settings, |(_, next)| next),
            keyframe: keyframe
                .map(|(_, row)| keyframe::whole_row(&reader, row.value()))
                .transpose()?
                .map(ByteVec::from),
        };
        encode(NAME, &excerpt).map(Some)
    }

    /// The encoded [`ExcerptPage`] that follows the entry `after`; `None` if entries after it may have been deleted.
    pub fn excerpt_page(&self, after: LogIndex) -> Result<Option<Vec<u8>>, StoreError> {
        let reader = self.reader()?;
        let keyframes = reader.open_table(KEYFRAMES)?;
        let is_keyframe = keyframes.get(after.0)?.is_some();
        if !(is_keyframe || entry::is_stored(&reader, after)? || begins_with_creation(&reader)?) {
            return Ok(None);
        }

        let entries = reader.open_table(ENTRIES)?;
        let mut rows = Vec::new();
        let mut bytes = 0;
        for row in entries.range(after.0.saturating_add(1)..)? {
            let (index, row) = row?;
            let row = entry::whole_row(&reader, row.value())?;
            bytes += row.len();
            rows.push((index.value(), ByteVec::from(row)));
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        encode(NAME, &rows).map(Some)
    }
}
