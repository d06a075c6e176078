//! Measures explanations and early warnings in a large cluster, against the settlement of a round.

use anyhow::{Context, Result, ensure};
use clap::Args;
use kernel::base::id::RoundId;
use kernel::machine::command::Command;
use kernel::policies::columns::DecisionInputs;
use kernel::replay::outlook::Projection;
use store::{Disk, Store};
use supernode::early_warnings::EarlyWarnings;

use crate::cluster::{BenchCluster, DefaultPolicies};
use crate::figures::{Samples, print_head, print_target};

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of members in the queue.
    #[arg(long, default_value_t = 10_000)]
    members: u32,
    /// Number of rounds. Each is explained once.
    #[arg(long, default_value_t = 200)]
    rounds: u64,
}

/// Runs the benchmark. Returns whether the target was met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let (policies, dir) = (DefaultPolicies::admit()?, tempfile::tempdir()?);
    let (ban, reward) = (&policies.ban.policy, &policies.reward.policy);
    let store = Store::open(&Disk::file(dir.path().join("state.redb")), 1 << 30)?;
    let mut cluster = BenchCluster::new(store, options.members, &policies.initial_policies())?;
    let [mut settle, mut locked, mut warn, mut explain] = <[Samples; 4]>::default();
    for _ in 0..=options.rounds {
        let (report, partials) = cluster.observe()?;
        cluster.now_ms += 10_000;
        let inputs = DecisionInputs::gather(&cluster.state, report, partials, cluster.now_ms);
        let command = Command::Settle(Box::new(inputs.run(Some(ban), Some(reward), policy::engine_name()).0));
        settle.time(|| cluster.apply(command).and_then(|()| cluster.commit()))?;
        let state = &cluster.state;
        if let Some(projection) = locked.time(|| Projection::gather(state, |_, member| state.is_missing(member))) {
            warn.time(|| projection.run(ban, || true));
        }
    }
    let state = &cluster.state;
    // The members enter the queue at the end of round 1.
    for (round, node) in (2..=state.meta.settled.0).zip(state.queue.iter().cycle().step_by(37)) {
        explain.time(|| {
            let projection = Projection::gather(state, |other, _| other == node).context("no ban policy")?;
            let outlook = projection.run(ban, || true).remove(node).context("no outlook")?;
            let (round, warnings) = (Some(RoundId(round)), EarlyWarnings::default());
            let explanation = routes::explain::explain(state, &cluster.store, *node, round, &outlook, &warnings)?;
            ensure!(explanation.verdict.is_some() && !explanation.now.thresholds.is_empty(), "incomplete explanation");
            Ok(api::view::to_json(&explanation).to_string())
        })?;
    }
    print_head(&format!("{} members, {} rounds", options.members, options.rounds));
    settle.print("settling a round, for comparison");
    explain.print("one explanation, without HTTP");
    locked.print("early warnings: reading the state (locked)");
    warn.print("early warnings: running the policy forward");
    let ratio = |ms: f64| ms / settle.ms(50);
    let (explanation, warnings) = (ratio(explain.ms(50)), ratio(locked.ms(50) + warn.ms(50)));
    println!("\n  against a settlement: explanation {explanation:.2} x, early warnings {warnings:.2} x\n\ntargets");
    Ok(print_target("one explanation, 99 %", explain.ms(99), 100.0, "ms"))
}
