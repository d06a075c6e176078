//! Measures the disk space that history takes, by table, and the days that its default limit holds: with simulated
//! members on the internet, and with real followers on three supers.

pub(crate) mod network;
mod records;

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use kernel::FeatureLevel;
use store::{Backup, Disk, KEYFRAME_ROUNDS, Store, TableUsage};
use test_cluster::kit::try_until;

use self::records::{BODY_BYTES, RecordSource};
use crate::cluster::DefaultPolicies;
use crate::figures::{print_minimum, print_target};
use crate::followers::{ATTACH_TIMEOUT, FollowerProcess, wait_for_first_turns};
use crate::process::{AS_NODE, SuperProcess};
use network::{Network, PongData};

/// The parts of history, and the numbers of their tables.
const PARTS: [(&str, &[&str]); 6] = [
    ("commands, with partial reports", &["20", "70", "79"]),
    ("rounds", &["21"]),
    ("columns of rounds", &["22"]),
    ("subtotals of earnings", &["35", "36"]),
    ("moves, bans and ledger lines", &["23", "24", "25", "26", "27", "34"]),
    ("keyframes", &["28", "71", "78"]),
];
/// Rounds before a measurement, in which the members enter the queue and the supers' grace periods end.
const WARM_UP_ROUNDS: u64 = 15;
/// Number of members whose month is simulated, to see how much a keyframe grows with their uptimes.
const AGEING_MEMBERS: u32 = 128;
/// Uptimes are stored by hour and day, so long rounds make a cluster old with less work.
const AGEING_ROUND_MS: u64 = 900_000;
/// A large cluster varies less, so its measurement ends after this many answers, but not before a subtotal of earnings.
const MEASURED_ANSWERS: u64 = 250_000;
const SUBTOTAL_MS: u64 = 900_000;
const RECORD_LIFETIME_MS: u64 = 600_000;
const DAY_MS: u64 = 86_400_000;
/// A month, and the time to audit its payout. The default limit must hold that for up to [`TARGET_MEMBERS`].
const TARGET_DAYS: f64 = 45.0;
const TARGET_MEMBERS: u32 = 200;
/// Most bytes that one reading may add for each member and round.
const READING_BYTES: f64 = 4.0;
const GIB: f64 = (1_u64 << 30) as f64;
const NEWEST: i64 = FeatureLevel::NEWEST.0 as i64;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Numbers of simulated members.
    #[arg(long, value_delimiter = ',', default_values_t = [TARGET_MEMBERS, 10_000])]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    members: Vec<u32>,
    /// Length of a simulated round, ms.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(10_000..=900_000))]
    interval_ms: u64,
    /// Number of simulated records a day.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(..=1_000_000))]
    records: u64,
    /// Simulated members send 0 with their pongs instead of their uptime, as with a health command.
    #[arg(long)]
    constant_data: bool,
    /// Also simulate members that send this number of changing readings, and compare them with members that send only 0.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=8))]
    readings: u8,
    /// Age of the cluster for the size of keyframes, in days. They have each member's uptime of a month.
    #[arg(long, default_value_t = 31)]
    days: u64,
    /// Feature level of the simulated cluster.
    #[arg(long, default_value_t = FeatureLevel::NEWEST.0, value_parser = clap::value_parser!(u32).range(1..=NEWEST))]
    level: u32,
    /// Number of real followers; 0 measures none.
    #[arg(long, default_value_t = 0)]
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

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let policies = DefaultPolicies::with_ban_config(config::builtin::BAN.config)?;
    let ageing = keyframe_growth(options, &policies)?;
    println!(
        "three supers, rounds of {} ms, {} records of {BODY_BYTES} bytes a day",
        options.interval_ms, options.records
    );
    println!("in {} days, a keyframe grows by {ageing:.0} bytes per member", options.days);

    let mut met = true;
    for &members in &options.members {
        let data = if options.constant_data { PongData::Zero } else { PongData::Uptime };
        let (daily_limit, _) = simulate(options, &policies, members, data, ageing)?;
        let days = config::DEFAULT_HISTORY_BYTES as f64 / daily_limit;
        println!(
            "  with {members} nodes, the default history holds {days:.1} days; {TARGET_DAYS} days need {:.2} GiB",
            TARGET_DAYS * daily_limit / GIB
        );
        if members <= TARGET_MEMBERS {
            met &= print_minimum(&format!("default history against {TARGET_DAYS} days"), days / TARGET_DAYS, 1.0);
        }
        if options.readings > 0 {
            met &= compare_readings(options, &policies, members, ageing)?;
        }
    }

    if options.followers > 0 {
        let dir = tempfile::tempdir_in(&options.dir)
            .with_context(|| format!("making a directory in {}", options.dir.display()))?;
        print_shares(&format!("{} real followers", options.followers), &real(options, dir.path())?);
    }
    Ok(met)
}

/// Prints what readings add to history, and returns whether that meets the target.
fn compare_readings(options: &Options, policies: &DefaultPolicies, members: u32, ageing: f64) -> Result<bool> {
    let (_, without) = simulate(options, policies, members, PongData::Zero, ageing)?;
    let (daily_limit, with) = simulate(options, policies, members, PongData::Readings(options.readings), ageing)?;

    let days = config::DEFAULT_HISTORY_BYTES as f64 / daily_limit;
    println!("  with {members} nodes and {} readings, the default history holds {days:.1} days", options.readings);
    let target = READING_BYTES * f64::from(options.readings);
    Ok(print_target("readings, per member and round", (with - without) / f64::from(members), target, "B"))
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
    let mut network =
        Network::new(store, AGEING_MEMBERS, policies, FeatureLevel(options.level), PongData::Uptime, AGEING_ROUND_MS)?;
    let day_rounds = DAY_MS / AGEING_ROUND_MS;
    let mut keyframe_after = |rounds: u64| {
        for round in 1..=rounds {
            network.settle(policies)?;
            if round % day_rounds == 0 || round == rounds {
                network.cluster.commit()?;
            }
        }
        let store = &network.cluster.store;
        let index = store.store_keyframe()?.context("the state is too large for a keyframe")?;
        anyhow::Ok(store.packed_state(index)?.context("the keyframe is not stored")?.1.len() as f64)
    };
    let young = keyframe_after(2)?;
    Ok((keyframe_after(options.days * day_rounds)? - young) / f64::from(AGEING_MEMBERS))
}

/// Prints the shares, and returns the part of `history.max_bytes` that one day needs, and the bytes of a round. `ageing`
/// is the result of [`keyframe_growth`].
fn simulate(
    options: &Options,
    policies: &DefaultPolicies,
    members: u32,
    data: PongData,
    ageing: f64,
) -> Result<(f64, f64)> {
    let store = Store::open(&Disk::memory(), u64::MAX)?;
    let mut network = Network::new(store, members, policies, FeatureLevel(options.level), data, options.interval_ms)?;
    let mut source = RecordSource::install(&mut network.cluster)?;
    (0..WARM_UP_ROUNDS).try_for_each(|_| network.settle(policies))?;

    // An old cluster has all the certificates that it may keep.
    for _ in 0..network.cluster.state.settings.active.certificates.min(options.records * options.days) {
        network.cluster.now_ms += 1;
        source.add(&mut network.cluster, 1)?;
    }
    network.cluster.commit()?;
    let (start_tables, start_bytes) = size_with_keyframe(&network.cluster.store)?;

    let rounds = (MEASURED_ANSWERS / u64::from(members)).clamp(SUBTOTAL_MS / options.interval_ms, KEYFRAME_ROUNDS);
    let records_until = |round: u64| round * options.interval_ms * options.records / DAY_MS;
    for round in 0..rounds {
        for _ in records_until(round)..records_until(round + 1) {
            source.add(&mut network.cluster, RECORD_LIFETIME_MS)?;
        }
        network.settle(policies)?;
        network.cluster.commit()?;
    }

    let store = &network.cluster.store;
    let tables = store.table_usage()?;
    let usage = store.history_usage()?;
    let (end_tables, end_bytes) = size_with_keyframe(store)?;

    let mut result = shares(&start_tables, &tables, u64::from(members) * rounds);
    let [.., young] = shares(&tables, &end_tables, u64::from(members) * KEYFRAME_ROUNDS);
    let aged = ageing / KEYFRAME_ROUNDS as f64;
    let [.., keyframes] = &mut result;
    *keyframes = Share { rows: young.rows + aged, pages: young.pages + aged };
    print_shares(&format!("{members} members, {rounds} rounds"), &result);

    let keyframe_bytes = (end_bytes - usage.bytes) as f64 + ageing * f64::from(members);
    let round_bytes = (usage.bytes - start_bytes) as f64 / rounds as f64 + keyframe_bytes / KEYFRAME_ROUNDS as f64;
    println!("  a round counts {round_bytes:.0} bytes, without moves and bans");
    Ok((round_bytes * DAY_MS as f64 / options.interval_ms as f64 * 100.0 / usage.share_percent as f64, round_bytes))
}

/// Stores a keyframe. Returns the tables, and the bytes that count towards the limit of rounds.
fn size_with_keyframe(store: &Store) -> Result<(Tables, u64)> {
    store.store_keyframe()?.context("the state is too large for a keyframe")?;
    Ok((store.table_usage()?, store.history_usage()?.bytes))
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
    store.restore_backup(&Backup::read(File::open(file)?)?, &())?;
    Ok((store.load()?.rounds.settled.0, store.table_usage()?))
}

fn print_shares(title: &str, shares: &Shares) {
    println!("\n{title:<34} {:>8} {:>8}   bytes per member and round", "rows", "pages");
    let mut sum = Share::default();
    for ((name, _), Share { rows, pages }) in PARTS.iter().zip(shares) {
        println!("  {name:<32} {rows:>8.2} {pages:>8.2}");
        sum = Share { rows: sum.rows + rows, pages: sum.pages + pages };
    }
    println!("  {:<32} {:>8.2} {:>8.2}", "all", sum.rows, sum.pages);
}
