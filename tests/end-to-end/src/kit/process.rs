//! A child process and its output.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Instant;

use anyhow::{Context as _, Result, bail};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};

use super::{TIMEOUT, program, try_until};

/// Number of lines that a failure shows of each process.
const SHOWN_LINES: usize = 40;

/// Dropping this value kills the process, and shows its last lines if a test is failing.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    output: Mutex<Lines>,
    /// The file that gets the output instead.
    log: Option<PathBuf>,
}

/// The lines of the piped streams, in the order of arrival.
#[derive(Debug)]
struct Lines {
    received: Vec<String>,
    /// Disconnected once all streams have ended.
    pending: Receiver<String>,
}

impl Process {
    /// Starts the program under test.
    pub fn start(name: &str, folder: &Path, arguments: &[&str]) -> Self {
        Self::spawn(name, folder, Command::new(program()).args(arguments), Stdio::piped())
    }

    /// Starts any command, with `log` as its standard error.
    pub fn spawn(name: &str, folder: &Path, command: &mut Command, log: Stdio) -> Self {
        command.current_dir(folder).env("NO_COLOR", "1").env("RUST_BACKTRACE", "0");
        Self::try_spawn(name, command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log)).unwrap()
    }

    /// Starts the node of the `node.toml` in `folder`, with a command that names the program. The node appends its
    /// output to `node.log`, which outlasts restarts and costs this process nothing.
    pub fn run_node(folder: &Path, command: &mut Command) -> Result<Self> {
        let path = folder.join("node.log");
        let log = File::options().create(true).append(true).open(&path).with_context(|| path.display().to_string())?;
        command.args(["run", "--config", "node.toml"]).current_dir(folder).env("NO_COLOR", "1");
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let mut process = Self::try_spawn(&folder.display().to_string(), command)?;
        process.log = Some(path);
        Ok(process)
    }

    /// Starts a command as it is, and collects the lines of its piped streams.
    pub fn try_spawn(name: &str, command: &mut Command) -> Result<Self> {
        let mut child = command.spawn().with_context(|| format!("starting {name}"))?;
        let (sender, pending) = channel();
        forward_lines(child.stdout.take(), sender.clone());
        forward_lines(child.stderr.take(), sender);
        Ok(Self { name: name.into(), child, output: Mutex::new(Lines { received: Vec::new(), pending }), log: None })
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Writes a line to standard input.
    pub fn type_line(&mut self, line: &str) {
        let written = self.child.stdin.as_mut().unwrap().write_all(format!("{line}\n").as_bytes());
        written.unwrap_or_else(|error| panic!("{} takes no input: {error}", self.name));
    }

    /// Types a line, and waits for a line with all these words.
    #[track_caller]
    pub fn type_and_expect(&mut self, typed: &str, wanted: &[&str]) -> String {
        let from = self.printed().len();
        self.type_line(typed);
        let has_words = |line: &str| wanted.iter().all(|word| line.contains(word));
        self.wait_for_line_after(from, &format!("{wanted:?} after `{typed}`"), has_words).0
    }

    /// Waits for the next line, without a timeout. `None` at the end of the output.
    pub fn read_line(&mut self) -> Option<String> {
        self.output.lock().pending.recv().ok()
    }

    /// All lines so far, except those that [`Process::read_line`] has taken.
    pub fn printed(&self) -> Vec<String> {
        self.try_printed().unwrap()
    }

    fn try_printed(&self) -> Result<Vec<String>> {
        if let Some(log) = &self.log {
            let bytes = std::fs::read(log).with_context(|| format!("cannot read {}", log.display()))?;
            return Ok(String::from_utf8_lossy(&bytes).lines().map(Into::into).collect());
        }
        let mut output = self.output.lock();
        let Lines { received, pending } = &mut *output;
        received.extend(pending.try_iter());
        Ok(received.clone())
    }

    /// The end of the output, for the message of a failure.
    pub fn last_lines(&self) -> String {
        self.tail(SHOWN_LINES)
    }

    /// Like [`Process::last_lines`], with at most `count` lines.
    pub fn tail(&self, count: usize) -> String {
        // This runs while a test fails, and a second panic would abort all tests.
        let mut lines = self.try_printed().unwrap_or_else(|error| vec![format!("{error:#}")]);
        if self.log.is_some() {
            // With thousands of followers, changes of standing would hide everything else.
            lines.retain(|line| !line.contains(": standing "));
        }
        format!("--- the last lines of {}:\n{}", self.name, lines[lines.len().saturating_sub(count)..].join("\n"))
    }

    /// Waits for a matching line, starting at index `from`. Returns the line and the index after it.
    #[track_caller]
    pub fn wait_for_line_after(&self, from: usize, what: &str, wanted: impl Fn(&str) -> bool) -> (String, usize) {
        let (deadline, mut output, mut at) = (Instant::now() + TIMEOUT, self.output.lock(), from);
        loop {
            while let Some(line) = output.received.get(at) {
                at += 1;
                if wanted(line) {
                    return (line.clone(), at);
                }
            }
            match output.pending.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok(line) if Instant::now() < deadline => output.received.push(line),
                _ => panic!("{} never printed {what}; it printed:\n{}", self.name, output.received.join("\n")),
            }
        }
    }

    #[track_caller]
    pub fn wait_for_line(&self, what: &str, wanted: impl Fn(&str) -> bool) -> String {
        self.wait_for_line_after(0, what, wanted).0
    }

    /// Waits for a condition that only the running process can bring about, so its exit is an error.
    pub fn wait_until(&mut self, what: &str, mut condition: impl FnMut() -> bool) -> Result<()> {
        let waited = try_until(TIMEOUT, what, || match self.child.try_wait()? {
            Some(status) => bail!("{} has ended ({status})", self.name),
            None => Ok(condition()),
        });
        waited.with_context(|| self.last_lines())
    }

    /// Closes standard input, and waits for the exit and for the end of the output.
    pub fn wait_for_exit(&mut self) -> ExitStatus {
        drop(self.child.stdin.take());
        let what = format!("{} to exit", self.name);
        try_until(TIMEOUT, &what, || Ok(self.child.try_wait()?.is_some())).unwrap();
        let status = self.child.wait().unwrap();
        let mut output = self.output.lock();
        loop {
            match output.pending.recv_timeout(TIMEOUT) {
                Ok(line) => output.received.push(line),
                Err(RecvTimeoutError::Disconnected) => return status,
                Err(RecvTimeoutError::Timeout) => panic!("the output of {} does not end", self.name),
            }
        }
    }

    /// Shuts the process down with SIGTERM and waits. Returns its exit status and its output.
    pub fn stop(mut self) -> (ExitStatus, Vec<String>) {
        self.signal(Signal::TERM);
        (self.wait_for_exit(), self.printed())
    }

    /// Kills the process without a shutdown.
    pub fn kill(self) {
        drop(self);
    }

    /// Like [`Process::kill`], but the output stays available.
    pub fn end(&mut self) {
        let _may_have_ended = self.child.kill().and_then(|()| self.child.wait());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
        if std::thread::panicking() {
            eprintln!("{}", self.last_lines());
        }
    }
}

fn forward_lines(stream: Option<impl Read + Send + 'static>, sender: Sender<String>) {
    let Some(stream) = stream else { return };
    std::thread::spawn(move || {
        let mut lines = BufReader::new(stream).split(b'\n').map_while(Result::ok);
        lines.try_for_each(|line| sender.send(String::from_utf8_lossy(&line).trim_end().into()))
    });
}
