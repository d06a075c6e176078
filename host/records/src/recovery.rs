//! Reopens the store of records after a disk error. After a full disk has free space again, the node therefore
//! continues without a restart.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use kernel::base::id::Genesis;
use net::disk_space;
use net::retry::RetryDelay;
use store::{Disk, Records, StoreError};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Interval between checks of a working store.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The longest wait between two attempts to open a failed store.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(15);

/// Reopens the store of records after a failed write, and logs the start and the end of the failure. `folder` is `None`
/// for a store in memory.
pub fn keep_open(store: Arc<Records>, folder: Option<PathBuf>, stop: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let watching = async {
            loop {
                sleep(CHECK_INTERVAL).await;
                let Some(why) = store.failure() else { continue };
                let disk = folder.as_deref().map(disk_space::describe);
                tracing::error!(why, disk, "cannot store records: a write to disk failed; free some disk space");
                reopen(&store).await;
                tracing::info!("storing records again");
            }
        };
        stop.run_until_cancelled(watching).await;
    })
}

/// Opens the store of records. Retries after a disk error, such as a full disk.
///
/// # Errors
/// [`StoreError`], for every problem that a retry cannot solve.
pub fn open<'a>(
    disk: &'a Disk,
    genesis: Genesis,
    folder: Option<&'a Path>,
) -> BoxFuture<'a, Result<Records, StoreError>> {
    Box::pin(async move {
        let mut is_logged = false;
        loop {
            let disk_clone = disk.clone();
            match tokio::task::spawn_blocking(move || Records::open(&disk_clone, genesis)).await {
                Ok(Err(StoreError::MustReopen { source })) => {
                    if !std::mem::replace(&mut is_logged, true) {
                        let disk = folder.map(disk_space::describe);
                        tracing::error!(
                            why = %source, disk,
                            "cannot store records: opening their file failed; retrying"
                        );
                    }
                }
                Ok(opened) => return opened,
                Err(error) => tracing::error!(%error, "opening the records file panicked"),
            }
            sleep(MAX_RETRY_DELAY).await;
        }
    })
}

async fn reopen(store: &Arc<Records>) {
    let (mut retry, mut logged) = (RetryDelay::new(CHECK_INTERVAL, MAX_RETRY_DELAY), BTreeSet::new());
    loop {
        let store = Arc::clone(store);
        match tokio::task::spawn_blocking(move || store.reopen()).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => {
                let why = error.to_string();
                if logged.insert(why.clone()) {
                    tracing::warn!(why, "cannot reopen the records file yet; retrying");
                }
            }
            Err(error) => tracing::error!(%error, "opening the records file panicked"),
        }
        sleep(retry.after_failure()).await;
    }
}
