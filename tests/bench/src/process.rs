//! A super as a separate process, observed through its REST API and the operating system.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use kernel::base::limits::SUPER_FOLLOWERS;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

/// Environment variable that starts this program as a node.
pub(crate) const AS_NODE: &str = "BENCH_AS_NODE";

/// Timeout for a super to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout for a response.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of items per page.
const PAGE: u64 = 1_000;

/// A running super. The process is killed when this is dropped.
pub(crate) struct SuperProcess {
    child: Child,
    /// Address for followers.
    pub(crate) grpc: SocketAddr,
    /// Address of the API.
    pub(crate) rest: SocketAddr,
    /// Path of the admin token.
    token: PathBuf,
}

/// A settled round from the API.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Round {
    pub(crate) suspect: bool,
    pub(crate) up: u64,
    pub(crate) down: u64,
    pub(crate) unknown: u64,
    /// Members whose service passed its check.
    pub(crate) passed: u64,
}

impl SuperProcess {
    /// The cluster id.
    pub(crate) const CLUSTER: &str = "bench";

    /// Starts a group of supers, each in its own directory. Uses the given binary, or this program as a node.
    pub(crate) fn group(binary: Option<&Path>, dir: &Path, round_ms: u64, supers: u16) -> Result<Vec<Self>> {
        let mut group: Vec<Self> = Vec::new();
        for number in 1..=supers {
            let dir = dir.join(format!("super-{number}"));
            std::fs::create_dir(&dir)?;
            let process = Self::start(binary, &dir, round_ms, number, group.first().map(|first| first.grpc), "")?;
            if let Some(first) = group.first() {
                first.add_member(&process)?;
            }
            group.push(process);
        }
        Ok(group)
    }

    /// Starts a single super, whose config ends with these sections.
    pub(crate) fn alone(binary: Option<&Path>, dir: &Path, round_ms: u64, sections: &str) -> Result<Self> {
        Self::start(binary, dir, round_ms, 1, None, sections)
    }

    /// Adds a waiting super to the group and promotes it to a voter.
    fn add_member(&self, other: &Self) -> Result<()> {
        let status = other.json("/v1/status")?;
        let node = status.get("node").and_then(Value::as_str).context("no `node` in /v1/status")?;
        let body = serde_json::json!({ "node": node, "address": other.grpc.to_string() }).to_string();
        self.send("/v1/cluster/members", &body)?;
        let (since, route) = (Instant::now(), format!("/v1/cluster/members/{node}/promote"));
        while let Err(error) = self.send(&route, "{}") {
            ensure!(
                since.elapsed() < START_TIMEOUT,
                "a super was not promoted within {} s: {error}",
                START_TIMEOUT.as_secs()
            );
            std::thread::sleep(POLL_INTERVAL);
        }
        let since = Instant::now();
        while other.get("/readyz").is_err() {
            ensure!(since.elapsed() < START_TIMEOUT, "a super was not ready within {} s", START_TIMEOUT.as_secs());
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn start(
        binary: Option<&Path>,
        dir: &Path,
        round_ms: u64,
        number: u16,
        first: Option<SocketAddr>,
        sections: &str,
    ) -> Result<Self> {
        let (grpc, rest) = (free_address()?, free_address()?);
        let config = dir.join("node.toml");
        // Another binary may be of a release that does not know this key.
        let capacity = if binary.is_none() { format!("max_followers = {SUPER_FOLLOWERS}\n") } else { String::new() };
        let (super_address, cluster) = (first.unwrap_or(grpc), Self::CLUSTER);
        std::fs::write(
            &config,
            format!(
                "[node]\nrole = \"super\"\nname = \"super-{number}\"\n\n[listen]\ngrpc = \"{grpc}\"\nrest = \"{rest}\"\n{capacity}\n\
                 [cluster]\nid = \"{cluster}\"\nsupers = [\"{super_address}\"]\n\n\
                 [round]\ninterval_ms = {round_ms}\nrequire_declared_port = true\n\n\
                 [guardrails]\nmembers = 1000000\njoins_round = 1000000\n\n{sections}"
            ),
        )?;
        let binary = binary.map_or_else(std::env::current_exe, |path| Ok(path.to_owned()))?;
        let log = std::fs::File::create(dir.join("super.log"))?;
        let child = Command::new(&binary)
            .args(["run", "--config"])
            .arg(&config)
            .env(AS_NODE, "1")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("starting {}", binary.display()))?;
        let mut process = Self { child, grpc, rest, token: dir.join("data").join("admin.token") };
        let since = Instant::now();
        // A super that waits to be added is not ready yet.
        let ready_route = if first.is_some() { "/v1/problems" } else { "/readyz" };
        while process.get(ready_route).is_err() {
            if let Some(status) = process.child.try_wait()? {
                let log_text = std::fs::read_to_string(dir.join("super.log"))?;
                bail!("the super exited ({status}):\n{log_text}");
            }
            ensure!(since.elapsed() < START_TIMEOUT, "the super was not ready within {} s", START_TIMEOUT.as_secs());
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(process)
    }

    /// Number of the last settled round.
    pub(crate) fn settled(&self) -> Result<u64> {
        self.json("/v1/status")?.get("round").and_then(Value::as_u64).context("no `round` in /v1/status")
    }

    /// Number of known members.
    pub(crate) fn members(&self) -> Result<u64> {
        self.json("/v1/status")?.get("members").and_then(Value::as_u64).context("no `members` in /v1/status")
    }

    /// Number of members in the queue.
    pub(crate) fn queue(&self) -> Result<u64> {
        self.metric("pingward_queue")
    }

    /// Number of attached followers.
    pub(crate) fn streams(&self) -> Result<u64> {
        self.metric("pingward_streams")
    }

    /// Numbers of pings and answers by outcome.
    pub(crate) fn pongs(&self) -> Result<Vec<(String, u64)>> {
        let text = self.get("/metrics")?;
        let lines = text.lines().filter_map(|line| line.strip_prefix("pingward_pongs_total{outcome=\""));
        lines
            .map(|line| {
                let (outcome, count) = line.split_once("\"} ").context("unexpected line in /metrics")?;
                Ok((outcome.to_owned(), count.parse()?))
            })
            .collect()
    }

    /// The rounds after `first`, up to and including `last`.
    pub(crate) fn rounds(&self, first: u64, last: u64) -> Result<Vec<Round>> {
        let (mut rounds, mut after) = (Vec::new(), first);
        while after < last {
            let page = self.json(&format!("/v1/rounds?after={after}&limit={PAGE}"))?;
            let items = page.get("rounds").and_then(Value::as_array).context("no `rounds` in /v1/rounds")?;
            ensure!(!items.is_empty(), "round {} is not in /v1/rounds", after + 1);
            for item in items {
                let number = |name: &str| item[name].as_u64().with_context(|| format!("no `{name}` in a round"));
                after = number("round")?;
                if after <= last {
                    let suspect = item["suspect"].as_bool().context("no `suspect` in a round")?;
                    rounds.push(Round {
                        suspect,
                        up: number("up")?,
                        down: number("down")?,
                        unknown: number("unknown")?,
                        passed: item.pointer("/checks/passed").and_then(Value::as_u64).unwrap_or(0),
                    });
                }
            }
        }
        Ok(rounds)
    }

    /// Used processor time in seconds.
    pub(crate) fn cpu_seconds(&self) -> Result<f64> {
        cpu_seconds(&Path::new("/proc").join(self.child.id().to_string()))
    }

    pub(crate) fn usage(&self) -> Result<Usage> {
        Usage::of(self.child.id())
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Bytes that the process has sent to the disk.
    pub(crate) fn disk_bytes(&self) -> Result<u64> {
        io_counter(&self.child.id().to_string(), "write_bytes")
    }

    /// Peak memory in MiB.
    pub(crate) fn peak_mib(&self) -> Result<f64> {
        peak_mib(self.child.id())
    }

    fn metric(&self, name: &str) -> Result<u64> {
        let text = self.get("/metrics")?;
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        Ok(value.with_context(|| format!("no {name} in /metrics"))?.parse()?)
    }

    /// The JSON of a successful response.
    pub(crate) fn json(&self, route: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.get(route)?)?)
    }

    /// Round-trip times of the last pongs of all followers in ms, ascending.
    pub(crate) fn round_trips(&self) -> Result<Vec<f64>> {
        let (mut times, mut after) = (Vec::new(), String::new());
        loop {
            let page = self.json(&format!("/v1/nodes?limit={PAGE}{after}"))?;
            let nodes = page.get("nodes").and_then(Value::as_array).context("no `nodes` in /v1/nodes")?;
            times.extend(
                nodes.iter().filter_map(|node| node.get("rtt_us").and_then(Value::as_f64)).map(|us| us / 1_000.0),
            );
            match page.get("next").and_then(Value::as_str) {
                Some(next) => after = format!("&after={next}"),
                None => break,
            }
        }
        times.sort_unstable_by(f64::total_cmp);
        Ok(times)
    }

    /// The admin token.
    pub(crate) fn token(&self) -> Result<String> {
        Ok(std::fs::read_to_string(&self.token)?.trim().to_owned())
    }

    /// Sends an operator's request.
    fn send(&self, route: &str, body: &str) -> Result<String> {
        let head = format!(
            "POST {route} HTTP/1.0\r\nHost: {}\r\nAuthorization: Bearer {}\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\n\r\n{body}",
            self.rest,
            self.token()?,
            body.len()
        );
        self.send_request(route, &head)
    }

    /// The body of a successful response.
    fn get(&self, route: &str) -> Result<String> {
        self.send_request(route, &format!("GET {route} HTTP/1.0\r\nHost: {}\r\n\r\n", self.rest))
    }

    fn send_request(&self, route: &str, request: &str) -> Result<String> {
        let mut stream = TcpStream::connect_timeout(&self.rest, ANSWER_TIMEOUT)?;
        stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        // HTTP/1.0: the body ends with the connection.
        stream.write_all(request.as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        let (head, body) = answer.split_once("\r\n\r\n").with_context(|| format!("incomplete response to {route}"))?;
        let status = head.split(' ').nth(1).unwrap_or_default();
        ensure!(status.starts_with('2'), "{route} answered {status}: {body}");
        Ok(body.to_owned())
    }
}

impl Drop for SuperProcess {
    fn drop(&mut self) {
        // The process may already have ended.
        let _killed = self.child.kill();
        let _status = self.child.wait();
    }
}

/// A free local address.
pub(crate) fn free_address() -> Result<SocketAddr> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?)
}

/// A counter in the file `io` of the process with this name in `/proc`.
pub(crate) fn io_counter(process: &str, name: &str) -> Result<u64> {
    let path = format!("/proc/{process}/io");
    let io = std::fs::read_to_string(&path).with_context(|| format!("reading {path}"))?;
    let value = io.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    Ok(value.with_context(|| format!("no `{name}` in {path}"))?.parse()?)
}

/// What a process has used so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    /// Processor time outside the operating system.
    pub(crate) user_seconds: f64,
    pub(crate) system_seconds: f64,
    /// Resident memory now, without the code of the program.
    pub(crate) memory_kib: f64,
}

impl Usage {
    pub(crate) fn of(pid: u32) -> Result<Self> {
        let [user_seconds, system_seconds] = cpu_times(&Path::new("/proc").join(pid.to_string()))?;
        Ok(Self { user_seconds, system_seconds, memory_kib: status_kib(pid, "RssAnon")? })
    }

    pub(crate) fn cpu_seconds(&self) -> f64 {
        self.user_seconds + self.system_seconds
    }
}

impl std::iter::Sum for Usage {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, one| Self {
            user_seconds: sum.user_seconds + one.user_seconds,
            system_seconds: sum.system_seconds + one.system_seconds,
            memory_kib: sum.memory_kib + one.memory_kib,
        })
    }
}

/// The most memory that a process has used.
pub(crate) fn peak_mib(pid: u32) -> Result<f64> {
    Ok(status_kib(pid, "VmHWM")? / 1_024.0)
}

fn status_kib(pid: u32, name: &str) -> Result<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let value = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    Ok(value.with_context(|| format!("no {name} in /proc/PID/status"))?.trim().trim_end_matches(" kB").parse()?)
}

/// The processor time of the process or thread with this folder in `/proc`, seconds.
pub(crate) fn cpu_seconds(folder: &Path) -> Result<f64> {
    Ok(cpu_times(folder)?.iter().sum())
}

/// The processor time outside and inside the operating system, seconds.
fn cpu_times(folder: &Path) -> Result<[f64; 2]> {
    let stat = std::fs::read_to_string(folder.join("stat"))?;
    // The second field, the name in parentheses, may contain spaces, so count from the third field. The times are
    // fields 14 and 15 of the line.
    let (_, rest) = stat.rsplit_once(") ").context("unexpected format of /proc/PID/stat")?;
    let mut ticks = rest.split(' ').skip(11).map(str::parse::<f64>);
    let mut next = || anyhow::Ok(ticks.next().context("too few fields in /proc/PID/stat")??);
    Ok([next()?, next()?].map(|ticks| ticks / rustix::param::clock_ticks_per_second() as f64))
}
