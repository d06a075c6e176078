//! All tables of the file of records, opened in one write transaction.

use kernel::base::id::LogIndex;
use redb::{ReadableTable, Table, WriteTransaction};

use super::index::{DigestEntry, IndexChanges};
use super::rows::{self, Head, Tally};
use crate::error::{StoreError, disk_error};
use crate::tables::{
    DIGESTS, EXPIRING_ROOTS, PENDING_CONTENTS, RECORDS_META, SEALED, SEALED_BY_BATCH, SEALED_HEADS, SEQUENCES, SIGNED,
    UNINDEXED,
};

type NumberedRows<'t> = Table<'t, u64, &'static [u8]>;
type NamedRows<'t> = Table<'t, &'static [u8], &'static [u8]>;

pub(crate) struct Tables<'t> {
    pub(crate) meta: NumberedRows<'t>,
    pub(crate) signed: NamedRows<'t>,
    pub(crate) pending_contents: NumberedRows<'t>,
    pub(crate) sealed: NumberedRows<'t>,
    pub(crate) heads: NumberedRows<'t>,
    pub(crate) sealed_by_batch: NumberedRows<'t>,
    pub(crate) sequences: NumberedRows<'t>,
    pub(crate) digests: Table<'t, DigestEntry, ()>,
    pub(crate) unindexed: NumberedRows<'t>,
    pub(crate) expiring_roots: NumberedRows<'t>,
    /// Changes that the index in memory needs because of this transaction.
    pub(crate) changes: IndexChanges,
}

impl<'t> Tables<'t> {
    pub(crate) fn open(transaction: &'t WriteTransaction) -> Result<Self, StoreError> {
        Ok(Self {
            meta: transaction.open_table(RECORDS_META).map_err(disk_error)?,
            signed: transaction.open_table(SIGNED).map_err(disk_error)?,
            pending_contents: transaction.open_table(PENDING_CONTENTS).map_err(disk_error)?,
            sealed: transaction.open_table(SEALED).map_err(disk_error)?,
            heads: transaction.open_table(SEALED_HEADS).map_err(disk_error)?,
            sealed_by_batch: transaction.open_table(SEALED_BY_BATCH).map_err(disk_error)?,
            sequences: transaction.open_table(SEQUENCES).map_err(disk_error)?,
            digests: transaction.open_table(DIGESTS).map_err(disk_error)?,
            unindexed: transaction.open_table(UNINDEXED).map_err(disk_error)?,
            expiring_roots: transaction.open_table(EXPIRING_ROOTS).map_err(disk_error)?,
            changes: IndexChanges::default(),
        })
    }

    /// Whether a batch is known to be sealed. After the batch is pruned, this is known only as long as its signed roots
    /// are stored.
    pub(crate) fn is_sealed(&self, batch: u64) -> Result<bool, StoreError> {
        Ok(self.sealed_by_batch.get(batch).map_err(disk_error)?.is_some()
            || self.expiring_roots.get(batch).map_err(disk_error)?.is_some())
    }

    /// The first seal after a log index.
    pub(crate) fn head_after(&self, at: LogIndex) -> Result<Option<(LogIndex, Head)>, StoreError> {
        let Some(first) = at.0.checked_add(1) else { return Ok(None) };
        let Some(row) = self.heads.range(first..).map_err(disk_error)?.next() else { return Ok(None) };
        let (key, row) = row.map_err(disk_error)?;
        let key = key.value();
        Ok(Some((LogIndex(key), rows::decode_head(key, row.value())?)))
    }

    /// Advances [`Tally::complete`] over consecutive seals, up to the first gap.
    pub(crate) fn advance(&self, tally: &mut Tally) -> Result<(), StoreError> {
        while let Some((at, head)) = self.head_after(tally.complete)? {
            if head.previous > tally.complete {
                break;
            }
            tally.complete = at;
        }
        Ok(())
    }

    /// Marks a batch as sealed: deletes its pending records, and schedules its signed roots for deletion. Returns
    /// whether anything changed.
    pub(crate) fn mark_sealed(&mut self, batch: u64) -> Result<bool, StoreError> {
        let had_records = self.pending_contents.remove(batch).map_err(disk_error)?.is_some();
        let (first, last) = (rows::signed_key(batch, 0), rows::signed_key(batch, u32::MAX));
        let signed =
            self.signed.range::<&[u8]>(first.as_slice()..=last.as_slice()).map_err(disk_error)?.next().is_some();
        let is_new = signed && self.expiring_roots.insert(batch, [].as_slice()).map_err(disk_error)?.is_none();
        Ok(had_records || is_new)
    }
}
