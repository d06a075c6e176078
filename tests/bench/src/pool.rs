//! `GET /v1/pool` of one super, in turn with nginx, which serves the same bytes from a file.
//!
//! The reads are linearizable. The members are real followers, and their pings and checks go on during both
//! measurements. nginx uses `sendfile`, and has a process for each core.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use http_body_util::BodyExt as _;
use hyper::header::{ETAG, HOST, IF_NONE_MATCH};
use hyper::{Request, StatusCode};
use serde_json::Value;
use test_cluster::kit::{find_program, free_address, try_until};
use tokio::sync::Mutex;

use crate::api_clients::connect;
use crate::checks::start_nginx;
use crate::clients::run_clients;
use crate::figures::print_minimum;
use crate::followers::{ATTACH_TIMEOUT, FollowerProcess, own_address};
use crate::process::SuperProcess;

const ROUTE: &str = "/v1/pool";
pub(crate) const CHECKS: &str = "[checks]\nmode = \"observe\"\nallow_networks = [\"127.0.0.0/8\"]\n\n\
                                 [policy.check]\ncomponent = \"builtin:check-tcp\"\n";
/// The median turn counts.
const TURNS: usize = 3;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of members in the pool.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=15_000))]
    members: u32,
    /// Length of a round, ms.
    #[arg(long, default_value_t = 10_000)]
    round_ms: u64,
    /// Duration of each measurement, ms.
    #[arg(long, default_value_t = 2_000)]
    turn_ms: u64,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let (dir, members, port) = (tempfile::tempdir()?, u64::from(options.members), free_address().port());
    ensure!(net::listen::raise_descriptor_limit() > members + 1_000, "too few file descriptors: raise `ulimit -n`");
    // The system completes a connection to a listener, which is all that the check asks for.
    let services = (0..options.members).map(|number| TcpListener::bind((own_address(number), port)));
    let _services = services.collect::<Result<Vec<_>, _>>()?;
    let node = SuperProcess::alone(None, dir.path(), options.round_ms, CHECKS)?;
    let _followers = FollowerProcess::with_services(members, std::slice::from_ref(&node), port)?;
    try_until(ATTACH_TIMEOUT + Duration::from_millis(options.round_ms) * 10, "all members to be in the pool", || {
        Ok(node.json("/v1/status")?.pointer("/service_checks/pool").and_then(Value::as_u64) == Some(members))
    })?;
    let body = node.get(ROUTE)?.text;
    println!("{members} members in the pool, {} bytes", body.len());
    std::fs::write(dir.path().join("pool.json"), body)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(compare(node.rest, dir.path(), Duration::from_millis(options.turn_ms)))
}

async fn compare(api: SocketAddr, dir: &Path, time: Duration) -> Result<bool> {
    let (mut nginx, mut processes, mut met) = (Vec::new(), Vec::new(), true);
    if let Some(program) = find_program(&["nginx"]) {
        for _ in 0..std::thread::available_parallelism()?.get() {
            let address = free_address();
            let server = format!(
                "listen {address}; sendfile on; keepalive_requests 100000000; location = {ROUTE} {{ alias pool.json; }}"
            );
            processes.push(start_nginx(&program, dir, 1_024, &server, address)?);
            nginx.push(address);
        }
    } else {
        println!("nginx is not installed, so there is no comparison with it");
    }
    // A super sends one address only a few large responses at a time.
    for (name, status, clients) in [("whole", StatusCode::OK, 8), ("unchanged", StatusCode::NOT_MODIFIED, 64)] {
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..TURNS {
            ours.push(load(&[api], status, clients, time).await?);
            if !nginx.is_empty() {
                theirs.push(load(&nginx, status, clients, time).await?);
            }
        }
        println!("\n{name}, {clients} clients");
        let ours = print_median("pingward", ours);
        if let Some((ours, theirs)) = ours.zip(print_median("nginx", theirs)) {
            met &= print_minimum(&format!("the pool, {name}, against nginx"), ours / theirs, 0.5);
        }
    }
    Ok(met)
}

fn print_median(name: &str, mut rates: Vec<f64>) -> Option<f64> {
    rates.sort_by(f64::total_cmp);
    rates.get(rates.len() / 2).copied().inspect(|rate| println!("  {name:<8} {rate:>7.0}/s"))
}

/// Responses per second that have this status. Others follow if a member leaves the pool meanwhile.
async fn load(servers: &[SocketAddr], status: StatusCode, clients: usize, time: Duration) -> Result<f64> {
    let server = *servers.first().context("no server")?;
    let head = Request::head(ROUTE).header(HOST, "localhost").body(String::new())?;
    let tag = connect(server).await?.send_request(head).await?.headers().get(ETAG).cloned().context("no ETag")?;
    let mut connections = Vec::new();
    for server in servers.iter().cycle().take(clients) {
        connections.push(Mutex::new(connect(*server).await?));
    }
    let (connections, expected) = (Arc::new(connections), Arc::new(AtomicUsize::new(0)));
    let counter = Arc::clone(&expected);
    let get = move |number: usize| {
        let (connections, counter) = (Arc::clone(&connections), Arc::clone(&counter));
        let request = Request::get(ROUTE).header(HOST, "localhost");
        let request = if status == StatusCode::OK { request } else { request.header(IF_NONE_MATCH, &tag) };
        let request = request.body(String::new());
        async move {
            let mut connection = connections.get(number % clients).context("no connection")?.lock().await;
            connection.ready().await?;
            let mut response = connection.send_request(request?).await?;
            while response.body_mut().frame().await.transpose()?.is_some() {}
            counter.fetch_add(usize::from(response.status() == status), Ordering::Relaxed);
            Ok(())
        }
    };
    let all = run_clients(clients, time, get).await?;
    Ok(all.per_second * expected.load(Ordering::Relaxed) as f64 / all.times.count().max(1) as f64)
}
