//! What a validator reports to a super about its stored records and its self-checks, beside the work on batches.

use std::path::PathBuf;
use std::time::Duration;

use kernel::ClusterId;
use kernel::rules::records::copies::Holdings;
use net::cluster_time::system_time_ms;
use net::directory_cache::earlier_directories;
use records::stores::RecordStores;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use wire::pb;
use wire::records::{FromValidator, write_validator_message};

use crate::self_checks::LatestReach;

/// Time between two looks at the stores. Only a change is reported.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// Time between two looks at the disk's free space.
const DISK_INTERVAL: Duration = Duration::from_secs(2);
/// Time between two reports of the clock.
const CLOCK_INTERVAL: Duration = Duration::from_secs(2);

/// The reports on one stream.
pub(crate) struct Reports {
    pub(crate) out: mpsc::Sender<pb::FromValidator>,
    pub(crate) stores: RecordStores,
    /// The holdings in the stream's hello.
    pub(crate) reported: Holdings,
    /// The data folder; `None` if the validator stores nothing there.
    pub(crate) folder: Option<PathBuf>,
    pub(crate) cluster: ClusterId,
    pub(crate) reach: LatestReach,
    /// The signed directory that came with the latest import.
    pub(crate) imported_keys: watch::Receiver<Option<Vec<u8>>>,
}

impl Reports {
    /// Sends reports until the stream ends.
    pub(crate) async fn run(self) {
        let disk = report_disk(self.stores.clone(), self.out.clone());
        let self_checks = report_self_checks(self.stores.clone(), self.reach.clone(), self.out.clone());
        let clock = report_clock(self.out.clone());
        tokio::join!(disk, self_checks, clock, self.report_records());
    }

    async fn report_records(mut self) {
        let folder = self.folder.take();
        let cluster = self.cluster.clone();
        let read = tokio::task::spawn_blocking(move || folder.map(|folder| earlier_directories(&folder, &cluster)));
        for envelope in read.await.ok().flatten().unwrap_or_default() {
            self.send(&FromValidator::EarlierDirectory(envelope)).await;
        }

        self.imported_keys.mark_changed();
        while !self.out.is_closed() {
            self.send_imported_keys().await;
            sleep(REPORT_INTERVAL).await;

            // A store that cannot be read is no copy. The task that reopens it logs the failure.
            let holdings = self.stores.holdings().unwrap_or_default();
            if holdings != self.reported {
                self.send(&FromValidator::Holdings(holdings.clone())).await;
                self.reported = holdings;
            }
        }
    }

    async fn send_imported_keys(&mut self) {
        if !matches!(self.imported_keys.has_changed(), Ok(true)) {
            return;
        }
        let envelope = self.imported_keys.borrow_and_update().clone();
        if let Some(envelope) = envelope {
            self.send(&FromValidator::EarlierDirectory(envelope)).await;
        }
    }

    async fn send(&self, message: &FromValidator) {
        let _closed = self.out.send(write_validator_message(message)).await;
    }
}

/// Reports when the disk becomes low, and when it no longer is.
async fn report_disk(stores: RecordStores, out: mpsc::Sender<pb::FromValidator>) {
    let mut reported = false;
    while !out.is_closed() {
        let stores = stores.clone();
        if let Ok(Some(is_low)) = tokio::task::spawn_blocking(move || stores.is_disk_low()).await
            && is_low != reported
        {
            let _closed = out.send(write_validator_message(&FromValidator::DiskLow(is_low))).await;
            reported = is_low;
        }
        sleep(DISK_INTERVAL).await;
    }
}

/// Reports the clock whose time this validator signs, so that the super can compare it with the cluster's time.
async fn report_clock(out: mpsc::Sender<pb::FromValidator>) {
    // The clock is read only when the queue has room, so that a wait does not look like a slow clock.
    while let Ok(place) = out.reserve().await {
        place.send(write_validator_message(&FromValidator::Clock(system_time_ms())));
        sleep(CLOCK_INTERVAL).await;
    }
}

/// Reports the result of each self-check when it is known, and when it changes.
async fn report_self_checks(stores: RecordStores, reach: LatestReach, out: mpsc::Sender<pb::FromValidator>) {
    let mut reported = Vec::new();
    while !out.is_closed() {
        let cannot_write = stores.current().failure().is_some();
        let mut results =
            vec![FromValidator::FileGone(stores.is_file_gone()), FromValidator::CannotWrite(cannot_write)];
        let unreachable = reach.borrow().as_ref().map(|it| it.unreachable.iter().map(|peer| peer.node).collect());
        results.extend(unreachable.map(FromValidator::Unreachable));

        for result in &results {
            if !reported.contains(result) {
                let _closed = out.send(write_validator_message(result)).await;
            }
        }
        reported = results;
        sleep(REPORT_INTERVAL).await;
    }
}
