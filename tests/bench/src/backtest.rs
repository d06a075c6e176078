//! Time of `pingward policy backtest` for a month of hourly rounds under four policies of the cookbook.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Result, ensure};
use kernel::base::id::Digest;

use crate::figures::print_target;
use crate::process::AS_NODE;

const POLICIES: [&str; 4] =
    [r#"ntp-pool.wasm={"start":20}"#, "cosmos-window.wasm", "oxen-credit.wasm", "storj-online.wasm"];
const HOURS: u32 = 744;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// A trace; the default is a generated month.
    #[arg(long)]
    trace: Option<PathBuf>,
    /// Nodes of the generated month.
    #[arg(long, default_value_t = 9_200)]
    nodes: u32,
}

/// Runs the benchmark. Returns whether the target was met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let folder = tempfile::tempdir()?;
    let generated = folder.path().join("month.csv");
    if options.trace.is_none() {
        std::fs::write(&generated, month(options.nodes)?)?;
    }
    let cookbook = Path::new(env!("CARGO_MANIFEST_DIR")).join("prebuilt/cookbook");
    let time = |more: &[&str]| {
        let mut command = Command::new(std::env::current_exe()?);
        command.env(AS_NODE, "1").args(["policy", "backtest"]).args(POLICIES.map(|policy| cookbook.join(policy)));
        let started = Instant::now();
        let output = command.arg("--trace").arg(options.trace.as_ref().unwrap_or(&generated)).args(more).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok((started.elapsed().as_secs_f64(), output.stdout))
    };
    let ((one, expected), (all, printed)) = (time(&["--threads", "1"])?, time(&[])?);
    ensure!(printed == expected, "the result depends on the number of threads");
    println!("\nfour policies and the baseline, each with and without the guard");
    println!("  {:<46} {one:>8.2} s\n  {:<46} {:>8.2}", "one thread", "ratio of one thread to all cores", one / all);
    Ok(print_target("all cores", all, 10.0, "s"))
}

/// Every node has one outage of up to 16 hours, and the monitor fails in the middle of the month.
fn month(nodes: u32) -> Result<String> {
    let mut text = format!("node,down_from_hour,up_at_hour\n0,0,0\n0,{},\n", HOURS - 1);
    for node in 0..nodes {
        let [a, b, length, ..] = Digest::of(&node.to_le_bytes()).0.map(u32::from);
        let start = (a << 8 | b) % (HOURS - 16);
        writeln!(text, "{node},{start},{}\n{node},{},{}", start + 1 + length % 16, HOURS / 2, HOURS / 2 + 1)?;
    }
    Ok(text)
}
