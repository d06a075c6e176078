//! The records in a super's state. A super knows a record until it expires, and its body until it is sealed.

pub mod local_validators;
pub mod sets;
pub mod summary;
pub mod validators;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use api::problem::{Code, Problem};
use api::view::{CertificateView, MissingRecords, RecordView, RecordsPage, SinceView, header_text, signature_text};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::BoxFuture;
use kernel::records::absence::Absence;
use kernel::records::filter::RecordFilter;
use kernel::records::order::{Batch, BatchContents};
use kernel::{ClusterId, Digest, Genesis, IdPrefix, LogIndex};
use rest::Answer;
use rest::capacity::{Reservation, blocking};
use rest::records::{InIncarnation, PAGE_BYTES, PageRequest, RecordReader};
use rest::watch::{
    After, BATCHES_PER_PAGE, BEFORE_SEALS, Page, RecordPosition, Remark, Source, Start, end_of_batch, is_gap,
};
use store::{Direction, Seek};
use supernode::group::Group;

use crate::part::SuperApi;

impl RecordReader for SuperApi {
    fn complete(&self, prefix: IdPrefix) -> Answer<'_, BTreeSet<Digest>> {
        let group = self.part.group.clone();
        Box::pin(async move {
            let found = blocking(move || {
                group.read(|state| {
                    state.record_index.digests.range(prefix.digests()).map(|(digest, _)| *digest).collect()
                })
            });

            let found: BTreeSet<Digest> = found.await?;
            if found.is_empty() { Err(self.not_found()) } else { Ok(found) }
        })
    }

    fn get(&self, digest: Digest) -> Answer<'_, RecordView> {
        let group = self.part.group.clone();
        Box::pin(async move {
            if group.read(|state| state.batch_of(&digest).is_some_and(|(batch, _)| state.is_withdrawn(batch))) {
                return Err(Problem::of(Code::RecordDeleted));
            }

            let found = blocking(move || {
                let (snapshot, at) = group.read(|state| {
                    let (batch, at) = state.batch_of(&digest)?;
                    Some((BatchSnapshot::of(state, batch), at))
                })?;
                snapshot.views().find(|(position, _)| *position == at).map(|(_, view)| view)
            });
            let mut found = found.await?;

            if found.as_ref().is_none_or(|view| view.certificate.is_some())
                && let Some(whole) = self.local_validators.find(digest).await
            {
                return Ok(whole);
            }

            if let Some(view) = &mut found {
                let failure = view.batch.and_then(|batch| self.part.hub.unsealed().remove(&batch));
                view.unsealed_reason = failure.map(|failure| failure.reason);
            }
            found.ok_or_else(|| self.not_found())
        })
    }

    fn page<'a>(&'a self, request: PageRequest, reservation: &'a mut Reservation) -> Answer<'a, RecordsPage> {
        let group = self.part.group.clone();
        Box::pin(async move {
            let ours = group.read(|state| state.meta.cluster.genesis);
            let named = [request.incarnation, request.seek.and_then(|seek| seek.key().earlier)];
            if named.into_iter().flatten().any(|genesis| genesis != ours) {
                return Err(not_on_super("cluster: a super has only records of the current incarnation"));
            }
            if request.filter.body.is_some() {
                return Err(not_on_super("body: a super does not have the bodies of sealed records"));
            }

            reservation.acquire().await?;
            blocking(move || super_page(&group, &request)).await
        })
    }

    fn source(&self) -> Box<dyn Source> {
        let group = self.part.group.clone();
        let genesis = group.read(|state| state.meta.cluster.genesis);
        Box::new(StateSource { group, genesis, export: None })
    }
}

impl SuperApi {
    fn not_found(&self) -> Problem {
        Problem::of(match self.part.group.read(|state| absence(state, None)) {
            Absence::NeverSealed => Code::UnknownRecord,
            Absence::Deleted => Code::RecordDeleted,
            Absence::Unreachable => Code::UnknownRecordHere,
        })
    }
}

/// The error for a query that only other roles can answer.
fn not_on_super(why: &str) -> Problem {
    Problem::new(Code::BadQuery, why)
        .hint("ask a follower or a validator; `pingward validators list` shows the validators")
}

/// What a super can say of a record that its state lacks, in its own incarnation or in all. It asks no validator.
fn absence(state: &kernel::State, incarnation: Option<Genesis>) -> Absence {
    // The validators may have more records of an earlier incarnation than the restored backup knew.
    if incarnation.is_none() && state.validators.earlier.is_some() {
        return Absence::Unreachable;
    }

    // The counts mostly decide, which spares a pass over all batches.
    let given_up = state.given_up_records();
    match state.meta.records.sequence.saturating_sub(state.record_index.digests.len() as u64) {
        0 => return Absence::NeverSealed,
        forgotten if forgotten > given_up.len() => return Absence::Unreachable,
        _ => {}
    }

    let genesis = state.meta.cluster.genesis;
    let mut forgotten = state.sealed_records().within(genesis);
    for batch in batches_with_records(state) {
        forgotten.remove(genesis, batch.sequences());
    }
    Absence::of(forgotten, &given_up, &[])
}

/// Whether a list begins after all records that the super has forgotten, by its position or by its time.
fn has_whole_span(state: &kernel::State, seek: Seek<u64>, filter: &RecordFilter) -> bool {
    // The state has all records after this one.
    let mut forgotten = state.meta.records.sequence;

    for batch in state.batches.values().rev() {
        if *batch.sequences().end() != forgotten {
            break;
        }
        if filter.from_ms.is_some_and(|from_ms| batch.ordered_ms < from_ms) {
            return true;
        }
        if batch.records.is_empty() {
            break;
        }
        forgotten = batch.first_sequence.saturating_sub(1);
    }

    // A list after 0 includes the earlier incarnations.
    matches!(seek, Seek::After(after) if after >= forgotten.max(1))
}

/// The number of sealed records, without those in the state's withdrawn batches.
fn count_exportable(state: &kernel::State) -> u64 {
    let withdrawn = state.batches.values().filter(|batch| state.is_withdrawn(batch));
    state.sealed_records().len().saturating_sub(withdrawn.map(|batch| u64::from(batch.count)).sum())
}

/// Reads the state for a stream of records.
struct StateSource {
    group: Group,
    genesis: Genesis,
    export: Option<Export>,
}

/// The progress of an export, in log indexes of seals.
struct Export {
    end: LogIndex,
    read_to: LogIndex,
    has_gap: bool,
    /// The number of records that an export from the oldest one has yet to read.
    unread: u64,
}

impl StateSource {
    fn last_seal(&self) -> LogIndex {
        self.group.read(|state| state.meta.records.sealed_at)
    }

    fn position_after(&self, seal: LogIndex) -> RecordPosition {
        end_of_batch(seal).within(self.genesis)
    }
}

impl Source for StateSource {
    fn end(&self) -> Option<RecordPosition> {
        Some(self.position_after(self.last_seal()))
    }

    fn wait_for_end(&mut self) -> BoxFuture<'_, RecordPosition> {
        Box::pin(async { self.position_after(self.last_seal()) })
    }

    fn locate(&self, after: After) -> Answer<'_, Start> {
        let start = self.group.read(|state| match after {
            After::Event(after) => locate_event(state, after),
            After::Sequence(after) => locate_sequence(state, after),
        });
        Box::pin(async move { Ok(start) })
    }

    fn begin_export(&mut self) -> Answer<'_, ()> {
        let (end, unread) = self.group.read(|state| (state.meta.records.sealed_at, count_exportable(state)));
        self.export = Some(Export { end, read_to: LogIndex(0), has_gap: false, unread });
        Box::pin(async { Ok(()) })
    }

    fn finish_export(&mut self, start: Start) -> Answer<'_, Vec<Remark>> {
        let lacks_records = self.export.take().is_some_and(|export| match start.after.sealed_at {
            LogIndex(0) => export.unread > 0,
            start => export.has_gap || export.read_to.max(start) < export.end,
        });
        Box::pin(async move { Ok(if lacks_records { vec![Remark::Expired] } else { Vec::new() }) })
    }

    fn page(&mut self, after: RecordPosition) -> Answer<'_, Option<Page>> {
        let group = self.group.clone();
        Box::pin(async move {
            let page = if after.genesis.is_none_or(|genesis| genesis == self.genesis) {
                let after = after.within(self.genesis);
                blocking(move || page_of_super(&group, after)).await?
            } else {
                // A super has no records of an earlier incarnation.
                Some(Page { has_gap: true, records: Vec::new(), last: self.position_after(LogIndex(0)) })
            };

            if let (Some(export), Some(page)) = (&mut self.export, &page) {
                if page.last.sealed_at > export.end {
                    return Ok(None);
                }
                export.read_to = page.last.sealed_at;
                export.has_gap |= page.has_gap;
                export.unread = export.unread.saturating_sub(page.records.len() as u64);
            }
            Ok(page)
        })
    }

    fn wait_for_more(&mut self, after: RecordPosition) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let mut applied = self.group.applied();
            while self.last_seal() <= after.sealed_at {
                if applied.changed().await.is_err() {
                    return false;
                }
            }
            true
        })
    }
}

fn locate_event(state: &kernel::State, after: RecordPosition) -> Start {
    let is_current = state.validators.earlier.is_none() || state.record_index.seals.contains_key(&after.sealed_at);
    match after.genesis {
        Some(_) => Start::certain(after),
        None if after == RecordPosition::OLDEST => Start::certain(after),
        None if is_current => Start::certain(after.within(state.meta.cluster.genesis)),
        None => Start::UNKNOWN,
    }
}

fn locate_sequence(state: &kernel::State, after: InIncarnation<u64>) -> Start {
    let ours = state.meta.cluster.genesis;
    if let Some(earlier) = after.earlier.filter(|genesis| *genesis != ours) {
        return Start::certain(RecordPosition::OLDEST.within(earlier));
    }

    let sequence = after.position;
    let last = state.meta.records.sequence;
    // The first seal that the client needs follows this one. It is the latest, unless a later record is sealed.
    let mut seal = state.meta.records.sealed_at;
    let mut kept = 0;
    for batch in state.batches.values().rev().take_while(|batch| *batch.sequences().end() >= sequence) {
        // The client needs nothing of an expired batch that ends with its record.
        let is_needed = !batch.records.is_empty() || *batch.sequences().end() > sequence;
        if let Some(sealed) = batch.sealed.as_ref().filter(|_| is_needed) {
            seal = seal.min(sealed.previous);
        }
        kept += u64::from(batch.count).min(batch.sequences().end() - sequence);
    }

    // The stream must report the batches that the super has dropped.
    let seal = if kept < last.saturating_sub(sequence) { BEFORE_SEALS } else { seal.max(BEFORE_SEALS) };
    Start::at_sequence(end_of_batch(seal).within(ours), sequence, last)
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
                header: record.and_then(header_text),
                body: record.map(|record| STANDARD.encode(record.body())),
                signature: record.and_then(signature_text),
                certificate: proof.as_ref().map(CertificateView::of),
            };
            (at, view)
        })
    }
}

/// A page of the records that a super still has in its state.
fn super_page(group: &Group, request: &PageRequest) -> RecordsPage {
    let snapshot = group.read(|state| PageSnapshot::of(state, request));
    snapshot.into_page(request)
}

/// A copy of what a page needs from the state.
struct PageSnapshot {
    /// The sequence numbers of the records that the state has.
    stored: RangeInclusive<u64>,
    seek: Seek<u64>,
    oldest_ms: Option<u64>,
    absence: Absence,
    batches: Vec<BatchSnapshot>,
}

impl PageSnapshot {
    fn of(state: &kernel::State, request: &PageRequest) -> Self {
        let last = state.meta.records.sequence;
        let oldest = batches_with_records(state).next();
        let first = oldest.map_or(last.saturating_add(1), |oldest| oldest.first_sequence);
        let oldest_ms = oldest.map(|oldest| oldest.ordered_ms);

        let seek = match request.seek {
            Some(seek) => seek.map(|cursor| cursor.position),
            None => Seek::Before(last.saturating_add(1)),
        };
        let batches = batches_of_page(state, seek, &request.filter, request.limit);

        let is_whole = has_whole_span(state, seek, &request.filter);
        let absence = if is_whole { Absence::NeverSealed } else { absence(state, request.incarnation) };
        Self { stored: first..=last, seek, oldest_ms, absence, batches }
    }

    fn into_page(self, request: &PageRequest) -> RecordsPage {
        let Self { stored, seek, oldest_ms, absence, batches } = self;

        let mut wanted = Vec::new();
        for snapshot in &batches {
            for (at, view) in snapshot.views() {
                if is_wanted(&snapshot.batch, at, seek, &request.filter) {
                    wanted.push(view);
                }
            }
        }
        let records: Vec<RecordView> = seek.direction().take(wanted.into_iter(), request.limit);

        let first = records.first().map(|record| record.sequence);
        let last = records.last().map(|record| record.sequence);
        RecordsPage {
            next: last.filter(|last| last < stored.end()).map(|last| last.to_string()),
            previous: first.filter(|first| first > stored.start()).map(|first| first.to_string()),
            since: oldest_ms.map(|time_ms| SinceView { round: None, time_ms }),
            ends_at: matches!(seek, Seek::After(after) if after > *stored.end()).then(|| stored.end().to_string()),
            complete: Some(absence == Absence::NeverSealed),
            missing: MissingRecords::of(absence),
            waiting: None,
            records,
        }
    }
}

/// The batches whose records have not expired, oldest first.
fn batches_with_records(state: &kernel::State) -> impl DoubleEndedIterator<Item = &Arc<Batch>> {
    state.batches.values().filter(|batch| !batch.records.is_empty())
}

/// Copies as many batches as a page of `limit` records needs and has room for, oldest first.
fn batches_of_page(state: &kernel::State, seek: Seek<u64>, filter: &RecordFilter, limit: usize) -> Vec<BatchSnapshot> {
    let in_reading_order: Box<dyn Iterator<Item = &Arc<Batch>>> = match seek {
        Seek::After(after) => {
            let newest_first = batches_with_records(state).rev();
            let first = newest_first.take_while(|batch| batch.sequence(batch.count) > after.saturating_add(1)).last();
            let first_number = first.map_or(u64::MAX, |first| first.number);
            Box::new(state.batches.range(first_number..).map(|(_, batch)| batch))
        }
        Seek::Before(_) => Box::new(batches_with_records(state).rev()),
    };

    let mut batches = Vec::new();
    let (mut count, mut body_bytes) = (0, 0);
    for batch in in_reading_order.filter(|batch| !state.is_withdrawn(batch)) {
        let wanted = (0..batch.count).filter(|at| is_wanted(batch, *at, seek, filter)).count();
        if wanted > 0 {
            batches.push(BatchSnapshot::of(state, batch));
            // A super has the bodies only until the batch is sealed.
            body_bytes += if state.contents.contains_key(&batch.number) { batch.bytes } else { 0 };
        }
        count += wanted;
        if count >= limit || body_bytes > PAGE_BYTES as u64 {
            break;
        }
    }

    if seek.direction() == Direction::Backward {
        batches.reverse();
    }
    batches
}

/// Whether a record of a batch belongs to the page at this position, or to those that follow in its direction.
fn is_wanted(batch: &Batch, at: u32, seek: Seek<u64>, filter: &RecordFilter) -> bool {
    let is_on_side = match seek {
        Seek::After(after) => batch.sequence(at) > after,
        Seek::Before(before) => batch.sequence(at) < before,
    };
    is_on_side
        && batch.records.get(at as usize).is_some_and(|entry| filter.matches_entry(entry.author, batch.ordered_ms))
}

fn page_of_super(group: &Group, after: RecordPosition) -> Option<Page> {
    let StreamSnapshot { batches, has_gap, last } = group.read(|state| StreamSnapshot::of(state, after))?;

    let mut records = Vec::new();
    for (at, batch) in &batches {
        let views = batch.views().map(|(index, view)| (RecordPosition { index, sealed_at: *at, ..after }, view));
        records.extend(views.filter(|(position, _)| position.is_after(after)));
    }
    Some(Page { has_gap, records, last })
}

/// A copy of the next sealed batches of a stream.
struct StreamSnapshot {
    /// Each batch with the log index of its seal.
    batches: Vec<(LogIndex, BatchSnapshot)>,
    has_gap: bool,
    last: RecordPosition,
}

impl StreamSnapshot {
    /// `None` if nothing is sealed after this position.
    fn of(state: &kernel::State, after: RecordPosition) -> Option<Self> {
        // Start with the batch at `after`, because a client that reconnects may have received only a part of it.
        let seals = state
            .record_index
            .seals
            .range(after.sealed_at..)
            .filter(|(at, _)| end_of_batch(**at).is_after(after))
            .take(BATCHES_PER_PAGE);

        let mut batches = Vec::new();
        let mut has_gap = false;
        let mut last = None;
        for (at, number) in seals {
            last = Some(RecordPosition { genesis: after.genesis, ..end_of_batch(*at) });
            let Some(batch) = state.batches.get(number) else { continue };

            // Expired records are dropped before their batch.
            let is_expired = batch.records.is_empty() && after.sealed_at > LogIndex(0);
            let previous = batch.sealed.as_ref().map_or(LogIndex(0), |sealed| sealed.previous);
            has_gap |= is_expired || is_gap(after, previous);

            if !state.is_withdrawn(batch) {
                batches.push((*at, BatchSnapshot::of(state, batch)));
            }
        }

        Some(Self { batches, has_gap, last: last? })
    }
}
