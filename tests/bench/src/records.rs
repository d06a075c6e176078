//! Measures how long records take from submission until a quorum has sealed them, and what they cost the busiest node.
//! Each node is a process with files on disk, so its processor time includes all its threads and no client.
//!
//! Each client posts a random body to the REST API of a follower, and waits for the certificate. In the rows `own`, the
//! follower is the author of the records, and one signature covers all records that it forwards together. In the rows
//! `signed`, each record has the signature of another author, which the follower, one super and every validator verify.
//!
//! The baseline for signed records counts only the verifications that a seal needs. A quorum of validators must verify,
//! because nobody has to trust a super, or a third of the validators. One super must verify before it orders a record,
//! because validators would never seal the batch of a forged one. The other validators verify too, so that no batch waits
//! for a failed one, and the clients sign on the same cores. That work counts against the result. The records have no
//! fee; with one, every super would verify them.

mod backup;
mod client;
mod network;
mod quota;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use kernel::base::limits::RECORD_BODY;
use kernel::model::records::validators::least_quorum;

use self::client::{Authors, Client};
use self::network::{Load, Network};
use crate::clients::{Throughput, random_bytes};
use crate::commits::measure_fdatasync;
use crate::etcd::Etcd;
use crate::figures::{Samples, print_minimum, print_target};
use crate::verifications::measure_limit;

const BODY_BYTES: usize = 256;
/// Most clients with bodies of 64 KiB. They fill several batches, so further ones would only wait in queues.
const LARGE_BODY_CLIENTS: usize = 64;
/// Longest measurement with bodies of 64 KiB, because every node writes each of them to the same disk.
const LARGE_BODY_TIME: Duration = Duration::from_secs(5);
/// Target for bodies of 64 KiB: the processor time of the busiest node, as a multiple of that of etcd's leader.
const LARGE_BODY_RATIO: f64 = 3.0;
const TIMEOUT: Duration = Duration::from_secs(120);
/// Target for the last measurement, with one validator down: 99th percentile of the time from the submission of a
/// record until the follower has stored its seal, ms.
const TARGET_MS: f64 = 250.0;
/// The number of clients for which the rate of signed records has a target.
const MANY_CLIENTS: usize = 512;
/// Target for the median time of a record with one client, ms.
const ALONE_MS: f64 = 8.0;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Numbers of simultaneous clients. The highest is compared with etcd; with bodies of 64 KiB, at most 64.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 64, 512])]
    clients: Vec<usize>,
    /// Duration of each measurement in seconds.
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// Number of supers.
    #[arg(long, default_value_t = 3)]
    supers: u16,
    /// Number of validators.
    #[arg(long, default_value_t = 4)]
    validators: usize,
    /// Number of followers, which accept the records and store all of them.
    #[arg(long, default_value_t = 3)]
    followers: usize,
    /// Records per second in the last measurement, with one validator down; 0 skips it.
    #[arg(long, default_value_t = 100)]
    rate: u64,
    /// Compare the signing policy sign-quota with sign-basic, instead of the usual measurements.
    #[arg(long)]
    quota: bool,
    /// Measure a backup of this many records, and the next one with 1,000 more, instead of the usual measurements.
    #[arg(long, value_name = "RECORDS", conflicts_with = "quota")]
    backup: Option<usize>,
    /// Path of the pingward binary to measure. Default: the version that this command was built with.
    #[arg(long)]
    binary: Option<PathBuf>,
}

/// Runs the benchmark. Returns whether the targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(measure(options))
}

async fn measure(options: &Options) -> Result<bool> {
    let most_clients = options.clients.iter().copied().max().context("no number of clients")?;
    let time = Duration::from_secs(options.seconds);
    let folder = tempfile::tempdir()?;
    let mut network = Network::start(folder.path(), options).await?;
    if options.quota {
        return quota::compare(&network, options).await;
    }
    if let Some(records) = options.backup {
        return backup::measure(&network, options, records, folder.path()).await;
    }

    let etcd = Etcd::start().await?;
    print_head(options, folder.path());

    let mut met = true;
    for &clients in &options.clients {
        let load = Load { authors: Authors::Own, clients, body_bytes: BODY_BYTES, time };
        let row = measure_row(&network, load, folder.path()).await?;
        if clients == 1 {
            met &= print_target("a record with one client, median", row.sealed.times.ms(50), ALONE_MS, "ms");
        }
        if clients == most_clients
            && let Some(etcd) = &etcd
        {
            met &= compare_with_etcd(etcd, load, &row).await?;
        }
    }

    for &clients in &options.clients {
        let load = Load { authors: Authors::Signed, clients, body_bytes: BODY_BYTES, time };
        let row = measure_row(&network, load, folder.path()).await?;
        if clients == MANY_CLIENTS {
            met &= compare_with_verifications(options.validators, time / 2, &row)?;
        }
    }

    let large = Load {
        authors: Authors::Own,
        clients: most_clients.min(LARGE_BODY_CLIENTS),
        body_bytes: RECORD_BODY,
        time: time.min(LARGE_BODY_TIME),
    };
    let row = measure_row(&network, large, folder.path()).await?;
    if let Some(etcd) = &etcd {
        met &= compare_with_etcd(etcd, large, &row).await?;
    }
    drop(etcd);

    if options.rate > 0 {
        met &= measure_with_failure(&mut network, options).await?;
    }
    network.wait_until_stored()?;
    println!("every record is sealed once, verified and stored on every follower and validator");
    Ok(met)
}

fn print_head(options: &Options, folder: &Path) {
    let Options { supers, validators, followers, .. } = options;
    println!("{supers} supers, {validators} validators, {followers} followers, files in {}", folder.display());
    println!(
        " authors  bytes  clients  sealed/s    p50 ms    p99 ms  records/batch  fdatasync us  all nodes    busiest"
    );
    println!("{:>103}", "processor us per record");
}

/// The results of one load.
struct Row {
    sealed: Throughput,
    /// Processor time of the busiest node per record, µs.
    record_us: f64,
}

/// Measures a load, and prints its row of the table.
async fn measure_row(network: &Network, load: Load, folder: &Path) -> Result<Row> {
    let fdatasync = measure_fdatasync(folder)?;
    let batches_before = network.batches()?;
    let cpu_before = network.cpu_seconds()?;

    let sealed = network.load(load).await?;
    ensure!(sealed.times.count() > 0, "no record was submitted: raise --seconds or --clients");
    // The work of nodes that are behind counts too.
    network.wait_until_stored()?;

    let cpu = network.cpu_seconds()?.into_iter().zip(cpu_before);
    let used: Vec<_> = cpu.map(|((name, after), (_, before))| (name, after - before)).collect();
    let all_seconds: f64 = used.iter().map(|(_, seconds)| seconds).sum();
    let (busiest, seconds) = used.into_iter().max_by(|a, b| a.1.total_cmp(&b.1)).context("no node")?;
    let count = sealed.times.count() as f64;
    let record_us = seconds * 1e6 / count;
    let all_us = all_seconds * 1e6 / count;
    let per_batch = count / network.batches()?.saturating_sub(batches_before) as f64;

    println!(
        "{:>8} {:>6} {:>8} {:>9.0} {:>9.2} {:>9.2} {per_batch:>14.1} {fdatasync:>13.0} {all_us:>10.0} {record_us:>10.0}  {busiest}",
        load.authors.name(),
        load.body_bytes,
        load.clients,
        sealed.per_second,
        sealed.times.ms(50),
        sealed.times.ms(99)
    );
    Ok(Row { sealed, record_us })
}

/// Gives etcd the same load. The rates have no target, because more nodes share the cores here than in etcd.
async fn compare_with_etcd(etcd: &Etcd, load: Load, row: &Row) -> Result<bool> {
    let (puts, seconds) = etcd.load_values(load.clients, load.time, load.body_bytes).await?;
    let put_us = seconds * 1e6 / puts.times.count() as f64;
    println!("  etcd: {:.0} puts/s, {put_us:.0} us of processor time per put on its leader", puts.per_second);

    let name = format!("processor time for {} bytes, against etcd", load.body_bytes);
    let target = if load.body_bytes == RECORD_BODY { LARGE_BODY_RATIO } else { 1.0 };
    Ok(print_target(&name, row.record_us / put_us, target, "x"))
}

fn compare_with_verifications(validators: usize, time: Duration, row: &Row) -> Result<bool> {
    let necessary = 1 + least_quorum(validators);
    let made = 2 + validators;
    println!("  a seal needs {necessary} verifications of a record, and the nodes make {made}");

    let limit = measure_limit(necessary, time)?;
    Ok(print_minimum("signed records, against verifications alone", row.sealed.per_second / limit, 0.5))
}

/// Submits records at a fixed rate while one validator is down.
async fn measure_with_failure(network: &mut Network, options: &Options) -> Result<bool> {
    let Options { validators, rate, .. } = *options;
    if validators < 4 {
        println!("{validators} validators tolerate no failure: skipping the test with a stopped validator");
        return Ok(true);
    }
    network.kill_validator();

    // Measure for longer, because with a few hundred records the 99th percentile would depend on very few of them.
    let seconds = options.seconds * 4;
    let mut ticks = tokio::time::interval(Duration::from_secs_f64(1.0 / rate as f64));
    let mut submissions = Vec::new();
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(seconds) {
        ticks.tick().await;
        let number = submissions.len();
        let api = network.follower(number)?;
        submissions.push(tokio::spawn(async move {
            let started = Instant::now();
            let mut client = Client::connect(api).await?;
            client.submit(Authors::Signed, random_bytes(number, BODY_BYTES)).await?;
            anyhow::Ok(started.elapsed())
        }));
    }

    let mut times = Samples::default();
    for task in submissions {
        times.push(task.await??);
    }

    let [p50, p99, worst] = [50, 99, 100].map(|percent| times.ms(percent));
    println!(
        "one of {validators} validators down, {rate} records/s for {seconds} s since its failure: {} sealed, \
         p50 {p50:.1} ms, p99 {p99:.1} ms (target {TARGET_MS} ms), worst {worst:.1} ms",
        times.count()
    );
    Ok(p99 < TARGET_MS)
}
