//! The owner of a listed member objects, without any follower.

use api::payload::ObjectionPayload;
use kernel::Operation;
use kernel::rules::members::list::key_of;
use serde_json::json;

use super::rig::{Rig, RigOptions, column, id};

#[tokio::test]
async fn only_the_owner_objects_to_the_ban_of_a_listed_member_and_the_operator_lifts_it() {
    let mut rig = Rig::with_services("enforce", RigOptions::default()).await;
    rig.operate("PUT", "/v1/lists/mirrors", &json!({ "rows": [{ "url": "http://a.example" }] })).await.ok();
    let node = key_of("mirrors", "a.example");
    let path = format!("/v1/nodes/{node}");
    rig.operate("PUT", &format!("{path}/owner"), &json!({ "owner": id(50) })).await.ok();
    for _ in 0..2 {
        rig.settle_checks(&[]).await;
    }
    rig.decide(Operation::Ban { node, rounds: 100 }).await;
    rig.settle_checks(&[]).await;
    let banned = rig.read(&path).await;
    assert_eq!(json!([banned["standing"], banned["in_pool"]]), json!(["banned", false]));

    let objection = json!({ "sequence": 1, "node": node.to_string(), "reason": "the files are intact" });
    let before = rig.fingerprint();
    let of_stranger = rig.send::<ObjectionPayload>(&[51], objection.clone()).await;
    assert!(of_stranger.status.is_client_error(), "{}", of_stranger.text);
    assert_eq!(rig.fingerprint(), before);

    rig.send::<ObjectionPayload>(&[50], objection).await.ok();
    let open = rig.operate("GET", "/v1/objections?open=true", &json!({})).await.ok()["objections"].take();
    assert_eq!(
        json!(["node", "name", "reason", "contested_standing"].map(|field| column(&open, field))),
        json!([[node.to_string()], ["a.example"], ["the files are intact"], ["banned"]])
    );

    let answer = json!({ "accept": true, "reason": "they are" });
    assert_eq!(rig.operate("POST", &format!("/v1/objections/{node}/answer"), &answer).await.ok()["status"], "accepted");
    // No hello brings it back, so the settlements must.
    for _ in 0..3 {
        rig.settle_checks(&[]).await;
    }
    let back = rig.read(&path).await;
    assert_eq!(json!([back["in_pool"], back["objection"]["answer"]]), json!([true, "they are"]), "{back}");
}
