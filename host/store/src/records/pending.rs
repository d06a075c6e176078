//! Stores a batch before a validator signs it: its records, and the root to sign.

use kernel::base::id::Digest;
use kernel::records::order::BatchContents;
use redb::{ReadableDatabase, ReadableTable};

use super::rows::{decode_signed_root, encode_signed_root, signed_key};
use super::{Records, Tables};
use crate::error::{StoreError, disk_error};
use crate::rows::{decode, encode};
use crate::tables::PENDING_CONTENTS;

const TABLE: &str = "bodies";
/// Maximum number of pending batches in a list. No setting allows more.
const PENDING: usize = 65_536;

/// A batch to be signed.
#[derive(Clone, Copy, Debug)]
pub struct PendingBatch<'a> {
    /// Its number.
    pub batch: u64,
    /// Number of the attempt to sign the batch, from 0.
    pub attempt: u32,
    /// The root to be signed.
    pub root: Digest,
    /// Its records, and the signed messages in which nodes forwarded them.
    pub contents: &'a BatchContents,
}

/// Whether a batch may be signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignPermission {
    /// Sign: records and root are on disk.
    Sign,
    /// Do not sign, and raise an alarm: in this attempt, the validator has already signed this other root. Nothing was
    /// written.
    ConflictingRoot(Digest),
    /// Do not sign: the batch is sealed, and no signed root of this attempt is stored. Nothing was written.
    AlreadySealed,
}

impl Records {
    /// Stores a batch before it is signed: its records and the root to sign, in one durable transaction.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`]: nothing may be signed.
    pub fn persist_pending(
        &self,
        batch: u64,
        attempt: u32,
        root: Digest,
        contents: &BatchContents,
    ) -> Result<SignPermission, StoreError> {
        let permissions = self.persist_pending_many(&[PendingBatch { batch, attempt, root, contents }])?;
        permissions.first().copied().ok_or_else(|| StoreError::damaged("signed", batch, "there is no answer"))
    }

    /// Stores several batches in one durable transaction; returns an answer for each, in order. If everything is stored
    /// already, nothing is written.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`]: nothing may be signed.
    pub fn persist_pending_many(&self, batches: &[PendingBatch<'_>]) -> Result<Vec<SignPermission>, StoreError> {
        self.persist_and_seal(batches, &[], 0).map(|(permissions, _)| permissions)
    }

    /// The contents of a stored batch that is not sealed.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`].
    pub fn contents(&self, batch: u64) -> Result<Option<BatchContents>, StoreError> {
        let table = self
            .open_file()?
            .database
            .begin_read()
            .map_err(disk_error)?
            .open_table(PENDING_CONTENTS)
            .map_err(disk_error)?;
        table.get(batch).map_err(disk_error)?.map(|row| decode(TABLE, batch, row.value())).transpose()
    }

    /// The stored batches that are not sealed, ascending. Returns at most 65,536, because no more can be pending.
    ///
    /// # Errors
    /// [`StoreError::MustReopen`].
    pub fn pending(&self) -> Result<Vec<u64>, StoreError> {
        let table = self
            .open_file()?
            .database
            .begin_read()
            .map_err(disk_error)?
            .open_table(PENDING_CONTENTS)
            .map_err(disk_error)?;
        let rows = table.iter().map_err(disk_error)?.take(PENDING);
        rows.map(|row| row.map(|(key, _)| key.value()).map_err(disk_error)).collect()
    }
}

impl Tables<'_> {
    pub(super) fn persist_pending(
        &mut self,
        pending: &PendingBatch<'_>,
        written: &mut bool,
    ) -> Result<SignPermission, StoreError> {
        let key = signed_key(pending.batch, pending.attempt);
        let row = self.signed.get(key.as_slice()).map_err(disk_error)?;
        let signed = row.map(|row| decode_signed_root(&key, row.value())).transpose()?;
        if let Some(root) = signed.filter(|root| *root != pending.root) {
            return Ok(SignPermission::ConflictingRoot(root));
        }
        if self.is_sealed(pending.batch)? {
            return Ok(if signed.is_some() { SignPermission::Sign } else { SignPermission::AlreadySealed });
        }
        if signed.is_none() {
            self.signed
                .insert(key.as_slice(), encode_signed_root(&key, pending.root).as_slice())
                .map_err(disk_error)?;
            *written = true;
        }
        if self.pending_contents.get(pending.batch).map_err(disk_error)?.is_none() {
            self.pending_contents
                .insert(pending.batch, encode(TABLE, pending.contents)?.as_slice())
                .map_err(disk_error)?;
            *written = true;
        }
        Ok(SignPermission::Sign)
    }
}
