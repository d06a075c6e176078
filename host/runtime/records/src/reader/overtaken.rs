//! Keeps holes out of the list of records.
//!
//! Under load, a batch is often sealed a moment before an earlier one. A client that continued after such a batch would
//! never see the earlier one. So a list ends with the newest record that was sealed when its request arrived, and first
//! waits for the records before that one.

use std::time::Duration;

use api::problem::Problem;
use kernel::records::record_set::RecordSet;
use rest::capacity::blocking;
use rest::store_failed;
use store::StoreError;
use tokio::time::{Instant, timeout_at};

use crate::RecordsPart;
use crate::sync::RecordSync;

/// Maximum wait of a list.
const MAX_WAIT: Duration = Duration::from_secs(2);
/// No list waits for a record that was overtaken longer ago, ms. Its validators have a problem.
const STUCK_MS: u64 = 10_000;

/// How far a list of the current incarnation reaches.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reach {
    /// The highest sequence number that it may have.
    pub last: u64,
    /// The first record before that one that is still not sealed.
    pub waiting: Option<u64>,
}

pub(super) async fn wait_for_overtaken(part: &RecordsPart, sync: &RecordSync) -> Result<Reach, Problem> {
    let deadline = Instant::now() + MAX_WAIT;
    let mut stored = part.feed.complete_to();
    let mut last = None;

    loop {
        stored.mark_unchanged();
        let sync = sync.clone();
        let (reach, overtaken_ms) = blocking(move || read_reach(&sync, last)).await?.map_err(store_failed)?;
        last = Some(reach.last);

        let is_recent = overtaken_ms.is_some_and(|ms| part.ingress.now_ms() < ms.saturating_add(STUCK_MS));
        if !is_recent || !matches!(timeout_at(deadline, stored.changed()).await, Ok(Ok(()))) {
            return Ok(reach);
        }
    }
}

/// Also returns when the batch after the last hole was ordered.
fn read_reach(sync: &RecordSync, last: Option<u64>) -> Result<(Reach, Option<u64>), StoreError> {
    let store = sync.stores().current();
    let genesis = store.genesis();
    // This node may lack any record, so it cannot tell which ones are waiting. Its list says that it is not complete.
    if sync.unsearched()?.records.contains(genesis, u64::MAX) {
        return Ok((Reach { last: last.unwrap_or(u64::MAX), waiting: None }, None));
    }

    let sealed = sync.inventory(&RecordSet::default())?.all().within(genesis);
    let newest = sealed.ranges().next_back().map_or(0, |(_, range)| *range.end());
    let last = last.unwrap_or(newest);
    let holes = RecordSet::of(genesis, 1..=last).without(&sealed);
    let reach = Reach { last, waiting: holes.ranges().next().map(|(_, range)| *range.start()) };

    let Some((_, hole)) = holes.ranges().next_back() else { return Ok((reach, None)) };
    let Some((seal, _)) = store.first_seal_from(*hole.end())? else { return Ok((reach, None)) };
    Ok((reach, store.sealed_at(seal)?.map(|batch| batch.ordered_ms)))
}
