//! Owner keys and the replacement of a node's key. Keys from 50 on are those of owners.

use api::events::EventKind;
use api::payload::{
    ClaimPayload, KeyReplacementPayload, MaintenancePayload, OwnerPayload, Payload, RetirementPayload, TransferPayload,
};
use kernel::base::limits::SIGNED_EXPIRY_MS;
use kernel::{Command, Rejection, Transfer};
use serde_json::{Value, json};

use super::rig::{Rig, id, key, sign};

/// Three followers that have earned 20 points each. The key 50 owns follower 1.
async fn owned_rig() -> Rig {
    let mut rig = Rig::new().await.with_followers(3).await;
    let owner = json!({ "sequence": 1, "node": id(1), "owner": id(50) });
    for _ in 0..2 {
        rig.settle(&[]).await;
    }
    assert_eq!(rig.send::<OwnerPayload>(&[1, 50], owner).await.ok()["owner"], id(50));
    rig
}

async fn node(rig: &Rig, n: u8) -> Value {
    rig.read(&format!("/v1/nodes/{}", id(n))).await
}

/// Checks that a payload that would be valid is refused if it has expired, is for another cluster, or was changed after
/// it was signed, and that none of these reaches the log.
pub async fn check_misuse<P: Payload>(rig: &Rig, signers: &[u8], fields: &Value) {
    let (payload, before, now_ms) = (rig.payload(fields), rig.fingerprint(), rig.group.now_ms());
    let with = |field: &str, value: Value| {
        let mut payload = payload.clone();
        payload[field] = value;
        sign::<P>(signers, &payload)
    };
    let mut changed = with("expires_ms", json!(now_ms + 1_000_000));
    changed.signatures.pop();
    changed.signatures.extend(sign::<P>(signers, &payload).signatures.pop());
    for (envelope, code) in [
        (with("cluster", json!(format!("other#{}", "07".repeat(16)))), "wrong_cluster"),
        (with("cluster", json!(format!("lab#{}", "08".repeat(16)))), "wrong_cluster"),
        (with("further", json!(1)), "bad_payload"),
        (changed, "bad_signature"),
    ] {
        assert_eq!(rig.submit(&envelope).await.code(), code);
    }
    assert_eq!(rig.fingerprint(), before);
    assert_eq!(rig.submit(&with("expires_ms", json!(now_ms - 1))).await.code(), "expired");
    assert_eq!(rig.submit(&with("expires_ms", json!(now_ms + 8 * SIGNED_EXPIRY_MS))).await.code(), "expires_too_late");
    // An admin's request is an operation, whose expiry only `apply` checks.
    assert!(P::KIND.method == "PUT" || rig.fingerprint() == before);
}

#[tokio::test]
async fn only_the_owner_claims_and_retires_and_both_keys_declare_maintenance() {
    let rig = owned_rig().await;
    let claim = json!({ "sequence": 1, "node": id(1), "amount": 5 });
    let retirement = json!({ "sequence": 9, "node": id(1) });
    let before = rig.fingerprint();
    for thief in [1, 2] {
        for answer in [
            rig.send::<ClaimPayload>(&[thief], claim.clone()).await,
            rig.send::<RetirementPayload>(&[thief], retirement.clone()).await,
            rig.send::<OwnerPayload>(&[thief, 51], json!({ "sequence": 9, "node": id(1), "owner": id(51) })).await,
            rig.send::<KeyReplacementPayload>(&[thief, 9], json!({ "sequence": 9, "node": id(1), "new_key": id(9) }))
                .await,
        ] {
            assert_eq!((answer.code().as_str(), &answer.json()["signer"]), ("wrong_signer", &json!(id(50))));
        }
    }
    assert_eq!(rig.fingerprint(), before);
    check_misuse::<ClaimPayload>(&rig, &[50], &claim).await;
    for _repeated in 0..2 {
        assert_eq!(rig.send::<ClaimPayload>(&[50], claim.clone()).await.ok()["wallet"], 5);
    }

    let start_ms = rig.group.now_ms() + 3_600_000;
    for (signer, sequence, start_ms) in [(1, 1_000, start_ms), (50, 3, start_ms + 600_000)] {
        let window = json!({ "sequence": sequence, "node": id(1), "start_ms": start_ms, "duration_ms": 60_000 });
        rig.send::<MaintenancePayload>(&[signer], window).await.ok();
    }
    let shown = node(&rig, 1).await;
    assert_eq!(json!([shown["next_owner_sequence"], shown["next_owner_key_sequence"]]), json!([1_001, 4]));
    let owned = rig.read(&format!("/v1/nodes?owner={}", id(50))).await;
    assert_eq!(json!([owned["nodes"][0]["node"], owned["nodes"][1]]), json!([id(1), null]));
    assert_eq!(rig.get("/v1/nodes?owner=ada").await.code(), "bad_query");
    assert_eq!(rig.send::<RetirementPayload>(&[50], retirement).await.ok()["paid"], 0);
    assert_eq!(node(&rig, 1).await["earned"], 15, "the points wait for a payout");
    assert_eq!(rig.read(&format!("/v1/accounts/{}", id(50))).await["wallet"], 5);
}

#[tokio::test]
async fn a_change_of_the_owner_needs_both_signatures_and_cannot_be_replayed_or_reordered() {
    let rig = owned_rig().await;
    let fields = |sequence: u64, owner: u8| json!({ "sequence": sequence, "node": id(1), "owner": id(owner) });
    check_misuse::<OwnerPayload>(&rig, &[50, 51], &fields(2, 51)).await;
    for signers in [&[50][..], &[51], &[50, 50], &[50, 52], &[50, 51, 52]] {
        assert_eq!(rig.send::<OwnerPayload>(signers, fields(2, 51)).await.code(), "bad_envelope", "{signers:?}");
    }
    let signed =
        |signers: &[u8], sequence, owner| sign::<OwnerPayload>(signers, &rig.payload(&fields(sequence, owner)));
    let (overtaken, there, back) = (signed(&[50, 52], 1, 52), signed(&[51, 50], 2, 51), signed(&[51, 50], 3, 50));
    assert_eq!(rig.submit(&there).await.ok()["owner"], id(51));
    assert_eq!(rig.submit(&back).await.ok()["owner"], id(50));
    let before = rig.fingerprint();
    assert_eq!(rig.submit(&overtaken).await.code(), "stale_sequence");
    for repeated in [there, back] {
        assert_eq!(rig.submit(&repeated).await.ok()["owner"], id(50), "the answer shows the current owner");
    }
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test]
async fn a_key_is_replaced_once_and_the_old_one_points_to_its_successor() {
    let mut rig = owned_rig().await;
    let fields =
        |sequence: u64, node: u8, new: u8| json!({ "sequence": sequence, "node": id(node), "new_key": id(new) });
    check_misuse::<KeyReplacementPayload>(&rig, &[50, 9], &fields(5, 1, 9)).await;
    assert_eq!(rig.send::<KeyReplacementPayload>(&[2, 9], fields(5, 2, 9)).await.code(), "no_owner");
    assert_eq!(rig.send::<KeyReplacementPayload>(&[50, 2], fields(5, 1, 2)).await.code(), "key_in_use");
    let request = sign::<KeyReplacementPayload>(&[50, 9], &rig.payload(&fields(5, 1, 9)));
    let overtaken = sign::<KeyReplacementPayload>(&[50, 8], &rig.payload(&fields(4, 1, 8)));
    assert_eq!(rig.submit(&request).await.ok()["next_key"], id(9));
    let before = rig.fingerprint();
    assert_eq!(rig.submit(&request).await.ok()["next_key"], id(9));
    assert_eq!(rig.submit(&overtaken).await.code(), "stale_sequence");
    assert_eq!(rig.send::<KeyReplacementPayload>(&[50, 8], fields(6, 1, 8)).await.code(), "key_replacing");
    assert_eq!(rig.fingerprint(), before);

    rig.settle(&[]).await;
    let before = rig.fingerprint();
    assert_eq!(rig.submit(&request).await.ok()["node"], id(9));
    assert_eq!(rig.submit(&overtaken).await.code(), "key_replaced");
    let new = node(&rig, 9).await;
    let kept = json!([new["name"], new["earned"], new["owner"], new["former_keys"][0]["key"], new["next_key"]]);
    assert_eq!(kept, json!(["follower-1", 30, id(50), id(1), null]));
    let old = format!("/v1/nodes/{}", id(1));
    let mut answers = vec![
        rig.operate("PUT", &format!("{old}/class"), &json!({ "class": 1 })).await,
        rig.operate("DELETE", &old, &json!({})).await,
        rig.operate("POST", "/v1/bans", &json!({ "node": id(1), "rounds": 1, "reason": "test" })).await,
        rig.send::<ClaimPayload>(&[1], json!({ "sequence": 9, "amount": "all" })).await,
    ];
    for part in ["", "/moves", "/rounds", "/days", "/forecast", "/maintenance"] {
        answers.push(rig.get(&format!("{old}{part}")).await);
    }
    for answer in answers {
        assert_eq!((answer.code().as_str(), &answer.json()["successor"]), ("key_replaced", &json!(id(9))));
    }
    assert_eq!(rig.fingerprint(), before);
    assert_eq!(rig.read(&format!("/v1/accounts/{}", id(1))).await["successor"], id(9));
    assert_eq!(rig.operate("GET", "/v1/keys", &Value::Null).await.ok()["keys"][0]["successor"], id(9));

    let events = rig.events.stored().into_iter().filter(|event| event.kind == EventKind::Owner);
    let events = events.map(|event| serde_json::from_str::<Value>(event.data()).unwrap());
    let events =
        events.map(|data| json!([data["what"], data["node"], data["owner"], data["next_key"], data["former_key"]]));
    assert_eq!(
        events.collect::<Vec<_>>(),
        [
            json!(["owner_set", id(1), id(50), null, null]),
            json!(["key_announced", id(1), null, id(9), null]),
            json!(["key_replaced", id(9), null, null, id(1)]),
        ]
    );
}

#[tokio::test]
async fn rounds_and_bans_from_before_a_replacement_are_explained_as_before() {
    let mut rig = owned_rig().await;
    let warned = rig.settle(&[1]).await;
    let banned = rig.settle(&[1]).await;
    let explain = async |rig: &Rig, n: u8, round| {
        let all = rig.read(&format!("/v1/nodes/{}/explain?round={round}", id(n))).await;
        json!(["seen", "verdict", "points", "moves", "others", "recent", "ban_rounds"].map(|field| &all[field]))
    };
    let mut before = Vec::new();
    for (n, round) in [(1, warned), (1, banned), (2, warned), (3, warned)] {
        before.push((n, round, explain(&rig, n, round).await));
    }
    // The order of the keys changes, and with it the member's position in the columns of a settlement.
    let position = |new: u8| [2, 3].iter().filter(|other| key(**other).id() < key(new).id()).count();
    let new = (60..).find(|new| position(*new) != position(1)).unwrap();
    rig.send::<KeyReplacementPayload>(&[50, new], json!({ "sequence": 1, "node": id(1), "new_key": id(new) }))
        .await
        .ok();
    rig.settle(&[]).await;
    for (n, round, before) in before {
        assert_eq!(explain(&rig, n, round).await, before, "follower {n}, round {round}");
        if n == 1 {
            assert_eq!(explain(&rig, new, round).await, before, "the new key, round {round}");
        }
    }
    let explained = rig.read(&format!("/v1/nodes/{}/explain", id(1))).await;
    assert_eq!(json!([explained["node"], explained["round"]]), json!([id(new), banned.0]));
    assert!(explained["text"].to_string().contains(&format!("Its earlier key {} was replaced", &id(1)[..8])));
    let ban = &rig.read("/v1/bans").await["bans"][0];
    assert_eq!(json!([ban["name"], ban["active"]]), json!(["follower-1", true]));
    let inputs = format!("/v1/rounds/{warned}/inputs?slot=ban&nodes={}", id(new));
    assert!(rig.operate("GET", &inputs, &Value::Null).await.ok().to_string().contains(&id(1)));
}

#[tokio::test]
async fn the_status_names_a_super_that_changed_a_signed_transfer() {
    let rig = owned_rig().await;
    rig.send::<ClaimPayload>(&[2], json!({ "sequence": 1, "amount": "all" })).await.ok();
    assert_eq!(rig.read("/v1/status").await["forgeries"], json!([]));
    let kind = TransferPayload::KIND;
    let envelope = sign::<TransferPayload>(&[2], &rig.payload(&json!({ "sequence": 1, "to": id(3), "amount": 1 })));
    let proof = envelope.to_proof(kind.payload_type, kind.signatures).unwrap();
    let honest = proof.command(kind.payload_type, &rig.cluster().parse().unwrap(), rig.group.now_ms(), None);
    let Ok(Command::Transfer(honest)) = honest else { panic!("no transfer") };
    let forged = Command::Transfer(Transfer { amount: 20, ..honest });
    assert_eq!(rig.group.propose(forged).await.unwrap(), Err(Rejection::Forged));
    let forgery = &rig.read("/v1/status").await["forgeries"][0];
    assert_eq!(json!([forgery["node"], forgery["name"], forgery["count"]]), json!([id(200), "super-1", 1]));
    assert_eq!(node(&rig, 2).await["wallet"], 20);
}

#[tokio::test]
async fn labels_follow_a_replaced_key() {
    let mut rig = owned_rig().await;
    rig.send::<KeyReplacementPayload>(&[50, 9], json!({ "sequence": 5, "node": id(1), "new_key": id(9) })).await.ok();
    rig.settle(&[]).await;

    let table = |key: u8| json!({ "rows": [{ "node": id(key), "labels": { "bytes": 600 } }], "remove_others": true });
    rig.operate("PUT", "/v1/labels", &table(1)).await.ok();
    rig.operate("PUT", &format!("/v1/nodes/{}/labels", id(1)), &json!({ "labels": { "stake": "7" } })).await.ok();
    assert_eq!(rig.operate("PUT", "/v1/labels", &table(77)).await.code(), "malformed");
    assert_eq!(node(&rig, 9).await["labels"], json!({ "bytes": "600", "stake": "7" }));
}
