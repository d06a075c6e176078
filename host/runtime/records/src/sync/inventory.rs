//! Finds out which records are sealed right now. The cached directory can be minutes old, and a node that is cut off
//! does not notice what it misses.

use api::directory::Directory;
use api::records::RecordRange;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use kernel::model::records::RecordSet;
use kernel::model::records::validators::least_quorum;
use kernel::rules::records::export::Inventory;
use store::StoreError;

use super::RecordSync;

/// A directory that was signed longer before the request is a bootstrap node's old copy, ms.
const DIRECTORY_AGE_MS: u64 = 5_000;

impl RecordSync {
    /// `elsewhere` is the result of [`Self::confirm_sealed`]. This reads the disk.
    pub(crate) fn inventory(&self, elsewhere: &RecordSet) -> Result<Inventory, StoreError> {
        let mut inventory = Inventory::default();
        if let Some(directory) = self.directory.borrow().as_ref() {
            inventory.sealed = RecordRange::to_set(&directory.validators.sealed);
            inventory.given_up = RecordRange::to_set(&directory.validators.given_up);
        }

        let own = self.stores.holdings()?;
        let withdrawn = self.withdrawn(&own).union(&self.state.lock().withdrawn);
        let missing = elsewhere.clone().without(&own.stored).without(&own.deleted).without(&withdrawn);
        let missing = missing.union(&self.missing(&own));
        Ok(Inventory { own, missing, given_up: inventory.given_up.union(&withdrawn), ..inventory })
    }

    /// Renews the directory, or else asks the validators. Returns the records that the directory may not list, or
    /// `None` if too few nodes have answered.
    pub(crate) async fn confirm_sealed(&self) -> Option<RecordSet> {
        let cluster = self.cluster.to_string();
        let cached_ms = self.directory.borrow().as_ref().map(|directory| directory.time_ms);
        let oldest_ms = self.dialer.known.time().now_ms().saturating_sub(DIRECTORY_AGE_MS);
        let is_new = |directory: &Directory| directory.cluster == cluster && is_fresh(directory, cached_ms, oldest_ms);

        match self.look_up(|directory| is_new(directory).then_some(())).await {
            Some(()) => Some(RecordSet::default()),
            None => self.stored_by_validators().await,
        }
    }

    /// Asks the validators until those that have not answered are too few to seal a record.
    async fn stored_by_validators(&self) -> Option<RecordSet> {
        let directory = self.directory.borrow().clone()?;
        let size = directory.validators.set.len();
        if size == 0 || directory.cluster != self.cluster.to_string() {
            return None;
        }

        let others = self.validators();
        let mut answers: FuturesUnordered<_> = others.iter().map(|to| self.holdings_of(to)).collect();
        let mut silent = others.len();
        let mut stored = RecordSet::default();
        while silent >= least_quorum(size) {
            match answers.next().await? {
                Ok(holdings) => {
                    stored = stored.union(&holdings.stored);
                    silent -= 1;
                }
                Err(why) => tracing::debug!(why = why.to_string(), "no list of stored records for an export"),
            }
        }
        Some(stored)
    }
}

/// Whether a directory lists all records that were sealed at the request. `cached_ms` is the time of the previous one.
fn is_fresh(directory: &Directory, cached_ms: Option<u64>, oldest_ms: u64) -> bool {
    !directory.validators.cut_off && Some(directory.time_ms) != cached_ms && directory.time_ms >= oldest_ms
}

#[cfg(test)]
mod tests {
    use kernel::State;

    use super::*;

    #[test]
    fn a_super_without_a_majority_confirms_no_export() {
        let mut directory = views::directory(&State::default(), 9);
        assert!(is_fresh(&directory, Some(1), 5));

        directory.validators.cut_off = true;
        assert!(!is_fresh(&directory, Some(1), 5));
    }
}
