//! Requests that are repeated with the same `Idempotency-Key`.

use std::task::Poll;

use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode};
use kernel::Standing;
use serde_json::{Value, json};

use super::cluster::{MEMBERS, promote};
use super::pair::{pair, with_timeout};
use super::rig::{Answer, Rig, TOKEN, ask, key};

/// Sends an operator's request with an idempotency key.
pub async fn send(router: &Router, idempotency_key: &str, (method, path): (&str, &str), body: &Value) -> Answer {
    let request = Request::builder().method(method).uri(path).header("authorization", format!("Bearer {TOKEN}"));
    let request = request.header("idempotency-key", idempotency_key).body(Body::from(body.to_string())).unwrap();
    with_timeout(ask(router, request)).await
}

#[tokio::test]
async fn a_repeated_request_gets_the_first_answer_and_has_no_second_effect() {
    let mut rig = Rig::new().await.with_followers(2).await;
    let node = key(1).id();
    let ban = json!({ "node": node.to_string(), "rounds": 3, "reason": "asked" });
    let first = send(&rig.router, "one", ("POST", "/v1/bans"), &ban).await;
    assert_eq!((first.status, &first.json()["until_round"]), (StatusCode::CREATED, &json!(4)), "{}", first.text);

    // Meanwhile the ban was lifted, and a round was settled.
    let lift = json!({ "node": node.to_string(), "reason": "back" });
    assert_eq!(send(&rig.router, "two", ("POST", "/v1/bans/lift"), &lift).await.json(), json!({ "changed": 1 }));
    rig.settle(&[]).await;
    let again = send(&rig.router, "one", ("POST", "/v1/bans"), &ban).await;
    assert_eq!((again.status, &again.json()["until_round"]), (StatusCode::CREATED, &json!(4)), "{}", again.text);
    assert_eq!(rig.group.read(|state| state.members[&node].hot.standing), Standing::Good);

    // Another body or another route.
    let other = json!({ "node": node.to_string(), "rounds": 4, "reason": "asked" });
    for (route, body) in [("/v1/bans", &other), ("/v1/bans/lift", &lift)] {
        let refused = send(&rig.router, "one", ("POST", route), body).await;
        assert_eq!((refused.code().as_str(), refused.status.as_u16()), ("key_used", 422), "{}", refused.text);
    }
    assert_eq!(send(&rig.router, "", ("POST", "/v1/bans"), &ban).await.code(), "bad_query");
}

#[tokio::test]
async fn a_request_with_a_key_names_the_complete_node() {
    let rig = Rig::new().await.with_followers(1).await;
    let node = key(1).id().to_string();
    let (short, body) = (format!("/v1/nodes/{}/class", &node[..8]), json!({ "class": 2 }));
    let refused = send(&rig.router, "one", ("PUT", &short), &body).await;
    assert_eq!(refused.code(), "bad_path");
    assert!(refused.text.contains("must have all 64 digits"), "{}", refused.text);
    let complete = format!("/v1/nodes/{node}/class");
    assert_eq!(send(&rig.router, "one", ("PUT", &complete), &body).await.status, StatusCode::OK);
    assert_eq!(
        rig.operate("PUT", &short, &json!({ "class": 3 })).await.status,
        StatusCode::OK,
        "without an Idempotency-Key"
    );
}

#[tokio::test]
async fn a_dry_run_names_each_refused_line_and_pays_nothing() {
    let rig = Rig::new().await.with_followers(1).await;
    let before = rig.fingerprint();
    let (member, stranger) = (key(1).id().to_string(), key(9).id().to_string());
    let line = |node: &str| json!({ "node": node, "points": 5, "round": 1 });
    let body = |lines: Vec<Value>| json!({ "lines": lines, "reason": "ours", "dry_run": true });
    let fine = rig.operate("POST", "/v1/compensations", &body(vec![line(&member)])).await.json();
    assert_eq!(
        fine,
        json!({ "accepted": true, "points": 5, "refused": null, "lines": [
            { "node": member, "name": "follower-1", "points": 5, "round": 1, "refused": null, "paid_before": false },
        ] })
    );
    let refused = rig.operate("POST", "/v1/compensations", &body(vec![line(&member), line(&stranger)])).await.json();
    assert_eq!((&refused["accepted"], &refused["lines"][0]["refused"]), (&json!(false), &Value::Null));
    assert!(refused["lines"][1]["refused"].is_string(), "{refused}");
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test]
async fn another_super_gives_the_first_answer_after_a_change_of_the_leader() {
    let [first, second] = pair().await;
    let body = json!({ "node": second.key.to_string(), "address": second.address });
    let added = send(&first.router, "add", ("POST", MEMBERS), &body).await;
    assert_eq!(added.status, StatusCode::CREATED, "{}", added.text);
    with_timeout(second.group.wait_until_joined()).await.unwrap();
    promote(&first, &second).await;

    let set = |interval_ms: u32| json!({ "settings": { "round.interval_ms": interval_ms } });
    let settings = ("PUT", "/v1/settings");
    let changed = send(&first.router, "slower", settings, &set(5_000)).await;
    assert_eq!(changed.status, StatusCode::ACCEPTED, "{}", changed.text);
    assert_eq!(send(&first.router, "slowest", settings, &set(6_000)).await.status, StatusCode::ACCEPTED);

    assert_eq!(with_timeout(first.group.transfer_leadership(Some(second.key))).await, Ok(second.key));
    for member in [&second, &first] {
        let again = send(&member.router, "slower", settings, &set(5_000)).await;
        assert_eq!((again.status, &again.json()["round"]), (StatusCode::ACCEPTED, &changed.json()["round"]));
        let latest = member.get("/v1/settings").await.json();
        assert_eq!(latest["next"]["settings"]["round.interval_ms"], 6_000, "no second effect: {latest}");
        let again = send(&member.router, "add", ("POST", MEMBERS), &body).await;
        assert_eq!((again.status, &again.json()["replica"]), (StatusCode::CREATED, &added.json()["replica"]));
    }
}

#[tokio::test]
async fn a_change_of_the_group_whose_answer_was_not_stored_is_recognised() {
    let [first, second] = pair().await;
    let (added, member) =
        (json!({ "node": second.key.to_string(), "address": second.address }), format!("{MEMBERS}/{}", second.key));
    for (method, path, body, status) in [
        ("POST", MEMBERS.to_owned(), added, StatusCode::CREATED),
        ("POST", format!("{member}/promote"), json!({}), StatusCode::OK),
        ("DELETE", member, json!({}), StatusCode::OK),
    ] {
        let index = || first.group.members_with_index().unwrap().0;
        let before = index();
        // The request is dropped as soon as the group has changed, as if its super had failed.
        let mut request = Box::pin(send(&first.router, &path, (method, &path), &body));
        std::future::poll_fn(|cx| {
            if index() != before {
                return Poll::Ready(());
            }
            request.as_mut().poll(cx).map(|answer| panic!("{path}: {}", answer.text))
        })
        .await;
        drop(request);
        let again = send(&first.router, &path, (method, &path), &body).await;
        with_timeout(second.group.wait_until_joined()).await.unwrap();
        assert_eq!(
            (again.status, again.json()["replica"].as_u64()),
            (status, second.group.replica()),
            "{}",
            again.text
        );
    }
}
