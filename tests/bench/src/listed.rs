//! Members without a follower: the time of a sync, and what such a member costs a super.
//!
//! Each list gets a new super. The baselines are from the same run: the blackbox exporter, a super with followers, and
//! a list with a tenth of the members. Each member has a name, which the super and the exporter look up for every check.

mod names;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use serde_json::{Value, json};
use test_cluster::kit::try_until;
use test_cluster::net::namespaces;

use self::names::NameServer;
use crate::checks::{Exporter, Nginx, PATH, config_sections, find_peers, https_members, trust_nginx};
use crate::figures::print_target;
use crate::followers::{ATTACH_TIMEOUT, FollowerProcess, wait_for_first_turns};
use crate::process::{SuperProcess, Usage, node_command};

/// The short list has the members divided by this.
const GROWTH: u32 = 10;
/// How long the exporter probes for one sample, at most.
const PROBING: Duration = Duration::from_secs(3);

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of listed members.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(10..=15_000))]
    members: u32,
    /// Number of followers whose memory is the baseline. Default: as many as members.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=15_000))]
    followers: Option<u32>,
    /// Length of a round, ms.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(500..))]
    round_ms: u64,
    /// Number of measured rounds for each list.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Path of the pingward binary to measure. Default: the version that this command was built with.
    #[arg(long)]
    binary: Option<PathBuf>,
}

/// What one list costs a super.
struct Cost {
    members: u32,
    sync_seconds: f64,
    /// The same list again, which changes nothing.
    second_sync_seconds: f64,
    /// Processor time of the whole super per round.
    round_seconds: f64,
    /// Checks that passed, per round.
    passed: f64,
    /// Memory beyond that of the super without members.
    kib: f64,
    /// The time to read the pool, and all pages of the list of nodes.
    read_seconds: f64,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let Some((nginx, exporter)) = find_peers("listed members")? else { return Ok(true) };
    namespaces::enter()?;
    if !namespaces::in_own_namespaces() {
        ensure!(std::env::var_os("CI").is_none(), "this machine allows no network namespace, and CI is set");
        eprintln!("SKIPPED: listed members were not measured: their name server needs namespaces and iproute2");
        return Ok(true);
    }
    let dir = tempfile::tempdir()?;
    let dir = dir.path();
    let dns = NameServer::start(dir)?;
    let (nginx, exporter) = (Nginx::start(&nginx, dir, options.members)?, Exporter::start(&exporter, dir)?);
    let http_url = |number| names::url("http", number, nginx.http.port());
    let https_url = |number| names::url("https", number, nginx.https.port());

    println!("one super, rounds of {} ms", options.round_ms);
    println!("  scheme  members   sync ms  again ms  ms/round    passed  KiB/member   read ms");
    let short = measure_list(options, options.members / GROWTH, &http_url, &dns, dir)?;
    let (http, http_probe) = measure_beside_exporter(options, options.members, &exporter, &http_url, &dns, dir)?;
    let encrypted = https_members(options.members, options.round_ms);
    let (https, https_probe) = measure_beside_exporter(options, encrypted, &exporter, &https_url, &dns, dir)?;
    let followers = options.followers.unwrap_or(options.members);
    let follower_kib = measure_followers(options, followers)? / f64::from(followers);

    println!("\n{} members", options.members);
    let mut met = print_target("a sync", http.sync_seconds, 5.0, "s");
    met &= print_target("a second sync against the first", http.second_sync_seconds / http.sync_seconds, 1.0, "x");
    for (scheme, cost, probe, target) in [("http", &http, http_probe, 0.2), ("https", &https, https_probe, 0.33)] {
        let (ours, theirs) = (cost.round_seconds * 1e6 / cost.passed, probe.as_secs_f64() * 1e6);
        println!("\n{scheme}: the super needs {ours:.0} µs per check, and the blackbox exporter {theirs:.0} µs");
        met &= print_target(&format!("{scheme}: time against the exporter"), ours / theirs, target, "x");
        let missing = f64::from(cost.members) - cost.passed;
        met &= print_target(&format!("{scheme}: checks per round that did not pass"), missing, 0.0, "");
    }
    let member_kib = http.kib / f64::from(options.members);
    println!("\na listed member needs {member_kib:.1} KiB, and each of {followers} followers {follower_kib:.1} KiB");
    met &= print_target("memory against a follower", member_kib / follower_kib, 1.0, "x");
    Ok(print_growth(&short, &http) && met)
}

fn print_growth(short: &Cost, long: &Cost) -> bool {
    println!("\n{} members against {}, over HTTP", long.members, short.members);
    let mut met = true;
    for (name, long, short) in [
        ("a sync", long.sync_seconds, short.sync_seconds),
        ("a second sync", long.second_sync_seconds, short.second_sync_seconds),
        ("processor time per round", long.round_seconds, short.round_seconds),
        ("memory", long.kib, short.kib),
        ("reading the pool and all nodes", long.read_seconds, short.read_seconds),
    ] {
        met &= print_target(name, long / short, 12.0, "x");
    }
    met
}

/// Also returns the exporter's processor time per probe. It probes before and after the super runs, because its load would
/// void the super's checks.
fn measure_beside_exporter(
    options: &Options,
    members: u32,
    exporter: &Exporter,
    url: &dyn Fn(u32) -> String,
    dns: &NameServer,
    dir: &Path,
) -> Result<(Cost, Duration)> {
    // Parallel probes of a single name would share their lookups.
    let targets: Vec<String> = (0..members).map(|number| url(number) + PATH).collect();
    let time = PROBING.min(Duration::from_millis(options.round_ms / 2));
    // The first turn loads the authorities, and grows the heap.
    exporter.probe(&targets, time / 5)?;
    let before = exporter.probe(&targets, time)?;
    let cost = measure_list(options, members, url, dns, dir)?;
    Ok((cost, (before + exporter.probe(&targets, time)?) / 2))
}

/// `url` gives the URL of the member with a number, and `nginx_dir` has the authority of its certificate.
fn measure_list(
    options: &Options,
    members: u32,
    url: &dyn Fn(u32) -> String,
    dns: &NameServer,
    nginx_dir: &Path,
) -> Result<Cost> {
    let (dir, mut command) = (tempfile::tempdir()?, node_command(options.binary.as_deref())?);
    trust_nginx(&mut command, nginx_dir);
    let node = SuperProcess::alone_with(command, dir.path(), options.round_ms, &config_sections())?;
    let idle = idle_usage(&node)?;
    let earlier_lookups = dns.lookups();

    let row = |number| json!({ "url": url(number), "labels": { "country": "DE", "weight": "10" } });
    let body = json!({ "rows": (0..members).map(row).collect::<Vec<_>>() }).to_string();
    let sync_seconds = sync(&node, &body, "added", members)?;
    let second_sync_seconds = sync(&node, &body, "unchanged", members)?;

    // The first checked round stores the profile of every member, which later ones do not.
    let synced = node.settled()?;
    let has_passed = || Ok(node.rounds(synced, node.settled()?)?.iter().any(|round| round.passed > 0));
    try_until(Duration::from_millis(options.round_ms) * 10 + Duration::from_secs(60), "a passed check", has_passed)?;
    let (settled, before, since) = (node.settled()?, node.usage()?, Instant::now());
    // This time has each part of a round equally often. No request reaches the API meanwhile.
    std::thread::sleep(Duration::from_millis(options.round_ms) * options.rounds);
    let (after, measured_rounds) = (node.usage()?, since.elapsed().as_secs_f64() * 1_000.0 / options.round_ms as f64);
    let last = settled + u64::from(options.rounds);
    try_until(ATTACH_TIMEOUT, "the measured rounds to be settled", || Ok(node.settled()? >= last))?;
    let passed: u64 = node.rounds(settled, last)?.iter().map(|round| round.passed).sum();
    // Stored addresses would save much in these short rounds, and nothing in the rounds of a real list.
    let checks: u64 = node.rounds(synced, last)?.iter().map(|round| round.passed).sum();
    let lookups = dns.lookups() - earlier_lookups;
    ensure!(lookups >= checks, "{checks} checks made only {lookups} lookups, so their cost would be understated");

    let cost = Cost {
        members,
        sync_seconds,
        second_sync_seconds,
        round_seconds: (after.cpu_seconds() - before.cpu_seconds()) / measured_rounds,
        passed: passed as f64 / f64::from(options.rounds),
        kib: after.memory_kib.max(before.memory_kib) - idle.memory_kib,
        read_seconds: read_members(&node, members)?,
    };
    println!(
        "  {:<6} {members:>8} {:>9.0} {:>9.0} {:>9.0} {:>9.0} {:>11.1} {:>9.0}",
        url(0).split(':').next().unwrap_or_default(),
        cost.sync_seconds * 1_000.0,
        cost.second_sync_seconds * 1_000.0,
        cost.round_seconds * 1_000.0,
        cost.passed,
        cost.kib / f64::from(members),
        cost.read_seconds * 1_000.0,
    );
    Ok(cost)
}

/// The first settlement runs the policies, whose memory is no cost of a member.
fn idle_usage(node: &SuperProcess) -> Result<Usage> {
    try_until(ATTACH_TIMEOUT, "a settled round", || Ok(node.settled()? > 0))?;
    node.usage()
}

/// Returns the seconds of a sync, which must report all members under `effect`.
fn sync(node: &SuperProcess, body: &str, effect: &str, members: u32) -> Result<f64> {
    let since = Instant::now();
    let answer = node.operate("PUT", "/v1/lists/bench", body)?.json;
    let seconds = since.elapsed().as_secs_f64();
    let count = answer.get(effect).and_then(Value::as_u64).with_context(|| format!("no `{effect}` in a sync"))?;
    ensure!(count == u64::from(members), "the sync reports {count} of {members} members as {effect}");
    Ok(seconds)
}

/// Returns the seconds to read the pool and all nodes.
fn read_members(node: &SuperProcess, members: u32) -> Result<f64> {
    let (since, mut count) = (Instant::now(), 0);
    node.get("/v1/pool")?;
    node.for_each_node(|view| count += u32::from(view.get("list").is_some_and(Value::is_object)))?;
    ensure!(count == members, "/v1/nodes has {count} of {members} members");
    Ok(since.elapsed().as_secs_f64())
}

/// The memory that followers cost a super, KiB. Checks are off, so this is the least that they need.
fn measure_followers(options: &Options, count: u32) -> Result<f64> {
    let dir = tempfile::tempdir()?;
    let node = SuperProcess::alone(options.binary.as_deref(), dir.path(), options.round_ms, "")?;
    let idle = idle_usage(&node)?;
    let _followers = FollowerProcess::start(count.into(), std::slice::from_ref(&node))?;
    wait_for_first_turns(&node, count.into(), options.round_ms)?;
    Ok(node.usage()?.memory_kib - idle.memory_kib)
}
