//! Simulated records. Each has a batch of its own, which is the most expensive case.

use anyhow::{Context as _, Result};
use kernel::base::envelope::{ATTESTATION_TYPE, FORWARD_TYPE, RECORD_TYPE, TIME_TYPE};
use kernel::base::random::Random;
use kernel::model::records::{
    Forward, ForwardPayload, Order, Record, Seal, SignedTime, SignedTimes, SubmittedRecord, Validator,
};
use kernel::testing::{self, PolicyUpload};
use kernel::{Command, Operation};
use net::keys::NodeKey;
use serde_json::json;

use crate::cluster::{BenchCluster, member_key};

/// The size of a body. Its bytes are random, so they do not deflate.
pub(super) const BODY_BYTES: usize = 1_000;

pub(super) struct RecordSource {
    validators: [NodeKey; 4],
    random: Random,
}

impl RecordSource {
    /// Adds validators and a signing policy. Call this before the first round.
    pub(super) fn install(cluster: &mut BenchCluster) -> Result<Self> {
        for command in PolicyUpload::native("sign").installation(&[0, 1, 2], cluster.now_ms) {
            cluster.apply(command)?;
        }

        let mut validators = [21, 22, 23, 24].map(|seed| NodeKey::from_seed(&[seed; 32]));
        validators.sort_by_key(NodeKey::id);
        for key in &validators {
            let validator = Validator {
                node: key.id(),
                name: String::new(),
                address: "127.0.0.1:7201".into(),
                has_connected: false,
            };
            cluster.apply(testing::operate(Operation::AddValidator(validator), "", cluster.now_ms))?;
        }
        Ok(Self { validators, random: Random::new(2) })
    }

    /// Orders and seals one record, which expires after `lifetime_ms`.
    pub(super) fn add(&mut self, cluster: &mut BenchCluster, lifetime_ms: u64) -> Result<()> {
        let order = self.order(cluster, cluster.now_ms + lifetime_ms);
        cluster.apply(Command::Order(Box::new(order)))?;

        let seal = self.seal(cluster)?;
        cluster.apply(Command::Seal(Box::new(seal)))
    }

    fn order(&mut self, cluster: &BenchCluster, expires_ms: u64) -> Order {
        let state = &cluster.state;
        let author = member_key(self.random.below(10) as u32);
        let nonce = self.random.next_u64().to_string();
        let header = json!({ "cluster": state.group.cluster.to_string(), "nonce": nonce, "expires_ms": expires_ms });
        let mut payload = format!("{header}\n").into_bytes();
        payload.extend((0..BODY_BYTES).map(|_| self.random.next_u64() as u8));
        let signature = author.sign(RECORD_TYPE, &payload);
        let record = Record::new(author.id(), payload, Some(signature));

        let ingress = member_key(10);
        let nonce = [(); 16].map(|()| self.random.next_u64() as u8);
        let digests = vec![record.digest()];
        let payload = ForwardPayload { cluster: state.group.cluster.clone(), nonce, expires_ms, digests }.payload();
        let forward = Forward { ingress: ingress.id(), signature: ingress.sign(FORWARD_TYPE, &payload), payload };

        let records = vec![SubmittedRecord { record, forward: 0, expires_ms }];
        Order { now_ms: cluster.now_ms, forwards: vec![forward], records, via: state.group.leader }
    }

    fn seal(&self, cluster: &BenchCluster) -> Result<Seal> {
        let state = &cluster.state;
        let waiting = state.records.index.pending.first().and_then(|number| state.records.batches.get(number));
        let batch = waiting.context("the record was refused")?;
        let attestation = state.attestation(batch, &[0]).context("the batch has several records")?;

        let mut signatures = Vec::new();
        let mut times = SignedTimes { ordered_ms: batch.ordered_ms, signers: Vec::new() };
        for (key, seen_ms) in self.validators.iter().take(state.quorum()).zip(batch.ordered_ms..) {
            signatures.push((key.id(), key.sign(ATTESTATION_TYPE, &attestation.payload())));
            let signature = key.sign(TIME_TYPE, &SignedTime::payload(&attestation, batch.ordered_ms, seen_ms));
            times.signers.push(SignedTime { validator: key.id(), seen_ms, signature });
        }

        Ok(Seal {
            batch: batch.number,
            attempt: batch.attempt,
            set_version: state.records.validators.version,
            codes: vec![0],
            signatures,
            times: Some(times),
        })
    }
}
