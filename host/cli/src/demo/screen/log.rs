//! Captures standard error while the full screen is open, because a log line would corrupt the picture.
//!
//! The capture replaces the file descriptor, so it covers the logger, libraries and child processes alike.

use std::collections::VecDeque;
use std::io::{self, BufRead as _, BufReader};
use std::os::fd::{AsFd as _, OwnedFd};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::stdio::dup2_stderr;

use crate::text::note;

/// Number of log lines that are printed after the full screen has closed.
const MAX_REPLAYED_LINES: usize = 100;
/// How long to wait for the last lines. A child process can keep the pipe open.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

pub struct LogCapture {
    original: OwnedFd,
    last_lines: Arc<Mutex<LastLines>>,
    /// Disconnects when the reading thread ends.
    drained: Receiver<()>,
}

#[derive(Default)]
struct LastLines {
    lines: VecDeque<String>,
    is_truncated: bool,
}

impl LogCapture {
    /// Passes each line of standard error to `show`, without colours.
    pub fn start(show: impl Fn(&str) + Send + 'static) -> io::Result<Self> {
        let original = io::stderr().as_fd().try_clone_to_owned()?;
        let (reader, writer) = io::pipe()?;
        let (reading, drained) = channel();

        let last_lines = Arc::new(Mutex::new(LastLines::default()));
        let stored = Arc::clone(&last_lines);
        std::thread::Builder::new().name("log-capture".into()).spawn(move || {
            let _reading = reading;
            for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
                let line = anstream::adapter::strip_str(&String::from_utf8_lossy(&line)).to_string();
                show(&line);

                let mut last = stored.lock();
                if last.lines.len() == MAX_REPLAYED_LINES {
                    last.lines.pop_front();
                    last.is_truncated = true;
                }
                last.lines.push_back(line);
            }
        })?;

        dup2_stderr(writer)?;
        Ok(Self { original, last_lines, drained })
    }

    /// Restores standard error and prints the last lines there, because they may explain why the demo ended.
    pub fn finish(self) {
        if dup2_stderr(&self.original).is_err() {
            return;
        }

        let _in_time = self.drained.recv_timeout(DRAIN_TIMEOUT);
        let last = std::mem::take(&mut *self.last_lines.lock());
        if last.is_truncated {
            note(&format!("the last {MAX_REPLAYED_LINES} log lines follow; to get all lines, add `2>demo.log`"));
        }
        last.lines.iter().for_each(|line| note(line));
    }
}
