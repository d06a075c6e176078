//! Benchmarks of pingward on this machine. Each command prints figures, most of them with targets.
//!
//! The exit code is 3 if a target was missed, and 1 if the measurement failed.
//!
//! ```text
//! cargo run --release --bin bench -- --help
//! cargo run --release --bin bench -- followers --count 1000 --seconds 60
//! ```
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "this is a command line tool")]
#![forbid(unsafe_code)]

mod absent;
mod api_clients;
mod apply;
mod checks;
mod claims;
mod clients;
mod cluster;
mod commits;
mod compared;
mod etcd;
mod figures;
mod flood;
mod followers;
mod group;
mod growth;
mod history;
mod listed;
mod load;
mod memory;
mod payout;
mod pool;
mod process;
mod reads;
mod records;
mod requests;
mod samples;
mod settle;
mod soak;
mod storing_node;
mod verifications;
mod worker;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// Exit code if a target was missed. After an error, the exit code is 1.
const MISSED: u8 = 3;

#[derive(Parser)]
#[command(about = "Measure pingward and print figures with their targets")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run the benchmarks of speed and scale, beside etcd where it is installed, and list all their targets.
    All,
    /// Measure joins, rounds, snapshots and restarts with up to a million simulated members.
    Growth(growth::Options),
    /// Measure every kind of command in the kernel, with the usual number of members and with ten times as many.
    Apply(apply::Options),
    /// Measure the disk space of history per member and round, and the days that its default limit holds.
    History(history::Options),
    /// Measure a round of a large cluster: both policy calls, in WebAssembly and natively, and the settlement on disk.
    Settle(settle::Options),
    /// Measure the time to load the default policies: compiled here, compiled in a child process, and from the cache.
    Load,
    /// Measure the processor time of checks beside the blackbox exporter, and of whole rounds with and without checks.
    Checks(checks::Options),
    /// Measure members without a follower: their sync, their checks beside the blackbox exporter, and their memory.
    Listed(listed::Options),
    /// Measure commits per second of three supers: from clients of their API, of the log alone, and of signed claims.
    Commits(commits::Options),
    /// Measure the processor time of a small read and of a command, beside a bare HTTP server and etcd.
    Requests(requests::Options),
    /// Compare what every read route and read command costs on a small and on a large cluster.
    Reads(reads::Options),
    /// Measure reads of a large pool, whole and unchanged, beside nginx.
    Pool(pool::Options),
    /// Stop one of three supers while the others settle rounds, and measure how long it needs to catch up.
    Absent(absent::Options),
    /// Measure sealed records per second, and the time to seal a record, with whole nodes on loopback.
    Records(records::Options),
    /// Measure how long a payout to all members of a large cluster delays a round.
    Payout(payout::Options),
    /// Compare what a follower costs a super with a bare TLS server, and check that all pongs are counted.
    Followers(followers::Options),
    /// Compare the peak memory of a super with its ceiling, while clients and other nodes misbehave.
    Memory(memory::Options),
    /// Flood each public read from one address, and check that rounds and other clients are not disturbed.
    Flood(flood::Options),
    /// Check that the memory of supers stays flat under churn, checks, payouts and records. Takes ten minutes.
    Soak(soak::Options),
}

fn main() -> anyhow::Result<ExitCode> {
    // This binary also serves as the measured super and as its compiler, so that one command builds and runs
    // everything.
    let compiles = std::env::args().nth(1).is_some_and(|command| command == compiler::COMMAND);
    if compiles || std::env::var_os(process::AS_NODE).is_some() {
        return Ok(pingward::main());
    }
    // What is measured in this process uses the allocator as a node does.
    pingward::return_free_pages_soon();
    if let Ok(arguments) = std::env::var(followers::AS_FOLLOWERS) {
        return followers::run_followers(&arguments).map(|()| ExitCode::SUCCESS);
    }
    if let Ok(arguments) = std::env::var(followers::AS_BARE) {
        return followers::run_bare(&arguments).map(|()| ExitCode::SUCCESS);
    }
    if std::env::var_os(requests::AS_BARE).is_some() {
        return requests::run_bare().map(|()| ExitCode::SUCCESS);
    }
    if let Ok(arguments) = std::env::var(checks::AS_ENGINE) {
        return checks::run_engine(&arguments).map(|()| ExitCode::SUCCESS);
    }
    let met = run(Cli::parse().command)?;
    Ok(if met { ExitCode::SUCCESS } else { ExitCode::from(MISSED) })
}

/// Returns whether all targets were met.
fn run(command: Command) -> anyhow::Result<bool> {
    Ok(match command {
        Command::All => run_all()?,
        Command::Growth(options) => growth::run(&options)?,
        Command::Apply(options) => apply::run(&options)?,
        Command::History(options) => history::run(&options)?,
        Command::Settle(options) => settle::run(&options)?,
        Command::Load => load::run().map(|()| true)?,
        Command::Checks(options) => checks::run(&options)?,
        Command::Listed(options) => listed::run(&options)?,
        Command::Commits(options) => commits::run(&options)?,
        Command::Requests(options) => requests::run(&options).map(|()| true)?,
        Command::Reads(options) => reads::run(&options).map(|()| true)?,
        Command::Pool(options) => pool::run(&options)?,
        Command::Absent(options) => absent::run(&options)?,
        Command::Records(options) => records::run(&options)?,
        Command::Payout(options) => payout::run(&options)?,
        Command::Memory(options) => memory::run(&options)?,
        Command::Flood(options) => flood::run(&options)?,
        Command::Soak(options) => soak::run(&options)?,
        Command::Followers(options) => followers::run(&options)?,
    })
}

fn run_all() -> anyhow::Result<bool> {
    let (mut met, mut summary) = (true, String::new());
    // The followers need more processor time than their super, so a small machine cannot ping them every second.
    let round_ms = if std::thread::available_parallelism()?.get() < 4 { 2_000 } else { 1_000 };
    let followers = format!("followers --count 10000 --seconds 20 --round-ms {round_ms}");
    // `growth` reads the peak memory of this process, so it comes first.
    for line in ["growth", "apply", "settle", "load", "commits", "pool", "records", &followers, "memory"] {
        println!("\n== bench {line}");
        met &= run(Cli::parse_from(["bench"].into_iter().chain(line.split(' '))).command)?;
        summary += &format!("bench {line}\n{}", figures::take_targets());
    }
    print!("\n== summary\n{summary}");
    Ok(met)
}
