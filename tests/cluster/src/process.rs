//! Starts, stops and kills a node's process.

use std::fs::OpenOptions;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal, kill_process};

/// Environment variable that starts this program as a node.
pub const AS_NODE: &str = "FAULTS_AS_NODE";
/// File for a node's output.
const LOG: &str = "node.log";
/// Number of log lines in error messages.
const SHOWN_LINES: usize = 12;

/// A node in a folder with its `node.toml`. Its process is killed when this is dropped.
#[derive(Debug)]
pub struct Process {
    folder: PathBuf,
    child: Option<Child>,
}

impl Process {
    /// A process that is not started yet.
    #[must_use]
    pub const fn new(folder: PathBuf) -> Self {
        Self { folder, child: None }
    }

    /// Starts the node with `command` and returns its process id.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn start(&mut self, mut command: Command) -> Result<u32> {
        let file = self.folder.join(LOG);
        let log =
            OpenOptions::new().create(true).append(true).open(&file).with_context(|| file.display().to_string())?;
        command.args(["run", "--config", "node.toml"]).current_dir(&self.folder).stdin(Stdio::null());
        command.env(AS_NODE, "1").env("NO_COLOR", "1").stdout(log.try_clone()?).stderr(log);
        let child = command.spawn().with_context(|| format!("starting {}", self.folder.display()))?;
        let pid = child.id();
        self.child = Some(child);
        Ok(pid)
    }

    /// Sends a signal.
    ///
    /// # Errors
    /// The process does not run.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let child = self.child.as_ref().context("the process does not run")?;
        let pid = Pid::from_raw(i32::try_from(child.id())?).context("invalid process id")?;
        Ok(kill_process(pid, signal)?)
    }

    /// Kills the process without a shutdown.
    ///
    /// # Errors
    /// The process does not run.
    pub fn kill(&mut self) -> Result<()> {
        let mut child = self.child.take().context("the process does not run")?;
        child.kill()?;
        child.wait()?;
        Ok(())
    }

    /// Shuts the process down gracefully (SIGTERM), and waits until it has ended.
    ///
    /// # Errors
    /// The process does not run.
    pub fn shut_down(&mut self) -> Result<()> {
        self.signal(Signal::TERM)?;
        self.child.take().context("the process does not run")?.wait()?;
        Ok(())
    }

    #[must_use]
    pub fn last_log_lines(&self) -> String {
        let text = std::fs::read(self.folder.join(LOG)).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        // Skip changes of standing, which are logged for each follower and reported elsewhere.
        let lines: Vec<&str> = text.lines().filter(|line| !line.contains(": standing ")).collect();
        lines.get(lines.len().saturating_sub(SHOWN_LINES)..).unwrap_or_default().join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            // The process may already have ended.
            let _killed = child.kill();
            let _status = child.wait();
        }
    }
}
