//! Follows the withdrawals of sets of validators. A node keeps the batches of such a set, but neither sends nor misses them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use api::directory::Directory;
use kernel::Genesis;
use kernel::model::records::{Attestation, RecordSet, Span, Tenure};
use kernel::rules::records::copies::Holdings;
use tokio::time::timeout;
use trust::KnownSet;

use super::{AcceptError, RecordSync};

/// Time between two looks at the stores. A write may have failed, or a store may be new.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The withdrawn sets by incarnation and version, each with the sequence numbers that its batches can have.
type WithdrawnSets = BTreeMap<Genesis, BTreeMap<u64, RangeInclusive<u64>>>;

impl RecordSync {
    /// Whether a stored batch must not be sent. This applies with the directory, before the stores have noted it.
    pub fn is_withdrawn(&self, signed: &Attestation) -> bool {
        let directory = self.directory.borrow();
        let set =
            directory.as_ref().and_then(|directory| trust::set_of(directory, &signed.cluster, signed.set_version));
        set.is_some_and(|set| set.is_withdrawn())
    }

    /// The records that a node keeps for a withdrawn set. If a validator offers a valid record with such a number, the
    /// node has a forgery in its place, and does miss it.
    pub(super) fn withdrawn(&self, own: &Holdings) -> RecordSet {
        match &own.withdrawn {
            Some(withdrawn) => withdrawn.clone().without(&self.state.lock().offered.stored),
            None => RecordSet::default(),
        }
    }

    /// The records that the withdrawn sets can have sealed.
    pub(super) fn withdrawn_tenures(&self) -> RecordSet {
        let mut records = RecordSet::default();
        for set in self.directory.borrow().iter().flat_map(|it| trust::known_sets(it)).filter(KnownSet::is_withdrawn) {
            if let Some(span) = set.tenure.unwrap_or(Tenure::UNLIMITED).records {
                records.insert(set.name.genesis.unwrap_or(self.cluster.genesis), span.numbers());
            }
        }
        records
    }

    /// Tells the stores which sets are withdrawn. Never returns.
    pub(super) async fn track_withdrawals(&self) {
        let mut directory = self.directory.clone();
        let mut known = WithdrawnSets::new();
        loop {
            // A directory of an earlier incarnation would undo the withdrawals since the restore.
            let current = directory.borrow_and_update().clone().filter(|it| it.cluster == self.cluster.to_string());
            if let Some(current) = current {
                let sets = withdrawn_sets(&current, self.cluster.genesis);
                if sets != known {
                    self.forget_offers(has_reinstated(&known, &sets));
                    known = sets;
                }
                if let Err(error) = self.mark_withdrawn(&known).await {
                    // The task that reopens the store logs its failure.
                    tracing::debug!(%error, "cannot note the records of withdrawn sets; retrying");
                }
            }

            if let Ok(Err(_)) = timeout(CHECK_INTERVAL, directory.changed()).await {
                std::future::pending::<()>().await;
            }
        }
    }

    /// The validators' last answers are outdated. The records of a reinstated set stay given up for a while, so only a new
    /// answer shows that they are back.
    fn forget_offers(&self, has_reinstated: bool) {
        let mut state = self.state.lock();
        state.offered = Holdings::default();
        state.withdrawn = RecordSet::default();
        state.returned = RecordSet::default();
        if has_reinstated {
            self.report_gap();
        }
    }

    /// Works in steps, so that a long search does not delay the node's stop.
    async fn mark_withdrawn(&self, sets: &WithdrawnSets) -> Result<(), AcceptError> {
        for store in self.stores.all() {
            let sets = Arc::new(sets.get(&store.genesis()).cloned().unwrap_or_default());
            let mut has_more = true;
            while has_more {
                let store = Arc::clone(&store);
                let sets = Arc::clone(&sets);
                let step = tokio::task::spawn_blocking(move || {
                    store.set_withdrawn(&sets)?;
                    store.find_withdrawn()
                });
                has_more = step.await.map_err(|_| AcceptError::Panicked)??;
            }
        }
        Ok(())
    }
}

fn withdrawn_sets(directory: &Directory, current: Genesis) -> WithdrawnSets {
    let mut sets = WithdrawnSets::new();
    for set in trust::known_sets(directory).filter(KnownSet::is_withdrawn) {
        // Before its tenure was limited, a set could plant a batch with any number.
        let span = set.tenure.filter(|tenure| !tenure.is_unknown).map_or(Some(Span::ALL), |tenure| tenure.records);
        if let Some(span) = span {
            sets.entry(set.name.genesis.unwrap_or(current)).or_default().insert(set.name.version, span.numbers());
        }
    }
    sets
}

fn has_reinstated(before: &WithdrawnSets, now: &WithdrawnSets) -> bool {
    before
        .iter()
        .any(|(genesis, sets)| sets.keys().any(|version| now.get(genesis).is_none_or(|now| !now.contains_key(version))))
}

#[cfg(test)]
mod tests {
    use kernel::model::records::SealedBatch;
    use store::Disk;

    use super::*;
    use crate::stores::RecordStores;
    use crate::testing::{GENESIS, batch, follower_sync};

    /// A batch with one record.
    fn sealed_by(set_version: u64, number: u64) -> SealedBatch {
        let mut batch = batch(GENESIS, number, 1);
        batch.certificate.attestation.set_version = set_version;
        batch
    }

    fn records(numbers: &[u64]) -> RecordSet {
        numbers.iter().map(|number| (GENESIS, *number..=*number)).collect()
    }

    #[tokio::test]
    async fn a_store_counts_exactly_the_batches_of_a_withdrawn_set_until_that_is_undone() {
        let disk = Disk::memory();
        let sync = follower_sync(RecordStores::on_disk(&disk, GENESIS).unwrap());
        sync.store(&[sealed_by(1, 1), sealed_by(2, 2), sealed_by(1, 3), sealed_by(2, 4)]).unwrap();

        let sets = WithdrawnSets::from([(GENESIS, BTreeMap::from([(1, Span::ALL.numbers())]))]);
        sync.stores().current().set_withdrawn(&sets[&GENESIS]).unwrap();
        assert_eq!(sync.stores().holdings().unwrap().withdrawn, None, "it cannot tell before the search");
        sync.mark_withdrawn(&sets).await.unwrap();
        sync.store(&[sealed_by(1, 5)]).unwrap();

        drop(sync);
        let sync = follower_sync(RecordStores::on_disk(&disk, GENESIS).unwrap());
        let own = sync.stores().holdings().unwrap();
        assert_eq!((own.stored, own.withdrawn), (records(&[2, 4]), Some(records(&[1, 3, 5]))));

        sync.mark_withdrawn(&WithdrawnSets::new()).await.unwrap();
        assert_eq!(sync.stores().holdings().unwrap().stored, records(&[1, 2, 3, 4, 5]));
    }
}
