//! A super's engine for checks, in a process that does nothing else.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail};
use kernel::model::checks::{CheckOutcome, Service};
use kernel::model::command;
use kernel::model::policies::{Policy, Slot};
use kernel::model::rounds::OpenRound;
use kernel::observe::checks::filter::{Filter, Network};
use kernel::observe::checks::target::Targets;
use kernel::observe::checks::walk::{CONCURRENT_CHECKS, CheckPlan, CheckWalk};
use kernel::{Join, NodeId, Settings};
use rustix::time::{ClockId, clock_gettime};
use store::{Disk, Store};
use supernode::checks::{Engine, Job};
use supernode::connected_followers::{ConnectedFollowers, ConnectionInfo};
use test_cluster::kit::Process;
use tokio::sync::Notify;

use super::peers::trust_nginx;
use super::{MAX_AGE, PATH};
use crate::cluster::{BenchCluster, join};

/// Environment variable that starts this program as the engine's process.
pub(crate) const AS_ENGINE: &str = "BENCH_AS_CHECK_ENGINE";

/// Checks one round for each line on its standard input, and answers with a line.
pub(super) struct EngineProcess(Process);

pub(super) struct CheckedRound {
    pub(super) cpu: Duration,
    pub(super) passed: u32,
}

impl EngineProcess {
    pub(super) fn start(members: u32, round_ms: u64, scheme: &str, service: SocketAddr, dir: &Path) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.env(AS_ENGINE, format!("{members} {round_ms} {scheme} {service}"));
        trust_nginx(&mut command, dir).stdin(Stdio::piped()).stdout(Stdio::piped());
        Process::try_spawn("the engine", &mut command).map(Self)
    }

    pub(super) fn round(&mut self) -> Result<CheckedRound> {
        self.0.type_line("");
        let line = self.0.read_line().unwrap_or_default();
        let (cpu_us, passed) = line.split_once(' ').context("the engine has exited")?;
        Ok(CheckedRound { cpu: Duration::from_micros(cpu_us.parse()?), passed: passed.parse()? })
    }
}

/// `arguments` has the number of members, the length of a round, the scheme, and the address of the service.
pub(crate) fn run_engine(arguments: &str) -> Result<()> {
    let [members, round_ms, scheme, service] = arguments.split(' ').collect::<Vec<_>>()[..] else {
        bail!("{AS_ENGINE} needs four words");
    };
    let (settings, service): (_, SocketAddr) =
        (Settings { interval_ms: round_ms.parse()?, ..Settings::default() }, service.parse()?);
    let config = format!(r#"{{"max_age":"{MAX_AGE}","path":"{PATH}","tls":{}}}"#, scheme == "https");
    let builtin = config::builtin::find("check-http").context("no builtin check-http")?;
    let check =
        policy::admit(&policy::Engine::new()?, Slot::Check, builtin.component, &config, &settings.policy_limits())
            .map_err(|findings| anyhow!("{findings}"))?;
    let plan = CheckPlan {
        policy: check.digest,
        config,
        transport: check.description.transport.context("the check has no transport")?,
        interval_us: settings.interval_ms * 1_000,
        timeout_us: settings.check_timeout_ms() * 1_000,
    };
    let component: Arc<dyn Policy> = Arc::new(check.policy);
    let (cluster, streams) = connected_members(members.parse()?, service)?;
    let queue: Arc<[NodeId]> = streams.read(|all| all.keys().copied().collect());
    let filter = Filter { networks: vec![Network { address: service.ip(), prefix: 32 }], ..Filter::default() };
    let state = &cluster.state;
    let open = OpenRound { round: state.rounds.settled.next(), term: state.group.term, base: state.rounds.settled };
    let (engine, runtime) = (Engine::new(Default::default()), tokio::runtime::Builder::new_current_thread().build()?);
    for (number, line) in (0_u128..).zip(std::io::stdin().lines()) {
        line?;
        let (before, ended) = (cpu_time()?, Arc::new(Notify::new()));
        let targets = Targets::of(&cluster.state, &queue);
        let running = engine.start(Job {
            walk: CheckWalk::new(plan.clone(), &open, Arc::clone(&queue), targets, number.to_le_bytes(), 0),
            zero: Instant::now(),
            component: Some(Arc::clone(&component)),
            streams: streams.clone(),
            filter: filter.clone(),
            concurrency: CONCURRENT_CHECKS,
            is_clock_off: Arc::new(|| false),
            clock_offsets_ms: Arc::new(Vec::new),
            ended: Arc::clone(&ended),
        });
        runtime.block_on(ended.notified());
        let checks = running.finish();
        let cpu = cpu_time()? - before;
        let (passed, others): (Vec<_>, Vec<_>) =
            checks.columns.results().partition(|result| result.verdict.outcome == CheckOutcome::Passed);
        if let Some(first) = others.first() {
            eprintln!(
                "{} checks did not pass; the first: {}",
                others.len(),
                first.verdict.text(&check.description.reasons)
            );
        }
        println!("{} {}", cpu.as_micros(), passed.len());
    }
    Ok(())
}

/// Members that joined from different addresses and are now connected from that of the service, so all share it.
fn connected_members(members: u32, service: SocketAddr) -> Result<(BenchCluster, ConnectedFollowers)> {
    let mut cluster = BenchCluster::new(Store::open(&Disk::memory(), 1 << 30)?, 0, &[])?;
    let streams = ConnectedFollowers::default();
    for number in 0..members {
        let join = Join { service: Some(Service::new(service.port(), "", "")?), ..join(number, cluster.now_ms) };
        let (ip, port) = (service.ip(), join.port);
        let stream = ConnectionInfo { since_ms: 0, last_pong_ms: None, rtt_us: None, ip, port, same_key: None };
        streams.write(|all| all.insert(join.node, stream));
        cluster.apply(command::Command::Join(join))?;
    }
    Ok((cluster, streams))
}

/// The processor time of all threads of this process.
fn cpu_time() -> Result<Duration> {
    Ok(clock_gettime(ClockId::ProcessCPUTime).try_into()?)
}
