//! The processor time of nodes, precise enough for a single request.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use test_cluster::kit::{TIMEOUT, try_until};

use crate::process::Usage;

/// The nodes are idle if they use less than [`IDLE_MS`] in this time. It is longer than a tick of the scheduler, which
/// updates the time of a running thread.
const IDLE_WINDOW: Duration = Duration::from_millis(5);
const IDLE_MS: f64 = 1.0;
/// The time of a whole process is the sum of two counters, each rounded down to 10 ms.
const ROUNDING_MS: f64 = 20.0;

pub(super) struct NodeClocks(Vec<ProcessClock>);

impl NodeClocks {
    /// Waits until the processes have finished their work, and reads their clocks.
    pub(super) fn when_idle(pids: &[u32]) -> Result<Self> {
        try_until(TIMEOUT, "the nodes to be idle", || {
            let before = Self::read(pids)?;
            std::thread::sleep(IDLE_WINDOW);
            Ok(Self::read(pids)?.ms_since(&before) < IDLE_MS)
        })?;
        Self::read(pids)
    }

    fn read(pids: &[u32]) -> Result<Self> {
        pids.iter().copied().map(ProcessClock::read).collect::<Result<_>>().map(Self)
    }

    pub(super) fn ms_since(&self, earlier: &Self) -> f64 {
        self.0.iter().zip(&earlier.0).map(|(now, earlier)| now.ms_since(earlier)).sum()
    }
}

struct ProcessClock {
    /// Nanoseconds of each thread, by its folder in `/proc`. Exact, but it lacks the threads that have ended.
    threads: BTreeMap<PathBuf, u64>,
    /// Complete, but rounded.
    process_ms: f64,
}

impl ProcessClock {
    fn read(pid: u32) -> Result<Self> {
        let mut threads = BTreeMap::new();
        for entry in std::fs::read_dir(format!("/proc/{pid}/task"))? {
            let folder = entry?.path();
            // An idle thread can end at any moment.
            let Ok(line) = std::fs::read_to_string(folder.join("schedstat")) else { continue };
            let (nanoseconds, _) = line.split_once(' ').context("unexpected format of /proc/PID/schedstat")?;
            threads.insert(folder, nanoseconds.parse::<u64>()?);
        }
        ensure!(threads.values().any(|time| *time > 0), "/proc/{pid}/task/*/schedstat has no processor time");
        Ok(Self { threads, process_ms: Usage::of(pid)?.cpu_seconds() * 1_000.0 })
    }

    fn ms_since(&self, earlier: &Self) -> f64 {
        let mut nanoseconds = 0_u64;
        for (thread, time) in &self.threads {
            nanoseconds += time.saturating_sub(earlier.threads.get(thread).copied().unwrap_or(0));
        }
        (nanoseconds as f64 / 1e6).max(self.process_ms - earlier.process_ms - ROUNDING_MS)
    }
}
