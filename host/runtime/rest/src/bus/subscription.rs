//! Reads events in order, and finds out whether the reader missed any.

use std::fmt;
use std::sync::Arc;

use tokio::sync::watch;

use super::{Audience, Event, EventId, EventKind, Events, Inner};

/// The position at which a subscription starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// After the last event.
    Now,
    /// After the event with this id.
    After(EventId),
    /// Before this number of the last stored events. Only events that the reader wants are counted.
    Recent(usize),
}

/// The next item of a subscription.
#[derive(Clone, Debug, PartialEq)]
pub enum Update {
    Event(Arc<Event>),
    /// Events are missing here.
    Gap(Gap),
}

/// Missing events that the reader wanted. It must read the state again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// Number of missing events, if known.
    pub missed: Option<u64>,
}

/// The events that a reader wants, and may read.
struct Selection {
    /// In ascending order.
    kinds: Vec<EventKind>,
    audience: Audience,
}

impl Selection {
    fn has(&self, event: &Event) -> bool {
        event.audience <= self.audience && self.kinds.contains(&event.kind)
    }
}

/// A reader's position in the events.
pub struct Subscription {
    events: Events,
    selection: Selection,
    /// Number of the last event that was returned or skipped.
    number: u64,
    /// Whether the reader named an event that this run of the node does not know.
    is_lost: bool,
    /// Number of the last event.
    last: watch::Receiver<u64>,
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription").field("position", &self.position()).finish_non_exhaustive()
    }
}

impl Events {
    /// Subscribes to events of these kinds. `None` if the node is stopping.
    pub fn subscribe(&self, start: Start, kinds: &[EventKind], audience: Audience) -> Option<Subscription> {
        let mut kinds = kinds.to_vec();
        kinds.sort_unstable();
        kinds.dedup();
        let selection = Selection { kinds, audience };

        let inner = self.lock();
        let last = inner.last.as_ref()?.subscribe();
        let (number, is_lost) = match start {
            Start::Now => (inner.number, false),
            Start::After(id) if id.run == self.run && id.number <= inner.number => (id.number, false),
            Start::After(_) => (inner.number, true),
            Start::Recent(count) => {
                let wanted = inner.stored.iter().rev().filter(|event| selection.has(event));
                (wanted.take(count).last().map_or(inner.number, |event| event.id.number - 1), false)
            }
        };

        Some(Subscription { events: self.clone(), selection, number, is_lost, last })
    }
}

impl Subscription {
    /// Id of the last event that was returned or skipped. A subscription that starts after it continues here.
    pub const fn position(&self) -> EventId {
        EventId { run: self.events.run, number: self.number }
    }

    /// Skips missing events, if the next update reports a gap.
    pub fn skip_gap(&mut self) -> Option<Gap> {
        if std::mem::take(&mut self.is_lost) {
            return Some(Gap { missed: None });
        }
        self.events.lock().skip_gap(&mut self.number, &self.selection.kinds)
    }

    /// The next update, if there is one already.
    pub fn try_next(&mut self) -> Option<Update> {
        if self.is_lost {
            return self.skip_gap().map(Update::Gap);
        }
        self.events.lock().next(&mut self.number, &self.selection)
    }

    /// Waits for the next update. `None` when the node stops. If this future is dropped, no update is lost.
    pub async fn next(&mut self) -> Option<Update> {
        loop {
            if let Some(update) = self.try_next() {
                return Some(update);
            }

            let seen = self.number;
            if self.last.wait_for(|last| *last > seen).await.is_err() {
                return None;
            }
        }
    }
}

impl Inner {
    /// Moves `number` past events that are no longer stored. Returns a gap if some of them have one of these kinds.
    fn skip_gap(&self, number: &mut u64, kinds: &[EventKind]) -> Option<Gap> {
        let missed_one = kinds.iter().any(|kind| self.dropped.get(kind).is_some_and(|dropped| *dropped > *number));
        let before_stored = self.stored.front().map_or(self.number, |oldest| oldest.id.number - 1);
        let skipped = before_stored.saturating_sub(*number);
        let were_all_published = *number >= self.last_loss;
        *number += skipped;
        if !missed_one {
            return None;
        }

        // The number of dropped events is only known for all kinds together.
        let wants_all_kinds = kinds.len() == EventKind::ALL.len();
        Some(Gap { missed: (wants_all_kinds && were_all_published).then_some(skipped) })
    }

    /// The next update after `number`, which moves to it, or to the last event if there is no update.
    fn next(&self, number: &mut u64, selection: &Selection) -> Option<Update> {
        if let Some(gap) = self.skip_gap(number, &selection.kinds) {
            return Some(Update::Gap(gap));
        }
        let first = self.stored.partition_point(|event| event.id.number <= *number);
        let next = self.stored.range(first..).find(|event| selection.has(event));
        *number = next.map_or(self.number, |event| event.id.number);
        next.map(|event| Update::Event(Arc::clone(event)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::bus::STORED_EVENTS;

    const ALL: &[EventKind] = &EventKind::ALL;
    const BANS: &[EventKind] = &[EventKind::Ban];
    const GAP: Update = Update::Gap(Gap { missed: None });

    fn publish(events: &Events, kind: EventKind, count: usize) {
        for _ in 0..count {
            events.publish(kind, 9, json!({ "time_ms": 9 }));
        }
    }

    fn filled(count: usize) -> Events {
        let events = Events::new(7);
        publish(&events, EventKind::Leader, count);
        events
    }

    /// The numbers of all updates that are there already; 0 for a gap.
    fn numbers(events: &Events, start: Start, kinds: &[EventKind]) -> Vec<u64> {
        let mut subscription = events.subscribe(start, kinds, Audience::Visitors).unwrap();
        let updates = std::iter::from_fn(|| subscription.try_next());
        updates.map(|update| if let Update::Event(event) = update { event.id.number } else { 0 }).collect()
    }

    fn after(id: &str) -> Start {
        Start::After(id.parse().unwrap())
    }

    #[tokio::test]
    async fn events_that_were_never_published_are_a_gap_for_every_reader() {
        let events = filled(2);
        let mut reader = events.subscribe(Start::Now, BANS, Audience::Visitors).unwrap();
        let mut reader_of_all = events.subscribe(Start::Now, ALL, Audience::Visitors).unwrap();
        events.report_lost();
        assert_eq!(reader.next().await, Some(GAP));
        assert_eq!(reader_of_all.next().await, Some(GAP));

        publish(&events, EventKind::Ban, 1);
        assert_eq!(numbers(&events, after("7-2"), ALL), [0, 4]);
        assert_eq!(numbers(&events, after("7-3"), ALL), [4]);
        assert_eq!(numbers(&events, Start::Recent(5), ALL), [4]);
    }

    #[test]
    fn a_reader_that_reconnects_gets_each_missed_event_once() {
        let events = filled(5);
        assert_eq!(numbers(&events, after("7-3"), ALL), [4, 5]);
        assert!(numbers(&events, after("7-5"), ALL).is_empty());
        assert!(numbers(&events, Start::Now, ALL).is_empty());
        // The position of a reader that has received nothing yet.
        assert_eq!(numbers(&events, after("7-0"), ALL), [1, 2, 3, 4, 5]);
        assert_eq!(filled(0).subscribe(Start::Now, ALL, Audience::Visitors).unwrap().position().to_string(), "7-0");
    }

    #[test]
    fn a_reader_of_another_run_or_of_a_dropped_event_must_read_the_state_again() {
        let events = filled(STORED_EVENTS + 10);
        for unknown in ["6-3", "7-999999"] {
            let mut reader = events.subscribe(after(unknown), ALL, Audience::Visitors).unwrap();
            assert_eq!((reader.try_next(), reader.try_next()), (Some(GAP), None), "{unknown}");
        }

        let mut too_old = events.subscribe(after("7-4"), ALL, Audience::Visitors).unwrap();
        assert_eq!(too_old.try_next(), Some(Update::Gap(Gap { missed: Some(6) })));
        assert_eq!(too_old.position().number, 10);
        assert!(matches!(too_old.try_next(), Some(Update::Event(event)) if event.id.number == 11));

        let oldest_stored = numbers(&events, after("7-10"), ALL);
        assert_eq!((oldest_stored[0], oldest_stored.len()), (11, STORED_EVENTS));
    }

    #[test]
    fn a_reader_misses_only_events_of_its_kinds() {
        let events = filled(1);
        publish(&events, EventKind::Ban, 1);
        let mut reader = events.subscribe(after("7-2"), BANS, Audience::Visitors).unwrap();
        publish(&events, EventKind::Leader, STORED_EVENTS * 2);

        // The ban is no longer stored. Only a reader that did not receive it has missed something.
        assert_eq!(numbers(&events, after("7-1"), BANS), [0]);
        assert!(numbers(&events, after("7-2"), BANS).is_empty());

        publish(&events, EventKind::Ban, 1);
        assert!(matches!(reader.try_next(), Some(Update::Event(event)) if event.kind == EventKind::Ban));

        // Skipped events move the position.
        publish(&events, EventKind::Leader, 3);
        assert_eq!(reader.try_next(), None);
        assert_eq!(reader.position().number, 2 + 2 * STORED_EVENTS as u64 + 1 + 3);
    }

    #[test]
    fn recent_events_are_counted_after_filtering() {
        let events = filled(5);
        assert_eq!(numbers(&events, Start::Recent(2), ALL), [4, 5]);
        assert_eq!(numbers(&events, Start::Recent(99), ALL).len(), 5);
        assert!(numbers(&events, Start::Recent(0), ALL).is_empty());

        publish(&events, EventKind::Ban, 3);
        publish(&events, EventKind::Leader, 100);
        assert_eq!(numbers(&events, Start::Recent(2), BANS), [7, 8]);
        assert!(numbers(&events, Start::Recent(2), &[EventKind::Claim]).is_empty());

        events.close();
        assert!(events.subscribe(Start::Recent(2), ALL, Audience::Visitors).is_none());
    }

    #[tokio::test]
    async fn live_events_follow_the_stored_ones_and_end_when_the_node_stops() {
        let events = filled(2);
        let mut reader = events.subscribe(after("7-1"), ALL, Audience::Visitors).unwrap();
        let stopped = events.closed().unwrap();
        publish(&events, EventKind::Leader, 1);
        events.close();

        for number in [2, 3] {
            let Some(Update::Event(event)) = reader.next().await else { panic!("no event {number}") };
            assert_eq!((event.id, event.data()), (EventId { run: 7, number }, "{\"time_ms\":9}"));
        }

        assert_eq!(reader.next().await, None);
        stopped.await;
        assert!(events.closed().is_none());
    }

    #[tokio::test]
    async fn a_waiting_reader_gets_the_next_event_of_its_kinds() {
        let events = filled(2);
        let mut reader = events.subscribe(Start::Now, BANS, Audience::Visitors).unwrap();
        let publishing = async {
            tokio::task::yield_now().await;
            publish(&events, EventKind::Leader, 1);
            tokio::task::yield_now().await;
            publish(&events, EventKind::Ban, 1);
        };

        let (update, ()) = tokio::join!(reader.next(), publishing);
        assert!(matches!(update, Some(Update::Event(event)) if event.id.number == 4));
    }
}
