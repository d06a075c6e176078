//! Reads the latest state from the files of a stopped super, and changes none of them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use kernel::points::payout::{Payout, PayoutRow};
use kernel::{LogIndex, RowWrite, State};

use crate::inspect::check_unused;
use crate::{Backup, Disk, Exclusion, LogFile, Payload, SpoolLocation, Store, StoreError};

/// Bytes of the log that are read at once.
const PAGE_BYTES: usize = 16 << 20;

/// What the files of a stopped super contain.
pub struct StoppedSuper {
    pub state: State,
    /// Why its log says that it was excluded from its group; `None` until the log is applied.
    pub exclusion: Option<Exclusion>,
    store: Store,
    /// The rows of the payouts that only the log has, by number.
    logged_rows: BTreeMap<u32, Arc<[PayoutRow]>>,
}

impl StoppedSuper {
    /// Reads the stored state.
    pub fn read(state_file: &Path) -> Result<Self, StoreError> {
        check_unused(state_file)?;
        let store = Store::open(&Disk::read_only(state_file), u64::MAX)?;
        Ok(Self { state: store.load()?, exclusion: None, store, logged_rows: BTreeMap::new() })
    }

    /// Applies the entries after the last checkpoint, which a crash has left only in the log. The last ones may not be
    /// known as committed, but another super may have acknowledged them.
    pub fn apply_log(&mut self, log_file: &Path) -> Result<(), StoreError> {
        let (log, head) = LogFile::open(&Disk::read_only(log_file))?;
        self.exclusion = head.exclusion;
        let mut next = self.store.last_applied()?.applied.map_or(0, |applied| applied.index.saturating_add(1));
        loop {
            let entries = log.read(next, u64::MAX, PAGE_BYTES)?;
            if entries.first().is_none_or(|entry| entry.place.index != next) {
                return Ok(());
            }
            for entry in entries {
                next = entry.place.index.saturating_add(1);
                let Payload::Command(command) = entry.payload else { continue };
                for write in self.state.apply(LogIndex(entry.place.index), &command).writes {
                    if let RowWrite::PayoutRows(number, rows) = write {
                        self.logged_rows.insert(number, rows);
                    }
                }
            }
        }
    }

    /// A backup of the stored state, without the entries that only the log has.
    pub fn backup(&self, location: &SpoolLocation) -> Result<Backup, StoreError> {
        Backup::of_spool(self.store.snapshot(location)?.1)
    }

    /// All rows of a payout of the state.
    pub fn payout_rows(&self, payout: &Payout) -> Result<Vec<PayoutRow>, StoreError> {
        let logged = self.logged_rows.get(&payout.number);
        logged.map_or_else(|| self.store.all_payout_rows(payout.number), |rows| Ok(rows.to_vec()))
    }
}
