//! A repeat is the same request: it succeeds and says so, and anything else under its name is a conflict.

use api::payload::ClaimPayload;
use axum::body::Body;
use axum::http::Request;
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::samples::{Repeat, Sample, rig, secret};
use super::scenes::{Scene, Subject};
use super::{Operation, assert_none};
use crate::pair::with_timeout;
use crate::rig::{Answer, Rig, sign};

/// They ask for a state that is there already, whatever their sequence and key.
const NEVER_IN_CONFLICT: [&str; 1] = ["set_owner"];

/// The codes with which a change of the group of supers asks for a moment's patience.
const NOT_YET: [&str; 3] = ["not_caught_up", "unreachable", "group_busy"];

/// The operations in the manual's table of routes that ignore the key.
fn ignoring_by_manual() -> Vec<String> {
    let manual = include_str!("../../../../host/docs/reference/api-rules.md");
    let table = manual.split("| route that ignores the key |").nth(1).unwrap().split("\n\n").next().unwrap();
    let all = Operation::all();

    let routes = table.split('`').filter_map(|text| text.strip_prefix("POST "));
    let operation = |path| all.iter().find(|it| it.method == "POST" && it.path == path).expect(path);
    routes.map(|path| operation(path).id().to_owned()).collect()
}

#[test]
fn the_description_and_the_manual_name_the_same_routes_that_ignore_the_key() {
    let by_manual = ignoring_by_manual();
    for operation in Operation::all().iter().filter(|operation| operation.is_change()) {
        let mut parameters = operation.described["parameters"].as_array().unwrap().iter();
        let key = parameters.find(|parameter| parameter["name"] == "Idempotency-Key").unwrap();
        let is_ignored = key["description"].as_str().unwrap().starts_with("Ignored");
        assert_eq!(is_ignored, by_manual.iter().any(|id| id == operation.id()), "{}", operation.id());
    }
}

fn is_repeat(answer: &Answer) -> bool {
    // A payout's field tells the request that has closed it from those that found it closed, also in a repeat.
    let has_field = answer.json().get("repeated").is_none_or(|repeated| repeated == true) || answer.status == 201;
    answer.status.is_success()
        && answer.headers.get("pingward-repeated").is_some_and(|value| value == "true")
        && has_field
}

fn has_code(answer: &Answer, code: &str) -> bool {
    answer.json()["code"] == code
}

/// Sends a sample until the cluster is ready for it. A refusal does not use up the key.
async fn send_first(scene: &Scene, sample: &Sample) -> Answer {
    let query = if sample.operation == "remove_validator" { "?force=true" } else { "" };
    loop {
        let answer = scene.send(sample, query, Some(sample.operation)).await;
        if !NOT_YET.iter().any(|code| has_code(&answer, code)) {
            return answer;
        }
        tokio::task::yield_now().await;
    }
}

/// What is wrong with the answers to requests that are like a sample that has succeeded.
async fn check_later_requests(scene: &Scene, sample: &Sample) -> Vec<String> {
    let name = sample.operation;
    let mut findings = Vec::new();
    let mut expect = |holds: bool, what: &str, answer: &Answer| {
        findings.extend((!holds).then(|| format!("{name}, {what}: {} {}", answer.status, answer.text)));
    };

    let again = scene.send(sample, "", Some(name)).await;
    match &sample.repeat {
        Repeat::Harmless => expect(again.status.is_success() && !is_repeat(&again), "repeated", &again),
        Repeat::Refused(code) => expect(has_code(&again, code), "repeated", &again),
        Repeat::ByKey { other_node, other_body } => {
            expect(is_repeat(&again), "repeated", &again);

            let other = Sample { node: other_node.clone(), body: other_body.clone(), ..sample.clone() };
            let answer = scene.send(&other, "", Some(name)).await;
            expect(has_code(&answer, "key_used"), "as another request", &answer);
        }
        Repeat::BySequence { signed_again } => {
            expect(is_repeat(&again), "repeated", &again);

            let signed_again = Sample { body: signed_again.clone(), ..sample.clone() };
            for key in [Some(name), None] {
                let answer = scene.send(&signed_again, "", key).await;
                expect(is_repeat(&answer), "signed again", &answer);
            }
            for request in [&signed_again, sample].into_iter().filter(|_| !NEVER_IN_CONFLICT.contains(&name)) {
                let answer = scene.send(request, "", Some("another")).await;
                expect(has_code(&answer, "stale_sequence"), "with another key", &answer);
            }
        }
    }
    findings
}

#[tokio::test]
async fn every_repeat_says_so_and_every_other_use_of_its_key_or_sequence_is_a_conflict() {
    let ignoring = ignoring_by_manual();
    let mut findings = Vec::new();

    for subject in Subject::ALL {
        let scene = subject.scene().await;
        let state = || {
            scene.group.read(|state| {
                (state.sum(), state.members.clone(), state.ledger.wallets.clone(), state.policies.clone())
            })
        };

        for sample in &scene.samples {
            let first = with_timeout(send_first(&scene, sample)).await;
            if !first.status.is_success() || first.headers.contains_key("pingward-repeated") {
                findings.push(format!("{}: {} {}", sample.operation, first.status, first.text));
                continue;
            }

            let ignores_key = matches!(sample.repeat, Repeat::Harmless | Repeat::Refused(_));
            if ignores_key != ignoring.iter().any(|id| id == sample.operation) {
                findings
                    .push(format!("{}: the manual's table of routes that ignore the key is wrong", sample.operation));
            }

            let before = state();
            findings.extend(check_later_requests(&scene, sample).await);
            assert!(state() == before, "a repeat of {} has changed the state", sample.operation);
        }
    }

    assert_none(&findings);
}

#[tokio::test]
async fn other_terms_under_the_same_name_are_a_conflict() {
    let rig = rig().await;
    let until = rig.group.read(|state| state.clock.stamp_ms).to_string();
    let payout = json!({ "name": "march", "after": "february", "rate": "1", "decimals": 2 });
    let operator = json!({ "name": "ada", "role": "auditor", "digest": secret("ada"), "valid_ms": 600_000 });
    let permit = json!({ "digest": secret("permit"), "role": "follower", "valid_ms": 600_000 });

    for (path, body, other_terms) in [
        ("/v1/payouts", payout, json!({ "rate": "0.01", "decimals": 3, "minimum": 5, "until": until })),
        ("/v1/operators", operator, json!({ "valid_ms": 700_000 })),
        ("/v1/permits", permit, json!({ "role": "validator", "uses": 2, "class": 1 })),
    ] {
        rig.operate("POST", path, &body).await.ok();
        let again = rig.operate("POST", path, &body).await;
        assert!(is_repeat(&again), "{path}: {}", again.text);

        for (field, value) in other_terms.as_object().unwrap() {
            let mut other = body.clone();
            other[field] = value.clone();
            assert_eq!(rig.operate("POST", path, &other).await.code(), "other_terms", "{path}: {field}");
            if path == "/v1/payouts" {
                assert_eq!(rig.operate("POST", "/v1/payouts?dry_run=true", &other).await.code(), "other_terms");
            }
        }
    }
}

fn claim(rig: &Rig, headers: &[(&str, &str)]) -> Request<Body> {
    let envelope = sign::<ClaimPayload>(&[7], &rig.payload(&json!({ "sequence": 1, "amount": 10 })));
    let request =
        headers.iter().fold(Request::post("/v1/claims"), |request, (name, value)| request.header(*name, *value));
    request.body(Body::from(json!(envelope).to_string())).unwrap()
}

#[tokio::test]
async fn of_simultaneous_requests_with_one_sequence_only_one_is_the_first() {
    for (keys, others) in [(["a"; 4], json!([200, true])), (["a", "b", "c", "d"], json!([409, null]))] {
        let rig = rig().await;
        let answers = join_all(keys.map(|key| rig.ask(claim(&rig, &[("idempotency-key", key)])))).await;

        let results = answers.iter().map(|answer| json!([answer.status.as_u16(), answer.json()["repeated"]]));
        let (first, later): (Vec<Value>, Vec<Value>) = results.partition(|result| *result == json!([200, false]));
        assert_eq!((first.len(), later), (1, vec![others; 3]));
    }
}

#[tokio::test]
async fn a_key_of_any_form_cannot_take_a_used_sequence() {
    let rig = rig().await;
    let send =
        async |key: &str| rig.ask(claim(&rig, &[("accept", "application/json"), ("idempotency-key", key)])).await;

    send(&"a".repeat(32)).await.ok();
    assert!(is_repeat(&send(&"a".repeat(32)).await));
    assert_eq!(send(&"b".repeat(32)).await.code(), "stale_sequence");
    assert_eq!(send("order-2").await.code(), "stale_sequence");
}
