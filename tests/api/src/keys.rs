use kernel::model::access::OperatorRole;
use kernel::model::members::AdmissionError;
use kernel::{Digest, Rejection};
use serde_json::{Value, json};

use super::rig::{Rig, id};

/// A closed network with two members.
async fn closed_rig() -> Rig {
    let rig = Rig::new().await.with_followers(2).await;
    assert_eq!(rig.read("/v1/status").await["closed"], false);
    rig.operate("PUT", "/v1/settings", &json!({ "settings": { "cluster.admission": "invited" } })).await.ok();
    assert_eq!(rig.read("/v1/status").await["closed"], true);
    rig
}

async fn list(rig: &Rig, path: &str) -> Value {
    rig.operate("GET", path, &Value::Null).await.ok()
}

#[tokio::test]
async fn an_invitation_gives_its_terms_and_lists_its_uses() {
    let (rig, digest) = (closed_rig().await, Digest::of(b"secret"));
    let invite = async |fields: Value| {
        let mut body = json!({ "digest": digest.to_string(), "role": "follower", "valid_ms": 600_000 });
        body.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        rig.operate("POST", "/v1/permits", &body).await
    };
    for (fields, code) in [
        (json!({ "uses": 0 }), "out_of_bounds"),
        (json!({ "uses": 2, "endpoint": "mirror.example.org:80" }), "out_of_bounds"),
        (json!({ "owner": "ada" }), "bad_json"),
        (json!({ "endpoint": "no port" }), "bad_endpoint"),
        (json!({ "server_name": "mirror.example.org" }), "bad_endpoint"),
        (json!({ "role": "super", "class": 1 }), "bad_json"),
    ] {
        assert_eq!(invite(fields.clone()).await.code(), code, "{fields}");
    }
    invite(json!({ "uses": 2, "class": 4, "owner": id(50) })).await.ok();
    assert_eq!(rig.join(3, None).await, Err(Rejection::Admission(AdmissionError::NotInvited)));
    rig.join(3, Some(digest)).await.unwrap();
    let permit = &list(&rig, "/v1/permits").await["permits"][0];
    let shown = ["role", "uses", "used", "used_by", "class", "owner"].map(|field| &permit[field]);
    assert_eq!(json!(shown), json!(["follower", 2, 1, id(3), 4, id(50)]));
    let node = rig.read(&format!("/v1/nodes/{}", id(3))).await;
    assert_eq!(json!([node["class"], node["owner"]]), json!([4, id(50)]));
}

#[tokio::test]
async fn keys_are_admitted_expelled_listed_and_explained() {
    let mut rig = closed_rig().await;
    let path = |n: u8, action: &str| format!("/v1/keys/{}/{action}", id(n));
    let (terms, why) = (json!({ "class": 4, "endpoint": "mirror.example.org:80" }), json!({ "reason": "spam" }));
    assert_eq!(rig.operate("POST", &path(3, "admit"), &terms).await.ok()["changed"], 1);
    assert_eq!(rig.operate("POST", &path(1, "admit"), &json!({})).await.ok()["changed"], 0, "a member needs none");
    assert_eq!(rig.operate("POST", &path(1, "expel"), &json!({ "reason": " " })).await.code(), "bad_json");
    assert_eq!(rig.operate("POST", &path(200, "expel"), &why).await.code(), "wrong_role");
    for n in [1, 4] {
        assert_eq!(rig.operate("POST", &path(n, "expel"), &why).await.ok()["changed"], 1);
    }
    let token = rig.add_operator("ada", OperatorRole::Operator, None).await;
    assert_eq!(rig.with_token(&token, "POST", &path(4, "admit"), &json!({})).await.code(), "forbidden");

    let admitted = &list(&rig, "/v1/keys?status=admitted").await["keys"];
    assert_eq!(
        json!([admitted[0]["key"], admitted[0]["endpoint"], admitted[1]]),
        json!([id(3), terms["endpoint"], null])
    );
    let first = list(&rig, "/v1/keys?status=expelled&limit=1").await;
    let second = list(&rig, &format!("/v1/keys?status=expelled&after={}", first["next"].as_str().unwrap())).await;
    assert_eq!(
        json!([first["keys"][0]["reason"], second["keys"][0]["reason"], second["keys"][1]]),
        json!(["spam", "spam", null])
    );
    assert_eq!(rig.operate("GET", "/v1/keys?status=banned", &Value::Null).await.code(), "bad_query");

    rig.settle(&[1]).await;
    assert_eq!(rig.read(&format!("/v1/nodes/{}", id(1))).await["expelled"], true);
    let explained = rig.read(&format!("/v1/nodes/{}/explain", id(1))).await;
    assert_eq!(explained["now"]["expelled"]["reason"], "spam");
    let text = explained["text"].to_string();
    assert!(text.contains("An operator expelled follower-1 at") && text.contains("had expelled the node"), "{text}");
    assert!(!text.contains("goodbye") && !text.contains("until it connects again"), "{text}");
    for (n, why) in [(3, "has not joined yet"), (4, "an operator expelled ")] {
        let answer = rig.get(&format!("/v1/nodes/{}/explain", id(n))).await;
        assert!(answer.code() == "unknown_node" && answer.text.contains(why), "{}", answer.text);
    }
    rig.join(3, None).await.unwrap();
    assert_eq!(list(&rig, "/v1/keys?status=admitted").await["keys"], json!([]));
    rig.operate("POST", &path(1, "admit"), &json!({})).await.ok();
    assert_eq!(rig.read(&format!("/v1/nodes/{}", id(1))).await["expelled"], false);
}
