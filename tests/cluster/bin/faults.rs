//! Kills, pauses and disconnects supers under load, and checks all their answers.
//!
//! The exit code is 3 if writes resumed too late, and 1 if an invariant was violated.
//!
//! ```text
//! cargo run --release --bin faults -- --kills 100 --pauses 20 --partitions 10 --followers 1000
//! ```
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "this is a command line tool")]
#![forbid(unsafe_code)]

use std::process::ExitCode;

use clap::Parser;
use cluster::faults::{Options, run};
use cluster::net::namespaces;
use cluster::process::AS_NODE;

/// Exit code if writes resumed too late. Errors and violated invariants have exit code 1.
const MISSED: u8 = 3;

#[derive(Parser)]
#[command(about = "Inject faults into a group of supers under load and check their answers")]
struct Cli {
    #[command(flatten)]
    options: Options,
}

fn main() -> anyhow::Result<ExitCode> {
    // This binary also serves as the supers and their compilers, so that one command builds and runs everything.
    let compiles = std::env::args().nth(1).is_some_and(|command| command == compiler::COMMAND);
    if compiles || std::env::var_os(AS_NODE).is_some() {
        return Ok(pingward::main());
    }
    let Cli { options } = Cli::parse();
    namespaces::enter()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let report = match runtime.block_on(run(&options)) {
        Ok(report) => report,
        Err(error) => {
            eprintln!("error: {error:#}");
            return Ok(ExitCode::FAILURE);
        }
    };
    println!("{}", report.text());
    Ok(match report.violations.is_empty() {
        false => ExitCode::FAILURE,
        true if report.in_time() => ExitCode::SUCCESS,
        true => ExitCode::from(MISSED),
    })
}
