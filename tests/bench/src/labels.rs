//! An hourly update of all members' labels: the time of the command, and what it adds to the history.

use std::time::Instant;

use anyhow::{Result, anyhow, ensure};
use clap::Args;
use kernel::base::random::Random;
use kernel::members::labels::table::LabelRow;
use kernel::{Command, FeatureLevel, Operation, testing};
use serde_json::json;
use store::{Disk, Store};

use crate::cluster::DefaultPolicies;
use crate::figures::print_target;
use crate::history::network::{Network, PongData};
use crate::process::{SuperProcess, node_command};

/// The most bytes that a member serves in an hour.
const WORK: u64 = 100_000_000_000;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of members.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(10..=20_000))]
    members: u32,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(&Options { members }: &Options) -> Result<bool> {
    let ((sync, update), (_, short_update)) = (seconds(members)?, seconds(members / 10)?);
    let (rounds, table) = history_bytes(members)?;
    println!("{members} members: their first sync as a list takes {sync:.2} s");
    println!("an hour's rounds of 60 s add {} kB to the history, and an update {} kB", rounds / 1_000, table / 1_000);
    let mut met = print_target("`nodes set --from`, with its preview", update, 2.0, "s");
    met &= print_target("against a tenth of the members", update / short_update, 12.0, "x");
    Ok(print_target("history against an hour's rounds", table as f64 / rounds as f64, 1.0, "x") && met)
}

/// The time of a sync that creates the members, and that of their second update.
fn seconds(members: u32) -> Result<(f64, f64)> {
    let dir = tempfile::tempdir()?;
    let node = SuperProcess::alone(None, dir.path(), 10_000, "")?;
    // Checks are off, so nobody dials these hosts.
    let rows: Vec<_> = (0..members).map(|number| json!({ "url": format!("http://m{number}.example.org") })).collect();
    let start = Instant::now();
    node.operate("PUT", "/v1/lists/default", &json!({ "rows": rows }).to_string())?;
    let (sync, mut update, mut random) = (start.elapsed(), None, Random::new(1));
    for _ in 0..2 {
        let lines: String = (0..members).map(|it| format!("m{it}.example.org,{}\n", random.below(WORK))).collect();
        std::fs::write(node.dir.join("work.csv"), format!("node,bytes\n{lines}"))?;
        let start = Instant::now();
        let done = node_command(None)?
            .args(["nodes", "set", "--from", "work.csv", "--yes"])
            .current_dir(&node.dir)
            .output()?;
        update = Some(start.elapsed());
        let is_done = String::from_utf8_lossy(&done.stdout).contains("changed the labels of");
        ensure!(done.status.success() && is_done, "{}", String::from_utf8_lossy(&done.stderr));
    }
    Ok((sync.as_secs_f64(), update.unwrap_or_default().as_secs_f64()))
}

/// What an hour's rounds add to the history of simulated members, and what one update adds.
fn history_bytes(members: u32) -> Result<(u64, u64)> {
    const ROUND_MS: u64 = 60_000;

    let policies = DefaultPolicies::with_ban_config(config::builtin::BAN.config)?;
    let store = Store::open(&Disk::memory(), u64::MAX)?;
    let mut network = Network::new(store, members, &policies, FeatureLevel::NEWEST, PongData::Uptime, ROUND_MS)?;
    let size =
        |network: &mut Network| network.cluster.commit().and_then(|()| Ok(network.cluster.store.history_bytes()?));
    let start = size(&mut network)?;
    (0..3_600_000 / ROUND_MS).try_for_each(|_| network.settle(&policies))?;
    let after_rounds = size(&mut network)?;
    let (cluster, mut random) = (&mut network.cluster, Random::new(1));
    let row = |node: &_| LabelRow {
        nodes: [*node].into(),
        labels: [("bytes".into(), random.below(WORK).to_string())].into(),
    };
    let rows: Vec<_> = cluster.state.members.keys().map(row).collect();
    let plan = cluster.state.plan_labels(&rows, false).map_err(|rejection| anyhow!("{rejection:?}"))?;
    let operation = Operation::SetLabelTable(Box::new(plan.table()));
    cluster.apply(Command::Operate(testing::decision(operation, "", cluster.now_ms)))?;
    Ok((after_rounds - start, size(&mut network)? - after_rounds))
}
