//! Measures the times of a request and its reply.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kernel::model::checks::Reply;
use tokio::time::Instant;

pub(crate) fn micros(time: Duration) -> u32 {
    u32::try_from(time.as_micros()).unwrap_or(u32::MAX)
}

/// Measures the times in a reply. Their difference is from the monotonic clock, so a step of the system's clock cannot
/// change it.
pub(crate) struct Stopwatch {
    sent: SystemTime,
    began: Instant,
}

impl Stopwatch {
    pub(crate) fn start() -> Self {
        Self { sent: SystemTime::now(), began: Instant::now() }
    }

    /// An empty reply that was received at this moment.
    pub(crate) fn stop(self) -> Reply {
        let elapsed = self.began.elapsed();
        let sent = self.sent.duration_since(UNIX_EPOCH).unwrap_or_default();
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        Reply { sent_us: micros(sent), received_us: micros(sent.saturating_add(elapsed)), ..Reply::default() }
    }
}
