//! Measures what a month of uptimes costs in a large cluster: the settlement that ends an hour, and the reads.

use std::hint::black_box;

use anyhow::{Context, Result, anyhow};
use api::view::{NetworkForecast, ReliabilityView};
use clap::Args;
use kernel::machine::command::{Command, RaiseLevel};
use kernel::machine::features::FeatureLevel;
use kernel::members::reliability::{HOUR_MS, KEPT_HOURS};
use kernel::policies::columns::DecisionInputs;
use routes::forecast::fit::StoredHours;
use store::{Disk, Store};

use crate::cluster::{BenchCluster, DefaultPolicies};
use crate::figures::{Samples, print_head, print_target};

/// Number of measured hours, after a month that is not measured.
const HOURS: u64 = 100;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of members in the queue.
    #[arg(long, default_value_t = 10_000)]
    members: u32,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let (policies, dir) = (DefaultPolicies::admit()?, tempfile::tempdir()?);
    let store = Store::open(&Disk::file(dir.path().join("state.redb")), 1 << 30)?;
    let mut cluster = BenchCluster::new(store, options.members, &policies.initial_policies())?;
    cluster.apply(Command::RaiseLevel(RaiseLevel { level: FeatureLevel::NEWEST, now_ms: cluster.now_ms }))?;
    for _ in 0..KEPT_HOURS {
        settle(&mut cluster, &policies, HOUR_MS, &mut Samples::default())?;
    }
    let [mut usual, mut hourly, mut node, mut network, mut fit] = <[Samples; 5]>::default();
    for _ in 0..HOURS {
        settle(&mut cluster, &policies, HOUR_MS / 2, &mut usual)?;
        settle(&mut cluster, &policies, HOUR_MS / 2, &mut hourly)?;
        let member = cluster.state.members.values().next().context("the cluster has no members")?;
        node.time(|| black_box(ReliabilityView::of(member, &cluster.state)));
        network.time(|| black_box(NetworkForecast::of(&cluster.state)));
    }
    fit.time(|| StoredHours::of(&cluster.state).fit()).map_err(|missing| anyhow!(missing))?;

    let blocks: Vec<_> = cluster.state.pasts.values().map(|block| &**block).collect();
    let kilobytes = minicbor::to_vec(blocks)?.len() / 1_000;
    println!("{} members that miss 1 % of the rounds; their month takes {kilobytes} kB", options.members);
    print_head("uptime and forecast");
    usual.print("a settlement within an hour");
    hourly.print("the first settlement of an hour");
    node.print("one node, with the network's medians");
    network.print("the sums of the network");
    fit.print("learning the constants");
    println!("\ntargets");
    let targets = [
        print_target("first settlement of an hour against others", hourly.ms(50) / usual.ms(50), 2.0, "x"),
        print_target("one node against a settlement", node.ms(50) / usual.ms(50), 0.25, "x"),
    ];
    Ok(targets.into_iter().all(|met| met))
}

/// Settles and commits a round, `after_ms` after the last one.
fn settle(cluster: &mut BenchCluster, policies: &DefaultPolicies, after_ms: u64, times: &mut Samples) -> Result<()> {
    let (report, partials) = cluster.observe()?;
    cluster.now_ms += after_ms;
    let inputs = DecisionInputs::gather(&cluster.state, report, partials, cluster.now_ms);
    let (settle, _) = inputs.run(Some(&policies.ban.policy), Some(&policies.reward.policy), policy::engine_name());
    times.time(|| {
        cluster.apply(Command::Settle(Box::new(settle)))?;
        cluster.commit()
    })
}
