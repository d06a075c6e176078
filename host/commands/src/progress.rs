//! Lines of progress on standard error. They appear only in a terminal, so logs and pipes stay clean. A line is erased when
//! it is dropped.

use std::sync::LazyLock;
use std::time::Duration;

pub use indicatif::ProgressBar;
use indicatif::{MultiProgress, ProgressStyle};
use store::{BackupProgress, BackupStep};

/// A line is also drawn while the work waits, so that a slow step does not look like a dead command.
const REDRAW_INTERVAL: Duration = Duration::from_millis(250);
const BYTES_TEMPLATE: &str = "[{bar:24}] {msg}: {percent} %, {elapsed}";

static LINES: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

/// Shows how many items are done. `unit` is their plural, such as `rounds`.
pub fn progress_bar(unit: &'static str, total: u64) -> ProgressBar {
    show("[{bar:24}] {pos} of {len} {msg}, {eta} left", unit.into(), Some(total))
}

/// Shows the share of some bytes that a step has read.
pub fn bytes_bar(step: &'static str, total: u64) -> ProgressBar {
    show(BYTES_TEMPLATE, step.into(), Some(total))
}

/// Shows the bytes of a download whose length is unknown.
pub fn download_line(step: &'static str) -> ProgressBar {
    show("{msg}: {bytes}, {elapsed}", step.into(), None)
}

/// Shows a step that cannot tell how far it has come.
pub fn waiting_line(step: String) -> ProgressBar {
    show("{spinner} {msg}, {elapsed}", step, None)
}

/// Shows the passes over a backup, and until the first one, that the command works.
#[derive(Debug)]
pub struct BackupBar(ProgressBar);

impl Default for BackupBar {
    fn default() -> Self {
        Self(bytes_bar("reading the state", 1))
    }
}

impl BackupProgress for BackupBar {
    fn report(&self, step: BackupStep, read_bytes: u64, all_bytes: u64) {
        self.0.set_length(all_bytes);
        self.0.set_position(read_bytes);
        self.0.set_message(match step {
            BackupStep::Checking => "checking the state",
            BackupStep::Restoring => "loading the state",
        });
    }
}

/// Hides the lines while `write` prints to the terminal.
pub(crate) fn hidden<T>(write: impl FnOnce() -> T) -> T {
    LINES.suspend(write)
}

fn show(template: &str, message: String, total: Option<u64>) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    let bar = ProgressBar::hidden().with_style(style.progress_chars("#-").tick_chars("|/-\\ ")).with_message(message);
    if let Some(total) = total {
        bar.set_length(total);
    }

    let bar = LINES.add(bar);
    if !bar.is_hidden() {
        bar.force_draw();
        bar.enable_steady_tick(REDRAW_INTERVAL);
    }
    bar
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_templates_are_valid() {
        let lines = [progress_bar("a", 7), bytes_bar("b", 8), download_line("c"), waiting_line("d".into())];
        assert_eq!(lines.each_ref().map(ProgressBar::length), [Some(7), Some(8), None, None]);
        assert_eq!(lines.map(|line| line.message()), ["a", "b", "c", "d"]);
    }
}
