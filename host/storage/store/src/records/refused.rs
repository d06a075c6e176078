//! Drops the bodies of refused records after a while. Until then they do not count towards the node's limits, so they
//! push no signed record out.
//!
//! Batches that an earlier release has stored are not listed here, and stay whole.

use kernel::LogIndex;
use kernel::model::records::SealedBatch;

use super::Records;
use super::change::RecordsTransaction;
use super::rows::{self, Head, SealedLocation};
use super::view::{ALL, Table};
use crate::error::StoreError;

/// Maximum number of batches that one write changes.
const BATCHES: usize = 64;

impl Records {
    /// Drops the refused bodies of the oldest batches, while all of them take more than `keep_bytes`, or the oldest was
    /// ordered before `older_than_ms` (ms since 1970). Then returns their disk space, once that is worth the work.
    pub fn drop_refused_bodies(&self, keep_bytes: u64, older_than_ms: u64) -> Result<(), StoreError> {
        let mut has_dropped = false;
        while self.change(|change| change.drop_refused_bodies(keep_bytes, older_than_ms, self.tuning.segment_bytes))? {
            has_dropped = true;
        }
        if has_dropped { self.return_unused_space() } else { Ok(()) }
    }
}

impl RecordsTransaction<'_> {
    /// Lists a new batch if it has refused bodies.
    pub(super) fn list_refused_bodies(&mut self, batch: &SealedBatch) -> Result<(), StoreError> {
        let bytes = batch.refused_bytes();
        if bytes == 0 {
            return Ok(());
        }
        self.put(Table::RefusedBodies.key(batch.log_index.0), &bytes)?;
        self.put(rows::REFUSED_BYTES, &(self.refused_bytes()? + bytes))
    }

    /// Takes a batch off the list, if it is there.
    pub(super) fn unlist_refused_bodies(&mut self, at: LogIndex) -> Result<(), StoreError> {
        let key = Table::RefusedBodies.key(at.0);
        let Some(bytes) = self.view.value::<u64>(key)? else { return Ok(()) };
        self.remove(key);
        self.put(rows::REFUSED_BYTES, &self.refused_bytes()?.saturating_sub(bytes))
    }

    fn refused_bytes(&self) -> Result<u64, StoreError> {
        Ok(self.view.value(rows::REFUSED_BYTES)?.unwrap_or(0))
    }

    /// Stops once it has appended `max_bytes`. Returns whether it has dropped any.
    fn drop_refused_bodies(&mut self, keep_bytes: u64, older_than_ms: u64, max_bytes: u64) -> Result<bool, StoreError> {
        let mut dropped = 0;
        while dropped < BATCHES
            && self.appended_bytes() < max_bytes
            && let Some((key, _)) = self.view.first(Table::RefusedBodies, ALL)?
        {
            let at = LogIndex(key.number);
            let head: Head = self.view.required(Table::Heads.key(at.0))?;
            if head.ordered_ms >= older_than_ms && self.refused_bytes()? <= keep_bytes {
                break;
            }

            let location_key = Table::SealedLocations.key(at.0);
            let old: SealedLocation = self.view.required(location_key)?;
            let mut batch = old.read(at, |location| self.read(location))?;
            batch.withhold_refused();

            old.parts().try_for_each(|part| self.release(part))?;
            let new = SealedLocation { batch: self.append(&rows::encode_sealed(&batch)?)?, contents: None };
            self.put(location_key, &new)?;
            self.unlist_refused_bodies(at)?;
            self.count_space(at, new)?;
            dropped += 1;
        }
        Ok(dropped > 0)
    }
}
