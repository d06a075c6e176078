//! Runs every read route and read command on a small and on a large cluster, and compares their costs. A read should
//! cost what its answer needs, however much the cluster holds.
//!
//! A write precedes each run, so a cache that any write discards does not help. The write ends before the run begins,
//! and the rounds are paused, so that all processor time of the nodes belongs to the read.

mod catalog;
mod client;
mod clock;
mod network;
mod relay;
mod report;

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::{Args, value_parser};

use self::catalog::{Action, Read};
use self::clock::NodeClocks;
use self::network::{Network, Size};

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Listed members of the small and of the large cluster.
    #[arg(long, value_delimiter = ',', default_values_t = [200, 20_000], value_parser = value_parser!(u32).range(10..=20_000))]
    nodes: Vec<u32>,
    /// Their minimum rounds of history, before the rounds with checks and rewards. Each takes half a second.
    #[arg(long, value_delimiter = ',', default_values_t = [10, 100], value_parser = value_parser!(u32).range(5..=100_000))]
    rounds: Vec<u32>,
    /// Their records.
    #[arg(long, value_delimiter = ',', default_values_t = [200, 20_000], value_parser = value_parser!(u32).range(1..=1_000_000))]
    records: Vec<u32>,
    /// Measure only the reads whose name contains one of these texts, such as `/v1/status` or `validator:`.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Runs of each read. A read that costs more than a second of processor time gets at most two.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..=1_000))]
    runs: u32,
    /// Path of the pingward binary to measure. Default: the version that this command was built with.
    #[arg(long)]
    binary: Option<PathBuf>,
}

/// Above this processor time, noise is too small to justify another run.
const LONG_RUN_MS: f64 = 1_000.0;

/// What one run of a read costs.
#[derive(Clone, Copy)]
struct Cost {
    /// Processor time of all nodes, because a node may ask another one.
    nodes_ms: f64,
    /// Processor time of the command; 0 for a route.
    command_ms: f64,
    requests: u64,
    /// Bytes of all requests and responses.
    bytes: u64,
    /// Bytes that the command prints, or those of the route's response.
    answer_bytes: u64,
}

impl Cost {
    fn total_ms(&self) -> f64 {
        self.nodes_ms + self.command_ms
    }
}

/// The runs of a read on one cluster.
struct Runs {
    /// Only this run pays for filling a cache.
    first: Cost,
    cheapest: Cost,
}

/// The results of one cluster, by the name of the read.
type Results = BTreeMap<String, Result<Runs>>;

/// Runs the benchmark. Fails after the table if a read has failed.
pub(crate) fn run(options: &Options) -> Result<()> {
    let (nodes, rounds, records) =
        (pair(&options.nodes, "nodes")?, pair(&options.rounds, "rounds")?, pair(&options.records, "records")?);
    let small = Size { nodes: nodes.0, rounds: rounds.0, records: records.0 };
    let large = Size { nodes: nodes.1, rounds: rounds.1, records: records.1 };

    // The small cluster is measured while the large one still waits for its rounds.
    let (small, large) = std::thread::scope(|scope| {
        let small = scope.spawn(move || measure_cluster(options, small));
        let large = measure_cluster(options, large);
        (small.join(), large)
    });
    let small = small.map_err(|_| anyhow!("the small cluster's thread panicked"))?.context("the small cluster")?;
    report::print(&small, &large.context("the large cluster")?)
}

fn pair(values: &[u32], option: &str) -> Result<(u32, u32)> {
    let &[small, large] = values else { bail!("--{option} takes two numbers: SMALL,LARGE") };
    Ok((small, large))
}

fn measure_cluster(options: &Options, size: Size) -> Result<Results> {
    let dir = tempfile::tempdir()?;
    let network = Network::start(options.binary.as_deref(), dir.path(), size)?;
    let samples = network.populate(size)?;

    let mut reads = catalog::routes(&network, &samples)?;
    reads.extend(catalog::commands(&samples)?);
    for text in &options.only {
        ensure!(reads.iter().any(|read| read.name.contains(text)), "--only: no read has `{text}` in its name");
    }
    reads.retain(|read| options.only.is_empty() || options.only.iter().any(|text| read.name.contains(text)));

    eprintln!("measuring {} reads with {} nodes and {} rounds", reads.len(), size.nodes, network.node.settled()?);
    Ok(reads.iter().map(|read| (read.name.clone(), measure_read(&network, read, options.runs))).collect())
}

fn measure_read(network: &Network, read: &Read, runs: u32) -> Result<Runs> {
    let first = measure_run(network, read)?;
    let mut cheapest = first;
    for run in 1..runs {
        // The first run may have filled a cache, so even a long one gets a second.
        if run > 1 && cheapest.total_ms() > LONG_RUN_MS {
            break;
        }
        let cost = measure_run(network, read)?;
        if cost.total_ms() < cheapest.total_ms() {
            cheapest = cost;
        }
    }
    Ok(Runs { first, cheapest })
}

fn measure_run(network: &Network, read: &Read) -> Result<Cost> {
    let (client, pids) = (network.client(read.role)?, network.pids());
    network.write().context("the write before the read")?;
    let before = NodeClocks::when_idle(&pids)?;
    client.relay.take_traffic();

    let output = match &read.action {
        Action::Get(target) => client.get(target).map(|()| None)?,
        Action::Run(line) => Some(client.run(line)?),
    };

    let nodes_ms = NodeClocks::when_idle(&pids)?.ms_since(&before);
    let traffic = client.relay.take_traffic();
    Ok(Cost {
        nodes_ms,
        command_ms: output.map_or(0.0, |output| output.processor_ms),
        requests: traffic.requests,
        bytes: traffic.request_bytes + traffic.response_bytes,
        answer_bytes: output.map_or(traffic.response_bytes, |output| output.bytes),
    })
}
