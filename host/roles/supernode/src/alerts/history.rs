//! Watches how far back the history of this super reaches.
//!
//! Only [`HistoryWatch::measure`] reads the file, so a slow disk delays neither the status nor other alerts.

use std::sync::Arc;

use kernel::RoundId;
use kernel::replay::history_reach::{HistoryDemand, HistoryUsage, Reach};
use parking_lot::Mutex;
use store::{Store, StoreError};

/// The latest measurement of history. Clones share it.
#[derive(Clone)]
pub(super) struct HistoryWatch {
    store: Arc<Store>,
    latest: Arc<Mutex<Latest>>,
}

#[derive(Default)]
pub(super) struct Latest {
    pub usage: Option<HistoryUsage>,
    /// The last settled round and [`Store::history_bytes`] before the measurement.
    measured_at: Option<(RoundId, u64)>,
    /// `None` while the answer depends on the one before the start, which is lost.
    is_limit_too_low: Option<bool>,
}

impl HistoryWatch {
    pub fn new(store: Arc<Store>) -> Self {
        Self { store, latest: Arc::default() }
    }

    /// Measures history once for each round, because that reads all commands of the recent rounds.
    pub fn measure(&self, settled: RoundId) -> Result<(), StoreError> {
        if self.latest.lock().usage.is_some_and(|usage| usage.newest == settled) {
            return Ok(());
        }

        // The round reaches the file later than the state. A change of the file's size may be that moment.
        let now = Some((settled, self.store.history_bytes()?));
        if self.latest.lock().measured_at != now {
            let usage = self.store.history_usage()?;
            let mut latest = self.latest.lock();
            (latest.usage, latest.measured_at) = (Some(usage), now);
        }
        Ok(())
    }

    /// `None` before the first measurement.
    pub fn reach(&self, demand: &HistoryDemand) -> Option<Reach> {
        self.latest.lock().reach(demand, self.store.history_max_bytes())
    }

    /// Whether the last [reach](Self::reach) can tell if the limit is too low.
    pub fn is_judged(&self) -> bool {
        self.latest.lock().is_judged()
    }
}

impl Latest {
    pub fn reach(&mut self, demand: &HistoryDemand, max_bytes: u64) -> Option<Reach> {
        let usage = self.usage?;
        let reach_after = |was_too_low| Reach::of(&usage, demand, max_bytes, was_too_low);

        let reach = reach_after(self.is_limit_too_low == Some(true));
        if self.is_judged() || reach.is_limit_too_low() == reach_after(true).is_limit_too_low() {
            self.is_limit_too_low = Some(reach.is_limit_too_low());
        }
        Some(reach)
    }

    pub const fn is_judged(&self) -> bool {
        self.is_limit_too_low.is_some()
    }
}
