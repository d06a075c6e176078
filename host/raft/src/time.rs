//! The cluster's time on this machine: timestamps never decrease, and a wrong clock is detected. See
//! `protocol.md#settlement`.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kernel::round::leader::{Clock, Stamp};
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
    /// The latest timestamp in the state.
    last_ms: AtomicU64,
    /// The last log index on this machine's disks at the start.
    stored_until: u64,
}

impl ClusterClock {
    pub(crate) fn new(last_ms: u64, stored_until: u64, wall: Arc<dyn WallClock>) -> Self {
        Self { wall, started: Instant::now(), clock: Mutex::default(), last_ms: AtomicU64::new(last_ms), stored_until }
    }

    fn now_us(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    pub(crate) fn stamp(&self) -> Stamp {
        let last_ms = self.last_ms.load(Ordering::Acquire);
        let mut clock = self.clock.lock().unwrap_or_else(PoisonError::into_inner);
        clock.stamp(last_ms, self.wall.now_ms(), self.now_us())
    }

    /// Records the latest timestamp in the state after the command at `index`. It is 0 before the cluster exists.
    pub(crate) fn observe(&self, index: u64, stamp_ms: u64) {
        if stamp_ms == 0 {
            return;
        }
        self.last_ms.fetch_max(stamp_ms, Ordering::AcqRel);
        // Commands from before the start do not show how long the cluster was down.
        if index <= self.stored_until {
            return;
        }
        let mut clock = self.clock.lock().unwrap_or_else(PoisonError::into_inner);
        clock.observe(stamp_ms, self.now_us());
    }
}
