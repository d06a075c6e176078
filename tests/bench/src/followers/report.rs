//! Prints the measurements, and compares them with the targets.

use kernel::base::format::pluralize;

use super::{Cost, Measurement, Options};
use crate::figures::print_target;
use crate::process::Round;

/// How many times its cost in a smaller cluster a follower may cost in the largest. Runs differ by about this much.
const FLAT_RATIO: f64 = 1.2;

impl Measurement {
    fn sum(&self, of: impl Fn(&Round) -> u64) -> u64 {
        self.rounds.iter().map(of).sum()
    }

    /// The observations that all members in the queue should have produced.
    const fn expected(&self) -> u64 {
        self.queue * self.rounds.len() as u64
    }

    fn down_in_trusted_rounds(&self) -> u64 {
        self.sum(|round| if round.suspect { 0 } else { round.down })
    }
}

pub(super) fn print_measurement(options: &Options, measured: &Measurement) {
    println!(
        "{} on {}, rounds of {} ms, {:.1} s",
        pluralize(&measured.count, "follower", "followers"),
        pluralize(&options.supers, "super", "supers"),
        options.round_ms,
        measured.seconds
    );
    let suspect = measured.sum(|round| round.suspect.into());
    println!("  rounds settled: {}, of them suspect: {suspect}", measured.rounds.len());
    println!(
        "  members up: {} of {}; down: {}, in trusted rounds {}; unknown: {}",
        measured.sum(|round| round.up),
        measured.expected(),
        measured.sum(|round| round.down),
        measured.down_in_trusted_rounds(),
        measured.sum(|round| round.unknown)
    );
    for (outcome, count) in &measured.pongs {
        println!("  pings and answers, {outcome}: {count}");
    }
    println!("  times that a follower had no stream: {}", measured.lost);
    for (at, (cpu, mib)) in measured.cpu_seconds.iter().zip(&measured.peak_mib).enumerate() {
        println!("  super-{}: {:.3} cores, {mib:.0} MiB at most", at + 1, cpu / measured.seconds);
    }
    let bytes = measured.disk_bytes / measured.expected().max(1);
    println!("  super-1 wrote {bytes} bytes per member and round, with its log");
}

/// `bare` is empty, or has the cost of the bare server for each measurement.
pub(super) fn print_costs(options: &Options, measured: &[Measurement], bare: &[Cost]) {
    println!("\ncost of one connection; \"user\" is the share of the time outside the operating system");
    println!("  {:<6} {:>9} {:>11} {:>12} {:>6} {:>7}", "", "followers", "per server", "µs per round", "user", "KiB");
    for (at, one) in measured.iter().enumerate() {
        let (count, connections) = (one.count, one.streams / u64::from(options.supers));
        let print = |name: &str, Cost { cpu_us, user_percent, kib }: Cost| {
            println!("  {name:<6} {count:>9} {connections:>11} {cpu_us:>12.1} {user_percent:>4.0} % {kib:>7.1}");
        };
        print("super", one.cost);
        if let Some(&bare) = bare.get(at) {
            print("bare", bare);
            let (time, memory) = (one.cost.cpu_us / bare.cpu_us, one.cost.kib / bare.kib);
            println!("  {:<28} {time:>12.2} {memory:>14.2}", "ratio");
        }
    }
}

/// Returns whether all targets were met. Those of the costs apply to the largest number of followers.
pub(super) fn print_targets(measured: &[Measurement]) -> bool {
    let Some((largest, smaller)) = measured.split_last() else { return false };
    let total = |of: fn(&Measurement) -> u64| measured.iter().map(of).sum::<u64>() as f64;
    let cores = largest.cpu_seconds.iter().copied().fold(0.0, f64::max) / largest.seconds;
    println!("\ntargets");
    let mut targets = vec![
        print_target("members excluded during the start", total(|one| one.count.abs_diff(one.queue)), 0.0, ""),
        print_target("members not seen up", total(|one| one.expected().abs_diff(one.sum(|round| round.up))), 0.0, ""),
        print_target("times that a follower had no stream", total(|one| one.lost), 0.0, ""),
        print_target("ping to pong, 99th percentile", largest.round_trip_p99, 50.0, "ms"),
        print_target("cores of a super, highest", cores, 1.0, ""),
    ];
    if !smaller.is_empty() {
        let growth = |of: fn(&Cost) -> f64| {
            of(&largest.cost) / smaller.iter().map(|one| of(&one.cost)).fold(f64::INFINITY, f64::min)
        };
        targets.extend([
            print_target("processor time, against fewer followers", growth(|cost| cost.cpu_us), FLAT_RATIO, "x"),
            print_target("memory, against fewer followers", growth(|cost| cost.kib), FLAT_RATIO, "x"),
        ]);
    }
    has_rounds(measured) && targets.into_iter().all(|met| met)
}

/// The targets of a run in which the supers were stopped. All followers answered, so none may be down.
pub(super) fn print_saturation_targets(measured: &[Measurement]) -> bool {
    let total = |of: fn(&Measurement) -> u64| measured.iter().map(of).sum::<u64>() as f64;
    println!("\ntargets");
    let targets = [
        print_target("members down in trusted rounds", total(Measurement::down_in_trusted_rounds), 0.0, ""),
        print_target("members down in any round", total(|one| one.sum(|round| round.down)), 0.0, ""),
    ];
    has_rounds(measured) && targets.into_iter().all(|met| met)
}

/// Without settled rounds, the figures mean nothing.
fn has_rounds(measured: &[Measurement]) -> bool {
    measured.iter().all(|one| !one.rounds.is_empty())
}
