//! Restarts the supers while all followers keep dialling, and counts the rounds until all are back.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};
use test_cluster::kit::try_until;

use super::{ATTACH_TIMEOUT, Options};
use crate::figures::print_target;
use crate::process::{SuperProcess, Usage};

const TARGET_ROUNDS: f64 = 10.0;
/// The benchmark gives up after the time of this many rounds.
const MAX_ROUNDS: u32 = 60;
/// Time between two comparisons of a super's processor time with its limit.
const THROTTLE_STEP: Duration = Duration::from_millis(10);
/// A super cannot save more than its share of this time for later, as with the quota of a container.
const QUOTA_PERIOD: Duration = Duration::from_millis(100);

/// Returns whether all targets were met. Each super may use `cores` from the moment at which its API answers.
pub(super) fn measure(options: &Options, group: &mut [SuperProcess], count: u64, cores: f64) -> Result<bool> {
    let round = Duration::from_millis(options.round_ms);
    // A super applies its log after it starts, so earlier rounds can look new. The one in progress may still be settled.
    let mut settled = group.first().context("no super")?.settled()? + 1;
    group.iter_mut().for_each(|node| node.process.end());
    // By then, every follower has noticed the loss.
    std::thread::sleep(round);
    group.iter_mut().try_for_each(|node| node.start_again(options.binary.as_deref()))?;
    let (first, is_over) = (group.first().context("no super")?, &AtomicBool::new(false));
    try_until(ATTACH_TIMEOUT, "the supers to start", || Ok(first.settled().is_ok()))?;
    println!("\nrestart with {cores} cores for each super");
    let (since, mut down, mut is_back) = (Instant::now(), 0, false);
    std::thread::scope(|scope| {
        for pid in group.iter().map(|node| node.process.id()) {
            scope.spawn(move || throttle(pid, cores, is_over).map_err(|error| eprintln!("no limit: {error:#}")));
        }
        while !is_back && since.elapsed() < round * MAX_ROUNDS {
            std::thread::sleep(round / 2);
            // An overloaded super may not answer.
            for one in first.settled().and_then(|last| first.rounds(settled, last)).unwrap_or_default() {
                settled += 1;
                let (seconds, suspect) = (since.elapsed().as_secs_f64(), if one.suspect { ", suspect" } else { "" });
                println!("  {seconds:>6.1} s: {} up, {} down, {} unknown{suspect}", one.up, one.down, one.unknown);
                down += if one.suspect { 0 } else { one.down };
                is_back |= one.up >= count;
            }
        }
        is_over.store(true, Ordering::Relaxed);
    });
    // An overloaded super settles fewer rounds, so the time counts.
    let rounds = if is_back { since.elapsed().div_duration_f64(round) } else { f64::INFINITY };
    println!("\ntargets");
    Ok(print_target("rounds until all members are up", rounds, TARGET_ROUNDS, "")
        & print_target("members down in trusted rounds", down as f64, 0.0, ""))
}

/// Stops a process whenever it has used more than its share. Unlike a cgroup, this needs no privileges.
fn throttle(pid: u32, cores: f64, is_over: &AtomicBool) -> Result<()> {
    let process = Pid::from_raw(pid.try_into()?).context("no process")?;
    let (mut used, mut at, mut credit) = (Usage::of(pid)?.cpu_seconds(), Instant::now(), 0.0_f64);
    while !is_over.load(Ordering::Relaxed) {
        std::thread::sleep(THROTTLE_STEP);
        let (now_used, now) = (Usage::of(pid)?.cpu_seconds(), Instant::now());
        credit =
            (credit + (now - at).as_secs_f64() * cores - (now_used - used)).min(QUOTA_PERIOD.as_secs_f64() * cores);
        (used, at) = (now_used, now);
        kill_process(process, if credit < 0.0 { Signal::STOP } else { Signal::CONT })?;
    }
    Ok(kill_process(process, Signal::CONT)?)
}
