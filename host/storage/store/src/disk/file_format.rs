//! The description of a file: its format, the release that wrote it, and the size of its history.

use kernel::{FeatureLevel, LogIndex};
use minicbor::{Decode, Encode};
use redb::{ReadTransaction, ReadableTable, WriteTransaction};

use crate::disk::encoding::{decode, encode};
use crate::disk::tables::ABOUT;
use crate::error::StoreError;
use crate::state::history::Fill;

const TABLE: &str = "about";
const FORMAT_KEY: u64 = 0;
const HISTORY_KEY: u64 = 1;

/// The format of a state at feature level 0, which release 0.1.0 reads too. Each feature level has a format of its own,
/// because a release that does not know the level would apply the next commands differently.
const WITHOUT_LEVELS: u16 = 2;
/// The newest format.
const NEWEST: u16 = WITHOUT_LEVELS + FeatureLevel::NEWEST.0 as u16;
/// The oldest format that can be read. It has no table `LAST_APPLIED`, because releases with this format had no log.
const OLDEST: u16 = 1;
/// The format of a new log.
const LOG: u16 = 1;
/// The format of a log whose replica is excluded from its group, or fenced. Older releases would ignore that.
const LOG_NEWEST: u16 = 3;
/// The format of a file of records that contains the batches themselves.
const RECORDS_OLDEST: u16 = 1;
/// The newest format of a file of records. From 2 on it is an index of segments. From 3 on, refused records can lack
/// their bodies, and it has the tables for searches and gaps.
const RECORDS_NEWEST: u16 = 3;

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FileFormat {
    /// Increased by changes that make older releases misread the file.
    #[n(0)]
    pub(crate) format: u16,
    /// The release that wrote this row. If the format is too new, this release or a later one can read it.
    #[n(1)]
    pub(crate) release: String,
}

/// The size of history, stored so that enforcing its limit needs no scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct HistoryBytes {
    /// Bytes of commands, rounds, ledger lines and keyframes.
    #[n(0)]
    pub(crate) span: u64,
    /// Bytes of moves and changes, which are stored for longer.
    #[n(1)]
    pub(crate) audit: u64,
    /// Bytes of the rows that only statements of accounts need; `None` below feature level 3.
    #[n(2)]
    pub(crate) statements: Option<u64>,
    /// The first entry that is counted with [`Fill::Full`]; `None` below feature level 10.
    #[n(3)]
    pub(crate) full_from: Option<LogIndex>,
}

impl HistoryBytes {
    /// How an entry and its round are counted. Deleting a row must subtract exactly what storing it has added.
    pub(crate) fn fill_at(&self, index: LogIndex) -> Fill {
        if self.full_from.is_some_and(|first| index >= first) { Fill::Full } else { Fill::Partial }
    }
}

impl FileFormat {
    /// The format of a new file with a state.
    pub(crate) fn new() -> Self {
        Self { format: WITHOUT_LEVELS, release: env!("CARGO_PKG_VERSION").to_owned() }
    }

    pub(crate) fn new_log() -> Self {
        Self { format: LOG, ..Self::new() }
    }

    pub(crate) fn newest_log() -> Self {
        Self { format: LOG_NEWEST, ..Self::new() }
    }

    pub(crate) fn new_records() -> Self {
        Self { format: RECORDS_NEWEST, ..Self::new() }
    }

    /// Checks that this release can read the log.
    pub(crate) fn check_log(&self) -> Result<(), StoreError> {
        self.check_between(LOG, LOG_NEWEST)
    }

    /// Checks that this release can read the file of records.
    pub(crate) fn check_records(&self) -> Result<(), StoreError> {
        self.check_between(RECORDS_OLDEST, RECORDS_NEWEST)
    }

    /// Whether a file of records is an index of segments.
    pub(crate) const fn has_segments(&self) -> bool {
        self.format > RECORDS_OLDEST
    }

    /// Whether a file of records has the tables for searches and gaps.
    pub(crate) const fn has_search(&self) -> bool {
        self.format >= RECORDS_NEWEST
    }

    /// Whether the file lacks tables that every newer format has.
    pub(crate) const fn is_old(&self) -> bool {
        self.format < WITHOUT_LEVELS
    }

    /// Checks that this release can read the state.
    pub(crate) fn check(&self) -> Result<(), StoreError> {
        self.check_between(OLDEST, NEWEST)
    }

    fn check_between(&self, oldest: u16, newest: u16) -> Result<(), StoreError> {
        if self.format > newest {
            return Err(StoreError::TooNew { found: self.format, newest, release: self.release.clone() });
        }
        if self.format < oldest {
            return Err(StoreError::damaged(TABLE, FORMAT_KEY, format!("unknown format {}", self.format)));
        }
        Ok(())
    }
}

pub(crate) fn read(reader: &ReadTransaction) -> Result<FileFormat, StoreError> {
    let table = reader.open_table(ABOUT).map_err(|error| StoreError::damaged(TABLE, FORMAT_KEY, error))?;
    let row = table.get(FORMAT_KEY)?.ok_or_else(|| missing(FORMAT_KEY))?;
    // Read only the fields that every format has, so that unknown fields of a newer format cause no error here.
    minicbor::decode(row.value()).map_err(|error| StoreError::damaged(TABLE, FORMAT_KEY, error))
}

/// Writes the description of a new file.
pub(crate) fn write(transaction: &WriteTransaction, format: &FileFormat) -> Result<(), StoreError> {
    set_format(transaction, format)?;
    set_history(transaction, HistoryBytes::default())
}

/// Sets the format of the file.
pub(crate) fn set_format(transaction: &WriteTransaction, format: &FileFormat) -> Result<(), StoreError> {
    let mut table = transaction.open_table(ABOUT)?;
    table.insert(FORMAT_KEY, encode(TABLE, format)?.as_slice())?;
    Ok(())
}

/// Raises the format of a state to that of its feature level, so that releases without this level reject the file.
pub(crate) fn raise_format(transaction: &WriteTransaction, level: FeatureLevel) -> Result<(), StoreError> {
    let needed = WITHOUT_LEVELS.saturating_add(u16::try_from(level.0).unwrap_or(u16::MAX));
    let format = {
        let table = transaction.open_table(ABOUT)?;
        let row = table.get(FORMAT_KEY)?.ok_or_else(|| missing(FORMAT_KEY))?;
        minicbor::decode::<FileFormat>(row.value())
            .map_err(|error| StoreError::damaged(TABLE, FORMAT_KEY, error))?
            .format
    };
    if format < needed { set_format(transaction, &FileFormat { format: needed, ..FileFormat::new() }) } else { Ok(()) }
}

/// The size of history, read in a read transaction.
pub(crate) fn read_history_size(reader: &ReadTransaction) -> Result<HistoryBytes, StoreError> {
    let table = reader.open_table(ABOUT)?;
    let row = table.get(HISTORY_KEY)?.ok_or_else(|| missing(HISTORY_KEY))?;
    decode(TABLE, HISTORY_KEY, row.value())
}

/// The size of history, read in a write transaction.
pub(crate) fn history_size(transaction: &WriteTransaction) -> Result<HistoryBytes, StoreError> {
    let table = transaction.open_table(ABOUT)?;
    let row = table.get(HISTORY_KEY)?.ok_or_else(|| missing(HISTORY_KEY))?;
    decode(TABLE, HISTORY_KEY, row.value())
}

/// Sets the size of history.
pub(crate) fn set_history(transaction: &WriteTransaction, bytes: HistoryBytes) -> Result<(), StoreError> {
    let mut table = transaction.open_table(ABOUT)?;
    table.insert(HISTORY_KEY, encode(TABLE, &bytes)?.as_slice())?;
    Ok(())
}

fn missing(key: u64) -> StoreError {
    StoreError::damaged(TABLE, key, "it is missing")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    #[test]
    fn a_description_round_trips() {
        let make = |draw: &mut Draw| FileFormat { format: draw.number() as u16, release: draw.text() };
        check::round_trip(make, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "0364d9816510b8d1");
        let make =
            |draw: &mut Draw| HistoryBytes { span: draw.number(), audit: draw.number(), ..HistoryBytes::default() };
        check::round_trip(make, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "08c2a974acaf0490");
    }

    #[test]
    fn unknown_fields_of_a_newer_format_cause_no_decoding_error() {
        let later = minicbor::to_vec((NEWEST + 1, "3.0.0", "more", 5_u8)).unwrap();
        let format: FileFormat = minicbor::decode(&later).unwrap();
        assert!(matches!(format.check(), Err(StoreError::TooNew { found, .. }) if found == NEWEST + 1));
    }
}
