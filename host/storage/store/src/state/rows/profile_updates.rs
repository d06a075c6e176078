//! A journal of changed profiles, from feature level 4 on.
//!
//! A round changes the reason of each member that misses it or returns. These profiles are scattered over their table,
//! so each would cost a page. Instead a commit appends them here, as one row. When the journal has grown large, it is
//! merged into the table, where one page then takes many changes.
//!
//! Invariants: the journal has only members that the table has too, with the same number. It never leaves this file:
//! snapshots, keyframes and digests contain the merged rows.

use std::collections::BTreeMap;

use kernel::NodeId;
use kernel::model::members::Profile;
use minicbor::bytes::ByteVec;
use redb::{ReadableTable, ReadableTableMetadata as _, WriteTransaction};

use crate::disk::encoding::{decode, encode};
use crate::disk::tables::{PROFILE_UPDATES, PROFILES};
use crate::error::{StoreError, disk_error};
use crate::state::rows::pack::{self, Packer};

const TABLE: &str = "profile updates";
/// The journal is merged when it has this many changes per member.
const CHANGES_PER_MEMBER: u64 = 2;
/// The journal is also merged at this number of changes, which limits the memory of its readers.
const MAX_CHANGES: u64 = 200_000;

/// Keys and encoded profiles.
type Updates = Vec<(ByteVec, ByteVec)>;

/// Stores the profiles of a commit that deletes none.
pub(crate) fn append(
    transaction: &WriteTransaction,
    packer: &mut Packer,
    rows: &[(&NodeId, &Profile)],
) -> Result<(), StoreError> {
    let mut profiles = transaction.open_table(PROFILES)?;
    let mut journal = transaction.open_table(PROFILE_UPDATES)?;
    let before = journal.last()?.map_or(0, |(count, _)| count.value());
    let is_full = before + rows.len() as u64 > (profiles.len()? * CHANGES_PER_MEMBER).min(MAX_CHANGES);
    if is_full {
        move_all(&mut journal, &mut profiles)?;
    }

    let mut updates = Updates::new();
    for (node, row) in rows {
        let key = node.0.as_slice();
        let bytes = encode(TABLE, row)?;
        if !is_full && profiles.get(key)?.is_some() {
            updates.push((key.to_vec().into(), bytes.into()));
        } else {
            profiles.insert(key, bytes.as_slice())?;
        }
    }

    if !updates.is_empty() {
        let row = packer.pack(&encode(TABLE, &updates)?);
        journal.insert(before + updates.len() as u64, row.as_slice())?;
    }
    Ok(())
}

/// Empties the journal into the table of profiles. Call it before that table is written directly.
pub(crate) fn merge(transaction: &WriteTransaction) -> Result<(), StoreError> {
    let mut journal = transaction.open_table(PROFILE_UPDATES)?;
    move_all(&mut journal, &mut transaction.open_table(PROFILES)?)
}

fn move_all(
    journal: &mut redb::Table<'_, u64, &'static [u8]>,
    profiles: &mut redb::Table<'_, &'static [u8], &'static [u8]>,
) -> Result<(), StoreError> {
    for (key, row) in latest(journal)? {
        profiles.insert(key.as_slice(), row.as_slice())?;
    }
    journal.retain(|_, _| false).map_err(disk_error)
}

/// The latest encoded profile of each key in the journal.
pub(super) fn latest(
    journal: &impl ReadableTable<u64, &'static [u8]>,
) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, StoreError> {
    let mut latest = BTreeMap::new();
    for entry in journal.iter()? {
        let (count, row) = entry?;
        let updates: Updates = decode(TABLE, count.value(), &pack::unpack(TABLE, count.value(), row.value())?)?;
        latest.extend(updates.into_iter().map(|(key, row)| (key.into(), row.into())));
    }
    Ok(latest)
}
