//! Log options. Logs go to standard error.

use std::io::{self, IsTerminal as _};

use clap::{Args, ValueEnum};
use tracing_subscriber::EnvFilter;

use super::log_filter;
use super::log_writer::LogWriter;
use crate::failure::Failure;

/// The log options of a node.
#[derive(Clone, Debug, Args)]
pub struct Logs {
    /// What to log, for example `warn`, `pingward=debug` or `follower=debug,warn`
    #[arg(long, value_name = "FILTER", env = "RUST_LOG")]
    pub log: Option<String>,
    /// How to write log lines
    #[arg(long, value_enum, default_value_t, value_name = "FORMAT")]
    pub log_format: LogFormat,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// For people.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

impl Logs {
    /// Starts logging, with the filter `default` if the user sets none. Drop the result at the end of the process,
    /// because that writes the last lines.
    pub fn start(&self, default: &str) -> Result<LogFlushGuard, Failure> {
        let text = self.log.as_deref().unwrap_or_default();
        let filter = EnvFilter::try_new(log_filter::complete(text, default)).map_err(|error| {
            Failure::usage(
                format!("--log {text}: {error}"),
                "write a level (error, warn, info, debug, trace) or `module=level`",
            )
        })?;

        let colours = io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        let writer = LogWriter::start(io::stderr()).map_err(|error| {
            Failure::new(format!("cannot start the log thread: {error}"), "check this process's limits")
        })?;
        let flush_guard = LogFlushGuard(writer.clone());

        let builder = tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_writer(writer.with_priorities(is_journal()))
            .with_ansi(colours)
            // By default, a line that cannot be written is reported with `eprintln!`, which can panic.
            .log_internal_errors(false);

        // Only tests start logging twice; the first start wins.
        let _first = match self.log_format {
            LogFormat::Text => builder.try_init(),
            LogFormat::Json => builder.json().try_init(),
        };

        for word in log_filter::unknown_words(text) {
            tracing::warn!(word, "the log filter has a word that is neither a level nor a module of this program");
        }
        Ok(flush_guard)
    }
}

/// Whether standard error is systemd's journal. A child process inherits the variable, even if its output is redirected.
fn is_journal() -> bool {
    let stream = rustix::fs::fstat(io::stderr()).map(|stream| format!("{}:{}", stream.st_dev, stream.st_ino));
    stream.is_ok_and(|stream| std::env::var("JOURNAL_STREAM") == Ok(stream))
}

/// Writes the last log lines of a process when it is dropped.
#[must_use = "the last lines are lost when this is dropped early"]
pub struct LogFlushGuard(LogWriter);

impl Drop for LogFlushGuard {
    fn drop(&mut self) {
        self.0.finish();
    }
}
