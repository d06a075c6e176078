//! Runs the health command within limits of time and memory.

use std::collections::VecDeque;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use config::{CommandLine, ProcessGroup};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join};
use kernel::base::format::format_duration;
use kernel::base::limits::REASON_BYTES;
use kernel::base::plain;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

use super::Output;

/// Bytes that are kept from the end of each output.
const OUTPUT_BYTES: usize = 4_096;
/// Time to read the rest of the output after the program has ended. A child that left the process group can keep the
/// pipes open for ever.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a run has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HealthFailure {
    #[error("the health command cannot run: {0}")]
    CannotRun(String),
    #[error("the health command {}", describe_end(*.status, .last_line))]
    Ended {
        status: ExitStatus,
        /// The last line of its standard error, or else of its standard output, as plain text.
        last_line: String,
    },
    #[error("the health command did not end within {}", format_duration(*.limit_ms))]
    TimedOut { limit_ms: u64 },
}

impl HealthFailure {
    /// The failure in words that anybody may read. The command's output can contain a password, and its path a user's name.
    pub(crate) fn public_text(&self) -> String {
        match self {
            Self::CannotRun(_) => "the health command cannot run".into(),
            Self::Ended { status, .. } => Self::Ended { status: *status, last_line: String::new() }.to_string(),
            Self::TimedOut { .. } => self.to_string(),
        }
    }

    /// Whether this is the same failure. The command's output may contain a time or a count that changes with each run.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let without_digits = |line: &str| line.replace(|c: char| c.is_ascii_digit(), "");
        match (self, other) {
            (Self::Ended { status, last_line }, Self::Ended { status: other_status, last_line: other_line }) => {
                status == other_status && without_digits(last_line) == without_digits(other_line)
            }
            _ => self == other,
        }
    }
}

fn describe_end(status: ExitStatus, last_line: &str) -> String {
    let end = match status.code() {
        Some(code) => format!("exited with code {code}"),
        None => format!("was ended by signal {}", status.signal().unwrap_or_default()),
    };
    if last_line.is_empty() { end } else { format!("{end}: {last_line}") }
}

/// The end of what a run has printed. It can contain secrets, so only `doctor` shows it, on the node's machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Printed {
    pub stdout: String,
    pub stderr: String,
}

/// Runs one command, never twice at the same time.
#[derive(Debug)]
pub struct HealthRunner {
    command: CommandLine,
    time_limit: Duration,
    /// The end of a program that was killed. A process that hangs on a disk outlives the signal.
    killed: Option<oneshot::Receiver<io::Result<ExitStatus>>>,
}

struct Started {
    stdout: Option<OwnedFd>,
    stderr: Option<OwnedFd>,
    group: ProcessGroup,
}

impl HealthRunner {
    pub const fn new(command: CommandLine, time_limit: Duration) -> Self {
        Self { command, time_limit, killed: None }
    }

    /// Runs the command once, and returns the meaning of its output. No process of its group outlives the run.
    pub fn run(&mut self) -> BoxFuture<'_, Result<Output, HealthFailure>> {
        self.run_and_show().map(|(result, _)| result).boxed()
    }

    /// Like [`Self::run`], with the text that the command printed.
    pub fn run_and_show(&mut self) -> BoxFuture<'_, (Result<Output, HealthFailure>, Printed)> {
        Box::pin(async move {
            if let Some(killed) = self.killed.take() {
                let _status = killed.await;
            }

            let mut stdout = VecDeque::new();
            let mut stderr = VecDeque::new();
            let ended = self.execute(&mut stdout, &mut stderr).await;

            let [stdout, stderr] =
                [stdout, stderr].map(|bytes| String::from_utf8_lossy(&Vec::from(bytes)).into_owned());
            let printed = Printed { stdout, stderr };
            (self.judge(ended, &printed), printed)
        })
    }

    fn judge(&self, ended: io::Result<Option<ExitStatus>>, printed: &Printed) -> Result<Output, HealthFailure> {
        let status = ended.map_err(|error| HealthFailure::CannotRun(format!("{}: {error}", self.command)))?;
        let limit_ms = u64::try_from(self.time_limit.as_millis()).unwrap_or(u64::MAX);
        let status = status.ok_or(HealthFailure::TimedOut { limit_ms })?;
        if status.success() {
            return Ok(Output::parse(&printed.stdout));
        }

        let line = printed.stdout.lines().chain(printed.stderr.lines()).map(str::trim).rfind(|line| !line.is_empty());
        Err(HealthFailure::Ended { status, last_line: plain::shortened(line.unwrap_or_default(), REASON_BYTES) })
    }

    /// `None` if the time ran out.
    async fn execute(
        &mut self,
        stdout: &mut VecDeque<u8>,
        stderr: &mut VecDeque<u8>,
    ) -> io::Result<Option<ExitStatus>> {
        let deadline = Instant::now() + self.time_limit;
        let (started_tx, started) = oneshot::channel();
        let (ended_tx, mut ended) = oneshot::channel();
        let command = self.command.clone();

        // Starting a program blocks, too. The runtime would wait for a thread of its own pool before the node can exit.
        std::thread::Builder::new().name("health command".into()).spawn(move || {
            let spawned = command.spawn(|it| it.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()));
            let status = spawned.and_then(|(mut child, group)| {
                let stdout = child.stdout.take().map(Into::into);
                let stderr = child.stderr.take().map(Into::into);
                // If the run was abandoned, this kills the program.
                drop(started_tx.send(Started { stdout, stderr, group }));
                child.wait()
            });
            let _abandoned = ended_tx.send(status);
        })?;

        let status = match timeout_at(deadline, started).await {
            Ok(Ok(started)) => {
                let mut reading = join(read_end(started.stdout, stdout), read_end(started.stderr, stderr)).boxed();
                let mut waiting = std::pin::pin!(timeout_at(deadline, &mut ended));
                let (status, is_read) = tokio::select! {
                    biased;
                    status = &mut waiting => (status.ok(), false),
                    _ = &mut reading => (waiting.await.ok(), true),
                };

                drop(started.group);
                if status.is_some() && !is_read {
                    let _held_open = timeout(DRAIN_TIMEOUT, reading).await;
                }
                status
            }
            Ok(Err(_did_not_start)) => Some((&mut ended).await),
            Err(_) => None,
        };

        let Some(status) = status else {
            self.killed = Some(ended);
            return Ok(None);
        };
        status.map_err(io::Error::other)?.map(Some)
    }
}

/// Reads a pipe until it is closed, and keeps its last bytes. Closing it earlier would make the program fail.
async fn read_end(pipe: Option<OwnedFd>, end: &mut VecDeque<u8>) {
    let Some(mut pipe) = pipe.and_then(|pipe| pipe::Receiver::from_owned_fd(pipe).ok()) else { return };
    let mut chunk = Vec::with_capacity(OUTPUT_BYTES);
    while let Ok(1..) = pipe.read_buf(&mut chunk).await {
        end.extend(&chunk);
        end.drain(..end.len().saturating_sub(OUTPUT_BYTES));
        chunk.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    fn shell(script: &str, folder: &Path, time_limit: Duration) -> HealthRunner {
        steady_time::start();
        HealthRunner::new(CommandLine::new(&["sh", "-c", script].map(String::from), folder).unwrap(), time_limit)
    }

    async fn result(script: &str) -> Result<Option<u64>, String> {
        shell(script, Path::new(""), LONG).run().await.map(|output| output.data).map_err(|failure| failure.to_string())
    }

    #[tokio::test]
    async fn only_a_whole_number_alone_becomes_data() {
        for (script, data) in [
            ("echo ' 812 '; echo slow >&2", Some(812)),
            ("printf '0x1f\\r\\n'", Some(31)),
            ("true", None),
            ("echo -1", None),
            ("echo 1.5", None),
            ("echo 200 OK", None),
            ("head -c 3000000 /dev/zero; head -c 3000000 /dev/zero >&2", None),
        ] {
            assert_eq!(result(script).await, Ok(data), "{script}");
        }
    }

    #[tokio::test]
    async fn a_failure_has_the_last_line_as_plain_text() {
        for (script, why) in [
            ("echo 7; printf 'one\\n\\033[31mtwo\\n\\n' >&2; exit 3", "exited with code 3: \\u001b[31mtwo"),
            ("seq 100000; echo CRITICAL; exit 2", "exited with code 2: CRITICAL"),
            ("kill -9 $$", "was ended by signal 9"),
        ] {
            assert_eq!(result(script).await, Err(format!("the health command {why}")));
        }
        assert!(result("head -c 100000 /dev/zero; false").await.unwrap_err().len() < 2 * REASON_BYTES);

        let missing = CommandLine::new(&["./missing".into(), "SECRET".into()], Path::new("")).unwrap();
        let why = HealthRunner::new(missing, LONG).run().await.unwrap_err().to_string();
        assert!(why.starts_with("the health command cannot run: ./missing: No such file"), "{why}");
        assert_eq!(HealthFailure::CannotRun(why).public_text(), "the health command cannot run");
    }

    #[tokio::test]
    async fn a_program_that_prints_without_end_times_out() {
        let mut runner = shell("yes", Path::new(""), Duration::from_millis(100));
        for _ in 0..2 {
            assert_eq!(runner.run().await, Err(HealthFailure::TimedOut { limit_ms: 100 }));
        }
    }

    /// The child holds a named pipe open, so reading that pipe ends only when the child is dead.
    #[tokio::test]
    async fn no_child_outlives_a_run() {
        for (end, is_abandoned) in [("exit 0", false), ("wait", true)] {
            let folder = tempfile::tempdir().unwrap();
            assert_eq!(shell("mkfifo alive", folder.path(), LONG).run().await, Ok(Output::default()));
            let alive = folder.path().join("alive");

            let mut runner = shell(&format!("exec 3>alive; sleep 600 & echo >&3; {end}"), folder.path(), LONG);
            let running = tokio::spawn(async move { runner.run().await });
            let mut pipe = tokio::fs::File::open(alive).await.unwrap();
            pipe.read_u8().await.unwrap();

            if is_abandoned {
                running.abort();
            } else {
                assert_eq!(running.await.unwrap(), Ok(Output::default()));
            }
            assert_eq!(timeout(LONG, pipe.read_to_end(&mut Vec::new())).await.unwrap().unwrap(), 0);
        }
    }
}
