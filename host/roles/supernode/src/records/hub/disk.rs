//! What a validator's stream shows about its disk.

use std::time::Duration;

use tokio::time::Instant;

/// A validator reports a low disk within this time after its hello. It does not report a disk with enough space.
const REPORT_WITHIN: Duration = Duration::from_secs(5);

pub(crate) struct DiskReport {
    connected: Instant,
    is_low: Option<bool>,
}

impl DiskReport {
    pub fn of_new_stream() -> Self {
        Self { connected: Instant::now(), is_low: None }
    }

    pub const fn note(&mut self, is_low: bool) {
        self.is_low = Some(is_low);
    }

    pub fn connected_for(&self) -> Duration {
        self.connected.elapsed()
    }

    /// `None` while the report may be on its way.
    pub fn is_low(&self) -> Option<bool> {
        self.is_low.or_else(|| (self.connected_for() >= REPORT_WITHIN).then_some(false))
    }
}
