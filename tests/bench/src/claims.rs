//! Signed claims over the REST API, against the rate that their verifications allow.
//!
//! Every super must verify a claim, because none trusts another with a member's points. Owners sign on their own
//! machines, so the claims are signed beforehand.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use hyper::Request;
use hyper::header::HOST;
use kernel::base::envelope::CLAIM_TYPE;
use kernel::base::limits::CLAIMS_ROUND;
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;
use serde_json::json;
use tokio::task::JoinSet;

use crate::api_clients::{ApiGroup, connect, send};
use crate::figures::print_minimum;
use crate::group::SUPERS;
use crate::verifications::measure_limit;

const CLIENTS: usize = 64;

/// Each member makes as many claims as one round allows. Returns whether the target was met.
pub(crate) async fn run(group: &ApiGroup, time: Duration) -> Result<bool> {
    let leader = group.leader()?;
    let line = |key: &NodeKey| json!({ "node": key.id().to_string(), "points": CLAIMS_ROUND, "round": 0 });
    let lines: Vec<_> = group.members.iter().map(line).collect();
    leader.send("/v1/compensations", &json!({ "lines": lines, "reason": "points to claim" }).to_string())?;
    let status = leader.json("/v1/status")?;
    let (cluster, expires_ms) =
        (status.get("cluster").context("no `cluster` in /v1/status")?, system_time_ms() + 600_000);

    let mut clients = Vec::new();
    for client in 0..CLIENTS {
        let mut requests = Vec::new();
        for sequence in 1..=CLAIMS_ROUND {
            let payload = json!({ "cluster": cluster, "sequence": sequence, "expires_ms": expires_ms, "amount": 1 });
            for key in group.members.iter().skip(client).step_by(CLIENTS) {
                let body = serde_json::to_string(&key.envelope(CLAIM_TYPE, payload.to_string().as_bytes()))?;
                requests.push(Request::post("/v1/claims").header(HOST, leader.rest.to_string()).body(body)?);
            }
        }
        clients.push(requests);
    }
    let (count, began, mut tasks) = (clients.iter().map(Vec::len).sum::<usize>(), Instant::now(), JoinSet::new());
    for requests in clients {
        let mut connection = connect(leader.rest).await?;
        tasks.spawn(async move {
            for request in requests {
                send(&mut connection, request).await?;
            }
            anyhow::Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect::<Result<()>>()?;
    let per_second = count as f64 / began.elapsed().as_secs_f64();
    println!("\n{count} signed claims of {CLIENTS} clients: {per_second:.0}/s");
    let limit = measure_limit(SUPERS.into(), time / 2)?;
    Ok(print_minimum("signed claims, against verifications alone", per_second / limit, 0.5))
}
