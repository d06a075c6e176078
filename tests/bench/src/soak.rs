//! Checks that the memory of real supers stays flat while followers join and leave, services are checked, payouts are
//! closed, records are sealed, and clients read the API.
//!
//! The log is purged after a fixed number of entries, and the memory rises and falls with it. So the benchmark compares
//! the means of whole periods from one purge to the next. The caches fill during the first two.

use std::collections::VecDeque;
use std::io::{BufRead as _, BufReader};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::slice::from_ref;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use api::header::Header;
use clap::{Args, value_parser};
use config::PeerAddress;
use follower::role::{FollowerView, run as run_follower};
use kernel::base::envelope::{PAYOUT_ADDRESS_TYPE, RECORD_TYPE};
use kernel::model::checks::Service;
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;
use raft::LogRetention;
use rest::bus::Events;
use serde_json::{Value, json};
use test_cluster::followers::follower_settings;
use test_cluster::kit::{Site, Website, request, send_request};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::figures::print_target;
use crate::followers::own_address;
use crate::process::{SuperProcess, retry};
use crate::storing_node::StoringNode;

const ROUND_MS: u64 = 500;
const CHECKS: &str = "[checks]\nmode = \"enforce\"\nallow_networks = [\"127.0.0.0/8\"]\n\n\
                      [policy.check]\ncomponent = \"builtin:check-http\"\n";
/// Shortest time from one record to the next. The other work follows the records, so every period has the same.
const PACE: Duration = Duration::from_millis(15);
const RECORDS_PER_JOIN: u32 = 16;
const JOINS_PER_PAYOUT: u32 = 8;
/// Supers remember a record until it expires. That must be much sooner than the second purge.
const VALIDITY_MS: u64 = 30_000;
const READS: [&str; 8] = ["status", "nodes", "pool", "rounds", "rewards", "payouts", "changes", "forecast"];

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of supers, and of validators.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u16).range(1..=8))]
    supers: u16,
    /// Number of followers at any time.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..=1_000))]
    count: u32,
    /// The run ends at this purge of the log. Each takes a little over a minute.
    #[arg(long, default_value_t = 8, value_parser = value_parser!(u64).range(4..))]
    purges: u64,
    /// Log entries per period. With fewer than a super has between two purges, the run only tests the benchmark.
    #[arg(long, default_value_t = LogRetention::default().snapshot_entries, value_parser = value_parser!(u64).range(1..))]
    entries: u64,
    /// Path of the pingward binary to measure. Default: the version that this command was built with.
    #[arg(long)]
    binary: Option<PathBuf>,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let (dir, binary) = (tempfile::tempdir()?, options.binary.as_deref());
    let supers = SuperProcess::group_with(binary, dir.path(), ROUND_MS, options.supers, CHECKS)?;
    let first = supers.first().context("no super")?;
    let validators =
        (1..=supers.len()).map(|number| StoringNode::validator(binary, dir.path(), number, from_ref(first)));
    let validators = validators.collect::<Result<Vec<_>>>()?;
    let cluster = text(&first.json("/v1/status")?, "cluster")?;
    // The service of each follower is at its own address.
    let (service, _) = Website::fixed("200 OK", "").start_thread(Ipv4Addr::UNSPECIFIED);
    let port = service.port();
    let (runtime, events) = (tokio::runtime::Runtime::new()?, Events::new(0));
    let _entered = runtime.enter();
    let followers = (0..options.count).map(|number| start_follower(number, &supers, port, &events));
    let mut followers = followers.collect::<Result<VecDeque<_>>>()?;

    println!("mean memory of each super without its code, and its open files");
    let mut last_payout = String::from("none");
    let (began, mut joins, mut periods) = (Instant::now(), 0_u32, Vec::new());
    let mut turns = supers.iter().zip(&validators).cycle();
    for period in 0..options.purges {
        let (mut sums, mut samples) = (vec![0.0_f64; supers.len()], 0.0_f64);
        for (node, validator) in &mut turns {
            for _ in 0..RECORDS_PER_JOIN {
                let started = Instant::now();
                retry("a record", || submit_record(&validator.site, &cluster, VALIDITY_MS))?;
                std::thread::sleep(PACE.saturating_sub(started.elapsed()));
            }
            let (key, stop) = followers.pop_front().context("no follower")?;
            retry("a payout address", || set_payout_address(node, &key.id().to_string(), &key, &cluster))?;
            drop(stop);
            followers.push_back(start_follower(options.count + joins, &supers, port, &events)?);
            if joins.is_multiple_of(JOINS_PER_PAYOUT) {
                let after = std::mem::replace(&mut last_payout, format!("p{joins}"));
                let payout = json!({ "name": last_payout, "after": after }).to_string();
                retry("a payout", || node.send("/v1/payouts", &payout))?;
                retry("a removal", || node.send("/v1/nodes/remove", r#"{"absent_days":0}"#))?;
                READS.iter().try_for_each(|route| retry(route, || node.json(&format!("/v1/{route}")).map(drop)))?;
                retry("metrics", || node.queue())?;
            }
            (joins, samples) = (joins + 1, samples + 1.0);
            for (sum, node) in sums.iter_mut().zip(&supers) {
                *sum += node.usage()?.memory_kib / 1_024.0;
            }
            if retry("the log index", || log_index(node))? >= (period + 1) * options.entries {
                break;
            }
        }
        let means: Vec<f64> = sums.iter().map(|sum| sum / samples).collect();
        print!("  after {period:>2} purges, until {:>4} s", began.elapsed().as_secs());
        for (mean, node) in means.iter().zip(&supers) {
            let files = std::fs::read_dir(format!("/proc/{}/fd", node.process.id()))?.count();
            print!("  {mean:>6.1} MiB {files:>4} files");
        }
        println!();
        periods.push(means);
    }

    let rounds = retry("the rounds", || first.rounds(0, first.settled()?))?;
    let passed: u64 = rounds.iter().map(|round| round.passed).sum();
    let (records, payouts) = (joins * RECORDS_PER_JOIN, joins.div_ceil(JOINS_PER_PAYOUT));
    println!("{} rounds, {passed} passed checks, {joins} joins, {payouts} payouts, {records} records", rounds.len());
    // This is no error, because a short run on a busy machine can end before its first check.
    let mut met = passed > 0;
    if !met {
        println!("no check has passed, so the load was incomplete: MISSED");
    }
    println!("\nhighest later period against the one after the second purge");
    for at in 0..supers.len() {
        let mut means = periods.iter().skip(2).filter_map(|means| means.get(at).copied());
        let baseline = means.next().context("no baseline")?;
        met &= print_target(&format!("memory of super-{}", at + 1), means.fold(0.0, f64::max) / baseline, 1.05, "x");
    }
    Ok(met)
}

pub(crate) fn text(object: &Value, name: &str) -> Result<String> {
    Ok(object.get(name).and_then(Value::as_str).with_context(|| format!("no `{name}` in {object}"))?.to_owned())
}

/// Starts a follower with a new key. It says goodbye when the guard is dropped.
fn start_follower(number: u32, supers: &[SuperProcess], port: u16, events: &Events) -> Result<(NodeKey, DropGuard)> {
    let address =
        |node: &SuperProcess| PeerAddress { key: None, host: node.grpc.ip().to_string(), port: node.grpc.port() };
    let (key, stop, supers) =
        (NodeKey::generate()?, CancellationToken::new(), Vec::from_iter(supers.iter().map(address)));
    let mut settings = follower_settings(key.clone(), SuperProcess::CLUSTER, &supers, events);
    (settings.connect_from, settings.service) = (Some(own_address(number)), Some(Service::new(port, "", "")?));
    tokio::spawn(run_follower(settings, watch::Sender::new(FollowerView::default()), stop.clone()));
    Ok((key, stop.drop_guard()))
}

/// Submits a record of a new author, and waits until it is ordered.
pub(crate) fn submit_record(validator: &Site, cluster: &str, validity_ms: u64) -> Result<()> {
    let header = Header { cluster: cluster.into(), nonce: "1".into(), expires_ms: system_time_ms() + validity_ms };
    let body = serde_json::to_vec(&NodeKey::generate()?.envelope(RECORD_TYPE, &header.payload(b"a record")))?;
    let answer = request(&validator.api, "POST", "/v1/records", &[("content-type", "application/json")], &body)?;
    ensure!(answer.status / 100 == 2, "a validator answered {}: {}", answer.status, answer.text);
    Ok(())
}

/// `signer` is the member's owner, or else the member itself.
pub(crate) fn set_payout_address(node: &SuperProcess, member: &str, signer: &NodeKey, cluster: &str) -> Result<()> {
    let view = node.json(&format!("/v1/nodes/{member}"))?;
    let payload = json!({
        "cluster": cluster,
        "node": member,
        "sequence": view.get("next_owner_sequence"),
        "expires_ms": system_time_ms() + VALIDITY_MS,
        "address": format!("account-{member}"),
    });
    let envelope = signer.envelope(PAYOUT_ADDRESS_TYPE, payload.to_string().as_bytes());
    node.send("/v1/payout-addresses", &serde_json::to_string(&envelope)?)
}

/// The index of the last entry that a super has applied.
fn log_index(node: &SuperProcess) -> Result<u64> {
    let answer = BufReader::new(send_request(&node.rest.to_string(), "GET", "/v1/validators", &[], b"")?);
    let index = answer.lines().map_while(Result::ok).find_map(|line| line.split_once("; applied=")?.1.parse().ok());
    index.context("no log index in the headers of /v1/validators")
}
