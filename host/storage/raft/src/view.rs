//! Read access to the replicated state, and notifications of its changes.

use std::fmt;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use kernel::{ClusterEvent, LogIndex, State};
use tokio::sync::{broadcast, watch};

use crate::group::Applied;
use crate::machine::{self, Machine, Watcher};
use crate::state_lock::StateGuard;
use crate::time::ClusterClock;

/// Maximum number of events that wait for a slow subscriber. It misses older ones, but can read their effects in the
/// state.
const MAX_EVENTS: usize = 4_096;

/// The replicated state, as the rest of the node sees it.
pub(crate) struct StateView {
    machine: OnceLock<Machine>,
    /// The state of a super that belongs to no group.
    empty: State,
    applied: watch::Sender<Applied>,
    events: broadcast::Sender<Arc<ClusterEvent>>,
    time: Arc<ClusterClock>,
    watcher: Arc<dyn Watcher>,
}

impl fmt::Debug for StateView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateView").field("applied", &*self.applied.borrow()).finish_non_exhaustive()
    }
}

impl StateView {
    pub(crate) fn new(time: Arc<ClusterClock>, watcher: Arc<dyn Watcher>) -> Self {
        Self {
            machine: OnceLock::new(),
            empty: State::default(),
            applied: watch::Sender::new(Applied::default()),
            events: broadcast::Sender::new(MAX_EVENTS),
            time,
            watcher,
        }
    }

    /// Sets the state machine, once this replica runs.
    pub(crate) fn set_machine(&self, machine: Machine) {
        let machine = self.machine.get_or_init(|| machine);
        let now = machine.read(|state| Applied { index: state.group.applied, settled: state.rounds.settled });
        self.applied.send_replace(now);
    }

    pub(crate) fn read<T>(&self, f: impl FnOnce(&State) -> T) -> T {
        // `f` is called in one place, so that its code is not inlined twice.
        let state = self.machine.get().map(Machine::lock_state);
        f(state.as_deref().unwrap_or(&self.empty))
    }

    pub(crate) fn try_lock(&self) -> Option<StateGuard<'_>> {
        self.machine.get()?.try_lock_state()
    }

    pub(crate) fn statement_state(&self, index: LogIndex) -> Option<Arc<State>> {
        self.machine.get()?.statement_state(index)
    }

    pub(crate) fn applied(&self) -> watch::Receiver<Applied> {
        self.applied.subscribe()
    }

    pub(crate) fn events(&self) -> broadcast::Receiver<Arc<ClusterEvent>> {
        self.events.subscribe()
    }
}

/// Forwards the machine's notifications. The reference is weak, so that the machine does not keep the view alive.
pub(crate) struct ViewWatcher(pub(crate) Weak<StateView>);

impl Watcher for ViewWatcher {
    fn on_applied(&self, batch: &machine::AppliedBatch) {
        if let Some(view) = self.0.upgrade() {
            view.publish_applied(batch);
        }
    }

    fn on_events(&self, events: Vec<ClusterEvent>) {
        if let Some(view) = self.0.upgrade() {
            view.publish_events(events);
        }
    }

    fn on_checkpoint(&self, duration: Duration) {
        if let Some(view) = self.0.upgrade() {
            view.watcher.on_checkpoint(duration);
        }
    }
}

impl StateView {
    fn publish_applied(&self, batch: &machine::AppliedBatch) {
        self.time.observe(batch.index.0, batch.time);
        if batch.from_snapshot {
            self.time.note_snapshot();
        }

        self.applied.send_replace(Applied { index: batch.index, settled: batch.settled });
        self.watcher.on_applied(batch);
    }

    fn publish_events(&self, events: Vec<ClusterEvent>) {
        for event in events {
            // There may be no subscriber.
            let _ = self.events.send(Arc::new(event));
        }
    }
}
