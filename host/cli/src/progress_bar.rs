//! A progress bar on standard error. It appears only in a terminal, so logs and pipes stay clean.

use std::io::IsTerminal as _;
use std::time::{Duration, Instant};

use commands::text::{format_duration, write_progress};

const BAR_CHARS: u64 = 24;
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);

/// Shows how many rounds or other items are done. The line is erased when the bar is dropped.
pub struct ProgressBar {
    /// The plural of what is counted.
    unit: &'static str,
    total: u64,
    started: Instant,
    drawn: Instant,
    /// The length of the longest line so far.
    width: usize,
}

impl ProgressBar {
    pub fn new(total: u64) -> Self {
        Self::counting("rounds", total)
    }

    pub fn counting(unit: &'static str, total: u64) -> Self {
        Self { unit, total: total.max(1), started: Instant::now(), drawn: Instant::now(), width: 0 }
    }

    pub fn show(&mut self, done: u64) {
        if self.drawn.elapsed() < REDRAW_INTERVAL || done == 0 || !std::io::stderr().is_terminal() {
            return;
        }

        let done = done.min(self.total);
        let total = self.total;
        let bar: String = (0..BAR_CHARS).map(|at| if at < done * BAR_CHARS / total { '#' } else { '-' }).collect();
        let left = format_duration((self.started.elapsed().as_millis() as u64).saturating_mul(total - done) / done);
        let line = format!("[{bar}] {done} of {total} {}, {left} left", self.unit);

        self.drawn = Instant::now();
        self.width = self.width.max(line.len());
        write_progress(&format!("{line:0$}", self.width));
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        if self.width > 0 {
            write_progress(&" ".repeat(self.width));
            write_progress("");
        }
    }
}
