//! Returns disk space to the system after a limit was lowered.
//!
//! The engine reuses free pages, but returns only those at the end of a file, and the oldest rows are at its start.
//! Moving pages needs exclusive access, so a node does it at its start, when its limits can have changed too. The
//! decision depends only on the file: a start that was interrupted is continued by the next one.

use redb::{CompactionMode, Database};

use crate::disk::space::{DELETIONS_PER_STEP, is_worth_compacting};
use crate::disk::{begin, file_format};
use crate::error::StoreError;
use crate::state::history;
use crate::state::rows::meta;
use crate::state::rows::pack::Packer;
use crate::{Disk, Store};

impl Store {
    /// Deletes all history beyond the limits, and compacts the file if a quarter of it is free. Returns the number of
    /// bytes by which the file has shrunk.
    pub fn shrink(&mut self) -> Result<u64, StoreError> {
        let now_ms = meta::read(&self.reader()?)?.map_or(0, |meta| meta.stamp_ms);
        let mut packer = Packer::new();
        let history = loop {
            let transaction = begin(&self.database)?;
            let before = file_format::history_size(&transaction)?;
            let mut bytes = before;
            history::trim(
                &self.database,
                &transaction,
                &mut packer,
                &mut bytes,
                self.history_max_bytes,
                DELETIONS_PER_STEP,
            )?;
            if let Some(space) = &mut bytes.statements {
                self.statement_limits.trim(&transaction, space, now_ms, DELETIONS_PER_STEP)?;
            }

            if bytes == before {
                transaction.abort()?;
                break bytes.span + bytes.audit + bytes.statements.unwrap_or(0);
            }
            file_format::set_history(&transaction, bytes)?;
            transaction.commit()?;
        };

        if is_sparse(&self.disk, history) { compact_if_sparse(&mut self.database, &self.disk) } else { Ok(0) }
    }
}

/// Whether compaction is worth its time, if the data takes `used_bytes`.
fn is_sparse(disk: &Disk, used_bytes: u64) -> bool {
    is_worth_compacting(disk.occupied_bytes(), used_bytes)
}

/// Counts the used pages, and compacts the file if it is sparse. Counting reads all pages, so first call [`is_sparse`]
/// with an estimate. Returns the number of bytes by which the file has shrunk.
fn compact_if_sparse(database: &mut Database, disk: &Disk) -> Result<u64, StoreError> {
    // Pages count as used until the commit after the one that has freed them.
    begin(database)?.commit()?;
    let transaction = begin(database)?;
    let stats = transaction.stats()?;
    transaction.abort()?;
    if !is_sparse(disk, stats.allocated_pages() * stats.page_size() as u64) {
        return Ok(0);
    }

    let before = disk.occupied_bytes();
    database.compact(CompactionMode::Balanced)?;
    Ok(before.saturating_sub(disk.occupied_bytes()))
}
