//! A cluster in which every list has several items, and a valid request for each change that succeeds there. The other
//! changes are in [`super::scenes`].

use api::payload::{
    ClaimPayload, KeyReplacementPayload, MaintenanceEndPayload, MaintenancePayload, ObjectionPayload, OwnerPayload,
    Payload, PayoutAddressPayload, RetirementPayload, TransferPayload,
};
use kernel::{Digest, Operation as Decision};
use serde_json::{Value, json};

use crate::rig::{Rig, id, key, sign};

/// Followers 1 to 9 have earned points. 1 and 2 have payout addresses and maintenance, 3 and 4 were banned and have
/// objected, and the payouts `january` and `february` are closed.
pub async fn rig() -> Rig {
    let mut rig = Rig::new().await.with_followers(9).await;
    rig.settle(&[]).await;
    let start_ms = rig.group.now_ms() + 86_400_000;
    for n in [1, 2] {
        rig.send::<PayoutAddressPayload>(&[n], json!({ "sequence": 1, "address": format!("account-{n}") })).await.ok();
        let window = json!({ "sequence": 2, "start_ms": start_ms, "duration_ms": 600_000 });
        rig.send::<MaintenancePayload>(&[n], window).await.ok();
    }

    let window = json!({ "node": id(2), "start_ms": start_ms + 1_000, "duration_ms": 600_000, "reason": "new disks" });
    rig.operate("POST", "/v1/maintenance/add", &window).await.ok();

    for down in [[1], [3], [1], [4]] {
        rig.settle(&down).await;
    }
    for n in [1, 3, 4, 5] {
        rig.decide(Decision::Ban { node: key(n).id(), rounds: 50 }).await;
    }
    rig.decide(Decision::LiftNodes(vec![key(1).id()])).await;
    for n in [3, 4] {
        rig.send::<ObjectionPayload>(&[n], json!({ "sequence": 1, "reason": "it was up" })).await.ok();
    }

    for name in ["january", "february"] {
        rig.close_payout(name).await;
        rig.settle(&[]).await;
    }
    for n in [101, 102] {
        rig.operate("POST", &format!("/v1/keys/{}/admit", id(n)), &json!({})).await.ok();
    }
    rig
}

/// A change that succeeds in its scene, after the samples before it.
#[derive(Clone)]
pub struct Sample {
    pub operation: &'static str,
    /// The node in its path.
    pub node: String,
    /// For a form: its parts.
    pub body: Value,
    pub repeat: Repeat,
}

/// How a route treats a repeat of its sample.
#[derive(Clone)]
pub enum Repeat {
    /// The key identifies the request. The fields are those of another valid request, which must not pass for a repeat.
    ByKey { other_node: String, other_body: Value },
    /// The sequence identifies the request, also if it is signed again with another expiry.
    BySequence { signed_again: Value },
    /// The route ignores the key, and succeeds again.
    Harmless,
    /// The route ignores the key, and refuses a repeat with this code.
    Refused(&'static str),
}

impl Sample {
    /// A change whose key identifies it, and whose body may have a reason.
    pub fn new(operation: &'static str, node: String, body: Value) -> Self {
        let mut other_body = body.clone();
        other_body["reason"] = json!("another reason");
        Self { operation, repeat: Repeat::ByKey { other_node: node.clone(), other_body }, node, body }
    }

    pub fn with_repeat(self, repeat: Repeat) -> Self {
        Self { repeat, ..self }
    }

    /// For a body without a reason.
    pub fn with_other_body(self, other_body: Value) -> Self {
        Self { repeat: Repeat::ByKey { other_node: self.node.clone(), other_body }, ..self }
    }
}

fn signed<P: Payload>(rig: &Rig, operation: &'static str, signers: &[u8], fields: &Value) -> Sample {
    let mut payload = rig.payload(fields);
    let body = json!(sign::<P>(signers, &payload));
    payload["expires_ms"] = json!(payload["expires_ms"].as_u64().unwrap() + 1);
    let repeat = Repeat::BySequence { signed_again: json!(sign::<P>(signers, &payload)) };
    Sample { operation, node: String::new(), body, repeat }
}

pub fn secret(name: &str) -> String {
    Digest::of(name.as_bytes()).to_string()
}

pub async fn samples(rig: &Rig) -> Vec<Sample> {
    let rows = json!({ "rows": [{ "id": "berlin", "url": "https://mirror.example.org/" }] });
    let mirror = rig.operate("PUT", "/v1/lists/others", &rows).await.ok()["changes"][0]["node"].clone();
    let planned = rig.read(&format!("/v1/nodes/{}/maintenance", id(2))).await["windows"][1]["start_ms"].clone();
    let active = rig.read("/v1/policies").await["slots"]["reward"]["active"]["digest"].take();
    let about = Sample::new;
    let plain = |operation, body| about(operation, id(2), body);
    let why = || json!({ "reason": "asked" });

    vec![
        plain("ban", json!({ "node": id(6), "rounds": 3, "reason": "asked" })),
        plain("lift", json!({ "node": id(6), "reason": "back" })),
        plain("add_maintenance", json!({ "node": id(6), "duration_ms": 600_000, "reason": "new disks" })),
        plain("lift_maintenance", json!({ "node": id(2), "start_ms": planned, "reason": "postponed" })),
        plain("compensate", json!({ "lines": [{ "node": id(2), "points": 5, "round": 2 }], "reason": "ours" })),
        plain("class", json!({ "class": 2 })),
        plain("set_labels", json!({ "labels": { "rack": "1" } })),
        plain("set_label_table", json!({ "rows": [{ "node": id(2), "labels": { "rack": "2" } }] })),
        plain("sync_list", json!({ "rows": [{ "url": "https://other.example.org/" }] })),
        about("verify_owner", mirror.as_str().unwrap().into(), json!({ "owner": id(110) })),
        plain("approve_endpoint", json!({ "endpoint": "https://home.example.org" })),
        plain("withdraw_endpoint", why()),
        plain("accept_round", why()),
        plain("accept_policy", why()),
        plain("activate_all", json!({ "digests": [active] })),
        plain("begin", why()),
        plain("set_page", json!({ "title": "Mirrors" })),
        plain("set", json!({ "settings": { "round.interval_ms": 5_000 } })),
        plain("preview", json!({ "settings": { "round.interval_ms": 6_000 } })).with_repeat(Repeat::Harmless),
        plain("add_operator", json!({ "name": "january", "role": "auditor", "digest": secret("operator") })),
        plain("revoke_operator", why()),
        plain("issue_permit", json!({ "digest": secret("permit"), "role": "follower", "valid_ms": 600_000 })),
        plain("revoke_permit", json!({ "digest": secret("permit") })),
        about("admit_key", id(103), why()),
        about("expel_key", id(103), why()),
        plain("close_payout", json!({ "name": "march", "after": "february", "rate": "1", "decimals": 2 })),
        plain("return_payout", why()),
        about("answer_objection", id(3), json!({ "accept": false, "reason": "it was down" })),
        plain("remove_absent", json!({ "absent_days": 30 })),
        plain("add_validator", json!({ "node": id(120), "address": "validator.example.org:7201" })),
        plain("retry", json!({ "all": true })),
        plain("accept_loss", why()),
        about("remove_validator", id(120), why()),
        plain("withdraw_sets", json!({ "sets": ["1"], "reason": "a trial" })),
        plain("reinstate_sets", json!({ "sets": ["1"], "reason": "a mistake" })),
        plain("confirm_restore", why()),
        plain("confirm_time", why()),
        plain("report_backup", json!({ "cluster": rig.cluster() })).with_repeat(Repeat::Harmless),
        signed::<ClaimPayload>(rig, "claim", &[7], &json!({ "sequence": 1, "amount": 40 })),
        signed::<TransferPayload>(rig, "transfer", &[7], &json!({ "sequence": 1, "to": id(7), "amount": 10 })),
        signed::<MaintenancePayload>(
            rig,
            "declare_maintenance",
            &[7],
            &json!({ "sequence": 1, "duration_ms": 600_000 }),
        ),
        signed::<MaintenanceEndPayload>(rig, "end_maintenance", &[7], &json!({ "sequence": 2 })),
        signed::<PayoutAddressPayload>(rig, "set_payout_address", &[7], &json!({ "sequence": 3, "address": "a" })),
        signed::<ObjectionPayload>(rig, "submit_objection", &[5], &json!({ "sequence": 1, "reason": "it was up" })),
        signed::<OwnerPayload>(rig, "set_owner", &[8, 111], &json!({ "sequence": 1, "node": id(8), "owner": id(111) })),
        signed::<KeyReplacementPayload>(
            rig,
            "replace_key",
            &[111, 112],
            &json!({ "sequence": 1, "node": id(8), "new_key": id(112) }),
        ),
        signed::<RetirementPayload>(rig, "retire", &[9], &json!({ "sequence": 1, "reason": "sold" })),
    ]
}
