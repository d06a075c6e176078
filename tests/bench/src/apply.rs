//! Times every kind of command in the kernel, in a small and in a large network, without Raft or a disk.

mod kinds;
mod network;

use anyhow::{Context as _, Result, ensure};
use clap::Args;

use self::kinds::{Kind, Reach};
use self::network::{Network, TURNS};
use crate::figures::{Samples, print_target};

/// A command that does not concern all members may take this many times as long in the large network.
const MAX_RATIO: f64 = 2.0;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of members in the small network.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(100..=20_000))]
    few: u32,
    /// Number of members in the large network.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(100..=20_000))]
    many: u32,
}

/// Runs the benchmark. Returns whether the target was met.
pub(crate) fn run(Options { few, many }: &Options) -> Result<bool> {
    let small = Network::new(*few)?;
    let large = Network::new(*many)?;
    println!("the median of {TURNS} commands in us, by the number of members");
    println!("{:<24}{few:>12}{many:>12}{:>8}", "kind", "ratio");

    let mut bounded = Vec::new();
    let mut failures = Vec::new();
    for kind in kinds::all() {
        match measure(&kind, [&small, &large]) {
            Ok([small_us, large_us]) => {
                let ratio = large_us / small_us;
                let note = if kind.reach == Reach::All { "  may read all members" } else { "" };
                println!("{:<24}{small_us:>12.2}{large_us:>12.2}{ratio:>8.2}{note}", kind.name);
                bounded.extend((kind.reach == Reach::Few).then_some((kind.name, ratio)));
            }
            Err(error) => failures.push(format!("{}: {error:#}", kind.name)),
        }
    }
    ensure!(failures.is_empty(), "these kinds were not measured:\n{}", failures.join("\n"));

    let (name, ratio) = bounded.into_iter().max_by(|one, other| one.1.total_cmp(&other.1)).context("no kinds")?;
    println!("\ntargets, without the kinds that may read all members");
    Ok(print_target(&format!("the highest ratio, of {name}"), ratio, MAX_RATIO, "x"))
}

/// The median time of a kind in each network, µs. The networks take turns, because the speed of a machine varies.
fn measure(kind: &Kind, starts: [&Network; 2]) -> Result<[f64; 2]> {
    let mut runs = starts.map(|start| (start.copy(), Samples::default()));
    for turn in 0..TURNS {
        for (network, times) in &mut runs {
            network.turn = turn;
            let command = (kind.prepare)(network).context("preparing the command")?;
            times.time(|| network.apply(&command))?;
        }
    }
    Ok(runs.map(|(_, times)| times.ms(50) * 1_000.0))
}
