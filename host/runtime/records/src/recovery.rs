//! Reopens the store of records after a disk error. After a full disk has free space again, the node therefore
//! continues without a restart. If the file is damaged, the node restarts in place: its start replaces the file, and a
//! validator then learns which batches it must not sign.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use local::disk_space;
use local::retry::RetryDelay;
use store::{Records, StoreError};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::stores::RecordStores;

/// Interval between checks of a working store.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The longest wait between two attempts to open a failed store, unless opening it takes longer.
pub const MAX_RETRY_DELAY: Duration = Duration::from_secs(15);
/// Opening reads the whole file, so the wait after an attempt is at least this multiple of its duration.
const WAIT_PER_ATTEMPT: u32 = 4;

/// Reopens each store of records after a failure, and logs the start and the end of the failure. Cancels `restart` if
/// a file is damaged. Also checks that the current store's file is still in its place. `folder` is `None` for stores in memory.
pub fn keep_open(
    stores: RecordStores,
    folder: Option<PathBuf>,
    restart: Option<CancellationToken>,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        // A failure lasts until the store's next write, so no store may wait for another one.
        let mut recoveries = JoinSet::new();
        let mut failed = BTreeSet::new();
        while stop.run_until_cancelled(sleep(CHECK_INTERVAL)).await.is_some() {
            while let Some(Ok(genesis)) = recoveries.try_join_next() {
                failed.remove(&genesis);
            }

            stores.check_file().await;
            for store in stores.all() {
                let Some(why) = store.failure() else { continue };
                if !failed.insert(store.genesis()) {
                    continue;
                }

                let disk = folder.as_deref().map(disk_space::describe);
                let restart = restart.clone();
                tracing::error!(why, disk, "cannot store records; check the disk and its free space");
                recoveries.spawn(async move {
                    recover(&store, restart.as_ref()).await;
                    tracing::info!("storing records again");
                    store.genesis()
                });
            }
        }
    })
}

/// Returns when the failure has ended. On a full disk the file opens, and the next write fails again.
async fn recover(store: &Arc<Records>, restart: Option<&CancellationToken>) {
    let mut retry = RetryDelay::new(CHECK_INTERVAL, MAX_RETRY_DELAY);
    let mut logged = BTreeSet::new();
    while store.failure().is_some() {
        if !store.must_reopen() {
            sleep(CHECK_INTERVAL).await;
            continue;
        }

        let store = Arc::clone(store);
        let start = Instant::now();
        match (tokio::task::spawn_blocking(move || store.reopen()).await, restart) {
            (Ok(Ok(())), _) => {}
            (Ok(Err(StoreError::DamagedFile(damage))), Some(restart)) => {
                tracing::warn!(file = damage.file, "restarting to replace the damaged file of records");
                restart.cancel();
                return std::future::pending().await;
            }
            (Ok(Err(error)), _) => {
                let why = error.to_string();
                if logged.insert(why.clone()) {
                    tracing::warn!(why, "cannot reopen the records file yet; retrying");
                }
            }
            (Err(error), _) => tracing::error!(%error, "opening the records file panicked"),
        }

        sleep(retry.after_failure().max(start.elapsed() * WAIT_PER_ATTEMPT)).await;
    }
}
