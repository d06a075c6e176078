//! Supers, validators and followers as processes on loopback.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use test_cluster::kit::try_until;
use tokio::sync::Mutex;

use super::client::{Authors, Client, FollowerApi};
use super::{BODY_BYTES, Options, TIMEOUT};
use crate::clients::{Throughput, random_bytes, run_clients};
use crate::process::{SuperProcess, Usage, retry};
use crate::storing_node::StoringNode;

const ROUND_MS: u64 = 1_000;
const WARM_UP: Duration = Duration::from_secs(2);

/// What the clients of one measurement do.
#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) authors: Authors,
    pub(super) clients: usize,
    pub(super) body_bytes: usize,
    pub(super) time: Duration,
}

/// Dropping the network kills its nodes.
pub(super) struct Network {
    supers: Vec<SuperProcess>,
    validators: Vec<StoringNode>,
    followers: Vec<StoringNode>,
    /// `id#genesis`.
    cluster: String,
}

impl Network {
    pub(super) async fn start(folder: &Path, options: &Options) -> Result<Self> {
        let binary = options.binary.as_deref();
        let supers = SuperProcess::group(binary, folder, ROUND_MS, options.supers)?;
        let first = supers.first().context("no super")?;
        let status = first.json("/v1/status")?;
        let cluster = status.get("cluster").and_then(Value::as_str).context("no `cluster` in /v1/status")?.to_owned();

        let validators = (1..=options.validators).map(|number| StoringNode::validator(binary, folder, number, &supers));
        let validators = validators.collect::<Result<Vec<_>>>()?;
        let followers = (1..=options.followers).map(|number| StoringNode::follower(binary, folder, number, &supers));
        let followers = followers.collect::<Result<Vec<_>>>()?;

        let network = Self { supers, validators, followers, cluster };
        network.warm_up().await?;
        Ok(network)
    }

    /// The first records fail or are slow, because the nodes are still connecting and compiling the policy.
    async fn warm_up(&self) -> Result<()> {
        for node in self.storing_nodes() {
            retry("a first record", || node.seal_record())?;
        }

        let clients = self.followers.len();
        self.load(Load { authors: Authors::Own, clients, body_bytes: BODY_BYTES, time: WARM_UP }).await?;
        self.wait_until_stored()
    }

    pub(super) fn first_super(&self) -> Result<&SuperProcess> {
        self.supers.first().context("no super")
    }

    fn storing_nodes(&self) -> impl Iterator<Item = &StoringNode> {
        self.validators.iter().chain(&self.followers)
    }

    /// The follower to which a client submits. Consecutive numbers select the followers one after the other.
    pub(super) fn follower(&self, number: usize) -> Result<FollowerApi> {
        let node = self.followers.iter().cycle().nth(number).context("no follower")?;
        Ok(FollowerApi { address: node.rest, token: node.token()?, cluster: self.cluster.clone() })
    }

    pub(super) fn kill_validator(&mut self) {
        self.validators.pop();
    }

    /// Submits records with clients that are distributed over the followers.
    pub(super) async fn load(&self, load: Load) -> Result<Throughput> {
        let mut clients = Vec::new();
        for number in 0..load.clients {
            clients.push(Mutex::new(Client::connect(self.follower(number)?).await?));
        }

        let clients = Arc::new(clients);
        let submit = move |number: usize| {
            let clients = Arc::clone(&clients);
            async move {
                let mut client = clients.get(number % load.clients).context("no client")?.lock().await;
                client.submit(load.authors, random_bytes(number, load.body_bytes)).await
            }
        };
        run_clients(load.clients, load.time, submit).await
    }

    /// The name of each node with its processor time so far, seconds.
    pub(super) fn cpu_seconds(&self) -> Result<Vec<(String, f64)>> {
        let mut nodes = Vec::new();
        for (at, node) in self.supers.iter().enumerate() {
            nodes.push((format!("super-{}", at + 1), node.cpu_seconds()?));
        }
        for node in self.storing_nodes() {
            nodes.push((node.site.name.clone(), Usage::of(node.process.id())?.cpu_seconds()));
        }
        Ok(nodes)
    }

    /// The number of sealed batches so far.
    pub(super) fn batches(&self) -> Result<u64> {
        let newest = self.followers.first().context("no follower")?.json("/v1/records?limit=1")?;
        number_at(&newest, "/records/0/certificate/batch")
    }

    /// Waits until every running node has stored all ordered records, and checks that none was refused.
    pub(super) fn wait_until_stored(&self) -> Result<()> {
        let first = self.first_super()?;
        let counters = retry("the number of records", || first.json("/v1/validators?read=linearizable"))?;
        let ordered = number_at(&counters, "/last_sequence")?;
        ensure!(number_at(&counters, "/refused")? == 0, "the policy has refused records");

        for node in self.storing_nodes() {
            let what = format!("{} to store exactly {ordered} records", node.site.name);
            try_until(TIMEOUT, &what, || Ok(number_at(&node.json("/v1/status")?, "/records_kept")? == ordered))?;
        }
        Ok(())
    }
}

fn number_at(answer: &Value, pointer: &str) -> Result<u64> {
    answer.pointer(pointer).and_then(Value::as_u64).with_context(|| format!("no number at {pointer} in {answer}"))
}
