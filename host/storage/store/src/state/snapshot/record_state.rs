//! Reads what a snapshot says about sealed records.

use std::collections::VecDeque;
use std::io::Read;
use std::sync::Arc;

use kernel::model::records::Batch;
use kernel::restore::backup::inventory::KNOWN_ROOTS;
use kernel::{RowWrite, State};
use redb::TableHandle as _;

use super::{Backup, TABLE, TABLES, Table, read_rows};
use crate::disk::encoding::decode;
use crate::disk::tables::{BATCHES, META, VALIDATORS};
use crate::error::StoreError;
use crate::state::spool::SpoolReader;

impl Backup {
    /// The part of the state that says which records are sealed, and which validators have signed them. It has no members,
    /// points or policies.
    pub fn record_state(&self) -> Result<State, StoreError> {
        Self::read_record_state(&mut SpoolReader::new(&self.spool))
    }

    /// Like [`Self::record_state`], for a snapshot that is still arriving. Its digest is not checked.
    pub fn read_record_state(from: &mut dyn Read) -> Result<State, StoreError> {
        let mut state = State::default();
        let mut newest_sealed = VecDeque::new();
        read_rows(from, &mut |position, _, bytes| {
            let Some(Table::Numbered(table)) = TABLES.get(position).copied() else { return Ok(()) };
            if table.name() == META.name() {
                state.load(RowWrite::Meta(Box::new(decode(TABLE, "meta", &bytes)?)));
            } else if table.name() == VALIDATORS.name() {
                state.load(RowWrite::Validators(Box::new(decode(TABLE, "validators", &bytes)?)));
            } else if table.name() == BATCHES.name() {
                let batch: Batch = decode(TABLE, "batch", &bytes)?;
                if batch.sealed.is_none() {
                    state.load(RowWrite::Batch(batch.number, Some(Arc::new(batch))));
                } else {
                    // The counters cover the sealed batches, which can be many, so only some roots are needed.
                    if newest_sealed.len() == KNOWN_ROOTS {
                        newest_sealed.pop_front();
                    }
                    newest_sealed.push_back(Batch { records: Vec::new(), ..batch });
                }
            }
            Ok(())
        })?;

        for batch in newest_sealed {
            state.load(RowWrite::Batch(batch.number, Some(Arc::new(batch))));
        }
        state.finish_loading();
        Ok(state)
    }
}
