//! Measures how long the two policy calls and the settlement of a round take in a large cluster.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use kernel::rules::rounds::calls::DecisionInputs;
use kernel::{Command, Settings};
use policy::Admitted;
use store::{Disk, Store};

use crate::cluster::{BenchCluster, DefaultPolicies, reading_names};
use crate::compared::ComparedPolicy;
use crate::figures::{Samples, print_head, print_target};

mod columns;

/// Rounds before the measurement, so that caches are warm and files have reached their usual size.
const WARM_UP: u32 = 5;

/// Number of consecutive calls to measure warm caches.
const WARM_CALLS: u32 = 200;

/// Length of a round, ms.
const ROUND_MS: u64 = 10_000;
/// Number of rounds that a checkpoint of a super covers.
pub(crate) const CHECKPOINT_ROUNDS: u64 = (raft::CHECKPOINT_DELAY.as_millis() as u64).div_ceil(ROUND_MS);

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of members in the queue.
    #[arg(long, default_value_t = 10_000)]
    members: u32,
    /// Number of measured rounds.
    #[arg(long, default_value_t = 200)]
    rounds: u32,
    /// Folder for the files. The benchmark measures the disk that contains it.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
    /// Limit of the history in bytes. With a small one, every commit deletes an old round.
    #[arg(long, default_value_t = 1 << 30)]
    history_max_bytes: u64,
    /// Also measure a cluster whose members send this number of changing readings, and compare the two.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=8))]
    readings: u8,
}

/// Durations of each step in all rounds.
#[derive(Default)]
struct Times {
    gather: Samples,
    wasm: Samples,
    native: Samples,
    native_with_copy: Samples,
    decide: Samples,
    apply: Samples,
    commit: Samples,
    settle: Samples,
    raw_append: Samples,
    differences: u32,
    /// Bytes that all settlements wrote.
    written: u64,
    /// Bytes per round if rounds share a checkpoint.
    written_with_checkpoints: u64,
    /// Number of additional calls, and their medians in WebAssembly and natively.
    warm_calls: u32,
    warm: (Duration, Duration),
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let policies = DefaultPolicies::admit()?;
    let dir = tempfile::tempdir_in(&options.dir)
        .with_context(|| format!("making a directory in {}", options.dir.display()))?;
    let path = dir.path().join("state.redb");
    let store = Store::open(&Disk::file(&path), options.history_max_bytes)?;
    let mut cluster = BenchCluster::new(store, options.members, &policies.initial_policies())?;
    let mut raw_file = OpenOptions::new().create(true).append(true).open(dir.path().join("plain"))?;
    let mut times = Times::default();
    // One more round than `WARM_UP`, because the members enter the queue only at the first settlement.
    for _ in 0..=WARM_UP {
        round(&mut cluster, &policies.reward, &policies.ban, &mut raw_file, &mut Times::default())?;
    }
    let history = cluster.store.history_bytes()?;
    for _ in 0..options.rounds {
        round(&mut cluster, &policies.reward, &policies.ban, &mut raw_file, &mut times)?;
    }
    let mut warm = Times { warm_calls: WARM_CALLS, ..Times::default() };
    round(&mut cluster, &policies.reward, &policies.ban, &mut raw_file, &mut warm)?;
    times.warm = warm.warm;
    let history = cluster.store.history_bytes()?.saturating_sub(history);
    times.written_with_checkpoints = written_with_checkpoints(&mut cluster, &policies, options.rounds)?;
    ensure!(
        cluster.state.members.queue.len() == options.members as usize,
        "some members left the queue, so the figures are invalid"
    );
    ensure!(times.differences == 0, "{} results differ from those of the native builds", times.differences);
    let mut is_met = print(options, &times, &path, history)?;
    if options.readings > 0 {
        is_met &= compare_readings(options, &policies, dir.path(), &mut raw_file, &times)?;
    }
    Ok(columns::compare(&mut cluster, &policies, options.rounds)? && is_met)
}

/// Repeats the rounds in a cluster with readings. Returns whether they are fast enough, compared with those `without`.
fn compare_readings(
    options: &Options,
    policies: &DefaultPolicies,
    dir: &Path,
    raw_file: &mut File,
    without: &Times,
) -> Result<bool> {
    let store = Store::open(&Disk::file(dir.join("readings.redb")), options.history_max_bytes)?;
    let settings = Settings { reading_names: reading_names(options.readings)?, ..Settings::default() };
    let mut cluster = BenchCluster::with_settings(store, options.members, &policies.initial_policies(), settings)?;

    for _ in 0..=WARM_UP {
        round(&mut cluster, &policies.reward, &policies.ban, raw_file, &mut Times::default())?;
    }
    let mut with = Times::default();
    for _ in 0..options.rounds {
        round(&mut cluster, &policies.reward, &policies.ban, raw_file, &mut with)?;
    }

    print_head(&format!("settling a round with {} readings", options.readings));
    with.settle.print("apply and commit");
    let [with_ms, without_ms] =
        [&with, without].map(|times| times.gather.ms(50) + times.decide.ms(50) + times.settle.ms(50));
    Ok(print_target("deciding and settling, against no readings", with_ms / without_ms, 1.5, "x"))
}

/// Settles rounds, and stores them only as often as a super does. Returns the bytes written per round.
fn written_with_checkpoints(cluster: &mut BenchCluster, policies: &DefaultPolicies, rounds: u32) -> Result<u64> {
    let (before, rounds) = (bytes_written()?, u64::from(rounds.max(1)).next_multiple_of(CHECKPOINT_ROUNDS));
    for round in 1..=rounds {
        cluster.settle(policies)?;
        if round % CHECKPOINT_ROUNDS == 0 {
            cluster.commit()?;
        }
    }
    Ok((bytes_written()? - before) / rounds)
}

/// Observes, decides, applies and commits one round.
fn round(
    cluster: &mut BenchCluster,
    reward: &Admitted,
    ban: &Admitted,
    raw_file: &mut File,
    times: &mut Times,
) -> Result<()> {
    let (report, partials) = cluster.observe()?;
    cluster.now_ms += ROUND_MS;
    let inputs = times.gather.time(|| DecisionInputs::gather(&cluster.state, report, partials, cluster.now_ms));
    let (ban, reward) =
        (ComparedPolicy::new(&ban.policy, times.warm_calls), ComparedPolicy::new(&reward.policy, times.warm_calls));
    let start = Instant::now();
    let (settle, _) = inputs.run(Some(&ban), Some(&reward), policy::engine_name());
    let decide = start.elapsed();
    let (ban, reward) = (ban.take_times(), reward.take_times());
    times.wasm.push(ban.wasm + reward.wasm);
    times.native.push(ban.native + reward.native);
    let native_time = ban.native + reward.native + ban.copying + reward.copying;
    times.native_with_copy.push(native_time);
    times.decide.push(decide.saturating_sub(native_time));
    times.differences += ban.differences + reward.differences;
    if times.warm_calls > 0 {
        times.warm = (ban.warm.0 + reward.warm.0, ban.warm.1 + reward.warm.1);
    }

    let before = bytes_written()?;
    let command = Command::Settle(Box::new(settle));
    let start = Instant::now();
    times.apply.time(|| cluster.apply(command))?;
    times.commit.time(|| cluster.commit())?;
    times.settle.push(start.elapsed());
    let bytes = bytes_written()? - before;
    times.written += bytes;
    let bytes = vec![0xa5; usize::try_from(bytes)?];
    times.raw_append.time(|| -> Result<()> {
        raw_file.write_all(&bytes)?;
        Ok(raw_file.sync_data()?)
    })
}

/// Bytes that this process has written.
fn bytes_written() -> Result<u64> {
    crate::process::io_counter("self", "wchar")
}

fn print(options: &Options, times: &Times, path: &Path, history: u64) -> Result<bool> {
    let rounds = u64::from(options.rounds.max(1));
    println!("{} members, {rounds} rounds, files in {}", options.members, options.dir.display());
    print_head("deciding a round");
    times.wasm.print("both policies, WebAssembly, all limits");
    times.native.print("both policies, natively");
    times.native_with_copy.print("  with a copy of the columns for each");
    let warm = (times.warm.0.as_secs_f64() * 1_000.0, times.warm.1.as_secs_f64() * 1_000.0);
    println!("  {:<46} {:>8.3}", "repeated calls, caches warm: WebAssembly", warm.0);
    println!("  {:<46} {:>8.3}", "repeated calls, caches warm: natively", warm.1);
    times.gather.print("reading the columns from the state (locked)");
    times.decide.print("whole decision: digests, calls, checks, deltas");
    print_head("settling a round");
    times.settle.print("apply and commit");
    times.apply.print("  apply");
    times.commit.print("  commit, durable");
    times.raw_append.print("plain append and fdatasync of the same bytes");
    println!(
        "\n  written per round: {} kB with a checkpoint every {CHECKPOINT_ROUNDS} rounds, as on a super",
        times.written_with_checkpoints / 1_000
    );
    println!(
        "  with one in every round: {} kB; of it history: {} kB",
        times.written / rounds / 1_000,
        history / rounds / 1_000
    );
    println!("  size of the file afterwards: {} MB", std::fs::metadata(path)?.len() / 1_000_000);
    println!("\ntargets");
    let targets = [
        print_target("both policies against native, caches warm", warm.0 / warm.1, 4.0, "x"),
        print_target("  in a round, with copied columns", times.wasm.ms(50) / times.native_with_copy.ms(50), 4.0, "x"),
        print_target("both policies, median", times.wasm.ms(50), 3.0, "ms"),
        print_target(
            "state and history written per member",
            times.written_with_checkpoints as f64 / f64::from(options.members),
            20.0,
            "B",
        ),
    ];
    Ok(targets.into_iter().all(|met| met))
}
