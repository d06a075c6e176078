//! Measures how time, memory and disk grow with the number of members. The followers are simulated.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use kernel::Command;
use kernel::rules::rounds::calls::DecisionInputs;
use raft::StateLock;
use store::{Disk, SpoolLocation, Store};

use crate::cluster::{BenchCluster, DefaultPolicies};
use crate::figures::{Samples, print_target};

const ROUNDS: usize = 5;
const HISTORY_BYTES: u64 = 1 << 30;
const COLUMNS: [&str; 8] =
    ["join ms", "round ms", "wait ms", "store ms", "snapshot ms", "restart ms", "peak MiB", "file MiB"];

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
    let [_, _, locked, ..] = *last;
    println!("\ntargets with {members} members");
    let mut met = print_target("  longest wait of a reader", locked, 100.0, "ms");
    for ((name, before), last) in COLUMNS.iter().zip(before).zip(last).filter(|((name, _), _)| **name != "wait ms") {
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
    let [mut join, mut round, mut locked, mut checkpoint, mut snapshot, mut restart]: [Samples; 6] = Default::default();
    let mut cluster = join.time(|| BenchCluster::new(open()?, members, &policies.initial_policies()))?;
    // The members enter the queue at the first settlement.
    settle_beside_reader(&mut cluster, policies)?;
    cluster.commit()?;
    for _ in 0..ROUNDS {
        let (duration, longest_wait) = settle_beside_reader(&mut cluster, policies)?;
        round.push(duration);
        locked.push(longest_wait);
        checkpoint.time(|| cluster.commit())?;
    }
    let last = cluster.store.round(cluster.state.rounds.settled)?.context("the last round is not stored")?;
    ensure!(last.slots.iter().all(|slot| slot.fault.is_none()), "a policy has failed: {:?}", last.slots);
    snapshot.time(|| anyhow::Ok(cluster.store.snapshot(&SpoolLocation::folder(folder.path()))?.1.read(0, 1)?))?;
    drop(cluster);
    ensure!(
        restart.time(|| open()?.load())?.members.queue.len() == members as usize,
        "members are missing after the restart"
    );
    let (peak_mib, file_mib) = (crate::process::peak_mib(std::process::id())?, (file.metadata()?.len() >> 20) as f64);
    Ok([
        join.ms(50),
        round.ms(50),
        locked.ms(100),
        checkpoint.ms(50),
        snapshot.ms(50),
        restart.ms(50),
        peak_mib,
        file_mib,
    ])
}

/// Decides and applies a round as a super does, while another thread reads the state. Returns the duration of the round
/// and the longest wait of the reader.
fn settle_beside_reader(cluster: &mut BenchCluster, policies: &DefaultPolicies) -> Result<(Duration, Duration)> {
    let (report, partials) = cluster.observe()?;
    cluster.now_ms += 10_000;
    let lock = StateLock::new(std::mem::take(&mut cluster.state));
    let settle = || {
        let began = Instant::now();
        let inputs = DecisionInputs::gather(&lock.read(), report, partials, cluster.now_ms);
        let (settle, _) = inputs.run(Some(&policies.ban.policy), Some(&policies.reward.policy), policy::engine_name());
        let mut update = lock.update_all_members();
        std::mem::swap(update.state(), &mut cluster.state);
        let applied = cluster.apply(Command::Settle(Box::new(settle)));
        std::mem::swap(update.state(), &mut cluster.state);
        update.finish(|_| applied).map(|()| began.elapsed())
    };
    let (running, ended) = std::sync::mpsc::channel::<()>();
    let mut longest_wait = Duration::ZERO;
    let duration = std::thread::scope(|scope| {
        let (lock, longest_wait, _running) = (&lock, &mut longest_wait, running);
        scope.spawn(move || {
            while ended.recv_timeout(Duration::from_millis(1)) == Err(std::sync::mpsc::RecvTimeoutError::Timeout) {
                let began = Instant::now();
                drop(lock.read());
                *longest_wait = began.elapsed().max(*longest_wait);
            }
        });
        settle()
    })?;
    cluster.state = lock.read().clone();
    Ok((duration, longest_wait))
}
