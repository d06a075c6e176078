//! A process of this program that works for the benchmark. It answers each line of its input with a number, and ends
//! with its input.

use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use test_cluster::kit::Process;

use crate::process::Usage;

/// Maximum number of connections that one process opens, because the number of its file descriptors is limited.
pub(crate) const CONNECTIONS: u64 = 15_000;
/// Number of clients that connect at the same time. Unlike real followers, these share their cores, so thousands of
/// simultaneous handshakes would all time out.
pub(crate) const STARTING: usize = 64;

/// The process is killed when this is dropped.
pub(crate) struct Worker(Process);

impl Worker {
    /// Starts this program with an environment variable that selects its work.
    pub(crate) fn start(variable: &str, arguments: &str) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.env(variable, arguments).stdin(Stdio::piped()).stdout(Stdio::piped());
        Process::try_spawn("a worker", &mut command).map(Self)
    }

    /// The next number that the process prints.
    pub(crate) fn read(&mut self) -> Result<u64> {
        let line = self.0.read_line().context("a worker has ended")?;
        line.parse().with_context(|| format!("unexpected output of a worker: `{line}`"))
    }

    /// The number that the process passes to [`answer`].
    pub(crate) fn ask(&mut self) -> Result<u64> {
        self.0.type_line("");
        self.read()
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }

    pub(crate) fn usage(&self) -> Result<Usage> {
        Usage::of(self.0.id())
    }
}

/// In a worker: blocks until standard input ends.
pub(crate) fn answer(number: impl Fn() -> u64) -> Result<()> {
    for line in std::io::stdin().lines() {
        line?;
        println!("{}", number());
    }
    Ok(())
}

/// Raises the limit of open files, and fails if it is too low for these connections.
pub(crate) fn require_descriptors(connections: u64) -> Result<()> {
    let limit = net::listen::raise_descriptor_limit();
    ensure!(
        limit > connections + 100,
        "{limit} open files are too few for {connections} connections: raise `ulimit -n`"
    );
    Ok(())
}
