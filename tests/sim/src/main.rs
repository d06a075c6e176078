//! Command line of the simulation. The documentation of the library `sim` describes what is simulated.
//!
//! ```text
//! cargo run --release --bin sim -- --seeds 0..20000
//! cargo run --release --bin sim -- --seed 123
//! cargo run --release --bin sim -- --paths --seeds 0..10
//! cargo run --release --bin sim -- --long --seeds 0..2
//! cargo run --release --bin sim -- --real --seeds 0..20
//! ```
//!
//! `--paths` measures the effect of lossy paths alone, `--short-paths` the same with rounds of one second. `--long`
//! runs 100,000 rounds for each seed. `--real` uses the program's real Raft. `--seconds` sets the simulated time
//! until the faults stop. `--failovers` lets supers fail in quick succession. `--services` enforces checks, and
//! breaks services, their origin, the check and the supers' routes. `--keys` replaces the keys of followers and forges claims.
//! `--changed-rounds` lengthens the rounds and shortens them again.
//! `--invitations` admits only invited followers. Each [`sim::Script`] has an option too, such as `--blind-supers`.
//! `--members` and `--supers` set the size of a script's cluster. `--listed` adds listed members to a script or to
//! `--services`. `--payouts` adds payouts to the rounds, and `--without` takes one excuse out of the rules, such as
//! `--without patience`. `--long-rounds` runs a script with rounds of 15 minutes.
//! `--validators` lets validators lose their disks while records wait. `--continents` runs the real Raft over long round
//! trips, with failovers and a restore. `--shipped` runs the default settings and the built-in policies for hours, and
//! checks the promises of the manual.
//!
//! If a seed fails, the program prints the command that repeats the seed, and exits with 1.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "this is a command line tool")]
#![forbid(unsafe_code)]

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use kernel::model::rounds::ExcuseKind;
use parking_lot::Mutex;
use sim::{Options, RunResult, Scenario, run_seed};

/// Number of seeds between two progress messages.
const PROGRESS: u64 = 500;

fn main() -> ExitCode {
    let mut options = Options::default();
    let (mut seed, mut seeds) = (None, 0..200);
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        if let Some((_, scenario)) = Scenario::FLAGS.into_iter().find(|(flag, _)| *flag == argument) {
            options.scenario = scenario;
            continue;
        }
        if argument == "--payouts" {
            options.closes_payouts = true;
            continue;
        }
        if argument == "--long-rounds" {
            options.has_long_rounds = true;
            continue;
        }
        if argument == "--without" {
            let name = arguments.next().unwrap_or_default();
            // The guard and the ban policy give the other excuses, so the merge cannot leave them out.
            let kinds = ExcuseKind::ALL.into_iter();
            let kinds = kinds.filter(|kind| !matches!(kind, ExcuseKind::SuspectRound | ExcuseKind::Maintenance));
            options.without = kinds.clone().find(|kind| kind.name() == name);
            if options.without.is_none() {
                let names: Vec<_> = kinds.map(ExcuseKind::name).collect();
                eprintln!("`--without` does not know the excuse `{name}`; use one of {}", names.join(", "));
                return ExitCode::from(2);
            }
            continue;
        }
        let value = match argument.as_str() {
            "--seed" | "--seeds" | "--seconds" | "--members" | "--listed" | "--supers" => arguments.next(),
            _ => None,
        };
        match (argument.as_str(), value.as_deref().and_then(parse_range)) {
            ("--seed", Some(range)) => seed = Some(range.start),
            ("--seeds", Some(range)) => seeds = range,
            ("--seconds", Some(range)) => options.length_us = range.start.saturating_mul(sim::S),
            ("--members", Some(range)) if (2..=250).contains(&range.start) => options.members = range.start as usize,
            ("--listed", Some(range)) if range.start <= 250 => options.listed = range.start as usize,
            ("--supers", Some(range)) if (1..=5).contains(&range.start) => options.supers = range.start as u8,
            _ => {
                eprintln!(
                    "unknown or incomplete option `{argument}`\n\
                     usage: sim [{}] [--members 2-250] [--listed 0-250] [--supers 1-5] [--without EXCUSE] [--payouts] \
                     [--long-rounds] [--seconds N] [--seed N | --seeds A..B]",
                    Scenario::FLAGS.map(|(flag, _)| flag).join(" | ")
                );
                return ExitCode::from(2);
            }
        }
    }
    if (options.members > 0 || options.supers > 0 || options.has_long_rounds)
        && !matches!(options.scenario, Scenario::Scripted(_))
    {
        eprintln!(
            "`--members`, `--supers` and `--long-rounds` apply only to a script; add one, such as `--lone-fault`"
        );
        return ExitCode::from(2);
    }
    if options.scenario == Scenario::Shipped && (options.listed > 0 || options.length_us > 0) {
        eprintln!("`--shipped` has a fixed size and length; leave out `--listed` and `--seconds`");
        return ExitCode::from(2);
    }
    if options.listed > 0 && !options.scenario.has_services() {
        eprintln!("`--listed` needs checks of services; add `--services` or a script, such as `--lone-fault`");
        return ExitCode::from(2);
    }
    if matches!(options.scenario, Scenario::Validators | Scenario::Continents)
        && (options.closes_payouts || options.without.is_some())
    {
        eprintln!("this scenario simulates no rounds; leave out `--payouts` and `--without`");
        return ExitCode::from(2);
    }
    match seed {
        Some(seed) => run_one(seed, options),
        None => run_many(seeds, options),
    }
}

/// Parses `A..B`, or a single number.
fn parse_range(text: &str) -> Option<Range<u64>> {
    let (from, to) = text.split_once("..").unwrap_or((text, ""));
    let from: u64 = from.parse().ok()?;
    let to = if to.is_empty() { from + 1 } else { to.parse().ok()? };
    Some(from..to)
}

/// Runs one seed and prints its events.
fn run_one(seed: u64, options: Options) -> ExitCode {
    let result = run_seed(seed, Options { logs_events: true, ..options });
    for line in &result.lines {
        println!("{line}");
    }
    println!(
        "seed {seed}: {} events in {} simulated s, digest {:016x}",
        result.events,
        result.simulated_us / sim::S,
        result.digest
    );
    print_counts(&result.counts);
    ExitCode::from(u8::from(result.violation.is_some()))
}

/// Runs many seeds on all cores.
fn run_many(seeds: Range<u64>, options: Options) -> ExitCode {
    let began = Instant::now();
    let next = AtomicU64::new(seeds.start);
    let total: Mutex<Total> = Mutex::default();
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        return;
                    }
                    let result = run_seed(seed, options);
                    let mut total = total.lock();
                    total.add(&result, options);
                    if total.seeds.is_multiple_of(PROGRESS) {
                        println!(
                            "{} seeds, {} failed, {} s",
                            total.seeds,
                            total.failed.len(),
                            began.elapsed().as_secs()
                        );
                    }
                }
            });
        }
    });
    let total = total.into_inner();
    let hours = total.simulated_us as f64 / sim::S as f64 / 3_600.0;
    println!(
        "{} seeds, {} events, {hours:.1} cluster-hours simulated in {:.0} s",
        total.seeds,
        total.events,
        began.elapsed().as_secs_f64()
    );
    print_counts(&total.counts);
    print_false_suspensions(&total, options);
    for seed in &total.failed {
        println!("failed: {}", repeat_command(*seed, options));
    }
    ExitCode::from(u8::from(!total.failed.is_empty()))
}

#[derive(Default)]
struct Total {
    seeds: u64,
    events: u64,
    simulated_us: u64,
    counts: BTreeMap<&'static str, u64>,
    failed: Vec<u64>,
}

impl Total {
    fn add(&mut self, result: &RunResult, options: Options) {
        self.seeds += 1;
        self.events += result.events;
        self.simulated_us += result.simulated_us;
        for (name, count) in &result.counts {
            let total = self.counts.entry(name).or_default();
            let is_peak = name.starts_with("longest") || name.starts_with("largest");
            *total = if is_peak { (*total).max(*count) } else { *total + count };
        }
        if let Some(violation) = &result.violation {
            self.failed.push(result.seed);
            println!("seed {}: {violation}", result.seed);
            println!("  {}", repeat_command(result.seed, options));
        }
    }
}

/// The command that repeats a seed.
fn repeat_command(seed: u64, options: Options) -> String {
    let flag = Scenario::FLAGS.into_iter().find(|(_, scenario)| *scenario == options.scenario);
    let scenario = flag.map(|(flag, _)| format!("{flag} ")).unwrap_or_default();
    let seconds =
        if options.length_us > 0 { format!("--seconds {} ", options.length_us / sim::S) } else { String::new() };
    let payouts = if options.closes_payouts { "--payouts " } else { "" };
    let long = if options.has_long_rounds { "--long-rounds " } else { "" };
    let members = if options.members > 0 { format!("--members {} ", options.members) } else { String::new() };
    let listed = if options.listed > 0 { format!("--listed {} ", options.listed) } else { String::new() };
    let supers = if options.supers > 0 { format!("--supers {} ", options.supers) } else { String::new() };
    let without = options.without.map(|kind| format!("--without {} ", kind.name())).unwrap_or_default();
    format!(
        "cargo run --release --bin sim -- {scenario}{long}{members}{listed}{supers}{without}{payouts}{seconds}--seed {seed}"
    )
}

/// For runs in which lossy paths are the only faults: prints how many turns followers missed, and how often one was
/// suspended.
fn print_false_suspensions(total: &Total, options: Options) {
    let hours_of = |rounds: u64, seconds: u64| rounds as f64 * seconds as f64 / 3_600.0;
    let count = |name| total.counts.get(name).copied().unwrap_or_default();
    let seconds = match options.scenario {
        Scenario::Paths => 10,
        Scenario::ShortRounds => 1,
        Scenario::Randomized
        | Scenario::Failovers
        | Scenario::Long
        | Scenario::ChangedRounds
        | Scenario::Real
        | Scenario::Services
        | Scenario::Keys
        | Scenario::Invitations
        | Scenario::Validators
        | Scenario::Continents
        | Scenario::Shipped
        | Scenario::Scripted(_) => return,
    };
    let hours = hours_of(count("member rounds"), seconds);
    println!(
        "{hours:.0} follower-hours with 1 % loss and 200 ms of jitter: {} turns missed, {} false suspensions",
        count("turns missed"),
        count("false suspensions")
    );
}

fn print_counts(counts: &BTreeMap<&'static str, u64>) {
    for (name, count) in counts {
        println!("{count:>12} {name}");
    }
}
