//! The state of a restored cluster while it is written.
//!
//! It has a temporary name until it is complete, so a data folder contains the whole cluster or none. A draft that is
//! dropped before then deletes its files.

use std::path::{Path, PathBuf};
use std::{fs, io};

use api::problem::Problem;
use config::Config;
use kernel::{Command, Entry, LogIndex, RowWrite, State};
use local::files::{self, STATE_FILE};
use store::{Disk, StatementLimits, Store, StoreError, checksums_file};

use super::{RestoreError, old_folders};

/// The extension of the new state until it is complete.
const EXTENSION: &str = "restoring";
/// Commands that are stored in one transaction.
const COMMIT_ENTRIES: usize = 1_000;

/// The open store of the new cluster.
pub(super) struct Draft {
    // Fields are dropped in this order. The store writes its checksums when it closes, so it must come first.
    pub(super) store: Store,
    files: DraftFiles,
}

/// The state file of a draft and its checksums.
pub(super) struct DraftFiles {
    state: PathBuf,
}

/// Applies new commands, and stores them in a draft.
pub(super) struct CommandWriter<'a> {
    draft: &'a Draft,
    config: &'a Config,
    last_index: LogIndex,
    entries: Vec<Entry>,
    writes: Vec<RowWrite>,
}

fn draft_in(folder: &Path) -> PathBuf {
    folder.join(STATE_FILE).with_added_extension(EXTENSION)
}

impl Draft {
    pub(super) fn create(config: &Config) -> Result<Self, RestoreError> {
        // A file that cannot be opened stays, because it may be the draft of another restore that still runs.
        let state = draft_in(&config.data_dir);
        let store = Store::open(&Disk::large_file(&state), config.history_max_bytes)
            .map_err(|source| RestoreError::Write { draft: state.clone(), source })?;

        let limits = StatementLimits { days: config.statement_days, max_bytes: config.statement_bytes };
        Ok(Self { store: store.with_statement_limits(limits), files: DraftFiles { state } })
    }

    pub(super) fn write_error(&self, source: StoreError) -> RestoreError {
        RestoreError::Write { draft: self.files.state.clone(), source }
    }

    /// Applies entries of the old cluster's log, and stores them. As in that cluster, an entry may be rejected.
    pub(super) fn replay(&self, cluster: &mut State, logged: &[Entry]) -> Result<(), RestoreError> {
        for entries in logged.chunks(COMMIT_ENTRIES) {
            let mut writes = Vec::new();
            for entry in entries {
                writes.extend(cluster.apply(entry.index, &entry.command).writes);
            }
            self.store.commit(entries, &writes).map_err(|source| self.write_error(source))?;
        }
        Ok(())
    }

    /// The writer's first command gets the index after `last_index`.
    pub(super) const fn writer<'a>(&'a self, config: &'a Config, last_index: LogIndex) -> CommandWriter<'a> {
        CommandWriter { draft: self, config, last_index, entries: Vec::new(), writes: Vec::new() }
    }

    /// Closes the store, so that its file can be renamed. The data is already on disk.
    pub(super) fn close(self) -> DraftFiles {
        self.files
    }
}

impl CommandWriter<'_> {
    /// Fails if the cluster rejects the command.
    pub(super) fn apply(&mut self, cluster: &mut State, command: Command) -> Result<(), RestoreError> {
        self.last_index.0 += 1;
        let outcome = cluster.apply(self.last_index, &command);
        if let Err(rejection) = outcome.reply {
            let problem = Box::new(Problem::from(rejection).view(None));
            return Err(RestoreError::Refused { config: self.config.file.clone(), problem });
        }

        if self.entries.len() >= COMMIT_ENTRIES {
            self.commit()?;
        }
        self.writes.extend(outcome.writes);
        self.entries.push(Entry { index: self.last_index, command });
        Ok(())
    }

    /// Stores the commands that were applied since the last commit.
    pub(super) fn commit(&mut self) -> Result<(), RestoreError> {
        self.draft.store.commit(&self.entries, &self.writes).map_err(|source| self.draft.write_error(source))?;
        self.entries.clear();
        self.writes.clear();
        Ok(())
    }
}

impl DraftFiles {
    /// Makes the data folder `data.old`, and returns that path. The draft moves with its folder.
    pub(super) fn move_folder_away(&mut self, data_dir: &Path) -> Result<PathBuf, RestoreError> {
        let old = old_folders::move_away(data_dir)
            .map_err(|source| RestoreError::Move { folder: data_dir.into(), source })?;
        self.state = draft_in(&old);
        Ok(old)
    }

    /// Makes the draft the state of a data folder, unless that has one.
    pub(super) fn install(self, data_dir: &Path) -> Result<(), RestoreError> {
        let file = data_dir.join(STATE_FILE);
        match files::move_new(&self.state, &file) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Err(RestoreError::Occupied { file }),
            Err(source) => return Err(RestoreError::Rename { file, source }),
        }

        // Without the checksums, the first start reads the whole file, which can outlast the time limit of a service.
        let _best_effort = fs::rename(checksums_file(&self.state), checksums_file(&file));
        Ok(())
    }
}

impl Drop for DraftFiles {
    fn drop(&mut self) {
        // An installed draft has no files left. If a file stays, the next restore fails and names it.
        let _best_effort = fs::remove_file(&self.state);
        let _best_effort = fs::remove_file(checksums_file(&self.state));
    }
}
