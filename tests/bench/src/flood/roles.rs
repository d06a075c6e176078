//! Floods the public reads of every role, with small and then with large records, and measures the node's peak memory.
//!
//! Meanwhile, the validator must seal records, and a follower in a process of its own must answer every ping.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use kernel::base::limits::RECORD_BODY;
use net::listen::http_gate::HttpLimits;
use serde_json::Value;
use test_cluster::kit::{Process, Site, TIMEOUT, request, try_until};
use tokio_util::sync::CancellationToken;

use super::client::{Behaviour, Client, Encoding, FloodCounts};
use super::network::Network;
use super::reads::PublicRead;
use super::{FLOODER, HEAD_START, Options, SECOND_CLIENT};
use crate::figures::print_target;
use crate::process::{SuperProcess, call, peak_mib, reset_peak, retry, run_node};

/// The memory that the manual states for each role under a flood, MiB.
const SUPER_MIB: f64 = 512.0;
const VALIDATOR_MIB: f64 = 384.0;
const FOLLOWER_MIB: f64 = 384.0;
const BOOTSTRAP_MIB: f64 = 128.0;
/// As many as the requests that a node serves at once.
const CONNECTIONS: usize = HttpLimits::REST.connections - HttpLimits::REST.connections / 8;
/// The size and number of records in each phase. Both fill the largest page.
const PHASES: [(usize, usize); 2] = [(256, 1_024), (RECORD_BODY, 192)];
/// Enough for batches of the largest size, which a stream holds in memory.
const SUBMITTERS: usize = 32;
const RECORDS_ROUTE: &str = "/v1/records";
const FOLLOWER_NAME: &str = "flooded-follower";
/// With a condition, a follower that stores no records asks the validators for them.
const ANY_TIME: &str = "from=2020-01-01";

struct Target {
    role: &'static str,
    rest: SocketAddr,
    pid: u32,
    stated_mib: f64,
    peak_mib: f64,
    /// Floods during which a record was submitted, and not sealed.
    unsealed: u32,
    /// Floods during which a client at another address got no answer.
    locked_out: u32,
}

/// Returns whether all targets were met.
pub(super) fn run(
    options: &Options,
    network: &Network,
    leader: &SuperProcess,
    reads: &[PublicRead],
    dir: &Path,
) -> Result<bool> {
    let (follower, follower_process) = start(options, dir, "follower", FOLLOWER_NAME, "", leader)?;
    let (light, light_process) = start(options, dir, "follower", "light", "[records]\nkeep = 'none'\n", leader)?;
    let (bootstrap, bootstrap_process) = start(options, dir, "bootstrap", "bootstrap", "", leader)?;
    let validator = &network.validator.site;
    let mut targets = [
        Target::new("super", leader.rest, leader.pid(), SUPER_MIB)?,
        Target::new("validator", network.validator.rest, network.validator.process.id(), VALIDATOR_MIB)?,
        Target::new("follower", address(&follower)?, follower_process.id(), FOLLOWER_MIB)?,
        Target::new("bootstrap", address(&bootstrap)?, bootstrap_process.id(), BOOTSTRAP_MIB)?,
    ];
    let mut light = Target::new("light follower", address(&light)?, light_process.id(), FOLLOWER_MIB)?;
    try_until(TIMEOUT, "the follower's first round", || Ok(count_rounds(leader, "up").is_ok_and(|up| up > 0)))?;

    for (phase, (body_bytes, count)) in PHASES.into_iter().enumerate() {
        let before = last_sequence(leader)?;
        fill(validator, body_bytes, count)?;
        wait_until_stored(&follower, last_sequence(leader)?)?;
        println!(
            "\nrecords of {body_bytes} bytes\n  {:<72} {:>7} {:>7} {:>7} {:>8}",
            "", "ok", "refused", "failed", "peak MiB"
        );

        for target in &mut targets {
            for read in reads {
                // The other reads do not depend on the records, and those of the super have had their floods.
                let has_records = read.route.starts_with(RECORDS_ROUTE);
                if (has_records || phase == 0 && target.role != "super") && target.serves(read)? {
                    let path = path_after(read, before, leader)?;
                    target.flood(options, &read.route, &path, validator)?;
                }
            }
        }
        let search = format!("{RECORDS_ROUTE}?after={before}&limit=1000&{ANY_TIME}");
        light.flood(options, RECORDS_ROUTE, &search, validator)?;
    }

    let targets = Vec::from_iter(targets.into_iter().chain([light]));
    let unsealed: u32 = targets.iter().map(|target| target.unsealed).sum();
    let locked_out: u32 = targets.iter().map(|target| target.locked_out).sum();
    println!("\ntargets");
    let mut met = print_target("records that were not sealed in a flood", f64::from(unsealed), 0.0, "");
    met &= print_target("floods that locked out another client", f64::from(locked_out), 0.0, "");
    met &= print_target("rounds that the follower missed", count_rounds(leader, "down")? as f64, 0.0, "");
    for Target { role, stated_mib, peak_mib, .. } in targets {
        met &= print_target(&format!("peak memory of the {role}"), peak_mib, stated_mib, "MiB");
    }
    Ok(met)
}

impl Target {
    fn new(role: &'static str, rest: SocketAddr, pid: u32, stated_mib: f64) -> Result<Self> {
        Ok(Self { role, rest, pid, stated_mib, peak_mib: peak_mib(pid)?, unsealed: 0, locked_out: 0 })
    }

    /// Whether this role has the route. Any other error is one of the benchmark.
    fn serves(&self, read: &PublicRead) -> Result<bool> {
        let client = Client::new(self.rest, SECOND_CLIENT, &read.target, Encoding::Plain)?;
        retry(&format!("the {}'s answer to {}", self.role, read.target), || match client.check() {
            Err(error) if ["wrong_role", "ask_a_super"].iter().any(|code| error.to_string().contains(code)) => {
                Ok(false)
            }
            result => result.map(|()| true),
        })
    }

    /// Floods a read in each way.
    fn flood(&mut self, options: &Options, route: &str, path: &str, validator: &Site) -> Result<()> {
        let other = Client::new(self.rest, SECOND_CLIENT, path, Encoding::Plain)?;
        for (name, behaviour, encoding) in [
            ("read", Behaviour::Read, Encoding::Plain),
            ("gzip", Behaviour::Read, Encoding::Gzip),
            ("unread", Behaviour::NeverRead, Encoding::Plain),
        ] {
            let flooder = Client::new(self.rest, FLOODER, path, encoding)?;
            reset_peak(self.pid)?;
            let Flooded { counts: FloodCounts { answered, refused, failed }, sealed, read } =
                flood_with_others(options, &flooder, behaviour, &other, validator)?;

            let peak = peak_mib(self.pid)?;
            self.peak_mib = self.peak_mib.max(peak);
            self.unsealed += u32::from(sealed.is_err());
            self.locked_out += u32::from(read.is_err());
            println!("  {:<14} {route:<50} {name:<6} {answered:>7} {refused:>7} {failed:>7} {peak:>8.0}", self.role);
            for error in [sealed, read].into_iter().filter_map(Result::err) {
                println!("    {error:#}");
            }
        }
        Ok(())
    }
}

/// The results of a flood, and of what other clients did meanwhile.
struct Flooded {
    counts: FloodCounts,
    sealed: Result<()>,
    read: Result<()>,
}

/// The flood lasts at least until a record was submitted, and the other client has read.
fn flood_with_others(
    options: &Options,
    flooder: &Client,
    behaviour: Behaviour,
    other: &Client,
    validator: &Site,
) -> Result<Flooded> {
    let stop = CancellationToken::new();
    std::thread::scope(|scope| {
        let flood = scope.spawn(|| flooder.flood(behaviour, CONNECTIONS, &stop));
        let began = Instant::now();
        std::thread::sleep(HEAD_START);
        let sealed = seal(validator, b"during a flood");
        let read = other.check();

        std::thread::sleep(Duration::from_secs(options.seconds).saturating_sub(began.elapsed()));
        stop.cancel();
        let counts = flood.join().map_err(|_| anyhow!("the flood panicked"))??;
        Ok(Flooded { counts, sealed, read })
    })
}

/// The request of a read, for the records after this sequence number.
fn path_after(read: &PublicRead, sequence: u64, leader: &SuperProcess) -> Result<String> {
    Ok(match read.route.as_str() {
        RECORDS_ROUTE => format!("{RECORDS_ROUTE}?after={sequence}&limit=1000"),
        "/v1/records/watch" => format!("{}?after={sequence}", read.route),
        "/v1/records/{digest}" => {
            let page = retry("a record", || leader.json(&format!("{RECORDS_ROUTE}?after={sequence}&limit=1")))?;
            format!(
                "{RECORDS_ROUTE}/{}",
                page.pointer("/records/0/digest").and_then(Value::as_str).context("no record")?
            )
        }
        _ => read.target.clone(),
    })
}

fn start(
    options: &Options,
    dir: &Path,
    role: &str,
    name: &str,
    config: &str,
    to: &SuperProcess,
) -> Result<(Site, Process)> {
    let site = Site::new(dir, name);
    site.configure(role, &[to.grpc.to_string()]);
    site.name_cluster(SuperProcess::CLUSTER);
    site.add_config(config);

    let rest = address(&site)?;
    let mut process = run_node(options.binary.as_deref(), &site.folder)?;
    process.wait_until("a node to start", || call(rest, "GET", "/v1/status", &[], "").is_ok())?;
    Ok((site, process))
}

fn address(site: &Site) -> Result<SocketAddr> {
    Ok(site.api.trim_start_matches("http://").parse()?)
}

fn fill(validator: &Site, body_bytes: usize, count: usize) -> Result<()> {
    let body = vec![b'x'; body_bytes];
    std::thread::scope(|scope| {
        let submitters = Vec::from_iter(
            (0..SUBMITTERS).map(|_| scope.spawn(|| (0..count / SUBMITTERS).try_for_each(|_| seal(validator, &body)))),
        );
        submitters.into_iter().try_for_each(|submitter| submitter.join().map_err(|_| anyhow!("a client panicked"))?)
    })
}

fn seal(validator: &Site, body: &[u8]) -> Result<()> {
    let bearer = format!("Bearer {}", std::fs::read_to_string(validator.folder.join("data/admin.token"))?.trim());
    let headers = [("authorization", bearer.as_str()), ("content-type", "application/octet-stream")];
    let answer = request(&validator.api, "POST", "/v1/records?wait=sealed", &headers, body)?;
    ensure!(answer.status == 201, "no seal, but {}: {}", answer.status, answer.text);
    Ok(())
}

fn last_sequence(leader: &SuperProcess) -> Result<u64> {
    let validators = retry("the number of records", || leader.json("/v1/validators"))?;
    validators.get("last_sequence").and_then(Value::as_u64).context("no `last_sequence` in /v1/validators")
}

fn wait_until_stored(follower: &Site, count: u64) -> Result<()> {
    try_until(TIMEOUT, "the follower to store all records", || {
        let status = call(address(follower)?, "GET", "/v1/status", &[], "")?.json;
        Ok(status.get("records_kept").and_then(Value::as_u64) >= Some(count))
    })
}

/// The number of rounds in which the follower had this presence.
fn count_rounds(leader: &SuperProcess, presence: &str) -> Result<usize> {
    let mut count = 0;
    let mut after = Some("0".to_owned());
    while let Some(position) = after {
        let page = leader.json(&format!("/v1/nodes/{FOLLOWER_NAME}/rounds?after={position}"))?;
        let rounds = page.get("rounds").and_then(Value::as_array).context("no `rounds` of the follower")?;
        count += rounds.iter().filter(|round| round.get("presence").is_some_and(|it| it == presence)).count();
        after = page.get("next").and_then(Value::as_str).map(String::from);
    }
    Ok(count)
}
