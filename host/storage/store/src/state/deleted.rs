//! Moves rows that the state deletes to history, because stored rounds still refer to them.

use std::collections::BTreeMap;

use kernel::model::members::Profile;
use kernel::{FeatureLevel, LogIndex, RowWrite};
use redb::{Database, ReadableTable, WriteTransaction};

use crate::disk::encoding::decode;
use crate::disk::file_format::HistoryBytes;
use crate::disk::tables::{BytesTable, COMPONENTS, POLICIES, PROFILES};
use crate::error::StoreError;
use crate::state::rows::replaced_key::{self, Replacement};
use crate::state::rows::{past_component, past_member, past_policy};

/// Stores the members, keys, policies and components that `writes` delete. Call it before the writes are stored. `index` is
/// the last log index of the commit.
pub(crate) fn move_to_history(
    database: &Database,
    transaction: &WriteTransaction,
    writes: &[RowWrite],
    replacements: &BTreeMap<usize, Replacement>,
    level: FeatureLevel,
    index: LogIndex,
    bytes: &mut HistoryBytes,
) -> Result<(), StoreError> {
    let stored = |table: BytesTable, key: &[u8]| -> Result<Option<Vec<u8>>, StoreError> {
        let table = transaction.open_table(table)?;
        Ok(table.get(key)?.map(|row| row.value().to_vec()))
    };

    // A replica that catches up may create and delete a row in one commit. Such a row is never in its table.
    let mut numbers = BTreeMap::new();
    let mut policies = BTreeMap::new();
    let mut components = BTreeMap::new();
    for (at, write) in writes.iter().enumerate() {
        if let RowWrite::Profile(node, row) = write {
            if let Some(row) = row {
                numbers.insert(node, row.number);
                continue;
            }

            let old: Option<Profile> =
                stored(PROFILES, &node.0)?.map(|row| decode("profiles", node, &row)).transpose()?;
            if let Some(number) = numbers.get(node).copied().or(old.map(|row| row.number)) {
                *bytes.statements.get_or_insert(0) += match replacements.get(&at) {
                    Some(replacement) => replaced_key::write(transaction, number, replacement)?,
                    None => past_member::write(transaction, index, node, number)?,
                };
            }
        } else if let RowWrite::Policy(digest, row) = write {
            if let Some(row) = row {
                policies.insert(digest, &**row);
                continue;
            }

            let old = stored(POLICIES, &digest.0)?.map(|row| decode("policies", digest, &row)).transpose()?;
            if let Some(row) = policies.get(digest).copied().or(old.as_ref()) {
                past_policy::write_policy(transaction, index, digest, row)?;
            }
        } else if let RowWrite::Component(digest, row) = write {
            if let Some(row) = row {
                components.insert(digest, &**row);
                continue;
            }

            let old = stored(COMPONENTS, &digest.0)?;
            if let Some(row) = components.get(digest).copied().or(old.as_deref()) {
                bytes.span += past_component::write(database, transaction, level, index, *digest, row)?;
            }
        }
    }
    Ok(())
}
