//! Records, tested through the commands of a simulated cluster.

mod attempts;
mod author_facts;
mod copies;
mod disagreement;
mod incarnation_ends;
mod lost_batches;
mod order;
mod outline;
mod past;
mod seal;
mod tenures;
mod times;
mod validators;

use std::collections::BTreeSet;

use ed25519_dalek::{Signer as _, SigningKey};

use super::attempts::LostAttempts;
use super::collector::{Attached, CollectorStep, Collectors};
use crate::base::envelope::{ATTESTATION_TYPE, FORWARD_TYPE, RECORD_TYPE, pae};
use crate::base::random::Random;
use crate::model::policies::Slot;
use crate::model::records::review::POLICY_FAULT;
use crate::model::records::validators::least_quorum;
use crate::model::records::{
    Attestation, Certificate, Evidence, Forward, ForwardError, ForwardPayload, Order, OrderResult, PolicyReadiness,
    ProofError, Record, Seal, SignedAttestation, SubmittedRecord, Validator, ValidatorConnected, Verdict,
};
use crate::transcripts::world::{START_MS, SimulatedRound, World, policy};
use crate::{
    Amount, Claim, ClusterId, Command, Compensation, Digest, Join, NodeId, Operation, Points, Rejection, Reply,
    RoundId, RowWrite, SettingChange, Settings, Signature, Transfer, Transferred, testing,
};

pub(crate) fn key(number: u8) -> SigningKey {
    SigningKey::from_bytes(&[number; 32])
}

fn id(key: &SigningKey) -> NodeId {
    NodeId(key.verifying_key().to_bytes())
}

fn sign(key: &SigningKey, payload_type: &str, payload: &[u8]) -> Signature {
    Signature(key.sign(&pae(payload_type, payload)).to_bytes())
}

fn record(author: &SigningKey, body: &str) -> Record {
    let payload = format!("{{}}\n{body}").into_bytes();
    let signature = sign(author, RECORD_TYPE, &payload);
    Record::new(id(author), payload, Some(signature))
}

pub(crate) fn submitted(author: &SigningKey, body: &str, expires_ms: u64) -> SubmittedRecord {
    SubmittedRecord { record: record(author, body), forward: 0, expires_ms }
}

fn cluster() -> ClusterId {
    testing::cluster_id()
}

/// A cluster with a signing policy and the validators with keys 1 to n.
pub(crate) fn world(n: u8, settings: Settings) -> World {
    let mut world = World::create(settings, &["sign"]);
    for number in 1..=n {
        assert_eq!(add_validator(&mut world, number), Ok(Reply::Changed { count: 1 }));
    }
    world
}

fn add_validator(world: &mut World, number: u8) -> Result<Reply, Rejection> {
    let validator =
        Validator { node: id(&key(number)), name: String::new(), address: "a:1".into(), has_connected: false };
    world.operate("", Operation::AddValidator(validator)).reply
}

/// These validators, none of which has lost its disk.
fn intact(nodes: &BTreeSet<NodeId>) -> Attached<'static> {
    static NONE: LostAttempts = LostAttempts::up_to(0);
    nodes.iter().map(|node| (*node, &NONE)).collect()
}

pub(crate) fn order(world: &mut World, records: Vec<SubmittedRecord>) -> Vec<OrderResult> {
    let order = Order { now_ms: world.now_ms, forwards: Vec::new(), records, via: None };
    match world.apply(Command::Order(Box::new(order))).reply {
        Ok(Reply::Ordered(results)) => results,
        other => panic!("{other:?}"),
    }
}

fn order_bodies(world: &mut World, bodies: &[&str]) -> Vec<OrderResult> {
    let expires_ms = world.now_ms + 600_000;
    order(world, bodies.iter().map(|body| submitted(&key(100), body, expires_ms)).collect())
}

const fn ordered_at(sequence: u64, batch: u64) -> OrderResult {
    OrderResult::At { sequence, batch, fee: Some(Points::ZERO) }
}

/// Credits a wallet with points: its key joins as a member, is compensated, and claims the points.
fn fund(world: &mut World, key: &SigningKey, points: i64) {
    let node = id(key);
    let now_ms = world.now_ms;
    world.apply(Command::Join(Join { node, ..world.join("A") })).reply.unwrap();
    world.settle(&SimulatedRound::default());

    let line = Compensation { node, points: Points(points), round: RoundId(1), reason: String::new() };
    world.operate("", Operation::Compensate(vec![line])).reply.unwrap();
    let claim = Claim { expires_ms: now_ms + 600_000, ..testing::claim(node, 1, Amount::All, now_ms) };
    world.apply(Command::Claim(claim)).reply.unwrap();
}

/// Creates the seal of a batch with signatures of these keys.
fn create_seal(world: &World, batch: u64, codes: &[u16], signers: &[u8]) -> Seal {
    let batch = &world.state.records.batches[&batch];
    let attestation = world.state.attestation(batch, codes).unwrap();
    let payload = attestation.payload();
    let signed = |number: &u8| (id(&key(*number)), sign(&key(*number), ATTESTATION_TYPE, &payload));

    Seal {
        batch: batch.number,
        attempt: batch.attempt,
        set_version: world.state.records.validators.version,
        codes: codes.to_vec(),
        signatures: signers.iter().map(signed).collect(),
        times: None,
    }
}

pub(crate) fn seal(world: &mut World, batch: u64, codes: &[u16], signers: &[u8]) -> Result<Reply, Rejection> {
    let seal = create_seal(world, batch, codes, signers);
    world.apply(Command::Seal(Box::new(seal))).reply
}

/// Applies random orders, seals, and changes of the set and the settings. Two replicas and the state loaded from stored
/// rows must be equal, no sequence number may repeat, and only a quorum may seal a batch.
#[test]
fn random_commands_keep_numbers_and_rows_consistent() {
    let mut random = Random::new(1);
    let mut below = |n: u64| random.below(n);
    let mut world = world(4, Settings { certificates: 3, pending_batches: 6, digests: 30, ..Settings::default() });
    let mut seals = 0;
    let mut refusals = 0;

    for step in 0..400 {
        world.now_ms += below(100_000);
        match below(10) {
            0..5 => {
                let expires_ms = world.now_ms + below(400_000);
                let records =
                    (0..=below(4)).map(|_| submitted(&key(100), &below(60).to_string(), expires_ms)).collect();
                order(&mut world, records);
            }
            5..8 => {
                let pending: Vec<u64> = world.state.records.index.pending.iter().copied().collect();
                let Some(batch) = pending.get(below(8) as usize).copied() else { continue };
                let count = world.state.records.batches[&batch].count;
                let codes: Vec<u16> = (0..count).map(|_| below(3) as u16).collect();
                let in_set = world.state.records.validators.keys();
                let mut signers: Vec<u8> = (1..=6).filter(|number| in_set.contains(&id(&key(*number)))).collect();
                signers.truncate(1 + below(5) as usize);

                let enough = signers.len() >= world.state.quorum();
                let reply = seal(&mut world, batch, &codes, &signers);
                assert_eq!(reply.is_ok(), enough, "step {step}: {reply:?}");
                seals += usize::from(enough);
                refusals += usize::from(!enough);
            }
            8 => {
                let number = 1 + below(6) as u8;
                if below(2) == 0 && world.state.records.validators.set.len() > 2 {
                    let _ = world.operate("", Operation::RemoveValidator(id(&key(number))));
                } else {
                    let _ = add_validator(&mut world, number);
                }
            }
            _ => {
                let value = below(4).to_string();
                let quorum = SettingChange { key: "records.quorum".into(), value };
                let _ = world.operate("", Operation::ChangeSettings(vec![quorum]));
                world.settle(&SimulatedRound::default());
            }
        }

        let state = &world.state;
        let mut next = 1;
        for batch in state.records.batches.values() {
            assert!(batch.first_sequence >= next, "a sequence number was given twice");
            next = batch.first_sequence + u64::from(batch.count);
            assert_eq!(batch.sealed.is_none(), state.records.contents.contains_key(&batch.number));
        }
        assert_eq!(state.records.counters.sequence + 1, next.max(state.records.counters.sequence + 1));

        let pending: u64 = state
            .records
            .contents
            .values()
            .flat_map(|c| &c.records)
            .map(|submitted| submitted.record.payload.len() as u64)
            .sum();
        assert_eq!(pending, state.records.index.pending_bytes);
    }

    assert!(seals > 20 && refusals > 5, "{seals} {refusals}");
    assert!(world.state.rounds.settled > RoundId(0));
}
