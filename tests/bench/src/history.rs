//! Measures the disk space that history takes per member and round, by table: with simulated members on the internet,
//! and with real followers on three supers.

pub(crate) mod network;

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use kernel::FeatureLevel;
use network::{Network, PongData, ROUND_MS};
use store::{Backup, Disk, KEYFRAME_ROUNDS, Store, TableUsage};
use test_cluster::kit::try_until;

use crate::cluster::DefaultPolicies;
use crate::figures::Samples;
use crate::followers::{ATTACH_TIMEOUT, FollowerProcess, wait_for_first_turns};
use crate::process::{AS_NODE, SuperProcess};

/// The parts of history, and the numbers of their tables. The first three get a row in every round.
const PARTS: [(&str, &[&str]); 6] = [
    ("commands, with partial reports", &["20", "70"]),
    ("rounds", &["21"]),
    ("columns of rounds", &["22"]),
    ("subtotals of earnings", &["35", "36"]),
    ("moves, bans and ledger lines", &["23", "24", "25", "26", "27", "34"]),
    ("keyframes", &["28", "71"]),
];
const PARTS_OF_EVERY_ROUND: usize = 3;
/// Rounds before a measurement, in which the members enter the queue and the supers' grace periods end.
const WARM_UP_ROUNDS: u64 = 15;
/// Number of members whose month is simulated, to see how much a keyframe grows with their uptimes.
const AGEING_MEMBERS: u32 = 128;
const DAY_ROUNDS: u64 = 86_400_000 / ROUND_MS;
const NEWEST: i64 = FeatureLevel::NEWEST.0 as i64;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of simulated members.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(10..=1_000_000))]
    members: u32,
    /// Simulated hours that are measured, with rounds of 60 s.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..))]
    hours: u64,
    /// Age of the cluster for the size of keyframes, in days. They have each member's uptime of a month.
    #[arg(long, default_value_t = 31)]
    days: u64,
    /// Feature level of the simulated cluster.
    #[arg(long, default_value_t = FeatureLevel::NEWEST.0, value_parser = clap::value_parser!(u32).range(1..=NEWEST))]
    level: u32,
    /// Number of real followers; 0 measures none.
    #[arg(long, default_value_t = 2_000)]
    followers: u64,
    /// Number of measured rounds with real followers.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// Length of a round with real followers, ms.
    #[arg(long, default_value_t = 2_000)]
    round_ms: u64,
    /// Path of the pingward binary for the real supers. Default: the version that this command was built with.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Folder for the files.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
}

/// Bytes per member and round.
#[derive(Clone, Copy, Default)]
struct Share {
    rows: f64,
    pages: f64,
}

/// The share of each of the [`PARTS`].
type Shares = [Share; PARTS.len()];
type Tables = BTreeMap<String, TableUsage>;

/// Runs the benchmark.
pub(crate) fn run(options: &Options) -> Result<()> {
    let policies = DefaultPolicies::with_ban_config(config::builtin::BAN.config)?;
    let dir = tempfile::tempdir_in(&options.dir)
        .with_context(|| format!("making a directory in {}", options.dir.display()))?;
    let ageing = keyframe_growth(options, &policies)?;
    println!("in {} days, a keyframe grows by {ageing:.0} bytes per member", options.days);
    let with_uptimes = simulate(options, &policies, PongData::Uptime, ageing, &dir.path().join("uptimes.redb"))?;
    let without_data = simulate(options, &policies, PongData::Zero, ageing, &dir.path().join("plain.redb"))?;
    print_shares("with uptimes, as by default", &with_uptimes);
    print_shares("with 0 from a health command", &without_data);
    if options.followers > 0 {
        // A short run has too few periodic rows and outages, so those parts are from the simulation.
        let mut shares = with_uptimes;
        shares.iter_mut().zip(real(options, dir.path())?).take(PARTS_OF_EVERY_ROUND).for_each(|(to, real)| *to = real);
        let title = format!("{} real followers", options.followers);
        print_shares(&title, &shares);
    }
    Ok(())
}

fn shares(before: &Tables, after: &Tables, member_rounds: u64) -> Shares {
    PARTS.map(|(_, numbers)| {
        let growth = |bytes: fn(&TableUsage) -> u64| {
            let sum = |tables: &Tables| {
                let of_part = tables.iter().filter(|(name, _)| numbers.iter().any(|number| name.starts_with(number)));
                of_part.map(|(_, usage)| bytes(usage)).sum::<u64>() as f64
            };
            (sum(after) - sum(before)) / member_rounds as f64
        };
        Share { rows: growth(|usage| usage.row_bytes), pages: growth(|usage| usage.page_bytes) }
    })
}

/// The bytes per member that a keyframe gains while a cluster gets older.
fn keyframe_growth(options: &Options, policies: &DefaultPolicies) -> Result<f64> {
    let store = Store::open(&Disk::memory(), 16 << 20)?;
    let mut network = Network::new(store, AGEING_MEMBERS, policies, FeatureLevel(options.level), PongData::Uptime)?;
    let mut keyframe_after = |rounds: u64| {
        for round in 1..=rounds {
            network.settle(policies)?;
            if round % DAY_ROUNDS == 0 || round == rounds {
                network.cluster.commit()?;
            }
        }
        let store = &network.cluster.store;
        let index = store.store_keyframe()?.context("the state is too large for a keyframe")?;
        anyhow::Ok(store.packed_state(index)?.context("the keyframe is not stored")?.1.len() as f64)
    };
    let young = keyframe_after(WARM_UP_ROUNDS + options.hours * DAY_ROUNDS / 24)?;
    Ok((keyframe_after(options.days * DAY_ROUNDS)? - young) / f64::from(AGEING_MEMBERS))
}

/// `ageing` is the result of [`keyframe_growth`].
fn simulate(options: &Options, policies: &DefaultPolicies, data: PongData, ageing: f64, file: &Path) -> Result<Shares> {
    let store = Store::open(&Disk::file(file), u64::MAX)?;
    let mut network = Network::new(store, options.members, policies, FeatureLevel(options.level), data)?;
    let (rounds, mut commits) = (options.hours * DAY_ROUNDS / 24, Samples::default());
    let mut sizes_after = |rounds: u64| {
        for _ in 0..rounds {
            network.settle(policies)?;
            commits.time(|| network.cluster.commit())?;
        }
        let store = &network.cluster.store;
        anyhow::Ok((store.table_usage()?, store.history_bytes()?, file.metadata()?.blocks() * 512))
    };
    let (before, after) = (sizes_after(WARM_UP_ROUNDS)?, sizes_after(rounds)?);
    let member_rounds = u64::from(options.members) * rounds;
    let mut result = shares(&before.0, &after.0, member_rounds);
    println!(
        "{} members, {rounds} rounds without a keyframe: {} kB in pages, {} kB counted for history.max_bytes, {} kB \
         more in the file; median commit {:.1} ms",
        options.members,
        (result.iter().map(|share| share.pages).sum::<f64>() * member_rounds as f64) as u64 / 1_000,
        (after.1 - before.1) / 1_000,
        after.2.saturating_sub(before.2) / 1_000,
        commits.ms(50),
    );
    let store = &network.cluster.store;
    store.store_keyframe()?.context("the state is too large for a keyframe")?;
    let [.., young] = shares(&after.0, &store.table_usage()?, u64::from(options.members) * KEYFRAME_ROUNDS);
    let rows = young.rows + ageing / KEYFRAME_ROUNDS as f64;
    let [.., keyframes] = &mut result;
    *keyframes = Share { rows, pages: rows * young.pages / young.rows };
    Ok(result)
}

/// Compares two backups of a running group, because a super locks its file.
fn real(options: &Options, dir: &Path) -> Result<Shares> {
    let group = SuperProcess::group(options.binary.as_deref(), dir, options.round_ms, 3)?;
    let first = group.first().context("no super")?;
    let _followers = FollowerProcess::start(options.followers, &group)?;
    wait_for_first_turns(first, options.followers, options.round_ms)?;
    let (start, before) = backup(dir, "before")?;
    let timeout = ATTACH_TIMEOUT + Duration::from_millis(options.rounds * options.round_ms);
    try_until(timeout, "the rounds", || Ok(first.settled()? >= start + options.rounds))?;
    let (end, after) = backup(dir, "after")?;
    let up: u64 = first.rounds(start, end)?.iter().map(|round| round.up).sum();
    let member_rounds = options.followers * (end - start);
    ensure!(up * 10 >= member_rounds * 9, "only {up} of {member_rounds} answers counted; raise --round-ms");
    Ok(shares(&before, &after, member_rounds))
}

/// The last round and the tables of the first super.
fn backup(dir: &Path, name: &str) -> Result<(u64, Tables)> {
    let file = dir.join(name);
    let mut command = std::process::Command::new(std::env::current_exe()?);
    command.env(AS_NODE, "1").args(["cluster", "backup"]).arg(&file).arg("--config").arg(dir.join("super-1/node.toml"));
    let output = command.output()?;
    ensure!(output.status.success(), "the backup failed: {}", String::from_utf8_lossy(&output.stderr));
    let store = Store::open(&Disk::memory(), u64::MAX)?;
    store.restore_backup(&Backup::read(File::open(file)?)?)?;
    Ok((store.load()?.meta.settled.0, store.table_usage()?))
}

fn print_shares(title: &str, shares: &Shares) {
    println!("\n{title:<34} {:>8} {:>8}   bytes per member and round", "rows", "pages");
    let mut sum = Share::default();
    for ((name, _), Share { rows, pages }) in PARTS.iter().zip(shares) {
        println!("  {name:<32} {rows:>8.2} {pages:>8.2}");
        sum = Share { rows: sum.rows + rows, pages: sum.pages + pages };
    }
    let month_gib = sum.pages * 10_000.0 * (30 * DAY_ROUNDS) as f64 / f64::from(1 << 30);
    println!("  {:<32} {:>8.2} {:>8.2}   30 days of 10,000 members: {month_gib:.2} GiB", "all", sum.rows, sum.pages);
}
