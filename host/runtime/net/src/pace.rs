//! Paces a follower's bulk transfers, so that its pings do not wait behind them.
//!
//! TCP fills the queue of the slowest router, and many home routers queue several seconds. So a paced connection has
//! only as many bytes in flight as its line was seen to carry in 0.4 s. That limit is its [`Window`]. A [`Download`]
//! applies it through the flow control of HTTP/2, and an [`Upload`] through the socket's send buffer.
//!
//! For example, a line that carries 250 kB/s needs 4 s for a queue of 1 MB. A ping behind that queue times out,
//! although the follower works. A window of about 100 kB keeps the line busy and the wait short.
//!
//! Connections need no common budget: each one measures only its own share of the line.

mod download;
#[cfg(test)]
mod tests;
mod upload;

use std::collections::VecDeque;
use std::time::Duration;

pub use download::{Download, Interruption};
use tokio::time::Instant;
pub use upload::Upload;

/// Length of a sample, and so the delay that one connection adds to a ping.
const SAMPLE_TIME: Duration = Duration::from_millis(400);
/// Number of consecutive samples after which a window may shrink.
const SAMPLES: usize = 5;
/// After a pause of this length, the earlier samples no longer count.
const PAUSE: Duration = Duration::from_secs(1);
/// Fewer bytes are only keep-alives and heartbeats, and say nothing about the line.
const NOISE_BYTES: usize = 1 << 10;
/// A window shrinks if it is more than this multiple of the best sample.
const SHRINK_FACTOR: usize = 3;

/// The limit for the bytes that a connection has in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    bytes: u32,
    /// Whether the last change made the window smaller. See [`Download::receive`].
    has_shrunk: bool,
}

impl Window {
    /// The window for an unknown line. It takes a quarter of a second at 256 kbit/s.
    pub const SMALLEST: Self = Self { bytes: 8 << 10, has_shrunk: false };
    /// A whole batch of records fits into this window, so its transfer takes one round trip.
    pub const LARGEST: Self = Self { bytes: 1 << 20, has_shrunk: false };

    fn nearest(bytes: usize) -> Self {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        Self { bytes: bytes.clamp(Self::SMALLEST.bytes, Self::LARGEST.bytes), has_shrunk: false }
    }

    /// The limit, bytes.
    pub const fn bytes(self) -> usize {
        self.bytes as usize
    }

    /// The limit as a setting of HTTP/2.
    pub(crate) const fn setting(self) -> u32 {
        self.bytes
    }

    /// The larger window for a line that carried these bytes in one sample. The margin of one half absorbs bursts.
    fn grown(self, carried_bytes: usize) -> Option<Self> {
        Some(Self::nearest(carried_bytes)).filter(|larger| larger.bytes >= self.bytes + self.bytes / 2)
    }

    /// The smaller window for a busy line whose best sample has these bytes.
    fn shrunk(self, peak_bytes: usize) -> Option<Self> {
        let is_too_large = peak_bytes < self.bytes() / SHRINK_FACTOR;
        let smaller = Self { has_shrunk: true, ..Self::nearest(peak_bytes) };
        Some(smaller).filter(|smaller| is_too_large && smaller.bytes < self.bytes)
    }
}

/// The traffic of one [`SAMPLE_TIME`].
#[derive(Debug)]
struct Sample {
    end: Instant,
    bytes: usize,
    /// How many of the bytes may have only reached a buffer, and not crossed the line.
    buffered_bytes: usize,
}

/// Measures one direction of a connection.
#[derive(Debug, Default)]
struct Meter {
    /// The latest samples, oldest first. The last one may still be running.
    samples: VecDeque<Sample>,
}

impl Meter {
    /// Counts bytes. `buffer_space` is how many bytes a buffer in front of the line can take at this moment.
    fn count(&mut self, now: Instant, bytes: usize, buffer_space: usize) {
        match self.samples.back_mut() {
            Some(running) if now < running.end => {
                running.bytes += bytes;
                return;
            }
            Some(last) if now >= last.end + PAUSE => self.samples.clear(),
            _ => {}
        }

        if self.samples.len() > SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(Sample { end: now + SAMPLE_TIME, bytes, buffered_bytes: buffer_space });
    }

    fn larger_window(&self, window: Window, now: Instant) -> Option<Window> {
        let carried = |sample: &Sample| sample.bytes.saturating_sub(sample.buffered_bytes);
        // Each step costs a download a new connection, so a running sample counts only if it allows the last step.
        let counted =
            self.samples.iter().filter(|sample| sample.end <= now || carried(sample) >= Window::LARGEST.bytes());
        window.grown(counted.map(carried).max()?)
    }

    /// Only steady traffic shrinks a window. An idle connection delays no ping, and keeps its window.
    fn smaller_window(&self, window: Window, now: Instant) -> Option<Window> {
        let ended = self.samples.iter().rev().filter(|sample| sample.end <= now);
        if ended.take_while(|sample| sample.bytes >= NOISE_BYTES).count() < SAMPLES {
            return None;
        }
        window.shrunk(self.samples.iter().map(|sample| sample.bytes).max()?)
    }
}
