//! Many followers on one super or on several. Checks that every pong is counted, and compares what a follower costs a
//! super with what a connection costs a [`bare`] server.
//!
//! Each super is a separate process, to measure its processor time and memory. With several counts, the cluster grows
//! from one to the next.

mod bare;
mod processes;
mod report;
mod restart;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use kernel::Settings;
use kernel::observe::rounds::walk::Timing;
use net::listen::capacity::descriptors_for;
use net::listen::raise_descriptor_limit;
use rustix::process::Signal;
use test_cluster::kit::try_until;

use crate::process::{Round, SuperProcess, Usage};

pub(crate) use bare::{AS_BARE, run_bare};
pub(crate) use processes::{AS_FOLLOWERS, FollowerProcess, own_address, run_followers};

/// Rounds between the last join and the measurement. After them, every member has been pinged at least once.
const FIRST_TURNS: u64 = 3;
/// Timeout for all followers to attach and join.
pub(crate) const ATTACH_TIMEOUT: Duration = Duration::from_secs(900);

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Numbers of followers, ascending.
    #[arg(long, default_value = "1000", value_delimiter = ',', value_parser = clap::value_parser!(u64).range(1..))]
    count: Vec<u64>,
    /// Number of supers in the group. Each follower attaches to two of them.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=8))]
    supers: u16,
    /// Duration of each measurement in seconds. It is rounded up to whole rounds.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Length of a round, ms.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(500..))]
    round_ms: u64,
    /// Do not measure the bare server.
    #[arg(long)]
    no_baseline: bool,
    /// Saturate the supers: stop them again and again for this time, ms. No follower may count as down.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    stop_ms: Option<u64>,
    /// How long the supers run between two stops, ms.
    #[arg(long, default_value_t = 1_000, requires = "stop_ms", value_parser = clap::value_parser!(u64).range(1..))]
    run_ms: u64,
    /// After the measurement, restart the supers with this many cores each, such as 0.5. Reports the rounds until all
    /// members are up again.
    #[arg(long, conflicts_with = "stop_ms")]
    restart_cores: Option<f64>,
    /// Path of the pingward binary to measure. Default: the version that this command was built with.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Folder for the supers' files.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
}

impl Options {
    /// The time of one measurement. It has each part of a round equally often, wherever in a round it begins.
    const fn duration(&self) -> Duration {
        Duration::from_millis((self.seconds * 1_000).next_multiple_of(self.round_ms))
    }

    fn timing(&self) -> Timing {
        Timing::of(&Settings { interval_ms: self.round_ms, ..Settings::default() })
    }
}

/// What one connection costs a server.
#[derive(Clone, Copy, Debug)]
struct Cost {
    /// Processor time per round, µs.
    cpu_us: f64,
    /// The part of it outside the operating system, per cent.
    user_percent: f64,
    /// Memory beyond that of the server without connections, KiB.
    kib: f64,
}

impl Cost {
    /// `idle` was read before the first connection, `before` and `after` around a measurement of this many rounds.
    fn of([idle, before, after]: [Usage; 3], connections: u64, rounds: f64) -> Self {
        let (cpu, connections) = (after.cpu_seconds() - before.cpu_seconds(), connections.max(1) as f64);
        Self {
            cpu_us: cpu * 1e6 / connections / rounds,
            user_percent: 100.0 * (after.user_seconds - before.user_seconds) / cpu.max(f64::MIN_POSITIVE),
            kib: (after.memory_kib.max(before.memory_kib) - idle.memory_kib) / connections,
        }
    }
}

/// The results for one number of followers.
struct Measurement {
    count: u64,
    /// Number of members in the queue at the start.
    queue: u64,
    /// Streams of followers to all supers at the start.
    streams: u64,
    seconds: f64,
    /// Processor time that each super used.
    cpu_seconds: Vec<f64>,
    /// Peak memory of each super.
    peak_mib: Vec<f64>,
    /// The cost of one stream, over all supers.
    cost: Cost,
    /// Bytes that the first super wrote to its disk, with its log.
    disk_bytes: u64,
    /// How often a follower lost all its streams.
    lost: u64,
    rounds: Vec<Round>,
    /// Number of pings and answers, by outcome.
    pongs: BTreeMap<String, u64>,
    /// 99th percentile of the last round-trip times, ms.
    round_trip_p99: f64,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    ensure!(options.count.is_sorted_by(|a, b| a < b), "the numbers of --count must be ascending");
    ensure!(options.restart_cores.is_none_or(|cores| cores > 0.0), "--restart-cores must be above 0");
    let (measured, has_recovered) = measure_supers(options)?;
    if let Some(has_recovered) = has_recovered {
        return Ok(has_recovered);
    }
    if options.stop_ms.is_some() {
        return Ok(report::print_saturation_targets(&measured));
    }
    let per_super: Vec<u64> = measured.iter().map(|one| one.streams / u64::from(options.supers)).collect();
    let bare = if options.no_baseline { Vec::new() } else { bare::measure(options, &per_super)? };
    report::print_costs(options, &measured, &bare);
    Ok(report::print_targets(&measured))
}

/// Also returns whether the restart met its targets, if there was one.
fn measure_supers(options: &Options) -> Result<(Vec<Measurement>, Option<bool>)> {
    let dir = tempfile::tempdir_in(&options.dir)
        .with_context(|| format!("making a directory in {}", options.dir.display()))?;
    let mut group = SuperProcess::group(options.binary.as_deref(), dir.path(), options.round_ms, options.supers)?;
    let first = group.first().context("no super")?;
    // The first settlement runs the policies, whose memory is no cost of a follower.
    try_until(ATTACH_TIMEOUT, "a settled round", || Ok(first.settled()? > 0))?;
    let idle = usage(&group)?.into_iter().sum();
    let (mut followers, mut started, mut measured) = (Vec::new(), 0, Vec::new());
    for &count in &options.count {
        let streams = count * u64::from(options.supers.min(2));
        let (needed, limit) = (descriptors_for(streams.div_ceil(options.supers.into())), raise_descriptor_limit());
        ensure!(
            needed <= limit,
            "{count} followers need {needed} open files, and the limit is {limit}: raise `ulimit -n`"
        );
        followers.extend(FollowerProcess::start_all(started..count, &group)?);
        started = count;
        let joining = wait_for_first_turns(first, count, options.round_ms)?;
        println!("\n{count} followers were members after {:.1} s", joining.as_secs_f64());
        let measurement = measure(options, count, &group, &mut followers, idle)?;
        report::print_measurement(options, &measurement);
        measured.push(measurement);
    }
    let restarted = options.restart_cores.map(|cores| restart::measure(options, &mut group, started, cores));
    Ok((measured, restarted.transpose()?))
}

/// Waits until `count` followers are members, and each has been pinged. Returns how long they needed to join.
pub(crate) fn wait_for_first_turns(first: &SuperProcess, count: u64, round_ms: u64) -> Result<Duration> {
    let started = Instant::now();
    try_until(ATTACH_TIMEOUT, "all followers to be members", || Ok(first.members()? >= count))?;
    let (joining, ready) = (started.elapsed(), first.settled()? + FIRST_TURNS);
    try_until(
        ATTACH_TIMEOUT + Duration::from_millis(FIRST_TURNS * 2 * round_ms),
        "the first turn of all members",
        || Ok(first.settled()? >= ready),
    )?;
    Ok(joining)
}

fn usage(group: &[SuperProcess]) -> Result<Vec<Usage>> {
    group.iter().map(SuperProcess::usage).collect()
}

fn pongs(group: &[SuperProcess]) -> Result<BTreeMap<String, u64>> {
    let mut all = BTreeMap::new();
    for process in group {
        for (outcome, count) in process.pongs()? {
            *all.entry(outcome).or_default() += count;
        }
    }
    Ok(all)
}

fn measure(
    options: &Options,
    count: u64,
    group: &[SuperProcess],
    followers: &mut [FollowerProcess],
    idle: Usage,
) -> Result<Measurement> {
    let first = group.first().context("no super")?;
    let mut losses = || followers.iter_mut().map(FollowerProcess::losses).sum::<Result<u64>>();
    // While the followers connect, the machine is busy with handshakes and may miss answers. Members that were excluded
    // for that reason are reported separately. The measurement of processor time, pongs and rounds starts here.
    let (queue, streams) = (first.queue()?, group.iter().map(SuperProcess::streams).sum::<Result<u64>>()?);
    let (settled, disk_before) = (first.settled()?, first.disk_bytes()?);
    let (pongs_before, lost_before) = (pongs(group)?, losses()?);
    // No request reaches the API between the two readings, because its cost would count as that of the followers.
    let (before, since) = (usage(group)?, Instant::now());
    match options.stop_ms {
        Some(stop_ms) => saturate(options, group, Duration::from_millis(stop_ms)),
        None => std::thread::sleep(options.duration()),
    }
    let (after, seconds) = (usage(group)?, since.elapsed().as_secs_f64());
    let disk_bytes = first.disk_bytes()? - disk_before;
    if options.stop_ms.is_some() {
        // Followers that have left a stopped super must not count as down before they are back.
        let recovered = first.settled()? + 2 * FIRST_TURNS;
        try_until(ATTACH_TIMEOUT, "the supers to recover", || Ok(first.settled()? >= recovered))?;
    }
    let rounds = first.rounds(settled, first.settled()?)?;
    let mut pongs = pongs(group)?;
    pongs.iter_mut().for_each(|(outcome, count)| *count -= pongs_before.get(outcome).copied().unwrap_or(0));
    pongs.retain(|_, count| *count > 0);
    let peak_mib = group.iter().map(SuperProcess::peak_mib).collect::<Result<_>>()?;
    let lost = losses()? - lost_before;
    let mut trips = group.iter().map(SuperProcess::round_trips).collect::<Result<Vec<_>>>()?.concat();
    trips.sort_unstable_by(f64::total_cmp);
    let round_trip_p99 = trips.get((trips.len() * 99).div_ceil(100).saturating_sub(1)).copied().unwrap_or(0.0);
    let cpu_seconds = after.iter().zip(&before).map(|(after, before)| after.cpu_seconds() - before.cpu_seconds());
    let cpu_seconds = cpu_seconds.collect();
    let readings = [idle, before.into_iter().sum(), after.into_iter().sum()];
    let cost = Cost::of(readings, streams, seconds * 1_000.0 / options.round_ms as f64);
    Ok(Measurement {
        count,
        queue,
        streams,
        seconds,
        cpu_seconds,
        peak_mib,
        cost,
        disk_bytes,
        lost,
        rounds,
        pongs,
        round_trip_p99,
    })
}

/// Takes processor time from the supers, as a quota of a container does. Shorter rounds would not do: they also
/// overload the followers on this machine, which then really answer late.
fn saturate(options: &Options, group: &[SuperProcess], stop: Duration) {
    let since = Instant::now();
    while since.elapsed() < options.duration() {
        for (signal, time) in [(Signal::STOP, stop), (Signal::CONT, Duration::from_millis(options.run_ms))] {
            group.iter().for_each(|node| node.process.signal(signal));
            std::thread::sleep(time);
        }
    }
}
