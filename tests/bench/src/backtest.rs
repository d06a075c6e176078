//! Time of `pingward policy backtest` for a month of hourly rounds under four policies of the cookbook, and how its
//! memory depends on the length of a trace.

use std::fmt::Write as _;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use kernel::Digest;
use kernel::base::random::Random;

use crate::figures::print_target;
use crate::process::{AS_NODE, peak_mib};

const POLICIES: [&str; 4] =
    [r#"ntp-pool.wasm={"start":20}"#, "cosmos-window.wasm", "oxen-credit.wasm", "storj-online.wasm"];
const HOURS: u32 = 744;
/// Nodes of the traces whose memory is compared.
const CHECKED_NODES: u32 = 100;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// A trace; the default is a generated month.
    #[arg(long)]
    trace: Option<PathBuf>,
    /// Nodes of the generated month.
    #[arg(long, default_value_t = 9_200)]
    nodes: u32,
    /// Rounds of the shorter one of two traces with 100 nodes, whose memory is compared.
    #[arg(long, default_value_t = 5_000)]
    rounds: u32,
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
        let mut command = backtest()?;
        command.args(POLICIES.map(|policy| cookbook.join(policy)));
        let started = Instant::now();
        let output = command.arg("--trace").arg(options.trace.as_ref().unwrap_or(&generated)).args(more).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok((started.elapsed().as_secs_f64(), output.stdout))
    };
    let ((one, expected), (all, printed)) = (time(&["--threads", "1"])?, time(&[])?);
    ensure!(printed == expected, "the result depends on the number of threads");
    println!("\nfour policies and the baseline, each with and without the guard");
    println!("  {:<46} {one:>8.2} s\n  {:<46} {:>8.2}", "one thread", "ratio of one thread to all cores", one / all);
    println!("  {:<46} {all:>8.2} s", "all cores");

    println!("\npeak memory for checks of {CHECKED_NODES} nodes, through a pipe");
    let peak = |rounds: u32| {
        let mib = peak_with_checks(rounds)?;
        println!("  {:<46} {mib:>8.2} MiB", format!("{rounds} rounds"));
        anyhow::Ok(mib)
    };
    let (short, long) = (peak(options.rounds)?, peak(options.rounds.saturating_mul(10))?);
    Ok(print_target("ratio of ten times the length to one", long / short, 1.1, "x"))
}

fn backtest() -> Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.env(AS_NODE, "1").args(["policy", "backtest"]);
    Ok(command)
}

/// The peak memory of a backtest on a trace in which a tenth of the checks fail, MiB.
fn peak_with_checks(rounds: u32) -> Result<f64> {
    let mut child = backtest()?
        .args([r#"builtin:ban-strikes={"ban":3,"ban_rounds":5}"#, "--trace", "/dev/stdin"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()?;
    let mut trace = BufWriter::new(child.stdin.take().context("the backtest has no input")?);
    let mut random = Random::new(1);
    writeln!(trace, "round,node,up")?;
    for round in 0..rounds {
        (0..CHECKED_NODES).try_for_each(|node| writeln!(trace, "{round},{node},{}", random.below(10).min(1)))?;
    }
    drop(trace.into_inner()?);
    // The system forgets the peak when the process ends, so the last value before that counts.
    let mut peak = 0.0;
    while child.try_wait()?.is_none() {
        peak = peak_mib(child.id()).unwrap_or(peak);
        std::thread::sleep(Duration::from_millis(1));
    }
    ensure!(child.wait()?.success() && peak > 0.0, "the backtest of {rounds} rounds failed");
    Ok(peak)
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
