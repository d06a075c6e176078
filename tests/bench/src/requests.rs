//! The processor time of a small read and of a command, on three supers.
//!
//! The lower limit is a bare hyper server, which gets the same requests and does nothing with them. That
//! server, each program and etcd take turns, so that a noisy machine affects all alike.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::Args;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use local::separate_runtime::SeparateRuntime;
use tokio::net::TcpListener;

use crate::api_clients::{ApiGroup, Kind};
use crate::clients::Throughput;
use crate::etcd::{Etcd, VALUE_BYTES};
use crate::process::{SuperProcess, thread_seconds};
use crate::worker::{self, Worker};

/// Environment variable that starts this program as the bare server.
pub(crate) const AS_BARE: &str = "BENCH_AS_BARE_HTTP";
const MEMBERS: u32 = 128;
/// As long as the answer to a command.
const ANSWER: &str = r#"{"node":"0000000000000000000000000000000000000000000000000000000000000000","class":1000}"#;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of simultaneous clients.
    #[arg(long, default_value_t = 64)]
    clients: usize,
    /// Duration of each measurement in seconds.
    #[arg(long, default_value_t = 3)]
    seconds: u64,
    /// How often the servers take turns. The median of each figure counts.
    #[arg(long, default_value_t = 5)]
    turns: u64,
    /// Path of a pingward binary to measure; repeat it to compare several. Default: the version that this command was
    /// built with.
    #[arg(long)]
    binary: Vec<PathBuf>,
}

/// One measurement. The times are processor time per request, µs.
#[derive(Clone, Copy)]
struct Cost {
    per_second: f64,
    /// Of the threads that serve requests; `None` if the server has no such threads.
    threads_us: Option<f64>,
    /// Of the process that gets the requests.
    server_us: f64,
    /// Of all supers; `None` for other servers.
    group_us: Option<f64>,
}

impl Cost {
    fn new(done: &Throughput, threads_s: Option<f64>, server_s: f64, group_s: Option<f64>) -> Self {
        let per_request = |seconds: f64| seconds * 1e6 / done.times.count() as f64;
        Self {
            per_second: done.per_second,
            threads_us: threads_s.map(per_request),
            server_us: per_request(server_s),
            group_us: group_s.map(per_request),
        }
    }

    fn median(turns: &[Self]) -> Option<Self> {
        let median = |figure: fn(&Self) -> Option<f64>| {
            let mut values: Vec<f64> = turns.iter().filter_map(figure).collect();
            values.sort_by(f64::total_cmp);
            values.get(values.len() / 2).copied()
        };
        Some(Self {
            per_second: median(|cost| Some(cost.per_second))?,
            threads_us: median(|cost| cost.threads_us),
            server_us: median(|cost| Some(cost.server_us))?,
            group_us: median(|cost| cost.group_us),
        })
    }
}

/// All measurements of one server.
#[derive(Default)]
struct Turns {
    reads: Vec<Cost>,
    commands: Vec<Cost>,
}

impl Turns {
    fn add(&mut self, kind: Kind, cost: Cost) {
        match kind {
            Kind::Read => self.reads.push(cost),
            Kind::Command => self.commands.push(cost),
        }
    }

    fn read(&self) -> Result<Cost> {
        Cost::median(&self.reads).context("no turn")
    }

    fn command(&self) -> Result<Cost> {
        Cost::median(&self.commands).context("no turn")
    }
}

struct Program {
    name: String,
    group: ApiGroup,
    turns: Turns,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let mut binaries: Vec<_> = options.binary.iter().map(|binary| Some(binary.as_path())).collect();
    if binaries.is_empty() {
        binaries.push(None);
    }

    let mut programs = Vec::new();
    for (number, binary) in binaries.into_iter().enumerate() {
        let folder = folder.path().join(number.to_string());
        std::fs::create_dir(&folder)?;
        let name = binary.map_or_else(|| "pingward".to_owned(), |binary| binary.display().to_string());
        let group = ApiGroup::start(binary, &folder, MEMBERS)?;
        programs.push(Program { name, group, turns: Turns::default() });
    }

    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(measure(options, &mut programs))
}

async fn measure(options: &Options, programs: &mut [Program]) -> Result<()> {
    let time = Duration::from_secs(options.seconds);
    let etcd = Etcd::start().await?;
    let mut bare = Worker::start(AS_BARE, "1")?;
    let mut to_bare = programs.first().context("no program")?.group.requests()?;
    to_bare.server = SocketAddr::from((Ipv4Addr::LOCALHOST, u16::try_from(bare.read()?)?));

    let mut of_bare = Turns::default();
    let mut of_etcd = Vec::new();
    for _ in 0..options.turns {
        for kind in [Kind::Read, Kind::Command] {
            let before = bare.usage()?.cpu_seconds();
            let done = to_bare.clone().load(kind, options.clients, time).await?;
            let seconds = bare.usage()?.cpu_seconds() - before;
            of_bare.add(kind, Cost::new(&done, Some(seconds), seconds, None));

            for program in &mut *programs {
                program.turns.add(kind, measure_group(&program.group, kind, options.clients, time).await?);
            }
        }
        if let Some(etcd) = &etcd {
            let (done, seconds) = etcd.load_values(options.clients, time, VALUE_BYTES).await?;
            of_etcd.push(Cost::new(&done, None, seconds, None));
        }
    }

    println!("\n{} clients; the median of {} turns", options.clients, options.turns);
    print_table(&of_bare, Cost::median(&of_etcd), programs)
}

async fn measure_group(group: &ApiGroup, kind: Kind, clients: usize, time: Duration) -> Result<Cost> {
    let leader = group.leader()?;
    let requests = group.requests()?;
    let of_threads = || thread_seconds(leader.process.id(), "requests");
    let of_group = || group.supers.iter().map(SuperProcess::cpu_seconds).sum::<Result<f64>>();

    let threads_before = of_threads()?;
    let leader_before = leader.cpu_seconds()?;
    let group_before = of_group()?;
    let done = requests.load(kind, clients, time).await?;

    let threads = of_threads()?;
    let threads = threads.iter().map(|(thread, seconds)| seconds - threads_before.get(thread).unwrap_or(&0.0));
    let threads_s = threads.reduce(|sum, seconds| sum + seconds);
    Ok(Cost::new(&done, threads_s, leader.cpu_seconds()? - leader_before, Some(of_group()? - group_before)))
}

fn print_table(bare: &Turns, etcd: Option<Cost>, programs: &[Program]) -> Result<()> {
    let cell =
        |value: Option<f64>, digits: usize| value.map_or_else(|| "-".to_owned(), |value| format!("{value:.digits$}"));
    let print = |name: &str, cost: Cost, bare: Cost, peer: Option<Cost>| {
        println!(
            "{name:<12} {:>8.0} {:>7} {:>11} {:>7} {:>10.0} {:>9}",
            cost.per_second,
            cell(peer.map(|peer| cost.per_second / peer.per_second), 2),
            cell(cost.threads_us, 0),
            cell(cost.threads_us.map(|us| us / bare.server_us), 1),
            cost.server_us,
            cell(cost.group_us, 0),
        );
    };

    println!(
        "The times are processor time per request: of the leader's threads for requests, the leader, and all supers."
    );
    println!(
        "{:<12} {:>8} {:>7} {:>11} {:>7} {:>10} {:>9}",
        "", "per s", "x etcd", "threads, us", "x bare", "leader, us", "all, us"
    );
    if let Some(etcd) = etcd {
        print("etcd", etcd, bare.command()?, None);
    }
    let programs = programs.iter().map(|program| (program.name.as_str(), &program.turns));
    for (name, turns) in [("bare hyper", bare)].into_iter().chain(programs) {
        println!("{name}");
        print("  a read", turns.read()?, bare.read()?, None);
        print("  a command", turns.command()?, bare.command()?, etcd);
    }
    Ok(())
}

/// Runs the bare server until standard input ends. It has as many threads as a node has for requests.
pub(crate) fn run_bare() -> Result<()> {
    let threads = SeparateRuntime::start("requests", 1, None)?;
    let runtime = threads.handle();
    let listener = runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))?;
    println!("{}", listener.local_addr()?.port());

    // If it stops accepting, its clients report the failure.
    runtime.spawn(async move {
        while let Ok((socket, _)) = listener.accept().await
            && socket.set_nodelay(true).is_ok()
        {
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service_fn(answer)));
        }
    });
    worker::answer(|| 0)
}

async fn answer(request: Request<Incoming>) -> Result<Response<Full<Bytes>>> {
    request.into_body().collect().await?;
    Ok(Response::builder().header(CONTENT_TYPE, "application/json").body(ANSWER.into())?)
}
