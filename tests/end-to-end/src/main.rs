//! The program under test: `pingward` itself, with the additional command `faults`. That command kills, pauses and
//! disconnects supers under load, and checks all their answers:
//!
//! ```text
//! cargo faults --kills 100 --pauses 20 --partitions 10 --followers 1000
//! ```
//!
//! Its exit code is 3 if writes resumed too late, and 1 if an invariant was violated.
//!
//! The kit also starts its web servers with this program.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "this is a command line tool")]
#![forbid(unsafe_code)]

use std::process::ExitCode;

use clap::Parser;
use cluster::faults::{Options, run};
use cluster::kit::{WEB_SERVER_COMMAND, run_web_server};
use cluster::net::namespaces;

/// Exit code if writes resumed too late. Errors and violated invariants have exit code 1.
const MISSED: u8 = 3;

#[derive(Parser)]
#[command(about = "Inject faults into a group of supers under load and check their answers")]
struct Cli {
    #[command(flatten)]
    options: Options,
}

fn main() -> ExitCode {
    let command = std::env::args_os().nth(1);
    if command.as_ref().is_some_and(|command| command == WEB_SERVER_COMMAND) {
        run_web_server();
        return ExitCode::SUCCESS;
    }
    if command.is_none_or(|command| command != "faults") {
        return pingward::main();
    }

    inject_faults(&Cli::parse_from(std::env::args_os().skip(1)).options).unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::FAILURE
    })
}

fn inject_faults(options: &Options) -> anyhow::Result<ExitCode> {
    namespaces::enter()?;
    let report = tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(run(options))?;
    println!("{}", report.text());
    Ok(match report.violations.is_empty() {
        false => ExitCode::FAILURE,
        true if report.in_time() => ExitCode::SUCCESS,
        true => ExitCode::from(MISSED),
    })
}
