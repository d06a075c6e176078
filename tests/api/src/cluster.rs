use axum::body::Body;
use axum::http::{Request, StatusCode};
use kernel::Digest;
use serde_json::{Value, json};

use super::pair::{TestSuper, pair, with_timeout};
use super::rig::{Rig, ask, key};

pub(super) const MEMBERS: &str = "/v1/cluster/members";

/// Promotes the second super as soon as it has caught up.
pub(super) async fn promote(first: &TestSuper, second: &TestSuper) -> Value {
    with_timeout(async {
        loop {
            let answer = first.operate("POST", &format!("{MEMBERS}/{}/promote", second.key), &json!({})).await;
            if answer.status == StatusCode::OK {
                return answer.json();
            }
            let code = answer.code();
            assert!(["not_caught_up", "unreachable"].contains(&code.as_str()), "{}", answer.text);
            tokio::task::yield_now().await;
        }
    })
    .await
}

#[tokio::test]
async fn a_group_of_one_has_one_member() {
    let rig = Rig::new().await;
    assert_eq!(rig.get(MEMBERS).await.code(), "no_token");
    let members = rig.operate("GET", MEMBERS, &json!({})).await;
    assert!(members.headers["pingward-read"].to_str().unwrap().starts_with("linearizable; "));
    assert_eq!(
        members.json(),
        json!({ "members": [{
            "node": key(200).id().to_string(), "name": "super-1", "address": "127.0.0.1:7001", "replica": 0, "seat": 0,
            "state": "voter", "leader": true, "lag": 0, "reachable": true, "silent_ms": 0,
            "problem": null, "in_rounds": true, "snapshot_failure": null,
        }] })
    );
    let (member, stranger) = (key(200).id(), key(9).id());
    let before = rig.fingerprint().0;
    for (method, path, body, code, status) in [
        ("DELETE", format!("{MEMBERS}/{member}"), json!({}), "quorum", 409),
        ("DELETE", format!("{MEMBERS}/{stranger}"), json!({}), "unknown_member", 404),
        ("POST", format!("{MEMBERS}/{member}/promote"), json!({}), "already_member", 409),
        ("POST", format!("{MEMBERS}/{stranger}/promote"), json!({}), "unknown_member", 404),
        ("POST", MEMBERS.into(), json!({ "node": member.to_string(), "address": "a:1" }), "already_member", 409),
        ("POST", MEMBERS.into(), json!({ "node": stranger.to_string(), "address": "a" }), "bad_json", 400),
        (
            "POST",
            MEMBERS.into(),
            json!({ "node": stranger.to_string(), "address": format!("{member}@a:1") }),
            "bad_json",
            400,
        ),
        ("POST", MEMBERS.into(), json!({ "node": "abc", "address": "a:1" }), "bad_json", 400),
        ("POST", MEMBERS.into(), json!({ "node": stranger.to_string(), "address": "a:1", "seat": 1 }), "bad_json", 400),
        ("DELETE", format!("{MEMBERS}/abc"), json!({}), "bad_path", 400),
    ] {
        let answer = rig.operate(method, &path, &body).await;
        assert_eq!((answer.code().as_str(), answer.status.as_u16()), (code, status), "{method} {path} {}", answer.text);
    }
    let last = rig.operate("DELETE", &format!("{MEMBERS}/{member}"), &json!({})).await.json();
    assert!(last["detail"].as_str().unwrap().starts_with("0 of 0 voters"), "the error contains the numbers: {last}");
    assert_eq!(rig.fingerprint().0, before, "no rejected change reached the log");
    // No super answers at this address, so nothing changes except that a replica number is used up.
    let body = json!({ "node": stranger.to_string(), "address": "super-9:7001" });
    assert_eq!(rig.operate("POST", MEMBERS, &body).await.code(), "unreachable");
    assert_eq!(rig.operate("GET", MEMBERS, &json!({})).await.json()["members"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn a_super_is_added_promoted_and_removed_through_any_super() {
    let [first, second] = pair().await;
    let waiting = second.get("/v1/nodes").await;
    assert_eq!((waiting.code().as_str(), waiting.status.as_u16()), ("not_in_group", 503));
    assert_eq!(second.get(MEMBERS).await.code(), "not_in_group");
    assert_eq!(second.get("/v1/status").await.status, StatusCode::OK, "a super outside of a group reports its status");
    assert_eq!(second.get("/readyz").await.code(), "not_ready");

    let body = json!({ "node": second.key.to_string(), "address": second.address });
    let added = first.operate("POST", MEMBERS, &body).await;
    assert_eq!(added.status, StatusCode::CREATED, "{}", added.text);
    let replica = added.json()["replica"].as_u64().unwrap();
    with_timeout(second.group.wait_until_joined()).await.unwrap();
    let learner = first.get(MEMBERS).await.json()["members"][1].clone();
    assert_eq!(
        (&learner["state"], &learner["seat"], &learner["name"]),
        (&json!("learner"), &Value::Null, &json!("super-1")),
        "{learner}"
    );
    assert_eq!(promote(&first, &second).await["replica"], replica);

    let voter = first.get(MEMBERS).await.json()["members"][1].clone();
    assert_eq!((&voter["state"], &voter["seat"]), (&json!("voter"), &json!(1)), "{voter}");
    assert!(voter["lag"].is_u64() && voter["reachable"].is_boolean(), "the leader knows these values: {voter}");
    // Another super knows the leader, and the state of the other supers, which the leader sends.
    let group_members = second.get(MEMBERS).await;
    assert!(group_members.headers["pingward-read"].to_str().unwrap().starts_with("linearizable; "));
    for member in group_members.json()["members"].as_array().unwrap() {
        let leads = member["node"] == first.key.to_string();
        assert_eq!(member["leader"], json!(leads));
        assert_ne!(member["reachable"], json!(false), "{member}");
    }
    assert_eq!(second.get("/readyz").await.status, StatusCode::OK, "a super with a leader is ready");
    // A change through one super is visible on both.
    let set = json!({ "settings": { "round.interval_ms": 5_000 } });
    assert_eq!(second.operate("PUT", "/v1/settings", &set).await.status, StatusCode::ACCEPTED);
    for member in [&first, &second] {
        let settings = member.get("/v1/settings").await.json();
        assert_eq!(settings["next"]["settings"]["round.interval_ms"], 5_000, "{settings}");
    }
    // Both supers have the same state, and an operator can compare it.
    let state = first.operate("GET", "/v1/cluster/state", &Value::Null).await.json();
    assert_eq!(state, second.operate("GET", "/v1/cluster/state", &Value::Null).await.json());
    assert_eq!(state["round"], Value::Null);
    assert!(state["digest"].as_str().unwrap().starts_with("sha256:"), "{state}");

    let removed = second.operate("DELETE", &format!("{MEMBERS}/{}", second.key), &json!({})).await;
    assert_eq!(
        (removed.status, removed.json()["replica"].as_u64()),
        (StatusCode::OK, Some(replica)),
        "{}",
        removed.text
    );
    assert_eq!(first.get(MEMBERS).await.json()["members"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn only_a_local_read_checks_its_token_against_the_last_state() {
    let [first, second] = pair().await;
    let body = json!({ "node": second.key.to_string(), "address": second.address });
    assert_eq!(first.operate("POST", MEMBERS, &body).await.status, StatusCode::CREATED);
    with_timeout(second.group.wait_until_joined()).await.unwrap();
    let dana =
        json!({ "name": "dana", "role": "auditor", "digest": Digest::of(b"dana").to_string(), "reason": "test" });
    let added = first.operate("POST", "/v1/operators", &dana).await;
    assert_eq!(added.status, StatusCode::CREATED, "{}", added.text);
    let get = |token: &str, path: &str| {
        let request = Request::get(path).header("authorization", format!("Bearer {token}"));
        with_timeout(ask(&second.router, request.body(Body::empty()).unwrap()))
    };
    assert_eq!(get("dana", "/v1/whoami").await.json()["name"], "dana");
    with_timeout(first.group.kill()).await;

    // This super cannot know which tokens were added or revoked since it lost the leader.
    let (known, unknown) = tokio::join!(get("dana", "/v1/whoami"), get("new", "/v1/operators"));
    assert_eq!([known.code(), unknown.code()], ["no_leader"; 2]);
    for path in ["/v1/whoami?read=local", "/v1/operators?read=local", "/v1/status", "/metrics"] {
        assert_eq!(get("dana", path).await.status, StatusCode::OK, "{path}");
    }
    assert_eq!(get("new", "/v1/operators?read=local").await.code(), "bad_token");
    assert_eq!(get("new", "/v1/cluster/backup/records").await.code(), "bad_token", "a local backup needs its records");
}

#[tokio::test]
async fn without_a_leader_only_local_reads_are_answered() {
    let [first, second] = pair().await;
    let body = json!({ "node": second.key.to_string(), "address": second.address });
    assert_eq!(first.operate("POST", MEMBERS, &body).await.status, StatusCode::CREATED);
    with_timeout(second.group.wait_until_joined()).await.unwrap();
    promote(&first, &second).await;
    assert_eq!(second.get("/v1/nodes").await.status, StatusCode::OK);
    with_timeout(first.group.kill()).await;

    let refused = second.get("/v1/nodes").await;
    assert_eq!((refused.code().as_str(), refused.status.as_u16()), ("no_leader", 503));
    assert!(refused.json()["hint"].as_str().unwrap().contains("?read=local"), "{}", refused.text);
    let nodes = second.get("/v1/nodes?read=local").await;
    assert_eq!(nodes.status, StatusCode::OK);
    assert!(nodes.headers["pingward-read"].to_str().unwrap().starts_with("local; applied="));
    assert_eq!(nodes.json()["nodes"].as_array().unwrap().len(), 2);
    let members = second.get(&format!("{MEMBERS}?read=local")).await.json();
    assert_eq!(members["members"].as_array().unwrap().len(), 2, "a stopped super is still a member: {members}");
    for path in ["/v1/status", "/livez", "/metrics", "/v1/settings?read=local", "/v1/rounds?read=local"] {
        assert_eq!(second.get(path).await.status, StatusCode::OK, "{path}");
    }
}
