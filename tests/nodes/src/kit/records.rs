//! Starts validators, submits records, and waits until nodes have stored them.

use std::sync::Arc;

use api::header::{Header, random_nonce};
use config::{Config, Role};
use kernel::base::envelope::RECORD_TYPE;
use kernel::model::records::{OrderResult, ProofScope, Record, Validator};
use kernel::{Digest, Operation};
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;
use node::StartOptions;
use records::RecordsPart;
use server::Node;
use store::Disk;
use tokio::sync::watch;
use tokio::time::timeout;
use trust::SetError;
use validator::ValidatorPart;
use validator::signer::ValidatorFaults;
use wire::records::{RecordWithProof, record_with_proof};

use super::cluster::{TestCluster, operate};
use super::requests::repeat;
use super::{HANG, end};

/// A validator's key, config and disk, which outlive its node.
pub struct TestValidator {
    pub key: NodeKey,
    pub config: Config,
    pub disk: Disk,
    pub faults: Arc<ValidatorFaults>,
    pub node: Option<Node>,
}

impl TestValidator {
    /// Starts a validator with storage in memory, and adds it to the set.
    pub async fn start_new(number: u8, cluster: &TestCluster) -> Self {
        Self::start_on(number, cluster, Disk::memory()).await
    }

    pub async fn start_on(number: u8, cluster: &TestCluster, disk: Disk) -> Self {
        let name = format!("validator-{number}");
        let mut config = Config::in_memory(Role::Validator, &name, &cluster.folder(&name));
        config.supers = cluster.addresses();

        let key = NodeKey::from_seed(&[200 + number; 32]);
        let mut validator = Self { key, config, disk, faults: Arc::default(), node: None };
        validator.start().await;
        validator.config.grpc = validator.node().grpc_address().unwrap();

        let address = validator.config.grpc.to_string();
        let entry = Validator { node: validator.key.id(), name, address, has_connected: false };
        operate(cluster, Operation::AddValidator(entry)).await;
        validator
    }

    pub async fn start(&mut self) {
        let options = StartOptions {
            key: Some(self.key.clone()),
            records: Some(self.disk.clone()),
            validator_faults: Arc::clone(&self.faults),
            ..StartOptions::default()
        };
        self.node = Some(timeout(HANG, node::start(self.config.clone(), options)).await.unwrap().unwrap());
    }

    pub fn node(&self) -> &Node {
        self.node.as_ref().unwrap()
    }
}

/// Starts supers and validators, and waits until each validator is connected to all supers.
pub async fn start_cluster(supers: usize, validators: u8) -> (TestCluster, Vec<TestValidator>) {
    let cluster = TestCluster::of(supers, 500).await;
    let mut all = Vec::new();
    for number in 1..=validators {
        all.push(TestValidator::start_new(number, &cluster).await);
    }

    for validator in &all {
        wait_until_attached(validator, supers).await;
    }
    (cluster, all)
}

/// Waits until a validator is connected to this number of supers, one of which is the leader.
pub async fn wait_until_attached(validator: &TestValidator, supers: usize) {
    let mut view = validator.node().context().part::<ValidatorPart>().unwrap().view.clone();
    timeout(HANG, view.wait_for(|view| view.supers.len() >= supers && view.leader.is_some())).await.unwrap().unwrap();
}

pub fn part(node: &Node) -> RecordsPart {
    node::records_of(&node.context()).unwrap().clone()
}

pub async fn wait_for_value<T: Clone>(mut value: watch::Receiver<Option<T>>) -> T {
    timeout(HANG, value.wait_for(Option::is_some)).await.unwrap().unwrap().clone().unwrap()
}

/// Submits a record that a user signed.
pub async fn submit(node: &Node, body: &str) -> (Digest, u64) {
    let part = part(node);
    let cluster = wait_for_value(part.cluster.clone()).await;

    let author = NodeKey::from_seed(&[50; 32]);
    let header =
        Header { cluster: cluster.to_string(), nonce: random_nonce().unwrap(), expires_ms: system_time_ms() + 60_000 };
    let payload = header.payload(body.as_bytes());
    let signature = author.sign(RECORD_TYPE, &payload);
    let record = Record::new(author.id(), payload, Some(signature));

    let digest = record.digest();
    match repeat(async || part.ingress.submit(record.clone()).await).await.unwrap() {
        OrderResult::At { sequence, .. } => (digest, sequence),
        OrderResult::Refused(reject) => panic!("{reject:?}"),
    }
}

/// Waits until a node has stored a record, and checks its proof.
pub async fn wait_until_stored(node: &Node, digest: Digest) -> RecordWithProof {
    let part = part(node);
    let store = Arc::clone(wait_for_value(part.sync.clone()).await.stores().current());
    let mut sealed = part.feed.complete_to();

    let record = timeout(HANG, async {
        loop {
            sealed.mark_unchanged();
            if let Some((batch, index)) = store.by_digest(&digest).unwrap() {
                return record_with_proof(&batch, index).unwrap();
            }
            sealed.changed().await.unwrap();
        }
    });
    let Ok(record) = record.await else { panic!("{} did not store {digest}", node.context().name) };

    record.proof.check(digest).unwrap();
    let directory = part.directory.borrow().clone();
    let certificate = &record.proof.certificate;
    match directory.map(|it| trust::signers_of(&it, &ProofScope::of_batch(certificate))) {
        None | Some(Err(SetError::Unknown(_))) => {}
        Some(signers) => signers.map(|it| certificate.check(&it.keys, it.quorum)).unwrap().unwrap(),
    }
    record
}

pub async fn stop_all(cluster: TestCluster, validators: Vec<TestValidator>, others: Vec<Node>) {
    end(others).await;
    for validator in validators {
        if let Some(node) = validator.node {
            node.stop().await.unwrap();
        }
    }
    cluster.stop().await;
}
