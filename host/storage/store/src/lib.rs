//! Stores a cluster's state and its history in one file, and the Raft log that they come from in another.
//!
//! [`Store::commit`] writes the rows that `apply` returned, and the last applied log index, in one durable transaction.
//! [`Store::load`] reads that state back. The same file has the history: settlements, changes of standing, points, and
//! the change log. History is deflated and limited in size: its oldest part is deleted first.
//!
//! [`LogFile`] is the log of a replica. The log has its own file because each file has only one writer, and commits of
//! the state must not wait until the log is flushed. [`Store::queue`] accepts the result of log entries, and
//! [`Store::checkpoint`] stores it with the position of the last applied one.
//! [`Store::snapshot`] and [`Store::install`] copy a whole store to another replica.
//!
//! [`Records`] are the files in which validators and followers store users' records.
//!
//! Invariants: after a crash the file has the state of the last commit or checkpoint, and the log has the rest.
//! Damaged data is never returned: see `disk.rs`. A log index is never stored twice.
//! Lists of history are returned in pages of limited size.
//!
//! Not here, on purpose: decisions, which the kernel makes. There is no second engine for memory mode: the same code
//! runs on an in-memory backend. There is no cache of decoded rows: the kernel has the state in memory.
#![forbid(unsafe_code)]

mod account;
mod append;
mod audit;
mod commit;
mod damage;
mod deleted;
mod disk;
mod earnings;
mod error;
mod excerpt;
mod history;
mod identity;
mod inspect;
mod log;
#[cfg(any(test, feature = "lossy"))]
pub mod lossy;
mod page;
mod pending;
mod read;
mod records;
mod replay;
mod rows;
mod shrink;
mod since;
mod snapshot;
mod spool;
mod statement_limits;
mod stopped;
mod tables;
mod usage;

#[cfg(test)]
mod tests;

use parking_lot::Mutex;

pub use account::{AccountLine, signed_points};
pub use audit::{HistoryRows, PackedCommand, PackedRound, unpack_command, unpack_state};
pub use damage::{Damage, FileKind};
pub use disk::{Disk, Verification, checksums_file, segments_folder};
pub use earnings::{Caveat, Earner, Earnings, EarningsReader, Income};
pub use error::StoreError;
use error::disk_error;
pub use excerpt::{Excerpt, ExcerptPage, RoundFilter};
pub use identity::{IdentityError, check_identity};
pub use inspect::{Inspection, inspect, is_in_use};
use kernel::State;
pub use log::{Identity, LogChange, LogFile, LogHead};
pub use page::{Direction, Page, Seek};
pub use read::{LineKey, MoveKey};
pub use records::{KEEP_SIGNED_ROOTS, PendingBatch, RecordTotals, Records, SealResult, SignPermission};
use redb::Database;
pub use replay::KEYFRAME_ROUNDS;
pub use rows::checkpoint::{pack_checkpoint, unpack_checkpoint};
pub use rows::encoded_command::EncodedCommand;
use rows::file_format::{self, FileFormat};
pub use rows::last_applied::{LastApplied, LogPosition, Membership, Replica, Vote};
pub use rows::log_entry::{LogEntry, Payload};
pub use rows::outage::OutageKey;
use rows::pack::Packer;
pub use rows::presence::{PRESENCE_DAYS, PresenceDay};
pub use rows::progress::{Exclusion, Progress};
use rows::{last_applied, meta};
pub use since::Since;
pub use snapshot::Backup;
pub use spool::{Spool, SpoolLocation, SpoolStream};
pub use statement_limits::StatementLimits;
pub use stopped::StoppedSuper;
pub use usage::TableUsage;

/// Size of the page cache, in bytes. It speeds up commits and reads of history. Reads of the state do not need it,
/// because the kernel has the state in memory. It also keeps every page that is written, so a larger one would fill with
/// history for days, like a leak.
const CACHE_BYTES: usize = 4 << 20;

/// An open store. Reads run in parallel with a commit; commits run one at a time.
#[derive(Debug)]
pub struct Store {
    disk: Disk,
    database: Database,
    history_max_bytes: u64,
    statement_limits: StatementLimits,
    packer: Mutex<Packer>,
    pending: pending::Pending,
    payout_indexes: rows::payout::Indexes,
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

    fn of_database(disk: &Disk, database: Database, history_max_bytes: u64) -> Result<Self, StoreError> {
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
        let transaction = commit::begin(&self.database)?;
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

        let transaction = commit::begin(&self.database)?;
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
