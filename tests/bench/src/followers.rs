//! Many followers on one super or on several. Checks that every pong is counted, and measures each super's resources.
//!
//! Each super is a separate process, to measure its processor time and memory. The followers are real ones, each with
//! its own key, TLS connections and declared port. They run in as many processes as their connections need.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use api::events::Events;
use clap::Args;
use config::PeerAddress;
use config::text::pluralize;
use follower::metrics::FollowerMetrics;
use follower::role::{FollowerFaults, FollowerSettings, FollowerView, run as run_follower};
use kernel::checks::service::Service;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use net::network_faults::NetworkFaults;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::figures::print_target;
use crate::process::{Round, SuperProcess};

/// Rounds between the last join and the measurement. After them, every member has been pinged at least once.
const FIRST_TURNS: u64 = 3;
/// Timeout for all followers to attach and join.
pub(crate) const ATTACH_TIMEOUT: Duration = Duration::from_secs(900);
/// Interval for checking a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum number of connections of a follower process, because the number of its file descriptors is limited.
const CONNECTIONS: u64 = 15_000;
/// Number of followers that connect at the same time. Unlike real followers, these share their cores, so thousands of
/// simultaneous handshakes would all time out.
const STARTING: usize = 64;
/// Number of times that round-trip times are read during the measurement.
const SAMPLES: u32 = 5;
/// Environment variable that starts this program as a follower process.
pub(crate) const AS_FOLLOWERS: &str = "BENCH_AS_FOLLOWERS";

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of followers.
    #[arg(long, default_value_t = 1_000)]
    count: u64,
    /// Number of supers in the group. Each follower attaches to two of them.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=8))]
    supers: u16,
    /// Duration of the measurement in seconds.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Length of a round, ms.
    #[arg(long, default_value_t = 1_000)]
    round_ms: u64,
    /// Path of the pingward binary to measure. Default: the version that this command was built with.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Folder for the supers' files.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
}

/// Results of the measurement.
struct Measurement {
    /// Number of members in the queue at the start.
    queue: u64,
    seconds: f64,
    /// Processor time that each super used.
    cpu_seconds: Vec<f64>,
    /// Peak memory of each super.
    peak_mib: Vec<f64>,
    /// Bytes that the first super wrote to its disk, with its log.
    disk_bytes: u64,
    /// How often a follower lost all its streams.
    lost: u64,
    rounds: Vec<Round>,
    /// Number of pings and answers, by outcome.
    pongs: Vec<(String, u64)>,
    /// 99th percentile of all round-trip times that were read, ms.
    round_trip_p99: f64,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let dir = tempfile::tempdir_in(&options.dir)
        .with_context(|| format!("making a directory in {}", options.dir.display()))?;
    let group = SuperProcess::group(options.binary.as_deref(), dir.path(), options.round_ms, options.supers)?;
    let observers = u64::from(options.supers.min(2));
    let processes = (options.count * observers).div_ceil(CONNECTIONS).max(1);
    let mut follower_processes = Vec::new();
    for at in 0..processes {
        let count = options.count / processes + u64::from(at < options.count % processes);
        follower_processes.push(FollowerProcess::start(count, &group)?);
    }
    let measured = measure(options, &group, follower_processes)?;
    Ok(print(options, &measured))
}

/// Waits until `count` followers are members, and each has been pinged. Returns how long they needed to join.
pub(crate) fn wait_for_first_turns(first: &SuperProcess, count: u64, round_ms: u64) -> Result<Duration> {
    let started = Instant::now();
    until(ATTACH_TIMEOUT, "all followers are members", || Ok(first.members()? >= count))?;
    let (joining, ready) = (started.elapsed(), first.settled()? + FIRST_TURNS);
    until(
        ATTACH_TIMEOUT + Duration::from_millis(FIRST_TURNS * 2 * round_ms),
        "all members have had their first turn",
        || Ok(first.settled()? >= ready),
    )?;
    Ok(joining)
}

fn measure(options: &Options, group: &[SuperProcess], follower_processes: Vec<FollowerProcess>) -> Result<Measurement> {
    let first = group.first().context("no super")?;
    let joining = wait_for_first_turns(first, options.count, options.round_ms)?;
    println!("{} followers were members after {:.1} s", options.count, joining.as_secs_f64());

    let cpu = || group.iter().map(SuperProcess::cpu_seconds).collect::<Result<Vec<_>>>();
    let pongs = || {
        let mut all = BTreeMap::<String, u64>::new();
        for process in group {
            for (outcome, count) in process.pongs()? {
                *all.entry(outcome).or_default() += count;
            }
        }
        anyhow::Ok(all)
    };
    // While the followers connect, the machine is busy with handshakes and may miss answers. Members that were excluded
    // for that reason are reported separately. The measurement of processor time, pongs and rounds starts here.
    let (queue, disk_before) = (first.queue()?, first.disk_bytes()?);
    let (settled, cpu_before, pongs_before, since) = (first.settled()?, cpu()?, pongs()?, Instant::now());
    follower_processes.iter().try_for_each(FollowerProcess::reset_count)?;
    let mut trips = Vec::new();
    for _ in 0..SAMPLES {
        std::thread::sleep(Duration::from_secs(options.seconds) / SAMPLES);
        for process in group {
            trips.extend(process.round_trips()?);
        }
    }
    let seconds = since.elapsed().as_secs_f64();
    let cpu_seconds = cpu()?.iter().zip(&cpu_before).map(|(after, before)| after - before).collect();
    let disk_bytes = first.disk_bytes()? - disk_before;
    let rounds = first.rounds(settled, first.settled()?)?;
    let counted = pongs()?.into_iter().map(|(outcome, now)| {
        let before = pongs_before.get(&outcome).copied().unwrap_or(0);
        (outcome, now - before)
    });
    let pongs = counted.collect();
    let peak_mib = group.iter().map(SuperProcess::peak_mib).collect::<Result<_>>()?;
    let lost = follower_processes.into_iter().map(FollowerProcess::finish).sum::<Result<u64>>()?;
    trips.sort_unstable_by(f64::total_cmp);
    let round_trip_p99 = trips.get((trips.len() * 99).div_ceil(100).saturating_sub(1)).copied().unwrap_or(0.0);
    Ok(Measurement { queue, seconds, cpu_seconds, peak_mib, disk_bytes, lost, rounds, pongs, round_trip_p99 })
}

/// A process of this program that runs followers. It gets commands on standard input and prints its result to standard
/// output. It is killed when this is dropped.
pub(crate) struct FollowerProcess {
    child: Child,
}

impl FollowerProcess {
    pub(crate) fn start(count: u64, group: &[SuperProcess]) -> Result<Self> {
        Self::with_services(count, group, 0)
    }

    /// Unless `port` is 0, each follower connects from its [`own_address`], and declares a service on that port.
    pub(crate) fn with_services(count: u64, group: &[SuperProcess], port: u16) -> Result<Self> {
        let supers: Vec<_> = group.iter().map(|process| process.grpc.to_string()).collect();
        let child = std::process::Command::new(std::env::current_exe()?)
            .env(AS_FOLLOWERS, format!("{count} {port} {} {}", SuperProcess::CLUSTER, supers.join(" ")))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        Ok(Self { child })
    }

    /// Sets the number of lost streams to zero.
    fn reset_count(&self) -> Result<()> {
        let mut stdin = self.child.stdin.as_ref().context("the follower process has no standard input")?;
        Ok(stdin.write_all(b"begin\n")?)
    }

    /// Ends the process. Returns how often one of its followers lost all its streams.
    fn finish(mut self) -> Result<u64> {
        drop(self.child.stdin.take());
        let mut output = String::new();
        self.child.stdout.take().context("the follower process has no standard output")?.read_to_string(&mut output)?;
        let lost =
            output.trim().parse().with_context(|| format!("unexpected output of a follower process: `{output}`"))?;
        self.child.wait()?;
        Ok(lost)
    }
}

impl Drop for FollowerProcess {
    fn drop(&mut self) {
        // The process may already have ended.
        let _killed = self.child.kill();
        let _status = self.child.wait();
    }
}

/// An address on loopback that only the follower with this number uses.
pub(crate) fn own_address(number: u32) -> IpAddr {
    Ipv4Addr::from_bits(Ipv4Addr::new(127, 1, 0, 0).to_bits() + number).into()
}

/// Runs followers until standard input ends. `arguments` contains the number of followers, the port of their services, the
/// cluster and the supers.
pub(crate) fn run_followers(arguments: &str) -> Result<()> {
    let mut words = arguments.split(' ');
    let count: u64 = words.next().context("no count")?.parse()?;
    let port: u16 = words.next().context("no port")?.parse()?;
    let cluster = words.next().context("no cluster")?;
    let supers = words.map(|address| {
        let address: SocketAddr = address.parse()?;
        Ok(PeerAddress { key: None, host: address.ip().to_string(), port: address.port() })
    });
    let supers: Vec<_> = supers.collect::<Result<_>>()?;
    let descriptors = net::listen::raise_descriptor_limit();
    let needed = count * supers.len().min(2) as u64 + 100;
    ensure!(descriptors > needed, "too few file descriptors ({descriptors}): raise `ulimit -n`");
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let (stop, lost) = (CancellationToken::new(), Arc::new(AtomicU64::new(0)));
        // All followers share one event buffer, which is never read. Each buffer has capacity for thousands of events,
        // so one for each follower would need much memory.
        let events = Events::new(0);
        let mut tasks = JoinSet::new();
        let starting = Arc::new(Semaphore::new(STARTING));
        for number in 0..u32::try_from(count)? {
            let (view, mut watched) = watch::channel(FollowerView::default());
            tasks.spawn(count_losses(watched.clone(), Arc::clone(&lost), stop.clone()));
            let permit = Arc::clone(&starting).acquire_owned().await?;
            tasks.spawn(async move {
                let _has_ended = watched.wait_for(FollowerView::is_attached).await.is_err();
                drop(permit);
            });
            let mut settings = follower(cluster, &supers, &events)?;
            if port != 0 {
                (settings.connect_from, settings.service) =
                    (Some(own_address(number)), Some(Service::new(port, "", "")?));
            }
            let follower = run_follower(settings, view, stop.clone());
            tasks.spawn(async move {
                if let Err(error) = follower.await {
                    eprintln!("a follower failed: {error}");
                }
            });
        }
        let counter = Arc::clone(&lost);
        let input = tokio::task::spawn_blocking(move || {
            for line in std::io::stdin().lines() {
                if line? == "begin" {
                    counter.store(0, Ordering::Relaxed);
                }
            }
            anyhow::Ok(())
        });
        input.await??;
        println!("{}", lost.load(Ordering::Relaxed));
        anyhow::Ok(())
    })?;
    // Exit without a regular shutdown, because thousands of goodbyes would take longer than the measurement.
    runtime.shutdown_background();
    Ok(())
}

/// A follower with its own key and port.
fn follower(cluster: &str, supers: &[PeerAddress], events: &Events) -> Result<FollowerSettings> {
    Ok(FollowerSettings {
        key: NodeKey::generate()?,
        known: KnownPeers::in_memory(),
        token_file: None,
        cluster: cluster.into(),
        name: String::new(),
        supers: supers.to_vec(),
        connect_port: 0,
        connect_from: None,
        address: String::new(),
        service: None,
        health: None,
        rest: None,
        stop_at_first_failure: false,
        network_faults: NetworkFaults::default(),
        platform: net::platform::system(),
        events: events.clone(),
        metrics: FollowerMetrics::default(),
        faults: Arc::new(FollowerFaults::default()),
    })
}

/// Counts how often an attached follower loses all its streams.
async fn count_losses(mut view: watch::Receiver<FollowerView>, lost: Arc<AtomicU64>, stop: CancellationToken) {
    let mut was_attached = false;
    while view.changed().await.is_ok() && !stop.is_cancelled() {
        let is_attached = view.borrow_and_update().is_attached();
        if was_attached && !is_attached {
            lost.fetch_add(1, Ordering::Relaxed);
        }
        was_attached = is_attached;
    }
}

/// Calls `condition` repeatedly until it is true. `what` completes the error message "waiting until …".
pub(crate) fn until(timeout: Duration, what: &str, mut condition: impl FnMut() -> Result<bool>) -> Result<()> {
    let since = Instant::now();
    while !condition()? {
        if since.elapsed() > timeout {
            bail!("timeout after {} s: waiting until {what}", timeout.as_secs());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn print(options: &Options, measured: &Measurement) -> bool {
    let sum = |of: fn(&Round) -> u64| measured.rounds.iter().map(of).sum::<u64>();
    let (up, down, unknown) = (sum(|round| round.up), sum(|round| round.down), sum(|round| round.unknown));
    let expected = measured.queue * measured.rounds.len() as u64;
    let suspect = measured.rounds.iter().filter(|round| round.suspect).count();
    let (count, supers) = (options.count, options.supers);
    println!(
        "\n{} on {}, rounds of {} ms, {:.1} s",
        pluralize(&count, "follower", "followers"),
        pluralize(&supers, "super", "supers"),
        options.round_ms,
        measured.seconds
    );
    println!("  rounds settled: {}, of them suspect: {suspect}", measured.rounds.len());
    println!("  members up: {up} of {expected}; down: {down}; unknown: {unknown}");
    for (outcome, count) in &measured.pongs {
        println!("  pings and answers, {outcome}: {count}");
    }
    for (at, (cpu, mib)) in measured.cpu_seconds.iter().zip(&measured.peak_mib).enumerate() {
        println!("  super-{}: {:.3} cores, {mib:.0} MiB at most", at + 1, cpu / measured.seconds);
    }
    println!("  super-1 wrote {} bytes per member and round, with its log", measured.disk_bytes / expected.max(1));
    let cores = measured.cpu_seconds.iter().copied().fold(0.0, f64::max) / measured.seconds;
    let peak = measured.peak_mib.iter().copied().fold(0.0, f64::max);
    println!("\ntargets");
    let targets = [
        print_target("members excluded during the start", options.count.abs_diff(measured.queue) as f64, 0.0, ""),
        print_target("members not seen up", expected.abs_diff(up) as f64, 0.0, ""),
        print_target("times that a follower had no stream", measured.lost as f64, 0.0, ""),
        print_target("ping to pong, 99th percentile", measured.round_trip_p99, 50.0, "ms"),
        print_target("processor time of a super per round, highest", cores * options.round_ms as f64, 1_000.0, "ms"),
        print_target("peak memory of a super, highest", peak, if options.count > 1_000 { 400.0 } else { 256.0 }, "MiB"),
    ];
    // Without settled rounds, the figures mean nothing.
    !measured.rounds.is_empty() && targets.into_iter().all(|met| met)
}
