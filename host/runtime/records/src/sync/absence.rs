//! Collects what this node and the validators could not search, so that the kernel can say why a record was not found.

use std::time::{Duration, Instant};

use kernel::Digest;
use kernel::model::records::validators::least_quorum;
use kernel::rules::records::absence::{Absence, Unsearched};
use store::StoreError;
use wire::records::{Fetched, RecordWithProof};

use super::{RecordSync, SyncMode};

/// Searches request a newer directory at most this often.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

impl RecordSync {
    /// The records that a search of this node's stores leaves out at this moment.
    pub(crate) fn unsearched(&self) -> Result<Unsearched, StoreError> {
        let own = self.stores.holdings()?;
        let mut records = self.sealed().union(&own.deleted);
        if !self.is_current() || self.may_miss_seals() {
            records.insert(self.cluster.genesis, 1..=u64::MAX);
        }
        // Such a node never asks the validators what they store, and they may know more than its directory.
        if self.mode == SyncMode::OnRequest {
            self.incarnations().into_iter().for_each(|genesis| records.insert(genesis, 1..=u64::MAX));
        }

        Ok(Unsearched { records: records.without(&own.stored), deleted: self.deleted(&own) })
    }

    /// Whether this is a validator that is cut off from the leader, and the others can seal without it.
    pub fn may_miss_seals(&self) -> bool {
        let others = self.validators().len();
        self.mode == SyncMode::Validator && others >= least_quorum(others + 1) && !self.state.lock().has_leader
    }

    /// Runs a search of this node's stores. Records that arrive or are deleted meanwhile count as unsearched.
    pub(crate) fn with_unsearched<T>(
        &self,
        search: impl FnOnce() -> Result<T, StoreError>,
    ) -> Result<(T, Unsearched), StoreError> {
        let before = self.unsearched()?;
        let found = search()?;
        let after = self.unsearched()?;
        Ok((found, Unsearched { records: before.records.union(&after.records), ..after }))
    }

    /// Finds a record in this node's stores, unless its set is withdrawn. It reads the disk.
    pub(crate) fn find(&self, digest: Digest) -> Result<Option<RecordWithProof>, StoreError> {
        Ok(self.stores.find(&digest)?.filter(|found| !self.is_withdrawn(&found.proof.certificate.attestation)))
    }

    /// Like [`Self::find`], and says what was not searched.
    pub fn fetch_stored(&self, digest: Digest) -> Result<Fetched, StoreError> {
        Ok(match self.with_unsearched(|| self.find(digest))? {
            (Some(found), _) => Fetched::Found(Box::new(found)),
            (None, unsearched) => Fetched::Missing(unsearched),
        })
    }

    /// Why a search found nothing more. `answers` are those of the other validators that have answered.
    pub(crate) fn absence(&self, own: &Unsearched, answers: impl IntoIterator<Item = Unsearched>) -> Absence {
        let mut validators: Vec<_> = answers.into_iter().map(Some).collect();
        validators.resize(validators.len().max(self.validators().len()), None);
        if self.mode == SyncMode::Validator {
            validators.push(Some(own.clone()));
        }
        Absence::of(own.records.clone(), &self.given_up(), &validators)
    }

    /// An answer about lacking records depends on which ones are given up, so the next one should know the latest.
    pub(crate) fn refresh_after(&self, absence: Absence) {
        let mut state = self.state.lock();
        if absence != Absence::NeverSealed && state.refreshed.is_none_or(|last| last.elapsed() >= REFRESH_INTERVAL) {
            state.refreshed = Some(Instant::now());
            self.stale.notify_one();
        }
    }
}
