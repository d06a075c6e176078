//! A node's stores of records, one for each cluster incarnation. A restore begins an incarnation, which numbers its
//! records from the start. Everything else treats all of them alike.

pub mod files;
mod open;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kernel::model::records::{RecordSet, SealedBatch};
use kernel::rules::records::copies::Holdings;
use kernel::{Digest, Genesis};
use parking_lot::Mutex;
use store::{Disk, KEEP_SIGNED_ROOTS, RecordTotals, Records, SealResult, StoreError};
use wire::records::{RecordWithProof, record_with_proof};

use crate::budget::disk_use;
use crate::retention::Retention;

pub use open::has_files;

/// What to do if the file of records is gone. The node serves the records until its next start.
pub(crate) const FILE_GONE_CURE: &str = "this node may have their last copy, so first run `pingward cluster backup FILE` on \
    a super, or on a follower export them with `pingward record watch --once --json`. Then restart the node, which fetches \
    them again; `pingward record import FILE` returns those that no validator has";

/// The open stores of a node. Clones share them.
#[derive(Clone, Debug)]
pub struct RecordStores {
    /// `None` if new stores are kept in memory.
    folder: Option<PathBuf>,
    current: Arc<Records>,
    earlier: Arc<Mutex<BTreeMap<Genesis, Arc<Records>>>>,
    /// Held while a store is created, which must not block the readers.
    creating: Arc<Mutex<()>>,
    retention: Retention,
    /// The result of the last [`Self::check_file`].
    is_file_gone: Arc<AtomicBool>,
}

impl RecordStores {
    /// Opens the stores in a data folder, and applies the limits.
    pub async fn open(folder: &Path, genesis: Genesis, retention: Retention) -> Result<Self, StoreError> {
        let path = folder.to_owned();
        let opening = tokio::task::spawn_blocking(move || {
            let mut current = open::current(&path, genesis)?;
            let mut earlier = open::all_earlier(&path)?;

            // The running node reopens a failed store, and applies the limits again.
            if let Err(error) = retention.shrink(&mut earlier, &mut current) {
                tracing::warn!(%error, "cannot apply the limits to the stored records");
            }
            for records in earlier.iter().chain([&current]) {
                if let Err(error) = records.verify_in_background() {
                    tracing::warn!(%error, "cannot verify the stored records; each is verified when it is read");
                }
            }

            Ok(Self::new(Some(path), current, earlier).with_retention(retention))
        });
        opening.await.map_err(|error| StoreError::CannotOpen { path: folder.into(), source: error.into() })?
    }

    /// Opens the current store on a disk of its own. Records of earlier incarnations go into memory.
    pub fn on_disk(disk: &Disk, genesis: Genesis) -> Result<Self, StoreError> {
        Ok(Self::new(None, Records::open(disk, genesis)?, Vec::new()))
    }

    fn new(folder: Option<PathBuf>, current: Records, earlier: Vec<Records>) -> Self {
        let earlier = earlier.into_iter().map(|records| (records.genesis(), Arc::new(records))).collect();
        Self {
            folder,
            current: Arc::new(current),
            earlier: Arc::new(Mutex::new(earlier)),
            creating: Arc::default(),
            retention: Retention::default(),
            is_file_gone: Arc::default(),
        }
    }

    #[must_use]
    pub fn with_retention(self, retention: Retention) -> Self {
        Self { retention, ..self }
    }

    pub(crate) const fn retention(&self) -> &Retention {
        &self.retention
    }

    /// Stores checked batches in one of these stores. A batch counts as new only if the present limits keep it.
    pub(crate) fn seal_within_limits(
        &self,
        store: &Records,
        batches: &[SealedBatch],
    ) -> Result<Vec<SealResult>, StoreError> {
        self.retention.apply(self)?;
        let mut results = store.seal(batches, KEEP_SIGNED_ROOTS)?;
        self.retention.apply(self)?;

        let pruned_to = store.totals()?.pruned_to;
        for (batch, result) in batches.iter().zip(&mut results) {
            if *result == SealResult::New && batch.log_index <= pruned_to {
                *result = SealResult::Pruned;
            }
        }
        Ok(results)
    }

    /// The records that a release before 0.11.0 has deleted. Only a download shows whether they fit the present limits.
    pub(crate) fn deleted_by_unknown_limits(&self) -> Result<RecordSet, StoreError> {
        let mut deleted = RecordSet::default();
        for store in self.all() {
            if store.edge()?.is_none() {
                deleted = deleted.union(&store.holdings()?.deleted);
            }
        }
        Ok(deleted)
    }

    pub const fn current(&self) -> &Arc<Records> {
        &self.current
    }

    /// All stores, the current one last.
    pub fn all(&self) -> Vec<Arc<Records>> {
        self.earlier.lock().values().chain([&self.current]).cloned().collect()
    }

    pub fn get(&self, genesis: Genesis) -> Option<Arc<Records>> {
        self.all().into_iter().find(|records| records.genesis() == genesis)
    }

    pub(crate) fn get_or_create(&self, genesis: Genesis) -> Result<Arc<Records>, StoreError> {
        let _creating = self.creating.lock();
        if let Some(records) = self.get(genesis) {
            return Ok(records);
        }

        let records = Arc::new(match &self.folder {
            Some(folder) => open::earlier(folder, genesis)?,
            None => Records::open(&Disk::memory(), genesis)?.into_earlier(),
        });
        self.earlier.lock().insert(genesis, Arc::clone(&records));
        Ok(records)
    }

    /// Why records cannot be stored; see [`Records::failure`].
    pub fn failure(&self) -> Option<String> {
        self.all().iter().rev().find_map(|records| records.failure())
    }

    /// Whether the index of the current store was deleted, moved or replaced at the last check.
    pub fn is_file_gone(&self) -> bool {
        self.is_file_gone.load(Ordering::Relaxed)
    }

    /// Updates [`Self::is_file_gone`].
    pub(crate) async fn check_file(&self) {
        if self.folder.is_none() {
            return;
        }

        let current = Arc::clone(&self.current);
        match tokio::task::spawn_blocking(move || current.is_file_gone())
            .await
            .unwrap_or_else(|error| Err(error.into()))
        {
            Ok(is_gone) => {
                let was_gone = self.is_file_gone.swap(is_gone, Ordering::Relaxed);
                if is_gone && !was_gone {
                    tracing::error!("the file of records was deleted or replaced; {FILE_GONE_CURE}");
                }
            }
            // The next write reports a failing disk.
            Err(error) => tracing::debug!(%error, "cannot check the file of records"),
        }
    }

    /// Whether a validator needs more disk space; `None` in memory, or if the disk cannot be measured.
    pub fn is_disk_low(&self) -> Option<bool> {
        let record_bytes = self.totals().ok().map(|totals| totals.bytes);
        let disk = disk_use(self.folder.as_deref()?, record_bytes).ok()??;
        Some(disk.is_low(self.retention.budget_bytes()))
    }

    pub fn holdings(&self) -> Result<Holdings, StoreError> {
        let mut all = self.current.holdings()?;
        for records in self.all().iter().rev().skip(1) {
            let Holdings { stored, deleted, as_of: _, withdrawn } = records.holdings()?;
            all.stored = stored.union(&all.stored);
            all.deleted = deleted.union(&all.deleted);
            all.withdrawn = withdrawn.zip(all.withdrawn).map(|(own, others)| own.union(&others));
        }
        Ok(all)
    }

    /// The numbers and bytes of all stores, with the positions of the current one.
    pub fn totals(&self) -> Result<RecordTotals, StoreError> {
        let mut all = self.current.totals()?;
        for records in self.all().iter().rev().skip(1) {
            let totals = records.totals()?;
            all.records += totals.records;
            all.batches += totals.batches;
            all.bytes += totals.bytes;
        }
        Ok(all)
    }

    /// Finds a record of any incarnation by its digest.
    pub fn find(&self, digest: &Digest) -> Result<Option<RecordWithProof>, StoreError> {
        for records in self.all().iter().rev() {
            if let Some((batch, index)) = records.by_digest(digest)? {
                return Ok(record_with_proof(&batch, index));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_check_finds_a_deleted_file_and_new_stores_have_their_own() {
        let folder = tempfile::tempdir().unwrap();
        for _ in 0..2 {
            let stores = RecordStores::open(folder.path(), Genesis([1; 16]), Retention::default()).await.unwrap();
            stores.check_file().await;
            assert!(!stores.is_file_gone());

            std::fs::remove_file(folder.path().join(local::files::RECORDS_FILE)).unwrap();
            stores.check_file().await;
            assert!(stores.is_file_gone());
        }
    }
}
