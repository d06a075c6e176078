//! A snapshot: all data of a store that another replica needs, as one stream of bytes.
//!
//! It begins with a head that describes it. The rows of all tables follow, including history and keyframes. The last 32
//! bytes are the digest of all bytes before them. Two tables are not included: each file has its own description
//! (`ABOUT`), and the head has the last applied position (`LAST_APPLIED`).
//!
//! Invariant: a snapshot is installed in a single transaction, which begins only when all bytes were received and their
//! digest matches. Even after a crash, the store has either the old state or the new one.

mod backup;
mod load;
mod pack;
mod record_state;

use std::fmt::Display;
use std::io::{self, Read};

pub use backup::{Backup, BackupError, BackupProgress, BackupStep};
use kernel::base::hasher::Hasher;
use kernel::{ClusterId, FeatureLevel};
use minicbor::{Decode, Encode};
pub(crate) use pack::{SnapshotPacker, SnapshotView};
use redb::{ReadableDatabase as _, TableHandle as _};

use crate::Store;
use crate::disk::encoding::{each_u64_row, encode};
use crate::disk::file_format::{self, HistoryBytes};
use crate::disk::tables::{
    ANSWERED, ATTACHMENTS, BANS, BATCHES, BytesTable, CHANGES, COLUMNS, COMPONENTS, CONTENTS, DAY_POINTS, DAYS,
    DICTIONARIES, ENTRIES, ENTRY_PIECES, HOT, KEYFRAME_BLOCKS, KEYFRAME_PIECES, KEYFRAMES, LAST_APPLIED, LINES,
    LINES_BY_KEY, MEMBER_PRESENCE, MEMORY, META, MOVES, MOVES_BY_NODE, OUTAGES, PAST_COMPONENTS, PAST_MEMBERS,
    PAST_POLICIES, PASTS, PAYOUT_ROWS, PAYOUTS, POLICIES, PRESENCE, PROFILE_UPDATES, PROFILES, RESTORES, ROUNDS, SLOTS,
    SUBTOTAL_POINTS, SUBTOTALS, U64Table, UPLOADS, USAGE, VALIDATORS, WALLETS,
};
use crate::error::StoreError;
use crate::state::rows::last_applied::{self, LastApplied, LogPosition};
use crate::state::rows::{each_bytes_row, hot};
use crate::state::spool::{PIECE_BYTES, Spool, SpoolLocation, SpoolReader};

const TABLE: &str = "snapshot";
/// The magic bytes at the beginning.
const MAGIC: &[u8] = b"pingward snapshot\n";
/// The format of a state at feature level 0, which release 0.1.0 reads too. Each feature level has a format of its own,
/// because a release that does not know the level would apply the next commands differently.
const WITHOUT_LEVELS: u16 = 1;
const FORMAT: u16 = WITHOUT_LEVELS + FeatureLevel::NEWEST.0 as u16;
/// Maximum size of a head, in bytes.
const HEAD_MAX: usize = 64 << 10;
/// Maximum size of a key, in bytes.
const KEY_MAX: usize = 256;
/// Maximum size of a row, in bytes. The largest rows are keyframes and the columns of rounds.
const ROW_MAX: usize = 256 << 20;
/// Marks the end of the rows. It is written where another row would begin with the position of its table.
const END: u8 = 0xff;

/// The tables of a snapshot. Each row begins with the position of its table in this list. Add new tables only at the
/// end, so that a release that does not know them rejects the snapshot instead of confusing two tables.
const TABLES: [Table; 43] = [
    Table::Numbered(META),
    Table::Numbered(HOT),
    Table::Numbered(SLOTS),
    Table::Numbered(MEMORY),
    Table::Numbered(ENTRIES),
    Table::Numbered(ROUNDS),
    Table::Numbered(COLUMNS),
    Table::Numbered(KEYFRAMES),
    Table::Named(PROFILES),
    Table::Named(WALLETS),
    Table::Named(POLICIES),
    Table::Named(COMPONENTS),
    Table::Named(UPLOADS),
    Table::Named(MOVES),
    Table::Named(MOVES_BY_NODE),
    Table::Named(LINES),
    Table::Named(LINES_BY_KEY),
    Table::Named(CHANGES),
    Table::Numbered(VALIDATORS),
    Table::Numbered(BATCHES),
    Table::Numbered(CONTENTS),
    Table::Numbered(ANSWERED),
    Table::Numbered(DAYS),
    Table::Named(DAY_POINTS),
    Table::Named(PAST_MEMBERS),
    Table::Named(PAST_POLICIES),
    Table::Named(PAST_COMPONENTS),
    Table::Named(BANS),
    Table::Numbered(PASTS),
    Table::Numbered(SUBTOTALS),
    Table::Named(SUBTOTAL_POINTS),
    Table::Numbered(RESTORES),
    Table::Numbered(PAYOUTS),
    Table::Numbered(PAYOUT_ROWS),
    Table::Numbered(ENTRY_PIECES),
    Table::Numbered(KEYFRAME_PIECES),
    Table::Numbered(PRESENCE),
    Table::Numbered(MEMBER_PRESENCE),
    Table::Numbered(ATTACHMENTS),
    Table::Named(USAGE),
    Table::Named(OUTAGES),
    Table::Named(KEYFRAME_BLOCKS),
    Table::Numbered(DICTIONARIES),
];

#[derive(Clone, Copy)]
enum Table {
    Numbered(U64Table),
    Named(BytesTable),
}

/// The head of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Head {
    #[n(0)]
    format: u16,
    /// The release that created it.
    #[n(1)]
    release: String,
    /// The cluster; empty before it is created.
    #[n(2)]
    cluster: ClusterId,
    #[n(3)]
    last_applied: LastApplied,
    #[n(4)]
    history: HistoryBytes,
}

impl Store {
    /// A snapshot of a new checkpoint, and the position of the last applied log entry in it. The snapshot is packed
    /// only when it is read.
    pub fn snapshot(&self, location: &SpoolLocation) -> Result<(LastApplied, Spool), StoreError> {
        self.checkpoint()?;
        let reader = self.database.begin_read()?;
        let row = last_applied::read(&reader.open_table(LAST_APPLIED)?)?;
        let last_applied = row.map(|row| row.last_applied).unwrap_or_default();
        Ok((last_applied.clone(), location.lazy(SnapshotView::new(reader, last_applied, self.disk.clone()))))
    }

    /// Checks that a snapshot is complete, belongs to `cluster`, and has `last` as its last applied log entry. Reads
    /// the whole snapshot.
    pub fn check_snapshot(
        &self,
        spool: &Spool,
        cluster: &ClusterId,
        last: Option<LogPosition>,
    ) -> Result<(), StoreError> {
        check_expected(spool, cluster, last).map(|_| ())
    }

    /// Replaces all data in this store by a snapshot that passes [`Store::check_snapshot`], and stores a keyframe of
    /// it. On success, the snapshot is on disk. Takes minutes for a large snapshot.
    ///
    /// # Errors
    /// After [`StoreError::NotASnapshot`] the store is unchanged and usable. After [`StoreError::MustReopen`] it must
    /// be reopened.
    pub fn install(
        &self,
        spool: &Spool,
        cluster: &ClusterId,
        last: Option<LogPosition>,
    ) -> Result<LastApplied, StoreError> {
        let head = check_expected(spool, cluster, last)?;
        self.replace(&mut SpoolReader::new(spool), head)
    }

    fn replace(&self, snapshot: &mut dyn Read, head: Head) -> Result<LastApplied, StoreError> {
        // Queued results are older than the snapshot, and must not be written after it.
        self.checkpoint()?;
        let transaction = crate::disk::begin(&self.database)?;
        let stored =
            last_applied::read(&transaction.open_table(LAST_APPLIED)?)?.and_then(|row| row.last_applied.applied);
        if head.last_applied.applied < stored {
            return Err(not_a_snapshot("it is older than the state in this store"));
        }

        for table in TABLES {
            match table {
                Table::Numbered(table) => transaction.delete_table(table),
                Table::Named(table) => transaction.delete_table(table),
            }?;
        }
        transaction.delete_table(PROFILE_UPDATES)?;

        crate::disk::tables::create_all(&transaction)?;
        load::store_rows(&transaction, snapshot)?;
        file_format::raise_format(&transaction, FeatureLevel(u32::from(head.format - WITHOUT_LEVELS)))?;
        last_applied::write(&transaction, head.last_applied.clone(), false)?;
        file_format::set_history(&transaction, head.history)?;
        transaction.commit()?;

        self.store_keyframe()?;
        Ok(head.last_applied)
    }

    /// A digest of the state's rows: equal on two replicas that have applied the same entries.
    pub fn state_digest(&self) -> Result<kernel::Digest, StoreError> {
        let reader = self.reader()?;
        let mut digest = Hasher::default();
        for table in [META, HOT, SLOTS, MEMORY] {
            digest.update([0]);
            each_u64_row(&reader, table, |key, value| {
                // The encoding of a block depends on the feature level at the time of its checkpoint.
                if table.name() == HOT.name() {
                    let plain = encode(TABLE, &hot::decode_block(key, value)?)?;
                    hash_row(&mut digest, &key.to_be_bytes(), &plain)
                } else {
                    hash_row(&mut digest, &key.to_be_bytes(), value)
                }
            })?;
        }

        for table in [PROFILES, WALLETS, POLICIES, COMPONENTS, UPLOADS] {
            digest.update([0]);
            each_bytes_row(&reader, table, |key, value| hash_row(&mut digest, key, value))?;
        }
        for table in [VALIDATORS, BATCHES, CONTENTS] {
            digest.update([0]);
            each_u64_row(&reader, table, |key, value| hash_row(&mut digest, &key.to_be_bytes(), value))?;
        }

        // Without rows, these tables add nothing: supers of earlier releases lack them, and must get the same digest.
        for table in [ANSWERED, PASTS, PAYOUTS, ATTACHMENTS] {
            each_u64_row(&reader, table, |key, value| hash_row(&mut digest, &key.to_be_bytes(), value))?;
        }
        each_bytes_row(&reader, USAGE, |key, value| hash_row(&mut digest, key, value))?;
        Ok(digest.finish())
    }
}

fn hash_row(digest: &mut Hasher, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
    digest.update([1]);
    for part in [key, value] {
        digest.update((part.len() as u64).to_be_bytes());
        digest.update(part);
    }
    Ok(())
}

fn not_a_snapshot(what: impl Display) -> StoreError {
    StoreError::NotASnapshot { what: what.to_string() }
}

fn read_failed(error: io::Error) -> StoreError {
    if error.kind() == io::ErrorKind::UnexpectedEof {
        not_a_snapshot("it ends too early")
    } else {
        not_a_snapshot(error)
    }
}

fn unknown_table() -> StoreError {
    not_a_snapshot("it has an unknown table")
}

/// The head of a snapshot, if it is complete and the expected one.
fn check_expected(spool: &Spool, cluster: &ClusterId, last: Option<LogPosition>) -> Result<Head, StoreError> {
    let head = check(spool)?;
    // A cluster has no id before it is created.
    if head.cluster != *cluster && head.cluster != ClusterId::default() {
        return Err(not_a_snapshot(format!("it belongs to the cluster {}, this store to {cluster}", head.cluster)));
    }
    if head.last_applied.applied != last {
        return Err(not_a_snapshot(format!(
            "its last log entry is {:?}, expected {last:?}",
            head.last_applied.applied
        )));
    }
    Ok(head)
}

/// The head of a snapshot whose digest matches. Only the first call for a spool reads all its bytes.
fn check(spool: &Spool) -> Result<Head, StoreError> {
    if !spool.is_verified() {
        check_digest(spool)?;
        spool.set_verified();
    }
    read_head(&mut SpoolReader::new(spool))
}

fn check_digest(spool: &Spool) -> Result<(), StoreError> {
    let unreadable = |error: io::Error| not_a_snapshot(error);
    let mut digest = Hasher::default();
    // A snapshot of this replica's store is packed by the first read. Before that, its length is 0.
    let first = spool.read(0, 1).map_err(unreadable)?;
    let end = match spool.len().checked_sub(32) {
        Some(end) if !first.is_empty() => end,
        Some(_) | None => return Err(not_a_snapshot("it is too short")),
    };

    let mut at = 0;
    while at < end {
        let piece =
            spool.read(at, PIECE_BYTES.min(usize::try_from(end - at).unwrap_or(PIECE_BYTES))).map_err(unreadable)?;
        if piece.is_empty() {
            return Err(not_a_snapshot("it is incomplete"));
        }
        at += piece.len() as u64;
        digest.update(&piece);
    }

    let digest = digest.finish().0;
    if spool.read(end, 32).map_err(unreadable)? != digest {
        return Err(not_a_snapshot("digest mismatch"));
    }
    Ok(())
}

fn read_head_bytes(from: &mut dyn Read) -> Result<Vec<u8>, StoreError> {
    if read_bytes(from, MAGIC.len(), MAGIC.len())? != MAGIC {
        return Err(not_a_snapshot("it does not begin with the magic bytes of a snapshot"));
    }
    let len = read_number(from)?;
    read_bytes(from, len, HEAD_MAX)
}

fn read_head(from: &mut dyn Read) -> Result<Head, StoreError> {
    let bytes = read_head_bytes(from)?;

    // First read only the fields that every format has, so that unknown fields of a newer format cause no error here.
    let mut decoder = minicbor::Decoder::new(&bytes);
    let format = decoder.array().and_then(|_| decoder.u16()).map_err(not_a_snapshot)?;
    if !(WITHOUT_LEVELS..=FORMAT).contains(&format) {
        let release = decoder.str().unwrap_or("(unknown)");
        return Err(not_a_snapshot(format!(
            "it has format {format}, created by release {release}; this release reads up to format \
             {FORMAT}: upgrade this node"
        )));
    }
    minicbor::decode(&bytes).map_err(not_a_snapshot)
}

/// Receives a row: position of its table, key, value.
type TakeRow<'a> = dyn FnMut(usize, Vec<u8>, Vec<u8>) -> Result<(), StoreError> + 'a;

/// Reads a snapshot up to its digest, and passes every row to `take_row`.
fn read_rows(from: &mut dyn Read, take_row: &mut TakeRow<'_>) -> Result<Head, StoreError> {
    let head = read_head(from)?;
    loop {
        let table = read_bytes(from, 1, 1)?.first().copied().unwrap_or(END);
        if table == END {
            return Ok(head);
        }

        let key_len = read_number(from)?;
        let value_len = read_number(from)?;
        let key = read_bytes(from, key_len, KEY_MAX)?;
        let value = read_bytes(from, value_len, ROW_MAX)?;
        take_row(usize::from(table), key, value)?;
    }
}

fn read_number(from: &mut dyn Read) -> Result<usize, StoreError> {
    let mut bytes = [0; 4];
    from.read_exact(&mut bytes).map_err(read_failed)?;
    Ok(u32::from_be_bytes(bytes) as usize)
}

fn read_bytes(from: &mut dyn Read, len: usize, max: usize) -> Result<Vec<u8>, StoreError> {
    if len > max {
        return Err(not_a_snapshot(format!("a part has {len} bytes, more than {max}")));
    }
    let mut bytes = vec![0; len];
    from.read_exact(&mut bytes).map_err(read_failed)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn tables_never_change_their_positions() {
        let name = |table: &Table| match table {
            Table::Numbered(table) => table.name().to_owned(),
            Table::Named(table) => table.name().to_owned(),
        };
        let names: Vec<_> = TABLES.iter().map(|table| name(table)[..2].to_owned()).collect();
        let expected = "02 04 06 10 20 21 22 28 03 05 07 08 09 23 24 25 26 27 12 13 14 15 29 30 31 32 33 34 61 35 36 37 63 38 70 71 39 72 73 74 75 78 79";
        assert_eq!(names.join(" "), expected);
    }
}
