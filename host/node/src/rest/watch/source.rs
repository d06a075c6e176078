//! Reads sealed records for a stream: from a super's state, or from the store of another node.

use std::sync::Arc;

use api::directory::Directory;
use api::problem::Problem;
use api::view::RecordView;
use kernel::base::id::{ClusterId, LogIndex};
use kernel::records::order::Batch;
use store::Records;
use tokio::sync::watch;
use wire::records::record_with_shared_proofs;

use super::{RecordPosition, end_of_batch};
use crate::group::Group;
use crate::rest::records::BatchSnapshot;
use crate::rest::{App, capacity, store_failed};
use crate::roles::follower::FollowerView;

/// Number of batches read at once per client: a batch with its views can take 4 MiB.
const BATCHES_PER_PAGE: usize = 1;

/// The next records.
pub(super) struct Page {
    /// Whether records between the requested position and this page are no longer stored.
    pub(super) has_gap: bool,
    /// The records with their positions.
    pub(super) records: Vec<(RecordPosition, RecordView)>,
    /// The position up to which the page is complete.
    pub(super) last: RecordPosition,
}

/// Where the records are read from.
pub(super) enum Source {
    /// A super's state, which has records until they expire.
    Super(Group),
    /// The store of a follower or validator.
    Local(LocalStore),
}

/// The store of a follower or validator.
pub(super) struct LocalStore {
    /// `None` until the node has opened it.
    pub(super) store: watch::Receiver<Option<Arc<Records>>>,
    /// The log index up to which sealed batches are stored.
    pub(super) sealed: watch::Receiver<LogIndex>,
    /// The cluster, once the store is open.
    pub(super) cluster: watch::Receiver<Option<ClusterId>>,
    /// The last directory that the node received.
    pub(super) directory: watch::Receiver<Option<Arc<Directory>>>,
    /// What a follower's supers reported; `None` on a validator.
    pub(super) follower: Option<watch::Receiver<FollowerView>>,
}

impl Source {
    /// The source of this node.
    pub(super) fn of(app: &App) -> Result<Self, Problem> {
        if let Some(part) = app.context().as_super() {
            return Ok(Self::Super(part.group.clone()));
        }
        let part = app.records()?;
        Ok(Self::Local(LocalStore {
            store: part.store.clone(),
            sealed: part.sealed_index.clone(),
            cluster: part.cluster.clone(),
            directory: part.directory.clone(),
            follower: app.context().as_follower().map(|follower| follower.view.clone()),
        }))
    }

    /// The position after which records are new. `None` if a node that has just started does not know it yet.
    pub(super) fn end(&self) -> Option<RecordPosition> {
        let end = match self {
            Self::Super(group) => Some(group.read(|state| state.meta.records.sealed_at)),
            Self::Local(local) => local.end(),
        };
        end.map(end_of_batch)
    }

    /// Waits until [`Self::end`] is known.
    pub(super) async fn wait_for_end(&mut self) -> RecordPosition {
        loop {
            if let Some(end) = self.end() {
                return end;
            }
            // A super always knows it.
            if let Self::Local(local) = self {
                local.changed().await;
            }
        }
    }

    /// The next records after a position. `None` if there is nothing new.
    pub(super) async fn page(&mut self, after: RecordPosition) -> Result<Option<Page>, Problem> {
        match self {
            Self::Super(group) => {
                let group = group.clone();
                capacity::blocking(move || page_of_super(&group, after)).await
            }
            Self::Local(local) => {
                // Batches that are sealed from here on end the next wait.
                local.sealed.mark_unchanged();
                let Some(store) = local.store.borrow().clone() else { return Ok(None) };
                let read = capacity::blocking(move || page_of_store(&store, after)).await?;
                read.map_err(store_failed)
            }
        }
    }

    /// Waits for more records. `false` if there will be none.
    pub(super) async fn wait_for_more(&mut self, after: RecordPosition) -> bool {
        match self {
            Self::Super(group) => {
                let mut applied = group.applied();
                loop {
                    if group.read(|state| state.meta.records.sealed_at) > after.sealed_at {
                        return true;
                    }
                    if applied.changed().await.is_err() {
                        return false;
                    }
                }
            }
            Self::Local(local) => {
                if local.store.borrow().is_none() {
                    return local.store.wait_for(Option::is_some).await.is_ok();
                }
                local.sealed.changed().await.is_ok()
            }
        }
    }
}

impl LocalStore {
    /// A log index after which all seals are new. A new follower still has to fetch the older ones, so its own store
    /// does not tell. But a directory names the log index at which a super signed it.
    fn end(&self) -> Option<LogIndex> {
        let Some(cluster) = self.cluster.borrow().as_ref().map(ToString::to_string) else {
            // A follower opens its store when the cluster has validators. Without them, there are no records.
            let has_no_records = |view: &FollowerView| view.leader.is_some() && view.set_version == 0;
            let follower = self.follower.as_ref()?;
            return has_no_records(&follower.borrow()).then_some(LogIndex(0));
        };
        let sealed = *self.sealed.borrow();
        let directory = self.directory.borrow();
        match directory.as_ref().filter(|directory| directory.cluster == cluster) {
            Some(directory) => Some(sealed.max(LogIndex(directory.version))),
            None => Some(sealed).filter(|sealed| *sealed > LogIndex(0)),
        }
    }

    /// Waits until [`Self::end`] may have changed.
    async fn changed(&mut self) {
        let Self { cluster, sealed, directory, follower, .. } = self;
        let follower_changed = async {
            match follower {
                Some(view) => changed(view).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = changed(cluster) => {}
            () = changed(sealed) => {}
            () = changed(directory) => {}
            () = follower_changed => {}
        }
    }
}

/// Waits for a change. A value whose sender is gone never changes.
async fn changed<T>(value: &mut watch::Receiver<T>) {
    if value.changed().await.is_err() {
        std::future::pending::<()>().await;
    }
}

fn page_of_super(group: &Group, after: RecordPosition) -> Option<Page> {
    let (batches, has_gap, last) = group.read(|state| {
        // Start with the batch at `after`, because a client that reconnects may have received only a part of it.
        let seals = state
            .record_index
            .seals
            .range(after.sealed_at..)
            .filter(|(at, _)| end_of_batch(**at) > after)
            .take(BATCHES_PER_PAGE);
        // Expired records are dropped before their batch.
        let is_expired = |batch: &Batch| batch.records.is_empty() && after.sealed_at > LogIndex(0);
        let (mut batches, mut has_gap, mut last) = (Vec::new(), false, None);
        for (at, number) in seals {
            last = Some(end_of_batch(*at));
            let Some(batch) = state.batches.get(number) else { continue };
            let previous = batch.sealed.as_ref().map_or(LogIndex(0), |sealed| sealed.previous);
            has_gap |= is_expired(batch) || is_gap(after, previous);
            batches.push((*at, BatchSnapshot::of(state, batch)));
        }
        (batches, has_gap, last)
    });
    let last = last?;
    let mut records = Vec::new();
    for (at, batch) in &batches {
        let views = batch.views().map(|(index, view)| (RecordPosition { sealed_at: *at, index }, view));
        records.extend(views.filter(|(position, _)| *position > after));
    }
    Some(Page { has_gap, records, last })
}

fn page_of_store(store: &Records, after: RecordPosition) -> Result<Option<Page>, store::StoreError> {
    let mut batches = store.after(after.sealed_at, usize::MAX, BATCHES_PER_PAGE)?;
    let has_gap = batches.first().is_some_and(|batch| is_gap(after, batch.previous));
    // A client that reconnects may have received only a part of the batch at `after`.
    if after.index < u32::MAX {
        batches.splice(0..0, store.sealed_at(after.sealed_at)?);
    }
    let Some(last) = batches.last().map(|batch| end_of_batch(batch.log_index)) else { return Ok(None) };
    if last <= after {
        return Ok(None);
    }
    let mut records = Vec::new();
    for batch in &batches {
        let proofs = batch.proofs();
        for index in 0..batch.certificate.attestation.count {
            let position = RecordPosition { sealed_at: batch.log_index, index };
            if position > after {
                records.extend(
                    record_with_shared_proofs(batch, &proofs, index).map(|record| (position, RecordView::of(&record))),
                );
            }
        }
    }
    Ok(Some(Page { has_gap, records, last }))
}

/// Whether a seal is missing between a client's position and a batch. `previous` is the seal before this batch. A
/// client that starts with the oldest stored record, at log index 0, misses nothing.
fn is_gap(after: RecordPosition, previous: LogIndex) -> bool {
    after.sealed_at > LogIndex(0) && previous > after.sealed_at
}
