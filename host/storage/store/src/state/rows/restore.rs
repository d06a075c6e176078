//! The time between a backup and its restore. Whatever the cluster did in that time is lost, so sums that overlap it may
//! be smaller than they once were. These rows are stored permanently.

use kernel::{Command, Meta};
use minicbor::{Decode, Encode};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::tables::RESTORES;
use crate::error::StoreError;
use crate::state::commit::AppliedCommand;
use crate::state::history::put_numbered;
use crate::state::rows::meta;

const TABLE: &str = "restores";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LostTime {
    /// The cluster's time in the backup, ms since 1970.
    #[n(0)]
    pub(crate) from_ms: u64,
    /// The cluster's time after the restore.
    #[n(1)]
    pub(crate) to_ms: u64,
}

/// Stores the lost time if one of the entries is a restore. Call it before `after` replaces the stored row.
pub(crate) fn write_if_among(
    transaction: &WriteTransaction,
    entries: &[AppliedCommand<'_>],
    after: &Meta,
) -> Result<(), StoreError> {
    if let Some(restore) = entries.iter().find(|entry| matches!(entry.command, Command::Restore(_)))
        && let Some(before) = meta::stored(transaction)?.filter(|before| before.cluster != after.cluster)
    {
        let lost = LostTime { from_ms: before.stamp_ms, to_ms: after.stamp_ms };
        put_numbered(transaction, RESTORES, restore.index.0, &encode(TABLE, &lost)?)?;
    }
    Ok(())
}

/// The lost times of all restores, oldest first.
pub(crate) fn read_all(reader: &ReadTransaction) -> Result<Vec<LostTime>, StoreError> {
    let mut all = Vec::new();
    each_u64_row(reader, RESTORES, |key, row| decode(TABLE, key, row).map(|lost| all.push(lost)))?;
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_is_fixed() {
        assert_eq!(encode(TABLE, &LostTime { from_ms: 1, to_ms: 2 }).unwrap(), [0x82, 1, 2]);
    }
}
