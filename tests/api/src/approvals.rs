//! Approvers and their approvals. The keys 61 to 63 are those of ada, bob and eve.

use api::payload::{ApprovalPayload, ApproversPayload, ChangeApprovalPayload};
use axum::body::Body;
use axum::http::{Request, StatusCode};
use config::json::canonical;
use kernel::Digest;
use serde_json::{Value, json};

use super::owner_keys::check_misuse;
use super::rig::{Rig, id, sign};
use super::stage::{staged, strikes, upload};

pub(super) fn list(version: u64, threshold: u32) -> Value {
    let keys = [("ada", 61), ("bob", 62), ("eve", 63)].map(|(name, n)| json!({ "name": name, "key": id(n) }));
    json!({ "version": version, "threshold": threshold, "keys": keys })
}

fn names(approvers: &Value) -> Vec<&str> {
    approvers.as_array().unwrap().iter().map(|approver| approver["name"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn the_list_of_approvers_changes_only_with_their_signatures_and_in_order() {
    let rig = Rig::new().await;
    let none = rig.read("/v1/approvers").await;
    assert_eq!(none, json!({ "threshold": 0, "keys": [], "next_version": 1, "require": [], "requests": [] }));
    check_misuse::<ApproversPayload>(&rig, &[61, 62], &list(1, 2)).await;
    let first = sign::<ApproversPayload>(&[61, 62], &rig.payload(&list(1, 2)));
    let second = sign::<ApproversPayload>(&[62, 63], &rig.payload(&list(2, 3)));
    assert_eq!(rig.submit(&second).await.code(), "stale_approvers");
    assert_eq!(rig.send::<ApproversPayload>(&[61], list(1, 4)).await.code(), "out_of_bounds");
    assert_eq!(rig.read("/v1/approvers").await, none);

    let tag = rig.get("/v1/policies").await.headers["etag"].clone();
    let set = rig.submit(&first).await.ok();
    assert_eq!((names(&set["keys"]), &set["threshold"]), (vec!["ada", "bob", "eve"], &json!(2)));
    assert_eq!(rig.submit(&first).await.ok(), set);
    let policies =
        rig.ask(Request::get("/v1/policies").header("if-none-match", tag).body(Body::empty()).unwrap()).await;
    assert_eq!(policies.status, StatusCode::OK, "the policies show their approvals now");
    let alone = rig.send::<ApproversPayload>(&[61, 70], list(2, 1)).await;
    assert_eq!((alone.code().as_str(), &alone.json()["missing"]), ("not_approved", &json!(["bob", "eve"])));
    assert_eq!(rig.submit(&second).await.ok()["threshold"], 3);
    assert_eq!(rig.submit(&first).await.code(), "stale_approvers");
    assert_eq!(rig.read("/v1/approvers").await["threshold"], 3);
    assert_eq!(rig.read("/v1/status").await["forgeries"], json!([]), "no invalid proof was proposed");
}

#[tokio::test]
async fn a_policy_is_activated_only_with_enough_approvals() {
    let rig = Rig::new().await.with_followers(1).await;
    let config = r#"{"warn": 1, "ban": 3, "suspend": 2}"#;
    let digest_of = |component: &[u8]| {
        Digest::of_policy(Digest::of(component), Digest::of(canonical(config).unwrap().as_bytes())).to_string()
    };
    let (digest, parts) = (digest_of(strikes()), [("component", strikes()), ("config", config.as_bytes())]);
    let approval = json!({ "slot": "ban", "policy": digest });
    assert_eq!(rig.send::<ApprovalPayload>(&[61], approval.clone()).await.code(), "not_an_approver");
    rig.send::<ApproversPayload>(&[61, 62], list(1, 2)).await.ok();

    let dry_run = upload(&rig, "/v1/policies/ban?dry_run=true", &parts).await.ok();
    assert_eq!((&dry_run["digest"], names(&dry_run["approvals"]["missing"]).len()), (&json!(digest), 3));
    let refused = upload(&rig, "/v1/policies/ban", &[("component", &b"text"[..]), parts[1]]).await;
    assert_eq!((refused.code().as_str(), &refused.json()["digest"]), ("not_admitted", &json!(digest_of(b"text"))));
    let by_ada = sign::<ApprovalPayload>(&[61], &rig.payload(&approval));
    assert_eq!(rig.submit(&by_ada).await.code(), "unknown_policy");
    assert_eq!(staged(&rig, config).await["approvals"]["approved"], false);

    check_misuse::<ApprovalPayload>(&rig, &[61], &approval).await;
    let first = rig.submit(&by_ada).await.ok();
    assert_eq!(names(&first["approvals"]["signed"]), ["ada"]);
    let before = rig.fingerprint();
    assert_eq!(rig.submit(&by_ada).await.ok(), first, "a repetition is no second approval");
    assert_eq!(rig.send::<ApprovalPayload>(&[61, 61], approval.clone()).await.code(), "bad_envelope");
    assert_eq!(rig.send::<ApprovalPayload>(&[62, 70], approval.clone()).await.code(), "not_an_approver");
    let other_slot = json!({ "slot": "reward", "policy": digest });
    assert_eq!(rig.send::<ApprovalPayload>(&[62], other_slot).await.code(), "unknown_policy");
    assert_eq!(rig.fingerprint(), before);

    let activate = async || rig.operate("POST", "/v1/policies/ban/activate", &json!({ "digest": digest })).await;
    let refused = activate().await.json();
    let needed = json!([refused["code"], refused["digest"], refused["missing"]]);
    assert_eq!(needed, json!(["not_approved", digest, ["bob", "eve"]]));
    rig.send::<ApprovalPayload>(&[63], approval).await.ok();
    let shown = &rig.read("/v1/policies").await["slots"]["ban"]["staged"][0]["approvals"];
    assert_eq!(
        (&shown["approved"], names(&shown["signed"]), names(&shown["missing"])),
        (&json!(true), vec!["ada", "eve"], vec!["bob"])
    );
    activate().await.ok();
}

#[tokio::test]
async fn a_refused_change_passes_once_the_approvers_have_signed_its_words() {
    let rig = Rig::new().await;
    let mut first = list(1, 2);
    first["require"] = json!(["settings"]);
    rig.send::<ApproversPayload>(&[61, 62], first).await.ok();
    let body = json!({ "settings": { "guardrails.notice_rounds": 77 }, "reason": "slower" });
    let refused = rig.operate("PUT", "/v1/settings", &body).await.json();
    let request = &rig.read("/v1/approvers").await["requests"][0];
    assert_eq!((&refused["code"], &refused["request"]), (&json!("not_approved"), &request["number"]));
    assert!(request["change"][1].as_str().unwrap().ends_with(" to 77"), "{request}");

    let approval = json!({ "request": request["number"], "change": request["change"] });
    check_misuse::<ChangeApprovalPayload>(&rig, &[61], &approval).await;
    assert_eq!(
        rig.send::<ChangeApprovalPayload>(&[61, 63], approval.clone()).await.ok()["approvals"]["approved"],
        true
    );
    assert_eq!(rig.operate("PUT", "/v1/settings", &body).await.status, StatusCode::ACCEPTED);
    assert_eq!(rig.send::<ChangeApprovalPayload>(&[62], approval).await.code(), "unknown_request");

    let new_super = json!({ "node": id(70), "address": "127.0.0.1:1" });
    assert_eq!(rig.operate("POST", "/v1/cluster/members", &new_super).await.code(), "needs_socket");
    assert_eq!(rig.operate("DELETE", "/v1/approvers", &json!({})).await.code(), "needs_socket");
}
