//! All tables of the files, with their numbers. Numbers and names are stored: a number never gets another meaning, and
//! a changed encoding gets a new table.
//!
//! Keys and values are `u64` or byte strings, so that they do not depend on the engine's own encodings. The only
//! exceptions are the `IndexTable`s. Numbers in byte strings are big-endian, so that keys sort by number. Where possible, keys
//! sort by time, because inserts at the end of a table are cheap.

use std::collections::BTreeSet;

use redb::{ReadTransaction, TableDefinition, TableHandle, WriteTransaction};

use crate::error::StoreError;

/// A table with numbers as keys.
pub(crate) type U64Table = TableDefinition<'static, u64, &'static [u8]>;
/// A table with byte strings as keys.
pub(crate) type BytesTable = TableDefinition<'static, &'static [u8], &'static [u8]>;
/// An index of records: the first 8 bytes of a key, a number of the record's batch, its position in the batch → nothing.
pub(crate) type IndexTable = TableDefinition<'static, (u64, u64, u32), ()>;

/// 0 → format and release; 1 → size of history in bytes.
pub(crate) const ABOUT: U64Table = TableDefinition::new("01 about");

// The state. These tables are read completely when the node starts.

/// 0 → `Meta`.
pub(crate) const META: U64Table = TableDefinition::new("02 meta");
/// Node → `Profile`.
pub(crate) const PROFILES: BytesTable = TableDefinition::new("03 profiles");
/// Member number / 256 → numbers and `Hot` of those members.
pub(crate) const HOT: U64Table = TableDefinition::new("04 hot");
/// Key → `Wallet`.
pub(crate) const WALLETS: BytesTable = TableDefinition::new("05 wallets");
/// Number of the slot → `SlotRow`.
pub(crate) const SLOTS: U64Table = TableDefinition::new("06 slots");
/// Digest → `PolicyRow`.
pub(crate) const POLICIES: BytesTable = TableDefinition::new("07 policies");
/// Digest → the component's bytes.
pub(crate) const COMPONENTS: BytesTable = TableDefinition::new("08 components");
/// Digest, offset → size, and a part of the bytes received so far.
pub(crate) const UPLOADS: BytesTable = TableDefinition::new("09 uploads");
/// Slot, active or previous policy, member number / 256 → policy memory of those members.
pub(crate) const MEMORY: U64Table = TableDefinition::new("10 memory");
/// 0 → position of the last applied log entry, and the members of the group at that point.
pub(crate) const LAST_APPLIED: U64Table = TableDefinition::new("11 mark");
/// 0 → `Validators`.
pub(crate) const VALIDATORS: U64Table = TableDefinition::new("12 validators");
/// Number of the batch → `Batch`.
pub(crate) const BATCHES: U64Table = TableDefinition::new("13 batches");
/// Number of a batch that is not sealed → its `BatchContents`.
pub(crate) const CONTENTS: U64Table = TableDefinition::new("14 contents");
/// Log index → `AnsweredRequest`.
pub(crate) const ANSWERED: U64Table = TableDefinition::new("15 answered");
/// Member number / 256 → numbers and `Past` of those members.
pub(crate) const PASTS: U64Table = TableDefinition::new("61 pasts");
/// Number of changes up to and including this row → profiles that replace those in `PROFILES`, deflated.
pub(crate) const PROFILE_UPDATES: U64Table = TableDefinition::new("62 profile updates");
/// Number of the payout → `Payout`.
pub(crate) const PAYOUTS: U64Table = TableDefinition::new("63 payouts");
/// Log index → `Attachment`.
pub(crate) const ATTACHMENTS: U64Table = TableDefinition::new("73 attachments");
/// Day since 1970, author → `Usage`.
pub(crate) const USAGE: BytesTable = TableDefinition::new("74 usage");

// History. These tables are read page by page.

/// Log index → command, deflated.
pub(crate) const ENTRIES: U64Table = TableDefinition::new("20 entries");
/// Round → `RoundRecord` without its columns.
pub(crate) const ROUNDS: U64Table = TableDefinition::new("21 rounds");
/// Round → the columns of its `RoundRecord`, deflated.
pub(crate) const COLUMNS: U64Table = TableDefinition::new("22 columns");
/// Round, log index, node → `Move`.
pub(crate) const MOVES: BytesTable = TableDefinition::new("23 moves");
/// Node, round, log index → nothing: the moves of a node.
pub(crate) const MOVES_BY_NODE: BytesTable = TableDefinition::new("24 moves of");
/// Log index, part → `LedgerLine`.
pub(crate) const LINES: BytesTable = TableDefinition::new("25 lines");
/// Key, log index, part → nothing: the lines of a node's or wallet's accounts.
pub(crate) const LINES_BY_KEY: BytesTable = TableDefinition::new("26 lines of");
/// Log index, part → `ChangeLogEntry`.
pub(crate) const CHANGES: BytesTable = TableDefinition::new("27 changes");
/// Log index → every row of the state after this entry, deflated, or a list of `KEYFRAME_BLOCKS`.
pub(crate) const KEYFRAMES: U64Table = TableDefinition::new("28 keyframes");
/// Log index of its first round → `Day`: deleted rounds whose points are added up.
pub(crate) const DAYS: U64Table = TableDefinition::new("29 days");
/// Key of a day, block of members → their points in that day, deflated.
pub(crate) const DAY_POINTS: BytesTable = TableDefinition::new("30 day points");
/// Keys and numbers of removed members; `past_member.rs` has the rows.
pub(crate) const PAST_MEMBERS: BytesTable = TableDefinition::new("31 past members");
/// Digest → the log index at which the policy was dropped, and its `PolicyRow`.
pub(crate) const PAST_POLICIES: BytesTable = TableDefinition::new("32 past policies");
/// The log index at which it was dropped, digest → the component's bytes.
pub(crate) const PAST_COMPONENTS: BytesTable = TableDefinition::new("33 past components");
/// Node, number of its ban → `BanRecord`.
pub(crate) const BANS: BytesTable = TableDefinition::new("34 bans");
/// Log index of its last round → `Subtotal`: a day up to the end of a quarter of an hour.
pub(crate) const SUBTOTALS: U64Table = TableDefinition::new("35 subtotals");
/// Key of a subtotal, block of members → their points in that subtotal, deflated.
pub(crate) const SUBTOTAL_POINTS: BytesTable = TableDefinition::new("36 subtotal points");
/// Log index of a restore → `LostTime`.
pub(crate) const RESTORES: U64Table = TableDefinition::new("37 restores");
/// Number of the payout, block of rows → its `PayoutRow`s, deflated. They are never deleted.
pub(crate) const PAYOUT_ROWS: U64Table = TableDefinition::new("38 payout rows");
/// Day since 1970 → `PresenceDay`.
pub(crate) const PRESENCE: U64Table = TableDefinition::new("39 presence");
/// Running number → a piece of a large row of `ENTRIES`.
pub(crate) const ENTRY_PIECES: U64Table = TableDefinition::new("70 entry pieces");
/// Running number → a piece of a large row of `KEYFRAMES` or `KEYFRAME_BLOCKS`.
pub(crate) const KEYFRAME_PIECES: U64Table = TableDefinition::new("71 keyframe pieces");
/// Digest → the number of keyframes that have this block of rows, and the block, deflated.
pub(crate) const KEYFRAME_BLOCKS: BytesTable = TableDefinition::new("78 keyframe blocks");
/// Log index → the dictionary of the settlements from that entry on.
pub(crate) const DICTIONARIES: U64Table = TableDefinition::new("79 dictionaries");
/// Day since 1970 × 2³² + block of members → their rounds up, down and unknown on that day.
pub(crate) const MEMBER_PRESENCE: U64Table = TableDefinition::new("72 member presence");
/// Log index, member number → `OutageRow`.
pub(crate) const OUTAGES: BytesTable = TableDefinition::new("75 outages");

// The file of the log, which has `ABOUT` too.

/// Log index → checksum and entry.
pub(crate) const LOG: U64Table = TableDefinition::new("40 log");
/// The vote, the identity of the replica, and other values besides the entries; `log.rs` has the keys.
pub(crate) const LOG_META: U64Table = TableDefinition::new("41 log meta");

// The index of users' records, which has `ABOUT` too.

/// 0 → genesis of the cluster; 1 → totals; and other single values, whose keys `records/rows.rs` has.
pub(crate) const RECORDS_META: U64Table = TableDefinition::new("50 records meta");
/// Batch, attempt → the root that this validator signed, and a checksum.
pub(crate) const SIGNED: BytesTable = TableDefinition::new("51 signed");
/// Number of a batch that is not sealed → its `BatchContents`. Only in format 1, and during its migration.
pub(crate) const PENDING_CONTENTS: U64Table = TableDefinition::new("52 bodies");
/// Log index of the seal → `SealedBatch`. Only in format 1, and during its migration.
pub(crate) const SEALED: U64Table = TableDefinition::new("53 sealed");
/// Log index of the seal → header of the sealed batch, without its records.
pub(crate) const SEALED_HEADS: U64Table = TableDefinition::new("54 sealed heads");
/// Batch → log index of its seal.
pub(crate) const SEALED_BY_BATCH: U64Table = TableDefinition::new("55 sealed of");
/// First sequence number of a sealed batch → log index of its seal, and its number of records.
pub(crate) const SEQUENCES: U64Table = TableDefinition::new("56 sequences");
/// Sealed batch whose rows in `SIGNED` are still to be deleted → nothing.
pub(crate) const EXPIRING_ROOTS: U64Table = TableDefinition::new("58 spent");
/// By digest; a batch's number is the log index of its seal.
pub(crate) const DIGESTS: IndexTable = TableDefinition::new("59 digests");
/// Log index of a seal whose records may not all be in `DIGESTS` → the first 8 bytes of their digests, in order.
pub(crate) const UNINDEXED: U64Table = TableDefinition::new("60 not indexed");
/// Log index of the seal → `SealedLocation`.
pub(crate) const SEALED_LOCATIONS: U64Table = TableDefinition::new("61 sealed locations");
/// Number of a batch that is not sealed → the `Location` of its `BatchContents`.
pub(crate) const PENDING_LOCATIONS: U64Table = TableDefinition::new("62 pending locations");
/// Number of a segment → its `End` at the last checkpoint.
pub(crate) const SEGMENTS: U64Table = TableDefinition::new("63 segments");
/// Number of a segment → the total length of its batches that are still stored. There is no row if that is 0.
pub(crate) const SEGMENT_USE: U64Table = TableDefinition::new("64 segment use");
/// By author; a batch's number is its first sequence number.
pub(crate) const AUTHORS: IndexTable = TableDefinition::new("80 authors");
/// As `UNINDEXED`, for `AUTHORS`.
pub(crate) const UNINDEXED_AUTHORS: U64Table = TableDefinition::new("81 authors not indexed");
/// By the digest of the body; a batch's number is its first sequence number.
pub(crate) const BODIES: IndexTable = TableDefinition::new("82 body digests");
/// As `UNINDEXED`, for `BODIES`.
pub(crate) const UNINDEXED_BODIES: U64Table = TableDefinition::new("83 body digests not indexed");
/// The first of consecutive sequence numbers that are stored → the last one.
pub(crate) const STORED_RANGES: U64Table = TableDefinition::new("84 stored ranges");
/// First sequence number of a batch that has an earlier time than the batch before it → nothing.
pub(crate) const TIME_REWINDS: U64Table = TableDefinition::new("85 time rewinds");
/// Log index of a seal whose refused bodies are still to be dropped → their bytes.
pub(crate) const REFUSED_BODIES: U64Table = TableDefinition::new("86 refused bodies");

/// The tables of a state with numbers as keys.
const NUMBERED: [U64Table; 27] = [
    ABOUT,
    META,
    HOT,
    SLOTS,
    MEMORY,
    LAST_APPLIED,
    ENTRIES,
    ROUNDS,
    COLUMNS,
    KEYFRAMES,
    VALIDATORS,
    BATCHES,
    CONTENTS,
    ANSWERED,
    DAYS,
    PASTS,
    PROFILE_UPDATES,
    SUBTOTALS,
    RESTORES,
    PAYOUTS,
    PAYOUT_ROWS,
    ENTRY_PIECES,
    KEYFRAME_PIECES,
    PRESENCE,
    MEMBER_PRESENCE,
    ATTACHMENTS,
    DICTIONARIES,
];
/// The tables of a state with byte strings as keys.
const NAMED: [BytesTable; 19] = [
    PROFILES,
    WALLETS,
    POLICIES,
    COMPONENTS,
    UPLOADS,
    MOVES,
    MOVES_BY_NODE,
    LINES,
    LINES_BY_KEY,
    CHANGES,
    DAY_POINTS,
    PAST_MEMBERS,
    PAST_POLICIES,
    PAST_COMPONENTS,
    BANS,
    SUBTOTAL_POINTS,
    USAGE,
    OUTAGES,
    KEYFRAME_BLOCKS,
];

/// Creates all tables of a state that do not exist yet, so that readers never miss one.
pub(crate) fn create_all(transaction: &WriteTransaction) -> Result<(), StoreError> {
    for table in NUMBERED {
        transaction.open_table(table)?;
    }
    for table in NAMED {
        transaction.open_table(table)?;
    }
    Ok(())
}

/// Whether a state has all tables. Files of earlier releases may lack some.
pub(crate) fn all_exist(reader: &ReadTransaction) -> Result<bool, StoreError> {
    let existing: BTreeSet<String> = reader.list_tables()?.map(|table| table.name().to_owned()).collect();
    let mut names = NUMBERED.iter().map(TableHandle::name).chain(NAMED.iter().map(TableHandle::name));
    Ok(names.all(|name| existing.contains(name)))
}
