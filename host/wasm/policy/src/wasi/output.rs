//! Turns what a guest prints into lines of its log.
//!
//! Too much output is dropped, and is no fault as it is with `log`: runtimes and libraries print too, and a long
//! traceback must not hide its exception.

use std::collections::VecDeque;

use kernel::base::plain;
use kernel::model::policies::LogLine;

use super::panics;
use crate::sandbox::LINE_BYTES;

/// Length at which a printed line is cut, bytes.
const TEXT_BYTES: usize = 4_096;
/// Number of the latest lines of standard error in which a panic is searched. Go prints up to 100 frames of two lines.
const ERROR_LINES: usize = 500;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stream {
    Stdout,
    Stderr,
}

pub(crate) struct Output {
    stdout_line: Vec<u8>,
    stderr_line: Vec<u8>,
    /// What the log still takes; `None` once a line was dropped.
    remaining_bytes: Option<u64>,
    /// The latest lines of standard error, including dropped ones.
    errors: VecDeque<String>,
}

impl Output {
    pub(super) const fn new(log_bytes: u64) -> Self {
        // With a limit of 0, the operator wants no line at all, not even the one about dropped output.
        let remaining_bytes = if log_bytes == 0 { None } else { Some(log_bytes) };
        Self { stdout_line: Vec::new(), stderr_line: Vec::new(), remaining_bytes, errors: VecDeque::new() }
    }

    pub(crate) fn write(&mut self, stream: Stream, bytes: &[u8], log: &mut Vec<LogLine>) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let line = self.open_line(stream);
            // One more character shows that the line is too long.
            let capacity = TEXT_BYTES + size_of::<char>() - line.len();
            line.extend(piece.iter().take(capacity));

            if piece.ends_with(b"\n") {
                self.end_line(stream, log);
            }
        }
    }

    /// Logs the text after the last line break.
    pub(crate) fn finish(&mut self, log: &mut Vec<LogLine>) {
        self.end_line(Stream::Stdout, log);
        self.end_line(Stream::Stderr, log);
    }

    /// The message and the place of a panic or an exception that the guest's runtime has printed.
    pub(crate) fn panic(&self) -> Option<String> {
        let lines: Vec<&str> = self.errors.iter().map(String::as_str).collect();
        panics::summarize(&lines)
    }

    pub(crate) fn last_error(&self) -> Option<&String> {
        self.errors.iter().rfind(|line| !line.starts_with(panics::RUST_NOTE))
    }

    const fn open_line(&mut self, stream: Stream) -> &mut Vec<u8> {
        match stream {
            Stream::Stdout => &mut self.stdout_line,
            Stream::Stderr => &mut self.stderr_line,
        }
    }

    fn end_line(&mut self, stream: Stream, log: &mut Vec<LogLine>) {
        let bytes = std::mem::take(self.open_line(stream));
        let message = plain::shortened(String::from_utf8_lossy(&bytes).trim_end(), TEXT_BYTES);
        if message.is_empty() {
            return;
        }

        if stream == Stream::Stderr {
            if self.errors.len() == ERROR_LINES {
                self.errors.pop_front();
            }
            self.errors.push_back(message.clone());
        }

        let Some(remaining) = self.remaining_bytes else { return };
        self.remaining_bytes = remaining.checked_sub(message.len() as u64 + LINE_BYTES);
        log.push(match (self.remaining_bytes, stream) {
            (Some(_), Stream::Stdout) => LogLine { level: 2, message },
            (Some(_), Stream::Stderr) => LogLine { level: 3, message },
            (None, _) => {
                LogLine { level: 3, message: "further output is dropped: it exceeds `policy_limits.log_bytes`".into() }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_become_plain_lines_of_limited_length() {
        let mut output = Output::new(65_536);
        let mut log = Vec::new();

        output.write(Stream::Stdout, b"caf\xc3", &mut log);
        output.write(Stream::Stderr, b"\x1b[2J\xff\r\n\n", &mut log);
        output.write(Stream::Stdout, b"\xa9\n", &mut log);
        output.write(Stream::Stdout, &[b'x'; 10_000], &mut log);
        output.finish(&mut log);

        let long = format!("{}…", "x".repeat(TEXT_BYTES));
        let lines: Vec<_> = log.iter().map(|line| (line.level, line.message.as_str())).collect();
        assert_eq!(lines, [(3, "\\u001b[2J\u{fffd}"), (2, "café"), (2, long.as_str())]);
    }

    #[test]
    fn an_exception_is_found_after_the_log_is_full() {
        for (log_bytes, lines) in [(0, 0), (60, 2)] {
            let mut output = Output::new(log_bytes);
            let mut log = Vec::new();

            let frames = "  File \"/0/app.py\", line 7, in f\n".repeat(2_000);
            let text = format!("Traceback (most recent call last):\n{frames}KeyError: 'rate'\n");
            output.write(Stream::Stderr, text.as_bytes(), &mut log);

            assert_eq!((log.len(), output.errors.len()), (lines, ERROR_LINES));
            assert_eq!(output.panic().unwrap(), "KeyError: 'rate' (in f at app.py:7)");
        }
    }
}
