//! Stores sealed batches.

use kernel::model::records::{SealedBatch, SealedRecord};

use super::change::RecordsTransaction;
use super::index::IndexKind;
use super::rows::{self, Head, Location, SealedLocation};
use super::view::{ALL, Key, Table, View};
use super::{PendingBatch, Records, SignPermission};
use crate::Direction;
use crate::error::StoreError;

/// The signed roots of a sealed batch are deleted once its number is more than this far below the newest sealed one.
pub const KEEP_SIGNED_ROOTS: u64 = 10_000;
/// Number of sealed batches whose signed roots one call may delete, in addition to two for each batch that it stores. A
/// large surplus is therefore deleted over several calls, and none of them takes long.
const MAX_ROOT_DELETIONS: usize = 64;

/// The result of storing a sealed batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SealResult {
    /// The call has stored it.
    New,
    /// It was stored already.
    AlreadyStored,
    /// It is not newer than the latest pruned batch, and was not stored.
    Pruned,
    /// It contradicts itself or stored batches, and was not stored. For example, its numbers of records and verdicts
    /// differ, or another batch has the same log index, batch number or sequence numbers. Log indexes are not signed,
    /// so the error may be in this batch or in the stored one.
    Conflict,
}

impl Records {
    /// Stores sealed batches, whose certificates were checked, in one durable write; returns an answer for each,
    /// in order. They are then no longer pending. Deletes the signed roots of sealed batches whose numbers are
    /// more than `keep_batches` below the newest sealed one. Nodes pass [`KEEP_SIGNED_ROOTS`].
    pub fn seal(&self, batches: &[SealedBatch], keep_batches: u64) -> Result<Vec<SealResult>, StoreError> {
        self.persist_and_seal(&[], batches, keep_batches).map(|(_, results)| results)
    }

    /// Does the work of [`Records::persist_pending_many`] and then of [`Records::seal`] in one durable write, so
    /// that the disk is flushed only once.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] or [`StoreError::MustReopen`]: nothing may be signed.
    pub fn persist_and_seal(
        &self,
        pending: &[PendingBatch<'_>],
        sealed: &[SealedBatch],
        keep_batches: u64,
    ) -> Result<(Vec<SignPermission>, Vec<SealResult>), StoreError> {
        self.change(|change| {
            let permissions = pending.iter().map(|batch| change.persist_pending(batch)).collect::<Result<_, _>>()?;

            let mut results = Vec::with_capacity(sealed.len());
            let mut changed = false;
            for batch in sealed {
                let result = change.store_sealed(batch)?;
                // A batch that arrives too late to be stored still proves that its number is sealed.
                changed |=
                    result == SealResult::New || result == SealResult::Pruned && change.mark_sealed(batch.number())?;
                results.push(result);
            }

            if changed {
                change.advance()?;
                let below = change.tally.newest.saturating_sub(keep_batches);
                change.delete_signed_roots(below, sealed.len() * 2 + MAX_ROOT_DELETIONS)?;
            }
            Ok((permissions, results))
        })
    }
}

impl RecordsTransaction<'_> {
    fn store_sealed(&mut self, batch: &SealedBatch) -> Result<SealResult, StoreError> {
        let at = batch.log_index;
        let number = batch.number();
        if let Some(row) = self.view.get(Table::SealedByBatch.key(number))? {
            let is_same = rows::decode_log_index(number, &row)? == at;
            return Ok(if is_same { SealResult::AlreadyStored } else { SealResult::Conflict });
        }
        if !is_consistent(batch) {
            return Ok(SealResult::Conflict);
        }
        if self.contradicts(batch)? {
            return Ok(SealResult::Conflict);
        }

        if at <= self.tally.pruned {
            if self.view.edge(&self.tally)?.is_some() {
                self.uncover(batch.sequences())?;
                return Ok(SealResult::Pruned);
            }
            // An earlier release has pruned by unknown limits. The next pruning measures this batch by the present ones.
            self.forget_pruning()?;
        }

        let contents = self.take_pending(batch)?;
        let encoded = match contents {
            Some(_) => rows::encode_sealed(&SealedBatch { records: Vec::new(), ..batch.clone() })?,
            None => rows::encode_sealed(batch)?,
        };
        let location = SealedLocation { batch: self.append(&encoded)?, contents };

        let count = batch.certificate.attestation.count;
        let head = Head {
            previous: batch.previous,
            batch: number,
            first_sequence: batch.first_sequence(),
            count,
            ordered_ms: batch.ordered_ms,
            bytes: 0,
        };

        self.put(Table::SealedLocations.key(at.0), &location)?;
        self.put(Table::Heads.key(at.0), &head)?;
        self.insert(Table::SealedByBatch.key(number), &rows::encode_log_index(at));
        self.insert(Table::Sequences.key(head.first_sequence), &rows::encode_pair(at.0, count));
        self.insert(IndexKind::Digests.unindexed_key(at, head.first_sequence), &IndexKind::Digests.row(batch));

        self.index_for_search(batch);
        self.cover(head.sequences())?;
        self.note_if_withdrawn(batch)?;
        self.note_rewinds(&head)?;
        self.list_refused_bodies(batch)?;
        self.count_space(at, location)?;
        self.mark_sealed(number)?;

        self.tally.newest = self.tally.newest.max(number);
        self.tally.records += u64::from(count);
        self.tally.batches += 1;
        Ok(SealResult::New)
    }

    pub(super) fn index_for_search(&mut self, batch: &SealedBatch) {
        for kind in [IndexKind::Authors, IndexKind::Bodies] {
            self.insert(kind.unindexed_key(batch.log_index, batch.first_sequence()), &kind.row(batch));
        }
    }

    /// Takes over the pending contents of a batch, if they have exactly its records.
    fn take_pending(&mut self, batch: &SealedBatch) -> Result<Option<Location>, StoreError> {
        let key = Table::PendingLocations.key(batch.number());
        let Some(location) = self.view.value::<Location>(key)? else {
            return Ok(None);
        };

        let contents = rows::decode_contents(batch.number(), &self.read(location)?)?;
        let pending = contents.records.iter().map(|submitted| Some(&submitted.record));
        if !pending.eq(batch.records.iter().map(SealedRecord::whole)) {
            return Ok(None);
        }
        self.remove(key);
        Ok(Some(location))
    }

    /// Marks a batch as sealed: deletes its pending records, and schedules its signed roots for deletion. Returns
    /// whether anything changed.
    fn mark_sealed(&mut self, batch: u64) -> Result<bool, StoreError> {
        let pending = Table::PendingLocations.key(batch);
        let expiring = Table::ExpiringRoots.key(batch);
        let location: Option<Location> = self.view.value(pending)?;
        if let Some(location) = location {
            self.remove(pending);
            self.release(location)?;
        }

        let is_new = self.view.first(Table::Signed, batch..=batch)?.is_some() && !self.view.contains(expiring)?;
        if is_new {
            self.insert(expiring, &[]);
        }
        Ok(location.is_some() || is_new)
    }

    /// Whether a stored batch has the same log index, or one of its sequence numbers. The previous seals are not
    /// compared: they are not signed, and an import has to guess them.
    fn contradicts(&self, batch: &SealedBatch) -> Result<bool, StoreError> {
        if self.view.contains(Table::Heads.key(batch.log_index.0))? {
            return Ok(true);
        }

        self.view.has_any_sequence(batch.first_sequence(), batch.records.len())
    }

    /// Deletes the signed roots of sealed batches below the number `below`, for at most `at_most` batches.
    fn delete_signed_roots(&mut self, below: u64, at_most: usize) -> Result<(), StoreError> {
        let mut expired: Vec<Key> = Vec::new();
        for row in self.view.rows(Table::ExpiringRoots, ALL, Direction::Forward)?.take(at_most) {
            let (key, _) = row?;
            if key.number >= below {
                break;
            }
            expired.push(key);
            for root in self.view.rows(Table::Signed, key.number..=key.number, Direction::Forward)? {
                expired.push(root?.0);
            }
        }

        expired.into_iter().for_each(|key| self.remove(key));
        Ok(())
    }
}

impl View {
    /// Whether a stored batch has one of the `count` sequence numbers from `first` on.
    pub(super) fn has_any_sequence(&self, first: u64, count: usize) -> Result<bool, StoreError> {
        let last = first.saturating_add(count as u64).saturating_sub(1);
        let Some((before, row)) = self.last_up_to(Table::Sequences, last)? else {
            return Ok(false);
        };
        let (_, stored) = rows::decode_sequence(before.number, &row)?;
        Ok(before.number.saturating_add(u64::from(stored)) > first)
    }
}

/// Whether the parts of the batch match each other.
fn is_consistent(batch: &SealedBatch) -> bool {
    let records = batch.records.len();
    batch.previous < batch.log_index
        && records > 0
        && records == batch.verdicts.len()
        && records == batch.certificate.attestation.count as usize
}
