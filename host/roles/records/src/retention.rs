//! Retention of sealed records. A node deletes its oldest records when they exceed a limit of bytes or days. It also
//! checks their age regularly while no new records are sealed.

use std::sync::Arc;
use std::time::Duration;

use config::RecordsConfig;
use futures_util::future::BoxFuture;
use kernel::LogIndex;
use net::cluster_time::system_time_ms;
use store::{Records, StoreError};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The shortest interval between two checks.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// The longest interval between two checks.
const HOUR: Duration = Duration::from_secs(3_600);
const DAY_MS: u64 = 24 * 3_600_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetentionLimits {
    /// Maximum size in bytes; `None` = no limit.
    bytes: Option<u64>,
    /// Maximum age in days since the record was ordered; `None` = no limit.
    days: Option<u64>,
}

impl RetentionLimits {
    /// The limits in a config.
    pub const fn of(config: &RecordsConfig) -> Self {
        Self { bytes: nonzero(config.keep_bytes), days: nonzero(config.keep_days) }
    }

    /// Deletes records beyond the limits. `now_ms` is ms since 1970.
    pub fn prune(self, store: &Records, now_ms: u64) -> Result<(), StoreError> {
        while store.prune(self.bytes, self.older_than(now_ms))? {}
        Ok(())
    }

    /// Deletes records beyond the limits, and returns their disk space. After a failure the node can reopen and use
    /// the files, so the error is only logged.
    pub(crate) fn shrink(self, store: &mut Records) {
        match store.shrink(self.bytes, self.older_than(system_time_ms())) {
            Ok(0) => {}
            Ok(freed_bytes) => tracing::info!(freed_bytes, "compacted the files of records"),
            Err(error) => {
                let reopened = store.reopen().is_ok();
                tracing::warn!(%error, reopened, "cannot compact the files of records");
            }
        }
    }

    fn older_than(self, now_ms: u64) -> Option<u64> {
        self.days.map(|days| now_ms.saturating_sub(days.saturating_mul(DAY_MS)))
    }

    /// Prunes after new batches and at least every hour, until `stop`.
    pub fn run(
        self,
        store: Arc<Records>,
        mut sealed: watch::Receiver<LogIndex>,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if self == (Self { bytes: None, days: None }) {
                return stop.cancelled().await;
            }
            let pruning = async {
                loop {
                    let store = Arc::clone(&store);
                    let pruned = tokio::task::spawn_blocking(move || self.prune(&store, system_time_ms())).await;
                    if let Ok(Err(error)) = pruned {
                        tracing::error!(%error, "cannot delete sealed records beyond the limits");
                    }
                    sleep(MIN_INTERVAL).await;
                    if let Ok(Err(_)) = timeout(HOUR, sealed.changed()).await {
                        return;
                    }
                }
            };
            stop.run_until_cancelled(pruning).await;
            // If all senders of `sealed` are gone, pruning ends before `stop`. Wait for `stop` in that case too.
            stop.cancelled().await;
        })
    }
}

const fn nonzero(number: u64) -> Option<u64> {
    if number == 0 { None } else { Some(number) }
}

#[cfg(test)]
mod tests {
    use kernel::records::certificate::{Attestation, Certificate, Verdict};
    use kernel::records::record::Record;
    use kernel::records::sealed_batch::SealedBatch;
    use kernel::{ClusterId, Digest, Genesis, NodeId};

    use super::*;

    const GENESIS: Genesis = Genesis([1; 16]);

    fn open() -> Records {
        Records::open(&store::Disk::memory(), GENESIS).unwrap()
    }

    /// Consecutive batches of one record each, ordered at these times. They have no signatures; the store does not
    /// check them.
    fn sealed_batches(times: impl Iterator<Item = u64>) -> Vec<SealedBatch> {
        let batch = |(number, ordered_ms): (u64, u64)| {
            let attestation = Attestation {
                cluster: ClusterId { id: "lab".into(), genesis: GENESIS },
                batch: number,
                attempt: 0,
                set_version: 1,
                policy: Digest([2; 32]),
                first_sequence: number,
                count: 1,
                root: Digest([3; 32]),
            };
            let record = Record::new(NodeId([4; 32]), number.to_be_bytes().into(), None);
            SealedBatch {
                log_index: LogIndex(number),
                previous: LogIndex(number - 1),
                ordered_ms,
                certificate: Certificate { attestation, signatures: Vec::new() },
                verdicts: vec![Verdict::Signed],
                records: vec![record],
            }
        };
        (1..).zip(times).map(batch).collect()
    }

    fn limits(keep_days: u64, keep_bytes: u64) -> RetentionLimits {
        RetentionLimits::of(&RecordsConfig { keep_days, keep_bytes, ..RecordsConfig::default() })
    }

    #[test]
    fn old_records_are_deleted_although_nothing_new_is_sealed() {
        let store = open();
        let times = [10, 10 + DAY_MS, 10 + 5 * DAY_MS];
        store.seal(&sealed_batches(times.into_iter()), store::KEEP_SIGNED_ROOTS).unwrap();
        for (days, left) in [(2, 2), (3, 1), (100, 1)] {
            limits(2, 0).prune(&store, 11 + days * DAY_MS).unwrap();
            assert_eq!(store.totals().unwrap().batches, left, "after {days} days; the newest always stays");
        }
    }

    #[test]
    fn records_beyond_the_byte_limit_are_deleted() {
        let store = open();
        store.seal(&sealed_batches(0..200), store::KEEP_SIGNED_ROOTS).unwrap();
        let before = store.totals().unwrap();
        limits(0, 0).prune(&store, u64::MAX).unwrap();
        assert_eq!(store.totals().unwrap(), before);
        limits(0, before.bytes / 2).prune(&store, 1).unwrap();
        let after = store.totals().unwrap();
        assert!(after.bytes <= before.bytes / 2 && after.batches >= 90, "{after:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn new_batches_trigger_pruning() {
        let (store, (to, sealed), stop) = (Arc::new(open()), watch::channel(LogIndex(0)), CancellationToken::new());
        let batches = sealed_batches(0..100);
        store.seal(&batches[..1], store::KEEP_SIGNED_ROOTS).unwrap();
        let bytes = store.totals().unwrap().bytes * 10;
        let running = tokio::spawn(limits(0, bytes).run(Arc::clone(&store), sealed, stop.clone()));
        store.seal(&batches[1..], store::KEEP_SIGNED_ROOTS).unwrap();
        to.send_replace(LogIndex(100));
        while store.totals().unwrap().bytes > bytes {
            sleep(MIN_INTERVAL).await;
        }
        // Larger numbers take more bytes, so the number of batches varies.
        let left = store.totals().unwrap().batches;
        assert!((8..=10).contains(&left), "{left}");
        stop.cancel();
        running.await.unwrap();
    }
}
