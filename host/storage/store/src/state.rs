//! A super's state and its history, in one file.

pub(crate) mod account;
pub(crate) mod audit;
pub(crate) mod commit;
pub(crate) mod deleted;
pub(crate) mod earnings;
pub(crate) mod excerpt;
pub(crate) mod history;
pub(crate) mod identity;
pub(crate) mod pending;
pub(crate) mod read;
pub(crate) mod replay;
pub(crate) mod rows;
pub(crate) mod shrink;
pub(crate) mod since;
pub(crate) mod snapshot;
pub(crate) mod spool;
pub(crate) mod statement_limits;
pub(crate) mod stopped;
pub(crate) mod usage;

use kernel::State;
use parking_lot::Mutex;
use redb::Database;

use crate::disk::file_format::{self, FileFormat};
use crate::disk::{begin, tables};
use crate::error::{StoreError, disk_error};
use crate::state::rows::last_applied::{self, LastApplied};
use crate::state::rows::meta;
use crate::state::rows::pack::Packer;
use crate::{Disk, FileKind, StatementLimits, Verification};

/// Size of the page cache, in bytes. It speeds up commits and reads of history. Reads of the state do not need it,
/// because the kernel has the state in memory. It also keeps every page that is written, so a larger one would fill with
/// history for days, like a leak.
pub(crate) const CACHE_BYTES: usize = 4 << 20;

/// An open store. Reads run in parallel with a commit; commits run one at a time.
#[derive(Debug)]
pub struct Store {
    pub(crate) disk: Disk,
    pub(crate) database: Database,
    pub(crate) history_max_bytes: u64,
    pub(crate) statement_limits: StatementLimits,
    pub(crate) packer: Mutex<Packer>,
    pub(crate) pending: pending::Pending,
    pub(crate) payout_indexes: rows::payout::Indexes,
}

impl Store {
    /// Opens the store on a disk, or creates one there. History is limited to `history_max_bytes`.
    pub fn open(disk: &Disk, history_max_bytes: u64) -> Result<Self, StoreError> {
        disk.open(FileKind::State, CACHE_BYTES, |database| Self::of_database(disk, database, history_max_bytes))
    }

    /// Verifies the pages that opening a [large file](Disk::large_file) has not read. Call this after [`Store::shrink`].
    pub fn verify_in_background(&self) -> Result<Option<Verification>, StoreError> {
        self.disk.verify_in_background(&self.database, || Ok(()))
    }

    pub(crate) fn of_database(disk: &Disk, database: Database, history_max_bytes: u64) -> Result<Self, StoreError> {
        let store = Self {
            disk: disk.clone(),
            database,
            history_max_bytes,
            statement_limits: StatementLimits::default(),
            packer: Mutex::new(Packer::new()),
            pending: pending::Pending::default(),
            payout_indexes: rows::payout::Indexes::default(),
        };

        match store.read_format()? {
            Some(format) => {
                format.check()?;
                store.upgrade(&format)?;
            }
            None => store.initialise()?,
        }
        Ok(store)
    }

    /// Replaces the default limits for statements of accounts.
    #[must_use]
    pub fn with_statement_limits(self, statement_limits: StatementLimits) -> Self {
        Self { statement_limits, ..self }
    }

    /// The state as of the last commit; an empty state on a new disk.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] when a row cannot be read, [`StoreError::MustReopen`] when the disk fails.
    pub fn load(&self) -> Result<State, StoreError> {
        let reader = self.reader()?;
        let mut state = State::default();
        rows::load_all(&reader, &mut |row| state.load(row))?;
        state.finish_loading();
        Ok(state)
    }

    /// The format and release in the file; `None` when nothing was ever written.
    fn read_format(&self) -> Result<Option<FileFormat>, StoreError> {
        let reader = self.reader()?;
        if reader.list_tables()?.next().is_none() {
            return Ok(None);
        }
        file_format::read(&reader).map(Some)
    }

    /// The first transaction: creates every table, so that readers never miss one, and writes the format.
    fn initialise(&self) -> Result<(), StoreError> {
        let transaction = begin(&self.database)?;
        tables::create_all(&transaction)?;
        file_format::write(&transaction, &FileFormat::new())?;
        transaction.commit().map_err(disk_error)
    }

    /// Creates the tables that a file of an earlier release lacks, and raises the oldest format to that of a new file.
    /// Writes nothing if neither is necessary.
    fn upgrade(&self, format: &FileFormat) -> Result<(), StoreError> {
        let reader = self.reader()?;
        if tables::all_exist(&reader)? && !format.is_old() {
            return Ok(());
        }

        let transaction = begin(&self.database)?;
        tables::create_all(&transaction)?;
        if format.is_old() {
            // The oldest format has no last applied position, so derive it from the state.
            if let Some(last_applied) = meta::read(&reader)?.as_ref().and_then(LastApplied::without_log) {
                last_applied::write(&transaction, last_applied, true)?;
            }
            file_format::set_format(&transaction, &FileFormat::new())?;
        }
        transaction.commit().map_err(disk_error)
    }
}
