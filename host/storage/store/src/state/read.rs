//! Reads history page by page. Every list works the same way: without a position, it returns the newest page, with the
//! oldest item first. [`Page`] has the keys of the next and previous pages.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::ops::Bound;

use kernel::model::points::Account;
use kernel::{
    ChangeLogEntry, Command, LedgerLine, LogIndex, MemberNumber, Move, NodeId, RoundId, RoundRecord, Settle, Standing,
};
use redb::{AccessGuard, OwnedRange, ReadOnlyTable, ReadableDatabase as _, ReadableTable, StorageError};

use crate::Store;
use crate::disk::tables::{CHANGES, COLUMNS, LINES, LINES_BY_KEY, MOVES, MOVES_BY_NODE, ROUNDS};
use crate::error::StoreError;
use crate::page::{Direction, Page, Seek};
use crate::state::account::{AccountLine, RewardQuery};
use crate::state::rows::replaced_key::{self, Replacement};
use crate::state::rows::round::{self, Selection};
use crate::state::rows::settlement::Measurements;
use crate::state::rows::{change, entry, line, moved, past_member};

/// Maximum number of items of a page, even if the caller requests more.
const PAGE: usize = 1_000;
/// Maximum number of rows read for one page of a filtered list. Reading them takes about 100 ms.
const ROWS_READ: usize = 100_000;

/// Identifies a move. Keys sort by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MoveKey {
    /// The last settled round when the standing changed.
    pub round: RoundId,
    /// Log index of the entry that changed the standing.
    pub index: LogIndex,
    /// The node whose standing changed.
    pub node: NodeId,
}

impl MoveKey {
    pub const fn of(row: &Move) -> Self {
        Self { round: row.round, index: row.index, node: row.node }
    }
}

/// Identifies a line of the ledger or of the change log. Keys sort by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LineKey {
    /// Log index of the entry that caused the line.
    pub index: LogIndex,
    /// Position among the lines of that entry.
    pub part: u32,
}

impl LineKey {
    /// The key of a line of the ledger.
    pub const fn of_line(row: &LedgerLine) -> Self {
        Self { index: row.index, part: row.part }
    }

    /// The key of a line of the change log.
    pub const fn of_change(row: &ChangeLogEntry) -> Self {
        Self { index: row.index, part: row.part }
    }
}

impl Store {
    /// Settled rounds, without their columns (`members`, `presence`, `points`, `reasons` are empty).
    pub fn rounds(&self, seek: Option<Seek<RoundId>>, limit: usize) -> Result<Page<RoundRecord, RoundId>, StoreError> {
        let limit = limit.clamp(1, PAGE);
        let table = self.reader()?.open_table(ROUNDS)?;
        let (range, others) = match seek {
            None => (table.range(..), None),
            Some(Seek::After(round)) => (table.range(round.next().0..), Some(table.range(..=round.0))),
            Some(Seek::Before(round)) => (table.range(..round.0), Some(table.range(round.0..))),
        };
        let has_others = others.transpose()?.is_some_and(|mut others| others.next().is_some());

        let direction = direction_of(seek.as_ref());
        let records = direction.take(range?.map(decode_round_row), limit + 1);
        let items = records.into_iter().collect::<Result<_, _>>()?;
        Ok(Page::new(items, limit, direction, has_others, |record: &RoundRecord| record.round))
    }

    /// Like [`Store::rounds`], but only the rounds whose number is a multiple of `step`. It reads hardly any others.
    pub fn sampled_rounds(
        &self,
        seek: Option<Seek<RoundId>>,
        limit: usize,
        step: NonZeroU64,
    ) -> Result<Page<RoundRecord, RoundId>, StoreError> {
        let limit = limit.clamp(1, PAGE);
        let table = self.reader()?.open_table(ROUNDS)?;
        let (mut range, others) = match seek {
            None => (0..u64::MAX, 0..0),
            Some(Seek::After(round)) => (round.0.saturating_add(1)..u64::MAX, 0..round.0.saturating_add(1)),
            Some(Seek::Before(round)) => (0..round.0, round.0..u64::MAX),
        };
        let has_others = !others.is_empty() && table.range(others)?.next().is_some();

        let direction = direction_of(seek.as_ref());
        let mut items = Vec::new();
        while items.len() <= limit && !range.is_empty() {
            let Some(row) = direction.order(table.range(range.clone())?).next() else { break };
            let record: RoundRecord = decode_round_row(row)?;
            let round = record.round.0;
            match direction {
                Direction::Forward => range.start = (round - round % step).saturating_add(step.get()),
                Direction::Backward => range.end = round.checked_sub(1).map_or(0, |before| before - before % step + 1),
            }
            if round.is_multiple_of(step.get()) {
                items.push(record);
            }
        }

        items.sort_by_key(|record| record.round);
        Ok(Page::new(items, limit, direction, has_others, |record: &RoundRecord| record.round))
    }

    /// One settled round with its columns; `None` if it is not settled yet or no longer stored.
    pub fn round(&self, round: RoundId) -> Result<Option<RoundRecord>, StoreError> {
        round::read(&self.reader()?, round)
    }

    /// Like [`Store::round`], but the columns have only these members. In a large network, this is much cheaper.
    pub fn round_of_members(
        &self,
        round: RoundId,
        members: &[MemberNumber],
    ) -> Result<Option<RoundRecord>, StoreError> {
        let reader = self.reader()?;
        let rounds = reader.open_table(ROUNDS)?;
        let columns = reader.open_table(COLUMNS)?;
        let selected = Selection::all_of(members).read(&rounds, &columns, round)?;
        Ok(selected.map(|selected| selected.record))
    }

    /// The numbers of the members in a round's queue, ascending; `None` if the round is not stored.
    pub fn round_members(&self, round: RoundId) -> Result<Option<Vec<MemberNumber>>, StoreError> {
        round::read_members(&self.reader()?, round)
    }

    /// The measurements of the member at a position of the settlement with this log index; `None` if it is not stored.
    /// In a large network, this is much cheaper than [`Store::settlement`].
    pub fn measurements(&self, index: LogIndex, position: usize) -> Result<Option<Measurements>, StoreError> {
        entry::read_measurements(&self.reader()?, index, position)
    }

    /// The oldest round that is stored.
    pub fn oldest_round(&self) -> Result<Option<RoundId>, StoreError> {
        let table = self.reader()?.open_table(ROUNDS)?;
        Ok(table.first()?.map(|(key, _)| RoundId(key.value())))
    }

    /// The command that settled a round, with all observations and decisions; `None` if it is not stored.
    pub fn settlement(&self, round: RoundId) -> Result<Option<Settle>, StoreError> {
        let reader = self.reader()?;
        let Some(row) = reader.open_table(ROUNDS)?.get_owned(round.0)? else {
            return Ok(None);
        };

        let index = round::decode_head(round.0, row.value())?.index;
        Ok(match entry::read(&reader, index)? {
            Some(Command::Settle(settle)) => Some(*settle),
            Some(_) | None => None,
        })
    }

    /// The command of a log entry; `None` if it is not stored.
    pub fn entry(&self, index: LogIndex) -> Result<Option<Command>, StoreError> {
        entry::read(&self.reader()?, index)
    }

    /// Changes of standing of all nodes, or of one node, also under the keys that it had before.
    pub fn moves(
        &self,
        node: Option<NodeId>,
        seek: Option<Seek<MoveKey>>,
        limit: usize,
    ) -> Result<Page<Move, MoveKey>, StoreError> {
        let limit = limit.clamp(1, PAGE);
        let reader = self.reader()?;
        let moves = reader.open_table(MOVES)?;
        let Some(node) = node else {
            let rows = scan(&moves, seek.map(|seek| seek.map(MoveKey::to_bytes)), limit)?;
            return rows.page(limit, |(key, row)| moved::decode_row(key, row), MoveKey::of);
        };

        let by_node = reader.open_table(MOVES_BY_NODE)?;
        let mut spans = Vec::new();
        for former in replaced_key::leading_to(&reader, &node)? {
            let end = MoveKey { round: former.round, index: LogIndex(former.index.0 + 1), node };
            spans.push(NodeSpan { node: former.old, end: Some(end) });
        }
        spans.push(NodeSpan { node, end: None });
        let mut rows = scan_keys(&by_node, spans, move_index_key, seek, limit)?;

        let mut moves_of_node = Vec::new();
        for (key, _) in std::mem::take(&mut rows.rows) {
            let Some(key) = MoveKey::from_bytes_by_node(&key).map(|key| key.to_bytes()) else { continue };
            if let Some(row) = moves.get(key.as_slice())? {
                moves_of_node.push((key.to_vec(), row.value().to_vec()));
            }
        }
        Rows { rows: moves_of_node, ..rows }.page(limit, |(key, row)| moved::decode_row(key, row), MoveKey::of)
    }

    /// Changes to one standing, of all nodes. As most moves may be to other standings, the number of moves that are
    /// read for a page is limited. A page may therefore have fewer items than requested although `next` is set.
    pub fn moves_to(
        &self,
        to: Standing,
        seek: Option<Seek<MoveKey>>,
        limit: usize,
    ) -> Result<Page<Move, MoveKey>, StoreError> {
        let moves = self.reader()?.open_table(MOVES)?;
        let seek = seek.map(|seek| seek.map(MoveKey::to_bytes));
        filtered_page(&moves, seek, limit.clamp(1, PAGE), moved::decode_row, |row| row.to == to, MoveKey::of)
    }

    /// Lines of the change log.
    pub fn changes(
        &self,
        seek: Option<Seek<LineKey>>,
        limit: usize,
    ) -> Result<Page<ChangeLogEntry, LineKey>, StoreError> {
        let limit = limit.clamp(1, PAGE);
        let table = self.reader()?.open_table(CHANGES)?;
        let rows = scan(&table, seek.map(|seek| seek.map(LineKey::to_bytes)), limit)?;
        rows.page(limit, |(key, row)| change::decode_row(key, row), LineKey::of_change)
    }

    /// Lines of a key's accounts, `earned` and `wallet`, as far as history reaches back. `member` is the key's member
    /// number. The lines include the points of each round, also from before the key was removed as a member. The number
    /// of rounds that are read for a page is limited, so a page may have fewer items than requested although `next` is
    /// set.
    ///
    /// A key that has replaced another continues its account `earned`, and gets its lines up to the replacement.
    pub fn lines(
        &self,
        node: NodeId,
        member: Option<MemberNumber>,
        seek: Option<Seek<LineKey>>,
        limit: usize,
    ) -> Result<Page<AccountLine, LineKey>, StoreError> {
        let limit = limit.clamp(1, PAGE);
        let reader = self.reader()?;

        let by_key = reader.open_table(LINES_BY_KEY)?;
        let former = replaced_key::leading_to(&reader, &node)?;
        let mut spans = Vec::new();
        for row in &former {
            let end = LineKey { index: LogIndex(row.index.0 + 1), part: 0 };
            spans.push(NodeSpan { node: row.old, end: Some(end) });
        }
        spans.push(NodeSpan { node, end: None });
        let Rows { rows, direction, has_others } = scan_keys(&by_key, spans, line_index_key, seek, limit)?;

        let lines = reader.open_table(LINES)?;
        let mut items = Vec::<AccountLine>::new();
        for (key, _) in rows {
            let Some(key) = key.get(32..) else { continue };
            if let Some(row) = lines.get(key)? {
                let line = line::decode_row(key, row.value())?;
                let from = continued_account(line.from, &former, node);
                let to = continued_account(line.to, &former, node);
                items.push(LedgerLine { from, to, ..line }.into());
            }
        }

        let mut numbers = past_member::numbers(&reader, &node)?;
        // The member may have been removed since the caller read its number.
        numbers.extend(member.filter(|member| !numbers.contains(member)));
        if numbers.is_empty() {
            return Ok(Page::new(items, limit, direction, has_others, |item| LineKey::of_line(&item.line)));
        }
        RewardQuery { node, numbers: &numbers, limit }.merge(&reader, seek, items, has_others)
    }

    /// Whether history has the account of a key that is neither a member nor has a wallet any more.
    pub fn has_past_account(&self, node: NodeId) -> Result<bool, StoreError> {
        Ok(!self.past_numbers(&node)?.is_empty() || !self.lines(node, None, None, 1)?.items.is_empty())
    }

    /// Ledger lines that move points from or to the treasury, of all keys. The points of rounds are not included,
    /// because they are in the rounds' records. The number of lines that are read for a page is limited, so a page may
    /// have fewer items than requested although `next` is set.
    pub fn lines_of_treasury(
        &self,
        seek: Option<Seek<LineKey>>,
        limit: usize,
    ) -> Result<Page<LedgerLine, LineKey>, StoreError> {
        let lines = self.reader()?.open_table(LINES)?;
        let seek = seek.map(|seek| seek.map(LineKey::to_bytes));
        filtered_page(&lines, seek, limit.clamp(1, PAGE), line::decode_row, is_treasury_line, LineKey::of_line)
    }

    /// The space that history takes in the file, in bytes. Queued results are left out, so that metrics do not wait
    /// for a slow disk.
    pub fn history_bytes(&self) -> Result<u64, StoreError> {
        let bytes = crate::disk::file_format::read_history_size(&self.database.begin_read()?)?;
        Ok(bytes.span + bytes.audit)
    }
}

fn decode_round_row(row: RoundRow<'_>) -> Result<RoundRecord, StoreError> {
    let (key, row) = row?;
    round::decode_head(key.value(), row.value())
}

/// The key of a row of `MOVES_BY_NODE`.
fn move_index_key(node: NodeId, key: MoveKey) -> Vec<u8> {
    MoveKey { node, ..key }.to_bytes_by_node().to_vec()
}

/// The key of a row of `LINES_BY_KEY`.
fn line_index_key(node: NodeId, key: LineKey) -> Vec<u8> {
    [node.0.as_slice(), &key.to_bytes()].concat()
}

/// Replaces the account `earned` of a former key with that of `node`, which continues it.
fn continued_account(account: Account, former: &[Replacement], node: NodeId) -> Account {
    let is_former = former.iter().any(|row| account == Account::Earned(row.old));
    if is_former { Account::Earned(node) } else { account }
}

fn is_treasury_line(line: &LedgerLine) -> bool {
    line.from == Account::Treasury || line.to == Account::Treasury
}

/// The direction in which a page is read: without a position, from the newest item.
pub(crate) fn direction_of<K>(seek: Option<&Seek<K>>) -> Direction {
    seek.map_or(Direction::Backward, Seek::direction)
}

/// A row of `ROUNDS` as the engine returns it.
type RoundRow<'a> = Result<(AccessGuard<'a, u64>, AccessGuard<'a, &'static [u8]>), StorageError>;
type BytesRange = OwnedRange<&'static [u8], &'static [u8]>;
type BytesReader = ReadOnlyTable<&'static [u8], &'static [u8]>;
type Row = (Vec<u8>, Vec<u8>);

/// Sorts after every key, because it is longer than any of them.
const END: &[u8] = &[0xff; 64];

/// The rows at a position of the list from `first` until before `end`, and whether the list has rows on the other side.
fn open_range<K: AsRef<[u8]>>(
    table: &BytesReader,
    (first, end): (&[u8], &[u8]),
    seek: Option<&Seek<K>>,
) -> Result<(BytesRange, bool), StoreError> {
    let first = Bound::Included(first);
    let last = Bound::Excluded(end);
    let (range, others) = match seek {
        None => ((first, last), None),
        Some(Seek::Before(key)) if key.as_ref() >= end => ((first, last), None),
        Some(Seek::After(key)) if key.as_ref() >= end => ((Bound::Included(end), last), Some((first, last))),
        Some(Seek::After(key)) => ((Bound::Excluded(key.as_ref()), last), Some((first, Bound::Included(key.as_ref())))),
        Some(Seek::Before(key)) => {
            ((first, Bound::Excluded(key.as_ref())), Some((Bound::Included(key.as_ref()), last)))
        }
    };

    let has_others = match others {
        Some(others) => table.range(others)?.next().is_some(),
        None => false,
    };
    Ok((table.range_owned(range)?, has_others))
}

/// Rows of a list, in its order. There is one row more than the limit if the list continues in the direction of
/// reading.
struct Rows {
    rows: Vec<Row>,
    direction: Direction,
    has_others: bool,
}

impl Rows {
    fn page<T, K>(
        self,
        limit: usize,
        decode: impl Fn(&Row) -> Result<T, StoreError>,
        key: impl Fn(&T) -> K,
    ) -> Result<Page<T, K>, StoreError> {
        let items = self.rows.iter().map(decode).collect::<Result<_, _>>()?;
        Ok(Page::new(items, limit, self.direction, self.has_others, key))
    }
}

fn scan<K: AsRef<[u8]>>(table: &BytesReader, seek: Option<Seek<K>>, limit: usize) -> Result<Rows, StoreError> {
    scan_between(table, (&[], END), seek, limit)
}

/// The rows of one node in an index.
struct NodeSpan<K> {
    node: NodeId,
    /// The rows end before this position; `None` = all rows of the node.
    end: Option<K>,
}

/// Reads an index that is sorted by node and then by time, as one list for several nodes. `row_key` builds the key of a
/// row.
fn scan_keys<K: Copy>(
    index: &BytesReader,
    spans: Vec<NodeSpan<K>>,
    row_key: impl Fn(NodeId, K) -> Vec<u8>,
    seek: Option<Seek<K>>,
    limit: usize,
) -> Result<Rows, StoreError> {
    let direction = direction_of(seek.as_ref());
    let mut by_time = BTreeMap::new();
    let mut has_others = false;
    for NodeSpan { node, end } in spans {
        let end_key = match end {
            Some(end) => row_key(node, end),
            None => [node.0.as_slice(), END].concat(),
        };
        let node_seek = seek.map(|seek| seek.map(|key| row_key(node, key)));
        let part = scan_between(index, (&node.0, &end_key), node_seek, limit)?;
        has_others |= part.has_others;

        // A line between two of the nodes is in the index twice.
        for (key, value) in part.rows {
            let time_key = key.get(node.0.len()..).map(<[u8]>::to_vec);
            by_time.insert(time_key, (key, value));
        }
    }

    Ok(Rows { rows: direction.take(by_time.into_values(), limit + 1), direction, has_others })
}

fn scan_between<K: AsRef<[u8]>>(
    table: &BytesReader,
    bounds: (&[u8], &[u8]),
    seek: Option<Seek<K>>,
    limit: usize,
) -> Result<Rows, StoreError> {
    let direction = direction_of(seek.as_ref());
    let (range, has_others) = open_range(table, bounds, seek.as_ref())?;
    let rows = range.map(|row| row.map(|(key, value)| (key.value().to_vec(), value.value().to_vec())));
    let rows = direction.take(rows, limit + 1).into_iter().collect::<Result<_, _>>()?;
    Ok(Rows { rows, direction, has_others })
}

/// A page of the rows that `wanted` accepts. Reads at most [`ROWS_READ`] rows, so the page may have fewer items than
/// requested although the list continues.
fn filtered_page<T, K: Copy>(
    table: &BytesReader,
    seek: Option<Seek<impl AsRef<[u8]>>>,
    limit: usize,
    decode: impl Fn(&[u8], &[u8]) -> Result<T, StoreError>,
    wanted: impl Fn(&T) -> bool,
    key_of: impl Fn(&T) -> K,
) -> Result<Page<T, K>, StoreError> {
    let direction = direction_of(seek.as_ref());
    let (range, has_others) = open_range(table, (&[], END), seek.as_ref())?;

    let mut items = Vec::new();
    let mut last = None;
    let mut stopped_at = None;
    for (read, row) in direction.order(range).enumerate() {
        if read == ROWS_READ {
            stopped_at = last;
            break;
        }

        let (key, row) = row?;
        let row = decode(key.value(), row.value())?;
        last = Some(key_of(&row));
        if wanted(&row) {
            items.push(row);
        }
        if items.len() > limit {
            break;
        }
    }

    if direction == Direction::Backward {
        items.reverse();
    }
    Ok(Page::new(items, limit, direction, has_others, key_of).stopped_at(direction, stopped_at, has_others))
}
