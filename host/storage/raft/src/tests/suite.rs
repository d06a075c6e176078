//! openraft's test suite for storage, on disk and in memory, with and without a thread.
//!
//! The clock is paused, because the suite sleeps for stores that purge in the background.

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use store::Disk;
use tempfile::TempDir;

use super::Disks;
use crate::types::Types;
use crate::{BlockingMode, Log, Machine};

struct Builder {
    on_disk: bool,
    blocking: BlockingMode,
}

impl StoreBuilder<Types, Log, Machine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, Log, Machine), StorageError<Types>> {
        let folder = tempfile::tempdir().unwrap();
        let disks = if self.on_disk {
            let file = |name| Disk::file(folder.path().join(name));
            Disks { log: file("raft.redb"), state: file("state.redb") }
        } else {
            Disks::memory()
        };
        let replicated = disks.start(self.blocking);
        Ok((folder, replicated.log, replicated.machine))
    }
}

#[tokio::test(start_paused = true)]
async fn stores_on_disk_pass_openrafts_tests() {
    Suite::test_all(Builder { on_disk: true, blocking: BlockingMode::OnThreads }).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn stores_in_memory_pass_openrafts_tests() {
    Suite::test_all(Builder { on_disk: false, blocking: BlockingMode::OnThreads }).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn stores_without_threads_pass_openrafts_tests() {
    Suite::test_all(Builder { on_disk: false, blocking: BlockingMode::Inline }).await.unwrap();
}
