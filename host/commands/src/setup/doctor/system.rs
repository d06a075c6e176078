//! Checks the disk and the limits of the system.

use std::io;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use api::op;
use config::{Config, Role, Storage};
use kernel::rules::records::budget::WRITE_BYTES;
use local::disk_space::{self, Space};
use net::listen::capacity::descriptors_for;
use rustix::process::{Resource, getrlimit};

use super::Finding;
use super::files::existing_folder;
use crate::records::budget;
use crate::setup::health::local_api;

/// Below this, the next growth of a file can fail.
const MIN_FREE_BYTES: u64 = 64 << 20;
/// The log, the state and compiled policies, beside history and records.
const BASE_BYTES: u64 = 512 << 20;
/// Open files that a node needs if it is no super.
const BASE_FILES: u64 = 1_024;
const FLUSHES: usize = 9;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn check(config: &Config) -> Vec<Finding> {
    let folder = existing_folder(&config.data_dir);
    let mut findings = Vec::new();
    if config.storage == Storage::Disk && config.role == Role::Follower {
        findings.push(check_budget(config, folder));
    } else if config.storage == Storage::Disk {
        let stored = match config.role {
            Role::Super => config.history_max_bytes,
            Role::Validator => config.records.keep_bytes,
            Role::Follower | Role::Bootstrap => 0,
        };
        let growth = (stored + BASE_BYTES).saturating_sub(disk_space::used_by(&config.data_dir).unwrap_or(0));
        findings.push(check_space(folder, growth));
        if config.role == Role::Super {
            findings.push(check_flush(folder, config.heartbeat_ms));
        }
    }

    let (subject, limit) = match file_limit_of_running_node(config).await {
        Some(limit) => ("the running node", limit),
        // A node raises its limit to the maximum when it starts.
        None => ("programs of this shell", getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX)),
    };
    findings.push(assess_open_files(subject, limit, config));
    findings
}

/// A service has another limit than the operator's shell.
async fn file_limit_of_running_node(config: &Config) -> Option<u64> {
    let api = local_api(config).ok()?;
    let mut metrics = Vec::new();
    let mut collect = |chunk: &[u8]| {
        metrics.extend_from_slice(chunk);
        Ok(())
    };
    tokio::time::timeout(ANSWER_TIMEOUT, api.download(op::Metrics, &mut collect)).await.ok()?.ok()?;

    String::from_utf8_lossy(&metrics).lines().find_map(|line| line.strip_prefix("process_max_fds ")?.parse().ok())
}

/// A follower's records adapt to its disk, so a small disk is no fault.
fn check_budget(config: &Config, folder: &Path) -> Finding {
    let Ok(space) = Space::of(folder) else { return check_space(folder, 0) };
    let found = match budget::measure(config, folder) {
        Ok(Some(found)) => found,
        Ok(None) => return check_space(folder, 0),
        Err(error) => {
            let detail = format!("cannot measure the records in {}: {error}", folder.display());
            return Finding::warning("disk", detail, "check that this user may read the folder");
        }
    };

    let detail = format!("{} MiB free; the budget is {}", space.free_bytes >> 20, budget::describe(found));
    if space.free_bytes < WRITE_BYTES {
        return Finding::problem("disk", detail, "free disk space; the node answers pings, but cannot save anything");
    }
    if found.bytes == 0 && config.records.keep {
        return Finding::warning("disk", detail, "free disk space, or set records.keep = \"none\"");
    }
    Finding::ok("disk", detail)
}

fn check_space(folder: &Path, growth: u64) -> Finding {
    match Space::of(folder) {
        Ok(space) => assess_space(space.free_bytes, growth),
        Err(error) => {
            let detail = format!("cannot measure the free space of {}: {error}", folder.display());
            Finding::warning("disk", detail, "check it with `df`")
        }
    }
}

fn check_flush(folder: &Path, heartbeat_ms: u64) -> Finding {
    match time_flush(folder) {
        Ok(flush) => assess_flush(flush, heartbeat_ms),
        Err(error) => {
            let detail = format!("cannot write and flush a file in {}: {error}", folder.display());
            Finding::problem("disk", detail, "run as the node's user; check the disk, its quota and its free inodes")
        }
    }
}

fn assess_space(free: u64, growth: u64) -> Finding {
    let detail = format!("{} MiB free; the node's data can grow by about {} MiB", free >> 20, growth >> 20);
    let hint = "free disk space. Or make a backup on another disk, lower history.max_bytes on a super and records.keep_bytes \
                on other nodes, and restart";
    match free {
        ..MIN_FREE_BYTES => Finding::problem("disk", detail, hint),
        _ if free < growth => Finding::warning("disk", detail, hint),
        _ => Finding::ok("disk", detail),
    }
}

fn assess_flush(flush: Duration, heartbeat_ms: u64) -> Finding {
    let detail = format!("a flush takes {:.1} ms", flush.as_secs_f64() * 1_000.0);
    if flush < Duration::from_millis(heartbeat_ms) {
        return Finding::ok("disk", detail);
    }

    Finding::warning(
        "disk",
        detail,
        "elections can fail; use a faster disk, or raise cluster.heartbeat_ms on all supers",
    )
}

fn assess_open_files(subject: &str, limit: u64, config: &Config) -> Finding {
    let mut hint = "raise it: LimitNOFILE= in a systemd unit, or nofile in /etc/security/limits.conf".to_owned();
    let (needed, purpose) = if config.role == Role::Super {
        hint += "; or lower listen.max_followers";
        (descriptors_for(config.max_followers), format!(" for {} followers", config.max_followers))
    } else {
        (BASE_FILES, String::new())
    };

    let detail = format!("{subject} can open {limit} files; the node needs up to {needed}{purpose}");
    if limit >= needed {
        return Finding::ok("limits", detail);
    }
    Finding::warning("limits", detail, hint)
}

/// The median time to make a small write durable.
fn time_flush(folder: &Path) -> io::Result<Duration> {
    let mut file = tempfile::tempfile_in(folder)?;

    let mut times = [Duration::ZERO; FLUSHES];
    for time in &mut times {
        let start = Instant::now();
        file.write_all(&[1; 4_096]).and_then(|()| file.sync_data())?;
        *time = start.elapsed();
    }
    Ok(*times.select_nth_unstable(FLUSHES / 2).1)
}

#[cfg(test)]
mod tests {
    use super::super::Verdict;
    use super::*;

    #[test]
    fn scarce_resources_are_reported() {
        let verdicts = [1 << 20, 1 << 29, 1 << 31].map(|free| assess_space(free, 1 << 30).verdict);
        assert_eq!(verdicts, [Verdict::Problem, Verdict::Warning, Verdict::Ok]);
        assert_eq!(
            [3, 80].map(|ms| assess_flush(Duration::from_millis(ms), 50).verdict),
            [Verdict::Ok, Verdict::Warning]
        );
    }

    #[test]
    fn a_super_needs_an_open_file_for_each_follower() {
        let verdict = |role, max_followers, limit| {
            let config = Config { max_followers, ..Config::in_memory(role, "a", Path::new("data")) };
            assess_open_files("the running node", limit, &config).verdict
        };
        assert_eq!(verdict(Role::Super, 20_000, 65_536), Verdict::Ok);
        assert_eq!(verdict(Role::Super, 125_000, 65_536), Verdict::Warning);
        assert_eq!(verdict(Role::Super, 125_000, 127_280), Verdict::Ok);
        assert_eq!(verdict(Role::Follower, 125_000, 1_024), Verdict::Ok);
    }

    #[test]
    fn a_disk_that_cannot_be_tested_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        let gone = folder.path().join("gone");

        assert_eq!(check_space(&gone, 0).verdict, Verdict::Warning);
        assert_eq!(check_flush(&gone, 50).verdict, Verdict::Problem);
    }
}
