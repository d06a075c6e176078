//! Measures whether pages get slower as outages pile up, and what recording outages adds to a settlement.

use std::hint::black_box;
use std::path::Path;

use anyhow::{Result, ensure};
use clap::Args;
use kernel::policies::calls::DecisionInputs;
use kernel::{Command, FeatureLevel, Settings};
use routes::explain::{Reader, explain};
use routes::outages::recent::Recent;
use store::{Disk, Store};
use supernode::outages::Selection;

use crate::cluster::{BenchCluster, DefaultPolicies};
use crate::figures::{Samples, print_head, print_target};
use crate::settle::CHECKPOINT_ROUNDS;

/// One member in a hundred misses a round, so each has about one outage a day.
const ROUND_MS: u64 = 900_000;
const FEW_DAYS: u64 = 3;
const READS: usize = 30;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of members.
    #[arg(long, default_value_t = 10_000)]
    members: u32,
    /// Days of outages that are compared with three days.
    #[arg(long, default_value_t = 30)]
    days: u64,
    /// Number of measured checkpoints.
    #[arg(long, default_value_t = 50)]
    checkpoints: u32,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let (policies, dir) = (DefaultPolicies::admit()?, tempfile::tempdir()?);
    let create = |name, level, days| after_days(&dir.path().join(name), level, days, options, &policies);
    let mut without = create("without.redb", FeatureLevel::SEVEN, FEW_DAYS)?;
    let mut short = create("short.redb", FeatureLevel::NEWEST, FEW_DAYS)?;
    let long = create("long.redb", FeatureLevel::NEWEST, options.days)?;

    let [mut first_short, mut first_long, mut node_short, mut node_long, mut before, mut after] =
        std::array::from_fn(|_| Samples::default());
    for at in 0..READS {
        first_short.time(|| read_first_page(&short))?;
        first_long.time(|| read_first_page(&long))?;
        node_short.time(|| read_node_page(&short, at))?;
        node_long.time(|| read_node_page(&long, at))?;
    }
    for _ in 0..options.checkpoints {
        settle_checkpoint(&mut without, &policies, &mut before)?;
        settle_checkpoint(&mut short, &policies, &mut after)?;
    }

    print_head(&format!("{} members, without HTTP", options.members));
    first_short.print(&format!("first page's outages and bars, {FEW_DAYS} days"));
    first_long.print(&format!("  {} days", options.days));
    node_short.print(&format!("a node's explanation, {FEW_DAYS} days"));
    node_long.print(&format!("  {} days", options.days));
    before.print("settling a round, at a level without outages");
    after.print("  with outages");
    println!("\ntargets");
    let targets = [
        print_target("first page, against three days", first_long.ms(50) / first_short.ms(50), 2.0, "x"),
        print_target("a node's page, against three days", node_long.ms(50) / node_short.ms(50), 2.0, "x"),
        print_target("settling, against no outages", after.ms(50) / before.ms(50), 1.1, "x"),
    ];
    Ok(targets.into_iter().all(|met| met))
}

fn after_days(
    path: &Path,
    level: FeatureLevel,
    days: u64,
    options: &Options,
    policies: &DefaultPolicies,
) -> Result<BenchCluster> {
    let store = Store::open(&Disk::file(path), 1 << 30)?;
    let settings = Settings { interval_ms: ROUND_MS, ..Settings::default() };
    let rounds = settings.rounds_in_days(days);
    let mut cluster = BenchCluster::at_level(store, options.members, &policies.initial_policies(), settings, level)?;
    for round in 1..=rounds {
        cluster.settle(policies)?;
        if round % 24 == 0 || round == rounds {
            cluster.commit()?;
        }
    }
    Ok(cluster)
}

fn read_first_page(BenchCluster { state, store, .. }: &BenchCluster) -> Result<()> {
    let mut selection = Selection::new(false);
    state.members.iter().for_each(|(node, member)| selection.add(node, member));
    let recent = Recent::read(&selection.into_reader(state), store)?.into_view(state);
    ensure!(!recent.groups.is_empty(), "there was no outage; use more members");
    black_box((serde_json::to_vec(&recent)?, store.presence_days()?));
    Ok(())
}

fn read_node_page(BenchCluster { state, store, .. }: &BenchCluster, at: usize) -> Result<()> {
    let Some(node) = state.queue.iter().cycle().nth(at) else { return Ok(()) };
    let reader = Reader { caller: Default::default(), shows_addresses: false, shows_others: true };
    let outlook = Default::default();
    black_box(serde_json::to_vec(&explain(state, store, *node, None, &outlook, Default::default(), reader)?)?);
    Ok(())
}

/// Adds the time per round that applying and storing the rounds of one checkpoint takes.
fn settle_checkpoint(cluster: &mut BenchCluster, policies: &DefaultPolicies, times: &mut Samples) -> Result<()> {
    let mut total = std::time::Duration::ZERO;
    for round in 1..=CHECKPOINT_ROUNDS {
        let (report, partials) = cluster.observe()?;
        cluster.now_ms += ROUND_MS;
        let inputs = DecisionInputs::gather(&cluster.state, report, partials, cluster.now_ms);
        let (settle, _) = inputs.run(Some(&policies.ban.policy), Some(&policies.reward.policy), policy::engine_name());
        let start = std::time::Instant::now();
        cluster.apply(Command::Settle(Box::new(settle)))?;
        if round == CHECKPOINT_ROUNDS {
            cluster.commit()?;
        }
        total += start.elapsed();
    }
    times.push(total / u32::try_from(CHECKPOINT_ROUNDS)?);
    Ok(())
}
