//! Stores a batch before a validator signs it: its records, and the root to sign.

use kernel::Digest;
use kernel::model::records::{BatchContents, SealedRecord};

use super::Records;
use super::change::RecordsTransaction;
use super::rows::{self, Location, decode_signed_root, encode_signed_root, signed_key};
use super::view::{ALL, Key, Table};
use crate::Direction;
use crate::error::StoreError;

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
    /// Do not sign: [`Records::can_store`] has found other records under its numbers. Nothing was written.
    NumbersTaken,
}

impl Records {
    /// Stores a batch before it is signed: its records and the root to sign, in one durable write.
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

    /// Stores several batches in one durable write; returns an answer for each, in order. If everything is stored
    /// already, nothing is written.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`]: nothing may be signed.
    pub fn persist_pending_many(&self, batches: &[PendingBatch<'_>]) -> Result<Vec<SignPermission>, StoreError> {
        self.persist_and_seal(batches, &[], 0).map(|(permissions, _)| permissions)
    }

    /// Whether the numbers of a batch are free, or belong to the same records. Otherwise the supers have lost history, and
    /// the store would refuse the batch after its seal.
    pub fn can_store(&self, batch: u64, first_sequence: u64, contents: &BatchContents) -> Result<bool, StoreError> {
        let digests = || contents.records.iter().map(|submitted| submitted.record.digest());
        if let Some(sealed) = self.by_batch(batch)? {
            let has_same_records = sealed.records.iter().map(SealedRecord::digest).eq(digests());
            return Ok(has_same_records && sealed.first_sequence() == first_sequence);
        }

        // A quorum may have sealed the pending records in the lost history, so they are not replaced.
        let pending = self.contents(batch)?.filter(|pending| !pending.records.is_empty());
        if pending.is_some_and(|pending| pending.records.iter().map(|it| it.record.digest()).ne(digests())) {
            return Ok(false);
        }

        // The batch itself may arrive from another validator during these reads.
        let is_taken = self.read(|view| view.has_any_sequence(first_sequence, contents.records.len()))?;
        Ok(!is_taken || self.has_batch(batch)?)
    }

    /// The contents of a stored batch that is not sealed.
    pub fn contents(&self, batch: u64) -> Result<Option<BatchContents>, StoreError> {
        self.read_batches(|open| {
            let location: Option<Location> = open.view().value(Table::PendingLocations.key(batch))?;
            location.map(|location| rows::decode_contents(batch, &open.segments.read(location)?)).transpose()
        })
    }

    /// The stored batches that are not sealed, ascending. Returns at most 65,536, because no more can be pending.
    pub fn pending(&self) -> Result<Vec<u64>, StoreError> {
        self.read(|view| {
            let rows = view.rows(Table::PendingLocations, ALL, Direction::Forward)?;
            rows.take(PENDING).map(|row| row.map(|(key, _)| key.number)).collect()
        })
    }
}

impl RecordsTransaction<'_> {
    pub(super) fn persist_pending(&mut self, pending: &PendingBatch<'_>) -> Result<SignPermission, StoreError> {
        let key = Key { table: Table::Signed, number: pending.batch, attempt: pending.attempt };
        let key_bytes = signed_key(pending.batch, pending.attempt);
        let signed = self.view.get(key)?.map(|row| decode_signed_root(&key_bytes, &row)).transpose()?;
        if let Some(root) = signed.filter(|root| *root != pending.root) {
            return Ok(SignPermission::ConflictingRoot(root));
        }
        if self.is_sealed(pending.batch)? {
            return Ok(if signed.is_some() { SignPermission::Sign } else { SignPermission::AlreadySealed });
        }

        if signed.is_none() {
            self.insert(key, &encode_signed_root(&key_bytes, pending.root));
        }
        let contents_key = Table::PendingLocations.key(pending.batch);
        if !self.view.contains(contents_key)? {
            let location = self.append(&rows::encode_contents(pending.contents)?)?;
            self.put(contents_key, &location)?;
        }
        Ok(SignPermission::Sign)
    }

    /// Whether a batch is known to be sealed. After the batch is pruned, this is known only as long as its signed roots
    /// are stored.
    fn is_sealed(&self, batch: u64) -> Result<bool, StoreError> {
        Ok(self.view.contains(Table::SealedByBatch.key(batch))?
            || self.view.contains(Table::ExpiringRoots.key(batch))?)
    }
}
