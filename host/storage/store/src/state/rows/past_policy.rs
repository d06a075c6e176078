//! Policies that the state has dropped. Past decisions are explained and repeated with them.

use kernel::model::policies::PolicyRow;
use kernel::{Digest, LogIndex};
use redb::{ReadableTable, ReadableTableMetadata, WriteTransaction};

use crate::Store;
use crate::disk::encoding::{decode, encode};
use crate::disk::tables::{PAST_POLICIES, POLICIES};
use crate::error::StoreError;

const TABLE: &str = "past policies";
/// Maximum number of stored policies: one a day for more than ten years. They outlive their rounds, as bans do.
const MAX_POLICIES: u64 = 4_096;

/// Stores a policy that was dropped at a log index.
pub(crate) fn write_policy(
    transaction: &WriteTransaction,
    index: LogIndex,
    digest: &Digest,
    row: &PolicyRow,
) -> Result<(), StoreError> {
    let mut table = transaction.open_table(PAST_POLICIES)?;
    table.insert(digest.0.as_slice(), encode(TABLE, &(index, row))?.as_slice())?;
    if table.len()? <= MAX_POLICIES {
        return Ok(());
    }

    let mut dropped = Vec::new();
    for row in table.iter()? {
        let (key, row) = row?;
        let (index, _): (LogIndex, PolicyRow) = decode(TABLE, "(oldest)", row.value())?;
        dropped.push((index, key.value().to_vec()));
    }
    if let Some((_, oldest)) = dropped.iter().min() {
        table.remove(oldest.as_slice())?;
    }
    Ok(())
}

impl Store {
    /// A policy of the state, or one that the state has dropped. Those dropped below feature level 3 are not stored.
    pub fn past_policy(&self, digest: Digest) -> Result<Option<PolicyRow>, StoreError> {
        let reader = self.reader()?;
        let key = digest.0.as_slice();
        if let Some(row) = reader.open_table(POLICIES)?.get(key)? {
            return decode(TABLE, digest, row.value()).map(Some);
        }

        let row = reader.open_table(PAST_POLICIES)?.get_owned(key)?;
        row.map(|row| decode(TABLE, digest, row.value()).map(|(_, row): (LogIndex, PolicyRow)| row)).transpose()
    }
}
