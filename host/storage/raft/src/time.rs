//! The cluster's time on this machine: connects the kernel's [`Clock`] to the machine's clocks. See `protocol.md#time`.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kernel::State;
use kernel::base::limits::CLOCK_OFF_MS;
use kernel::model::time::AdjustTime;
use kernel::rules::time::clock::{Clock, OwnClock, Reading, Stamp, StateTime};
use parking_lot::Mutex;
use tokio::time::Instant;

pub trait WallClock: fmt::Debug + Send + Sync + 'static {
    /// Milliseconds since 1970.
    fn now_ms(&self) -> u64;
}

/// The machine's clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SystemClock;

impl WallClock for SystemClock {
    fn now_ms(&self) -> u64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }
}

/// The cluster's time, as this replica knows it.
#[derive(Debug)]
pub(crate) struct ClusterClock {
    wall: Arc<dyn WallClock>,
    started: Instant,
    clock: Mutex<Clock>,
    /// The last log index on this machine's disks at the start.
    stored_until: u64,
}

impl ClusterClock {
    pub(crate) fn new(state: &State, stored_until: u64, wall: Arc<dyn WallClock>) -> Self {
        let this = Self { wall, started: Instant::now(), clock: Mutex::default(), stored_until };
        this.observe(0, StateTime::of(state));
        this
    }

    fn now_us(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// This machine's own clock, ms since 1970.
    pub(crate) fn machine_ms(&self) -> u64 {
        self.wall.now_ms()
    }

    pub(crate) fn stamp(&self) -> Stamp {
        self.clock.lock().stamp(self.machine_ms(), self.now_us())
    }

    /// See [`Clock::judge`].
    pub(crate) fn own_clock(&self) -> OwnClock {
        self.clock.lock().judge(self.machine_ms(), self.now_us())
    }

    /// `None` if this machine's clock is far ahead, and may be right: the state may just be old.
    pub(crate) fn certain_now_ms(&self) -> Option<u64> {
        let now_ms = self.stamp().now_ms;
        let is_ahead = self.machine_ms().saturating_sub(now_ms) > CLOCK_OFF_MS;
        (!is_ahead || self.own_clock() != OwnClock::Unknown).then_some(now_ms)
    }

    /// See [`Clock::note_snapshot`].
    pub(crate) fn note_snapshot(&self) {
        self.clock.lock().note_snapshot();
    }

    /// See [`Clock::is_running`].
    pub(crate) fn is_running(&self) -> bool {
        self.clock.lock().is_running()
    }

    /// Notes the state after the command at `index`.
    pub(crate) fn observe(&self, index: u64, time: StateTime) {
        let mut clock = self.clock.lock();
        // Commands from before the start do not show that the cluster is running.
        if index <= self.stored_until {
            *clock = Clock::default();
        }
        clock.observe(time, self.now_us());
    }

    /// See [`Clock::compare`].
    pub(crate) fn compare(&self, state: &State, others: &[Reading]) -> Option<AdjustTime> {
        self.clock.lock().compare(state, self.machine_ms(), others, self.now_us())
    }
}
