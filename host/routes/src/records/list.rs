//! Builds a page of the list of records. The batches are copied under the state's lock, and formatted outside it.

use std::ops::RangeInclusive;
use std::sync::Arc;

use api::paging::SinceView;
use api::records::{MissingRecords, RecordView, RecordsPage};
use kernel::model::records::Batch;
use kernel::rules::records::absence::Absence;
use kernel::rules::records::filter::RecordFilter;
use rest::records::{PAGE_BYTES, PageRequest};
use store::{Direction, Seek};
use supernode::group::Group;

use super::{BatchSnapshot, absence, batches_with_records};

/// A page of the records that a super still has in its state.
pub(super) fn list_page(group: &Group, request: &PageRequest) -> RecordsPage {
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
        let last = state.records.counters.sequence;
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
            let positions =
                (0..snapshot.batch.count).filter(|at| is_wanted(&snapshot.batch, *at, seek, &request.filter));
            wanted.extend(snapshot.views(positions).into_iter().map(|(_, view)| view));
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

/// Whether a list begins after all records that the super has forgotten, by its position or by its time.
fn has_whole_span(state: &kernel::State, seek: Seek<u64>, filter: &RecordFilter) -> bool {
    // The state has all records after this sequence number.
    let mut last_forgotten = state.records.counters.sequence;

    for batch in state.records.batches.values().rev() {
        if *batch.sequences().end() != last_forgotten {
            break;
        }
        if filter.from_ms.is_some_and(|from_ms| batch.ordered_ms < from_ms) {
            return true;
        }
        if batch.records.is_empty() {
            break;
        }
        last_forgotten = batch.first_sequence.saturating_sub(1);
    }

    // A list after 0 includes the earlier incarnations.
    matches!(seek, Seek::After(after) if after >= last_forgotten.max(1))
}

/// Copies as many batches as a page of `limit` records needs and has room for, oldest first.
fn batches_of_page(state: &kernel::State, seek: Seek<u64>, filter: &RecordFilter, limit: usize) -> Vec<BatchSnapshot> {
    let in_reading_order: Box<dyn Iterator<Item = &Arc<Batch>>> = match seek {
        Seek::After(after) => {
            let newest_first = batches_with_records(state).rev();
            let first = newest_first.take_while(|batch| batch.sequence(batch.count) > after.saturating_add(1)).last();
            let first_number = first.map_or(u64::MAX, |first| first.number);
            Box::new(state.records.batches.range(first_number..).map(|(_, batch)| batch))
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
            body_bytes += if state.records.contents.contains_key(&batch.number) { batch.bytes } else { 0 };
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
