//! Measures the processor time of checks: a super's engine in turn with the blackbox exporter, and then whole rounds of a
//! super with real followers.

mod engine;
mod peers;
mod rounds;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use clap::Args;

use self::engine::EngineProcess;
pub(crate) use self::engine::{AS_ENGINE, run_engine};
pub(crate) use self::peers::{DOMAIN, Exporter, Nginx, find_peers, start_nginx, trust_nginx};
use crate::figures::{Samples, print_target};

/// The check of a mirror: it reads a time from a small file, and compares its age with a limit.
pub(crate) const PATH: &str = "/lastsync";
const MAX_AGE: &str = "6h";

/// The most checks over HTTPS per second. An nginx with OpenSSL 3.0 needs milliseconds for each handshake, and would fail more.
const HTTPS_PER_SECOND: u64 = 100;

/// How many of the members are checked over HTTPS.
pub(crate) fn https_members(members: u32, round_ms: u64) -> u32 {
    members.min(u32::try_from(round_ms * HTTPS_PER_SECOND / 1_000).unwrap_or(u32::MAX))
}

/// The sections of a super's config that enforce this check, also on loopback.
pub(crate) fn config_sections() -> String {
    format!(
        "[checks]\nmode = \"enforce\"\nallow_networks = [\"127.0.0.0/8\"]\n\n[policy.check]\n\
         component = \"builtin:check-http\"\nconfig = {{ path = \"{PATH}\", max_age = \"{MAX_AGE}\" }}\n"
    )
}

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of members.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=15_000))]
    members: u32,
    /// Length of a round, ms.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(100..))]
    round_ms: u64,
    /// Number of measured rounds for each figure.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Path of the pingward binary of an earlier release, to compare its rounds with those of `checks.mode = "off"`.
    #[arg(long)]
    baseline: Option<PathBuf>,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let Some((nginx, exporter)) = find_peers("checks")? else { return Ok(true) };
    let dir = tempfile::tempdir()?;
    let nginx = Nginx::start(&nginx, dir.path(), options.members)?;
    let mut met = compare_engines(options, &nginx, &exporter, dir.path())?;
    met &= rounds::run(options, nginx.http.port(), dir.path())?;
    Ok(met)
}

fn compare_engines(options: &Options, nginx: &Nginx, exporter: &Path, dir: &Path) -> Result<bool> {
    let exporter = Exporter::start(exporter, dir)?;
    println!("rounds of {} ms; processor time of the checking process", options.round_ms);
    let mut met = true;
    let over_http = ("http", nginx.http, options.members, 0.25);
    let over_https = ("https", nginx.https, https_members(options.members, options.round_ms), 0.5);
    for (scheme, address, members, target) in [over_http, over_https] {
        let mut engine = EngineProcess::start(members, options.round_ms, scheme, address, dir)?;
        let (urls, time) = ([format!("{scheme}://{address}{PATH}")], Duration::from_millis(options.round_ms / 2));
        let (mut ours, mut theirs, mut passed) = (Samples::default(), Samples::default(), 0);
        // The first turn loads the authorities, and grows the heaps.
        engine.round()?;
        exporter.probe(&urls, time / 5)?;
        for _ in 0..options.rounds {
            let round = engine.round()?;
            ours.push(round.cpu / round.passed.max(1));
            passed += round.passed;
            theirs.push(exporter.probe(&urls, time)?);
        }
        let (ours, theirs) = (ours.ms(50) * 1_000.0, theirs.ms(50) * 1_000.0);
        println!("\n{scheme}, {members} members, median µs per check");
        println!("  {:<46} {ours:>8.0}", "pingward, with prepare and judge");
        println!("  {:<46} {theirs:>8.0}", "blackbox exporter");
        let missing = members * options.rounds - passed;
        met &= print_target(&format!("{scheme}: time against the exporter"), ours / theirs, target, "x");
        met &= print_target(&format!("{scheme}: checks that did not pass"), missing.into(), 0.0, "");
    }
    Ok(met)
}
