//! Measures a year's earnings of many nodes, against reading the entries of only one of them. Then
//! measures the reads about [one node](one_node) in larger networks.

mod one_node;

use anyhow::{Context as _, Result, anyhow, ensure};
use api::view::{EarningsBy, SumStatus};
use clap::Args;
use kernel::{LogIndex, NodeId, Settings};
use routes::points::earnings::{Calendar, Node, Request};
use store::{Disk, LineKey, Seek, Store};

use crate::cluster::{BenchCluster, DefaultPolicies};
use crate::figures::{Samples, print_head, print_target};

/// With one round in each quarter of an hour, the store has as many subtotals as with any shorter round.
const ROUND_MS: u64 = 900_000;
const REPEATS: usize = 5;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of members.
    #[arg(long, default_value_t = 100)]
    members: u32,
    /// Number of nodes whose earnings are read.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    nodes: u32,
    /// Simulated days.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u64).range(1..=730))]
    days: u64,
    /// Limit of the history in bytes. With the default, most rounds of the year are deleted.
    #[arg(long, default_value_t = 16 << 20)]
    history_max_bytes: u64,
    /// Numbers of members among which the reads about one node are measured.
    #[arg(long, value_delimiter = ',', default_values_t = [1_000, 10_000])]
    one_among: Vec<u32>,
}

/// Runs the benchmark. Returns whether the target was met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let (policies, dir) = (DefaultPolicies::admit()?, tempfile::tempdir()?);
    let store = Store::open(&Disk::file(dir.path().join("state.redb")), options.history_max_bytes)?;
    let settings = Settings { interval_ms: ROUND_MS, ..Settings::default() };
    let rounds = settings.rounds_in_days(1);
    let mut cluster = BenchCluster::with_settings(store, options.members, &policies.initial_policies(), settings)?;
    let from = api::text::format_utc(cluster.now_ms).replace(' ', "T");
    for _ in 0..options.days {
        (0..rounds).try_for_each(|_| cluster.settle(&policies))?;
        cluster.commit()?;
    }
    let (state, store) = (&cluster.state, &cluster.store);
    let members: Vec<_> = state.members.iter().take(options.nodes as usize).collect();
    let earned: i64 = members.iter().map(|(_, member)| member.hot.earned.0).sum();
    let oldest = store.oldest_round()?.context("no round is stored")?;
    println!("{} members, {} rounds, of which {} are deleted", options.members, state.meta.settled, oldest.0 - 1);

    print_head(&format!("{} nodes, {} days, as JSON, without HTTP", members.len(), options.days));
    let mut slowest_ms = 0.0_f64;
    for (by, zone) in
        [(EarningsBy::Day, "UTC"), (EarningsBy::Day, "Pacific/Chatham"), (EarningsBy::Month, "Europe/Berlin")]
    {
        let mut times = Samples::default();
        for _ in 0..REPEATS {
            let answer = times.time(|| {
                let calendar = Calendar::parse(by, Some(zone), (Some(&from), None), cluster.now_ms);
                let calendar = calendar.map_err(|problem| anyhow!(problem.detail))?;
                let nodes = members.iter().map(|(key, member)| Node::of(key, Some(member))).collect();
                let request = Request { nodes, owner: None, calendar, has_start: true, payouts: Vec::new(), own: None };
                let answer = request.answer(store)?.map_err(|problem| anyhow!(problem.detail))?;
                std::hint::black_box(serde_json::to_vec(&answer)?);
                anyhow::Ok(answer)
            })?;
            ensure!(answer.status <= SumStatus::Open, "the sums are not exact: {:?}", answer.notes);
            ensure!(answer.total.points == earned, "the sum is {}, not {earned}", answer.total.points);
        }
        times.print(&format!("by {} in {zone}", by.name()));
        slowest_ms = slowest_ms.max(times.ms(50));
    }
    let (mut entries, (node, member)) = (Samples::default(), *members.first().context("there is no member")?);
    for _ in 0..REPEATS {
        ensure!(entries.time(|| add_up_entries(&cluster, *node))? == member.hot.earned.0, "entries are missing");
    }
    entries.print("all entries of one node, for comparison");
    println!("\n  against the entries of one node: {:.2} x", slowest_ms / entries.ms(50));

    for members in &options.one_among {
        one_node::run(*members, &policies)?;
    }

    println!("\ntargets");
    Ok(print_target("the slowest of these answers, median", slowest_ms, 1_000.0, "ms"))
}

/// Adds up the entries of a node page by page, as a client without the route for earnings must.
fn add_up_entries(cluster: &BenchCluster, node: NodeId) -> Result<i64> {
    let member = cluster.state.members.get(&node).map(|member| member.profile.number);
    let (mut sum, mut next) = (0, Some(LineKey { index: LogIndex(0), part: 0 }));
    while let Some(after) = next {
        let page = cluster.store.lines(node, member, Some(Seek::After(after)), 1_000)?;
        sum += page.items.iter().map(|item| item.line.points.0).sum::<i64>();
        next = page.next;
    }
    Ok(sum)
}
