//! Keeps account of an export: a stream that must have all records that were sealed when it began.

use std::time::Duration;

use api::problem::Problem;
use kernel::LogIndex;
use kernel::model::records::RecordSet;
use kernel::rules::records::export::{Inventory, Omissions};
use rest::watch::{Page, Remark, Start};
use store::StoreError;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::read_stores;
use crate::sync::RecordSync;

/// How long an export waits for missing records. Under traffic, the newest ones are always in flight.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(5);
const ARRIVAL_INTERVAL: Duration = Duration::from_millis(100);
/// How long an export waits until the batches behind a gap can be read. A gap holds them back for up to 6 s.
const GAP_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct Export {
    pub(super) sync: RecordSync,
    /// The result of [`RecordSync::confirm_sealed`].
    elsewhere: RecordSet,
    is_confirmed: bool,
    /// The records that were sealed when the export began, and the newest seal that the node then stored.
    due: RecordSet,
    newest_seal: LogIndex,
    before: Inventory,
    read: RecordSet,
    /// The records that a filter by author has passed.
    passed: RecordSet,
}

impl Export {
    /// Finds out which records are due, and gives them time to arrive.
    pub(super) async fn begin(sync: RecordSync, mut readable_to: watch::Receiver<LogIndex>) -> Result<Self, Problem> {
        let newest_seal = read_stores(&sync, |sync| sync.stores().current().newest_seal()).await?;
        let earlier = inventory(&sync, &RecordSet::default()).await?;
        let confirmed = sync.confirm_sealed().await;
        let is_confirmed = confirmed.is_some();
        let elsewhere = confirmed.unwrap_or_default();

        // Batches that were stored meanwhile are not due, because the directory may not know a gap before them.
        let mut before = inventory(&sync, &elsewhere).await?;
        let due = earlier.all().union(&before.sealed).union(&before.given_up).union(&elsewhere);

        let deadline = Instant::now() + ARRIVAL_TIMEOUT;
        while !due.clone().intersection(&before.missing).is_empty() && Instant::now() < deadline {
            sleep(ARRIVAL_INTERVAL).await;
            before = inventory(&sync, &elsewhere).await?;
        }

        let stored_to = read_stores(&sync, |sync| sync.stores().current().newest_seal()).await?;
        let is_readable = matches!(timeout(GAP_TIMEOUT, readable_to.wait_for(|to| *to >= stored_to)).await, Ok(Ok(_)));
        if !is_readable {
            // Passing a gap needs a write, which a full disk refuses. Only the records that are read count as stored.
            before.own.stored.remove(sync.stores().current().genesis(), 0..=u64::MAX);
        }

        Ok(Self {
            sync,
            elsewhere,
            is_confirmed,
            due,
            newest_seal,
            before,
            read: RecordSet::default(),
            passed: RecordSet::default(),
        })
    }

    /// Counts a page as read. `None` if the export ends before it; otherwise a slow client would never reach an end.
    pub(super) fn admit(&mut self, page: Page, passed: &RecordSet) -> Option<Page> {
        let current = self.sync.stores().current().genesis();
        let genesis = page.last.genesis.unwrap_or(current);
        let records: RecordSet =
            page.records.iter().map(|(_, view)| (genesis, view.sequence..=view.sequence)).collect();

        let is_new = genesis == current && page.last.sealed_at > self.newest_seal;
        if is_new && !records.clone().without(&self.due).is_empty() {
            return None;
        }

        self.read = std::mem::take(&mut self.read).union(&records);
        self.passed = std::mem::take(&mut self.passed).union(passed);
        Some(page)
    }

    pub(super) async fn finish(self, start: Start) -> Result<Vec<Remark>, Problem> {
        let after = inventory(&self.sync, &self.elsewhere).await?;
        // The index also passes the batches of withdrawn sets, which the inventory lists as missing or given up.
        let read = self.passed.without(&after.missing).without(&after.given_up).union(&self.read);
        let omissions = Omissions::of(&self.due, &read, &self.before, &after);
        let older = read_stores(&self.sync, move |sync| records_before(sync, start)).await?;
        let deleted = omissions.deleted.without(&older);
        let given_up = omissions.given_up.without(&older);

        let mut remarks = Vec::new();
        if !deleted.is_empty() {
            remarks.push(Remark::Deleted(deleted));
        }
        if !given_up.is_empty() {
            remarks.push(Remark::GivenUp(given_up));
        }
        // Sequence numbers do not follow the order of the seals, so a missing record counts even if it looks older.
        if !omissions.missing.is_empty() {
            remarks.push(Remark::Missing(omissions.missing));
        }
        if !self.is_confirmed {
            remarks.push(Remark::Unconfirmed);
        }
        Ok(remarks)
    }
}

async fn inventory(sync: &RecordSync, elsewhere: &RecordSet) -> Result<Inventory, Problem> {
    let elsewhere = elsewhere.clone();
    read_stores(sync, move |sync| sync.inventory(&elsewhere)).await
}

/// The records up to the start's sequence number, or else those ordered before the last stored batch up to the start.
fn records_before(sync: &RecordSync, start: Start) -> Result<RecordSet, StoreError> {
    let position = start.after;
    let Some(genesis) = position.genesis else { return Ok(RecordSet::default()) };
    let earlier = sync.incarnations().into_iter().take_while(|earlier| *earlier != genesis);
    let mut records: RecordSet = earlier.map(|earlier| (earlier, 0..=u64::MAX)).collect();

    if let Some(sequence) = start.sequence {
        records.insert(genesis, 0..=sequence.number);
    } else if let Some(store) = sync.stores().get(genesis) {
        let seal = store.seal_before(LogIndex(position.sealed_at.0.saturating_add(1)))?;
        if let Some(batch) = store.sealed_at(seal)? {
            records.insert(genesis, 0..=batch.first_sequence());
        }
    }
    Ok(records)
}
