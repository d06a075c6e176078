//! Limits the size of history. The file also stores this size, in bytes. A commit only adjusts it by the rows that it
//! adds and deletes.
//!
//! The limit has two shares. The *span* is for commands, rounds, subtotals, ledger lines and keyframes. The *audit*
//! share is for moves and changes. Its rows are stored for longer: the reason for a ban, and the author of a change,
//! must stay readable when the columns of the round are deleted.
//!
//! Invariant: the span has no gaps. Its oldest entry is deleted together with all rows that resulted from it. Only
//! its movements of points stay, within [limits of their own](crate::state::statement_limits).

mod usage;

use kernel::LogIndex;
use redb::{Database, StorageError, WriteTransaction};

use crate::Store;
use crate::disk::file_format::HistoryBytes;
use crate::disk::space::{PAGE_BYTES, row_space};
use crate::disk::tables::{BytesTable, U64Table};
use crate::error::StoreError;
use crate::state::rows::pack::Packer;
use crate::state::rows::{change, day, dictionary, entry, keyframe, line, moved, past_component, round, subtotal};

/// The audit share is the limit divided by this.
const AUDIT_DIVISOR: u64 = 4;
/// The space of a page's entry in the tree.
const BRANCH_BYTES: u64 = 64;
/// Number of commands, and also of audit rows, that one commit may delete in addition to twice as many as it adds.
/// After the limit is lowered, the surplus is therefore deleted over several commits, and none of them stalls the
/// cluster.
const MAX_DELETIONS: usize = 64;
const NO_END: LogIndex = LogIndex(u64::MAX);

/// How much one step of [`trim`] may delete.
pub(crate) struct Quota<'a> {
    /// The bytes above the limit.
    excess: u64,
    /// The rows that this commit may still delete.
    rows: &'a mut usize,
}

impl Quota<'_> {
    /// Takes keys with the space of their rows until the quota is used up. Returns the last key and the whole space.
    pub(crate) fn take<K>(
        self,
        mut oldest_first: impl Iterator<Item = Result<(K, u64), StorageError>>,
    ) -> Result<Option<(K, u64)>, StoreError> {
        let mut last = None;
        let mut space = 0;
        while space < self.excess
            && *self.rows > 0
            && let Some(row) = oldest_first.next()
        {
            let (key, size) = row?;
            last = Some(key);
            space += size;
            *self.rows -= 1;
        }
        Ok(last.map(|last| (last, space)))
    }
}

impl Store {
    /// The limit of [`Store::history_bytes`].
    pub const fn history_max_bytes(&self) -> u64 {
        self.history_max_bytes
    }

    /// The limit that the stored history needs, if that is clearly more than this store has. History from a snapshot or
    /// a backup has grown under the limit of another config.
    pub fn needed_history_limit(&self) -> Result<Option<u64>, StoreError> {
        let bytes = crate::disk::file_format::read_history_size(&self.reader()?)?;
        let needed = bytes.span.div_ceil(AUDIT_DIVISOR - 1).max(bytes.audit).saturating_mul(AUDIT_DIVISOR);

        // A new keyframe can exceed the limit until the next commits have made room.
        let tolerated = self.history_max_bytes.saturating_add(self.history_max_bytes / 8);
        if needed > tolerated { Ok(Some(needed)) } else { Ok(None) }
    }
}

/// How full the pages of a table with numbers as keys are taken to be.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fill {
    /// See [`row_space`].
    Partial,
    /// The engine fills a page before it begins the next, if rows are only added at the end.
    Full,
}

impl Fill {
    pub(crate) fn row_space(self, value_bytes: usize) -> u64 {
        // A page has a head of 4 bytes, and 12 for the key and length of each row.
        let rows_in_page = (PAGE_BYTES - 4) / (value_bytes as u64 + 12);
        match self {
            Self::Full if rows_in_page > 0 => (PAGE_BYTES + BRANCH_BYTES).div_ceil(rows_in_page),
            Self::Full | Self::Partial => row_space(8, value_bytes),
        }
    }
}

/// Stores a row of history; returns the space that it takes.
pub(crate) fn put_numbered(
    transaction: &WriteTransaction,
    table: U64Table,
    key: u64,
    value: &[u8],
) -> Result<u64, StoreError> {
    transaction.open_table(table)?.insert(key, value)?;
    Ok(row_space(8, value.len()))
}

/// Stores a row of history; returns the space that it takes.
pub(crate) fn put_named(
    transaction: &WriteTransaction,
    table: BytesTable,
    key: &[u8],
    value: &[u8],
) -> Result<u64, StoreError> {
    transaction.open_table(table)?.insert(key, value)?;
    Ok(row_space(key.len(), value.len()))
}

/// The number of rows that a commit may delete if it adds `added` rows.
pub(crate) const fn max_deletions(added: usize) -> usize {
    added.saturating_mul(2).saturating_add(MAX_DELETIONS)
}

/// Deletes the oldest rows until both shares are within their limits, but not more rows than one commit may delete.
pub(crate) fn trim(
    database: &Database,
    transaction: &WriteTransaction,
    packer: &mut Packer,
    bytes: &mut HistoryBytes,
    max_bytes: u64,
    added: usize,
) -> Result<(), StoreError> {
    let audit_max = max_bytes / AUDIT_DIVISOR;
    let mut sums = day::DeletedRounds::default();
    let mut rows = max_deletions(added);
    while let excess @ 1.. = bytes.span.saturating_sub(max_bytes - audit_max) {
        // One step ends at the next round, because its columns may free all the space that is needed.
        let up_to = round::oldest_index(transaction)?.unwrap_or(NO_END);
        let Some((indexes, freed)) = entry::drop_oldest(transaction, bytes, up_to, Quota { excess, rows: &mut rows })?
        else {
            break;
        };

        let index = *indexes.end();
        let lines = match &mut bytes.statements {
            Some(statements) => {
                let mut kept = line::space_at(transaction, &indexes)?;
                if let Some(record) = round::read_oldest_up_to(transaction, index)? {
                    sums.add(transaction, &record)?;
                    kept += subtotal::space_at(transaction, record.index)?;
                }
                *statements += kept;
                kept
            }
            None => line::drop_up_to(transaction, index)?,
        };

        let freed = freed
            + round::drop_up_to(transaction, bytes, index)?
            + dictionary::drop_unused(transaction)?
            + lines
            + keyframe::drop_below(transaction, index)?;
        bytes.span = bytes.span.saturating_sub(freed);
        past_component::drop_up_to(database, transaction, index, &mut bytes.span)?;
    }

    if let Some(statements) = &mut bytes.statements {
        sums.write(transaction, packer, statements)?;
    }

    trim_audit(transaction, bytes, audit_max, max_deletions(added))
}

/// Deletes the oldest moves and changes until they fit into `audit_max` bytes, but no more than `rows` of them.
fn trim_audit(
    transaction: &WriteTransaction,
    bytes: &mut HistoryBytes,
    audit_max: u64,
    mut rows: usize,
) -> Result<(), StoreError> {
    while rows > 0
        && let excess @ 1.. = bytes.audit.saturating_sub(audit_max)
    {
        let oldest_move = moved::oldest(transaction)?;
        let freed =
            match change::drop_oldest(transaction, oldest_move.unwrap_or(NO_END), Quota { excess, rows: &mut rows })? {
                0 if oldest_move.is_none() => break,
                0 => {
                    rows -= 1;
                    moved::drop_oldest(transaction)?
                }
                freed => freed,
            };
        bytes.audit = bytes.audit.saturating_sub(freed);
    }
    Ok(())
}
