//! The verdict on a candidate, and the activation of policies in several slots.

use axum::http::StatusCode;
use serde_json::{Value, json};

use super::rig::Rig;
use super::stage::{staged, upload};

fn kinds(verdict: &Value) -> Vec<&str> {
    verdict["concerns"].as_array().unwrap().iter().map(|concern| concern["kind"].as_str().unwrap()).collect()
}

async fn staged_reward(rig: &Rig) -> Value {
    let answer = upload(rig, "/v1/policies/reward", &[("builtin", b"reward-flat")]).await;
    assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.text);
    answer.json()
}

#[tokio::test]
async fn a_cluster_without_rounds_gets_a_result_but_a_policy_that_is_not_compiled_does_not() {
    let rig = Rig::new().await;
    assert!(kinds(&staged(&rig, "{}").await["verdict"]).is_empty());

    // The rig's own policies are no components.
    let active = rig.read("/v1/policies").await["slots"]["reward"]["active"]["digest"].take();
    let body = json!({ "digests": [active], "dry_run": true });
    let preview = rig.operate("POST", "/v1/policies/activate", &body).await.ok();
    assert_eq!(kinds(&preview["verdicts"][0]), ["no_result"]);
}

#[tokio::test]
async fn several_policies_are_scheduled_together_and_another_candidate_would_replace_one() {
    let rig = Rig::new().await.with_followers(2).await;
    let digests = [staged(&rig, "{}").await["digest"].take(), staged_reward(&rig).await["digest"].take()];
    let activate = async |body: Value| rig.operate("POST", "/v1/policies/activate", &body).await;

    for dry_run in [true, false] {
        let early = activate(json!({ "digests": digests, "round": 2, "dry_run": dry_run })).await;
        assert_eq!(early.code(), "too_early");
    }
    let preview = activate(json!({ "digests": digests, "dry_run": true })).await.ok();
    assert_eq!(preview["verdicts"].as_array().unwrap().len(), 2);
    assert!(rig.read("/v1/policies").await["slots"]["ban"]["scheduled"].is_null());

    let answer = activate(json!({ "digests": digests, "reason": "together" })).await;
    assert_eq!((answer.status, &answer.json()["round"]), (StatusCode::ACCEPTED, &preview["round"]), "{}", answer.text);
    let slots = rig.read("/v1/policies").await["slots"].take();
    for (slot, digest) in ["ban", "reward"].into_iter().zip(&digests) {
        let scheduled = &slots[slot]["scheduled"];
        assert_eq!((&scheduled["digest"], &scheduled["round"]), (digest, &preview["round"]));
    }
    let changes = rig.read("/v1/changes").await["changes"].take();
    assert_eq!(changes.as_array().unwrap().iter().filter(|change| change["reason"] == "together").count(), 2);

    assert!(!kinds(&staged(&rig, "{}").await["verdict"]).contains(&"replaces_scheduled"));
    assert!(kinds(&staged(&rig, r#"{"ban":40}"#).await["verdict"]).contains(&"replaces_scheduled"));
}
