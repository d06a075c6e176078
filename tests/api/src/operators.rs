use axum::body::Body;
use axum::http::{Request, StatusCode};
use kernel::Digest;
use kernel::model::access::OperatorRole;
use serde_json::{Value, json};

use super::rig::{Rig, id};

#[tokio::test]
async fn an_operator_is_added_named_in_the_change_log_and_revoked() {
    let rig = Rig::new().await.with_followers(1).await;
    let digest = Digest::of(b"secret").to_string();
    let ada = json!({ "name": "ada", "role": "operator", "digest": digest, "valid_ms": 3_600_000 });
    let added = rig.operate("POST", "/v1/operators", &ada).await;
    assert_eq!(added.status, StatusCode::CREATED, "{}", added.text);
    let added = added.json();
    assert_eq!(added["expires_ms"].as_u64(), added["added_ms"].as_u64().map(|ms| ms + 3_600_000));
    assert_eq!(rig.operate("POST", "/v1/operators", &ada).await.ok(), added, "a repetition changes nothing");
    let other = Digest::of(b"other").to_string();
    for (body, code) in [
        (json!({ "name": "ada", "role": "admin", "digest": other }), "operator_exists"),
        (json!({ "name": "Ada L.", "role": "admin", "digest": other }), "malformed"),
        (json!({ "name": "bob", "role": "root", "digest": other }), "bad_json"),
        (json!({ "name": "bob", "role": "admin", "digest": "secret" }), "bad_json"),
    ] {
        assert_eq!(rig.operate("POST", "/v1/operators", &body).await.code(), code, "{body}");
    }
    let listed = rig.with_token("secret", "GET", "/v1/operators", &Value::Null).await;
    assert_eq!(listed.ok()["operators"], json!([added]));
    assert!(!listed.text.contains(&digest));

    let class = format!("/v1/nodes/{}/class", id(1));
    rig.with_token("secret", "PUT", &class, &json!({ "class": 2 })).await.ok();
    assert_eq!(rig.operate("DELETE", "/v1/operators/ada", &json!({})).await.ok()["changed"], 1);
    assert_eq!(rig.operate("DELETE", "/v1/operators/ada", &json!({})).await.code(), "unknown_operator");
    assert_eq!(rig.with_token("secret", "PUT", &class, &json!({ "class": 3 })).await.code(), "bad_token");
    let changes = rig.operate("GET", "/v1/changes?limit=2", &Value::Null).await.ok();
    let authors = changes["changes"].as_array().unwrap().iter().map(|c| json!([c["by"], c["operator"], c["super"]]));
    assert_eq!(authors.collect::<Vec<_>>(), [json!(["token", "ada", id(200)]), json!(["token", null, id(200)])]);
}

#[tokio::test]
async fn an_admin_renews_their_own_token() {
    let rig = Rig::new().await;
    let old = rig.add_operator("ada", OperatorRole::Admin, None).await;
    let renewal = json!({ "name": "ada", "role": "admin", "digest": Digest::of(b"renewed").to_string() });
    assert_eq!(rig.with_token(&old, "POST", "/v1/operators", &renewal).await.status, StatusCode::CREATED);

    assert_eq!(rig.with_token("renewed", "GET", "/v1/whoami", &Value::Null).await.ok()["name"], "ada");
    assert_eq!(rig.with_token(&old, "GET", "/v1/operators", &Value::Null).await.code(), "bad_token");
    assert!(rig.operate("GET", "/v1/changes?limit=1", &Value::Null).await.text.contains("renewed the token of ada"));
}

#[tokio::test]
async fn an_operator_invites_followers_but_adds_no_super_and_approves_no_endpoint() {
    let rig = Rig::new().await;
    let token = rig.add_operator("ada", OperatorRole::Operator, None).await;
    let permit = |secret: &str, role: &str| json!({ "digest": Digest::of(secret.as_bytes()).to_string(), "role": role, "valid_ms": 600_000 });
    let revoke = |secret: &str| json!({ "digest": permit(secret, "")["digest"] });
    rig.with_token(&token, "POST", "/v1/permits", &permit("a", "follower")).await.ok();
    rig.with_token(&token, "POST", "/v1/permits/revoke", &revoke("a")).await.ok();
    rig.operate("POST", "/v1/permits", &permit("b", "super")).await.ok();
    let mut with_endpoint = permit("c", "follower");
    with_endpoint["endpoint"] = "mirror.example.org:80".into();
    for (path, body) in [
        ("/v1/permits", permit("c", "super")),
        ("/v1/permits", permit("c", "validator")),
        ("/v1/permits", with_endpoint),
        ("/v1/permits/revoke", revoke("b")),
        (&format!("/v1/keys/{}/admit", id(1)), json!({ "endpoint": "mirror.example.org:80" })),
        ("/v1/settings/preview", json!({ "settings": {} })),
        ("/v1/compensations", json!({ "lines": [], "reason": "test", "dry_run": true })),
        ("/v1/policies/ban?dry_run=true", json!({})),
    ] {
        let answer = rig.with_token(&token, "POST", path, &body).await;
        assert_eq!((answer.code().as_str(), &answer.json()["needs"]), ("forbidden", &json!("admin")), "{path} {body}");
    }
}

#[tokio::test]
async fn two_operators_can_use_the_same_idempotency_key() {
    let rig = Rig::new().await.with_followers(1).await;
    for (name, class) in [("ada", 1), ("bob", 2)] {
        let token = rig.add_operator(name, OperatorRole::Operator, None).await;
        let request = Request::put(format!("/v1/nodes/{}/class", id(1)))
            .header("authorization", format!("Bearer {token}"))
            .header("idempotency-key", "the-same-key-for-both");
        rig.ask(request.body(Body::from(json!({ "class": class }).to_string())).unwrap()).await.ok();
        assert_eq!(rig.read(&format!("/v1/nodes/{}", id(1))).await["class"], class);
    }
}
