use axum::http::StatusCode;
use kernel::{Command, Join};
use serde_json::json;

use super::rig::{Rig, id, key};

#[tokio::test]
async fn keys_are_understood_as_people_copy_them() {
    let rig = Rig::new().await.with_followers(2).await;
    let node = key(1).id().to_string();
    let short = &node[..8];
    for copied in [
        format!("0x{node}"),
        node.to_uppercase(),
        format!("%20{node}%0A"),
        format!("sha256:{node}"),
        short.to_string(),
        format!("{short}%E2%80%A6"),
    ] {
        assert_eq!(rig.read(&format!("/v1/nodes/{copied}")).await["node"], node, "{copied}");
        assert_eq!(rig.get(&format!("/v1/accounts/{copied}")).await.status, StatusCode::OK, "{copied}");
    }
    for path in ["/v1/nodes/00000000", "/v1/accounts/00000000…"] {
        let unknown = rig.get(&path.replace('…', "%E2%80%A6")).await;
        assert_eq!((unknown.code().as_str(), unknown.status), ("unknown_node", StatusCode::NOT_FOUND), "{path}");
    }
    let ban = json!({ "node": format!("{short}…"), "rounds": 5, "reason": "test" });
    let banned = rig.operate("POST", "/v1/bans", &ban).await;
    assert_eq!((banned.status, &banned.json()["node"]), (StatusCode::CREATED, &json!(node)), "{}", banned.text);
    let lift = json!({ "nodes": [short], "reason": "test" });
    assert_eq!(rig.operate("POST", "/v1/bans/lift", &lift).await.json()["changed"], 1);
}

#[tokio::test]
async fn policies_are_found_by_the_first_digits_of_their_digest() {
    let rig = Rig::new().await;
    let digest = rig.group.read(|state| state.policies.keys().next().unwrap().to_string());
    let short = &digest["sha256:".len()..][..8];
    let lift = |policy: &str| json!({ "policy": policy, "since": 1, "reason": "test" });
    let found = rig.operate("POST", "/v1/bans/lift", &lift(short)).await;
    assert_eq!(found.status, StatusCode::OK, "{}", found.text);
    assert!(rig.read("/v1/changes").await.to_string().contains(&format!("by {digest} since round 1")));
    assert_eq!(rig.operate("POST", "/v1/bans/lift", &lift("00000000")).await.code(), "unknown_policy");
    assert_eq!(rig.operate("POST", "/v1/bans/lift", &lift("strikes")).await.code(), "bad_json");
}

#[tokio::test]
async fn a_record_is_not_found_by_unknown_digits() {
    let rig = Rig::new().await;
    assert_eq!(rig.get("/v1/records/00000000").await.code(), "unknown_record");
    assert_eq!(rig.get("/v1/records/0000").await.code(), "bad_path");
}

#[tokio::test]
async fn a_name_stands_for_a_key_while_only_one_node_has_it() {
    let rig = Rig::new().await.with_followers(2).await;
    for (path, field, n) in
        [("nodes/follower-2", "node", 2), ("accounts/follower-1", "key", 1), ("nodes/super-1", "node", 200)]
    {
        assert_eq!(rig.read(&format!("/v1/{path}")).await[field], id(n), "{path}");
    }
    let lift = json!({ "nodes": ["follower-1", "nobody"], "reason": "test" });
    let unknown = rig.operate("POST", "/v1/bans/lift", &lift).await.json();
    assert_eq!(unknown["detail"], "nodes[1]: no node has the name `nobody`");

    for (n, name) in [(3, "follower-1"), (4, &id(2)[..8])] {
        rig.propose(Command::Join(Join { name: name.into(), ..rig.join_of(n) })).await;
    }
    let ban = json!({ "node": "follower-1", "rounds": 5, "reason": "test" });
    let several = rig.operate("POST", "/v1/bans", &ban).await;
    assert_eq!((several.code().as_str(), several.json()["candidates"].as_array().unwrap().len()), ("bad_json", 2));
    assert_eq!(rig.read(&format!("/v1/nodes/{}", &id(2)[..8])).await["node"], id(2), "a name hides no key");
}

#[tokio::test]
async fn a_wildcard_selects_a_part_of_a_name() {
    let rig = Rig::new().await.with_followers(2).await;
    for (name, expected) in [
        ("follower*", json!(["follower-1", "follower-2"])),
        ("*-1", json!(["follower-1", "super-1"])),
        ("*up*", json!(["super-1"])),
        ("follower", json!([])),
    ] {
        let found = rig.read(&format!("/v1/nodes?sort=name&name={name}")).await;
        assert_eq!(super::rig::column(&found["nodes"], "name"), expected, "{name}");
    }
}
