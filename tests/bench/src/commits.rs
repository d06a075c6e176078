//! Commits per second of a group of three supers, each with its own files. Each client waits for an answer before its
//! next request.
//!
//! The row `network` is the one to compare with etcd, which is measured in turn where it is installed: the supers are
//! processes, and clients call the leader's REST API. The rows `leader` and `another` show what the log alone can do.
//! Their replicas and clients run in this process, without TLS and HTTP, and a super that does not lead forwards the
//! commands. The output also shows the duration of an append with fdatasync, because all figures depend on it.
//!
//! The output ends with signed claims, from [`crate::claims`].

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use kernel::{NodeId, Operation, testing};
use raft::Group;

use crate::api_clients::{ApiGroup, Kind, REASON_BYTES};
use crate::clients::{Throughput, run_clients};
use crate::etcd::Etcd;
use crate::figures::{Samples, print_minimum};
use crate::group::{NOW_MS, SUPERS, form_group, member, populate, propose};

/// Number of members that the commands refer to.
const MEMBERS: u16 = 500;
/// Timeout for forming the group.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Numbers of simultaneous clients.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 64, 512])]
    clients: Vec<usize>,
    /// Duration of each measurement in seconds.
    #[arg(long, default_value_t = 3)]
    seconds: u64,
    /// How often the systems take turns. The median turn counts.
    #[arg(long, default_value_t = 3)]
    turns: u64,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let folder = tempfile::tempdir()?;
    // The number of members decides how long their claims take.
    let members = u32::try_from(options.seconds.saturating_mul(options.turns).clamp(1, 32) * 128)?;
    let processes = ApiGroup::start(None, folder.path(), members)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let met = runtime.block_on(measure(options, &processes))?;
    Ok(met & runtime.block_on(crate::claims::run(&processes, Duration::from_secs(options.seconds)))?)
}

async fn measure(options: &Options, processes: &ApiGroup) -> Result<bool> {
    let folder = tempfile::tempdir()?;
    let supers = tokio::time::timeout(TIMEOUT, form_group(folder.path(), Vec::new())).await;
    let supers = supers.context("the group was not formed in time")??;
    populate(&supers.first().context("no super")?.group, MEMBERS).await?;
    println!("{SUPERS} supers, files in {}, entries of about 256 bytes", folder.path().display());
    let (etcd, time, mut met) = (Etcd::start().await?, Duration::from_secs(options.seconds), true);
    for &clients in &options.clients {
        println!("\nclients: {clients}; fdatasync takes {:.0} us", measure_fdatasync(folder.path())?);
        let [mut leader, mut another, mut network, mut peer]: [Vec<Throughput>; 4] = Default::default();
        for _ in 0..options.turns {
            for (leads, turns) in [(true, &mut leader), (false, &mut another)] {
                let asked = supers.iter().find(|one| one.group.leadership().borrow().ready == leads).or(supers.first());
                turns.push(load(&asked.context("no super")?.group, clients, time).await?);
            }
            network.push(processes.requests()?.load(Kind::Command, clients, time).await?);
            if let Some(etcd) = &etcd {
                peer.push(etcd.load(clients, time).await?);
            }
        }
        let leader = print_median("leader", leader).context("no turn")?;
        let another = print_median("another", another).context("no turn")?;
        let network = print_median("network", network).context("no turn")?;
        if let Some(peer) = print_median("etcd", peer) {
            let (ratio, latency) = (network.per_second / peer.per_second, network.times.ms(50) / peer.times.ms(50));
            println!("  over the network, against etcd: {ratio:.2} x the commands, {latency:.2} x the median latency");
            println!("  our clients use {:.2} cores, and those of etcd {:.2}", network.client_cores, peer.client_cores);
            if let 64 | 512 = clients {
                let (api_target, log_target) = if clients == 64 { (1.2, 1.5) } else { (0.9, 2.0) };
                let log_ratio = leader.per_second / peer.per_second;
                met &= print_minimum(&format!("the API with {clients} clients, against etcd"), ratio, api_target);
                met &= print_minimum(&format!("the log with {clients} clients, against etcd"), log_ratio, log_target);
            }
        }
        met &= clients != 512
            || print_minimum(
                "commands at another super, against the leader",
                another.per_second / leader.per_second,
                0.8,
            );
    }
    // All supers must have all acknowledged commands.
    for running_super in &supers {
        running_super.group.linearizable().await?;
    }
    let digests = supers.iter().map(|seat| seat.store.state_digest()).collect::<Result<Vec<_>, _>>()?;
    ensure!(digests.iter().all(|digest| Some(digest) == digests.first()), "the supers' states differ");
    println!("all states are equal");
    Ok(met)
}

fn print_median(name: &str, mut turns: Vec<Throughput>) -> Option<Throughput> {
    turns.sort_by(|a, b| a.per_second.total_cmp(&b.per_second));
    let median = turns.get(turns.len() / 2)?.clone();
    println!(
        "  {name:<8} {:>7.0}/s, p50 {:.2} ms, p99 {:.2} ms",
        median.per_second,
        median.times.ms(50),
        median.times.ms(99)
    );
    Some(median)
}

async fn load(group: &Group, clients: usize, time: Duration) -> Result<Throughput> {
    let (group, nodes): (_, Arc<[NodeId]>) = (group.clone(), (0..MEMBERS).map(member).collect());
    let set_class = move |number: usize| {
        let (group, node) = (group.clone(), nodes.get(number % nodes.len()).copied());
        async move {
            let operation = Operation::SetClass { node: node.context("no member")?, class: number as u32 };
            propose(&group, testing::operate(operation, &"x".repeat(REASON_BYTES), NOW_MS)).await.map(drop)
        }
    };
    run_clients(clients, time, set_class).await
}

/// Median duration of 200 appends of 256 bytes with fdatasync, µs.
pub(crate) fn measure_fdatasync(folder: &Path) -> Result<f64> {
    let mut file = File::create(folder.join("probe"))?;
    let mut samples = Samples::default();
    for _ in 0..200 {
        samples.time(|| file.write_all(&[7; 256]).and_then(|()| file.sync_data()))?;
    }
    Ok(samples.ms(50) * 1_000.0)
}
