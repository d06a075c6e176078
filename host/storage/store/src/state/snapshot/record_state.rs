//! Reads what a snapshot says about sealed records, and finds where the records of a backup begin.

use std::io::Read;
use std::sync::Arc;

use kernel::records::order::Batch;
use kernel::{RowWrite, State};
use redb::TableHandle as _;

use super::{Backup, TABLE, TABLES, Table, read_bytes, read_rows};
use crate::backup_records::SECTION_START;
use crate::disk::encoding::decode;
use crate::disk::tables::{BATCHES, META, VALIDATORS};
use crate::error::StoreError;
use crate::state::spool::{Spool, SpoolReader};

const DIGEST_BYTES: usize = 32;

impl Backup {
    /// The part of the state that says which records are sealed, and which validators have signed them. It has no members,
    /// points or policies.
    pub fn record_state(&self) -> Result<State, StoreError> {
        Self::read_record_state(&mut SpoolReader::new(&self.spool))
    }

    /// Like [`Self::record_state`], for a snapshot that is still arriving. Its digest is not checked.
    pub fn read_record_state(from: &mut dyn Read) -> Result<State, StoreError> {
        let mut state = State::default();
        read_rows(from, &mut |position, _, bytes| {
            let Some(Table::Numbered(table)) = TABLES.get(position).copied() else { return Ok(()) };
            if table.name() == META.name() {
                state.load(RowWrite::Meta(Box::new(decode(TABLE, "meta", &bytes)?)));
            } else if table.name() == VALIDATORS.name() {
                state.load(RowWrite::Validators(Box::new(decode(TABLE, "validators", &bytes)?)));
            } else if table.name() == BATCHES.name() {
                // The counters already cover the sealed batches, which can be many.
                let batch: Batch = decode(TABLE, "batch", &bytes)?;
                if batch.sealed.is_none() {
                    state.load(RowWrite::Batch(batch.number, Some(Arc::new(batch))));
                }
            }
            Ok(())
        })?;

        state.finish_loading();
        Ok(state)
    }
}

/// The length of the snapshot, if records follow it. Otherwise the whole file must be a snapshot, and the check of its
/// digest reports any damage.
pub(super) fn len_before_records(spool: &Spool) -> Option<u64> {
    let mut from = SpoolReader::new(spool);
    read_rows(&mut from, &mut |_, _, _| Ok(())).ok()?;
    read_bytes(&mut from, DIGEST_BYTES, DIGEST_BYTES).ok()?;

    let len = from.position();
    let following = spool.read(len, SECTION_START.len()).ok()?;
    if SECTION_START.starts_with(&following) { Some(len) } else { None }
}
