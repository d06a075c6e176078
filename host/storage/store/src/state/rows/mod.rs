//! One file per row type: its key, its encoding, and how it is written and read. Each has a round-trip test, and the
//! hash of a fixed sample's encoding. If that hash changes, existing files can no longer be read. The change then needs
//! a new table or a new format, and a commit of its own.

pub(crate) mod answered;
pub(crate) mod attachment;
pub(crate) mod batch;
pub(crate) mod component;
pub(crate) mod contents;
pub(crate) mod hot;
mod hot_columns;
pub(crate) mod memory;
pub(crate) mod meta;
pub(crate) mod pasts;
pub(crate) mod payout;
pub(crate) mod policy;
pub(crate) mod profile;
pub(crate) mod profile_updates;
pub(crate) mod slot;
pub(crate) mod upload;
pub(crate) mod usage;
pub(crate) mod validators;
pub(crate) mod wallet;

pub(crate) mod ban;
pub(crate) mod change;
pub(crate) mod checkpoint;
mod columnar;
pub(crate) mod day;
pub(crate) mod dictionary;
pub(crate) mod entry;
pub(crate) mod keyframe;
pub(crate) mod last_applied;
pub(crate) mod line;
pub(crate) mod moved;
pub(crate) mod outage;
pub(crate) mod pack;
pub(crate) mod past_component;
pub(crate) mod past_member;
pub(crate) mod past_owner;
pub(crate) mod past_policy;
pub(crate) mod pieces;
pub(crate) mod presence;
pub(crate) mod replaced_key;
pub(crate) mod restore;
pub(crate) mod round;
pub(crate) mod settlement;
pub(crate) mod subtotal;
pub(crate) mod sums;

use std::collections::BTreeMap;

use kernel::RowWrite;
use redb::{ReadTransaction, ReadableTable, TableHandle as _};

use crate::disk::tables::{BytesTable, PROFILE_UPDATES, PROFILES};
use crate::error::StoreError;

/// Passes every row of the state to `take`, in the order in which they can be loaded.
pub(crate) fn load_all(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    meta::load(reader, take)?;
    profile::load(reader, take)?;
    hot::load(reader, take)?;
    pasts::load(reader, take)?;
    wallet::load(reader, take)?;
    slot::load(reader, take)?;
    policy::load(reader, take)?;
    component::load(reader, take)?;
    upload::load(reader, take)?;
    memory::load(reader, take)?;
    validators::load(reader, take)?;
    batch::load(reader, take)?;
    contents::load(reader, take)?;
    usage::load(reader, take)?;
    payout::load(reader, take)?;
    attachment::load(reader, take)?;
    answered::load(reader, take)
}

/// Calls `take_row` for every row of a table with byte strings as keys. Profiles include their
/// [updates](profile_updates).
pub(crate) fn each_bytes_row(
    reader: &ReadTransaction,
    table: BytesTable,
    mut take_row: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let updates = updated_rows(reader, table)?;
    for entry in reader.open_table(table)?.iter()? {
        let (key, value) = entry?;
        take_row(key.value(), updates.get(key.value()).map_or(value.value(), Vec::as_slice))?;
    }
    Ok(())
}

/// The values that replace those in a table, by key. Only profiles have such [updates](profile_updates).
pub(crate) fn updated_rows(
    reader: &ReadTransaction,
    table: BytesTable,
) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, StoreError> {
    if table.name() != PROFILES.name() {
        return Ok(BTreeMap::new());
    }
    profile_updates::latest(&reader.open_table(PROFILE_UPDATES)?)
}
