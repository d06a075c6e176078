//! Measures how long records take from submission until a quorum has sealed them. Whole nodes run in one process, with
//! files on disk, and gRPC with TLS over loopback.
//!
//! Each client submits a record of 256 bytes to a follower. Before the next one, it waits until that follower has
//! verified and stored the sealed record. In the rows `own`, the follower is the author of the records, and one
//! signature covers all records that it forwards together. In the rows `signed`, each record has the signature of
//! another author, which one super and every validator verify. The clients run in the nodes' process, and do not
//! use the REST API.
//!
//! The baseline for signed records counts only the verifications that a seal needs. A quorum of validators must verify,
//! because nobody has to trust a super, or a third of the validators. One super must verify before it orders a record,
//! because validators would never seal the batch of a forged one. The other validators verify too, so that no batch waits
//! for a failed one, and the clients sign on the same cores. That work counts against the result. The records have no
//! fee; with one, every super would verify them.

mod quota;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail};
use api::header::{Header, create_record, random_nonce};
use clap::Args;
use config::{Config, PeerAddress, Role, Storage};
use kernel::base::envelope::RECORD_TYPE;
use kernel::records::order::OrderResult;
use kernel::records::record::Record;
use kernel::records::validators::{Validator, least_quorum};
use kernel::{AuthMethod, Command, Digest, LogIndex, Operate, Operation};
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;
use parking_lot::Mutex;
use records::RecordsPart;
use server::Node;
use supernode::SuperPart;
use tokio::sync::oneshot;
use validator::ValidatorPart;

use crate::commits::measure_fdatasync;
use crate::etcd::Etcd;
use crate::figures::{Samples, print_minimum, print_target};
use crate::runtimes::NodeRuntimes;
use crate::verifications::measure_limit;

const BODY_BYTES: usize = 256;
const TIMEOUT: Duration = Duration::from_secs(120);
const EXPIRES_MS: u64 = 600_000;
/// Target for the last measurement, with one validator down: 99th percentile of the time from the submission of a
/// record until the follower has stored its seal, ms.
const TARGET_MS: f64 = 250.0;
/// The number of clients for which the rates have targets.
const MANY_CLIENTS: usize = 512;
/// Target for the median time of a record with one client, ms.
const ALONE_MS: f64 = 8.0;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Numbers of simultaneous clients.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 64, 512])]
    clients: Vec<usize>,
    /// Duration of each measurement in seconds.
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// Number of supers.
    #[arg(long, default_value_t = 3)]
    supers: usize,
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
}

/// Runs the benchmark. Returns whether the targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(measure(options))
}

async fn measure(options: &Options) -> Result<bool> {
    let folder = tempfile::tempdir()?;
    let mut cluster = TestCluster::start(folder.path(), options).await?;
    if options.quota {
        return quota::compare(&cluster, options).await;
    }
    let (etcd, mut met) = (Etcd::start().await?, true);
    println!(
        "{} supers, {} validators, {} followers in one process, files in {}, records of {BODY_BYTES} bytes",
        options.supers,
        options.validators,
        options.followers,
        folder.path().display()
    );
    println!(
        "{:>8} {:>8} {:>10} {:>9} {:>9} {:>11} {:>14} {:>14}",
        "authors", "clients", "sealed/s", "p50 ms", "p99 ms", "ordered ms", "records/batch", "fdatasync us"
    );
    for signed in [false, true] {
        for clients in &options.clients {
            let (time, fdatasync) = (Duration::from_secs(options.seconds), measure_fdatasync(folder.path())?);
            let (before, cpu_before) = (cluster.batches(), cluster.runtimes.cpu_seconds()?);
            let LoadResult { count, rate, times, ordered } = cluster.load(*clients, signed, time).await?;
            let batches = cluster.batches().saturating_sub(before).max(1);
            let authors = if signed { "signed" } else { "own" };
            let (p50, p99, per_batch) = (times.ms(50), times.ms(99), count as f64 / batches as f64);
            let ordered = ordered.ms(50);
            println!(
                "{authors:>8} {clients:>8} {rate:>10.0} {p50:>9.2} {p99:>9.2} {ordered:>11.2} {per_batch:>14.1} {fdatasync:>14.0}"
            );
            match (signed, *clients, &etcd) {
                (false, 1, _) => met &= print_target("a record with one client, median", p50, ALONE_MS, "ms"),
                (false, MANY_CLIENTS, Some(etcd)) => {
                    let (node, record_us) = busiest(&cpu_before, cluster.runtimes.cpu_seconds()?, count)?;
                    let etcd_before = etcd.cpu_seconds()?;
                    let puts = etcd.load(*clients, time).await?;
                    let (_, put_us) = busiest(&etcd_before, etcd.cpu_seconds()?, puts.times.count())?;
                    println!("  etcd: {:.0} puts/s", puts.per_second);
                    println!(
                        "  processor time: {record_us:.0} us per record on {node}, {put_us:.0} us per put on etcd"
                    );
                    met &= print_minimum("sealed records, against etcd's puts", rate / puts.per_second, 1.0);
                }
                (true, MANY_CLIENTS, _) => {
                    let (necessary, made) = (1 + least_quorum(options.validators), 1 + options.validators);
                    println!("  a seal needs {necessary} verifications of a record, and the nodes make {made}");
                    let limit = measure_limit(necessary, time / 2)?;
                    met &= print_minimum("signed records, against verifications alone", rate / limit, 0.5);
                }
                _ => {}
            }
        }
    }
    drop(etcd);
    if options.rate > 0 {
        met &= cluster.measure_with_failure(options).await?;
    }
    cluster.wait_until_stored().await?;
    println!("every record is sealed once, verified and stored on every follower and validator");
    Ok(met)
}

/// The node that has used most processor time between two readings, and its time per request, µs.
fn busiest(before: &BTreeMap<String, f64>, after: BTreeMap<String, f64>, requests: usize) -> Result<(String, f64)> {
    let used = after.into_iter().zip(before.values()).map(|((name, after), before)| (name, after - before));
    let (name, seconds) = used.max_by(|a, b| a.1.total_cmp(&b.1)).context("no node")?;
    Ok((name, seconds * 1e6 / requests as f64))
}

/// Results of a measurement.
struct LoadResult {
    /// Number of sealed records.
    count: usize,
    /// Sealed records per second.
    rate: f64,
    /// Time of each record until it was stored with its seal.
    times: Samples,
    /// Time of each record until it was ordered.
    ordered: Samples,
}

struct TestCluster {
    supers: Vec<Node>,
    validators: Vec<Node>,
    followers: Vec<Arc<RecordFollower>>,
    nodes: Vec<Node>,
    runtimes: NodeRuntimes,
}

/// A follower that accepts records. Clients submit records to it and wait until it has stored the seals.
struct RecordFollower {
    author: kernel::NodeId,
    part: RecordsPart,
    /// By digest of a record: notifies the client that waits for its seal.
    waiting: Mutex<BTreeMap<Digest, oneshot::Sender<()>>>,
}

fn config(role: Role, name: &str, folder: &Path) -> Config {
    let mut config = Config::in_memory(role, name, &folder.join(name));
    config.storage = Storage::Disk;
    // Store all records, because the final check looks for every one.
    config.records.keep_bytes = 0;
    config
}

impl TestCluster {
    async fn start(folder: &Path, options: &Options) -> Result<Self> {
        let mut runtimes = NodeRuntimes::default();
        let (mut supers, mut addresses): (Vec<Node>, Vec<PeerAddress>) = (Vec::new(), Vec::new());
        for number in 1..=options.supers {
            let mut config = config(Role::Super, &format!("super-{number}"), folder);
            config.settings.interval_ms = 1_000;
            config.supers.clone_from(&addresses);
            let node = runtimes.start(config).await?;
            addresses.push(peer_address(&node)?);
            if let Some(first) = supers.first() {
                let leader = &group(first)?;
                let key = node.context().node;
                leader.add(key, node.grpc_address().context("the node has no gRPC address")?.to_string()).await?;
                let promoted = async {
                    while let Err(error) = leader.promote(key).await {
                        tracing::debug!(%error, "not yet promoted");
                        tokio::time::sleep(Duration::from_millis(20)).await;
                    }
                };
                tokio::time::timeout(TIMEOUT, promoted).await.context("a super does not catch up")?;
            }
            supers.push(node);
        }
        let leader = group(supers.first().context("no super")?)?;
        let mut validators = Vec::new();
        for number in 1..=options.validators {
            let name = format!("validator-{number}");
            let mut config = config(Role::Validator, &name, folder);
            config.supers.clone_from(&addresses);
            let node = runtimes.start(config).await?;
            let address = node.grpc_address().context("the node has no gRPC address")?.to_string();
            let validator = Validator { node: node.context().node, name, address, has_connected: false };
            let operation = Operation::AddValidator(validator);
            let operate = Operate {
                by: AuthMethod::Console,
                reason: String::new(),
                now_ms: leader.now_ms(),
                operation,
                author: None,
            };
            leader.propose(Command::Operate(operate)).await?.map_err(|reject| anyhow!("{reject:?}"))?;
            validators.push(node);
        }
        let (mut followers, mut nodes) = (Vec::new(), Vec::new());
        for number in 1..=options.followers {
            let mut config = config(Role::Follower, &format!("follower-{number}"), folder);
            config.supers.clone_from(&addresses);
            let node = runtimes.start(config).await?;
            let part = node::records_of(&node.context()).context("the follower does not accept records")?.clone();
            let mut sync = part.sync.clone();
            tokio::time::timeout(TIMEOUT, sync.wait_for(Option::is_some))
                .await
                .context("the follower got no directory in time")??;
            let follower = Arc::new(RecordFollower { author: node.context().node, part, waiting: Mutex::default() });
            tokio::spawn(Arc::clone(&follower).watch());
            followers.push(follower);
            nodes.push(node);
        }
        for validator in &validators {
            let context = validator.context();
            let mut view = context.part::<ValidatorPart>().context("the node is not a validator")?.view.clone();
            let attached = view.wait_for(|view| view.supers.len() >= options.supers && view.leader.is_some());
            tokio::time::timeout(TIMEOUT, attached).await.context("a validator is not attached")??;
        }
        let cluster = Self { supers, validators, followers, nodes, runtimes };
        // The first record is slow, because the nodes are still opening connections to each other.
        cluster.load(1, false, Duration::from_millis(200)).await?;
        Ok(cluster)
    }

    /// The follower to which a client submits. Consecutive numbers select the followers one after the other.
    fn follower(&self, number: usize) -> Option<Arc<RecordFollower>> {
        self.followers.get(number.checked_rem(self.followers.len())?).cloned()
    }

    /// Number of batches so far.
    fn batches(&self) -> u64 {
        self.supers
            .first()
            .and_then(|node| group(node).ok())
            .map_or(0, |group| group.read(|state| state.meta.records.batch))
    }

    /// Submits records with `clients` clients, distributed over the followers.
    async fn load(&self, clients: usize, signed: bool, time: Duration) -> Result<LoadResult> {
        let began = Instant::now();
        let tasks: Vec<_> = (0..clients)
            .map(|client| {
                let follower = self.follower(client);
                tokio::spawn(async move {
                    let (follower, key) = (follower.context("no follower")?, NodeKey::generate()?);
                    let mut samples = Vec::new();
                    while began.elapsed() < time {
                        samples.push(follower.submit(signed.then_some(&key)).await?);
                    }
                    anyhow::Ok(samples)
                })
            })
            .collect();
        let (mut times, mut ordered_times, mut count) = (Samples::default(), Samples::default(), 0_usize);
        for task in tasks {
            for (ordered, sealed) in task.await?? {
                ordered_times.push(ordered);
                times.push(sealed);
                count += 1;
            }
        }
        Ok(LoadResult { count, rate: count as f64 / began.elapsed().as_secs_f64(), times, ordered: ordered_times })
    }

    /// Submits records at a fixed rate while one validator is down.
    async fn measure_with_failure(&mut self, options: &Options) -> Result<bool> {
        if self.validators.len() < 4 {
            println!(
                "{} validators tolerate no failure: skipping the test with a stopped validator",
                self.validators.len()
            );
            return Ok(true);
        }
        let stopped = self.validators.pop().context("no validator")?;
        stopped.kill().await;
        let pause = Duration::from_secs_f64(1.0 / options.rate as f64);
        let mut ticks = tokio::time::interval(pause);
        // Measure for longer, because with a few hundred records the 99th percentile would depend on very few of them.
        let seconds = options.seconds * 4;
        let (began, mut submissions) = (Instant::now(), Vec::new());
        while began.elapsed() < Duration::from_secs(seconds) {
            ticks.tick().await;
            let follower = self.follower(submissions.len());
            submissions.push(tokio::spawn(async move {
                let (follower, key) = (follower.context("no follower")?, NodeKey::generate()?);
                anyhow::Ok(follower.submit(Some(&key)).await?.1)
            }));
        }
        let mut times = Samples::default();
        let count = submissions.len();
        for task in submissions {
            times.push(task.await??);
        }
        let (p50, p99, worst) = (times.ms(50), times.ms(99), times.ms(100));
        println!(
            "one of {} validators down, {} records/s for {seconds} s since its failure: {count} sealed, p50 {p50:.1} ms, p99 {p99:.1} ms \
             (target {TARGET_MS} ms), worst {worst:.1} ms",
            options.validators, options.rate
        );
        Ok(p99 < TARGET_MS)
    }

    /// Waits until every running node has stored all ordered records.
    async fn wait_until_stored(&self) -> Result<()> {
        let group = group(self.supers.first().context("no super")?)?;
        let (ordered, sealed_to) = group.read(|state| (state.meta.records.sequence, state.meta.records.sealed_at));
        for node in self.nodes.iter().chain(&self.validators) {
            let context = node.context();
            let part = node::records_of(&context).context("the node does not store records")?;
            let mut sealed = part.feed.complete_to();
            let complete = sealed.wait_for(|at| *at >= sealed_to);
            tokio::time::timeout(TIMEOUT, complete)
                .await
                .with_context(|| format!("{} lacks records", context.name))??;
            let store = part.stores().context("the node has not opened its record store")?;
            let totals = store.totals()?;
            if totals.records != ordered {
                bail!("{} stores {} records, but {ordered} were ordered", context.name, totals.records);
            }
        }
        Ok(())
    }
}

impl RecordFollower {
    /// Submits a record and waits until it is stored here with its seal. Returns the time until it was ordered, and in
    /// total.
    async fn submit(&self, key: Option<&NodeKey>) -> Result<(Duration, Duration)> {
        let started = Instant::now();
        let cluster = self.part.cluster.borrow().clone().context("the follower does not know its cluster yet")?;
        let body = [b'x'; BODY_BYTES];
        let expires_ms = system_time_ms() + EXPIRES_MS;
        let record = match key {
            None => create_record(self.author, &cluster, None, expires_ms, &body)?,
            Some(key) => {
                let payload =
                    Header { cluster: cluster.to_string(), nonce: random_nonce()?, expires_ms }.payload(&body);
                let signature = key.sign(RECORD_TYPE, &payload);
                Record::new(key.id(), payload, Some(signature))
            }
        };
        let (seal_tx, seal_rx) = oneshot::channel();
        self.waiting.lock().insert(record.digest(), seal_tx);
        match self.part.ingress.submit(record).await {
            Ok(OrderResult::At { .. }) => {}
            Ok(OrderResult::Refused(reject)) => bail!("refused: {reject:?}"),
            Err(why) => bail!("not accepted: {why}"),
        }
        let ordered = started.elapsed();
        tokio::time::timeout(TIMEOUT, seal_rx).await.context("the record was not sealed in time")??;
        Ok((ordered, started.elapsed()))
    }

    /// Notifies the clients when the follower has stored their records.
    async fn watch(self: Arc<Self>) {
        let Some(store) = self.part.stores().map(|stores| Arc::clone(stores.current())) else { return };
        let mut reader = self.part.feed.read_after(LogIndex(0), store);
        while let Ok(page) = reader.next().await {
            let mut waiting = self.waiting.lock();
            for batch in page {
                for record in &batch.records {
                    if let Some(seal_tx) = waiting.remove(&record.digest()) {
                        // The client may have stopped waiting.
                        let _ = seal_tx.send(());
                    }
                }
            }
        }
    }
}

fn peer_address(node: &Node) -> Result<PeerAddress> {
    let grpc = node.grpc_address().context("the node has no gRPC address")?;
    Ok(PeerAddress { key: Some(node.context().node), host: grpc.ip().to_string(), port: grpc.port() })
}

fn group(node: &Node) -> Result<supernode::group::Group> {
    let context = node.context();
    Ok(context.part::<SuperPart>().context("the node is not a super")?.group.clone())
}
