//! Reads history for re-execution: see [`kernel::replay::audit`].
//!
//! Commands and keyframes are returned as packed rows that need no other row. A super can therefore send them to
//! validators without decoding them.

use std::iter::Peekable;

use kernel::model::points::{SignedStatement, StatementLink};
use kernel::replay::audit::StoredRows;
use kernel::{ChangeLogEntry, Command, LedgerLine, LogIndex, Move, RoundId, State};
use redb::{ReadTransaction, ReadableTable};

use crate::Store;
use crate::disk::tables::{BytesTable, CHANGES, ENTRIES, KEYFRAMES, LINES, MOVES, ROUNDS};
use crate::error::{StoreError, disk_error};
use crate::state::rows::{change, entry, keyframe, line, moved, round};

/// A command with its log index, as history stores it.
pub type PackedCommand = (LogIndex, Vec<u8>);

/// The commands that follow a state, up to the next settlement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PackedRound {
    /// The settlement; `None` if the round is not settled yet.
    pub settlement: Option<PackedCommand>,
    /// The commands before the settlement, oldest first.
    pub commands: Vec<PackedCommand>,
    /// `false` if further commands come before the settlement.
    pub is_complete: bool,
}

/// Decodes a stored command.
pub fn unpack_command((index, row): &(LogIndex, impl AsRef<[u8]>)) -> Result<Command, StoreError> {
    entry::unpack(index.0, row.as_ref())
}

/// Decodes the result of [`Store::packed_state`]. The state lists its components without their bytes.
pub fn unpack_state(index: LogIndex, row: &[u8]) -> Result<State, StoreError> {
    if row.is_empty() { Ok(State::default()) } else { keyframe::unpack(index.0, row) }
}

impl Store {
    /// The log indexes of all states from which history can be replayed, ascending. 0 stands for the empty state.
    pub fn replay_starts(&self) -> Result<Vec<LogIndex>, StoreError> {
        let reader = self.reader()?;
        let mut starts = Vec::new();
        if begins_with_creation(&reader)? {
            starts.push(LogIndex(0));
        }
        for row in reader.open_table(KEYFRAMES)?.iter()? {
            starts.push(LogIndex(row?.0.value()));
        }
        Ok(starts)
    }

    /// The latest state at or before a log index from which history can be replayed, with its own log index.
    pub fn packed_state(&self, latest: LogIndex) -> Result<Option<(LogIndex, Vec<u8>)>, StoreError> {
        let reader = self.reader()?;
        let keyframes = reader.open_table(KEYFRAMES)?;
        Ok(match keyframes.range(..=latest.0)?.next_back().transpose()? {
            Some((key, row)) => Some((LogIndex(key.value()), keyframe::whole_row(&reader, row.value())?)),
            None => begins_with_creation(&reader)?.then(|| (LogIndex(0), Vec::new())),
        })
    }

    /// The commands after `after` up to the settlement of `round`. Stops after the command that reaches `max_bytes`.
    /// `None` if history does not reach back to `after`.
    pub fn packed_round(
        &self,
        after: LogIndex,
        round: RoundId,
        max_bytes: usize,
    ) -> Result<Option<PackedRound>, StoreError> {
        let reader = self.reader()?;
        let get = |table, key: u64| reader.open_table(table)?.get_owned(key).map_err(disk_error);
        let reaches_back = get(ENTRIES, after.0)?.is_some()
            || get(KEYFRAMES, after.0)?.is_some()
            || after == LogIndex(0) && begins_with_creation(&reader)?;
        if !reaches_back {
            return Ok(None);
        }

        let mut packed = PackedRound { is_complete: true, ..PackedRound::default() };
        if let Some(head) = get(ROUNDS, round.0)? {
            let index = round::decode_head(round.0, head.value())?.index;
            let missing = || StoreError::damaged("rounds", round, "its settlement is missing");
            let row = get(ENTRIES, index.0)?.ok_or_else(missing)?;
            packed.settlement = Some((index, entry::whole_row(&reader, row.value())?));
        }

        let first = after.0.saturating_add(1);
        let end = packed.settlement.as_ref().map_or(u64::MAX, |(index, _)| index.0).max(first);
        let mut bytes = 0;
        for row in reader.open_table(ENTRIES)?.range(first..end)? {
            if bytes >= max_bytes {
                packed.is_complete = false;
                break;
            }
            let (key, row) = row?;
            let row = entry::whole_row(&reader, row.value())?;
            bytes += row.len();
            packed.commands.push((LogIndex(key.value()), row));
        }
        Ok(Some(packed))
    }

    /// The newest sealed statement of `round` or an earlier round. The search follows the links from `latest`. `None` if
    /// history has no such statement.
    pub fn sealed_statement(
        &self,
        latest: StatementLink,
        round: RoundId,
    ) -> Result<Option<SignedStatement>, StoreError> {
        let reader = self.reader()?;
        let mut next = Some(latest);
        while let Some(link) = next
            && let Some(Command::SealStatement(seal)) = entry::read(&reader, link.sealed_at)?
        {
            if link.round <= round {
                return Ok(Some(seal.signed));
            }
            next = seal.previous.filter(|previous| previous.sealed_at < link.sealed_at);
        }
        Ok(None)
    }

    /// A reader of the rows that the commands after `after` wrote.
    pub fn history_rows(&self, after: LogIndex) -> Result<HistoryRows, StoreError> {
        let reader = self.reader()?;
        let mut lines = Cursor::open(&reader, LINES, line::decode_row, |row| row.index)?;
        let mut moves = Cursor::open(&reader, MOVES, moved::decode_row, |row| row.index)?;
        let mut changes = Cursor::open(&reader, CHANGES, change::decode_row, |row| row.index)?;

        // Moves and changes are deleted together, the oldest row first.
        let oldest = moves.next_index().into_iter().chain(changes.next_index()).min();
        lines.up_to(after).try_for_each(|row| row.map(drop))?;
        moves.up_to(after).try_for_each(|row| row.map(drop))?;
        changes.up_to(after).try_for_each(|row| row.map(drop))?;
        Ok(HistoryRows { reader, lines, moves, changes, oldest })
    }
}

/// Whether history still begins with the command that created the cluster.
pub(crate) fn begins_with_creation(reader: &ReadTransaction) -> Result<bool, StoreError> {
    let entries = reader.open_table(ENTRIES)?;
    let Some((key, row)) = entries.first()? else { return Ok(false) };
    Ok(matches!(entry::unpack(key.value(), &entry::whole_row(reader, row.value())?)?, Command::CreateCluster(_)))
}

/// Reads the rows of history in the order of the log.
pub struct HistoryRows {
    reader: ReadTransaction,
    lines: Cursor<LedgerLine>,
    moves: Cursor<Move>,
    changes: Cursor<ChangeLogEntry>,
    /// Log index of the oldest move or change.
    oldest: Option<LogIndex>,
}

impl HistoryRows {
    /// The rows up to a log index that were not returned yet, and the record of the round that this entry `settled`.
    pub fn take(&mut self, index: LogIndex, settled: Option<RoundId>) -> Result<StoredRows, StoreError> {
        Ok(StoredRows {
            round: settled.map(|settled| round::read(&self.reader, settled)).transpose()?.flatten(),
            lines: self.lines.up_to(index).collect::<Result<_, _>>()?,
            moves: self.moves.up_to(index).collect::<Result<_, _>>()?,
            changes: self.changes.up_to(index).collect::<Result<_, _>>()?,
            is_trimmed: self.oldest.is_none_or(|oldest| index <= oldest),
        })
    }
}

type Rows<T> = Box<dyn Iterator<Item = Result<T, StoreError>>>;

/// A position in a table whose rows are in the order of the log.
struct Cursor<T> {
    rows: Peekable<Rows<T>>,
    index_of: fn(&T) -> LogIndex,
}

impl<T: 'static> Cursor<T> {
    fn open(
        reader: &ReadTransaction,
        table: BytesTable,
        decode: impl Fn(&[u8], &[u8]) -> Result<T, StoreError> + 'static,
        index_of: fn(&T) -> LogIndex,
    ) -> Result<Self, StoreError> {
        let range = reader.open_table(table)?.range_owned(..)?;
        let rows: Rows<T> = Box::new(
            range.map(move |row| row.map_err(disk_error).and_then(|(key, row)| decode(key.value(), row.value()))),
        );
        Ok(Self { rows: rows.peekable(), index_of })
    }

    fn next_index(&mut self) -> Option<LogIndex> {
        self.rows.peek()?.as_ref().ok().map(self.index_of)
    }

    fn up_to(&mut self, last: LogIndex) -> impl Iterator<Item = Result<T, StoreError>> {
        std::iter::from_fn(
            move || if self.next_index().is_some_and(|next| next > last) { None } else { self.rows.next() },
        )
    }
}
