//! Reads the stored records for a stream of the API.

mod export;
mod start;

use std::sync::Arc;
use std::time::Duration;

use api::action::ActionKind;
use api::directory::Directory;
use api::hint;
use api::problem::{Code, Problem};
use api::records::RecordView;
use futures_util::future::BoxFuture;
use kernel::model::records::RecordSet;
use kernel::{ClusterId, LogIndex, NodeId};
use rest::capacity::blocking;
use rest::records::InIncarnation;
use rest::watch::{After, BATCHES_PER_PAGE, Page, RecordPosition, Remark, Source, Start, end_of_batch, is_gap};
use rest::{Answer, store_failed};
use store::{PassedBatch, Records, StoreError};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use wire::records::record_with_shared_proofs;

use self::export::Export;
use crate::accepted::AcceptedRecords;
use crate::sync::{RecordSync, SyncMode};

/// How long an export waits for a node that has just started to open its stores.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// A start or a new connection ends within this time, so a shorter obstacle is worth no remark.
const OBSTACLE_DELAY: Duration = Duration::from_secs(10);

/// The store of a follower or validator.
pub(crate) struct LocalStore {
    /// `None` until the node has opened it.
    pub(crate) sync: watch::Receiver<Option<RecordSync>>,
    /// The log index up to which sealed batches are stored.
    pub(crate) sealed: watch::Receiver<LogIndex>,
    /// The cluster, once the store is open.
    pub(crate) cluster: watch::Receiver<Option<ClusterId>>,
    /// The last directory that the node received.
    pub(crate) directory: watch::Receiver<Option<Arc<Directory>>>,
    pub(crate) has_no_validators: watch::Receiver<bool>,
    pub(crate) accepted: Arc<AcceptedRecords>,
    pub(crate) export: Option<Export>,
    /// Says why the node stores no new records at the moment.
    pub(crate) find_obstacle: Box<dyn Fn() -> Option<Remark> + Send + Sync>,
    /// Since when the stream has seen the node store no new records.
    pub(crate) hindered_since: Option<Instant>,
}

impl Source for LocalStore {
    fn end(&self) -> Option<RecordPosition> {
        let end = end_of_batch(self.end_index()?);
        Some(RecordPosition { genesis: self.cluster.borrow().as_ref().map(|cluster| cluster.genesis), ..end })
    }

    fn wait_for_end(&mut self) -> BoxFuture<'_, RecordPosition> {
        Box::pin(async {
            loop {
                if let Some(end) = self.end() {
                    return end;
                }
                self.changed().await;
            }
        })
    }

    fn locate(&self, after: After) -> Answer<'_, Start> {
        let sync = self.sync.borrow().clone();
        Box::pin(async move {
            let mut start = match (sync, after) {
                (Some(sync), after) => read_stores(&sync, move |sync| start::locate(sync, after)).await?,
                (None, After::Event(after)) => Start::certain(after),
                (None, After::Sequence(InIncarnation { earlier, position })) => {
                    Start::at_sequence(RecordPosition { genesis: earlier, ..RecordPosition::OLDEST }, position, 0)
                }
            };

            // The receipt of a record that is not sealed yet has a valid position too.
            if let Some(sequence) = start.sequence.as_mut().filter(|sequence| sequence.is_beyond_end) {
                sequence.is_beyond_end = !self.accepted.has(sequence.number);
            }
            Ok(start)
        })
    }

    fn begin_export(&mut self) -> Answer<'_, ()> {
        Box::pin(async {
            let opening = async {
                while self.sync.borrow().is_none() && !*self.has_no_validators.borrow() {
                    self.changed().await;
                }
            };
            if timeout(OPEN_TIMEOUT, opening).await.is_err() {
                return Err(Problem::new(Code::NotReady, "its stores are not open")
                    .hint(hint![ActionKind::ShowStatus, " says why"]));
            }

            let sync = self.sync.borrow().clone();
            if let Some(sync) = sync.filter(|sync| sync.mode() != SyncMode::OnRequest) {
                self.export = Some(Export::begin(sync, self.sealed.clone()).await?);
            }
            Ok(())
        })
    }

    fn finish_export(&mut self, start: Start) -> Answer<'_, Vec<Remark>> {
        let mode = self.sync.borrow().as_ref().map(RecordSync::mode);
        Box::pin(async move {
            match (self.export.take(), mode) {
                (Some(export), _) => export.finish(start).await,
                (None, Some(SyncMode::OnRequest)) => Ok(vec![Remark::StoresNone]),
                // The node has opened its stores during the export.
                (None, Some(_)) => Ok(vec![Remark::Unconfirmed]),
                (None, None) => Ok(Vec::new()),
            }
        })
    }

    fn page(&mut self, after: RecordPosition, author: Option<NodeId>) -> Answer<'_, Option<Page>> {
        // Batches that are sealed from here on end the next wait.
        self.sealed.mark_unchanged();

        // A follower withdraws its stores when its disk is full. An export must not take that for their end.
        let sync = match &self.export {
            Some(export) => Some(export.sync.clone()),
            None => self.sync.borrow().clone(),
        };
        Box::pin(async move {
            let Some(sync) = sync else { return Ok(None) };
            let page = read_stores(&sync, move |sync| next_page(sync, after, author)).await?;
            Ok(match &mut self.export {
                Some(export) => page.and_then(|(page, passed)| export.admit(page, &passed)),
                None => page.map(|(page, _)| page),
            })
        })
    }

    fn obstacle(&mut self) -> Option<Remark> {
        let obstacle = (self.find_obstacle)();
        self.hindered_since = obstacle.as_ref().map(|_| self.hindered_since.unwrap_or_else(Instant::now));
        let has_lasted = self.hindered_since?.elapsed() >= OBSTACLE_DELAY;
        obstacle.filter(|obstacle| has_lasted || *obstacle == Remark::StoresNone)
    }

    fn wait_for_more(&mut self, _: RecordPosition) -> BoxFuture<'_, bool> {
        Box::pin(async {
            if self.sync.borrow().is_none() {
                return self.sync.wait_for(Option::is_some).await.is_ok();
            }
            self.sealed.changed().await.is_ok()
        })
    }
}

impl LocalStore {
    /// A log index after which all seals are new. A new follower still has to fetch the older ones, so its own store
    /// does not tell. But a directory names the log index at which a super signed it.
    fn end_index(&self) -> Option<LogIndex> {
        let Some(cluster) = self.cluster.borrow().as_ref().map(ToString::to_string) else {
            // A follower opens its store once the cluster has had validators. Without them, there are no records.
            return if *self.has_no_validators.borrow() { Some(LogIndex(0)) } else { None };
        };

        let sealed = *self.sealed.borrow();
        let directory = self.directory.borrow();
        match directory.as_ref().filter(|directory| directory.cluster == cluster) {
            Some(directory) => Some(sealed.max(LogIndex(directory.version))),
            None if sealed > LogIndex(0) => Some(sealed),
            None => None,
        }
    }

    /// Waits until [`Self::end_index`] may have changed.
    async fn changed(&mut self) {
        let Self { cluster, sealed, directory, has_no_validators, .. } = self;
        tokio::select! {
            () = changed(cluster) => {}
            () = changed(sealed) => {}
            () = changed(directory) => {}
            () = changed(has_no_validators) => {}
        }
    }
}

async fn read_stores<T: Send + 'static>(
    sync: &RecordSync,
    read: impl FnOnce(&RecordSync) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, Problem> {
    let sync = sync.clone();
    blocking(move || read(&sync)).await?.map_err(store_failed)
}

/// Waits for a change. A value whose sender is gone never changes.
async fn changed<T>(value: &mut watch::Receiver<T>) {
    if value.changed().await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// A page, and the stored records that a filter by author has passed for it.
type FilteredPage = (Page, RecordSet);

/// The next records after a position. After the last ones of an incarnation come those of the next one.
fn next_page(
    sync: &RecordSync,
    after: RecordPosition,
    author: Option<NodeId>,
) -> Result<Option<FilteredPage>, StoreError> {
    let incarnations = sync.incarnations();
    let named = incarnations.iter().position(|genesis| after.genesis.is_none_or(|named| named == *genesis));

    for (index, genesis) in incarnations.iter().enumerate().skip(named.unwrap_or(0)) {
        let from = if Some(index) == named { after } else { RecordPosition::OLDEST }.within(*genesis);
        let Some(store) = sync.stores().get(*genesis) else { continue };
        if let Some((page, passed)) = page_of_store(sync, &store, from, author)? {
            return Ok(Some((Page { has_gap: page.has_gap || named.is_none(), ..page }, passed)));
        }
    }
    Ok(None)
}

fn page_of_store(
    sync: &RecordSync,
    store: &Records,
    after: RecordPosition,
    author: Option<NodeId>,
) -> Result<Option<FilteredPage>, StoreError> {
    let position_of = |sealed_at, index| RecordPosition { sealed_at, index, ..after };
    // A client that reconnects may have received only a part of the batch at `after`.
    let begun = if after.index < u32::MAX { store.sealed_at(after.sealed_at)? } else { None };

    if let Some(author) = author.filter(|_| begun.is_none())
        && let Some(page) = skip_other_authors(store, after, &author)?
    {
        return Ok(Some(page));
    }

    let batches = match begun {
        Some(batch) => vec![batch],
        None => store.after(after.sealed_at, usize::MAX, BATCHES_PER_PAGE)?,
    };
    let has_gap = batches.first().is_some_and(|batch| is_gap(after, batch.previous));
    let Some(last) = batches.last().map(|batch| position_of(batch.log_index, u32::MAX)) else { return Ok(None) };

    let mut records = Vec::new();
    let mut passed = RecordSet::default();
    for batch in batches.iter().filter(|batch| !sync.is_withdrawn(&batch.certificate.attestation)) {
        if author.is_some() {
            passed.insert(store.genesis(), batch.sequences());
        }

        let proofs = batch.proofs();
        for (index, sealed) in (0..).zip(&batch.records) {
            let position = position_of(batch.log_index, index);
            if position.is_after(after) && author.is_none_or(|author| sealed.author() == author) {
                records.extend(
                    record_with_shared_proofs(batch, &proofs, index).map(|record| (position, RecordView::of(&record))),
                );
            }
        }
    }
    Ok(Some((Page { has_gap, records, last }, passed)))
}

/// A page without records that passes the next batches, if the index shows that they have no record of an author.
fn skip_other_authors(
    store: &Records,
    after: RecordPosition,
    author: &NodeId,
) -> Result<Option<FilteredPage>, StoreError> {
    let mut has_gap = false;
    let mut last = after;
    let mut passed = RecordSet::default();
    for PassedBatch { sealed_at, previous, sequences } in store.seals_without(author, after.sealed_at)? {
        has_gap |= is_gap(last, previous);
        last = RecordPosition { sealed_at, index: u32::MAX, ..after };
        passed.insert(store.genesis(), sequences);
    }
    Ok((last != after).then_some((Page { has_gap, records: Vec::new(), last }, passed)))
}

#[cfg(test)]
mod tests {
    use api::directory::ValidatorSet;
    use kernel::Genesis;
    use kernel::model::records::Record;
    use store::Disk;

    use super::*;
    use crate::stores::RecordStores;
    use crate::testing::{GENESIS, batch, follower_sync, nth_seal};

    /// The senders of a follower's [`LocalStore`].
    struct Node {
        sync: watch::Sender<Option<RecordSync>>,
        cluster: watch::Sender<Option<ClusterId>>,
        sealed: watch::Sender<LogIndex>,
        directory: watch::Sender<Option<Arc<Directory>>>,
        no_validators: watch::Sender<bool>,
    }

    /// A follower that has just started.
    fn new_node() -> (Node, LocalStore) {
        let (sync_tx, sync) = watch::channel(None);
        let (cluster, cluster_rx) = watch::channel(None);
        let (sealed, sealed_rx) = watch::channel(LogIndex(0));
        let (directory, directory_rx) = watch::channel(None);
        let (no_validators, has_no_validators) = watch::channel(false);

        let source = LocalStore {
            sync,
            sealed: sealed_rx,
            cluster: cluster_rx,
            directory: directory_rx,
            has_no_validators,
            accepted: Arc::default(),
            export: None,
            find_obstacle: Box::new(|| None),
            hindered_since: None,
        };
        (Node { sync: sync_tx, cluster, sealed, directory, no_validators }, source)
    }

    fn directory(genesis: u8, version: u64) -> Option<Arc<Directory>> {
        Some(Arc::new(Directory {
            cluster: cluster(genesis).to_string(),
            version,
            time_ms: 0,
            supers: Vec::new(),
            validators: ValidatorSet::default(),
            ancestors: Vec::new(),
            closed: false,
        }))
    }

    fn cluster(genesis: u8) -> ClusterId {
        ClusterId { id: "lab".into(), genesis: Genesis([genesis; 16]) }
    }

    #[tokio::test(start_paused = true)]
    async fn only_an_obstacle_that_lasts_is_reported() {
        let full = Remark::NotStoring("the disk is full".into());
        let (_node, source) = new_node();
        let mut source = LocalStore { find_obstacle: Box::new(move || Some(full.clone())), ..source };
        assert_eq!(source.obstacle(), None);
        tokio::time::advance(OBSTACLE_DELAY).await;
        assert!(matches!(source.obstacle(), Some(Remark::NotStoring(_))));

        let mut source =
            LocalStore { find_obstacle: Box::new(|| Some(Remark::StoresNone)), hindered_since: None, ..source };
        assert_eq!(source.obstacle(), Some(Remark::StoresNone));
    }

    /// A new follower fetches all older records. They are not new for a client that connects meanwhile.
    #[tokio::test]
    async fn a_new_follower_knows_where_new_records_start() {
        let (node, mut source) = new_node();
        assert_eq!(source.end(), None);

        // Without validators, the first record is new.
        node.no_validators.send_replace(true);
        assert_eq!(source.end(), Some(end_of_batch(LogIndex(0))));
        node.no_validators.send_replace(false);
        assert_eq!(source.end(), None);

        // The store is open, but the follower has an earlier incarnation's directory.
        node.cluster.send_replace(Some(cluster(2)));
        node.directory.send_replace(directory(1, 99));
        assert_eq!(source.end(), None);

        let sending = async {
            tokio::task::yield_now().await;
            node.directory.send_replace(directory(2, 40));
        };
        let (end, ()) = tokio::join!(source.wait_for_end(), sending);
        assert_eq!(end, end_of_batch(LogIndex(40)).within(cluster(2).genesis));

        node.sealed.send_replace(LogIndex(41));
        assert_eq!(source.end(), Some(end_of_batch(LogIndex(41)).within(cluster(2).genesis)));
    }

    #[test]
    fn a_stream_of_one_author_passes_the_batches_of_others_in_one_page() {
        let author = NodeId([5; 32]);
        let numbers = [1, 6, 2, 5, 3, 4];
        let mut batches: Vec<_> = (0..).zip(numbers).map(|(index, number)| nth_seal(index, number, 2)).collect();
        batches[3].records[1] = Record::new(author, b"mine".to_vec(), None).into();

        // The follower lacks the first batch.
        let sync = follower_sync(RecordStores::on_disk(&Disk::memory(), GENESIS).unwrap());
        sync.stores().current().skip_to(LogIndex(10)).unwrap();
        sync.store(&batches[1..]).unwrap();

        let mut pages = Vec::new();
        let mut position = end_of_batch(LogIndex(1)).within(GENESIS);
        while let Some((page, _)) = next_page(&sync, position, Some(author)).unwrap() {
            let sequences: Vec<u64> = page.records.iter().map(|(_, view)| view.sequence).collect();
            pages.push((page.last.sealed_at.0, sequences, page.has_gap));
            position = page.last;
        }
        assert_eq!(pages, [(30, vec![], true), (40, vec![10], false), (60, vec![], false)]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_export_of_one_author_does_not_miss_the_records_of_others() {
        let author = NodeId([5; 32]);
        let mut batches = [1, 2].map(|number| batch(GENESIS, number, 2));
        batches[1].records[1] = Record::new(author, b"mine".to_vec(), None).into();
        let sync = follower_sync(RecordStores::on_disk(&Disk::memory(), GENESIS).unwrap());
        sync.store(&batches).unwrap();

        // The node does not report the batches as readable, so the export counts them as late arrivals.
        let (node, mut source) = new_node();
        node.sync.send_replace(Some(sync));
        source.begin_export().await.unwrap();

        let mut sequences = Vec::new();
        let mut position = RecordPosition::OLDEST;
        while let Some(page) = source.page(position, Some(author)).await.unwrap() {
            sequences.extend(page.records.iter().map(|(_, view)| view.sequence));
            position = page.last;
        }
        assert_eq!(sequences, [4]);

        let remarks = source.finish_export(Start::certain(RecordPosition::OLDEST)).await.unwrap();
        assert!(remarks.iter().all(|remark| *remark == Remark::Unconfirmed), "{remarks:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn an_export_does_not_end_when_the_node_withdraws_its_stores() {
        let sync = follower_sync(RecordStores::on_disk(&Disk::memory(), GENESIS).unwrap());
        sync.store(&[batch(GENESIS, 1, 3)]).unwrap();

        let (node, mut source) = new_node();
        node.sync.send_replace(Some(sync));
        node.sealed.send_replace(LogIndex(1));
        source.begin_export().await.unwrap();

        node.sync.send_replace(None);
        let page = source.page(RecordPosition::OLDEST, None).await.unwrap();
        assert_eq!(page.map(|page| page.records.len()), Some(3));
    }
}
