//! The records in a super's state. A super knows a record until it expires, and its body until it is sealed.

pub mod summary;
pub mod validators;

use std::collections::BTreeSet;
use std::sync::Arc;

use api::directory::parse_genesis;
use api::problem::{Code, Problem};
use api::view::{CertificateView, RecordView, RecordsPage};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::BoxFuture;
use kernel::records::order::{Batch, BatchContents};
use kernel::{ClusterId, Digest, IdPrefix, LogIndex};
use rest::Answer;
use rest::capacity::blocking;
use rest::records::{RecordReader, records_page};
use rest::watch::{BATCHES_PER_PAGE, Page, RecordPosition, Source, end_of_batch, is_gap};
use store::{Direction, Seek};
use supernode::group::Group;

use crate::part::SuperApi;

impl RecordReader for SuperApi {
    fn complete(&self, prefix: IdPrefix) -> Answer<'_, BTreeSet<Digest>> {
        let group = self.part.group.clone();
        blocking(move || {
            group.read(|state| state.record_index.digests.range(prefix.digests()).map(|(digest, _)| *digest).collect())
        })
    }

    fn get(&self, digest: Digest) -> Answer<'_, RecordView> {
        let group = self.part.group.clone();
        Box::pin(async move {
            let found = blocking(move || {
                let (snapshot, at) = group.read(|state| {
                    let (batch, at) = state.batch_of(&digest)?;
                    Some((BatchSnapshot::of(state, batch), at))
                })?;
                snapshot.views().find(|(position, _)| *position == at).map(|(_, view)| view)
            });
            let mut found = found.await?;
            if let Some(view) = &mut found {
                let failure = view.batch.and_then(|batch| self.part.hub.unsealed().remove(&batch));
                view.unsealed_reason = failure.map(|failure| failure.reason);
            }
            found.ok_or_else(|| Problem::of(Code::UnknownRecord))
        })
    }

    fn page(&self, cluster: Option<String>, seek: Option<Seek<u64>>, limit: usize) -> Answer<'_, RecordsPage> {
        let group = self.part.group.clone();
        Box::pin(async move {
            let ours = group.read(|state| state.meta.cluster.genesis);
            if cluster.is_some_and(|cluster| parse_genesis(&cluster) != Some(ours)) {
                return Err(Problem::new(
                    Code::BadQuery,
                    "cluster: a super has only records of the current incarnation",
                )
                .hint("ask a follower or validator that belonged to the earlier incarnation"));
            }
            blocking(move || super_page(&group, seek, limit)).await
        })
    }

    fn source(&self) -> Box<dyn Source> {
        Box::new(StateSource(self.part.group.clone()))
    }
}

/// Reads the state for a stream of records.
struct StateSource(Group);

impl StateSource {
    fn last_seal(&self) -> LogIndex {
        self.0.read(|state| state.meta.records.sealed_at)
    }
}

impl Source for StateSource {
    fn end(&self) -> Option<RecordPosition> {
        Some(end_of_batch(self.last_seal()))
    }

    fn wait_for_end(&mut self) -> BoxFuture<'_, RecordPosition> {
        Box::pin(async { end_of_batch(self.last_seal()) })
    }

    fn page(&mut self, after: RecordPosition) -> Answer<'_, Option<Page>> {
        let group = self.0.clone();
        blocking(move || page_of_super(&group, after))
    }

    fn wait_for_more(&mut self, after: RecordPosition) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let mut applied = self.0.applied();
            while self.last_seal() <= after.sealed_at {
                if applied.changed().await.is_err() {
                    return false;
                }
            }
            true
        })
    }
}

/// A copy of a batch in a super's state. It exists so that the state is not locked while the batch is formatted.
struct BatchSnapshot {
    cluster: ClusterId,
    batch: Arc<Batch>,
    contents: Option<Arc<BatchContents>>,
}

impl BatchSnapshot {
    fn of(state: &kernel::State, batch: &Arc<Batch>) -> Self {
        let contents = state.contents.get(&batch.number).map(Arc::clone);
        Self { cluster: state.meta.cluster.clone(), batch: Arc::clone(batch), contents }
    }

    /// The batch's records with their positions.
    fn views(&self) -> impl Iterator<Item = (u32, RecordView)> {
        let proofs = self.batch.proofs(&self.cluster);
        (0..).zip(&self.batch.records).map(move |(at, entry)| {
            let record = self.contents.as_ref().and_then(|contents| contents.records.get(at as usize));
            let record = record.map(|submitted| &submitted.record);
            let proof = proofs.as_ref().and_then(|proofs| proofs.proof(at));
            let view = RecordView {
                digest: entry.digest.to_string(),
                author: entry.author.to_string(),
                sequence: self.batch.sequence(at),
                state: proof.as_ref().map_or("ordered", |proof| proof.verdict.name()).into(),
                batch: proof.is_none().then_some(self.batch.number),
                unsealed_reason: None,
                ordered_ms: self.batch.ordered_ms,
                header: record.and_then(|r| r.header()).map(|line| String::from_utf8_lossy(line).into_owned()),
                body: record.map(|record| STANDARD.encode(record.body())),
                signature: record.and_then(|record| record.signature).map(|signature| STANDARD.encode(signature.0)),
                certificate: proof.as_ref().map(CertificateView::of),
            };
            (at, view)
        })
    }
}

/// A page of the records that a super still has in its state.
fn super_page(group: &Group, seek: Option<Seek<u64>>, limit: usize) -> RecordsPage {
    let (stored, seek, oldest_ms, batches) = group.read(|state| {
        let with_records = || state.batches.values().filter(|batch| !batch.records.is_empty());
        let (oldest, last) = (with_records().next(), state.meta.records.sequence);
        let stored = oldest.map_or(last, |oldest| oldest.first_sequence)..=last;
        let seek = seek.unwrap_or(Seek::Before(last.saturating_add(1)));
        let in_reading_order: Box<dyn Iterator<Item = &Arc<Batch>>> = match seek {
            Seek::After(after) => {
                let follows = |batch: &&Arc<Batch>| batch.sequence(batch.count) > after.saturating_add(1);
                let first = with_records().rev().take_while(follows).last();
                Box::new(state.batches.range(first.map_or(u64::MAX, |first| first.number)..).map(|(_, batch)| batch))
            }
            Seek::Before(_) => Box::new(with_records().rev()),
        };
        let (mut batches, mut count) = (Vec::new(), 0);
        for batch in in_reading_order {
            // The position may be within a batch.
            count += batch.records.iter().zip(0..).filter(|(_, at)| is_on_side(batch.sequence(*at), seek)).count();
            batches.push(BatchSnapshot::of(state, batch));
            if count >= limit {
                break;
            }
        }
        if seek.direction() == Direction::Backward {
            batches.reverse();
        }
        (stored, seek, oldest.map(|batch| batch.ordered_ms), batches)
    });
    let views = batches.iter().flat_map(BatchSnapshot::views).map(|(_, view)| view);
    let views: Vec<RecordView> = views.filter(|view| is_on_side(view.sequence, seek)).collect();
    let records = seek.direction().take(views.into_iter(), limit);
    records_page(records, &stored, seek, oldest_ms)
}

/// Whether a record belongs to the page at this position, or to those that follow in its direction.
const fn is_on_side(sequence: u64, seek: Seek<u64>) -> bool {
    match seek {
        Seek::After(after) => sequence > after,
        Seek::Before(before) => sequence < before,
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
