//! Bans and lifts of several nodes.

use axum::http::StatusCode;
use serde_json::{Value, json};

use super::rig::{Rig, column, id};

async fn names(rig: &Rig, filter: &str) -> Value {
    column(&rig.read(&format!("/v1/nodes?sort=name&{filter}")).await["nodes"], "name")
}

#[tokio::test]
async fn several_nodes_are_banned_and_pardoned_together_and_the_change_log_finds_each() {
    let rig = Rig::new().await.with_followers(3).await;
    let nodes = json!(["follower-1", id(2), id(1)]);

    let banned = rig.operate("POST", "/v1/bans", &json!({ "nodes": nodes, "rounds": 5, "reason": "abuse" })).await;
    assert_eq!(banned.status, StatusCode::CREATED);
    assert_eq!(json!([banned.json()["changed"], banned.json()["until_round"]]), json!([2, 6]));
    assert_eq!(names(&rig, "standing=banned").await, json!(["follower-1", "follower-2"]));

    let lift = json!({ "nodes": nodes, "reason": "back" });
    assert_eq!(rig.operate("POST", "/v1/bans/lift?dry_run=true", &lift).await.ok(), json!({ "changed": 2 }));
    assert_eq!(names(&rig, "standing=banned").await, json!(["follower-1", "follower-2"]));
    assert_eq!(rig.operate("POST", "/v1/bans/lift", &lift).await.ok(), json!({ "changed": 2 }));
    assert_eq!(names(&rig, "standing=banned").await, json!([]));

    for (name, kinds) in [("follower-2", json!(["ban", "lift"])), ("follower-3", json!([]))] {
        assert_eq!(column(&rig.read(&format!("/v1/changes?node={name}")).await["changes"], "kind"), kinds, "{name}");
    }
}

#[tokio::test]
async fn a_ban_with_a_wrong_list_of_nodes_changes_nothing() {
    let rig = Rig::new().await.with_followers(2).await;
    let before = rig.fingerprint();

    for (mut body, code) in [
        (json!({ "nodes": [id(1), "nobody"] }), "unknown_node"),
        (json!({ "nodes": [id(1), id(99)] }), "unknown_node"),
        (json!({ "nodes": [id(1), "super-1"] }), "wrong_role"),
        (json!({ "nodes": [id(1)], "node": id(2) }), "bad_json"),
        (json!({ "nodes": [] }), "bad_json"),
        (json!({}), "bad_json"),
    ] {
        body["rounds"] = json!(5);
        body["reason"] = json!("abuse");
        assert_eq!(rig.operate("POST", "/v1/bans", &body).await.code(), code, "{body}");
    }
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test]
async fn a_ban_stays_active_and_keeps_its_end_when_rounds_become_longer() {
    let mut rig = Rig::new().await.with_followers(3).await;
    let rounds = rig.group.read(|state| state.settings.active.rounds_in_days(20));
    rig.operate("POST", "/v1/bans", &json!({ "node": id(1), "rounds": rounds, "reason": "abuse" })).await.ok();
    let until_ms = |bans: &Value| bans["bans"][0]["until_ms"].as_u64().unwrap();
    let before = until_ms(&rig.read("/v1/bans").await);

    let change = kernel::SettingChange { key: "round.interval_ms".into(), value: "300000".into() };
    rig.decide(kernel::Operation::ChangeSettings(vec![change])).await;
    rig.settle(&[]).await;
    let bans = rig.read("/v1/bans").await;
    assert_eq!(json!([bans["bans"][0]["active"], bans["bans"][0]["over"]]), json!([true, false]));
    assert!(until_ms(&bans).abs_diff(before) <= 300_000, "{bans}");

    rig.operate("POST", "/v1/bans/lift", &json!({ "nodes": [id(1)], "reason": "back" })).await.ok();
    let bans = rig.read("/v1/bans").await;
    assert_eq!((&bans["bans"][0]["active"], until_ms(&bans)), (&json!(false), before));
}
