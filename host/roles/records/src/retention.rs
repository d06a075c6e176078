//! Retention of sealed records. A node deletes its oldest records, of whichever incarnation, when all of them exceed a
//! limit of bytes or days. A validator also drops the bodies of refused records.

use std::sync::Arc;
use std::time::Duration;

use config::RecordsConfig;
use futures_util::future::BoxFuture;
use net::cluster_time::system_time_ms;
use store::{Records, StoreError};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::stores::RecordStores;

/// Time between two checks. A check that finds nothing reads a few rows.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const DAY_MS: u64 = 24 * 3_600_000;
/// A refused body stays this long after its order, so that its author can check the refusal, ms.
const REFUSED_BODY_MS: u64 = 3_600_000;
/// The oldest refused bodies go earlier if all of them take more than this.
const REFUSED_BODY_BYTES: u64 = 64 << 20;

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
    pub fn prune(self, stores: &RecordStores, now_ms: u64) -> Result<(), StoreError> {
        let all = stores.all();
        let stores: Vec<&Records> = all.iter().map(Arc::as_ref).collect();
        for (store, keep_bytes) in stores.iter().zip(self.shares(&stores)?) {
            store.drop_refused_bodies(REFUSED_BODY_BYTES, now_ms.saturating_sub(REFUSED_BODY_MS))?;
            while store.prune(keep_bytes, self.older_than(now_ms))? {}
        }
        Ok(())
    }

    /// The bytes that each store may keep; the current one is the last. Newer incarnations are served first.
    fn shares(self, stores: &[&Records]) -> Result<Vec<Option<u64>>, StoreError> {
        let Some(limit) = self.bytes else { return Ok(vec![None; stores.len()]) };
        // Each store's place in time, and its bytes. The current one is the newest, whatever the clocks said.
        let mut sizes = Vec::new();
        for (index, store) in stores.iter().enumerate() {
            sizes.push(((index + 1 == stores.len(), store.oldest_ms()?, index), store.totals()?.bytes));
        }
        let newer_bytes = |place| sizes.iter().filter(|(other, _)| *other > place).map(|(_, bytes)| bytes).sum();
        Ok(sizes.iter().map(|(place, _)| Some(limit.saturating_sub(newer_bytes(*place)))).collect())
    }

    /// Deletes records beyond the limits, and returns their disk space. After a failure the node can reopen and use
    /// the files, so the error is only logged.
    pub(crate) fn shrink(self, earlier: &mut [Records], current: &mut Records) {
        let shares = self.shares(&earlier.iter().chain([&*current]).collect::<Vec<_>>()).unwrap_or_default();
        for (store, keep_bytes) in earlier.iter_mut().chain([current]).zip(shares) {
            // A node whose limits are gone copies the records again that it has deleted.
            let forgotten = if self.bytes.or(self.days).is_none() { store.forget_pruning() } else { Ok(()) };
            match forgotten.and_then(|()| store.shrink(keep_bytes, self.older_than(system_time_ms()))) {
                Ok(0) => {}
                Ok(freed_bytes) => tracing::info!(freed_bytes, "compacted the files of records"),
                Err(error) => {
                    let reopened = store.reopen().is_ok();
                    tracing::warn!(%error, reopened, "cannot compact the files of records");
                }
            }
        }
    }

    fn older_than(self, now_ms: u64) -> Option<u64> {
        self.days.map(|days| now_ms.saturating_sub(days.saturating_mul(DAY_MS)))
    }

    /// Prunes until `stop`. In between, it indexes the records that an earlier release has stored.
    pub fn run(self, stores: RecordStores, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let pruning = async {
                loop {
                    let stores = stores.clone();
                    let step = tokio::task::spawn_blocking(move || {
                        // The task that reopens a failed store logs the failure.
                        if stores.all().iter().any(|store| store.must_reopen()) {
                            return Ok(false);
                        }
                        self.prune(&stores, system_time_ms())?;
                        stores.all().iter().try_fold(false, |has_more, store| Ok(store.index_more()? | has_more))
                    });
                    let step: Result<Result<bool, StoreError>, _> = step.await;
                    match step {
                        Ok(Ok(true)) => continue,
                        Ok(Err(error)) => tracing::error!(%error, "cannot delete or index sealed records"),
                        Ok(Ok(false)) | Err(_) => {}
                    }
                    sleep(CHECK_INTERVAL).await;
                }
            };
            stop.run_until_cancelled(pruning).await;
        })
    }
}

const fn nonzero(number: u64) -> Option<u64> {
    if number == 0 { None } else { Some(number) }
}

#[cfg(test)]
mod tests {
    use kernel::records::certificate::Verdict;
    use kernel::records::sealed_batch::SealedBatch;
    use kernel::{Genesis, LogIndex};
    use store::{Disk, KEEP_SIGNED_ROOTS};

    use super::*;
    use crate::testing::{GENESIS, batch};

    const EARLIER: [Genesis; 2] = [Genesis([9; 16]), Genesis([2; 16])];

    fn open() -> RecordStores {
        RecordStores::on_disk(&Disk::memory(), GENESIS).unwrap()
    }

    /// Stores consecutive batches of one record each, ordered at these times.
    fn fill(stores: &RecordStores, genesis: Genesis, times: impl IntoIterator<Item = u64>) {
        let batches: Vec<_> = (1..)
            .zip(times)
            .map(|(number, ordered_ms)| SealedBatch { ordered_ms, ..batch(genesis, number, 1) })
            .collect();
        stores.get_or_create(genesis).unwrap().seal(&batches, KEEP_SIGNED_ROOTS).unwrap();
    }

    fn batches(stores: &RecordStores, genesis: Genesis) -> u64 {
        stores.get(genesis).unwrap().totals().unwrap().batches
    }

    fn limits(keep_days: u64, keep_bytes: u64) -> RetentionLimits {
        RetentionLimits::of(&RecordsConfig { keep_days, keep_bytes, ..RecordsConfig::default() })
    }

    #[test]
    fn old_records_are_deleted_although_nothing_new_is_sealed() {
        let stores = open();
        fill(&stores, EARLIER[0], [1, 20]);
        fill(&stores, GENESIS, [10, 10 + DAY_MS, 10 + 5 * DAY_MS]);
        for (days, left) in [(2, [1, 2]), (3, [0, 1]), (100, [0, 1])] {
            limits(2, 0).prune(&stores, 11 + days * DAY_MS).unwrap();
            let found = [EARLIER[0], GENESIS].map(|genesis| batches(&stores, genesis));
            assert_eq!(found, left, "after {days} days; the newest batch of the current incarnation always stays");
        }
    }

    #[test]
    fn all_incarnations_share_the_byte_limit_and_the_oldest_goes_first() {
        let stores = open();
        let all = [EARLIER[0], EARLIER[1], GENESIS];
        (0..).zip(all).for_each(|(at, genesis)| fill(&stores, genesis, 100 * at..100 * at + 20));
        let before = stores.totals().unwrap();
        limits(0, 0).prune(&stores, u64::MAX).unwrap();
        assert_eq!(stores.totals().unwrap(), before);
        limits(0, before.bytes / 2).prune(&stores, 1).unwrap();
        let left = all.map(|genesis| batches(&stores, genesis));
        assert!(matches!(left, [0, 9..=10, 20]) && stores.totals().unwrap().bytes <= before.bytes / 2, "{left:?}");
        assert_eq!(stores.holdings().unwrap().deleted.len(), 60 - left.iter().sum::<u64>());
    }

    #[test]
    fn a_refused_body_is_dropped_after_an_hour_without_any_limit() {
        let stores = open();
        let refused =
            SealedBatch { verdicts: vec![Verdict::Refused("no".into()), Verdict::Signed], ..batch(GENESIS, 1, 2) };
        stores.current().seal(std::slice::from_ref(&refused), KEEP_SIGNED_ROOTS).unwrap();
        for (age_ms, has_body) in [(REFUSED_BODY_MS, true), (REFUSED_BODY_MS + 1, false)] {
            limits(0, 0).prune(&stores, refused.ordered_ms + age_ms).unwrap();
            let stored = stores.current().sealed_at(LogIndex(1)).unwrap().unwrap();
            assert_eq!(stored.records.iter().map(|it| it.whole().is_some()).collect::<Vec<_>>(), [has_body, true]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_running_node_prunes_new_batches() {
        let (stores, stop) = (open(), CancellationToken::new());
        fill(&stores, GENESIS, 0..1);
        let bytes = stores.totals().unwrap().bytes * 10;
        let running = tokio::spawn(limits(0, bytes).run(stores.clone(), stop.clone()));
        fill(&stores, GENESIS, 0..100);
        while stores.totals().unwrap().bytes > bytes {
            sleep(CHECK_INTERVAL).await;
        }
        // Larger numbers take more bytes, so the number of batches varies.
        let left = batches(&stores, GENESIS);
        assert!((8..=10).contains(&left), "{left}");
        stop.cancel();
        running.await.unwrap();
    }
}
