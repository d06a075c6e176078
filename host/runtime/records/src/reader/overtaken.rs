//! Makes a request for a list of records wait for those that are *overtaken*: a later record was sealed before them.
//!
//! Under load, records 11 to 20 are often sealed a moment before records 1 to 10. A client that got 11 to 20, and then
//! asked for the records after 20, would never see the first ten. So a list ends with the newest record that was sealed
//! when its request arrived, and first waits for the *holes* before that record to fill.

use std::time::Duration;

use api::problem::Problem;
use kernel::LogIndex;
use kernel::model::records::RecordSet;
use rest::capacity::blocking;
use rest::store_failed;
use store::StoreError;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::sync::{RecordSync, SyncMode};

/// Maximum wait of a list.
const MAX_WAIT: Duration = Duration::from_secs(2);
/// No list waits for a record that was overtaken longer ago, ms. Its validators have a problem.
const STUCK_MS: u64 = 10_000;

/// Where a list ends. It applies only to records since the last restore, because no older ones are still being sealed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reach {
    /// The highest sequence number that the list may have.
    pub last: u64,
    /// The first record before that one that is still not sealed, or not fetched.
    pub waiting: Option<u64>,
}

/// Waits until no recent hole is left, at most [`MAX_WAIT`]. `stored` changes with each stored batch.
/// `now_ms` is the cluster's time.
pub(super) async fn wait_for_overtaken(
    sync: &RecordSync,
    mut stored: watch::Receiver<LogIndex>,
    now_ms: u64,
) -> Result<Reach, Problem> {
    let deadline = Instant::now() + MAX_WAIT;
    let mut last = None;

    loop {
        stored.mark_unchanged();
        let sync = sync.clone();
        let (reach, overtaken_ms) = blocking(move || read_reach(&sync, last)).await?.map_err(store_failed)?;
        last = Some(reach.last);

        let is_recent = overtaken_ms.is_some_and(|ms| now_ms < ms.saturating_add(STUCK_MS));
        if !is_recent || !matches!(timeout_at(deadline, stored.changed()).await, Ok(Ok(()))) {
            return Ok(reach);
        }
    }
}

/// Finds the holes up to `last`, or up to the newest record. The second result is the time of the batch that follows the
/// last hole, ms since 1970; `None` if there is no hole, or that batch is not stored.
fn read_reach(sync: &RecordSync, last: Option<u64>) -> Result<(Reach, Option<u64>), StoreError> {
    let store = sync.stores().current();
    let genesis = store.genesis();
    let inventory = sync.inventory(&RecordSet::default())?;
    let sealed = inventory.all().within(genesis);
    let newest = sealed.ranges().next_back().map_or(0, |(_, range)| *range.end());
    // A node that is not current asks the validators for newer records than it knows.
    let is_behind = sync.unsearched()?.records.contains(genesis, u64::MAX);
    let last = last.unwrap_or(if is_behind { u64::MAX } else { newest });

    // To a client, a record that this node has yet to fetch is like one that is not sealed yet.
    let holes = RecordSet::of(genesis, 1..=last.min(newest)).without(&sealed);
    let is_fetching = sync.mode() != SyncMode::OnRequest;
    let absent = if is_fetching { holes.clone().union(&inventory.missing.within(genesis)) } else { holes.clone() };
    let reach = Reach { last, waiting: absent.ranges().next().map(|(_, range)| *range.start()) };

    let Some((_, hole)) = holes.ranges().next_back() else { return Ok((reach, None)) };
    let Some((seal, _)) = store.first_seal_from(*hole.end())? else { return Ok((reach, None)) };
    Ok((reach, store.sealed_at(seal)?.map(|batch| batch.ordered_ms)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kernel::rules::records::filter::RecordFilter;
    use rest::capacity::Reservation;
    use rest::records::{InIncarnation, PageRequest};
    use store::{Disk, Seek};
    use tokio::time::sleep;

    use super::super::Listing;
    use super::*;
    use crate::stores::RecordStores;
    use crate::testing::{GENESIS, follower_sync, nth_seal};

    /// A follower on which record 4 has overtaken record 3.
    fn follower() -> RecordSync {
        let sync = follower_sync(RecordStores::on_disk(&Disk::memory(), GENESIS).unwrap());
        sync.set_current();
        sync.store(&[nth_seal(0, 1, 1), nth_seal(1, 2, 1), nth_seal(2, 4, 1)]).unwrap();
        sync
    }

    /// The sequence numbers of a first page, and its `waiting`.
    async fn list(sync: &RecordSync, stored: &watch::Sender<LogIndex>, limit: usize) -> (Vec<u64>, Option<u64>) {
        let seek = Some(Seek::After(InIncarnation::current(0)));
        let request = PageRequest { incarnation: None, filter: RecordFilter::default(), seek, limit };
        let reach = wait_for_overtaken(sync, stored.subscribe(), 1).await.unwrap();
        let mut reservation = Reservation::new(Arc::default(), MAX_WAIT);
        let page = Listing::new(sync.clone(), request).unwrap().page(reach, &mut reservation).await.unwrap();
        (page.records.iter().map(|record| record.sequence).collect(), page.waiting)
    }

    #[tokio::test(start_paused = true)]
    async fn a_list_waits_for_an_overtaken_record_and_leaves_out_newer_holes() {
        let sync = follower();
        let stored = watch::Sender::new(LogIndex(0));
        let sealing = async {
            sleep(Duration::from_secs(1)).await;
            sync.store(&[nth_seal(3, 6, 1), nth_seal(4, 3, 1)]).unwrap();
            stored.send_replace(LogIndex(50));
        };
        assert_eq!(tokio::join!(list(&sync, &stored, 9), sealing).0, (vec![1, 2, 3, 4], None));
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_page_that_passes_a_waiting_record_names_it() {
        let sync = follower();
        let stored = watch::Sender::new(LogIndex(0));
        assert_eq!(list(&sync, &stored, 9).await, (vec![1, 2, 4], Some(3)));
        assert_eq!(list(&sync, &stored, 1).await, (vec![1], None));
    }
}
