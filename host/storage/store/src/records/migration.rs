//! Moves the batches of a file in format 1 from its tables into segments.
//!
//! The file has the newest format before the first batch moves, so older releases refuse it. Each step appends some batches, and
//! then deletes their rows. The migration is unfinished as long as the old tables exist, so a start continues it.

use kernel::LogIndex;
use redb::{ReadableDatabase as _, ReadableTable as _, TableHandle as _};

use super::change::RecordsTransaction;
use super::open_files::OpenFiles;
use super::rows::SealedLocation;
use super::view::Table;
use crate::Disk;
use crate::disk::begin;
use crate::disk::space::DELETIONS_PER_STEP;
use crate::disk::tables::{PENDING_CONTENTS, SEALED, U64Table};
use crate::error::StoreError;

/// The file is compacted whenever its size divided by this has moved. That share is the extra disk space.
const COMPACTION_DIVISOR: u64 = 8;

type CopyRow = fn(&mut RecordsTransaction<'_>, u64, &[u8]) -> Result<(), StoreError>;

pub(super) fn finish(mut open: OpenFiles, disk: &Disk) -> Result<OpenFiles, StoreError> {
    let reader = open.database.begin_read()?;
    let is_unfinished = reader.list_tables()?.any(|table| table.name() == SEALED.name());
    drop(reader);
    if !is_unfinished {
        return Ok(open);
    }

    // If a full disk has stopped an earlier attempt, the space of its moved batches lets this one continue.
    if open.view().contains(Table::SegmentUse.key(1))? {
        open = open.compact_index()?;
    }

    let between_compactions = disk.occupied_bytes() / COMPACTION_DIVISOR;
    let mut moved = 0;
    for (table, copy) in [(SEALED, copy_sealed as CopyRow), (PENDING_CONTENTS, copy_pending)] {
        while let Some(bytes) = move_first_rows(&open, table, copy)? {
            moved += bytes;
            if moved >= between_compactions.max(open.tuning.segment_bytes) {
                open = open.compact_index()?;
                moved = 0;
            }
        }
    }

    let transaction = begin(&open.database)?;
    for table in [SEALED, PENDING_CONTENTS] {
        transaction.delete_table(table)?;
    }
    transaction.commit()?;
    open.compact_index()
}

/// Returns the number of bytes that have left the table; `None` if it was empty.
fn move_first_rows(open: &OpenFiles, table: U64Table, copy: CopyRow) -> Result<Option<u64>, StoreError> {
    let mut keys = Vec::new();
    let mut bytes = 0;
    open.change(|change| {
        let rows = open.database.begin_read()?.open_table(table)?;
        for row in rows.iter()?.take(DELETIONS_PER_STEP) {
            let (key, row) = row?;
            copy(change, key.value(), row.value())?;
            keys.push(key.value());
            bytes += row.value().len() as u64;
            if bytes >= open.tuning.segment_bytes {
                break;
            }
        }
        Ok(())
    })?;
    if keys.is_empty() {
        return Ok(None);
    }

    let transaction = begin(&open.database)?;
    let mut rows = transaction.open_table(table)?;
    for key in keys {
        rows.remove(key)?;
    }
    drop(rows);
    transaction.commit()?;
    Ok(Some(bytes))
}

fn copy_sealed(change: &mut RecordsTransaction<'_>, at: u64, row: &[u8]) -> Result<(), StoreError> {
    let key = Table::SealedLocations.key(at);
    // A crash may have come between the copy and the deletion.
    if change.view.contains(key)? {
        return Ok(());
    }
    let location = SealedLocation { batch: change.append(row)?, contents: None };
    change.count_space(LogIndex(at), location)?;
    change.put(key, &location)
}

fn copy_pending(change: &mut RecordsTransaction<'_>, batch: u64, row: &[u8]) -> Result<(), StoreError> {
    let key = Table::PendingLocations.key(batch);
    if change.view.contains(key)? {
        return Ok(());
    }
    let location = change.append(row)?;
    change.put(key, &location)
}
