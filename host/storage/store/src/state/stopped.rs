//! Reads the latest state from the files of a stopped super, and changes none of them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use kernel::model::points::{Payout, PayoutRow};
use kernel::model::records::SetId;
use kernel::replay::missed::Missed;
use kernel::restore::branches::LogEnd;
use kernel::{Command, Entry, LogIndex, RowWrite, State};

use crate::inspect::check_unused;
use crate::state::rows::{entry, keyframe};
use crate::{Backup, Disk, Exclusion, LogFile, Payload, SpoolLocation, Store, StoreError};

/// Bytes of the log that are read at once.
const PAGE_BYTES: usize = 16 << 20;

/// What the files of a stopped super contain.
pub struct StoppedSuper {
    pub state: State,
    /// Why its log says that it was excluded from its group; `None` until the log is applied.
    pub exclusion: Option<Exclusion>,
    /// The applied commands that only the log has. Checkpoints limit their size.
    pub logged: Vec<Entry>,
    /// The sets of validators that `state` has ended by entries which may never have been committed.
    pub open_sets: Vec<SetId>,
    store: Store,
    /// The rows of the payouts that only the log has, by number.
    logged_rows: BTreeMap<u32, Arc<[PayoutRow]>>,
}

impl StoppedSuper {
    /// Reads the stored state.
    pub fn read(state_file: &Path) -> Result<Self, StoreError> {
        check_unused(state_file)?;
        let store = Store::open(&Disk::read_only(state_file), u64::MAX)?;
        Ok(Self {
            state: store.load()?,
            exclusion: None,
            logged: Vec::new(),
            open_sets: Vec::new(),
            store,
            logged_rows: BTreeMap::new(),
        })
    }

    /// Applies the entries after the last checkpoint, which a crash has left only in the log. The last ones may not be
    /// known as committed, but another super may have acknowledged them.
    pub fn apply_log(&mut self, log_file: &Path) -> Result<(), StoreError> {
        // A restored super gets its log at its first start.
        if self.store.is_without_log()? && !log_file.exists() {
            return Ok(());
        }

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
                let index = LogIndex(entry.place.index);
                let set =
                    SetId { genesis: self.state.group.cluster.genesis, version: self.state.records.validators.version };
                for write in self.state.apply(index, &command).writes {
                    if let RowWrite::PayoutRows(number, rows) = write {
                        self.logged_rows.insert(number, rows);
                    }
                }

                let is_committed = head.committed.is_some_and(|committed| index.0 <= committed.index);
                if !is_committed && set.version > 0 && self.state.records.validators.version > set.version {
                    self.open_sets.push(set);
                }
                self.logged.push(Entry { index, command: Command::clone(&command) });
            }
        }
    }

    /// Deletes a state file that has never had a cluster. One that is in use or cannot be read stays.
    pub fn remove_if_empty(state_file: &Path) -> std::io::Result<()> {
        let is_empty = !crate::is_in_use(state_file) && Self::read(state_file).is_ok_and(|it| !it.state.is_created());
        if !is_empty {
            return Ok(());
        }

        let checksums = crate::checksums_file(state_file);
        if checksums.exists() {
            std::fs::remove_file(checksums)?;
        }
        std::fs::remove_file(state_file)
    }

    /// What these files have beyond the log ends of a cluster. `None` if history does not reach back to them.
    pub fn missed_by(&self, cluster: &[LogEnd]) -> Result<Option<Missed>, StoreError> {
        let Some(mut state) = self.latest_covered_state(cluster)? else { return Ok(None) };

        let mut missed = Missed::default();
        entry::each(&self.store.reader()?, state.group.applied, self.state.group.applied, |index, command| {
            missed.replay(&mut state, index, &command, cluster);
            true
        })?;
        for Entry { index, command } in &self.logged {
            missed.replay(&mut state, *index, command, cluster);
        }
        missed.add_recovered(&self.state, cluster);
        Ok(Some(missed))
    }

    fn latest_covered_state(&self, cluster: &[LogEnd]) -> Result<Option<State>, StoreError> {
        let stored = self.store.load()?;
        if stored.is_covered_by(cluster) {
            return Ok(Some(stored));
        }

        for start in self.store.replay_starts()?.into_iter().rev() {
            // Before the first keyframe, replay starts with the empty state.
            let state = keyframe::read(&self.store.reader()?, start)?.unwrap_or_default();
            if state.is_covered_by(cluster) {
                return Ok(Some(state));
            }
        }
        Ok(None)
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
