//! Writes log lines on a separate thread, so that a slow reader of the log cannot block the node.
//!
//! Otherwise a closed terminal, a full disk or a stopped `less` could make a node miss rounds. Lines that cannot be
//! written are dropped. If the queue is full, new lines are dropped too. A later log line reports both numbers.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// Maximum number of lines that wait for a slow reader.
const MAX_QUEUED_LINES: usize = 8_192;
/// How long a process waits at its end until its last lines are written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
const GATHERING_PAUSE: Duration = Duration::from_millis(2);

/// A log line, or a request to report that all earlier lines were written.
enum Entry {
    Line(Vec<u8>),
    Flush(SyncSender<()>),
}

/// Queues whole log lines and never blocks. Clones write to the same log.
#[derive(Clone, Debug)]
pub struct LogWriter {
    entries: SyncSender<Entry>,
    dropped: Arc<AtomicU64>,
    is_journal: bool,
    /// Written before each line.
    prefix: &'static str,
}

impl LogWriter {
    /// Starts the thread that writes to `log`.
    pub fn start(log: impl Write + Send + 'static) -> io::Result<Self> {
        let (entries, queue) = sync_channel(MAX_QUEUED_LINES);
        let dropped = Arc::new(AtomicU64::new(0));
        let dropped_count = Arc::clone(&dropped);
        thread::Builder::new().name("log".into()).spawn(move || write(log, &queue, &dropped_count))?;
        Ok(Self { entries, dropped, is_journal: false, prefix: "" })
    }

    /// If the log is systemd's journal, each line begins with its priority, so that `journalctl -p warning` finds it.
    #[must_use]
    pub fn with_priorities(self, is_journal: bool) -> Self {
        Self { is_journal, ..self }
    }

    /// Waits until all queued lines are written, for at most two seconds.
    pub fn finish(&self) {
        let (written, done) = sync_channel(1);
        // If the queue is full, nothing reads the log, so do not wait.
        if self.entries.try_send(Entry::Flush(written)).is_ok() {
            let _in_time = done.recv_timeout(FLUSH_TIMEOUT);
        }
    }
}

impl MakeWriter<'_> for LogWriter {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }

    fn make_writer_for(&self, line: &Metadata<'_>) -> Self {
        let prefix = match *line.level() {
            _ if !self.is_journal => "",
            Level::ERROR => "<3>",
            Level::WARN => "<4>",
            Level::INFO => "<6>",
            _ => "<7>",
        };
        Self { prefix, ..self.clone() }
    }
}

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.entries.try_send(Entry::Line([self.prefix.as_bytes(), line].concat())).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Waking this thread costs the sender more than its line. So the thread pauses before it waits, and lines of a busy
/// node gather meanwhile.
fn next_entry(queue: &Receiver<Entry>) -> Option<Entry> {
    queue.try_recv().ok().or_else(|| {
        thread::sleep(GATHERING_PAUSE);
        queue.recv().ok()
    })
}

fn write(mut log: impl Write, queue: &Receiver<Entry>, dropped: &AtomicU64) {
    let mut unwritten = 0_u64;
    while let Some(entry) = next_entry(queue) {
        match entry {
            Entry::Line(line) => {
                if log.write_all(&line).is_err() {
                    unwritten += 1;
                } else if unwritten > 0 {
                    tracing::warn!(lines = unwritten, "log lines dropped: the log could not be written");
                    unwritten = 0;
                }
            }
            Entry::Flush(written) => {
                // `finish` may have stopped waiting.
                let _ = written.try_send(());
            }
        }

        let lines = dropped.swap(0, Ordering::Relaxed);
        if lines > 0 {
            tracing::warn!(lines, "log lines dropped: the log was not read fast enough");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::sync::mpsc::Sender;

    use super::*;

    /// A log that writes one line for each `()` that it receives, and then all lines after the sender is dropped.
    struct Slow(Receiver<()>, Sender<Vec<u8>>);

    impl Write for Slow {
        fn write(&mut self, line: &[u8]) -> io::Result<usize> {
            let _ = self.0.recv();
            self.1.send(line.to_vec()).map_err(io::Error::other)?;
            Ok(line.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// Like [`LogWriter::finish`], but without a time limit.
    fn flush(writer: &LogWriter) {
        let (written, flushed) = sync_channel(1);
        writer.entries.send(Entry::Flush(written)).unwrap();
        flushed.recv().unwrap();
    }

    #[test]
    fn a_blocked_log_does_not_block_the_node_and_reports_dropped_lines() {
        let (allow_line, permits) = std::sync::mpsc::channel();
        let (written_lines, lines) = std::sync::mpsc::channel();
        let writer = LogWriter::start(Slow(permits, written_lines)).unwrap();

        for _ in 0..MAX_QUEUED_LINES + 10 {
            writer.clone().write_all(b"line\n").unwrap();
        }
        let dropped = writer.dropped.load(Ordering::Relaxed);
        assert!(
            (9..=10).contains(&dropped),
            "the queue holds {MAX_QUEUED_LINES} lines and the thread at most one: {dropped}"
        );

        allow_line.send(()).unwrap();
        assert_eq!(lines.recv().unwrap(), b"line\n");

        drop(allow_line);
        flush(&writer);
        assert_eq!(writer.dropped.load(Ordering::Relaxed), 0, "the number of dropped lines was logged");
    }

    #[test]
    fn only_the_journal_gets_priorities() {
        for (is_journal, start) in [(true, "<4> WARN"), (false, " WARN")] {
            let (allow_line, permits) = std::sync::mpsc::channel();
            drop(allow_line);
            let (written_lines, lines) = std::sync::mpsc::channel();
            let writer = LogWriter::start(Slow(permits, written_lines)).unwrap().with_priorities(is_journal);
            let subscriber = tracing_subscriber::fmt().without_time().with_ansi(false).with_writer(writer).finish();

            tracing::subscriber::with_default(subscriber, || tracing::warn!("late"));
            let line = String::from_utf8(lines.recv().unwrap()).unwrap();
            assert!(line.starts_with(start), "{line}");
        }
    }

    /// A log that cannot be written, like a closed terminal or a full disk.
    struct Broken(Arc<Mutex<u32>>);

    impl Write for Broken {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            *self.0.lock().unwrap() += 1;
            Err(io::ErrorKind::BrokenPipe.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_failed_log_is_retried_with_each_line() {
        let tries = Arc::new(Mutex::new(0));
        let mut writer = LogWriter::start(Broken(Arc::clone(&tries))).unwrap();
        for _ in 0..3 {
            writer.write_all(b"line\n").unwrap();
        }
        flush(&writer);
        assert_eq!(*tries.lock().unwrap(), 3);
    }

    #[test]
    fn a_log_that_works_again_reports_the_lines_that_it_lost() {
        struct FailsTwice(u32);
        impl Write for FailsTwice {
            fn write(&mut self, line: &[u8]) -> io::Result<usize> {
                self.0 += 1;
                if self.0 <= 2 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(line.len()) }
            }

            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }

        let (entries, queue) = sync_channel(4);
        for _ in 0..4 {
            entries.send(Entry::Line(b"line\n".into())).unwrap();
        }
        drop(entries);

        let reports = tempfile::NamedTempFile::new().unwrap();
        let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(reports.reopen().unwrap()).finish();
        tracing::subscriber::with_default(subscriber, || write(FailsTwice(0), &queue, &AtomicU64::new(0)));

        let text = std::fs::read_to_string(reports.path()).unwrap();
        assert!(text.lines().count() == 1 && text.contains("lines=2"), "{text}");
    }
}
