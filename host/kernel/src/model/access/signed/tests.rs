//! Signed requests with real keys, also for the tests of other modules.

use ed25519_dalek::Signer as _;

use super::*;
use crate::base::envelope::{
    APPROVAL_TYPE, CLAIM_TYPE, KEY_REPLACEMENT_TYPE, MAINTENANCE_END_TYPE, MAINTENANCE_TYPE, OBJECTION_TYPE,
    OWNER_TYPE, PAYOUT_ADDRESS_TYPE, RETIREMENT_TYPE, TRANSFER_TYPE, pae,
};
use crate::observe::rounds::fixture::key;
use crate::transcripts::world::{SimulatedRound, World, node, policy};
use crate::{Amount, Claim, Command, Genesis, Join, Rejection, Reply, RowWrite, Settings, State, Transfer};

/// The public key with a number.
pub(crate) fn id(number: u8) -> NodeId {
    NodeId(key(100 + number).verifying_key().to_bytes())
}

pub(crate) fn sign(payload_type: &str, signers: &[u8], payload: &str) -> Proof {
    let message = pae(payload_type, payload.as_bytes());
    let signatures = signers.iter().map(|number| (id(*number), Signature(key(100 + number).sign(&message).to_bytes())));
    Proof::new(payload.into(), signatures.collect())
}

/// A payload with these fields, which is valid for an hour.
pub(crate) fn payload(state: &State, fields: &str) -> String {
    format!(r#"{{"cluster":"{}","expires_ms":{},{fields}}}"#, state.group.cluster, state.clock.stamp_ms + 3_600_000)
}

pub(crate) fn signed(state: &State, payload_type: &str, signers: &[u8], fields: &str) -> Result<Command, ProofError> {
    sign(payload_type, signers, &payload(state, fields)).command(
        payload_type,
        &state.group.cluster,
        state.clock.stamp_ms,
        None,
    )
}

impl World {
    /// A cluster whose members with these keys have each earned points.
    pub(crate) fn with_keys(members: &[u8]) -> Self {
        let mut world = Self::create(Settings::default(), &["flat", "strikes"]);
        world.checks_proofs = true;
        for number in members {
            world.join_key(*number).unwrap();
        }
        (0..3).for_each(|_| drop(world.settle(&SimulatedRound::default())));
        world
    }

    pub(crate) fn join_key(&mut self, number: u8) -> Result<Reply, Rejection> {
        self.apply(Command::Join(Join { node: id(number), ..self.join("n") })).reply
    }

    pub(crate) fn submit(&mut self, payload_type: &str, signers: &[u8], fields: &str) -> Result<Reply, Rejection> {
        self.apply(signed(&self.state, payload_type, signers, fields).unwrap()).reply
    }

    pub(crate) fn balance(&self, number: u8) -> i64 {
        self.state.ledger.wallets.get(&id(number)).map_or(0, |wallet| wallet.balance.0)
    }
}

#[test]
fn a_super_cannot_invent_or_change_a_request() {
    let mut world = World::with_keys(&[1]);
    world.submit(CLAIM_TYPE, &[1], r#""sequence":1,"amount":10"#).unwrap();

    let of = |payload_type, signer, fields: &str| signed(&world.state, payload_type, &[signer], fields).unwrap();
    let to_2 = format!(r#""sequence":1,"amount":5,"to":"{}""#, id(2));
    let (Command::Claim(claim), Command::Transfer(transfer), Command::Transfer(of_thief), Command::Owner(retirement)) = (
        of(CLAIM_TYPE, 1, r#""sequence":2,"amount":1"#),
        of(TRANSFER_TYPE, 1, &to_2),
        of(TRANSFER_TYPE, 9, &to_2),
        of(RETIREMENT_TYPE, 9, r#""sequence":1"#),
    ) else {
        panic!("other commands")
    };

    let forged = [
        Command::Claim(Claim { proof: None, ..claim.clone() }),
        Command::Claim(Claim { to: id(9), ..claim.clone() }),
        Command::Claim(Claim { amount: Amount::All, ..claim.clone() }),
        Command::Claim(Claim { sequence: 3, ..claim.clone() }),
        Command::Claim(Claim { expires_ms: claim.expires_ms + 1, ..claim.clone() }),
        Command::Transfer(Transfer { from: id(1), ..of_thief }),
        Command::Transfer(Transfer { proof: claim.proof.clone(), ..transfer.clone() }),
        Command::Owner(Box::new(crate::model::members::OwnerRequest { node: id(1), ..*retirement })),
    ];

    let holdings = world.state.holdings_digest();
    let mut lines = 0;
    for mut command in forged {
        command.set_via(node("super"));
        let outcome = world.apply(command);
        assert_eq!((outcome.reply, world.state.holdings_digest()), (Err(Rejection::Forged), holdings));
        lines += outcome.writes.iter().filter(|write| matches!(write, RowWrite::Change(_))).count();
    }

    let open: Vec<_> = world.state.open_forgeries().map(|forgery| (forgery.via, forgery.count)).collect();
    assert_eq!((open, lines), (vec![(node("super"), 8)], 1));
    world.apply(Command::Transfer(transfer)).reply.unwrap();
}

#[test]
fn a_proof_is_valid_only_for_its_cluster_type_and_signers() {
    let state = World::with_keys(&[]).state;
    let other = ClusterId { genesis: Genesis([8; 16]), ..state.group.cluster.clone() };
    let one = id(1);
    let two = id(2);
    let requests = [
        (CLAIM_TYPE, &[1][..], r#""sequence":1,"amount":"all""#.to_string()),
        (TRANSFER_TYPE, &[1], format!(r#""sequence":1,"amount":1,"to":"{two}""#)),
        (MAINTENANCE_TYPE, &[1], r#""sequence":1,"duration_ms":60000"#.into()),
        (MAINTENANCE_END_TYPE, &[1], r#""sequence":1"#.into()),
        (OBJECTION_TYPE, &[1], r#""sequence":1,"reason":"no""#.into()),
        (RETIREMENT_TYPE, &[1], r#""sequence":1"#.into()),
        (OWNER_TYPE, &[2, 1], format!(r#""sequence":1,"node":"{one}","owner":"{two}""#)),
        (KEY_REPLACEMENT_TYPE, &[3, 2], format!(r#""sequence":1,"node":"{one}","new_key":"{two}""#)),
        (PAYOUT_ADDRESS_TYPE, &[1], r#""sequence":1,"address":"bank 1""#.into()),
        (APPROVAL_TYPE, &[1], format!(r#""slot":"ban","policy":"{}""#, policy("strikes"))),
    ];

    for (payload_type, signers, fields) in &requests {
        let proof = sign(payload_type, signers, &payload(&state, fields));
        let read = |proof: &Proof, payload_type, cluster| proof.command(payload_type, cluster, 0, None).map(|_| ());
        assert_eq!(read(&proof, payload_type, &state.group.cluster), Ok(()), "{payload_type}");
        assert!(matches!(read(&proof, payload_type, &other), Err(ProofError::Cluster(_))));
        for (other_type, ..) in requests.iter().filter(|(other_type, ..)| other_type != payload_type) {
            assert!(matches!(read(&proof, other_type, &state.group.cluster), Err(ProofError::Signature(_))));
        }

        // These copies come from a proof that has been verified.
        let mut other_payload = proof.clone();
        let mut other_signature = proof.clone();
        let mut other_signer = proof.clone();
        other_payload.payload.push(b' ');
        other_signature.signatures[0].1.0[0] ^= 1;
        other_signer.signatures[0].0 = id(9);
        for proof in [other_payload, other_signature, other_signer] {
            assert!(matches!(read(&proof, payload_type, &state.group.cluster), Err(ProofError::Signature(_))));
        }

        let fewer = Proof { signatures: proof.signatures[1..].to_vec(), ..proof.clone() };
        let twice = Proof { signatures: [&proof.signatures[..1], &proof.signatures[..1]].concat(), ..proof.clone() };
        for proof in [fewer, twice] {
            assert!(matches!(read(&proof, payload_type, &state.group.cluster), Err(ProofError::Signers(_))));
        }
    }
}

#[test]
fn a_payload_is_read_as_people_save_it_and_has_one_meaning() {
    let state = World::with_keys(&[]).state;
    let is_valid =
        |text: String| sign(CLAIM_TYPE, &[1], &text).command(CLAIM_TYPE, &state.group.cluster, 0, None).is_ok();
    assert!(is_valid(format!("\u{feff}{}\r\n", payload(&state, r#""sequence":1,"amount":1,"to":null"#))));

    for fields in
        [r#""sequence":1,"amount":1,"amount":2"#, r#""sequence":1,"amount":1,"x":2"#, r#""sequence":1,"amount":1.5"#]
    {
        assert!(!is_valid(payload(&state, fields)), "{fields}");
    }
    assert!(!is_valid(format!(r#"["{}",1,1,null,1,null]"#, state.group.cluster)));
}
