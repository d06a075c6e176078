//! Prints the measurements, and compares them with the targets.

use super::client::{Encoding, FloodCounts};
use super::rounds::RoundFigures;
use super::{Measurement, Options};
use crate::figures::print_target;

/// The names of the other clients, in the order of [`Measurement::probes`].
const CLIENTS: [&str; 3] = ["second client", "operator, same address", "operator, other address"];

pub(super) fn print_head(options: &Options, reads: usize) {
    let Options { connections, members, seconds, round_ms, .. } = options;
    println!("public reads: {reads}; followers: {members}; rounds of {round_ms} ms");
    println!("each flood lasts {seconds} s; connections of a flood of reads: {connections}\n");

    print!("  {:<18} {:>23} {:>15}", "", "requests of the flood", "rounds");
    for name in CLIENTS {
        print!("  {name:>23}");
    }
    print!("\n  {:<18} {:>7} {:>7} {:>7} {:>7} {:>7}", "", "ok", "refused", "failed", "lag ms", "suspect");
    println!("{}", "   p50 ms  max ms refused".repeat(CLIENTS.len()));
}

pub(super) fn print_row(encoding: Encoding, measured: &Measurement) {
    let (run, counts) = match measured.flood {
        Some(FloodCounts { answered, refused, failed }) => ("flood", format!("{answered:>7} {refused:>7} {failed:>7}")),
        None => ("no flood", String::new()),
    };
    let RoundFigures { lag_ms, settled, suspect } = measured.rounds;
    let suspect = format!("{suspect}/{settled}");
    print!("  {:<8} {run:<9} {counts:>23} {lag_ms:>7} {suspect:>7}", encoding.name());
    for probe in &measured.probes {
        let refused = format!("{}/{}", probe.refusals.len(), probe.times.count());
        print!("  {:>7.1} {:>7.1} {refused:>7}", probe.times.ms(50), probe.times.ms(100));
    }
    println!();

    for (name, probe) in CLIENTS.iter().zip(&measured.probes) {
        if let Some(error) = probe.refusals.first() {
            println!("    first refusal, {name}: {error:#}");
        }
    }
}

/// Returns whether all targets were met.
pub(super) fn print_targets(quiet: RoundFigures, floods: &[Measurement]) -> bool {
    let worst_lag_ms = floods.iter().map(|one| one.rounds.lag_ms).fold(0, u64::max);
    println!("\nworst lag of the ping loop: {worst_lag_ms} ms, and {} ms without a flood", quiet.lag_ms);
    println!("suspect rounds without a flood: {} of {}", quiet.suspect, quiet.settled);

    println!("\ntargets");
    let suspect: usize = floods.iter().map(|one| one.rounds.suspect).sum();
    let mut met = print_target("suspect rounds", suspect as f64, 0.0, "");
    for (at, name) in CLIENTS.iter().enumerate() {
        let refusals: usize =
            floods.iter().filter_map(|one| one.probes.get(at)).map(|probe| probe.refusals.len()).sum();
        met &= print_target(&format!("refusals, {name}"), refusals as f64, 0.0, "");
    }

    // A flood that only failed has put no load on its read, so it proves nothing.
    let only_failed = floods.iter().filter_map(|one| one.flood).filter(|flood| flood.answered + flood.refused == 0);
    met &= print_target("floods without an answer or a refusal", only_failed.count() as f64, 0.0, "");
    met
}
