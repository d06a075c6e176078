//! The file of a replica's log: its entries, the replica's vote and identity, and the last committed and purged
//! positions.
//!
//! Commits have one phase: after a power cut the engine uses the last complete commit. If any entry is damaged, the
//! whole file is rejected. This replica may have acknowledged the entry to a leader, and dropping it would break that
//! promise.
//!
//! Invariants: the log has no gaps, and the changes of one [`LogFile::write`] are stored together or not at all.

pub(crate) mod encoded_command;
pub(crate) mod log_entry;
pub(crate) mod progress;

use kernel::{ClusterId, Digest, NodeId};
use minicbor::{Decode, Encode};
use redb::{
    Database, Durability, ReadTransaction, ReadableDatabase, ReadableTable, TableHandle as _, WriteTransaction,
};

use crate::disk::append::append;
use crate::disk::encoding::{decode, encode};
use crate::disk::file_format;
use crate::disk::file_format::{FileFormat, set_format};
use crate::disk::tables::{ABOUT, LOG, LOG_META};
use crate::error::{StoreError, disk_error};
use crate::log::log_entry::{LogEntry, Payload};
use crate::log::progress::{Exclusion, Progress};
use crate::state::rows::last_applied::{LogPosition, Membership, Vote};
use crate::{Disk, FileKind};

/// Page cache in bytes. It is small, because the caller caches the entries that are read often.
const CACHE_BYTES: usize = 8 << 20;
const TABLE: &str = "log";
const META_TABLE: &str = "log meta";

/// Keys of the table `log meta`.
const VOTE: u64 = 0;
const COMMITTED: u64 = 1;
const PURGED: u64 = 2;
const IDENTITY: u64 = 3;
const LAST: u64 = 4;
const PROGRESS: u64 = 5;
const STARTS: u64 = 6;
const EXCLUSION: u64 = 7;
const FENCE: u64 = 8;

/// Bytes of the checksum before each row. It detects disk errors and torn writes, not forgeries.
const SUM_BYTES: usize = 8;

/// The replica that a log belongs to. It never changes: two replicas with the same id could vote for different leaders
/// in the same term.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Identity {
    #[n(0)]
    pub cluster: ClusterId,
    /// The replica's id in the group.
    #[n(1)]
    pub replica: u64,
    #[n(2)]
    pub key: NodeId,
}

/// The contents of the file besides its entries.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct LogHead {
    /// The replica that the log belongs to; `None` on a new disk.
    pub identity: Option<Identity>,
    /// The replica's vote.
    pub vote: Option<Vote>,
    /// The last entry that was known to be committed; later entries may be committed too.
    pub committed: Option<LogPosition>,
    /// The last entry that was purged.
    pub purged: Option<LogPosition>,
    /// Index of the first entry.
    pub first: Option<u64>,
    /// The last entry; if the file has no entries, the last purged one.
    pub last: Option<LogPosition>,
    /// Size of each entry in bytes, in the order of the entries.
    pub sizes: Vec<u32>,
    /// How far the other replicas have stored the log, as far as this replica knows.
    pub progress: Vec<Progress>,
    /// Why this replica is excluded from the group; `None` if it is not.
    pub exclusion: Option<Exclusion>,
    /// See [`LogFile::fence`].
    pub is_fenced: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum LogChange {
    /// Appends entries, each as its index and [`LogEntry::to_bytes`].
    Append(Vec<(u64, Vec<u8>)>),
    /// Sets the replica's vote.
    Vote(Vote),
    /// Removes entries after this index; `None` = all.
    Truncate(Option<u64>),
    /// Removes entries up to and including this one.
    Purge(LogPosition),
    /// Sets [`LogHead::progress`].
    Progress(Vec<Progress>),
}

/// An open log. It has one writer; reads run in parallel.
#[derive(Debug)]
pub struct LogFile {
    database: Database,
}

impl LogFile {
    /// Opens the log on a disk, or creates one there, and verifies the checksum of every entry.
    pub fn open(disk: &Disk) -> Result<(Self, LogHead), StoreError> {
        disk.open(FileKind::Log, CACHE_BYTES, Self::of_database)
    }

    fn of_database(database: Database) -> Result<(Self, LogHead), StoreError> {
        let log = Self { database };
        let reader = log.database.begin_read()?;
        if reader.list_tables()?.next().is_none() {
            log.initialise()?;
            return Ok((log, LogHead::default()));
        }
        if !reader.list_tables()?.any(|table| table.name() == LOG.name()) {
            return Err(StoreError::damaged(TABLE, "-", "this file has no log"));
        }

        file_format::read(&reader)?.check_log()?;
        let head = read_head(&reader)?;
        Ok((log, head))
    }

    fn initialise(&self) -> Result<(), StoreError> {
        let transaction = self.begin()?;
        for table in [ABOUT, LOG, LOG_META] {
            transaction.open_table(table)?;
        }
        set_format(&transaction, &FileFormat::new_log())?;
        transaction.commit().map_err(disk_error)
    }

    /// Begins a transaction that is durable once it is committed. To make commits fast, they have one phase instead of
    /// two.
    fn begin(&self) -> Result<WriteTransaction, StoreError> {
        let mut transaction = self.database.begin_write()?;
        transaction.set_durability(Durability::Immediate)?;
        Ok(transaction)
    }

    /// Sets the replica that the log belongs to. Call this only once. Pass a vote if the log continues a state that was
    /// written without a log.
    pub fn bind(&self, identity: &Identity, vote: Option<Vote>) -> Result<(), StoreError> {
        let transaction = self.begin()?;
        write_meta(&mut open_meta(&transaction)?, IDENTITY, identity)?;
        if let Some(vote) = vote {
            write_meta(&mut open_meta(&transaction)?, VOTE, &vote)?;
        }
        transaction.commit().map_err(disk_error)
    }

    /// Counts a start of this replica. Returns its number: 1 for the first start.
    pub fn count_start(&self) -> Result<u64, StoreError> {
        let reader = self.database.begin_read()?;
        let before: Option<u64> = read_meta(&reader.open_table(LOG_META)?, STARTS)?;
        let starts = before.unwrap_or(0).saturating_add(1);
        let transaction = self.begin()?;
        write_meta(&mut open_meta(&transaction)?, STARTS, &starts)?;
        transaction.commit()?;
        Ok(starts)
    }

    /// Stores that this replica is excluded from the group. Also raises the format, so that older releases reject the
    /// file: they would let the replica vote.
    pub fn exclude(&self, exclusion: &Exclusion) -> Result<(), StoreError> {
        let transaction = self.begin()?;
        write_meta(&mut open_meta(&transaction)?, EXCLUSION, exclusion)?;
        set_format(&transaction, &FileFormat::newest_log())?;
        transaction.commit().map_err(disk_error)
    }

    /// Stores that this replica keeps out the supers that name no feature level. Also raises the format: the previous
    /// release would let them in, and send them the entries of its level.
    pub fn fence(&self) -> Result<(), StoreError> {
        let transaction = self.begin()?;
        write_meta(&mut open_meta(&transaction)?, FENCE, &true)?;
        set_format(&transaction, &FileFormat::newest_log())?;
        transaction.commit().map_err(disk_error)
    }

    /// Makes all changes, in order, in one transaction. Also stores `committed`, the last entry that is known to be
    /// committed, and `last`, the last entry that the log has after the changes. On success, everything is on disk. On
    /// failure, nothing takes effect.
    ///
    /// # Errors
    /// [`StoreError::MustReopen`]: the log must be reopened.
    pub fn write(
        &self,
        changes: &[LogChange],
        committed: Option<LogPosition>,
        last: Option<LogPosition>,
    ) -> Result<(), StoreError> {
        let transaction = self.begin()?;
        {
            let mut meta = open_meta(&transaction)?;
            let mut log = transaction.open_table(LOG)?;
            for change in changes {
                match change {
                    LogChange::Append(entries) => {
                        append(&mut log, entries.iter().map(|(index, bytes)| Ok((*index, encode_row(*index, bytes)))))?;
                    }
                    LogChange::Vote(vote) => write_meta(&mut meta, VOTE, vote)?,
                    LogChange::Truncate(after) => {
                        let first = after.map_or(0, |after| after.saturating_add(1));
                        log.retain_in(first.., |_, _| false)?;
                    }
                    LogChange::Purge(place) => {
                        log.retain_in(..=place.index, |_, _| false)?;
                        write_meta(&mut meta, PURGED, place)?;
                    }
                    LogChange::Progress(progress) => write_meta(&mut meta, PROGRESS, progress)?,
                }
            }

            if let Some(committed) = committed {
                write_meta(&mut meta, COMMITTED, &committed)?;
            }
            write_meta(&mut meta, LAST, &last)?;
        }
        transaction.commit().map_err(disk_error)
    }

    /// The members according to the last membership entry after an index; `None` if there is no such entry.
    pub fn members_after(&self, applied: Option<u64>) -> Result<Option<Membership>, StoreError> {
        let reader = self.database.begin_read()?;
        let table = reader.open_table(LOG)?;
        let first = applied.map_or(0, |applied| applied.saturating_add(1));
        for row in table.range(first..)?.rev() {
            let (key, row) = row?;
            if let Payload::Membership(members) = decode_row(key.value(), row.value())?.payload {
                return Ok(Some(members));
            }
        }
        Ok(None)
    }

    /// The stored entries from `first` up to but not including `end`. Stops when they have at least `max_bytes` in
    /// total, so the first entry is returned even if it is larger.
    pub fn read(&self, first: u64, end: u64, max_bytes: usize) -> Result<Vec<LogEntry>, StoreError> {
        let reader = self.database.begin_read()?;
        let table = reader.open_table(LOG)?;
        let mut entries = Vec::new();
        let mut bytes = 0;
        if first >= end {
            return Ok(entries);
        }

        for row in table.range(first..end)? {
            let (key, row) = row?;
            let row = row.value();
            entries.push(decode_row(key.value(), row)?);
            bytes += row.len();
            if bytes >= max_bytes {
                break;
            }
        }
        Ok(entries)
    }
}

/// Reads the values besides the entries, and verifies the checksum of every entry.
fn read_head(reader: &ReadTransaction) -> Result<LogHead, StoreError> {
    let meta = reader.open_table(LOG_META)?;
    let purged: Option<LogPosition> = read_meta(&meta, PURGED)?;
    let mut head = LogHead {
        identity: read_meta(&meta, IDENTITY)?,
        vote: read_meta(&meta, VOTE)?,
        committed: read_meta(&meta, COMMITTED)?,
        purged,
        first: None,
        last: purged,
        sizes: Vec::new(),
        progress: read_meta(&meta, PROGRESS)?.unwrap_or_default(),
        exclusion: read_meta(&meta, EXCLUSION)?,
        is_fenced: read_meta(&meta, FENCE)?.unwrap_or(false),
    };

    let mut previous: Option<u64> = None;
    for row in reader.open_table(LOG)?.iter()? {
        let (key, row) = row?;
        let key = key.value();
        if previous.is_some_and(|previous| previous.checked_add(1) != Some(key)) {
            return Err(StoreError::damaged(TABLE, key, "the entry before it is missing"));
        }
        head.first = head.first.or(Some(key));
        previous = Some(key);
        let bytes = verify_checksum(key, row.value())?;
        head.sizes.push(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
    }

    if let Some((key, row)) = reader.open_table(LOG)?.last()? {
        head.last = Some(decode_row(key.value(), row.value())?.place);
    }
    let last: Option<Option<LogPosition>> = read_meta(&meta, LAST)?;
    if last.is_some_and(|last| last != head.last) {
        return Err(StoreError::damaged(TABLE, "(last)", format!("expected {last:?}, found {:?}", head.last)));
    }
    Ok(head)
}

/// Encodes an entry for the file: its checksum, then its bytes.
fn encode_row(index: u64, bytes: &[u8]) -> Vec<u8> {
    [&checksum(index, bytes)[..], bytes].concat()
}

fn checksum(index: u64, bytes: &[u8]) -> [u8; SUM_BYTES] {
    let Digest(digest) = Digest::of_parts(&[&index.to_be_bytes(), bytes]);
    digest.first_chunk().copied().unwrap_or_default()
}

/// The bytes of an entry without its checksum, if the checksum matches.
fn verify_checksum(index: u64, row: &[u8]) -> Result<&[u8], StoreError> {
    let parts = row.split_first_chunk::<SUM_BYTES>().filter(|(stored, bytes)| **stored == checksum(index, bytes));
    let wrong = || StoreError::damaged(TABLE, index, "its checksum is wrong");
    parts.map(|(_, bytes)| bytes).ok_or_else(wrong)
}

fn decode_row(index: u64, row: &[u8]) -> Result<LogEntry, StoreError> {
    let entry: LogEntry = decode(TABLE, index, verify_checksum(index, row)?)?;
    if entry.place.index == index {
        Ok(entry)
    } else {
        Err(StoreError::damaged(TABLE, index, format!("it contains entry {}", entry.place.index)))
    }
}

type MetaTable<'a> = redb::Table<'a, u64, &'static [u8]>;

fn open_meta(transaction: &WriteTransaction) -> Result<MetaTable<'_>, StoreError> {
    transaction.open_table(LOG_META).map_err(disk_error)
}

fn write_meta(table: &mut MetaTable<'_>, key: u64, value: &impl Encode<()>) -> Result<(), StoreError> {
    let bytes = encode(META_TABLE, value)?;
    table.insert(key, encode_row(key, &bytes).as_slice())?;
    Ok(())
}

fn read_meta<T: for<'b> Decode<'b, ()>>(
    table: &impl ReadableTable<u64, &'static [u8]>,
    key: u64,
) -> Result<Option<T>, StoreError> {
    table.get(key)?.map(|row| decode(META_TABLE, key, verify_checksum(key, row.value())?)).transpose()
}

#[cfg(test)]
mod tests;
