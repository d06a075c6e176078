//! Keeps a node that cannot store from downloading. Batches that the disk has rejected stay in memory, and only their
//! write is retried. A small test write would not do, because it can succeed where a batch fails.

use std::time::Duration;

use kernel::Genesis;
use kernel::model::records::SealedBatch;
use local::retry::RetryDelay;
use store::StoreError;
use tokio::time::sleep;

use super::RecordSync;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);

impl RecordSync {
    /// Whether batches of this incarnation are worth a download.
    pub(super) fn can_store(&self, genesis: Genesis) -> bool {
        self.stores.retention().has_budget() && !self.state.lock().unstored.contains_key(&genesis)
    }

    pub(super) async fn wait_until_storable(&self) {
        while !self.can_store(self.cluster.genesis) {
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Keeps checked batches of one incarnation, in place of any earlier ones.
    pub(super) fn keep_unstored(&self, batches: &[SealedBatch], error: &StoreError) {
        let Some(genesis) = batches.first().map(SealedBatch::genesis) else { return };
        let earlier = self.state.lock().unstored.insert(genesis, batches.into());
        if earlier.is_none() {
            tracing::warn!(%error, "downloading no records until the disk accepts them");
        }
    }

    /// Never returns.
    pub(super) async fn retry_unstored(&self) {
        let mut retry = RetryDelay::new(CHECK_INTERVAL, MAX_RETRY_DELAY);
        loop {
            sleep(retry.after_failure()).await;

            let unstored = self.state.lock().unstored.clone();
            if unstored.is_empty() {
                retry.reset();
            }

            for (genesis, batches) in unstored {
                let sync = self.clone();
                match tokio::task::spawn_blocking(move || sync.store(&batches)).await {
                    Ok(Ok(_)) => {
                        self.state.lock().unstored.remove(&genesis);
                    }
                    Ok(Err(error)) => tracing::debug!(%error, "still cannot store the downloaded records"),
                    Err(error) => tracing::error!(%error, "storing the downloaded records panicked"),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use store::{Disk, Records};

    use super::*;
    use crate::stores::RecordStores;
    use crate::testing::{GENESIS, batch, follower_sync};

    #[tokio::test(start_paused = true)]
    async fn a_failed_write_stops_downloads_and_is_repeated_without_a_validator() {
        let disk = Disk::memory();
        let stores = RecordStores::on_disk(&disk, GENESIS).unwrap();
        let sync = follower_sync(stores.clone());

        // A second store on this memory makes the first one fail.
        drop(Records::open(&disk, GENESIS).unwrap());
        let batches = [batch(GENESIS, 1, 3)];
        sync.keep_unstored(&batches, &sync.store(&batches).unwrap_err());
        tokio::time::timeout(3 * MAX_RETRY_DELAY, sync.retry_unstored()).await.unwrap_err();
        assert!(!sync.can_store(GENESIS) && sync.can_store(Genesis([2; 16])));

        stores.current().reopen().unwrap();
        tokio::select! {
            () = sync.retry_unstored() => {}
            () = sync.wait_until_storable() => {}
        }
        assert_eq!(stores.totals().unwrap().records, 3);
    }
}
