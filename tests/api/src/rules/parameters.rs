//! Nothing that a request says is ignored.

use axum::body::Body;
use axum::http::Request;
use follower::role::FollowerView;
use serde_json::{Value, json};

use super::samples::rig;
use super::scenes::Subject;
use super::{Operation, assert_none, fields_of};
use crate::openapi::api_description;
use crate::rig::{Answer, ask, follower};

fn is_refused(answer: &Answer, naming: &str) -> bool {
    answer.status == 400 && answer.json()["detail"].as_str().unwrap().contains(naming)
}

#[tokio::test]
async fn every_operation_refuses_a_parameter_that_it_does_not_declare() {
    let rig = rig().await;
    let before = rig.fingerprint();
    let mut findings = Vec::new();

    // Browsers, probes and image proxies add parameters of their own to the other routes.
    let is_api = |operation: &Operation| operation.path.starts_with("/v1/") && operation.id() != "node_badge";
    for operation in Operation::all().into_iter().filter(is_api).filter(|operation| !operation.is_of_other_roles()) {
        for name in ["colour", "dry_run"].into_iter().filter(|name| !operation.parameters().contains(name)) {
            let path = format!("{}?{name}=true", operation.example_path());
            let answer = rig.operate(&operation.method, &path, &json!({})).await;
            if !is_refused(&answer, name) {
                findings.push(format!("{} {path}: {}", operation.method, answer.status));
            }
        }
    }

    assert_none(&findings);
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test]
async fn a_follower_refuses_the_preview_of_a_record() {
    let follower = follower(FollowerView::default());
    let envelope = json!({ "payloadType": "a", "payload": "", "signatures": [], "dry_run": true });

    for (path, body) in [("/v1/records?dry_run=true", json!({})), ("/v1/records", envelope)] {
        let answer = ask(&follower, Request::post(path).body(Body::from(body.to_string())).unwrap()).await;
        assert!(is_refused(&answer, "no preview"), "{path}: {}", answer.text);
    }
}

#[tokio::test]
async fn every_change_without_a_preview_refuses_dry_run_in_its_body() {
    let rig = rig().await;
    let api = api_description();
    let mut findings = Vec::new();

    for operation in Operation::all().iter().filter(|operation| operation.is_change() && !operation.is_of_other_roles())
    {
        let has_field = fields_of(&api, &operation.described["requestBody"]).contains_key("dry_run");
        if has_field != operation.parameters().contains(&"dry_run") {
            findings.push(format!("{}: `dry_run` belongs into both the query and the body", operation.id()));
        }

        let answer = rig.operate(&operation.method, &operation.example_path(), &json!({ "dry_run": true })).await;
        if !has_field && !is_refused(&answer, "dry_run") {
            findings.push(format!("{}: {}", operation.id(), answer.text));
        }
    }

    assert_none(&findings);
}

#[tokio::test]
async fn dry_run_previews_in_the_url_as_in_the_body() {
    let all = Operation::all();
    let has_preview = |id: &str| all.iter().any(|it| it.id() == id && it.parameters().contains(&"dry_run"));
    let mut findings = Vec::new();

    for subject in Subject::ALL {
        let scene = subject.scene().await;
        let applied = || scene.group.read(|state| state.group.applied);

        for sample in scene.samples.iter().filter(|sample| has_preview(sample.operation)) {
            let before = applied();
            let with = |dry_run: bool| {
                let mut sample = sample.clone();
                sample.body["dry_run"] = Value::from(dry_run);
                sample
            };
            for (query, sample) in [("", with(true)), ("?dry_run=true", sample.clone()), ("?dry_run=true", with(false))]
            {
                let answer = scene.send(&sample, query, None).await;
                if answer.status != 200 || applied() != before {
                    findings.push(format!("{}{query} with {}: {}", sample.operation, sample.body, answer.text));
                }
            }
        }
    }

    assert_none(&findings);
}
