//! Applies the kernel's [rule of retention](kernel::rules::records::retention) to a node's stores, and drops the bodies of
//! refused records.

use std::cmp::Reverse;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use api::directory::{Directory, VALID_MS};
use futures_util::future::BoxFuture;
use kernel::rules::records::budget::WRITE_BYTES;
use kernel::rules::records::retention::Limits;
use net::cluster_time::system_time_ms;
use parking_lot::Mutex;
use store::{Records, StoreError};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::budget::BudgetSource;
use crate::stores::RecordStores;

/// Time between two checks. A check that finds nothing reads a few rows.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A refused body stays this long after its order, so that its author can check the refusal, ms.
const REFUSED_BODY_MS: u64 = 3_600_000;
/// The oldest refused bodies go earlier if all of them take more than this.
const REFUSED_BODY_BYTES: u64 = 64 << 20;

/// The source of a node's present limits. The default has none.
#[derive(Clone, Debug, Default)]
pub struct Retention {
    source: BudgetSource,
    budget: Arc<Mutex<MeasuredBudget>>,
    days: Option<u64>,
    /// It has the cluster's confirmed time.
    directory: Option<watch::Receiver<Option<Arc<Directory>>>>,
    /// Held while the limits are applied, because each store's share depends on the others.
    applying: Arc<Mutex<()>>,
}

/// In bytes; `None` means no limit.
#[derive(Clone, Copy, Debug, Default)]
struct MeasuredBudget {
    present: Option<u64>,
    /// The lowest since the start. Deleted records return only within it, because otherwise each large temporary file
    /// of the owner would cause a download.
    lowest: Option<u64>,
}

impl Retention {
    /// `keep_days` is 0 without a limit.
    pub fn new(source: BudgetSource, keep_days: u64, directory: watch::Receiver<Option<Arc<Directory>>>) -> Self {
        Self {
            budget: Arc::new(Mutex::new(MeasuredBudget { present: source.limit, lowest: source.limit })),
            source,
            days: nonzero(keep_days),
            directory: Some(directory),
            applying: Arc::default(),
        }
    }

    fn time_ms(&self) -> Option<u64> {
        let directory = self.directory.as_ref()?.borrow().clone()?;
        certain_time_ms(&directory, system_time_ms())
    }

    /// The budget at the last measurement; `None` if nothing limits it.
    pub(crate) fn budget_bytes(&self) -> Option<u64> {
        self.budget.lock().present
    }

    pub(crate) fn has_budget(&self) -> bool {
        self.budget_bytes() != Some(0)
    }

    /// Whether records of this size cannot wait for the periodic check.
    pub(crate) fn is_far_exceeded(&self, record_bytes: u64) -> bool {
        self.budget_bytes().is_some_and(|budget| record_bytes.saturating_sub(budget) > WRITE_BYTES)
    }

    pub(crate) fn limits(&self) -> Limits {
        Limits::new(self.budget_bytes(), self.days, self.time_ms())
    }

    fn measure(&self, record_bytes: Option<u64>) {
        let bytes = match self.source.measure(record_bytes) {
            Ok(Some(budget)) => budget.bytes,
            Ok(None) => return,
            // The next write reports a failing disk.
            Err(error) => return tracing::debug!(%error, "cannot measure the disk; the last budget applies"),
        };

        match (self.has_budget(), bytes) {
            (true, 0) => tracing::warn!("the disk is low; storing no records until it has more free space"),
            (false, 1..) => tracing::info!(budget_bytes = bytes, "the disk has space for records again"),
            _ => {}
        }

        let mut budget = self.budget.lock();
        budget.present = Some(bytes);
        budget.lowest = Some(budget.lowest.map_or(bytes, |lowest| lowest.min(bytes)));
    }

    /// Applies the present limits.
    pub(crate) fn apply(&self, stores: &RecordStores) -> Result<(), StoreError> {
        // The share of a failed store is unknown, and its failure must not keep the others from storing.
        if stores.all().iter().any(|store| store.must_reopen()) {
            return Ok(());
        }

        let _applying = self.applying.lock();
        self.measure(Some(stores.totals()?.bytes));
        let lowest = self.budget.lock().lowest;
        apply_to_stores(stores, self.limits(), lowest)?;

        // The newest batch always stays, and no later one would release its segment.
        if !self.has_budget() {
            stores.current().return_unused_space()?;
        }
        Ok(())
    }

    /// Applies the present limits at a start, and returns disk space. If one store cannot be compacted, the others
    /// still are.
    pub(crate) fn shrink(&self, earlier: &mut [Records], current: &mut Records) -> Result<(), StoreError> {
        self.measure(None);
        let mut limits = self.limits();
        for store in newest_first(current, earlier.iter_mut())? {
            match accept_again(store, limits).and_then(|()| store.shrink(limits.bytes, limits.older_than_ms)) {
                Ok(0) => {}
                Ok(freed_bytes) => tracing::info!(freed_bytes, "compacted the files of records"),
                Err(error) => {
                    let reopened = store.reopen().is_ok();
                    tracing::warn!(%error, reopened, "cannot compact the files of records");
                }
            }
            limits = limits.left_by(store.totals()?.bytes, store.edge()?);
        }
        Ok(())
    }
}

/// The time that has certainly passed, ms since 1970. This machine's clock can only delay a deletion: the directory may
/// be from before an operator has set the cluster's time back, or from a release that confirms no time.
fn certain_time_ms(directory: &Directory, clock_ms: u64) -> Option<u64> {
    let confirmed_ms = directory.validators.confirmed_ms.unwrap_or(directory.time_ms);
    // By a clock that starts in 1970, all deleted records would be young again.
    if clock_ms.saturating_add(VALID_MS) < confirmed_ms {
        return None;
    }
    Some(confirmed_ms.min(clock_ms))
}

/// Deletes the batches beyond the limits, and accepts deleted ones again if they also fit `return_bytes`.
fn apply_to_stores(stores: &RecordStores, mut limits: Limits, return_bytes: Option<u64>) -> Result<(), StoreError> {
    let mut return_limits = Limits { bytes: return_bytes, ..limits };
    let all = stores.all();
    let earlier = all.iter().rev().skip(1).map(Arc::as_ref);
    for store in newest_first(stores.current().as_ref(), earlier)? {
        accept_again(store, return_limits)?;
        while store.prune(limits.bytes, limits.older_than_ms)? {}

        let stored_bytes = store.totals()?.bytes;
        let edge = store.edge()?;
        limits = limits.left_by(stored_bytes, edge);
        return_limits = return_limits.left_by(stored_bytes, edge);
    }
    Ok(())
}

fn accept_again(store: &Records, limits: Limits) -> Result<(), StoreError> {
    if limits.wants_back(store.edge()?) { store.forget_pruning() } else { Ok(()) }
}

/// The order in which the stores share the byte limit. The current one is the newest, whatever the clocks said.
fn newest_first<S: Deref<Target = Records>>(
    current: S,
    earlier: impl Iterator<Item = S>,
) -> Result<Vec<S>, StoreError> {
    let mut dated = Vec::new();
    for store in earlier {
        let deleted_ms = store.edge()?.map(|edge| edge.ordered_ms);
        dated.push((store.oldest_ms()?.or(deleted_ms), store));
    }

    dated.sort_by_key(|(time_ms, store)| Reverse((*time_ms, store.genesis())));
    Ok([current].into_iter().chain(dated.into_iter().map(|(_, store)| store)).collect())
}

fn drop_refused_bodies(stores: &RecordStores, time_ms: Option<u64>) -> Result<(), StoreError> {
    let older_than_ms = time_ms.map_or(0, |time_ms| time_ms.saturating_sub(REFUSED_BODY_MS));
    stores.all().iter().try_for_each(|store| store.drop_refused_bodies(REFUSED_BODY_BYTES, older_than_ms))
}

/// Applies the limits until `stop`. In between, it indexes the records that an earlier release has stored.
pub fn run(stores: RecordStores, stop: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let pruning = async {
            loop {
                let stores = stores.clone();
                match tokio::task::spawn_blocking(move || step(&stores)).await {
                    Ok(Ok(true)) => continue,
                    Ok(Ok(false)) => {}
                    Ok(Err(error)) => tracing::error!(%error, "cannot delete or index sealed records"),
                    Err(error) => tracing::error!(%error, "deleting or indexing sealed records panicked"),
                }
                sleep(CHECK_INTERVAL).await;
            }
        };
        stop.run_until_cancelled(pruning).await;
    })
}

/// Returns whether more records wait to be indexed.
fn step(stores: &RecordStores) -> Result<bool, StoreError> {
    // The task that reopens a failed store logs the failure.
    if stores.all().iter().any(|store| store.must_reopen()) {
        return Ok(false);
    }

    drop_refused_bodies(stores, stores.retention().time_ms())?;
    stores.retention().apply(stores)?;
    stores.all().iter().try_fold(false, |has_more, store| Ok(store.index_more()? | has_more))
}

const fn nonzero(number: u64) -> Option<u64> {
    if number == 0 { None } else { Some(number) }
}

#[cfg(test)]
mod tests {
    use api::directory::ValidatorSet;
    use kernel::model::records::{SealedBatch, Verdict};
    use kernel::{Genesis, LogIndex};
    use store::{Disk, KEEP_SIGNED_ROOTS, SealResult};

    use super::*;
    use crate::testing::{GENESIS, batch};

    const DAY_MS: u64 = 24 * 3_600_000;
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

    fn byte_limit(bytes: u64) -> Limits {
        Limits::new(Some(bytes), None, None)
    }

    fn apply_limits(stores: &RecordStores, limits: Limits) -> Result<(), StoreError> {
        apply_to_stores(stores, limits, limits.bytes)
    }

    fn retention(bytes: u64) -> Retention {
        Retention::new(BudgetSource { limit: Some(bytes), folder: None }, 0, watch::channel(None).1)
    }

    fn deleted(stores: &RecordStores) -> u64 {
        stores.holdings().unwrap().deleted.len()
    }

    #[test]
    fn no_single_wrong_clock_advances_the_time() {
        // The super's clock has jumped to day 500.
        let day = |confirmed: Option<u64>, clock: u64| {
            let directory = Directory {
                cluster: "lab".into(),
                version: 1,
                time_ms: 500 * DAY_MS,
                supers: Vec::new(),
                validators: ValidatorSet { confirmed_ms: confirmed.map(|day| day * DAY_MS), ..ValidatorSet::default() },
                ancestors: Vec::new(),
                closed: false,
            };
            certain_time_ms(&directory, clock * DAY_MS).map(|time_ms| time_ms / DAY_MS)
        };

        assert_eq!([100, 500, 98, 0].map(|clock| day(Some(100), clock)), [Some(100), Some(100), Some(98), None]);
        assert_eq!([497, 900].map(|clock| day(None, clock)), [Some(497), Some(500)]);
    }

    #[test]
    fn without_the_time_no_record_expires_or_returns() {
        let stores = open();
        fill(&stores, GENESIS, [1, 2, 9 * DAY_MS]);
        let now = Some(10 * DAY_MS);
        for (days, time_ms, expected) in [(2, None, 0), (2, now, 2), (20, None, 2), (9, now, 2), (20, now, 0)] {
            apply_limits(&stores, Limits::new(None, Some(days), time_ms)).unwrap();
            assert_eq!(deleted(&stores), expected, "{days} days at {time_ms:?}");
        }
    }

    #[test]
    fn a_raised_limit_lets_records_return_once() {
        let stores = open();
        fill(&stores, GENESIS, 0..20);
        let whole = stores.totals().unwrap().bytes;
        apply_limits(&stores, byte_limit(whole / 4)).unwrap();

        let raised = whole / 2 + whole / 40;
        let stores = stores.with_retention(retention(raised));
        let older: Vec<_> = (1..=16).map(|number| batch(GENESIS, number, 1)).collect();
        let results = stores.seal_within_limits(stores.current(), &older).unwrap();
        assert_eq!(results[9..11], [SealResult::Pruned, SealResult::New]);

        apply_limits(&stores, byte_limit(raised)).unwrap();
        assert_eq!((batches(&stores, GENESIS), deleted(&stores)), (10, 10));
    }

    #[test]
    fn a_budget_that_rises_again_brings_no_deleted_record_back() {
        let stores = open();
        fill(&stores, GENESIS, 0..20);

        let mut changing = retention(1 << 20);
        for (bytes, expected) in [(1 << 20, 0), (0, 19), (1 << 20, 19)] {
            changing.source.limit = Some(bytes);
            changing.apply(&stores).unwrap();
            assert_eq!((deleted(&stores), changing.has_budget()), (expected, bytes > 0));
        }
    }

    #[test]
    fn an_earlier_incarnation_does_not_get_the_space_at_the_edge() {
        let stores = open();
        fill(&stores, EARLIER[0], [1]);
        stores.current().seal(&[1, 2].map(|number| batch(GENESIS, number, 50)), KEEP_SIGNED_ROOTS).unwrap();
        let limits = byte_limit(stores.current().totals().unwrap().bytes - 1);
        for _ in 0..2 {
            apply_limits(&stores, limits).unwrap();
            assert_eq!(deleted(&stores), 51);
        }
    }

    #[test]
    fn old_records_are_deleted_although_nothing_new_is_sealed() {
        let stores = open();
        fill(&stores, EARLIER[0], [1, 20]);
        fill(&stores, GENESIS, [10, 10 + DAY_MS, 10 + 5 * DAY_MS]);
        for (days, left) in [(2, [1, 2]), (3, [0, 1]), (100, [0, 1])] {
            apply_limits(&stores, Limits::new(None, Some(2), Some(11 + days * DAY_MS))).unwrap();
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
        apply_limits(&stores, Limits::default()).unwrap();
        assert_eq!(stores.totals().unwrap(), before);

        apply_limits(&stores, byte_limit(before.bytes / 2)).unwrap();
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

        for (age_ms, has_body) in [(None, true), (Some(REFUSED_BODY_MS), true), (Some(REFUSED_BODY_MS + 1), false)] {
            drop_refused_bodies(&stores, age_ms.map(|age_ms| refused.ordered_ms + age_ms)).unwrap();
            let stored = stores.current().sealed_at(LogIndex(1)).unwrap().unwrap();
            assert_eq!(stored.records.iter().map(|it| it.whole().is_some()).collect::<Vec<_>>(), [has_body, true]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_running_node_prunes_new_batches() {
        let stores = open();
        let stop = CancellationToken::new();
        fill(&stores, GENESIS, 0..1);
        let bytes = stores.totals().unwrap().bytes * 10;
        let stores = stores.with_retention(retention(bytes));

        let running = tokio::spawn(run(stores.clone(), stop.clone()));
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
