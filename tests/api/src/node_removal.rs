use kernel::{Command, Leave};
use serde_json::json;

use super::rig::{Rig, key};

#[tokio::test]
async fn an_operator_removes_members_that_left() {
    let mut rig = Rig::new().await.with_followers(3).await;
    let path = format!("/v1/nodes/{}", key(1).id());
    let reason = json!({ "reason": "gone" });
    assert_eq!(rig.operate("DELETE", &path, &reason).await.code(), "not_removable", "it is in the queue");
    rig.settle(&[]).await;
    for n in [1, 2] {
        rig.propose(Command::Leave(Leave { node: key(n).id(), now_ms: rig.group.now_ms() })).await;
    }
    for _ in 0..5 {
        rig.settle(&[1, 2]).await;
    }
    let preview = json!({ "absent_days": 0, "dry_run": true });
    let preview = rig.operate("POST", "/v1/nodes/remove", &preview).await.json();
    assert_eq!(preview, json!({ "removed": 0, "remaining": 2, "remaining_points": 20 }));
    let month = rig.operate("POST", "/v1/nodes/remove", &json!({ "absent_days": 30 })).await.json();
    assert_eq!(month, json!({ "removed": 0, "remaining": 0, "remaining_points": 0 }));

    // No payout was closed yet, but one may come.
    let rest = json!({ "absent_days": 0, "reason": "cleaning up" });
    for (method, path, body) in [("DELETE", path.as_str(), &reason), ("POST", "/v1/nodes/remove", &rest)] {
        let refusal = rig.operate(method, path, body).await;
        assert!(refusal.code() == "not_removable" && refusal.text.contains("to_wallets=true"), "{}", refusal.text);
    }

    let removed = rig.operate("DELETE", &format!("{path}?to_wallets=true"), &reason).await.json();
    assert_eq!(removed, json!({ "changed": 1 }));
    assert_eq!(rig.get(&path).await.code(), "unknown_node");
    let removed = rig.operate("POST", "/v1/nodes/remove?to_wallets=true", &rest).await.json();
    assert_eq!(removed, json!({ "removed": 1, "remaining": 0, "remaining_points": 0 }));
    let followers = rig.read("/v1/nodes?role=follower").await;
    let names: Vec<_> = followers["nodes"].as_array().unwrap().iter().map(|node| node["name"].clone()).collect();
    assert_eq!(names, ["follower-3"]);
    let changes = rig.read("/v1/changes?limit=1").await;
    assert_eq!(changes["changes"][0]["reason"], "cleaning up");
}
