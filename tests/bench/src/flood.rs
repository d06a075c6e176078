//! Floods each public read of the API in turn, from one address, with and without gzip. Then it holds all connections
//! with clients that trickle, and with clients that idle. No flood may disturb the rounds, a second client or an operator.
//!
//! The flooded super leads a group of three at the start. Each party connects from its own address on loopback.
//! At the end, [`roles`] measures the memory of every role under floods.

mod client;
mod network;
mod reads;
mod report;
mod roles;
mod rounds;

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use clap::{Args, value_parser};
use net::listen::http_gate::HttpLimits;
use net::listen::raise_descriptor_limit;
use tokio_util::sync::CancellationToken;

use self::client::{Behaviour, Client, Encoding, FloodCounts, Probe};
use self::network::Network;
use self::rounds::{RoundFigures, RoundWatch};
use crate::api_clients::find_leader;
use crate::process::{SuperProcess, retry};

/// The benchmark's own requests come from 127.0.0.1, so they do not use the share of any of these addresses.
const FLOODER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const SECOND_CLIENT: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 3);
const OPERATOR: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 4);
/// Time for the flood to fill the super's queues, before the other clients begin.
const HEAD_START: Duration = Duration::from_millis(250);
/// The same for clients that hold connections, which must open all of them.
const HOLDERS_HEAD_START: Duration = Duration::from_secs(3);
/// Clients that trickle or idle ask for more connections than a node has.
const HELD_CONNECTIONS: usize = HttpLimits::REST.connections + HttpLimits::REST.connections / 10;
/// The other clients read this route while connections are held.
const STATUS: &str = "/v1/status";
/// Duration of the other clients' run without a flood.
const QUIET_TIME: Duration = Duration::from_millis(150);

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of connections of a flood of reads, while rounds are measured. Floods for memory take all requests.
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u16).range(1..))]
    connections: u16,
    /// Number of followers.
    #[arg(long, default_value_t = 200, value_parser = value_parser!(u32).range(1..=7_500))]
    members: u32,
    /// Duration of each flood in seconds.
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u64).range(1..))]
    seconds: u64,
    /// Flood only these routes, written as in `openapi.json`. Default: all public reads.
    #[arg(long, value_delimiter = ',')]
    routes: Vec<String>,
    /// Rounds of history before the first flood.
    #[arg(long, default_value_t = 20)]
    rounds: u64,
    /// Length of a round, ms. The ping timeout is half of it, and at most 2 s.
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u64).range(500..))]
    round_ms: u64,
    /// Path of the pingward binary to measure. Default: the version that this command was built with.
    #[arg(long)]
    binary: Option<PathBuf>,
}

/// The results of one run, with or without a flood.
struct Measurement {
    /// `None` without a flood.
    flood: Option<FloodCounts>,
    rounds: RoundFigures,
    /// The results of the [`other_clients`].
    probes: [Probe; 3],
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    ensure!(raise_descriptor_limit() > 8 * HELD_CONNECTIONS as u64, "too few file descriptors: raise `ulimit -n`");
    let dir = tempfile::tempdir()?;
    let network = Network::start(options, dir.path())?;
    let node = retry("a leader", || find_leader(&network.supers))?;

    // Every sample must work, so a run of a few routes also finds a new read that lacks one.
    let mut reads = reads::public_reads(&retry("openapi.json", || node.json("/openapi.json"))?, &network.samples)?;
    for read in &reads {
        let client = Client::new(node.rest, SECOND_CLIENT, &read.target, Encoding::Plain)?;
        retry(&format!("an answer to {}", read.target), || client.check())?;
    }
    for route in &options.routes {
        ensure!(reads.iter().any(|read| read.route == *route), "{route} is not a public read of openapi.json");
    }
    reads.retain(|read| options.routes.is_empty() || options.routes.contains(&read.route));

    let (mut watch, began) = (RoundWatch::new(node)?, Instant::now());
    let quiet_rounds = watch.until(|| began.elapsed().as_secs() >= options.seconds)?;

    report::print_head(options, reads.len());
    let mut floods = Vec::new();
    for read in &reads {
        println!("{} {}", read.route, read.query);
        for encoding in [Encoding::Plain, Encoding::Gzip] {
            let others = other_clients(node, &read.target, encoding)?;
            let quiet = Measurement { flood: None, rounds: quiet_rounds, probes: client::probe(&others, QUIET_TIME)? };
            report::print_row(encoding, &quiet);

            let flooder = Client::new(node.rest, FLOODER, &read.target, encoding)?;
            let flooded = measure_flood(options, &flooder, Behaviour::Read, &others, &mut watch)?;
            report::print_row(encoding, &flooded);
            floods.push(flooded);
        }
    }

    let others = other_clients(node, STATUS, Encoding::Plain)?;
    for (name, behaviour, target) in [("trickle", Behaviour::Trickle, "/v1/claims"), ("idle", Behaviour::Idle, STATUS)]
    {
        println!("{HELD_CONNECTIONS} clients that {name}");
        let flooder = Client::new(node.rest, FLOODER, target, Encoding::Plain)?;
        let flooded = measure_flood(options, &flooder, behaviour, &others, &mut watch)?;
        report::print_row(Encoding::Plain, &flooded);
        floods.push(flooded);
    }

    let met = report::print_targets(quiet_rounds, &floods);
    Ok(roles::run(options, &network, node, &reads, dir.path())? && met)
}

/// A second client, an operator at the address of the flood, and an operator at another address.
fn other_clients(node: &SuperProcess, target: &str, encoding: Encoding) -> Result<[Client; 3]> {
    let (client, token) = (|from| Client::new(node.rest, from, target, encoding), node.token()?);
    Ok([client(SECOND_CLIENT)?, client(FLOODER)?.with_token(&token)?, client(OPERATOR)?.with_token(&token)?])
}

/// The flood and the other clients each have a thread, so that the flood's answers do not delay the others' clocks.
fn measure_flood(
    options: &Options,
    flooder: &Client,
    behaviour: Behaviour,
    others: &[Client; 3],
    watch: &mut RoundWatch<'_>,
) -> Result<Measurement> {
    let duration = Duration::from_secs(options.seconds);
    let (connections, head_start, probe_time) = match behaviour {
        Behaviour::Read | Behaviour::NeverRead => {
            (options.connections.into(), HEAD_START, duration.saturating_sub(HEAD_START))
        }
        Behaviour::Trickle | Behaviour::Idle => (HELD_CONNECTIONS, HOLDERS_HEAD_START, duration),
    };

    let stop = CancellationToken::new();
    std::thread::scope(|scope| {
        let flood = scope.spawn(|| flooder.flood(behaviour, connections, &stop));
        let probes = scope.spawn(|| {
            // The flood lasts until the last request of the others has ended, because its end would help that request.
            let _stop_flood = stop.clone().drop_guard();
            std::thread::sleep(head_start);
            client::probe(others, probe_time)
        });
        let rounds = watch.until(|| stop.is_cancelled())?;

        let flood = flood.join().map_err(|_| anyhow!("the flood panicked"))??;
        let probes = probes.join().map_err(|_| anyhow!("the other clients panicked"))??;
        Ok(Measurement { flood: Some(flood), rounds, probes })
    })
}
