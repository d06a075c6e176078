//! Carries the events of a node to the readers of `/v1/events`, and to its notifications.
//!
//! Each event contains only data that the state or the history contains too, so losing one is harmless. The last
//! [`STORED_EVENTS`] are stored, and readers read them from there: see [`Subscription`]. A reader that misses events,
//! because it is too slow or returns after a restart, is notified and must read the state again.
//!
//! Invariant: a slow reader costs no extra memory, because it has only a position in the stored events.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, LazyLock};

use api::events::EventKind;
use api::json::to_json_text;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::watch;

mod publish;
mod subscription;

pub use subscription::{Gap, Start, Subscription, Update};

/// Events that are stored for slow readers and for readers that reconnect: some minutes of a busy cluster.
pub const STORED_EVENTS: usize = 4_096;

/// Number of different runs that can start in one millisecond.
const RUNS_PER_MS: u64 = 1_000_000;

/// The id of an event: the run of the node, and the number within it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventId {
    /// Differs between nodes, and between the starts of one node. Numbers restart at each start.
    pub run: u64,
    /// The event's number, from 1.
    pub number: u64,
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.run, self.number)
    }
}

impl FromStr for EventId {
    type Err = ();
    fn from_str(text: &str) -> Result<Self, ()> {
        let (run, number) = text.split_once('-').ok_or(())?;
        Ok(Self { run: run.parse().map_err(|_| ())?, number: number.parse().map_err(|_| ())? })
    }
}

/// Who may read an event, or as whom a subscription reads. A later variant may read more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Audience {
    Visitors,
    Operators,
}

/// An event of the stream.
#[derive(Debug)]
pub struct Event {
    pub id: EventId,
    /// The subject.
    pub kind: EventKind,
    /// When it happened, ms since 1970.
    pub time_ms: u64,
    audience: Audience,
    data: LazyLock<String, WriteJson>,
}

type WriteJson = Box<dyn FnOnce() -> String + Send>;

impl Event {
    /// A JSON object, which includes `time_ms`.
    pub fn data(&self) -> &str {
        &self.data
    }
}

impl PartialEq for Event {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

/// Publishes events to readers. Clones share them.
#[derive(Clone)]
pub struct Events {
    inner: Arc<Mutex<Inner>>,
    run: u64,
}

struct Inner {
    /// Number of the last event; 0 = none.
    number: u64,
    /// The last events, oldest first. Their numbers have no gaps.
    stored: VecDeque<Arc<Event>>,
    /// For each kind, the number of the last event that is no longer stored. It tells whether a reader of some kinds
    /// missed any of them.
    dropped: BTreeMap<EventKind, u64>,
    /// The number that stands for the last events that were lost before they could be published; 0 = none.
    last_loss: u64,
    /// Sends `number` to waiting readers. `None` = closed.
    last: Option<watch::Sender<u64>>,
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").field("run", &self.run).finish_non_exhaustive()
    }
}

impl Events {
    /// Starts the events of a node. `now_ms` is the time since 1970.
    pub fn starting_at(now_ms: u64) -> Self {
        // Two nodes can start in the same millisecond, and a client that changes between them must learn of the gap.
        // Without randomness, the time alone still tells almost all runs apart.
        let random = getrandom::u64().unwrap_or_default() % RUNS_PER_MS;
        Self::new(now_ms.wrapping_mul(RUNS_PER_MS).wrapping_add(random))
    }

    /// Starts without events. `run` is the first part of each id.
    pub fn new(run: u64) -> Self {
        let inner = Inner {
            number: 0,
            stored: VecDeque::new(),
            dropped: BTreeMap::new(),
            last_loss: 0,
            last: Some(watch::Sender::new(0)),
        };
        Self { inner: Arc::new(Mutex::new(inner)), run }
    }

    /// Stores an event and notifies all readers. `data` must be an object with the field `time_ms`.
    pub fn publish(&self, kind: EventKind, time_ms: u64, data: impl Serialize) {
        let json = to_json_text(&data);
        self.publish_lazily(kind, Audience::Visitors, time_ms, Box::new(|| json));
    }

    /// Like [`Self::publish`], but the first reader writes the JSON. Most events of a busy super have no reader.
    fn publish_lazily(&self, kind: EventKind, audience: Audience, time_ms: u64, write: WriteJson) {
        let mut inner = self.lock();
        inner.number += 1;
        let id = EventId { run: self.run, number: inner.number };
        let event = Arc::new(Event { id, kind, time_ms, audience, data: LazyLock::new(write) });

        if inner.stored.len() == STORED_EVENTS
            && let Some(oldest) = inner.stored.pop_front()
        {
            inner.dropped.insert(oldest.kind, oldest.id.number);
        }
        inner.stored.push_back(event);

        if let Some(last) = &inner.last {
            last.send_replace(inner.number);
        }
    }

    /// Gives every reader a gap, because an unknown number of events of any kind were lost before they could be published.
    pub fn report_lost(&self) {
        let mut inner = self.lock();
        inner.number += 1;
        inner.last_loss = inner.number;

        // The numbers of the stored events must have no gaps.
        inner.stored.clear();
        inner.dropped = EventKind::ALL.into_iter().map(|kind| (kind, inner.number)).collect();

        if let Some(last) = &inner.last {
            last.send_replace(inner.number);
        }
    }

    /// Ends all subscriptions after their last event, because the node stops.
    pub fn close(&self) {
        self.lock().last = None;
    }

    /// Returns a future that ends when [`Self::close`] is called. `None` if it was called already.
    pub fn closed(&self) -> Option<impl Future<Output = ()> + Send + use<>> {
        let mut last = self.lock().last.as_ref()?.subscribe();
        Some(async move { while last.changed().await.is_ok() {} })
    }

    /// The stored events, oldest first.
    pub fn stored(&self) -> Vec<Arc<Event>> {
        self.lock().stored.iter().cloned().collect()
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, Inner> {
        // The data is consistent even if a thread panicked while it held the lock.
        self.inner.lock()
    }
}
