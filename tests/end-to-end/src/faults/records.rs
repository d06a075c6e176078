//! Kills random validators, followers and supers while users submit records. Every accepted record must be sealed once,
//! with the same sequence number on every node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use api::header::{Header, random_nonce};
use api::operation::Call;
use commands::client::ApiClient;
use config::PeerAddress;
use http::Method;
use kernel::base::envelope::RECORD_TYPE;
use kernel::base::random::Random;
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::{Run, print_progress};
use crate::kit::{TIMEOUT, until_async};
use crate::record_nodes::RecordNode;
use crate::supers::{get, read};

const VALIDATORS: usize = 4;
const FOLLOWERS: usize = 3;
/// Number of users. Each one submits records one after the other.
const USERS: usize = 8;
/// Delay between two records of a user.
const SUBMIT_DELAY: Duration = Duration::from_millis(20);
/// Delay between two attempts to submit a record.
const RETRY_DELAY: Duration = Duration::from_millis(50);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(12);
/// Longest time for which a killed node stays down, ms.
const MAX_DOWN_MS: u64 = 2_500;
const RECORD_VALIDITY: Duration = Duration::from_secs(600);

/// The sequence number of each accepted record, by digest.
type AcceptedRecords = Arc<Mutex<BTreeMap<String, u64>>>;

impl Run<'_> {
    /// Submits records while `kills` nodes are killed, one after the other.
    pub(super) async fn records(&mut self, kills: usize, dir: &Path, cluster: &str) -> Result<()> {
        if kills == 0 {
            return Ok(());
        }
        let (name, _) = cluster.split_once('#').context("the cluster's id has no genesis")?;
        let mut nodes = Vec::new();
        let supers: Vec<PeerAddress> = self.supers.addresses();
        for (role, count) in [("validator", VALIDATORS), ("follower", FOLLOWERS)] {
            for number in 1..=count {
                let record_node = RecordNode::start(dir, role, number, name, &supers).await?;
                if role == "validator" {
                    self.add_validator(&record_node).await?;
                }
                nodes.push(record_node);
            }
        }
        let apis: Vec<ApiClient> = nodes.iter().map(RecordNode::api).collect::<Result<_>>()?;
        for (node, api) in nodes.iter().zip(&apis) {
            let first_record = until_async("a node to accept records", async || {
                submit_record(api, &signed_record(cluster)?).await.ok()
            })
            .await;
            first_record.with_context(|| node.process.last_lines())?;
        }
        print_progress("4 validators and 3 followers accept records");

        let (accepted, stop) = (AcceptedRecords::default(), Arc::new(AtomicBool::new(false)));
        let mut users = JoinSet::new();
        for user in 0..USERS {
            let (apis, accepted, stop, cluster) =
                (apis.clone(), Arc::clone(&accepted), Arc::clone(&stop), cluster.to_owned());
            users.spawn(async move { run_user(Random::new(user as u64), apis, cluster, accepted, stop).await });
        }
        for kill in 0..kills {
            self.kill_random_node(&mut nodes, &accepted).await.with_context(|| format!("kill {}", kill + 1))?;
        }
        stop.store(true, Ordering::Relaxed);
        while let Some(ended) = users.join_next().await {
            ended??;
        }
        let accepted = accepted.lock().clone();
        self.check_records(&nodes, &accepted).await?;
        self.report.storing_followers =
            nodes.iter().filter(|node| node.site.name.starts_with("follower")).map(|node| node.key).collect();
        for node in nodes {
            // With a regular shutdown, followers leave the queue and are not missed.
            node.process.stop();
        }
        self.report.records = (accepted.len(), kills);
        Ok(())
    }

    async fn add_validator(&self, validator: &RecordNode) -> Result<()> {
        let body =
            json!({ "node": validator.key.to_string(), "address": validator.site.grpc, "name": validator.site.name });
        let mut last_error = String::new();
        let added = until_async("a validator to be added", async || {
            let leader = self.supers.leader().await.ok()?;
            match self
                .supers
                .all()
                .get(leader)?
                .admin()
                .send(Call::<_, Value>::unchecked(Method::POST, "/v1/validators"), &body)
                .await
            {
                Ok(_) => Some(()),
                Err(failure) => {
                    last_error = failure.to_string();
                    None
                }
            }
        });
        added.await.with_context(|| last_error.clone())
    }

    /// Kills a random node, waits until records that were submitted after the kill are accepted, and restarts the node.
    async fn kill_random_node(&mut self, nodes: &mut [RecordNode], accepted: &AcceptedRecords) -> Result<()> {
        let members = self.supers.members();
        // Numbers below `members.len()` stand for supers, higher ones for the other nodes.
        let drawn = self.random.index(members.len() + nodes.len());
        let count = || accepted.lock().len();
        let (before, since) = (count(), Instant::now());
        let name = match (members.get(drawn), drawn.checked_sub(members.len()).and_then(|at| nodes.get_mut(at))) {
            (Some(at), _) => {
                self.supers.kill(*at)?;
                format!("super-{}", at + 1)
            }
            (None, Some(node)) => {
                node.process.end();
                node.site.name.clone()
            }
            (None, None) => return Ok(()),
        };
        // Wait for more records than could be in flight at the time of the kill.
        until_async("records to be accepted after a kill", async || (count() > before + 2 * USERS).then_some(()))
            .await?;
        let resumed = since.elapsed();
        tokio::time::sleep(Duration::from_millis(self.random.below(MAX_DOWN_MS))).await;
        match (members.get(drawn), drawn.checked_sub(members.len()).and_then(|at| nodes.get_mut(at))) {
            (Some(at), _) => self.supers.start(*at).await?,
            (None, Some(node)) => node.restart().await?,
            (None, None) => {}
        }
        print_progress(&format!("killed {name}: {} more records accepted after {resumed:.2?}", 2 * USERS + 1));
        Ok(())
    }

    /// Checks that all nodes have stored each accepted record once, with its sequence number.
    async fn check_records(&mut self, nodes: &[RecordNode], accepted: &BTreeMap<String, u64>) -> Result<()> {
        let leader = self.supers.super_at(self.supers.leader().await?)?.api()?;
        until_async("all batches to be sealed", async || {
            let set = read(&leader, "/v1/validators?read=local").await?;
            (set["pending_batches"] == 0).then_some(())
        })
        .await?;
        let last =
            get(&leader, "/v1/validators").await?["last_sequence"].as_u64().context("the last sequence number")?;
        for node in nodes {
            let api = node.api()?;
            let mut stored = BTreeMap::new();
            let complete = until_async("a node to store all records", async || {
                stored = sealed_records(&api).await.ok()?;
                (stored.len() as u64 >= last).then_some(())
            });
            if complete.await.is_err() {
                self.report.violations.push(format!(
                    "{} has only {} of {last} records\n{}",
                    node.site.name,
                    stored.len(),
                    node.process.last_lines()
                ));
            }
            self.report.violations.extend(find_violations(&node.site.name, &stored, accepted, last));
        }
        Ok(())
    }
}

/// The errors in a node's records. `stored` maps sequence numbers to digest and state; `last` is the highest sequence
/// number in the cluster.
fn find_violations(
    name: &str,
    stored: &BTreeMap<u64, (String, String)>,
    accepted: &BTreeMap<String, u64>,
    last: u64,
) -> Vec<String> {
    let mut violations = Vec::new();
    for (digest, sequence) in accepted {
        match stored.get(sequence) {
            Some((found, state)) if found == digest && state == "signed" => {}
            found => violations
                .push(format!("{name}: record {digest} was accepted as {sequence}, but the node has {found:?}")),
        }
    }
    let digests: BTreeSet<&String> = stored.values().map(|(digest, _)| digest).collect();
    if digests.len() != stored.len() {
        violations.push(format!("{name}: {} sequence numbers for {} records", stored.len(), digests.len()));
    }
    if stored.keys().copied().ne(1..=last) {
        violations.push(format!("{name}: the sequence numbers are not 1 to {last}"));
    }
    violations
}

/// All records of a node. A duplicate sequence number is an error.
async fn sealed_records(api: &ApiClient) -> Result<BTreeMap<u64, (String, String)>> {
    let (mut all, mut after) = (BTreeMap::new(), Some(String::from("0")));
    while let Some(place) = after {
        let page = get(api, &format!("/v1/records?limit=1000&after={place}")).await?;
        for record in page["records"].as_array().context("no `records` in /v1/records")? {
            let text = |name: &str| {
                record[name].as_str().map(str::to_owned).with_context(|| format!("no `{name}` in a record"))
            };
            let sequence = record["sequence"].as_u64().context("no `sequence` in a record")?;
            let before = all.insert(sequence, (text("digest")?, text("state")?));
            ensure!(before.is_none(), "duplicate sequence number {sequence}");
        }
        after = page["next"].as_str().map(str::to_owned);
    }
    Ok(all)
}

/// A record signed by its author. Retries submit the same bytes, so that the record is sealed only once.
fn signed_record(cluster: &str) -> Option<Value> {
    let key = NodeKey::generate().ok()?;
    let expires_ms = system_time_ms() + RECORD_VALIDITY.as_millis() as u64;
    let header = Header { cluster: cluster.into(), nonce: random_nonce().ok()?, expires_ms };
    serde_json::to_value(key.envelope(RECORD_TYPE, &header.payload(b"a record under faults"))).ok()
}

/// Submits a record. Returns its digest and sequence number.
async fn submit_record(api: &ApiClient, envelope: &Value) -> Result<(String, u64), String> {
    let result = tokio::time::timeout(
        ANSWER_TIMEOUT,
        api.send(Call::<_, Value>::unchecked(Method::POST, "/v1/records"), envelope),
    )
    .await;
    let answer = result.map_err(|_| "no answer".to_owned())?.map_err(|failure| failure.to_string())?;
    let digest = answer["digest"].as_str().map(str::to_owned);
    digest.zip(answer["sequence"].as_u64()).ok_or_else(|| format!("the answer has no sequence number: {answer}"))
}

/// Runs a user: submits one record after the other, and retries each one until a node accepts it.
async fn run_user(
    mut random: Random,
    apis: Vec<ApiClient>,
    cluster: String,
    accepted: AcceptedRecords,
    stop: Arc<AtomicBool>,
) -> Result<()> {
    while !stop.load(Ordering::Relaxed) {
        let envelope = signed_record(&cluster).context("cannot sign a record")?;
        let (since, mut last_error) = (Instant::now(), String::new());
        let (digest, sequence) = loop {
            ensure!(
                since.elapsed() < TIMEOUT,
                "a record was not accepted within {} s: {last_error}",
                TIMEOUT.as_secs()
            );
            let api = apis.get(random.index(apis.len())).context("no node")?;
            match submit_record(api, &envelope).await {
                Ok(accepted_record) => break accepted_record,
                Err(failure) => last_error = failure,
            }
            tokio::time::sleep(RETRY_DELAY).await;
        };
        accepted.lock().insert(digest, sequence);
        tokio::time::sleep(SUBMIT_DELAY).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_lost_duplicated_and_misplaced_records() {
        let stored = |digests: &[&str]| -> BTreeMap<u64, (String, String)> {
            (1..).zip(digests.iter().map(|digest| ((*digest).to_owned(), "signed".to_owned()))).collect()
        };
        let accepted = BTreeMap::from([("a".to_owned(), 1), ("c".to_owned(), 3)]);
        assert!(find_violations("n", &stored(&["a", "b", "c"]), &accepted, 3).is_empty());
        for (digests, last, words) in [
            (vec!["a", "b"], 2, "record c was accepted as 3"),
            (vec!["a", "b", "b", "c"], 4, "record c was accepted as 3"),
            (vec!["a", "a", "c"], 3, "3 sequence numbers for 2 records"),
            (vec!["a", "b", "c"], 4, "not 1 to 4"),
        ] {
            let found = find_violations("n", &stored(&digests), &accepted, last);
            assert!(found.iter().any(|line| line.contains(words)), "{digests:?}: {found:?}");
        }
        let mut refused = stored(&["a", "b", "c"]);
        refused.get_mut(&3).unwrap().1 = "refused".into();
        assert_eq!(find_violations("n", &refused, &accepted, 3).len(), 1);
    }
}
