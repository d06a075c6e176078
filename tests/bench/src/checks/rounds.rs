//! Whole rounds of a super with real followers: pings, checks, policies and the settlement.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::{Options, config_sections};
use crate::figures::print_target;
use crate::followers::{FollowerProcess, wait_for_first_turns};
use crate::process::{Round, SuperProcess};

/// The measured rounds of one super.
struct Measurement {
    cores: f64,
    rounds: Vec<Round>,
}

/// `port` is that of the followers' services. Returns whether all targets were met.
pub(super) fn run(options: &Options, port: u16, dir: &Path) -> Result<bool> {
    let mut without_checks = vec![("off", None, "")];
    without_checks.extend(options.baseline.as_deref().map(|binary| ("baseline", Some(binary), "")));
    println!("\na super with {} real followers, share of one core", options.members);
    let off = measure(options, &without_checks, port, dir)?;
    let enforced = measure(options, &[("enforce", None, &config_sections())], port, dir)?;
    let mut met = true;
    if let [off, baseline] = off.as_slice() {
        // Two supers of the same release differ by a few percent.
        met &= print_target("off against the baseline", off.cores / baseline.cores, 1.05, "x");
    }
    for Measurement { cores, rounds } in enforced {
        let missing: u64 = rounds.iter().map(|round| u64::from(options.members).saturating_sub(round.passed)).sum();
        met &= print_target("enforce, over HTTP: cores", cores, 1.0, "");
        met &= print_target("enforce: checks that did not pass", missing as f64, 0.0, "");
    }
    Ok(met)
}

/// Measures supers at the same time, so that a change of the machine's speed affects all. Each has a name, a binary
/// unless it is this program, and further sections of its config.
fn measure(
    options: &Options,
    supers: &[(&str, Option<&Path>, &str)],
    port: u16,
    dir: &Path,
) -> Result<Vec<Measurement>> {
    let mut running = Vec::new();
    for (name, binary, sections) in supers {
        let dir = dir.join(name);
        std::fs::create_dir(&dir)?;
        let node = SuperProcess::alone(*binary, &dir, options.round_ms, sections)?;
        let followers = FollowerProcess::with_services(options.members.into(), std::slice::from_ref(&node), port)?;
        wait_for_first_turns(&node, options.members.into(), options.round_ms)?;
        running.push((followers, node));
    }
    let before = running.iter().map(|(_, node)| Ok((node.settled()?, node.cpu_seconds()?)));
    let (before, since) = (before.collect::<Result<Vec<_>>>()?, Instant::now());
    // This time has each part of a round equally often, wherever in a round it begins.
    std::thread::sleep(Duration::from_millis(options.round_ms) * options.rounds);
    let mut measurements = Vec::new();
    for (((_, node), (settled, cpu)), (name, ..)) in running.iter().zip(before).zip(supers) {
        let cores = (node.cpu_seconds()? - cpu) / since.elapsed().as_secs_f64();
        let rounds = node.rounds(settled, node.settled()?)?;
        ensure!(!rounds.is_empty(), "{name}: no round was settled; measure more with --rounds");
        let (up, count) = (rounds.iter().map(|round| round.up).sum::<u64>(), rounds.len() as u64);
        println!("  {name:<46} {cores:>8.3}      {} members up, {:.0} MiB", up / count, node.peak_mib()?);
        measurements.push(Measurement { cores, rounds });
    }
    Ok(measurements)
}
