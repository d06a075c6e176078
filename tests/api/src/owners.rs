use serde_json::{Value, json};

use super::explain;
use super::rig::{Answer, Rig, key};

/// Sends a request that follower `n` has signed.
async fn send(rig: &Rig, n: u8, (path, kind): (&str, &str), mut payload: Value) -> Answer {
    payload["cluster"] = rig.read("/v1/status").await["cluster"].clone();
    payload["expires_ms"] = (rig.group.now_ms() + 600_000).into();
    let envelope = key(n).envelope(&format!("application/vnd.pingward.{kind}+json"), payload.to_string().as_bytes());
    rig.post(path, serde_json::to_vec(&envelope).unwrap()).await
}

#[tokio::test]
async fn maintenance_is_declared_listed_and_ended_and_refusals_stay_out_of_the_log() {
    const DECLARE: (&str, &str) = ("/v1/maintenance", "maintenance");
    let rig = Rig::new().await.with_followers(3).await;
    let start_ms = rig.group.now_ms() + 3_600_000;
    let hour = json!({ "sequence": 1, "start_ms": start_ms, "end_ms": start_ms + 3_600_000 });
    for n in [1, 2] {
        assert_eq!(send(&rig, n, DECLARE, hour.clone()).await.json()["available_ms"], 7 * 3_600_000);
    }
    let before = rig.fingerprint();
    assert_eq!(send(&rig, 1, DECLARE, hour.clone()).await.json()["windows"][0]["status"], "planned");
    assert_eq!(send(&rig, 1, ("/v1/retirements", "maintenance"), hour.clone()).await.code(), "wrong_type");
    for (n, payload, code) in [
        (9, hour, "unknown_node"),
        (1, json!({ "sequence": 1, "duration_ms": 60_000 }), "stale_sequence"),
        (3, json!({ "sequence": 1, "end_ms": start_ms }), "bad_window"),
        (3, json!({ "sequence": 1, "duration_ms": u64::MAX }), "maintenance_quota"),
    ] {
        assert_eq!(send(&rig, n, DECLARE, payload).await.code(), code);
    }
    assert_eq!(rig.fingerprint(), before);
    let first = rig.read("/v1/maintenance?limit=1").await;
    let second = rig.read(&format!("/v1/maintenance?limit=1&after={}", first["next"].as_str().unwrap())).await;
    assert!(second["next"].is_null() && second["windows"][0]["node"] != first["windows"][0]["node"]);
    send(&rig, 1, ("/v1/maintenance/end", "maintenance-end"), json!({ "sequence": 2 })).await;
    assert_eq!(rig.read(&format!("/v1/nodes/{}/maintenance", key(1).id())).await["windows"], json!([]));
}

#[tokio::test]
async fn the_details_of_a_node_show_the_answer_to_its_objection_and_its_retirement() {
    let mut rig = Rig::new().await.with_followers(2).await;
    for down in [&[][..], &[1], &[1]] {
        rig.settle(down).await;
    }
    send(&rig, 1, ("/v1/objections", "objection"), json!({ "sequence": 1, "reason": "it was online" })).await;
    assert_eq!(rig.read("/v1/objections?open=true").await["objections"][0]["reason"], "it was online");
    let (path, answer) = (format!("/v1/objections/{}/answer", key(1).id()), json!({ "accept": false, "reason": "no" }));
    assert_eq!(rig.operate("POST", &path, &answer).await.json()["status"], "rejected");
    assert_eq!(rig.operate("POST", &path, &answer).await.code(), "no_objection");
    let rejected = rig.read(&explain::path(1, "")).await;
    assert_eq!(explain::causes(&rejected), ["no_answer", "banned", "objection"]);
    explain::assert_says(&rejected, &["The last objection is rejected. The next one is possible from"]);
    assert_eq!(rig.read("/v1/objections?open=true").await["objections"], json!([]));
    assert_eq!(send(&rig, 1, ("/v1/retirements", "retirement"), json!({ "sequence": 2 })).await.json()["paid"], 0);
    let node = rig.read(&format!("/v1/nodes/{}", key(1).id())).await;
    assert_eq!(json!([node["objection"]["answer"], node["retired"], node["earned"]]), json!(["no", true, 10]));
}
