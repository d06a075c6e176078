//! Envelopes, signed payloads, and the files of requests that are signed offline.

use api::envelope::Envelope;
use api::header::Header;
use api::payload::PayloadKind;
use commands::access::signed::Request;
use kernel::base::envelope::{
    APPROVAL_TYPE, APPROVERS_TYPE, CHANGE_APPROVAL_TYPE, CLAIM_TYPE, KEY_REPLACEMENT_TYPE, MAINTENANCE_END_TYPE,
    MAINTENANCE_TYPE, OBJECTION_TYPE, OWNER_TYPE, PAYOUT_ADDRESS_TYPE, RETIREMENT_TYPE, TRANSFER_TYPE,
};
use kernel::model::access::Proof;
use kernel::model::records::Record;
use kernel::{Command, Digest};
use serde_json::json;

use super::{cluster, key};

/// The type and a valid payload of each request. The key 2 is the new key where one is needed.
fn payloads() -> Vec<(&'static str, String)> {
    let (node, new) = (key(1).id().to_string(), key(2).id().to_string());
    let all = [
        (CLAIM_TYPE, json!({ "sequence": 1, "amount": "all", "node": node, "to": new })),
        (TRANSFER_TYPE, json!({ "sequence": 1, "amount": 5, "to": new })),
        (MAINTENANCE_TYPE, json!({ "sequence": 1, "start_ms": 1_767_225_600_000_u64, "duration_ms": 60_000 })),
        (MAINTENANCE_TYPE, json!({ "sequence": 1, "start_ms": 1_000, "end_ms": 61_000 })),
        (MAINTENANCE_END_TYPE, json!({ "sequence": 1, "start_ms": 1_000 })),
        (OBJECTION_TYPE, json!({ "sequence": 1, "reason": "it was up" })),
        (RETIREMENT_TYPE, json!({ "sequence": 1, "reason": "sold" })),
        (OWNER_TYPE, json!({ "sequence": 1, "node": node, "owner": new })),
        (KEY_REPLACEMENT_TYPE, json!({ "sequence": 1, "node": node, "new_key": new })),
        (PAYOUT_ADDRESS_TYPE, json!({ "sequence": 1, "address": "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed" })),
        (PAYOUT_ADDRESS_TYPE, json!({ "sequence": 1, "node": node, "address": null })),
        (APPROVAL_TYPE, json!({ "slot": "ban", "policy": Digest::of(b"policy").to_string() })),
        (CHANGE_APPROVAL_TYPE, json!({ "request": 7, "change": ["Close the payout march", "no price"] })),
        (APPROVERS_TYPE, json!({ "version": 1, "threshold": 1, "keys": [{ "name": "ada", "key": node }] })),
    ];
    assert!(PayloadKind::ALL.iter().all(|kind| all.iter().any(|(name, _)| *name == kind.payload_type)));
    let complete = |(name, mut payload): (_, serde_json::Value)| {
        payload["cluster"] = cluster().to_string().into();
        payload["expires_ms"] = 1_767_225_600_000_u64.into();
        (name, payload.to_string())
    };
    all.map(complete).into()
}

fn sign(payload_type: &str, payload: &[u8]) -> Envelope {
    let mut envelope = key(1).envelope(payload_type, payload);
    if [OWNER_TYPE, KEY_REPLACEMENT_TYPE].contains(&payload_type) {
        envelope.signatures.extend(key(2).envelope(payload_type, payload).signatures);
    }
    envelope
}

fn verified(envelope: &Envelope) -> Option<Proof> {
    let kind = PayloadKind::find(&envelope.payload_type)?;
    let proof = envelope.to_proof(kind.payload_type, kind.signatures).ok()?;
    if kind.payload_type == APPROVERS_TYPE {
        proof.approvers(&cluster()).ok()?;
    } else {
        // Replicas get the command from the log, and compare it with the one that they build.
        let command = proof.command(kind.payload_type, &cluster(), 1, None).ok()?;
        let stored = kernel::base::cbor::to_vec(&command).unwrap();
        assert_eq!(minicbor::decode::<Command>(&stored).unwrap(), command);
    }
    Some(proof)
}

#[test]
fn fuzz_envelopes() {
    let payloads = payloads();
    let files = payloads.iter().map(|(name, payload)| serde_json::to_vec(&sign(name, payload.as_bytes())).unwrap());
    crate::check(files, |bytes| {
        let Some(proof) = serde_json::from_slice(bytes).ok().as_ref().and_then(verified) else { return false };
        assert!(payloads.iter().any(|(_, signed)| signed.as_bytes() == proof.payload), "nobody has signed this");
        true
    });
}

/// The payloads are signed after the damage, as any holder of a key can do. The first byte selects the type.
#[test]
fn fuzz_signed_payloads() {
    let payloads = payloads();
    crate::check((0_u8..).zip(&payloads).map(|(at, (_, payload))| [&[at], payload.as_bytes()].concat()), |bytes| {
        let Some((at, payload)) = bytes.split_first() else { return false };
        let envelope = sign(payloads[usize::from(*at) % payloads.len()].0, payload);
        let is_shown = Request::parse_file(&serde_json::to_string(&envelope).unwrap()).is_ok();
        verified(&envelope).is_some() && is_shown
    });
}

#[test]
fn fuzz_request_files() {
    let unsigned = |(name, payload): &(&str, String)| {
        let mut file = json!(Envelope { signatures: Vec::new(), ..sign(name, payload.as_bytes()) });
        file["signers"] = json!([key(1).id().to_string()]);
        file
    };
    let payloads = payloads();
    let list = json!([sign(payloads[0].0, payloads[0].1.as_bytes()), unsigned(&payloads[1])]);
    let files = payloads.iter().map(unsigned).chain([list]).map(|file| file.to_string());
    crate::check(files, |bytes| Request::parse_file(&String::from_utf8_lossy(bytes)).is_ok());
}

#[test]
fn fuzz_record_headers() {
    let (author, header) = (key(1).id(), Header { cluster: cluster().to_string(), nonce: "n".into(), expires_ms: 5 });
    crate::round_trip(
        [header],
        |header| header.payload(b"body"),
        |bytes| api::header::read(&Record::new(author, bytes.to_vec(), None), &cluster()).ok(),
    );
}
