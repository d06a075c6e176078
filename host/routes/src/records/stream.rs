//! Supplies the sealed records of a super's state to streams, in the order of their seals.
//!
//! An export is a stream that ends at the seal that was the latest when it began. It reports whether it lacks records.

use futures_util::future::BoxFuture;
use kernel::{Genesis, LogIndex, NodeId};
use rest::Answer;
use rest::capacity::blocking;
use rest::records::InIncarnation;
use rest::watch::{
    After, BATCHES_PER_PAGE, BEFORE_SEALS, Page, RecordPosition, Remark, Source, Start, end_of_batch, is_gap,
};
use supernode::group::Group;

use super::BatchSnapshot;

/// Reads the state for a stream of records.
pub(super) struct StateSource {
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
    pub(super) fn new(group: Group) -> Self {
        let genesis = group.read(|state| state.group.cluster.genesis);
        Self { group, genesis, export: None }
    }

    fn last_seal(&self) -> LogIndex {
        self.group.read(|state| state.records.counters.sealed_at)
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
        let (end, unread) = self.group.read(|state| (state.records.counters.sealed_at, count_exportable(state)));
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

    fn page(&mut self, after: RecordPosition, author: Option<NodeId>) -> Answer<'_, Option<Page>> {
        let group = self.group.clone();
        Box::pin(async move {
            let read = if after.genesis.is_none_or(|genesis| genesis == self.genesis) {
                let after = after.within(self.genesis);
                blocking(move || stream_page(&group, after, author)).await?
            } else {
                // A super has no records of an earlier incarnation.
                Some((Page { has_gap: true, records: Vec::new(), last: self.position_after(LogIndex(0)) }, 0))
            };
            let Some((page, passed)) = read else { return Ok(None) };

            if let Some(export) = &mut self.export {
                if page.last.sealed_at > export.end {
                    return Ok(None);
                }
                export.read_to = page.last.sealed_at;
                export.has_gap |= page.has_gap;
                // An export counts the records of all authors, to notice those that have expired.
                export.unread = export.unread.saturating_sub(passed);
            }
            Ok(Some(page))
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

/// The number of sealed records, without those in the state's withdrawn batches.
fn count_exportable(state: &kernel::State) -> u64 {
    let withdrawn = state.records.batches.values().filter(|batch| state.is_withdrawn(batch));
    state.sealed_records().len().saturating_sub(withdrawn.map(|batch| u64::from(batch.count)).sum())
}

fn locate_event(state: &kernel::State, after: RecordPosition) -> Start {
    let is_current =
        state.records.validators.earlier.is_none() || state.records.index.seals.contains_key(&after.sealed_at);
    match after.genesis {
        Some(_) => Start::certain(after),
        None if after == RecordPosition::OLDEST => Start::certain(after),
        None if is_current => Start::certain(after.within(state.group.cluster.genesis)),
        None => Start::UNKNOWN,
    }
}

/// Where a stream starts for a client that has the records up to a sequence number. Batches may be sealed out of order,
/// so it starts before the earliest seal of any batch that the client still needs.
fn locate_sequence(state: &kernel::State, after: InIncarnation<u64>) -> Start {
    let ours = state.group.cluster.genesis;
    if let Some(earlier) = after.earlier.filter(|genesis| *genesis != ours) {
        return Start::certain(RecordPosition::OLDEST.within(earlier));
    }

    let sequence = after.position;
    let last = state.records.counters.sequence;
    // The first seal that the client needs follows this one. It is the latest, unless a later record is sealed.
    let mut seal = state.records.counters.sealed_at;
    let mut kept = 0;
    for batch in state.records.batches.values().rev().take_while(|batch| *batch.sequences().end() >= sequence) {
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

/// The records of the next sealed batches, and their number before the filter for `author`. `None` if nothing is sealed
/// after this position.
fn stream_page(group: &Group, after: RecordPosition, author: Option<NodeId>) -> Option<(Page, u64)> {
    let StreamSnapshot { batches, has_gap, last } = group.read(|state| StreamSnapshot::of(state, after))?;

    let mut records = Vec::new();
    let mut passed = 0_u64;
    for (at, snapshot) in &batches {
        let start = RecordPosition { index: 0, sealed_at: *at, ..after };

        let mut wanted = Vec::new();
        for (index, entry) in (0_u32..).zip(&snapshot.batch.records) {
            let position = RecordPosition { index, ..start };
            if position.is_after(after) {
                passed += 1;
                if author.is_none_or(|author| author == entry.author) {
                    wanted.push(index);
                }
            }
        }

        let views = snapshot.views(wanted);
        records.extend(views.into_iter().map(|(index, view)| (RecordPosition { index, ..start }, view)));
    }
    Some((Page { has_gap, records, last }, passed))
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
            .records
            .index
            .seals
            .range(after.sealed_at..)
            .filter(|(at, _)| end_of_batch(**at).is_after(after))
            .take(BATCHES_PER_PAGE);

        let mut batches = Vec::new();
        let mut has_gap = false;
        let mut last = None;
        for (at, number) in seals {
            last = Some(RecordPosition { genesis: after.genesis, ..end_of_batch(*at) });
            let Some(batch) = state.records.batches.get(number) else { continue };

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
