//! Collects and prints measured durations.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Durations of repeated measurements.
#[derive(Clone, Debug, Default)]
pub(crate) struct Samples(Vec<Duration>);

impl Samples {
    /// Runs a function and adds its duration.
    pub(crate) fn time<T>(&mut self, run: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        let value = run();
        self.0.push(start.elapsed());
        value
    }

    /// Adds a duration.
    pub(crate) fn push(&mut self, time: Duration) {
        self.0.push(time);
    }

    /// The number of durations.
    pub(crate) const fn count(&self) -> usize {
        self.0.len()
    }

    /// A percentile in ms.
    pub(crate) fn ms(&self, percent: usize) -> f64 {
        let mut sorted = self.0.clone();
        sorted.sort_unstable();
        let at = (sorted.len() * percent).div_ceil(100).saturating_sub(1);
        sorted.get(at).map_or(0.0, |time| time.as_secs_f64() * 1_000.0)
    }

    /// The median; zero without samples.
    pub(crate) fn median(&self) -> Duration {
        let mut sorted = self.0.clone();
        sorted.sort_unstable();
        sorted.get(sorted.len() / 2).copied().unwrap_or_default()
    }

    /// Prints a line with median, 99th percentile and maximum.
    pub(crate) fn print(&self, name: &str) {
        println!("  {name:<46} {:>8.3} {:>8.3} {:>8.3}", self.ms(50), self.ms(99), self.ms(100));
    }
}

/// Prints the header of a table of samples.
pub(crate) fn print_head(title: &str) {
    println!("\n{title:<48} {:>8} {:>8} {:>8}", "p50 ms", "p99 ms", "max ms");
}

/// The lines of all targets so far, for the summary of `bench all`.
static TARGETS: Mutex<String> = Mutex::new(String::new());

/// Prints a figure with its highest acceptable value. Returns whether the target was met.
pub(crate) fn print_target(name: &str, value: f64, target: f64, unit: &str) -> bool {
    print_verdict(&format!("{name:<46} {value:>8.2} {unit:<4} target {target} {unit}"), value <= target)
}

/// Prints a ratio with its lowest acceptable value. Returns whether the target was met.
pub(crate) fn print_minimum(name: &str, ratio: f64, target: f64) -> bool {
    print_verdict(&format!("{name:<46} {ratio:>8.2} x    target at least {target} x"), ratio >= target)
}

fn print_verdict(figure: &str, met: bool) -> bool {
    let line = format!("  {figure}: {}\n", if met { "met" } else { "MISSED" });
    print!("{line}");
    TARGETS.lock().push_str(&line);
    met
}

/// The lines of the targets since the last call.
pub(crate) fn take_targets() -> String {
    std::mem::take(&mut TARGETS.lock())
}
