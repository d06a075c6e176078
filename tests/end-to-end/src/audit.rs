//! Invariants that must hold after every fault: followers that were up have no strikes, all supers have the same state,
//! and the sum of all accounts is zero.

use std::ops::RangeBounds;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use commands::client::ApiClient;
use commands::text::pluralize;
use kernel::NodeId;
use serde_json::Value;
use tokio::task::JoinHandle;

use crate::kit::until_async;
use crate::load::Load;
use crate::supers::{Supers, get, read};

/// A task sleeps for this time repeatedly. If a sleep takes longer, the difference is the length of a stall.
const TICK: Duration = Duration::from_millis(20);

/// Detects stalls: periods in which this process got no processor time. All followers run in this process, so they
/// cannot answer during a stall.
#[derive(Debug)]
pub struct Stalls {
    worst_us: Arc<AtomicU64>,
    task: JoinHandle<()>,
}

impl Stalls {
    /// Starts the detection.
    pub fn watch() -> Self {
        let worst_us = Arc::new(AtomicU64::new(0));
        let worst = Arc::clone(&worst_us);
        let task = tokio::spawn(async move {
            loop {
                let since = Instant::now();
                tokio::time::sleep(TICK).await;
                let late = since.elapsed().saturating_sub(TICK);
                worst.fetch_max(u64::try_from(late.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
            }
        });
        Self { worst_us, task }
    }

    /// The longest stall since the last call.
    pub fn take(&self) -> Duration {
        Duration::from_micros(self.worst_us.swap(0, Ordering::Relaxed))
    }
}

impl Drop for Stalls {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Checks all rounds after the round `after`. All followers were running, so none may be down in a trusted round.
/// Returns the last round and the violations.
pub async fn find_misses(api: &ApiClient, after: u64) -> Result<(u64, Vec<String>)> {
    let (mut last, mut violations) = (after, Vec::new());
    loop {
        let page = get(api, &format!("/v1/rounds?limit=1000&after={last}")).await?;
        let rounds = page["rounds"].as_array().context("no `rounds` in /v1/rounds")?;
        for round in rounds {
            last = round["round"].as_u64().context("no `round` in a round")?;
            if round["suspect"] == false && round["down"].as_u64() != Some(0) {
                let down = pluralize(&round["down"], "follower", "followers");
                violations.push(format!("the trusted round {last} counts {down} as down: {round}"));
            }
        }
        if rounds.is_empty() || page["next"].is_null() {
            break;
        }
    }
    Ok((last, violations))
}

/// Checks that none of these followers got a strike in these rounds. The ban policy of these runs warns at the first
/// strike, so one request for each follower is enough, instead of one for each of its rounds.
pub async fn find_strikes(api: &ApiClient, keys: &[NodeId], rounds: impl RangeBounds<u64>) -> Result<Vec<String>> {
    let is_in_rounds = |moved: &Value| moved["round"].as_u64().is_some_and(|round| rounds.contains(&round));
    let mut violations = Vec::new();
    for key in keys {
        let page = get(api, &format!("/v1/nodes/{key}/moves?read=local")).await?;
        let moves = page["moves"].as_array().context("no `moves` in a node's history")?;
        if let Some(moved) = moves.iter().find(|moved| is_in_rounds(moved) && moved["strikes"] != 0) {
            violations.push(format!("{} got a strike in round {}: {moved}", moved["name"], moved["round"]));
        }
    }
    Ok(violations)
}

/// Waits until all members report their state at the same log index. Returns a violation if the states differ.
pub async fn compare_states(supers: &Supers, load: &Load) -> Result<Option<String>> {
    let members = supers.members();
    let states = until_async("all supers to report their state at the same log index", async || {
        let read_states = async {
            let mut states = Vec::new();
            for at in &members {
                states.push(read(&supers.all().get(*at)?.admin(), "/v1/cluster/state?read=local").await?);
            }
            Some(states)
        };
        let states = load.while_stopped(read_states).await?;
        let first = states.first()?;
        states.iter().all(|state| state["applied"] == first["applied"]).then_some(states)
    });
    let states = states.await.with_context(|| supers.all_last_log_lines())?;
    let first = states.first().context("the group has no members")?;
    let is_same = states.iter().all(|state| state["digest"] == first["digest"]);
    Ok((!is_same).then(|| format!("supers have different states at the same log index: {}", Value::from(states))))
}

/// Checks that the sum of the treasury and the accounts of `keys` is zero. No points may be paid during the check.
pub async fn check_accounts(api: &ApiClient, keys: &[NodeId]) -> Result<Option<String>> {
    let treasury =
        get(api, "/v1/accounts/treasury").await?["balance"].as_i64().context("the account has no `balance`")?;
    let mut sum = treasury;
    for key in keys {
        let account = get(api, &format!("/v1/accounts/{key}?read=local")).await?;
        sum += account["earned"].as_i64().context("the account has no `earned`")?
            + account["wallet"].as_i64().context("the account has no `wallet`")?;
    }
    Ok((sum != 0).then(|| format!("the sum of all accounts is {sum}, not 0")))
}
