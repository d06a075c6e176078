//! A super as a separate process, observed through its REST API and the operating system.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;

use anyhow::{Context, Result, ensure};
use kernel::base::limits::SUPER_FOLLOWERS;
use serde_json::Value;
use test_cluster::kit::{Answer, Process, Site, TIMEOUT, request, try_until};

/// Environment variable that starts this program as a node.
pub(crate) const AS_NODE: &str = "BENCH_AS_NODE";

/// Number of items per page.
const PAGE: u64 = 1_000;

/// A running super. The process is killed when this is dropped.
pub(crate) struct SuperProcess {
    pub(crate) process: Process,
    /// Address for followers.
    pub(crate) grpc: SocketAddr,
    /// Address of the API.
    pub(crate) rest: SocketAddr,
    /// Folder of the config and the data.
    pub(crate) dir: PathBuf,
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
        Self::group_with(binary, dir, round_ms, supers, "")
    }

    /// Like [`SuperProcess::group`], with configs that end with these sections. Keys before the first section
    /// belong to `[round]`.
    pub(crate) fn group_with(
        binary: Option<&Path>,
        dir: &Path,
        round_ms: u64,
        supers: u16,
        sections: &str,
    ) -> Result<Vec<Self>> {
        let mut group: Vec<Self> = Vec::new();
        for number in 1..=supers {
            let dir = dir.join(format!("super-{number}"));
            let process = Self::start(
                node_command(binary)?,
                &dir,
                round_ms,
                number,
                group.first().map(|first| first.grpc),
                sections,
            )?;
            if let Some(first) = group.first() {
                first.add_member(&process)?;
            }
            group.push(process);
        }
        Ok(group)
    }

    /// Starts a single super, whose config ends with these sections.
    pub(crate) fn alone(binary: Option<&Path>, dir: &Path, round_ms: u64, sections: &str) -> Result<Self> {
        Self::alone_with(node_command(binary)?, dir, round_ms, sections)
    }

    /// Like [`SuperProcess::alone`], with a [`node_command`] that the caller has adapted.
    pub(crate) fn alone_with(command: Command, dir: &Path, round_ms: u64, sections: &str) -> Result<Self> {
        Self::start(command, dir, round_ms, 1, None, sections)
    }

    /// Adds a waiting super to the group and promotes it to a voter.
    fn add_member(&self, other: &Self) -> Result<()> {
        let status = other.json("/v1/status")?;
        let node = status.get("node").and_then(Value::as_str).context("no `node` in /v1/status")?;
        let body = serde_json::json!({ "node": node, "address": other.grpc.to_string() }).to_string();
        self.send("/v1/cluster/members", &body)?;
        retry("a promotion", || self.send(&format!("/v1/cluster/members/{node}/promote"), "{}"))?;
        try_until(TIMEOUT, "a super to be ready", || Ok(other.get("/readyz").is_ok()))
    }

    fn start(
        mut command: Command,
        dir: &Path,
        round_ms: u64,
        number: u16,
        first: Option<SocketAddr>,
        sections: &str,
    ) -> Result<Self> {
        let site = Site::in_folder(dir.to_owned(), &format!("super-{number}"));
        let grpc = site.grpc.parse()?;
        let rest = site.rest_address();
        site.configure("super", &[first.unwrap_or(grpc).to_string()]);
        site.name_cluster(Self::CLUSTER);
        site.add_config(&format!(
            "[guardrails]\nmembers = 1000000\njoins_round = 1000000\n\
             [round]\ninterval_ms = {round_ms}\nrequire_declared_port = true\n{sections}"
        ));
        // Another binary may be of a release that does not know this key.
        if std::env::current_exe()? == command.get_program() {
            site.edit_config("[listen]\n", &format!("[listen]\nmax_followers = {SUPER_FOLLOWERS}\n"));
        }

        let mut process = Process::run_node(dir, &mut command)?;
        // A super that waits to be added is not ready yet.
        let ready_route = if first.is_some() { "/v1/problems" } else { "/readyz" };
        process.wait_until("a super to start", || call(rest, "GET", ready_route, &[], "").is_ok())?;
        Ok(Self { process, grpc, rest, dir: dir.to_owned() })
    }

    /// Starts a super whose process has ended, without waiting for it.
    pub(crate) fn start_again(&mut self, binary: Option<&Path>) -> Result<()> {
        self.process = run_node(binary, &self.dir)?;
        Ok(())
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
        let text = self.get("/metrics")?.text;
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
                    let checks = item.get("checks").filter(|checks| !checks.is_null());
                    let passed = checks.map_or(Some(0), |checks| checks.get("passed")?.as_u64());
                    rounds.push(Round {
                        suspect,
                        up: number("up")?,
                        down: number("down")?,
                        unknown: number("unknown")?,
                        passed: passed.context("no `passed` in the checks of a round")?,
                    });
                }
            }
        }
        Ok(rounds)
    }

    /// Used processor time in seconds.
    pub(crate) fn cpu_seconds(&self) -> Result<f64> {
        Ok(self.usage()?.cpu_seconds())
    }

    pub(crate) fn usage(&self) -> Result<Usage> {
        Usage::of(self.process.id())
    }

    /// Bytes that the process has sent to the disk.
    pub(crate) fn disk_bytes(&self) -> Result<u64> {
        io_counter(&self.process.id().to_string(), "write_bytes")
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Peak memory in MiB.
    pub(crate) fn peak_mib(&self) -> Result<f64> {
        peak_mib(self.process.id())
    }

    fn metric(&self, name: &str) -> Result<u64> {
        metric_value(&self.get("/metrics")?.text, name)
    }

    /// The JSON of a successful response.
    pub(crate) fn json(&self, route: &str) -> Result<Value> {
        Ok(self.get(route)?.json)
    }

    /// Reads all pages of the list of nodes.
    pub(crate) fn for_each_node(&self, mut visit: impl FnMut(&Value)) -> Result<()> {
        let mut after = String::new();
        loop {
            let page = self.json(&format!("/v1/nodes?limit={PAGE}{after}"))?;
            let nodes = page.get("nodes").and_then(Value::as_array).context("no `nodes` in /v1/nodes")?;
            nodes.iter().for_each(&mut visit);
            match page.get("next").and_then(Value::as_str) {
                Some(next) => after = format!("&after={next}"),
                None => return Ok(()),
            }
        }
    }

    /// Round-trip times of the last pongs of all followers in ms, ascending.
    pub(crate) fn round_trips(&self) -> Result<Vec<f64>> {
        let mut times = Vec::new();
        self.for_each_node(|node| times.extend(node.get("rtt_us").and_then(Value::as_f64).map(|us| us / 1_000.0)))?;
        times.sort_unstable_by(f64::total_cmp);
        Ok(times)
    }

    /// The admin token.
    pub(crate) fn token(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.dir.join("data/admin.token"))?.trim().to_owned())
    }

    /// Sends an operator's request.
    pub(crate) fn send(&self, route: &str, body: &str) -> Result<()> {
        self.operate("POST", route, body).map(drop)
    }

    /// Sends an operator's request with any method, and returns the response.
    pub(crate) fn operate(&self, method: &str, route: &str, body: &str) -> Result<Answer> {
        let bearer = format!("Bearer {}", self.token()?);
        call(self.rest, method, route, &[("authorization", &bearer), ("content-type", "application/json")], body)
    }

    pub(crate) fn get(&self, route: &str) -> Result<Answer> {
        call(self.rest, "GET", route, &[], "")
    }
}

pub(crate) fn run_node(binary: Option<&Path>, dir: &Path) -> Result<Process> {
    Process::run_node(dir, &mut node_command(binary)?)
}

/// Runs the given binary, or this program as a node.
pub(crate) fn node_command(binary: Option<&Path>) -> Result<Command> {
    let mut command = Command::new(binary.map_or_else(std::env::current_exe, std::path::absolute)?);
    command.env(AS_NODE, "1");
    Ok(command)
}

/// Sends a request that must succeed.
pub(crate) fn call(api: SocketAddr, method: &str, route: &str, headers: &[(&str, &str)], body: &str) -> Result<Answer> {
    let answer = request(&api.to_string(), method, route, headers, body.as_bytes())?;
    ensure!(answer.status / 100 == 2, "{route} answered {}: {}", answer.status, answer.text);
    Ok(answer)
}

/// The value of a metric without labels, from the text of `/metrics`.
pub(crate) fn metric_value<T>(metrics: &str, name: &str) -> Result<T>
where
    T: FromStr,
    T::Err: std::error::Error + Send + Sync + 'static,
{
    let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(value.with_context(|| format!("no {name} in /metrics"))?.parse::<T>()?)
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

/// Lets [`peak_mib`] begin again with the present memory.
pub(crate) fn reset_peak(pid: u32) -> Result<()> {
    Ok(std::fs::write(format!("/proc/{pid}/clear_refs"), "5")?)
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

/// The processor time of each thread that has this name, by its folder in `/proc`, seconds.
pub(crate) fn thread_seconds(pid: u32, name: &str) -> Result<BTreeMap<PathBuf, f64>> {
    let mut threads = BTreeMap::new();
    for entry in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        let folder = entry?.path();
        // An idle thread can end at any moment.
        let has_name = std::fs::read_to_string(folder.join("comm")).is_ok_and(|comm| comm.trim_end() == name);
        if has_name && let Ok(seconds) = cpu_seconds(&folder) {
            threads.insert(folder, seconds);
        }
    }
    Ok(threads)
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

/// Repeats a request until it succeeds, because a busy machine can cause an election.
pub(crate) fn retry<T>(what: &str, mut send: impl FnMut() -> Result<T>) -> Result<T> {
    let mut last = send();
    let _timeout = try_until(TIMEOUT, what, || {
        if last.is_err() {
            last = send();
        }
        Ok(last.is_ok())
    });
    last.with_context(|| format!("waiting for {what}"))
}
