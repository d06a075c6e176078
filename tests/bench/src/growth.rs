//! Measures how time, memory and disk grow with the number of members. The followers are simulated.

use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use kernel::columns::DecisionInputs;
use kernel::command::Command;
use store::{Disk, SpoolLocation, Store};

use crate::cluster::{BenchCluster, DefaultPolicies};
use crate::figures::{Samples, print_target};

const ROUNDS: usize = 5;
const HISTORY_BYTES: u64 = 1 << 30;
const COLUMNS: [&str; 7] = ["join ms", "round ms", "locked ms", "snapshot ms", "restart ms", "peak MiB", "file MiB"];

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Numbers of members, ascending.
    #[arg(long, value_delimiter = ',', default_values_t = [10_000, 100_000, 1_000_000])]
    members: Vec<u32>,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let (policies, mut rows) = (DefaultPolicies::admit()?, Vec::new());
    println!("{:>9}{}", "members", COLUMNS.map(|name| format!("{name:>13}")).concat());
    for &members in &options.members {
        let row = measure(members, &policies)?;
        println!("{members:>9}{}", row.map(|value| format!("{value:>13.1}")).concat());
        rows.push((members, row));
    }
    let [.., (fewer, before), (members, last)] = rows.as_slice() else { return Ok(true) };
    let [_, round, locked, ..] = *last;
    let mut met = print_target(&format!("a round with {members} members"), round, 2_000.0, "ms");
    met &= print_target("  readers wait for it", locked, 100.0, "ms");
    for ((name, before), last) in COLUMNS.iter().zip(before).zip(last) {
        // Caches and sorting make a member of a larger cluster somewhat more expensive.
        let growth = last / before * f64::from(*fewer) / f64::from(*members);
        met &= print_target(&format!("  {name} per member, against {fewer}"), growth, 2.0, "x");
    }
    Ok(met)
}

fn measure(members: u32, policies: &DefaultPolicies) -> Result<[f64; COLUMNS.len()]> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("state.redb");
    let open = || Store::open(&Disk::file(&file), HISTORY_BYTES);
    let [mut join, mut round, mut locked, mut snapshot, mut restart]: [Samples; 5] = Default::default();
    let mut cluster = join.time(|| BenchCluster::new(open()?, members, &policies.initial_policies()))?;
    for _ in 0..ROUNDS {
        let (report, partials) = cluster.observe()?;
        cluster.now_ms += 10_000;
        let began = Instant::now();
        let inputs = DecisionInputs::gather(&cluster.state, report, partials, cluster.now_ms);
        let (settle, _) = inputs.run(Some(&policies.ban.policy), Some(&policies.reward.policy), policy::engine_name());
        locked.time(|| cluster.apply(Command::Settle(Box::new(settle))))?;
        cluster.commit()?;
        round.push(began.elapsed());
    }
    let last = cluster.store.round(cluster.state.meta.settled)?.context("the last round is not stored")?;
    ensure!(last.slots.iter().all(|slot| slot.fault.is_none()), "a policy has failed: {:?}", last.slots);
    snapshot.time(|| anyhow::Ok(cluster.store.snapshot(&SpoolLocation::folder(folder.path()))?.1.read(0, 1)?))?;
    drop(cluster);
    ensure!(restart.time(|| open()?.load())?.queue.len() == members as usize, "members are missing after the restart");
    let (peak_mib, file_mib) = (crate::process::peak_mib(std::process::id())?, (file.metadata()?.len() >> 20) as f64);
    Ok([join.ms(50), round.ms(50), locked.ms(50), snapshot.ms(50), restart.ms(50), peak_mib, file_mib])
}
