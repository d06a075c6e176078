//! Reads the stored records for the API.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::directory::parse_genesis;
use api::problem::{Code, Problem};
use api::view::{RecordView, RecordsPage};
use kernel::records::sealed_batch::{Proofs, SealedBatch};
use kernel::{Digest, IdPrefix};
use rest::capacity::blocking;
use rest::records::{RecordReader, records_page};
use rest::watch::Source;
use rest::{Answer, store_failed};
use store::{Direction, Records, Seek, SequencePosition, StoreError};
use wire::records::{RecordWithProof, record_with_proof, record_with_shared_proofs};

use crate::RecordsPart;
use crate::source::LocalStore;

/// Maximum bytes of the records in a page.
const PAGE_BYTES: usize = 8 << 20;

impl RecordReader for RecordsPart {
    fn complete(&self, prefix: IdPrefix) -> Answer<'_, BTreeSet<Digest>> {
        Box::pin(async move {
            let store = self.readable_store()?;
            let read = blocking(move || store.map(|store| store.digests_with(&prefix)).transpose());
            Ok(read.await?.map_err(store_failed)?.unwrap_or_default())
        })
    }

    fn get(&self, digest: Digest) -> Answer<'_, RecordView> {
        Box::pin(async move {
            self.readable_store()?;
            if let Some(found) = find_stored(self, digest).await? {
                return Ok(RecordView::of(&found));
            }
            let sync = self.sync.borrow().clone();
            let sync = sync.ok_or_else(|| Problem::of(Code::UnknownRecord))?;
            match sync.fetch(digest, Duration::ZERO).await {
                Ok(Some(found)) => Ok(RecordView::of(&found)),
                Ok(None) => Err(Problem::of(Code::UnknownRecord)),
                Err(why) => Err(Problem::new(
                    Code::UnknownRecord,
                    format!("it is not stored here, and fetching it from a validator failed: {why}"),
                )),
            }
        })
    }

    fn page(&self, cluster: Option<String>, seek: Option<Seek<u64>>, limit: usize) -> Answer<'_, RecordsPage> {
        Box::pin(async move {
            let store = match cluster {
                Some(cluster) => records_of_cluster(self, &cluster).await?,
                None => self.readable_store()?,
            };
            let Some(store) = store else { return Ok(RecordsPage::default()) };
            blocking(move || page(&store, seek, limit)).await?.map_err(store_failed)
        })
    }

    fn source(&self) -> Box<dyn Source> {
        Box::new(LocalStore {
            store: self.store.clone(),
            sealed: self.feed.complete_to(),
            cluster: self.cluster.clone(),
            directory: self.directory.clone(),
            has_no_validators: self.has_no_validators.clone(),
        })
    }
}

/// Finds a record in this node's store or archive.
pub(crate) async fn find_stored(part: &RecordsPart, digest: Digest) -> Result<Option<RecordWithProof>, Problem> {
    let (store, archive) = (part.store.borrow().clone(), part.archive.clone());
    let read = blocking(move || {
        let found = store.map(|store| store.by_digest(&digest)).transpose()?.flatten();
        match found.and_then(|(batch, position)| record_with_proof(&batch, position)) {
            Some(found) => Ok(Some(found)),
            None => archive.find(&digest),
        }
    });
    read.await?.map_err(store_failed)
}

/// The stored records of the current cluster, or of an earlier incarnation.
async fn records_of_cluster(part: &RecordsPart, cluster: &str) -> Result<Option<Arc<Records>>, Problem> {
    let unreadable = || Problem::new(Code::BadQuery, format!("cluster: `{cluster}` is not `id#genesis`"));
    let genesis = parse_genesis(cluster).ok_or_else(unreadable)?;
    if part.cluster.borrow().as_ref().is_some_and(|ours| ours.genesis == genesis) {
        return Ok(part.store.borrow().clone());
    }
    let archive = part.archive.clone();
    let found = blocking(move || archive.records_of(genesis)).await?.map_err(store_failed)?;
    found.map(Some).ok_or_else(|| {
        let stored_clusters =
            part.archive.incarnations().iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let stored_clusters = if stored_clusters.is_empty() { "none".to_owned() } else { stored_clusters };
        Problem::new(Code::BadQuery, format!("cluster: no records of {cluster} are stored here"))
            .hint(format!("earlier incarnations with records here: {stored_clusters}"))
    })
}

/// A page of stored records, with at most `limit` records and about [`PAGE_BYTES`].
fn page(store: &Records, seek: Option<Seek<u64>>, limit: usize) -> Result<RecordsPage, StoreError> {
    let totals = store.totals()?;
    let stored = totals.first_sequence.unwrap_or(0)..=totals.last_sequence.unwrap_or(0);
    let seek = seek.unwrap_or_else(|| Seek::Before(stored.end().saturating_add(1)));
    let mut positions = match seek {
        Seek::After(after) => store.by_sequence(after, limit)?,
        Seek::Before(before) => store.before_sequence(before, limit)?,
    };
    let is_backward = seek.direction() == Direction::Backward;
    if is_backward {
        positions.reverse();
    }
    let (mut records, mut bytes, mut batch) = (Vec::new(), 0, None::<(SealedBatch, Proofs)>);
    for SequencePosition { at, position, .. } in positions {
        if batch.as_ref().is_none_or(|(batch, _)| batch.log_index != at) {
            batch = store.sealed_at(at)?.map(|batch| {
                let proofs = batch.proofs();
                (batch, proofs)
            });
        }
        let record = batch.as_ref().and_then(|(batch, proofs)| record_with_shared_proofs(batch, proofs, position));
        let Some(record) = record else { continue };
        bytes += record.record.payload.len();
        records.push(RecordView::of(&record));
        if bytes > PAGE_BYTES {
            break;
        }
    }
    if is_backward {
        records.reverse();
    }
    Ok(records_page(records, &stored, seek, store.oldest_ms()?))
}
